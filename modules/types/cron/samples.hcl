# Declarations that `runtime module check cron` tries the module with.

resource "cron" "backup" {
  name     = "backup"
  schedule = "30 2 * * mon-fri"
  command  = "/usr/local/bin/backup"
}

resource "cron" "report" {
  name        = "report"
  schedule    = "@daily"
  command     = "/usr/local/bin/report $(date +%F)"
  user        = "web"
  environment = { MAILTO = "ops@example.org" }
}

resource "cron" "removed" {
  name   = "old"
  ensure = "absent"
}
