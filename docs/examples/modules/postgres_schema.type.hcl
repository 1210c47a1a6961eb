type "postgres_schema" {
  edition    = 1
  summary    = "A schema in a database of the local PostgreSQL server."
  holds_data = true

  attribute "name" { identity = true }       # Name of the schema.
  attribute "database" { identity = true }   # Database that has it.
  attribute "owner" { default = "postgres" } # Role that owns it.

  program {
    command     = ["/usr/bin/psql", "-XAtq", "-vON_ERROR_STOP=1", "-v", "name=${self.name}", "-v", "owner=${self.owner}"]
    environment = { PGDATABASE = self.database }
    user        = "postgres"
    connect     = ["/run/postgresql"]
  }

  get {
    stdin = "SELECT json_build_object('owner', pg_get_userbyid(nspowner)) FROM pg_namespace WHERE nspname = :'name'"
    found = stdout == "" ? null : jsondecode(stdout)
  }
  create { stdin = "CREATE SCHEMA :\"name\" AUTHORIZATION :\"owner\"" }
  update { stdin = "ALTER SCHEMA :\"name\" OWNER TO :\"owner\"" }
  delete { stdin = "DROP SCHEMA :\"name\"" }
}
