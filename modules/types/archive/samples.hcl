# Declarations that `runtime module check archive` tries the module with.

resource "archive" "tool" {
  path   = "/opt/tool"
  source = "files/tool.tar.gz"
}

resource "archive" "app" {
  path    = "/srv/app"
  source  = "files/app.zip"
  strip   = 1
  include = ["bin", "share/doc/README"]
  owner   = "app"
  group   = 1000
}

resource "archive" "removed" {
  path   = "/opt/old"
  ensure = "absent"
}
