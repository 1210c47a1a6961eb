# nginx with static sites and reverse proxies, and certificates from Let's Encrypt.
#
# ```hcl
# role "nginx" {
#   email = "admin@example.org"
#   sites = {
#     "example.org"      = { root = "/srv/www", aliases = ["www.example.org"] }
#     "shop.example.org" = { proxy = "http://127.0.0.1:8080" }
#   }
# }
# ```
#
# - **Each name must point to the server in the DNS before the first run.** If a request for a certificate fails, no site is changed.
# - By using the role, you accept the terms of the authority. certbot renews the certificates without a run.
# - The health check only tests that nginx answers. A 404 or a 502 passes, because your application may start later.
# - HTTP is redirected to HTTPS. A proxy passes on WebSockets, and the headers `Host` and `X-Forwarded-*`.
# - The versions of TLS are those of `nginx.conf`. On Debian 12, whose default includes TLS 1.0, they are 1.2 and 1.3.
# - Put the files of a static site there with the type `tree`, or in any other way.
# - Each site is a file in `/etc/nginx/sites-enabled`, which nginx checks before the file is written.
# - Other sites stay. If one has the same name as a site of the role, the run fails until you delete the old site.
# - A request for an unknown name goes to the first site that listens on its address and port. Your hand-made sites come before those of the role.
# - A proxy site already has `location /`, so `extra_config` can only add other locations.
# - If you remove a site from `sites`, its configuration and its certificate are deleted.

manifest {
  systems = ["debian-12", "debian-13"]
}

variable "sites" {
  type = map(object({
    root          = optional(string)           # Directory with the files of a static site.
    proxy         = optional(string)           # Instead of `root`: address of the application.
    aliases       = optional(list(string), []) # Further names.
    https         = optional(bool, true)       # If false, the site has only HTTP.
    certificate   = optional(string)           # Path of your own certificate, in place of one by ACME.
    key           = optional(string)           # Path of its private key.
    max_body_size = optional(string, "16m")    # Limit for uploads.
    extra_config  = optional(string, "")       # Lines for the `server` block.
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
  validation {
    condition     = alltrue([for site in values(var.sites) : (site.certificate == null) == (site.key == null)])
    error_message = "`certificate` and `key` belong together"
  }
  validation {
    condition     = alltrue([for site in values(var.sites) : site.proxy == null || strcontains(site.proxy, "://")])
    error_message = "`proxy` must be a URL, such as `http://127.0.0.1:3000`"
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
    condition     = alltrue([for text in flatten([for site in values(var.sites) : [site.root, site.certificate, site.key]]) : text == null || can(regex(local.word, text))])
    error_message = "a path cannot have spaces, quotes or `;`"
  }
  validation {
    condition     = alltrue([for text in values(var.sites)[*].max_body_size : can(regex("^[0-9]+[kKmMgG]?$", text))])
    error_message = "`max_body_size` must look like 16m"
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
  description = "URL of another certificate authority than Let's Encrypt. It must speak the same protocol, ACME."

  validation {
    condition     = var.acme_server == null || can(regex(local.word, var.acme_server))
    error_message = "this must be one URL"
  }
}

locals {
  # One word of the configuration.
  word = "^[^\\s[:cntrl:]\"'`;,{}#\\\\]+$"

  acme_sites = { for name, site in var.sites : name => site if site.https && site.certificate == null }
}

resource "package" "nginx" {
  for_each = concat(["curl", "nginx"], length(local.acme_sites) > 0 ? ["certbot", "python3-certbot-nginx"] : [])
  name     = each.key
}

resource "firewall_rule" "web" {
  for_each = { http = 80, https = 443 }
  service  = "nginx"
  port     = each.value
  meta { removed = "delete" }
}

resource "acme_certificate" "site" {
  for_each = local.acme_sites
  name     = each.key
  names    = concat([each.key], each.value.aliases)
  plugin   = "nginx"
  email    = var.email
  server   = var.acme_server
  meta { removed = "delete" }
}

# The first site of a port answers for unknown names, so these files come last.
resource "file" "site" {
  for_each = var.sites
  path     = "/etc/nginx/sites-enabled/zz-${each.key}"
  # nginx only warns about a second site with the same name, and ignores that site.
  validate = concat(
    ["/bin/sh", "-c", "test -x /usr/sbin/nginx || exit 0; nginx -t || exit; for name; do ! nginx -t 2>&1 | grep -F \"conflicting server name \\\"$name\\\"\" || exit; done", "-"],
    [each.key], each.value.aliases,
  )
  content = <<-EOT
    # Managed by runtime, in the role nginx. The next run replaces your changes.
    server {
      listen 80;
      listen [::]:80;
      server_name ${join(" ", [each.key], each.value.aliases)};
    %{ if each.value.https ~}
      location / {
        return 301 https://$host$request_uri;
      }
    }

    server {
      listen 443 ssl;
      listen [::]:443 ssl;
      server_name ${join(" ", [each.key], each.value.aliases)};
      ssl_certificate ${coalesce(each.value.certificate, "/etc/letsencrypt/live/${each.key}/fullchain.pem")};
      ssl_certificate_key ${coalesce(each.value.key, "/etc/letsencrypt/live/${each.key}/privkey.pem")};
    %{ if facts.os.version_id == "12" ~}
      ssl_protocols TLSv1.2 TLSv1.3;
    %{ else ~}
      http2 on;
    %{ endif ~}
    %{ endif ~}
      server_tokens off;
      client_max_body_size ${each.value.max_body_size};
    %{ if each.value.proxy == null ~}
      root ${each.value.root};
      location ~ /\.(?!well-known/) {
        return 404;
      }
    %{ else ~}
      proxy_http_version 1.1;
      proxy_set_header Host $host;
      proxy_set_header X-Real-IP $remote_addr;
      proxy_set_header X-Forwarded-For $remote_addr;
      proxy_set_header X-Forwarded-Proto $scheme;
      proxy_set_header X-Forwarded-Host $host;
      proxy_set_header X-Forwarded-Port "";
      proxy_set_header Forwarded "";
      proxy_set_header Proxy "";
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection $http_connection;
      location / {
        proxy_pass ${each.value.proxy};
      }
    %{ endif ~}
      ${indent(2, each.value.extra_config)}
    }
  EOT
  meta {
    require = [package.nginx, acme_certificate.site]
    removed = "delete"
  }
}

resource "service" "nginx" {
  name       = "nginx"
  ensure     = "running"
  enabled    = true
  on_refresh = "reload"
  meta {
    require   = [package.nginx]
    subscribe = [file.site]
    # Any answer will do, since an application behind a proxy may start later.
    health {
      command = concat(
        ["/usr/bin/curl", "--silent", "--show-error", "--head", "--insecure", "--noproxy", "*", "--connect-to", "::127.0.0.1:"],
        coalescelist([for name, site in var.sites : "http${site.https ? "s" : ""}://${name}/.well-known/health"], ["http://localhost/"]),
        ["--fail-early"],
      )
      tries = 5
    }
  }
}
