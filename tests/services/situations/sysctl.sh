## a new file has the name of a packaged one
mkdir -p /usr/lib/sysctl.d; echo 'net.ipv4.tcp_syn_retries = 3' > /usr/lib/sysctl.d/60-vendor.conf
declare sysctl 'name = "60-vendor"; live = false; values = { "net.ipv4.tcp_fin_timeout" = 30 }'
exits 2 plan; says 'hides all values of `/usr/lib/sysctl.d/60-vendor.conf`'
