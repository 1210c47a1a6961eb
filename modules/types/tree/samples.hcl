# Declarations that `runtime module check tree` tries the module with.

resource "tree" "sites" {
  path  = "/etc/app/sites"
  files = { "a.conf" = "one\n", "more/b.conf" = "two\n" }
}

resource "tree" "purged" {
  path     = "/etc/app/only"
  files    = {}
  purge    = true
  owner    = "app"
  group    = 1000
  mode     = "0640"
  validate = ["/usr/bin/app", "--test", "{}"]
}

resource "tree" "removed" {
  path   = "/etc/app/old"
  ensure = "absent"
}
