# Declarations that `runtime module check postgres_role` tries the module with.

resource "postgres_role" "app" {
  name     = "app"
  password = sensitive("correct horse")
}

resource "postgres_role" "monitor" {
  name      = "Monitor's role"
  login     = false
  member_of = ["pg_monitor"]
}

resource "postgres_role" "removed" {
  name   = "old"
  ensure = "absent"
}
