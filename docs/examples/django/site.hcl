# A Django application on Debian 12, from git, with its PostgreSQL database. Only its migration is a command.
#
#   runtime apply site.hcl --var-file variables.hcl

manifest {
  name = "django"
}

variable "password" {
  type      = string
  sensitive = true
}

variable "repository" {
  type    = string
  default = "https://git.example.org/notes.git"
}

variable "index" {
  type    = string
  default = "https://pypi.org/simple"
}

locals {
  python = "/srv/notes/venv/bin/python"
}

resource "package" "git" { name = "git" }

resource "package" "venv" { name = "python3-venv" }

resource "package" "postgresql" { name = "postgresql" }

resource "service" "postgresql" {
  name   = "postgresql@15-main"
  ensure = "running"
  meta { require = [package.postgresql] }
}

resource "postgres_role" "notes" {
  name     = "notes"
  password = var.password
  meta { require = [service.postgresql] }
}

resource "postgres_database" "notes" {
  name     = "notes"
  owner    = postgres_role.notes.name
  encoding = "UTF8"
}

resource "user" "notes" {
  name   = "notes"
  system = true
}

resource "file" "home" {
  path   = "/srv/notes"
  ensure = "directory"
}

resource "git" "code" {
  path     = "/srv/notes/code"
  url      = var.repository
  revision = "main"
  meta { require = [package.git] }
}

resource "pip" "packages" {
  path         = "/srv/notes/venv"
  requirements = "${git.code.path}/requirements.txt"
  index        = var.index
  meta { require = [package.venv] }
}

# The migration logs in through the socket as its user. The service uses the password.
resource "exec" "migrate" {
  command   = [local.python, "manage.py", "migrate", "--no-input"]
  unless    = [local.python, "manage.py", "migrate", "--check"]
  directory = git.code.path
  user      = user.notes.name
  sockets   = ["/run/postgresql"]
  meta { require = [pip.packages, postgres_database.notes] }
}

resource "file" "environment" {
  path    = "/etc/notes.env"
  content = "PGHOST=127.0.0.1\nPGPASSWORD=${var.password}\n"
  mode    = "0600"
}

resource "file" "unit" {
  path    = "/etc/systemd/system/notes.service"
  content = <<-EOT
    [Service]
    Type=notify
    User=${user.notes.name}
    EnvironmentFile=${file.environment.path}
    WorkingDirectory=${git.code.path}
    ExecStart=${local.python} -m gunicorn --bind 127.0.0.1:8000 notes.wsgi

    [Install]
    WantedBy=multi-user.target
  EOT
}

resource "service" "notes" {
  name    = "notes"
  ensure  = "running"
  enabled = true
  meta {
    require   = [exec.migrate]
    subscribe = [git.code, pip.packages, file.environment, file.unit]
  }
}
