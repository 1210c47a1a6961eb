run "adds an admin and removes a leaver" {
  image     = "../../image"
  setup     = ["useradd -m eve"]
  variables = { people = { ada = { keys = [], sudo = true } }, leavers = ["eve"] }

  check "admin" {
    command  = "runuser -u ada -- sudo -n whoami"
    contains = "root"
  }
  check "leaver" {
    command  = "chage -l eve"
    contains = "1970"
  }
}
