# Bans for addresses that fail to log in over SSH again and again.
#
# ```hcl
# role "fail2ban" {
#   ignore = ["203.0.113.0/24"]
# }
# ```
#
# - A ban closes all TCP ports for the address, so the role need not know the port of SSH. It works beside each firewall.
# - Put your own addresses into `ignore`. `fail2ban-client unban ADDRESS` ends a ban.
# - The role sets only the jail `sshd`. Other jails stay as they are, but their default ban lasts one hour too.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "tries" {
  type        = integer
  default     = null
  description = "Failed logins that lead to a ban. Without it, the server's own value holds, or else 5 in ten minutes."
}

variable "ban_time" {
  type        = string
  default     = null
  description = "Length of a ban, such as `30m` or `1d`. Without it, the server's own value holds, or else one hour."

  validation {
    condition     = var.ban_time == null || can(regex("^-?[0-9][[:alnum:] .*]*$", var.ban_time))
    error_message = "the time must look like 30m or 1d"
  }
}

variable "ignore" {
  type        = list(string)
  default     = []
  description = "Addresses and networks that are never banned. They replace those in `jail.local`."

  validation {
    condition     = alltrue([for text in var.ignore : can(regex("^[[:alnum:]_.:/-]+$", text))])
    error_message = "each entry must be one address, network or host name"
  }
}

variable "extra_config" {
  type        = string
  default     = ""
  description = "Further jails, or more lines for the jail `sshd`."
}

resource "package" "helpers" {
  for_each = ["nftables", "python3-systemd"]
  name     = each.key
}

# Without the configuration below, fail2ban fails on Debian 12, which has no `auth.log`.
resource "package" "fail2ban" {
  name = "fail2ban"
  apt { start_services = false }
}

# fail2ban reads this file before those of the server, so their values win.
resource "file" "defaults" {
  path    = "/etc/fail2ban/jail.d/00-role.conf"
  content = "# Managed by runtime, in the role fail2ban. The next run replaces your changes.\n[DEFAULT]\nbantime = 1h\n"
  meta { require = [package.fail2ban] }
}

resource "file" "jails" {
  path     = "/etc/fail2ban/jail.d/role.local"
  validate = ["/usr/bin/fail2ban-client", "--test"]
  content  = <<-EOT
    # Managed by runtime, in the role fail2ban. The next run replaces your changes.
    [sshd]
    enabled = true
    backend = systemd
    journalmatch = _SYSTEMD_UNIT=ssh.service
    banaction = nftables[type=allports]
    %{ for key, value in { maxretry = var.tries, bantime = var.ban_time } ~}
    %{ if value != null ~}
    ${key} = ${value}
    %{ endif ~}
    %{ endfor ~}
    %{ if length(var.ignore) > 0 ~}
    ignoreip = ${join(" ", var.ignore)}
    %{ endif ~}
    ${var.extra_config}
  EOT
  meta { require = [package.fail2ban, package.helpers] }
}

resource "service" "fail2ban" {
  name    = "fail2ban"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [file.defaults, file.jails]
    health {
      command = ["/usr/bin/fail2ban-client", "status", "sshd"]
      tries   = 15
    }
  }
}
