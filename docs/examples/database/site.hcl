# PostgreSQL on Debian 12: a role and a database for an application, and a backup each night.

manifest {
  name = "database"
}

variable "application" {
  type    = string
  default = "app"
}

variable "keep_days" {
  type    = number
  default = 14
}

resource "package" "postgresql" {
  name = "postgresql"
}

resource "file" "settings" {
  path    = "/etc/postgresql/15/main/conf.d/tuning.conf"
  content = <<-EOT
    shared_buffers = 256MB
    work_mem = 16MB
  EOT
  meta {
    require = [package.postgresql]
  }
}

resource "service" "postgresql" {
  name    = "postgresql"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [file.settings]
  }
}

# The application runs as this user, and needs no password for the role of the same name.
resource "user" "application" {
  name   = var.application
  system = true
}

resource "exec" "role" {
  command = ["/usr/bin/createuser", var.application]
  user    = "postgres"
  unless  = ["/usr/bin/psql", "--command", "select 1 / count(*) from pg_roles where rolname = '${var.application}'"]
  sockets = ["/run/postgresql"]
  meta { require = [service.postgresql] }
}

resource "exec" "database" {
  command = ["/usr/bin/createdb", "--owner", var.application, var.application]
  user    = "postgres"
  unless  = ["/usr/bin/psql", "--dbname", var.application, "--command", "select 1"]
  sockets = ["/run/postgresql"]
  meta { require = [exec.role] }
}

resource "file" "backups" {
  path   = "/var/backups/postgresql"
  ensure = "directory"
  owner  = "postgres"
  mode   = "0700"
  meta {
    require = [package.postgresql]
  }
}

resource "file" "backup" {
  path    = "/etc/systemd/system/postgresql-backup.service"
  content = <<-EOT
    [Unit]
    Description=Backup of the database ${var.application}

    [Service]
    Type=oneshot
    User=postgres
    ExecStart=/bin/sh -c 'pg_dump --format=custom --file="${file.backups.path}/${var.application}-$$(date +%%F).dump" ${var.application}'
    ExecStart=/usr/bin/find ${file.backups.path} -name "*.dump" -mtime +${var.keep_days} -delete
  EOT
}

resource "file" "backup_schedule" {
  path    = "/etc/systemd/system/postgresql-backup.timer"
  content = <<-EOT
    [Timer]
    OnCalendar=02:30
    Persistent=true

    [Install]
    WantedBy=timers.target
  EOT
}

resource "service" "backup" {
  name    = "postgresql-backup.timer"
  ensure  = "running"
  enabled = true
  meta {
    require   = [exec.database]
    subscribe = [file.backup_schedule]
  }
}
