setup      = <<-EOT
  cd /usr/lib/systemd/system; printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=sleep 9999\nExecReload=true\n[Install]\nWantedBy=multi-user.target\n' | tee one.service two.service foreign.service; systemctl enable --now foreign
  printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=sh -c "sleep 0.2; false"\n' > crash.service
EOT
reset      = "rm -f /srv/a; systemctl --no-reload unmask one; systemctl disable --now one two; systemctl reset-failed"
read       = "systemctl show -p Id,ActiveState,UnitFileState one two | awk '/^Id/ { id = $0 } NF { print id, $0 }'"
bystanders = "systemctl show -p MainPID foreign"
spoil      = ["systemctl stop one"]
refusals   = ["does not keep running"]

# The type has no deletion.
kept = ["Id=", "/etc/systemd/"]

step "running" {
  resource "file" "a" {
    path    = "/srv/a"
    content = "a"
  }
  resource "service" "a" {
    name    = "one"
    ensure  = "running"
    enabled = true
    masked  = false
  }
  vary {
    ensure        = "stopped"
    enabled       = false
    name          = "two"
    on_refresh    = "reload"
    reload_on     = [file.a]
    daemon_reload = false
  }

  check = ["systemctl is-active one && systemctl is-enabled one"]
}

step "masked" {
  resource "service" "a" {
    name   = "one"
    ensure = "stopped"
    masked = true
  }
}

step "crash" {
  resource "service" "a" {
    name   = "crash"
    ensure = "running"
  }

  check = ["sleep 1; systemctl is-active crash"]
}
