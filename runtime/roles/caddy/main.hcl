# Caddy with static sites and reverse proxies, and certificates from Let's Encrypt.
#
# ```hcl
# role "caddy" {
#   email = "admin@example.org"
#   sites = {
#     "example.org"      = { root = "/srv/www", aliases = ["www.example.org"] }
#     "shop.example.org" = { proxy = "http://127.0.0.1:8080" }
#   }
# }
# ```
#
# - Caddy requests and renews the certificates by itself, **after the run**. If a site has no HTTPS, read `journalctl -u caddy`.
#   Each name must point to the server in the DNS. By using the role, you accept the terms of the authority.
# - HTTP is redirected to HTTPS.
# - Each site is a file in `/etc/caddy/sites`, which Caddy checks first. Sites in the `Caddyfile` stay, and must have other names.
# - A site that leaves `sites` is deleted.

manifest {
  systems = ["debian-12", "debian-13"]
}

variable "sites" {
  type = map(object({
    root         = optional(string)           # Directory with the files of a static site.
    proxy        = optional(string)           # Instead of `root`: address of the application.
    aliases      = optional(list(string), []) # Further names.
    https        = optional(bool, true)       # If false, the site has only HTTP.
    extra_config = optional(string, "")       # Directives for the block of the site.
  }))
  description = "The sites, by their name in the DNS."

  validation {
    condition     = alltrue([for name in keys(var.sites) : !strcontains(name, "/")])
    error_message = "name each site without `https://`, such as `example.org`"
  }
  validation {
    condition     = alltrue([for site in values(var.sites) : (site.root == null) != (site.proxy == null)])
    error_message = "each site needs either `root` or `proxy`"
  }
}

variable "email" {
  type        = string
  default     = null
  description = "Address for the account at the authority."
}

variable "acme_server" {
  type        = string
  default     = null
  description = "Directory of another authority than Let's Encrypt."
}

locals {
  validate = ["/usr/bin/caddy", "validate", "--config", "/etc/caddy/Caddyfile"]
  tls = (
    var.acme_server != null ? "tls ${var.email == null ? "" : var.email} {\n    ca ${var.acme_server}\n  }" :
    var.email != null ? "tls ${var.email}" : ""
  )
}

resource "package" "caddy" {
  for_each = ["caddy", "curl"]
  name     = each.key
}

resource "firewall_rule" "web" {
  for_each = { http = [80, "tcp"], https = [443, "tcp"], http3 = [443, "udp"] }
  service  = "caddy"
  port     = each.value[0]
  protocol = each.value[1]
  meta { removed = "delete" }
}

resource "file" "site" {
  for_each = var.sites
  path     = "/etc/caddy/sites/${each.key}.caddy"
  parents  = true
  validate = local.validate
  content  = <<-EOT
    ${join(", ", formatlist(each.value.https ? "%s" : "http://%s", concat([each.key], each.value.aliases)))} {
    %{ if each.value.https ~}
      ${local.tls}
    %{ endif ~}
    %{ if each.value.proxy == null ~}
      root * ${each.value.root}
      file_server {
        hide .git .env .ht*
      }
    %{ else ~}
      reverse_proxy ${each.value.proxy}
    %{ endif ~}
      ${each.value.extra_config}
    }
  EOT
  meta {
    require = [package.caddy]
    removed = "delete"
  }
}

resource "line" "import" {
  path     = "/etc/caddy/Caddyfile"
  line     = "import /etc/caddy/sites/*.caddy"
  validate = local.validate
  meta { require = [package.caddy, file.site] }
}

resource "service" "caddy" {
  name       = "caddy"
  ensure     = "running"
  enabled    = true
  on_refresh = "reload"
  meta {
    require   = [firewall_rule.web]
    subscribe = [file.site, line.import]
    health {
      command = ["/usr/bin/curl", "--silent", "--show-error", "--head", "--noproxy", "*", "http://127.0.0.1/"]
      tries   = 5
    }
  }
}
