# Declarations that `runtime module check postgres_database` tries the module with.

resource "postgres_database" "app" {
  name       = "app"
  owner      = "postgres"
  encoding   = "utf8"
  locale     = "C.UTF-8"
  extensions = ["pg_trgm"]
}

resource "postgres_database" "removed" {
  name   = "old"
  ensure = "absent"
}
