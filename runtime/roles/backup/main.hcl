# A nightly backup with restic, and a check of the repository.
#
# ```hcl
# variable "backup_password" { sensitive = true }
# variable "backup_key" { sensitive = true }
#
# role "backup" {
#   repository = "sftp:backup@vault.example.org:web1"
#   ssh_key    = var.backup_key
#   host_key   = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN"
#   password   = var.backup_password
#   paths      = ["/etc", "/srv"]
#   prepare    = "runuser -u postgres -- pg_dumpall > postgresql.sql"
# }
# ```
#
# - **Keep a copy of the password elsewhere.** Without it, nobody can restore anything.
# - A run with new settings creates the repository if there is none, and fails if it cannot open it. The job then keeps its working password and keys.
#   To change the password, run `restic-backup key passwd` on the server, and then apply the new value.
# - Each night, the job makes a snapshot, deletes old snapshots, and reads a twentieth of the repository to check it.
#   It deletes only snapshots that it has made itself since this server was installed. Delete those of an earlier server with `restic-backup forget ID`.
# - `systemctl start restic-backup` makes a backup now, and `journalctl -u restic-backup` shows the last ones.
# - `runtime status` shows the age of the newest snapshot, and a backup that has failed or is overdue. The role `alerts` sends you a message.
# - **To restore**, use the command `restic-backup`, which is restic with the repository and its password:
#   `restic-backup restore latest --target /root/restored`. See also [Rebuild a server](../../jobs/rebuild.md).
#   If you replace a directory that a container mounts, restart that container.
# - If the job finds the repository damaged, its log names the commands of restic that repair it. Run them with `restic-backup`.
# - Files of a running database are no backup. Write a dump in `prepare`. A restore puts it into `var/lib/restic-backup` below the target.
# - If you drop the role, the nightly job and its SSH key go. No removal deletes the repository. If the repository is lost later, `runtime status` fails, and `restic-backup init` creates an empty one.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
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

variable "ssh_key" {
  type        = string
  default     = null
  sensitive   = true
  description = "For `sftp:`, the text of a private SSH key without a passphrase. Without it, ssh uses the keys of root."
}

variable "host_key" {
  type        = string
  default     = null
  description = "For `sftp:`, the public key of the other server, as `ssh-keyscan HOST` prints it. Without it, root must know that server."

  validation {
    condition     = var.host_key == null || can(regex(local.public_key, var.host_key))
    error_message = "this must be the text of a key, such as `ssh-ed25519 AAAA…`; for a file, write `file(\"vault.pub\")`, and check that the file is not empty"
  }
}

variable "ping_url" {
  type        = string
  default     = ""
  sensitive   = true
  description = "URL of a check at Healthchecks, which alerts you if no backup comes. The job requests `URL/start`, and then `URL/EXIT_CODE`."

  validation {
    condition     = can(regex("^(https?://[^;\\s\"\\\\?]+)?$", var.ping_url))
    error_message = "this must be one URL without `?`, such as `https://hc-ping.com/UUID`"
  }
}

variable "paths" {
  type        = list(string)
  description = "Files and directories to back up. If one is missing or has become empty, the job saves the others, and fails."

  validation {
    condition     = alltrue([for path in var.paths : startswith(path, "/")])
    error_message = "each path must be absolute"
  }
}

variable "prepare" {
  type        = string
  default     = ""
  description = "Commands for bash, which run before each backup in a private directory. The backup includes the files that they write there. If a command fails, the job fails without a snapshot."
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
  environment = merge(var.environment, { RESTIC_REPOSITORY = var.repository, RESTIC_PASSWORD = var.password, BACKUP_JOB = var.name, PING_URL = trimsuffix(var.ping_url, "/") })
  exports     = join("", [for name, value in local.environment : "export ${name}=${shellquote(value)}\n"])
  paths       = join(" ", [for path in var.paths : shellquote(path)])
  public_key  = "(?:ssh|ecdsa)-\\S+ AAAA\\S+"
  ssh_files   = concat(var.ssh_key == null ? [] : ["key"], var.host_key == null ? [] : ["known_hosts"])

  ssh_texts = {
    key         = var.ssh_key == null ? "" : "${trimspace(var.ssh_key)}\n"
    known_hosts = var.host_key == null ? "" : join("", formatlist("${local.job} %s\n", regexall(local.public_key, var.host_key)))
  }

  # A reference to the resource would make the timer, and with it every service, wait for the repository.
  settings = "/etc/restic/${var.name}.env"

  # No backup has this directory, so a rebuilt server gets an id of its own.
  state = "/var/lib/${local.job}.state"

  check = <<-EOT
    say() { echo "$2"; exit $1; }
    start="run: systemctl start ${local.job}"
    [ ! -e ${local.state}/unfinished ] || [ $(systemctl is-active ${local.job}) = activating ] || say 2 "the last backup has failed; see journalctl -u ${local.job}, then $start"
    systemctl is-active --quiet ${local.job}.timer || say 2 "the timer of the backup is off; apply the manifest"
    [ -s ${local.state}/id ] || say 1 "this server has made no backup yet; $start"
    list=$(/usr/local/sbin/${local.job} snapshots --no-lock --json --latest 1 --tag $(cat ${local.state}/id)) || say 2 "the repository does not open; see ${local.job} snapshots, and if it is lost, run: ${local.job} init"
    newest=$(echo "$list" | grep -o '"time":"[^"]*' | cut -c9- | date -f - +%s | sort -n | tail -n 1)
    [ -n "$newest" ] || say 1 "the repository has no snapshot of this server; $start"
    age="${var.name} $((($(date +%s) - newest) / 3600)) h old"
    due=$(systemd-analyze calendar --base-time=@$newest '${var.schedule}' | sed -n 's/.*Next elapse: //p')
    [ $(date +%s -d "$due") -gt $(date +%s -d '6 hours ago') ] || say 2 "$age, and overdue; $start"
    say 0 "$age"
  EOT
}

resource "package" "restic" {
  name = "restic"
}

resource "package" "curl" {
  name = "curl"
}

resource "package" "client" {
  for_each = length(local.ssh_files) == 0 ? [] : ["openssh-client"]
  name     = each.key
  # Removing the client of SSH would remove its server too.
  meta { removed = "keep" }
}

resource "file" "ssh_candidate" {
  for_each = local.ssh_files
  path     = "/etc/restic/${var.name}.candidate.${each.key}"
  parents  = true
  mode     = "0600"
  content  = local.ssh_texts[each.key]
  meta { removed = "delete" }
}

resource "file" "ssh" {
  for_each = local.ssh_files
  path     = "/etc/restic/${var.name}.${each.key}"
  parents  = true
  mode     = "0600"
  content  = local.ssh_texts[each.key]
  meta {
    require = [exec.candidate]
    removed = "delete"
  }
}

# The restic of Debian 12 passes no options to ssh.
resource "file" "ssh_config" {
  for_each = length(local.ssh_files) == 0 ? [] : ["sftp"]
  path     = "/etc/ssh/ssh_config.d/${local.job}.conf"
  content  = <<-EOT
    # Managed by runtime, in the role backup. The next run replaces your changes.
    %{ for name in [var.name, "${var.name}.candidate"] ~}
    Match localuser root exec "printenv BACKUP_JOB | grep -qxF ${name}"
      BatchMode yes
      ConnectTimeout 20
      ServerAliveInterval 60
    %{ if contains(local.ssh_files, "key") ~}
      IdentityFile /etc/restic/${name}.key
      IdentitiesOnly yes
    %{ endif ~}
    %{ if var.host_key != null ~}
      UserKnownHostsFile /etc/restic/${name}.known_hosts
      HostKeyAlias ${local.job}
      UpdateHostKeys no
    %{ endif ~}
    %{ endfor ~}
  EOT
  meta {
    require = [package.client]
    removed = "delete"
  }
}

# The job gets new settings only after they have opened the repository.
resource "file" "candidate" {
  path    = "/etc/restic/${var.name}.candidate"
  parents = true
  mode    = "0600"
  content = local.exports
}

resource "exec" "candidate" {
  shell        = <<-EOT
    . ${file.candidate.path}; BACKUP_JOB=$BACKUP_JOB.candidate
    error=$(restic --no-cache --no-lock cat config 2>&1) || case $error in
      *'wrong password'*) echo 'the password does not open the repository; to change it, first run: ${local.job} key passwd' >&2; exit 1 ;;
      *) error=$(restic --no-cache init 2>&1) || { echo "$error" | tr -s '\r\n' ' ' >&2; exit 1; } ;;
    esac
  EOT
  refresh_only = true
  meta {
    require   = [package.restic]
    subscribe = [file.candidate, file.ssh_candidate, file.ssh_config]
    needs     = ["network"]
  }
}

resource "file" "environment" {
  path    = local.settings
  parents = true
  mode    = "0600"
  content = local.exports
  meta { require = [exec.candidate] }
}

resource "file" "command" {
  path    = "/usr/local/sbin/${local.job}"
  mode    = "0755"
  content = <<-EOT
    #!/bin/sh
    # Managed by runtime, in the role backup. The next run replaces your changes.
    . ${local.settings}
    exec restic --cache-dir /var/cache/${local.job} "$@"
  EOT
}

# A rollback keeps a file that a command has used, and so does not bring back a password that has been changed.
resource "exec" "repository" {
  shell        = "${file.command.path} --no-lock cat config > /dev/null"
  refresh_only = true
  meta {
    require   = [package.restic]
    subscribe = [file.environment, file.ssh]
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
    ping_check() (
      . ${local.settings}
      [ -z "$PING_URL" ] || curl --config - --globoff --fail --silent --show-error --output /dev/null --max-time 10 --retry 5 <<< "url = \"$PING_URL/$1\"" || true
    )
    trap 'ping_check $?' EXIT
    trap 'exit 143' TERM
    ping_check start
    mkdir -p ${local.state}; cd ${local.state}
    [ -s id ] || echo "server-$(cut -c-8 /proc/sys/kernel/random/uuid)" > id
    tags=${local.job},$(cat id)
    touch filled unfinished; sync id .
    cd /var/lib/${local.job}
    find . -mindepth 1 -delete
    (
      :
    ${var.prepare}
    )
    # Of a link, restic saves only the link itself.
    mapfile -d '' targets < <(find "$PWD" ${local.paths} -maxdepth 0 -type l -exec realpath -z {} +)
    ${local.job} unlock
    ${local.job} backup --tag $tags --exclude ${local.state} --exclude-caches ${join(" ", [for option in var.extra_config : shellquote(option)])} "$PWD" ${local.paths} "$${targets[@]}"
    # restic only warns about a missing path.
    ls -dL ${local.paths} > /dev/null
    # Without its disk, a mount point is an empty directory. Such snapshots must not push the good ones out.
    if find -H ${local.paths} -maxdepth 0 -type d -empty | grep -sxFf ${local.state}/filled; then
      echo "this directory has become empty; if that is right, delete ${local.state}/filled"; exit 1
    fi
    find -H ${local.paths} -maxdepth 0 ! -empty > ${local.state}/filled
    ${local.job} forget --prune --tag $tags --keep-within 2d ${join(" ", [for period, count in var.keep : "--keep-${period} ${count}"])}
    ${local.job} check --read-data-subset 5%
    rm ${local.state}/unfinished
  EOT
}

resource "timer" "job" {
  name            = local.job
  schedule        = var.schedule
  random_delay    = 900
  command         = [file.job.path]
  environment     = { HOME = "/root" }
  service_options = { Nice = "10", StateDirectory = local.job, StateDirectoryMode = "0700" }
  # Without its SSH key, the job would fail each night.
  meta { removed = "delete" }
}

resource "service" "job" {
  name = "${local.job}.service"
  meta {
    require = [timer.job]
    health {
      command = ["/bin/sh", "-c", local.check]
      format  = "nagios"
      when    = "status"
      timeout = "2m"
    }
  }
}
