# Declarations that `runtime module check query` tries the module with.

resource "query" "version" {
  command = ["/usr/bin/psql", "-Atc", "show server_version"]
  user    = "postgres"
  sockets = ["/run/postgresql"]
}

resource "query" "token" {
  file      = "/var/lib/app/token"
  sensitive = true
}

resource "query" "versions" {
  directory = "/etc/php"
}

resource "query" "git" {
  account = "git"
}
