# The right time, a journal of limited size, and automatic security updates.
#
# ```hcl
# role "baseline" {
#   timezone  = "Europe/Berlin"
#   packages  = ["curl", "htop"]
#   reboot_at = "04:00"
# }
# ```
#
# - systemd-timesyncd keeps the time, unless chrony or ntpsec is installed. A container has the time of its host.
# - unattended-upgrades installs updates once a day. The server reboots for them only if you set `reboot_at`, or if its own configuration says so.
#   Ubuntu also restarts the services that an update affects.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "timezone" {
  type        = string
  default     = null
  description = "Time zone, such as `UTC`. Without it, the time zone stays as it is."
}

variable "time_servers" {
  type        = list(string)
  default     = []
  description = "NTP servers. systemd-timesyncd uses only these, and chrony prefers them."

  validation {
    condition     = alltrue([for text in var.time_servers : can(regex("^[[:alnum:]_.:/-]+$", text))])
    error_message = "each time server must be one host name or address"
  }
}

variable "journal_size" {
  type        = string
  default     = "1G"
  description = "Disk space for the journal. Older entries are deleted."

  validation {
    condition     = can(regex("^[0-9]+[KMGT]$", var.journal_size))
    error_message = "the size must be a number with K, M, G or T, such as 500M"
  }
}

variable "reboot_at" {
  type        = string
  default     = null
  description = "Time of day at which the server reboots if an update needs it, such as `04:00`."

  validation {
    condition     = var.reboot_at == null || can(regex("^([01][0-9]|2[0-3]):[0-5][0-9]$", var.reboot_at))
    error_message = "the time must look like 04:00"
  }
}

variable "packages" {
  type        = list(string)
  default     = []
  description = "Further packages to install."
}

variable "extra_config" {
  type        = string
  default     = ""
  description = "Lines for the configuration of apt, such as `Unattended-Upgrade::Mail \"root\";`."
}

locals {
  header     = "# Managed by runtime, in the role baseline. The next run replaces your changes."
  has_chrony = contains(var.packages, "chrony") || package_version("chrony") != null
  keeps_time = facts.virtualization.container == null && !local.has_chrony && package_version("ntpsec") == null
}

resource "package" "wanted" {
  for_each = toset(concat(["unattended-upgrades"], var.packages))
  name     = each.key
}

resource "host" "timezone" {
  timezone = var.timezone
  meta {
    control { if = var.timezone != null }
  }
}

resource "package" "time" {
  name = "systemd-timesyncd"
  meta {
    control { if = local.keeps_time }
  }
}

resource "file" "time" {
  for_each = length(var.time_servers) > 0 ? ["servers"] : []
  path     = "/etc/systemd/timesyncd.conf.d/60-baseline.conf"
  parents  = true
  content  = "${local.header}\n[Time]\nNTP=${join(" ", var.time_servers)}\n"
  meta { removed = "delete" }
}

resource "service" "time" {
  name    = "systemd-timesyncd"
  ensure  = "running"
  enabled = true
  meta {
    require   = [package.time]
    subscribe = [file.time]
    control { if = local.keeps_time }
  }
}

# Ubuntu's own servers use NTS. By default, chrony would take no other server while it cannot reach them.
resource "file" "chrony" {
  for_each = length(var.time_servers) > 0 ? ["servers"] : []
  path     = "/etc/chrony/conf.d/60-baseline.conf"
  content  = "${local.header}\nauthselectmode ignore\n${join("", formatlist("server %s iburst prefer trust\n", var.time_servers))}"
  meta {
    require = [package.wanted]
    removed = "delete"
    control { if = local.has_chrony }
  }
}

resource "service" "chrony" {
  for_each = length(var.time_servers) > 0 ? ["servers"] : []
  name     = "chrony"
  meta {
    subscribe = [file.chrony]
    control { if = local.has_chrony }
  }
}

resource "file" "journal" {
  path    = "/etc/systemd/journald.conf.d/60-baseline.conf"
  parents = true
  content = "${local.header}\n[Journal]\nStorage=persistent\nSystemMaxUse=${var.journal_size}\n"
}

resource "service" "journal" {
  name   = "systemd-journald"
  ensure = "running"
  meta { subscribe = [file.journal] }
}

resource "file" "upgrades" {
  path    = "/etc/apt/apt.conf.d/60baseline"
  content = <<-EOT
    ${local.header}
    APT::Periodic::Update-Package-Lists "1";
    APT::Periodic::Unattended-Upgrade "1";
    %{ if var.reboot_at != null ~}
    Unattended-Upgrade::Automatic-Reboot "true";
    Unattended-Upgrade::Automatic-Reboot-Time "${var.reboot_at}";
    %{ endif ~}
    ${var.extra_config}
  EOT
}

resource "service" "upgrades" {
  for_each = ["apt-daily.timer", "apt-daily-upgrade.timer"]
  name     = each.key
  ensure   = "running"
  enabled  = true
}
