# Not varied: socket: it selects another server.

setup      = <<-EOT
  install -do mysql /run/mysqld; setsid mariadbd --user=mysql > /dev/null 2>&1 &
  for try in $(seq 600); do mariadb -e "" && break; sleep 0.1; done
EOT
reset      = "mariadb -e 'drop database if exists one; drop database if exists two; create or replace database old charset ascii; create table old.kept (a int) engine memory'"
read       = <<-EOT
  mariadb -Ne "select 'database', schema_name, default_collation_name from information_schema.schemata"
EOT
bystanders = "mariadb -Ne 'show tables from old'"
spoil      = ["mariadb -e 'alter database one charset ascii'"]

# A database is data.
kept = ["database"]

step "new" {
  resource "mysql_database" "a" {
    name          = "one"
    character_set = "utf8mb4"
  }
  vary {
    character_set = "latin1"
    name          = "old"
    ensure        = "absent"
  }

  check = ["mariadb one -Ne 'select @@character_set_database' | grep -x utf8mb4"]
}

step "collation" {
  resource "mysql_database" "a" {
    name      = "two"
    collation = "utf8mb4_bin"
  }
  vary {
    collation = "latin1_bin"
  }
}
