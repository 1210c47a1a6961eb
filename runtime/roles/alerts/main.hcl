# A message to you when something on the server breaks, when a backup or another job fails, or when the server rolls a run back.
#
# ```hcl
# variable "alert_url" { sensitive = true }
#
# role "alerts" { url = var.alert_url }
# ```
#
# - The server posts one line of text to the URL, as [ntfy](https://ntfy.sh) expects it. A URL of Healthchecks that ends in `/fail` works too.
# - **Each minute, the server runs the checks of `runtime status`.** If a check fails twice in a row, you get one message. You get another when it has passed twice.
#   So a deploy or a short restart sends nothing. The checks cover the `health` blocks of all manifests, the sites of `nginx` and `caddy`, and each `container` that has stopped.
#   With the role `docker`, a container that keeps crashing counts too. So does a disk that is 90 % full and has less than 10 GiB left, or has used 95 % of its inodes.
# - A failed backup, renewal of a certificate or unattended upgrade sends a message at once.
# - A message names the server, and the resource or the unit of systemd. It has no output of a program, since that can hold secrets.
# - The message about [an automatic rollback](../undo.md#see-an-automatic-rollback-later) has its reason, and names the access that has returned.
# - To test it, run `systemctl start alert@test`.
# - If the URL does not answer, the server tries again. After an hour, `runtime status` shows that a message about a job was lost.
# - **A server that is down sends nothing, so it needs a watch from outside.** Set `ping_url` to a service such as [Healthchecks](https://healthchecks.io), which tells you when the requests stop.
# - The checks run with a copy of the program, `/usr/lib/runtime-program`, which each apply keeps current. They use the default places of the state and the policy.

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

variable "ping_url" {
  type        = string
  default     = null
  sensitive   = true
  description = "URL that the server requests each minute, to show that it is alive."

  validation {
    condition     = var.ping_url == null || can(regex("^https?://[^;\\s\"\\\\]+$", var.ping_url))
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

  # The file system of a container, or of a snap, is not a disk of its own.
  check_disks = <<-EOT
    df --local --output=pcent,ipcent,avail,target -x squashfs -x iso9660 -x erofs -x devtmpfs -x efivarfs | tr -d % | {
      read -r header
      while read -r space inodes free place; do
        case $place in /var/lib/docker/?* | /var/lib/containers/?* | /run/credentials/*) continue ;; esac
        [ "$space" != - ] && [ $space -ge 90 -a $free -lt 10485760 ] || { [ "$inodes" != - ] && [ $inodes -ge 95 ]; } || continue
        findmnt --noheadings --options ro --mountpoint "$place" > /dev/null || { echo "$place is nearly full; see df -h and df -i"; exit 2; }
      done
    }
  EOT

  watch = <<-EOT
    #!/bin/sh
    ${local.header}
    # Its files are in memory, since the disk may be full. Each lists resources whose check fails.
    mkdir -p -m 700 /run/alerts; cd /run/alerts || exit
    export LC_ALL=C
    host=$(uname -n)
    request() { curl --globoff --fail --silent --show-error --output /dev/null --location --max-redirs 0 --max-time 20 --retry 2 "$@"; }
    test ! -e /etc/alerts-ping.curlrc || request --config /etc/alerts-ping.curlrc

    # The first apply stores the program only at its end.
    test -e /usr/lib/runtime-program || test -n "$(find "$0" -mmin +60)" || exit 0

    test -e reported || cat /var/lib/alerts-reported > reported 2> /dev/null
    test -e before || cp reported before
    timeout 10m /usr/lib/runtime-program status --json | tail -n 1 > status
    # A run restarts services on purpose.
    ! grep -q '"is_changing":true' status || exit 0
    if grep -q '"checks":\[' status; then
      # A quote inside a text of JSON has a backslash, so the output of a check cannot match.
      grep -oE '"resource":"([^"\\]|\\.)*","status":"(critical|unknown)"' status |
        sed -E 's/^"resource":"|","status":"[a-z]*"$//g; s/\\(.)/\1/g' | sort -u > now
    else
      { echo 'runtime status itself'; cat reported; } | sort -u > now
    fi

    broken=$(comm -12 now before | comm -23 - reported)
    repaired=$(sort -mu now before | comm -13 - reported)
    # One fault can reach several checks a minute apart, and should be one message.
    cmp -s now before || test -e waited || { test -z "$broken$repaired" || { touch waited; broken= repaired=; }; }
    mv now before

    # Reports the resources in the third argument, and notes that.
    send() {
      test -n "$3" || return 0
      request --config /etc/alerts.curlrc --header "Title: $host $1" --header "Tags: $2" \
        --data-raw "$host $1: $(echo "$3" | head -n 20 | paste -sd ' '); see runtime status" || exit
      echo "$3" | sort - reported | uniq -u > new; mv new reported; rm -f waited
      cat reported > /var/lib/alerts-reported || true
    }
    send 'has a problem' warning "$broken"
    send 'works again' white_check_mark "$repaired"
  EOT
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

resource "file" "ping_url" {
  for_each = nonsensitive(var.ping_url == null) ? [] : ["ping"]
  path     = "/etc/alerts-ping.curlrc"
  mode     = "0600"
  content  = "${local.header}\nurl = \"${var.ping_url}\"\n"
  meta { removed = "delete" }
}

# While this directory has a file, each run stores its program as `/usr/lib/runtime-program`.
resource "file" "program" {
  path    = "/usr/lib/runtime-program.d/alerts"
  parents = true
  content = "${local.header}\n"
  meta { removed = "delete" }
}

resource "file" "watch" {
  path    = "/usr/local/sbin/alerts-watch"
  mode    = "0755"
  content = local.watch
  meta {
    require = [package.curl, file.url]
    removed = "delete"
  }
}

resource "timer" "watch" {
  name     = "alerts-watch"
  schedule = "minutely"
  command  = [file.watch.path]
  # Right after a boot, services are still starting.
  persistent = false
  meta { removed = "delete" }
}

# A message names the resource of a check, so the disks have one of their own.
resource "file" "disk_space" {
  path    = "/usr/local/sbin/alerts-disk-space"
  mode    = "0755"
  content = "#!/bin/sh\n${local.header}\n${local.check_disks}"
  meta {
    removed = "delete"
    health {
      command = ["/usr/local/sbin/alerts-disk-space"]
      format  = "nagios"
      when    = "status"
    }
  }
}

# A message that waits would keep trying the old URL.
resource "exec" "reload" {
  shell        = "systemctl daemon-reload && systemctl try-restart --no-block 'alert@*'"
  refresh_only = true
  meta { subscribe = [file.url, file.sender, file.watched] }
}
