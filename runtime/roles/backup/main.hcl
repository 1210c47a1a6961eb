# A nightly backup with restic, and a check of the repository.
#
# ```hcl
# variable "backup_password" { sensitive = true }
#
# role "backup" {
#   repository = "sftp:backup@vault.example.org:web1"
#   password   = var.backup_password
#   paths      = ["/etc", "/srv"]
#   prepare    = "runuser -u postgres -- pg_dumpall > postgresql.sql"
# }
# ```
#
# - **Keep a copy of the password elsewhere.** Without it, nobody can restore anything.
# - The run creates the repository if there is none, and fails if it cannot open it. To change the password, run `restic-backup key passwd` first.
# - Each night, the job makes a snapshot, deletes old snapshots, and reads a twentieth of the repository to check it.
#   It deletes only snapshots that it has made itself on this server.
# - `systemctl start restic-backup` makes a backup now, and `journalctl -u restic-backup` shows the last ones.
#   If the last backup has failed, the health check fails each run.
# - **To restore**, use the command `restic-backup`, which is restic with the repository and its password:
#   `restic-backup restore latest --target /root/restored`.
# - Files of a running database are no backup. Write a dump in `prepare`. A restore puts it into `var/lib/restic-backup` below the target.
# - No removal deletes the repository.

manifest {
  systems = ["debian-12", "debian-13"]
}

variable "repository" {
  type        = string
  description = "Repository of restic: a directory, `sftp:USER@HOST:PATH`, `s3:HOST/BUCKET` or another kind."
}

variable "password" {
  type        = string
  sensitive   = true
  description = "Password that encrypts the repository."

  validation {
    condition     = !isgenerated(var.password)
    error_message = "a generated secret is lost with the server, and then nobody can restore its backup; pass a password that you keep elsewhere"
  }
}

variable "paths" {
  type        = list(string)
  description = "Files and directories to back up. If one is missing, the job saves the others, and fails."

  validation {
    condition     = alltrue([for path in var.paths : startswith(path, "/")])
    error_message = "each path must be absolute"
  }
}

variable "prepare" {
  type        = string
  default     = ""
  description = "Commands for bash, which run before each backup in a private directory. The backup includes the files that they write there."
}

variable "schedule" {
  type        = string
  default     = "02:30"
  description = "When the backup runs, as `OnCalendar` of systemd. It starts up to 15 minutes later."

  validation {
    condition     = can(regex("^[[:alnum:] *:,./~_+-]+$", var.schedule))
    error_message = "the schedule must look like `02:30` or `Mon *-*-* 04:00`"
  }
}

variable "keep" {
  type = object({
    daily   = optional(integer, 7)
    weekly  = optional(integer, 4)
    monthly = optional(integer, 12)
  })
  default     = {}
  description = "Numbers of snapshots to keep. All snapshots of the last two days are kept too."
}

variable "environment" {
  type        = map(string)
  default     = {}
  description = "Variables for restic, such as `AWS_ACCESS_KEY_ID`. Only root can read them on the server."

  validation {
    condition     = alltrue([for text in keys(var.environment) : can(regex("^[[:alpha:]_][[:alnum:]_]*$", text))])
    error_message = "the name of a variable can have letters, digits and `_`"
  }
}

variable "name" {
  type        = string
  default     = "backup"
  description = "Name of the job, in `restic-NAME`. Set it for a second backup on the same server."

  validation {
    condition     = can(regex("^[[:alnum:]_][[:alnum:]_.-]*$", var.name))
    error_message = "the name can have letters, digits, `_`, `.` and `-`"
  }
}

variable "extra_config" {
  type        = list(string)
  default     = []
  description = "Options for `restic backup`, such as `--exclude=*.log`."
}

locals {
  job         = "restic-${var.name}"
  environment = merge(var.environment, { RESTIC_REPOSITORY = var.repository, RESTIC_PASSWORD = var.password })
  paths       = join(" ", [for path in var.paths : shellquote(path)])
}

resource "package" "restic" {
  name = "restic"
}

resource "file" "environment" {
  path    = "/etc/restic/${var.name}.env"
  parents = true
  mode    = "0600"
  content = join("", [for name, value in local.environment : "export ${name}=${shellquote(value)}\n"])
}

resource "file" "command" {
  path    = "/usr/local/sbin/${local.job}"
  mode    = "0755"
  content = <<-EOT
    #!/bin/sh
    # Managed by runtime, in the role backup. The next run replaces your changes.
    . ${file.environment.path}
    exec restic --cache-dir /var/cache/${local.job} "$@"
  EOT
}

resource "exec" "repository" {
  shell        = "${file.command.path} cat config > /dev/null || ${file.command.path} init"
  refresh_only = true
  meta {
    require   = [package.restic]
    subscribe = [file.environment]
    needs     = ["network"]
  }
}

resource "file" "job" {
  path     = "/etc/restic/${var.name}.sh"
  parents  = true
  mode     = "0700"
  validate = ["/bin/bash", "-n", "{}"]
  content  = <<-EOT
    #!/bin/bash
    # Managed by runtime, in the role backup. The next run replaces your changes.
    set -e -o pipefail
    cd /var/lib/${local.job}
    find . -mindepth 1 -delete
    (
      :
    ${var.prepare}
    )
    # Of a link, restic saves only the link itself.
    mapfile -d '' targets < <(find "$PWD" ${local.paths} -maxdepth 0 -type l -exec realpath -z {} +)
    ${local.job} unlock
    ${local.job} backup --tag ${local.job} --exclude-caches ${join(" ", [for option in var.extra_config : shellquote(option)])} "$PWD" ${local.paths} "$${targets[@]}"
    # restic only warns about a missing path.
    ls -d ${local.paths} > /dev/null
    ${local.job} forget --prune --tag ${local.job} --host "$HOSTNAME" --keep-within 2d ${join(" ", [for period, count in var.keep : "--keep-${period} ${count}"])}
    ${local.job} check --read-data-subset 5%
  EOT
}

resource "timer" "job" {
  name            = local.job
  schedule        = var.schedule
  random_delay    = 900
  command         = [file.job.path]
  environment     = { HOME = "/root" }
  service_options = { Nice = "10", StateDirectory = local.job, StateDirectoryMode = "0700" }
}

# The check is not on the timer, since each service waits for the timers, and would be blocked by a failed backup.
resource "service" "job" {
  name = "${local.job}.service"
  meta {
    require = [timer.job]
    health {
      command = ["/bin/sh", "-c", "! systemctl is-failed --quiet ${local.job} || ! echo 'the last backup has failed: see journalctl -u ${local.job}, then run systemctl start ${local.job}'"]
    }
  }
}
