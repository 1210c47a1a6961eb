# A firewall that lets in only SSH, and the ports that other roles open.
#
# ```hcl
# role "firewall" {
#   open = {
#     mail = { port = 25 }
#     dns  = { port = 53, protocol = "udp", from = ["10.0.0.0/8"] }
#   }
# }
# ```
#
# - Each built-in role opens its own ports. List only those of other programs, also of programs that already run.
# - If the server already uses ufw or firewalld, set `provider`. Your existing rules are then kept. Only a rule for a port that a role opens is replaced by the rule of that role.
# - With `--on`, the run is rolled back unless a new login works.
# - **Ports that Docker publishes bypass the firewall.** Publish them on `127.0.0.1`, behind the role `nginx` or `caddy`.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "provider" {
  type        = string
  default     = "nftables"
  description = "`nftables`, `ufw` or `firewalld`."
}

variable "ssh_port" {
  type        = any
  default     = 22
  description = "Port of SSH, which is open to everybody. If you give the role `ssh` a `port` or `from`, set this to null: that role then opens SSH itself."
}

variable "open" {
  type = map(object({
    port      = optional(any)                   # A number, or a range such as "8000-8100". Default: all ports.
    protocol  = optional(string, "tcp")         # Or "udp".
    from      = optional(list(string), ["any"]) # Addresses and networks.
    interface = optional(string)                # Such as "wg0".
  }))
  default     = {}
  description = "Further connections to let in, by a name of your choice."

  validation {
    condition     = alltrue([for text in keys(var.open) : can(regex("^[^[:cntrl:]\"';]+$", text))])
    error_message = "a name cannot have quotes or `;`"
  }
}

variable "extra_config" {
  type        = string
  default     = null
  description = "Only for nftables: further chains and sets for the table `inet filter`."
}

resource "package" "firewall" {
  name = var.provider
}

resource "firewall" "main" {
  provider = var.provider
  incoming = "deny"
  rules    = var.extra_config
}

resource "firewall_rule" "ssh" {
  for_each = var.ssh_port == null ? [] : ["ssh"]
  service  = "ssh"
  port     = var.ssh_port
}

resource "firewall_rule" "open" {
  for_each  = var.open
  service   = each.key
  port      = each.value.port
  protocol  = each.value.protocol
  from      = each.value.from
  interface = each.value.interface
  meta { removed = "delete" }
}
