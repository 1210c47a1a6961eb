settle << 'END'
role "firewall" {}
role "fail2ban" {
  tries  = 2
  ignore = ["10.0.0.9"]
}
END
for source in 10.0.0.9 10.0.0.1; do for try in 1 2 3; do not login -b $source stranger@10.0.0.2; done; done
for try in $(seq 20); do is_open 22 || break; sleep 0.5; done
not is_open 22
login -b 10.0.0.9 stranger@10.0.0.2 2>&1 | grep 'Permission denied'

change 'tries  = 2' 'tries = 7'
test "$(fail2ban-client get sshd maxretry)" = 7

printf '[DEFAULT]\nmaxretry = 3\nbantime = 1d\n' > /etc/fail2ban/jail.local; change 'tries = 7' ''
test "$(fail2ban-client get sshd maxretry) $(fail2ban-client get sshd bantime)" = '3 86400'

remove
is_open 22
