# Declarations that `runtime module check block` tries the module with.

resource "block" "hosts" {
  path    = "/etc/hosts"
  name    = "cluster"
  content = "10.0.0.5 db1\n10.0.0.6 web1\n"
}

resource "block" "keys" {
  path     = "/etc/app.ini"
  name     = "limits"
  content  = ""
  comment  = ";"
  create   = true
  validate = ["/usr/bin/app", "--check", "{}"]
}

resource "block" "removed" {
  path   = "/etc/hosts"
  name   = "old"
  ensure = "absent"
}
