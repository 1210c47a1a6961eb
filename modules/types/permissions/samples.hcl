# Declarations that `runtime module check permissions` tries the module with.

resource "permissions" "owner" {
  path  = "/srv/app"
  owner = "app"
}

resource "permissions" "all" {
  path  = "/srv/data"
  owner = "app"
  group = 1000
  mode  = "u+rwX,go-w"
}
