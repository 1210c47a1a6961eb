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
# - Caddy requests and renews the certificates by itself. If a site has no HTTPS, read `journalctl -u caddy`.
#   Each name must point to the server in the DNS. By using the role, you accept the terms of the authority.
# - At the end of each run, each site is requested through Caddy. An error such as 502 fails the run, and 503 is a warning.
#   `runtime status` also shows how long the certificates last.
# - A `container` with `zero_downtime` is [deployed without an outage](../../jobs/web-application.md#deploy-a-new-version).
# - With `upstreams`, the servers take turns, over plain HTTP. A server that does not answer is left out for 5 seconds, and the next server gets its request.
#   A POST that has reached one server is never sent to another. With Caddy 2.6, which Debian has, a POST fails if it is the first request to find a server down.
# - HTTP is redirected to HTTPS.
# - Each site is a file in `/etc/caddy/sites`, which Caddy checks first. Sites in the `Caddyfile` stay, and must have other names.
# - Caddy's admin API is on a socket that only root and Caddy can use, unless the `Caddyfile` sets `admin` itself.
#   To add global options, replace the marked lines at the top of the `Caddyfile` with your own block.
# - Static sites do not serve names that start with a dot, except for `/.well-known`.
# - A site that leaves `sites` is deleted.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "sites" {
  type = map(object({
    root         = optional(string)           # Directory with the files of a static site.
    proxy        = optional(string)           # Instead of `root`: address of the application.
    upstreams    = optional(list(string))     # Instead of `root`: several servers of the application, such as "10.0.0.5:8080".
    redirect     = optional(string)           # Instead of `root`: another site, such as "https://example.org".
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
    condition     = alltrue([for site in values(var.sites) : length([for value in [site.root, site.proxy, site.upstreams, site.redirect] : 1 if value != null]) == 1])
    error_message = "each site needs one of `root`, `proxy`, `upstreams` and `redirect`"
  }
  validation {
    condition     = alltrue([for list in values(var.sites)[*].upstreams : list == null ? true : length(list) > 0 && alltrue([for text in list : can(regex("^(\\[[0-9a-fA-F:]+\\]|[[:alnum:]_.-]+):[0-9]+$", text))])])
    error_message = "`upstreams` must list at least one address with its port, such as `10.0.0.5:8080`"
  }
  validation {
    condition     = alltrue([for text in values(var.sites)[*].redirect : text == null || (can(regex(local.word, text)) && can(regex("^https?://", text)))])
    error_message = "`redirect` must be a URL, such as `https://example.org`"
  }
  validation {
    condition     = alltrue([for text in concat(keys(var.sites), flatten(values(var.sites)[*].aliases)) : can(regex(local.word, text))])
    error_message = "each name and alias must be one host name"
  }
  validation {
    condition     = alltrue([for text in values(var.sites)[*].proxy : text == null || can(regex(local.word, text))])
    error_message = "`proxy` must be one address, without spaces, quotes and `;`"
  }
  validation {
    condition     = alltrue([for text in values(var.sites)[*].root : text == null || can(regex(local.word, text))])
    error_message = "a path cannot have spaces, quotes or `;`"
  }
}

variable "email" {
  type        = string
  default     = null
  description = "Address for the account at the authority."

  validation {
    condition     = var.email == null || can(regex(local.word, var.email))
    error_message = "this must be one e-mail address"
  }
}

variable "acme_server" {
  type        = string
  default     = null
  description = "Directory of another authority than Let's Encrypt."

  validation {
    condition     = var.acme_server == null || can(regex(local.word, var.acme_server))
    error_message = "this must be one URL"
  }
}

locals {
  # One word of the configuration.
  word = "^[^\\s[:cntrl:]\"'`;,{}#\\\\]+$"

  # A `container` with `zero_downtime` has a stand-in while this directory has a file with the name of its port.
  markers = "/var/lib/runtime-stand-ins"
  ports   = { for name, site in var.sites : name => try(regex("^http://127\\.0\\.0\\.1:([0-9]+)$", site.proxy)[0], null) }
  urls    = { for name, site in var.sites : name => "http${site.https ? "s" : ""}://${trimprefix(replace(name, "*", "any"), ".")}" }
  curl    = "curl --silent --insecure --max-time 20 --noproxy '*' --connect-to ::127.0.0.1:"

  check_site = <<-EOT
    status=$(${local.curl} --output /dev/null --write-out '%%{http_code}' "$1/")
    case $status in
      000) echo "$1 does not answer; see journalctl -u caddy"; exit 2 ;;
      503) echo "$1 answers 503"; exit 1 ;;
      5??) echo "$1 answers $status; check the application behind it"; exit 2 ;;
    esac
  EOT

  # A renewal is due after two thirds of the lifetime.
  check_certificates = <<-EOT
    for url; do
      told=$(${local.curl} --verbose --head "$url/" 2>&1)
      seconds() { date +%s -d "$(echo "$told" | sed -n "s/^\* *$1 date: //p")"; }
      left=$(($(seconds expire) - $(date +%s))); days=$((left / 86400))
      [ $left -gt 0 ] || { echo "$url has no valid certificate"; exit 2; }
      [ $days -ge 14 ] || [ $((left * 4)) -gt $(($(seconds expire) - $(seconds start))) ] || { echo "the certificate of $url expires in $days days"; exit 2; }
      [ "$${least:=$days}" -le $days ] || least=$days
    done
    echo "$${least:+certificates last $least days}"
  EOT

  admin       = "\tadmin unix//var/lib/caddy/admin.sock\n"
  has_options = contains(query.options.lines, "{")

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
    # Managed by runtime, in the role caddy. The next run replaces your changes.
    ${join(", ", formatlist(each.value.https ? "%s" : "http://%s", concat([each.key], each.value.aliases)))} {
    %{ if each.value.https ~}
      ${local.tls}
    %{ endif ~}
    %{ if each.value.redirect != null ~}
      redir ${trimsuffix(each.value.redirect, "/")}{uri} permanent
    %{ endif ~}
    %{ if each.value.root != null ~}
      root * ${each.value.root}
      @dotfiles {
        path_regexp /\.
        not path_regexp ^/\.well-known(/[^./][^/]*)*/?$
      }
      error @dotfiles 404
      file_server {
        hide .git .env .ht*
      }
    %{ endif ~}
    %{ if each.value.proxy != null && local.ports[each.key] == null ~}
      reverse_proxy ${each.value.proxy}
    %{ endif ~}
    %{ if each.value.upstreams != null ~}
      reverse_proxy ${join(" ", each.value.upstreams)} {
        lb_policy round_robin
        lb_try_duration 10s
        fail_duration 5s
        unhealthy_status 502
        transport http {
          dial_timeout 2s
          keepalive 2s
        }
      }
    %{ endif ~}
      ${each.value.extra_config}
    %{ if local.ports[each.key] != null ~}
      # While a container is replaced, its stand-in gets the requests.
    %{ for name, condition in { stand_in = "", stand_in_test = "path /.well-known/runtime/stand-in" } ~}
      @${name} {
        ${condition}
        file {
          root ${local.markers}
          try_files /${local.ports[each.key]}
        }
      }
    %{ endfor ~}
      redir @stand_in_test /${local.ports[each.key]}
    %{ for upstream in ["@stand_in 127.0.0.250", "127.0.0.1"] ~}
      reverse_proxy ${upstream}:${local.ports[each.key]} {
        transport http {
          keepalive 2s
        }
      }
    %{ endfor ~}
    %{ endif ~}
    }
  EOT
  meta {
    require = [package.caddy]
    removed = "delete"
    health {
      command = ["/bin/sh", "-c", local.check_site, "-", local.urls[each.key]]
      format  = "nagios"
      when    = "end"
      tries   = 60
      timeout = "45s"
    }
  }
}

# Finds the block of global options, and `admin` in it, outside the block below.
query "options" {
  command = ["/bin/sh", "-c", "test ! -e $0 || sed -nE '/# BEGIN admin/,/# END admin/d; s/^\\s*(\\{|admin)(\\s.*)?$/\\1/p' $0", "/etc/caddy/Caddyfile"]
}

# By default, every local user controls Caddy through the port 2019, and so can read its keys.
resource "block" "admin" {
  path          = "/etc/caddy/Caddyfile"
  name          = "admin socket, managed by runtime"
  top           = !local.has_options
  after_pattern = local.has_options ? "^\\s*\\{(\\s|$)" : null
  content       = contains(query.options.lines, "admin") ? "# This file has its own address.\n" : local.has_options ? local.admin : "{\n${local.admin}}\n"
  validate      = local.validate
  meta { require = [package.caddy, file.site] }
}

resource "line" "import" {
  path     = "/etc/caddy/Caddyfile"
  line     = "import /etc/caddy/sites/*.caddy"
  validate = local.validate
  meta { require = [package.caddy, file.site] }
}

resource "service" "caddy" {
  name      = "caddy"
  ensure    = "running"
  enabled   = true
  reload_on = [file.site, line.import]
  meta {
    require   = [firewall_rule.web]
    subscribe = [block.admin]
    health {
      command = ["/usr/bin/caddy", "adapt", "--config", "/etc/caddy/Caddyfile"]
      when    = "status"
    }
  }
}

resource "file" "certificates" {
  path    = "/usr/local/sbin/caddy-certificates"
  mode    = "0755"
  content = <<-EOT
    #!/bin/sh
    # Managed by runtime, in the role caddy. The next run replaces your changes.
    set -- ${join(" ", [for url in values(local.urls) : shellquote(url) if startswith(url, "https:")])}
    ${local.check_certificates}
  EOT
  meta { removed = "delete" }
}

# Caddy only logs a failed renewal, and the role `alerts` needs a unit that fails.
resource "timer" "certificates" {
  name     = "caddy-certificates"
  schedule = "daily"
  command  = [file.certificates.path]
  # Right after a boot, Caddy does not answer yet.
  persistent = false
  meta {
    removed = "delete"
    health {
      command = ["/usr/local/sbin/caddy-certificates"]
      format  = "nagios"
      when    = "status"
      timeout = "2m"
    }
  }
}
