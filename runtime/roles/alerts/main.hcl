# A message to you when a backup, the renewal of a certificate or an unattended upgrade fails, or when the server rolls a run back.
#
# ```hcl
# variable "alert_url" { sensitive = true }
#
# role "alerts" { url = var.alert_url }
# ```
#
# - The server posts one line of text to the URL, as [ntfy](https://ntfy.sh) expects it. A URL of Healthchecks that ends in `/fail` works too.
# - The message names the server and the unit of systemd. It has nothing from the log, since a log can hold secrets.
# - The message about [an automatic rollback](../undo.md#see-an-automatic-rollback-later) has its reason, and names the access that has returned.
# - To test it, run `systemctl start alert@test`.
# - If the URL does not answer, the server tries for an hour. After that, `runtime status` shows that a message was lost.
# - A server that is down sends nothing. To hear of that, set `ping_url` in the role `backup`.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "url" {
  type        = string
  sensitive   = true
  description = "URL that gets the messages, such as `https://ntfy.sh/YOUR_SECRET_TOPIC`. Write a token as `https://:TOKEN@HOST/TOPIC`."

  validation {
    condition     = can(regex("^https?://[^;\\s\"\\\\]+$", var.url))
    error_message = "this must be one URL that starts with `https://` or `http://`"
  }
}

variable "services" {
  type        = list(string)
  default     = []
  description = "Further services whose failure sends a message, such as the name of a `timer`."

  validation {
    condition     = alltrue([for name in var.services : can(regex("^[[:alnum:]_][[:alnum:]_.@-]*$", name))])
    error_message = "each entry must be the name of one service"
  }
}

locals {
  header = "# Managed by runtime, in the role alerts. The next run replaces your changes."

  # The job of apt succeeds also if its upgrade fails. It then does not touch this file.
  check_upgrade = <<-EOT
    [Service]
    ExecStartPost=/bin/sh -c '! test -x /usr/bin/unattended-upgrade || ! apt-config dump --format %%v APT::Periodic::Unattended-Upgrade | grep -qx 1 || apt-config dump --format %%v APT::Periodic::Enable | grep -qx 0 || find /var/lib/apt/periodic/upgrade-stamp -daystart -mtime 0 | grep -q . || ! echo "the upgrade has failed; see /var/log/unattended-upgrades"'
  EOT

  # `runtime` leaves a text for each automatic rollback here, if the directory exists.
  rollbacks = "/run/runtime-rollbacks"
}

resource "package" "curl" {
  name = "curl"
}

# Every user could read the URL in a command line.
resource "file" "url" {
  path    = "/etc/alerts.curlrc"
  mode    = "0600"
  content = "${local.header}\nurl = \"${var.url}\"\n"
}

resource "file" "sender" {
  path    = "/etc/systemd/system/alert@.service"
  content = <<-EOT
    ${local.header}
    [Unit]
    Description=Report the failure of %i

    [Service]
    Type=oneshot
    ExecStart=/usr/bin/curl --config ${file.url.path} --globoff --fail --silent --show-error --output /dev/null \
      --location --max-redirs 0 --max-time 30 --retry 14 --retry-all-errors --header "Title: %i has failed on %H" --header "Tags: warning" \
      --data-raw "%i has failed on %H; see journalctl -u %i"
  EOT
  meta {
    require = [package.curl]
    health {
      command = ["/bin/sh", "-c", "! systemctl list-units --no-legend --state=failed,activating 'alert@*' | grep -q . || ! echo 'a message has not been delivered; see journalctl -u alert@*'"]
      format  = "nagios"
      when    = "status"
    }
  }
}

# `restic-` stands for each unit whose name starts like that.
resource "file" "watched" {
  for_each = toset(concat(["restic-", "certbot", "caddy-certificates", "apt-daily-upgrade"], [for name in var.services : trimsuffix(name, ".service")]))
  path     = "/etc/systemd/system/${each.key}.service.d/60-alerts.conf"
  parents  = true
  content  = "${local.header}\n[Unit]\nOnFailure=alert@%p.service\n${each.key == "apt-daily-upgrade" ? local.check_upgrade : ""}"
  meta { removed = "delete" }
}

resource "file" "rollback_sender" {
  path    = "/etc/systemd/system/alert@runtime-rollback.service"
  content = <<-EOT
    ${local.header}
    [Unit]
    Description=Report the automatic rollbacks of runtime
    StartLimitIntervalSec=0

    [Service]
    Type=oneshot
    ExecStart=/bin/sh -c 'for text in ${local.rollbacks}/*; do test -e "$$text" || continue; \
      /usr/bin/curl --config ${file.url.path} --globoff --fail --silent --show-error --output /dev/null \
      --location --max-redirs 0 --max-time 30 --retry 14 --retry-all-errors --header "Title: a run was rolled back on %H" --header "Tags: warning" \
      --data-raw "%H: $$(cat "$$text")" && rm "$$text" || sleep 60; done'
  EOT
  meta {
    require = [package.curl]
    removed = "delete"
  }
}

resource "file" "rollback_watch" {
  path    = "/etc/systemd/system/alert-rollback.path"
  content = <<-EOT
    ${local.header}
    [Unit]
    Description=Watch for automatic rollbacks of runtime

    [Path]
    DirectoryNotEmpty=${local.rollbacks}
    MakeDirectory=yes
    DirectoryMode=0700
    Unit=alert@runtime-rollback.service

    [Install]
    WantedBy=paths.target
  EOT
  meta {
    require = [file.rollback_sender]
    removed = "delete"
  }
}

resource "service" "rollback_watch" {
  name    = "alert-rollback.path"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [file.rollback_watch]
    removed   = "delete"
  }
}

# A message that waits would keep trying the old URL.
resource "exec" "reload" {
  shell        = "systemctl daemon-reload && systemctl try-restart --no-block 'alert@*'"
  refresh_only = true
  meta { subscribe = [file.url, file.sender, file.watched] }
}
