# Declarations that `runtime module check mysql_user` tries the module with.

resource "mysql_user" "app" {
  name     = "app"
  password = sensitive("correct horse")
  grants   = { "app.*" = ["all"], "old_app.*" = ["select", "show view"] }
}

resource "mysql_user" "anonymous" {
  name   = ""
  ensure = "absent"
}
