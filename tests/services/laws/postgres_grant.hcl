# Not varied: port: it selects another server.

setup      = <<-EOT
  pg_ctlcluster 15 main start -o -F
  psql -c 'create role ann; create role bob; create role eve; create schema more; create table a (); create table b (); create table more.c (); create sequence s; grant select on a to eve'
EOT
reset      = "psql -c 'drop owned by ann, bob'"
read       = <<-EOT
  psql -c 'select relname, unnest(relacl) from pg_class' -c 'select datname, unnest(datacl) from pg_database' -c 'select nspname, unnest(nspacl) from pg_namespace' \
  -c 'select defaclnamespace::regnamespace, defaclobjtype, unnest(defaclacl) from pg_default_acl' | grep 'ann=\|bob='
EOT
bystanders = <<-EOT
  psql -c "select has_table_privilege('eve', 'a', 'select')"
EOT
spoil      = ["psql -c 'revoke all on a from ann'"]

step "tables" {
  resource "postgres_grant" "a" {
    role       = "ann"
    database   = "postgres"
    on         = "tables"
    privileges = ["select"]
  }
  vary {
    privileges = ["insert"]
    role       = "bob"
    on         = "sequences"
    schema     = "more"
    name       = "a"
    except     = ["b"]
    ensure     = "absent"
  }

  check = ["psql -c 'set role ann; select from a, b'"]
}

step "database" {
  resource "postgres_grant" "a" {
    role       = "ann"
    database   = "postgres"
    privileges = ["create"]
  }
  vary {
    database = "template1"
    on       = "schema"
  }
}
