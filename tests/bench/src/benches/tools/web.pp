package { 'nginx': ensure => installed }
user { 'web': ensure => present }
file { '/srv/bench': ensure => directory, owner => web }
file { '/srv/bench/index.html': source => '/root/tools/files/1', owner => web }
file { '/etc/nginx/conf.d/bench.conf': source => '/root/tools/files/0', require => Package['nginx'] }
~> service { 'nginx': ensure => running, enable => true, provider => systemd, restart => 'systemctl reload nginx' }
