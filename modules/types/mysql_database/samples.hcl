# Declarations that `runtime module check mysql_database` tries the module with.

resource "mysql_database" "app" {
  name          = "app"
  character_set = "utf8mb4"
  collation     = "utf8mb4_bin"
}

resource "mysql_database" "removed" {
  name   = "old"
  ensure = "absent"
}
