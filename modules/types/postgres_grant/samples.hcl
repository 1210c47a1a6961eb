# Declarations that `runtime module check postgres_grant` tries the module with.

resource "postgres_grant" "reader" {
  role       = "pg_monitor"
  database   = "postgres"
  on         = "tables"
  privileges = ["select"]
}

resource "postgres_grant" "schema" {
  role       = "pg_monitor"
  database   = "postgres"
  on         = "schema"
  privileges = ["all"]
}

resource "postgres_grant" "public" {
  role       = "public"
  database   = "template1"
  privileges = []
}
