# Not varied: port: it selects another server.

setup      = "pg_ctlcluster 15 main start -o -F; psql -c 'create role ann; create role bob; create extension lo'"
reset      = "psql -c 'drop database if exists one' -c 'drop database if exists two' -c 'drop extension if exists intagg, tcn'"
read       = <<-EOT
  psql -c "select 'database', datname, datdba::regrole, encoding, datcollate, datctype from pg_database" -c "select 'extension', extname from pg_extension"
EOT
bystanders = <<-EOT
  psql -c "select extname from pg_extension"
EOT
spoil      = ["psql -c 'alter database one owner to postgres'"]

# A database is data, and is never created again.
kept     = ["database", "extension"]
refusals = ["which cannot be changed"]

step "new" {
  resource "postgres_database" "a" {
    name     = "one"
    owner    = "ann"
    encoding = "UTF8"
    locale   = "C"
  }
  vary {
    owner    = "bob"
    name     = "two"
    encoding = "LATIN1"
    locale   = "C.UTF-8"
  }

  check = ["psql -d one -c 'show server_encoding' | grep -x UTF8"]
}

step "existing" {
  resource "postgres_database" "a" {
    name       = "postgres"
    extensions = ["intagg"]
  }
  vary {
    extensions = ["tcn"]
  }
}

step "absent" {
  resource "postgres_database" "a" {
    name   = "one"
    ensure = "absent"
  }
}
