run "sets the time zone and upgrades" {
  image     = "../../image"
  variables = { timezone = "Asia/Tokyo" }

  check "time zone" {
    command  = "date +%Z"
    contains = "JST"
  }
  check "upgrades" { command = "unattended-upgrade --dry-run" }
}
