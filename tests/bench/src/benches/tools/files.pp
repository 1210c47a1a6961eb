file { '/srv/bench': ensure => directory }

20.each |$number| {
  file { "/srv/bench/${number}": source => "/root/tools/files/${number}", mode => '0644' }
}
