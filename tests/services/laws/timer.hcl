setup      = "people"
reset      = <<-EOT
  cd /etc/systemd/system; systemctl stop "job*" "foreign*"; rm -f job* */job* foreign* */foreign*
  printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=sleep 9999\nExecReload=true\n[Install]\nWantedBy=multi-user.target\n' > foreign.service; systemctl daemon-reload
EOT
read       = "systemctl list-units --plain --no-legend 'job*' | cut -d' ' -f1; lines /etc/systemd/system/job*; attributes /etc/systemd/system/job*; ls /etc/systemd/system/timers.target.wants"
bystanders = "cat /etc/systemd/system/foreign.service"
spoil      = ["systemctl stop job.timer"]
refusals   = ["belongs to no timer"]

step "job" {
  resource "timer" "a" {
    name     = "job"
    schedule = "2099-01-01"
    command  = ["/bin/true"]
  }
  vary {
    environment     = { A = var.secret }
    name            = "job2"
    schedule        = "2098-01-01"
    command         = ["/bin/echo", "a b"]
    user            = "ann"
    service_options = { Nice = "3" }
    persistent      = false
    random_delay    = 9
    ensure          = "absent"
  }
  vary {
    environment = { A = "1" }
    name        = "foreign"
  }

  check = ["systemctl list-timers job.timer | grep 2099-01-01"]
}

step "absent" {
  resource "timer" "a" {
    name   = "foreign"
    ensure = "absent"
  }
}
