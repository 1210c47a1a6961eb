# Declarations that `runtime module check git` tries the module with.

resource "git" "app" {
  path     = "/srv/checkout"
  url      = "/opt/origin"
  revision = "main"
}

resource "git" "remote" {
  path     = "/srv/remote"
  url      = "https://example.com/app.git"
  revision = "v1.2"
  user     = "app"
}

resource "git" "removed" {
  path   = "/srv/old"
  url    = "git@example.org:team/old.git"
  ensure = "absent"
}
