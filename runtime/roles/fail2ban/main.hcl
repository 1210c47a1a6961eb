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
# - The role sets only the jail `sshd`. Other jails stay as they are.

manifest {
  systems = ["debian-12", "debian-13"]
}

variable "tries" {
  type        = integer
  default     = 5
  description = "Failed logins within ten minutes that lead to a ban."
}

variable "ban_time" {
  type        = string
  default     = "1h"
  description = "Length of a ban, such as `30m` or `1d`."
}

variable "ignore" {
  type        = list(string)
  default     = []
  description = "Addresses and networks that are never banned. They replace those in `jail.local`."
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

resource "file" "jails" {
  path     = "/etc/fail2ban/jail.d/role.local"
  validate = ["/usr/bin/fail2ban-client", "--test"]
  content  = <<-EOT
    [sshd]
    enabled = true
    backend = systemd
    journalmatch = _SYSTEMD_UNIT=ssh.service
    banaction = nftables[type=allports]
    findtime = 10m
    maxretry = ${var.tries}
    bantime = ${var.ban_time}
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
    subscribe = [file.jails]
    health {
      command = ["/usr/bin/fail2ban-client", "status", "sshd"]
      tries   = 15
    }
  }
}
