run "watches SSH" {
  image     = "../../image"
  variables = { tries = 7 }

  check "jail" {
    command  = "fail2ban-client get sshd maxretry"
    contains = "7"
  }
}
