# An SSH server that accepts only keys.
#
# ```hcl
# role "ssh" {
#   root_login = "no"
# }
# ```
#
# - sshd checks the new configuration first. Open connections stay.
# - Other files stay, and their `AllowUsers` adds to yours. Their `Match` blocks can no longer allow passwords: move such a block to `extra_config`.
#   If another file opens a second port, the run fails and names it.
# - With `--on`, the run is rolled back unless a new login works. That login may use the new port, and a user that the run has set up.
#   Afterwards, write them into `hosts.hcl`.
# - On Ubuntu, `ssh.socket` stays on, and gets the new port at once.
# - If you set `port` or `from`, and use the role `firewall`, give that role `ssh_port = null`.
# - If you remove the role, the settings of sshd, its port and its firewall rule are kept. Otherwise sshd would accept passwords again.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "port" {
  type        = integer
  default     = 22
  description = "Port on which sshd listens."
}

variable "from" {
  type        = list(string)
  default     = ["any"]
  description = "Addresses and networks that the firewall lets in."
}

variable "root_login" {
  type        = string
  default     = null
  description = "`prohibit-password` lets root log in with a key, and `no` not at all. Without it, the server keeps its own value, but `yes` becomes `prohibit-password`."

  validation {
    condition     = var.root_login == null || can(regex("^(no|forced-commands-only|prohibit-password|without-password|yes)$", var.root_login))
    error_message = "the value must be `no`, `forced-commands-only`, `prohibit-password` or `yes`"
  }
}

variable "passwords" {
  type        = bool
  default     = false
  description = "If true, users can log in with a password."
}

variable "extra_config" {
  type        = string
  default     = ""
  description = "Lines for `sshd_config`, such as `AllowUsers ada`. `Match` blocks work too."
}

locals {
  path       = "/etc/ssh/sshd_config.d/00-role.conf"
  own_value  = var.root_login == null ? query.root_login["own"].text : ""
  root_login = coalesce(var.root_login, contains(["no", "forced-commands-only"], local.own_value) ? local.own_value : "prohibit-password")
}

# `sshd -T` would print the value of the role's own file, and needs the package.
query "root_login" {
  for_each = var.root_login == null ? ["own"] : []
  command = ["/bin/sh", "-ec", <<-EOT
    values() {
      for file; do
        test -f "$file" -a ! "$file" -ef ${local.path} || continue
        sed -E 's/[="\r]|#.*/ /g; s/\w+/\L&/; /^\s*match\s/Q; $a\' "$file" | while read -r keyword value; do
          case $keyword in include) values $value ;; permitrootlogin) echo "$value" ;; esac
        done
      done
    }
    test -d /etc/ssh || exit 0
    cd /etc/ssh
    values sshd_config | sed -n '1s/.*/\L&/p'
  EOT
  ]
}

resource "package" "ssh" {
  for_each = ["iproute2", "openssh-server"]
  name     = each.key
}

# sshd takes the first value that it reads, so this file comes before those of cloud images.
# Only a `Match` block of its own comes before the `Match` blocks in other files.
resource "file" "config" {
  path    = local.path
  content = <<-EOT
    # Managed by runtime, in the role ssh. The next run replaces your changes.
    Port ${var.port}
    PermitRootLogin ${local.root_login}
    PasswordAuthentication ${var.passwords ? "yes" : "no"}
    KbdInteractiveAuthentication no
    ${var.extra_config}
    %{ if !var.passwords ~}
    Match all
    PasswordAuthentication no
    KbdInteractiveAuthentication no
    %{ endif ~}
  EOT
  meta {
    require = [package.ssh]
    # Without this file, sshd would accept passwords again.
    removed = "keep"
  }
}

resource "firewall_rule" "ssh" {
  service = "ssh"
  port    = var.port
  from    = var.from
  meta { removed = "keep" }
}

resource "service" "ssh" {
  name    = "ssh"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [file.config]
    health {
      command = ["/bin/sh", "-c", "! systemctl -q is-active ssh.socket || ! grep -sHE '^ListenStream=.' /etc/systemd/system/ssh.socket.d/*.conf | grep -v '[=:]${var.port} *$' | sed 's/$/ opens another port: delete that line/' | grep ."]
    }
    health {
      command = ["/bin/sh", "-c", "ss -Hltnp sport = :${var.port} | grep sshd"]
      tries   = 5
    }
    health {
      command = ["/bin/sh", "-c", "! grep -siE '^ *Port ' /etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf | grep -v -e ^${local.path} -e ' ${var.port} *$' | sed 's/$/ opens another port: delete that line/' | grep ."]
    }
  }
}
