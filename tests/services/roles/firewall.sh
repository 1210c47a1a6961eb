for port in 81 82; do systemd-run busybox httpd -f -p $port; done
echo 'role "firewall" { open = { web = { port = 81 } } }' > site.hcl; exits 2 plan; grep 'closes the port 82/tcp' output; not grep 'port \(81\|22\)/' output
settle << 'END'
role "firewall" { open = { web = { port = 81 } } }
END
is_open 22; is_open 81; not is_open 82

change 'port = 81' 'port = 82'
is_open 82; not is_open 81

settle < /dev/null
is_open 81

apt-get install -qq ufw; ufw allow 81; ufw --force enable
echo 'role "firewall" { provider = "ufw" }' | settle
is_open 22; is_open 81; not is_open 82
