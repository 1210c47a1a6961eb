# Not varied: port: it selects another server.

setup      = "pg_ctlcluster 15 main start -o -F"
reset      = "psql -c 'drop role if exists one, two, three, old; create role old nologin replication in role pg_monitor'"
read       = <<-EOT
  psql -c "select rolname, key from pg_authid, json_each_text(to_json(pg_authid)) where value = 'true' or value like 'SCRAM%'" -c 'select member::regrole, roleid::regrole from pg_auth_members'
EOT
bystanders = <<-EOT
  psql -c "select rolreplication, rolcanlogin, pg_has_role(oid, 'pg_monitor', 'member') from pg_roles where rolname = 'old'"
EOT
spoil      = ["psql -c 'alter role three nologin'"]

# A role that was there before keeps its password, and each run says so.
refusals = ["may still give access"]

step "new" {
  resource "postgres_role" "a" {
    name = "one"
  }
  vary {
    superuser           = true
    create_databases    = true
    create_roles        = true
    replication         = true
    bypass_row_security = true
    member_of           = ["pg_monitor"]
    name                = "two"
    ensure              = "absent"
  }

  check = ["psql -c 'set role one'"]
}

step "login" {
  resource "postgres_role" "a" {
    name     = "three"
    login    = true
    password = var.secret
  }
  vary {
    login    = false
    password = "other-word"
  }
}

step "existing" {
  resource "postgres_role" "a" {
    name     = "old"
    password = var.secret
  }
}

step "without password" {
  resource "postgres_role" "a" {
    name           = "old"
    allow_password = false
  }
}
