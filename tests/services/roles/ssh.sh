install -D /root/key.pub /root/.ssh/authorized_keys
echo 'PasswordAuthentication yes' > /etc/ssh/sshd_config.d/50-cloud-init.conf
printf 'Match User nobody\nPasswordAuthentication yes\n' >> /etc/ssh/sshd_config
# A hardened server, whose sshd runs but is not enabled.
systemctl disable ssh; echo 'PermitRootLogin=No # audit' > /etc/ssh/sshd_config.d/60-root.conf
echo 'role "ssh" {}' | settle
sshd -T | grep -x 'permitrootlogin no'; not login 10.0.0.2 true; test "$(systemctl show ssh -P MainPID)" = "$(pgrep -xo sshd)"

echo 'PermitRootLogin yes' > /etc/ssh/sshd_config.d/60-root.conf
settle << 'END'
role "ssh" {}
role "firewall" {}
END
login 10.0.0.2 true; sshd -T | grep -E 'permitrootlogin (without|prohibit)-password'
login nobody@10.0.0.2 2>&1 | grep 'denied (publickey)\.'

settle << 'END'
role "ssh" {
  port         = 2222
  from         = ["10.0.0.1"]
  extra_config = "Match User nobody\nPasswordAuthentication yes"
}
role "firewall" { ssh_port = null }
END
login -p 2222 10.0.0.2 true; not login -p 2222 -b 10.0.0.9 10.0.0.2 true; not is_open 22
login -p 2222 nobody@10.0.0.2 2>&1 | grep 'publickey,password'
echo 'Port 2200' > /etc/ssh/sshd_config.d/old.conf; exits 1 apply; grep 'opens another port' output; rm /etc/ssh/sshd_config.d/old.conf

# The settings and the port outlive the role, also with `removed = "delete"`.
echo 'role "firewall" { ssh_port = null }' | { sed 4q site.hcl; cat; } > changed; mv changed site.hcl; runtime apply --allow-removals
login -p 2222 10.0.0.2 true; login -p 2222 daemon@10.0.0.2 2>&1 | grep -F '(publickey)'
