setup      = <<-EOT
  people; cd /etc/systemd/user; printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=sleep 9999\nExecReload=true\n[Install]\nWantedBy=default.target\n' | tee one.service two.service foreign.service
  loginctl enable-linger ann bob; systemctl start user@$(id -u ann) user@$(id -u bob); systemctl --user -M ann@ enable --now foreign
EOT
reset      = "for name in ann bob; do systemctl --user -M $name@ disable --now one two; done"
read       = "ps -C sleep -o user=,uunit=; find /home -name '*.service'"
bystanders = "ps -C sleep -o pid=,uunit= | grep foreign"
spoil      = ["systemctl --user -M ann@ stop one"]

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
}
