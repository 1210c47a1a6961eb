setup      = <<-EOT
  people; cd /etc/systemd/user; printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=sleep 9999\nExecReload=true\n[Install]\nWantedBy=default.target\n' | tee one.service two.service foreign.service
  printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=sh -c "sleep 0.2; false"\n' > crash.service
  loginctl enable-linger ann bob; systemctl start user@$(id -u ann) user@$(id -u bob); systemctl --user -M ann@ enable --now foreign
EOT
reset      = "for name in ann bob; do systemctl --user -M $name@ disable --now one two; done"
read       = "ps -C sleep -o user=,uunit=; find /home -name '*.service'; ls /var/lib/systemd/linger"
bystanders = "ps -C sleep -o pid=,uunit= | grep foreign"
spoil      = ["systemctl --user -M ann@ stop one"]
refusals   = ["does not keep running"]

# systemd makes its own directories and links.
kept = ["/.config"]

step "running" {
  resource "user_service" "a" {
    name    = "one"
    user    = "ann"
    enabled = true
  }
  vary {
    running = false
    enabled = false
    name    = "two"
    user    = "bob"
    ensure  = "absent"
  }

  check = ["systemctl --user -M ann@ is-active one"]
}

step "crash" {
  resource "user_service" "a" {
    name    = "crash"
    user    = "ann"
    enabled = false
  }

  check = ["sleep 1; systemctl --user -M ann@ is-active crash"]
}
