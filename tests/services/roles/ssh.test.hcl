run "accepts only keys" {
  image = "../../image"

  check "login" {
    command  = "ssh -o StrictHostKeyChecking=no -o BatchMode=yes nobody@localhost 2>&1 || true"
    contains = "Permission denied (publickey)."
  }
}
