# A WireGuard interface with its peers.
#
# ```hcl
# role "wireguard" {
#   addresses = ["10.8.0.1/24"]
#   peers = {
#     laptop = { public_key = "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg=", allowed_ips = ["10.8.0.2/32"] }
#   }
# }
# ```
#
# - The server makes its own key, which never leaves it. `wg show wg0 public-key` prints the public key for the peers.
# - If the server already has this interface, pass its key as `private_key`, and list all its peers. Otherwise the run refuses to replace its file.
# - The firewall also applies inside the tunnel. To let the peers reach all ports, give the role `firewall` `open = { vpn = { interface = "wg0" } }`.
# - `gateway` works with nftables, ufw and Docker, and only for IPv4. With firewalld, use its own masquerading.
#   After you turn it off, the kernel forwards packets until the next boot.
# - The unit `wireguard-wg0` takes the place of `wg-quick@wg0`. A change restarts the interface, so the tunnel pauses for up to 15 seconds.
# - A container whose kernel lacks WireGuard needs the package `wireguard-go`.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "addresses" {
  type        = list(string)
  description = "Addresses of this server in the tunnel, such as `10.8.0.1/24`."

  validation {
    condition     = length(var.addresses) > 0 && alltrue([for address in var.addresses : can(cidrhost(address, 0))])
    error_message = "each address needs a prefix length, such as 10.8.0.1/24"
  }
}

variable "peers" {
  type = map(object({
    public_key    = string
    allowed_ips   = list(string)      # Addresses and networks behind the peer.
    endpoint      = optional(string)  # HOST:PORT, if this server starts the connection.
    keepalive     = optional(integer) # Seconds between packets that keep a NAT open.
    preshared_key = optional(string)
  }))
  default     = {}
  description = "The peers, by a name of your choice."

  validation {
    condition     = alltrue([for peer in values(var.peers) : can(regex("^[A-Za-z0-9+/]{43}=$", peer.public_key))])
    error_message = "a public key has 44 characters, as `wg pubkey` prints them"
  }
  validation {
    condition     = alltrue([for network in flatten(values(var.peers)[*].allowed_ips) : can(cidrhost(network, 0))])
    error_message = "each of `allowed_ips` needs a prefix length, such as 10.8.0.2/32"
  }
  validation {
    condition     = alltrue([for text in keys(var.peers) : can(regex("^[^[:cntrl:]\";]+$", text))])
    error_message = "the name of a peer must be one line, without `\"` and `;`"
  }
  validation {
    condition     = alltrue([for text in values(var.peers)[*].endpoint : text == null || can(regex("^([[:alnum:]_.-]+|\\[[[:alnum:]:.%]+\\]):[0-9]+$", text))])
    error_message = "`endpoint` must be HOST:PORT"
  }
  validation {
    condition     = alltrue([for text in values(var.peers)[*].preshared_key : text == null || can(regex("^[A-Za-z0-9+/]{43}=\\s*$", text))])
    error_message = "a preshared key has 44 characters, as `wg genpsk` prints them"
  }
}

variable "interface" {
  type        = string
  default     = "wg0"
  description = "Name of the interface."

  validation {
    condition     = can(regex("^[[:alnum:]_.-]{1,15}$", var.interface))
    error_message = "the name has at most 15 letters, digits, `_`, `.` and `-`"
  }
}

variable "port" {
  type        = integer
  default     = 51820
  description = "UDP port, which the role opens."
}

variable "gateway" {
  type        = bool
  default     = false
  description = "If true, the peers reach each other and other networks through this server, with NAT. Other networks cannot start a connection to a peer."
}

variable "private_key" {
  type        = string
  default     = null
  sensitive   = true
  description = "Private key, in place of one that the server makes."

  validation {
    condition     = var.private_key == null || can(regex("^[A-Za-z0-9+/]{43}=\\s*$", var.private_key))
    error_message = "a private key has 44 characters, as `wg genkey` prints them"
  }
}

variable "extra_config" {
  type        = string
  default     = ""
  description = "Lines for the section `[Interface]`, such as `MTU = 1380`."
}

locals {
  path      = "/etc/wireguard/${var.interface}"
  makes_key = var.private_key == null
  gateway_rules = !var.gateway ? [] : concat(
    # Each rule is inserted before the earlier ones.
    ["FORWARD -o %i -j DROP", "FORWARD -i %i -j ACCEPT", "FORWARD -o %i -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"],
    [for address in var.addresses : "POSTROUTING -t nat -s ${address} ! -o %i -j MASQUERADE" if !strcontains(address, ":")],
  )
}

resource "package" "wireguard" {
  for_each = concat(["iproute2", "wireguard-tools"], var.gateway ? ["iptables"] : [])
  name     = each.key
}

resource "exec" "key" {
  shell   = "wg genkey > ${local.path}.key"
  creates = "${local.path}.key"
  umask   = "0077"
  meta {
    require = [package.wireguard]
    control { if = local.makes_key }
    precondition {
      condition     = path_exists("${local.path}.key") || !path_exists("${local.path}.conf")
      error_message = "this interface already has a configuration; set `private_key` to the key in that file, and list all its peers"
    }
  }
}

# The files of this role do not say that they are managed, because a new comment would restart each tunnel.
resource "file" "config" {
  path    = "${local.path}.conf"
  mode    = "0600"
  content = <<-EOT
    [Interface]
    Address = ${join(", ", var.addresses)}
    ListenPort = ${var.port}
    ${local.makes_key ? "PostUp = wg set %i private-key ${local.path}.key" : "PrivateKey = ${var.private_key}"}
    %{ for rule in local.gateway_rules ~}
    PostUp = iptables -I ${rule}
    PostDown = iptables -D ${rule} || true
    %{ endfor ~}
    ${var.extra_config}
    %{ for name, peer in var.peers ~}

    # ${name}
    [Peer]
    PublicKey = ${peer.public_key}
    AllowedIPs = ${join(", ", peer.allowed_ips)}
    %{ for key, value in { Endpoint = peer.endpoint, PersistentKeepalive = peer.keepalive, PresharedKey = peer.preshared_key == null ? null : sensitive(peer.preshared_key) } ~}
    %{ if value != null ~}
    ${key} = ${value}
    %{ endif ~}
    %{ endfor ~}
    %{ endfor ~}
  EOT
  meta {
    require = [package.wireguard, exec.key]
    removed = "delete"
  }
}

resource "sysctl" "forwarding" {
  for_each = var.gateway ? ["ipv4"] : []
  name     = "60-wireguard"
  values   = { "net.ipv4.ip_forward" = 1 }
}

resource "firewall_rule" "wireguard" {
  service  = "wireguard ${var.interface}"
  port     = var.port
  protocol = "udp"
  meta { removed = "delete" }
}

# With a unit of its own, the interface goes down when you remove the role.
resource "file" "unit" {
  path    = "/etc/systemd/system/wireguard-${var.interface}.service"
  content = <<-EOT
    [Unit]
    Description=WireGuard interface ${var.interface}
    After=network-online.target nss-lookup.target
    Wants=network-online.target

    [Service]
    Type=oneshot
    RemainAfterExit=yes
    ExecStart=/usr/bin/wg-quick up ${file.config.path}
    ExecStop=/usr/bin/wg-quick down ${file.config.path}
    Environment=WG_ENDPOINT_RESOLUTION_RETRIES=infinity

    [Install]
    WantedBy=multi-user.target
  EOT
  meta { removed = "delete" }
}

resource "service" "replaced" {
  name    = "wg-quick@${var.interface}"
  ensure  = "stopped"
  enabled = false
  meta { require = [file.config] }
}

resource "service" "wireguard" {
  name    = "wireguard-${var.interface}"
  ensure  = "running"
  enabled = true
  meta {
    require   = [service.replaced]
    subscribe = [file.config, file.unit]
    needs     = ["kernel"]
    health { command = ["/usr/bin/wg", "show", var.interface, "listen-port"] }
  }
}
