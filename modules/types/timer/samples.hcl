# Declarations that `runtime module check timer` tries the module with.

resource "timer" "backup" {
  name     = "backup"
  schedule = "daily"
  command  = ["/usr/local/bin/backup", "--all"]
}

resource "timer" "report" {
  name         = "report"
  schedule     = "Mon *-*-* 02:30"
  command      = ["/usr/local/bin/report"]
  user         = "web"
  environment  = { LANG = "C.UTF-8" }
  persistent   = false
  random_delay = 600
}

resource "timer" "removed" {
  name   = "old"
  ensure = "absent"
}
