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
# - At the end of each run, each site is requested through nginx. An error such as 502 fails the run, and 503 is a warning.
#   `runtime status` also shows how long the certificates last.
# - A `container` with `zero_downtime` is [deployed without an outage](../../jobs/web-application.md#deploy-a-new-version).
# - With `upstreams`, the servers take turns, over plain HTTP. A server that does not answer is left out for 5 seconds, and the next server gets its request.
#   A POST that has reached one server is never sent to another.
# - HTTP is redirected to HTTPS. A proxy passes on WebSockets, and the headers `Host` and `X-Forwarded-*`.
# - The versions of TLS are those of `nginx.conf`. On Debian 12 and Ubuntu 24.04, whose defaults include TLS 1.0, they are 1.2 and 1.3.
# - Put the files of a static site there with the type `tree`, or in any other way.
# - Each site is a file in `/etc/nginx/sites-enabled`, which nginx checks before the file is written.
# - Other sites stay. If one has the same name as a site of the role, the run fails until you delete the old site.
# - A request for an unknown name goes to the first site that listens on its address and port. Your hand-made sites come before those of the role.
# - A proxy site already has `location /`, so `extra_config` can only add other locations.
# - If a certificate is lost, restore it from the backup. For a new certificate, delete `/etc/nginx/sites-enabled/zz-NAME` and what is left
#   of NAME in `live`, `archive` and `renewal` of `/etc/letsencrypt`, and apply.
# - If you remove a site from `sites`, its configuration and its certificate are deleted.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "sites" {
  type = map(object({
    root          = optional(string)           # Directory with the files of a static site.
    proxy         = optional(string)           # Instead of `root`: address of the application.
    upstreams     = optional(list(string))     # Instead of `root`: several servers of the application, such as "10.0.0.5:8080".
    redirect      = optional(string)           # Instead of `root`: another site, such as "https://example.org".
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
  # `http2` needs nginx 1.25.1. The older packages allow TLS 1.0.
  tls_line = try({
    "debian-12"    = "ssl_protocols TLSv1.2 TLSv1.3;"
    "debian-13"    = "http2 on;"
    "ubuntu-24.04" = "ssl_protocols TLSv1.2 TLSv1.3;"
    "ubuntu-26.04" = "http2 on;"
  }["${facts.os.id}-${facts.os.version_id}"], "ssl_protocols TLSv1.2 TLSv1.3;")

  # One word of the configuration.
  word = "^[^\\s[:cntrl:]\"'`;,{}#\\\\]+$"

  # The name of a site may have `*`.
  pools = { for name in keys(var.sites) : name => "runtime-${substr(sha256(name), 0, 8)}" }

  # A `container` with `zero_downtime` has a stand-in while this directory has a file with the name of its port.
  markers = "/var/lib/runtime-stand-ins"
  ports   = { for name, site in var.sites : name => try(regex("^http://127\\.0\\.0\\.1:([0-9]+)$", site.proxy)[0], null) }
  urls    = { for name, site in var.sites : name => "http${site.https ? "s" : ""}://${trimprefix(replace(name, "*", "any"), ".")}" }
  curl    = "curl --silent --insecure --max-time 20 --noproxy '*' --connect-to ::127.0.0.1:"

  check_site = <<-EOT
    # nginx reports success for a reload that it later gives up, for example because a port is in use.
    loaded=$(${local.curl} "$1/.well-known/runtime/version") && grep -qsF "return 200 $(echo "$loaded" | head -n 1 | cut -c-20);" "$2" ||
      { echo "nginx has not loaded $2; see /var/log/nginx/error.log, then run: systemctl reload-or-restart nginx"; exit 2; }
    status=$(${local.curl} --output /dev/null --write-out '%%{http_code}' "$1/")
    case $status in
      000) echo "$1 does not answer; see /var/log/nginx/error.log"; exit 2 ;;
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
    /usr/sbin/nginx -tq || { echo "nginx would not start again; run: nginx -t"; exit 2; }
    [ ${length(local.acme_sites)} = 0 ] || systemctl is-active --quiet certbot.timer || { echo "the timer of certbot is off; apply the manifest"; exit 2; }
    ! systemctl is-failed --quiet certbot || { echo "the last renewal has failed; see journalctl -u certbot, then run: systemctl start certbot"; exit 1; }
    echo "$${least:+certificates last $least days}"
  EOT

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
    %{ if each.value.upstreams != null ~}
    upstream ${local.pools[each.key]} {
      zone ${local.pools[each.key]} 64k;
    %{ for address in each.value.upstreams ~}
      server ${address} fail_timeout=5s;
    %{ endfor ~}
      # In a rolling deploy, one server can stop while the other is still left out.
    %{ for address in each.value.upstreams ~}
      server ${address} backup max_fails=0;
    %{ endfor ~}
    }

    %{ endif ~}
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
      ${local.tls_line}
    %{ endif ~}
      server_tokens off;
      client_max_body_size ${each.value.max_body_size};
      set $runtime_request $remote_addr$uri;
      if ($runtime_request = 127.0.0.1/.well-known/runtime/version) {
        return 200 ${substr(sha256(nonsensitive(jsonencode({ for name, value in each.value : name => value if name != "upstreams" || value != null }))), 0, 4)}; # Shows the health check which version nginx has loaded.
      }
    %{ if each.value.redirect != null ~}
      location / {
        return 301 ${trimsuffix(each.value.redirect, "/")}$request_uri;
      }
    %{ endif ~}
    %{ if each.value.root != null ~}
      root ${each.value.root};
      location ~ /\.(?!well-known/) {
        return 404;
      }
    %{ endif ~}
    %{ if each.value.proxy != null || each.value.upstreams != null ~}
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
    %{ if each.value.upstreams != null ~}
        proxy_pass http://${local.pools[each.key]};
        proxy_connect_timeout 2s;
        proxy_next_upstream error timeout http_502;
    %{ else ~}
        proxy_pass ${local.ports[each.key] == null ? each.value.proxy : "$runtime_application"};
    %{ endif ~}
      }
    %{ endif ~}
    %{ if local.ports[each.key] == null ~}
      ${indent(2, each.value.extra_config)}
    %{ else ~}
      ${indent(2, replace(each.value.extra_config, "proxy_pass ${each.value.proxy};", "proxy_pass $runtime_application;"))}
      # While a container is replaced, its stand-in gets the requests.
      set $runtime_application ${each.value.proxy};
      if (-f ${local.markers}/${local.ports[each.key]}) {
        set $runtime_application http://127.0.0.250:${local.ports[each.key]};
        rewrite ^/\.well-known/runtime/stand-in$ /${local.ports[each.key]} redirect;
      }
      ${strcontains(each.value.extra_config, "open_file_cache") ? "" : "open_file_cache off;"}
      ${strcontains(each.value.extra_config, "proxy_redirect") ? "" : "proxy_redirect ${each.value.proxy}/ /;"}
    %{ endif ~}
    }
  EOT
  meta {
    require = [package.nginx, acme_certificate.site]
    removed = "delete"
    health {
      command = ["/bin/sh", "-c", local.check_site, "-", local.urls[each.key], "/etc/nginx/sites-enabled/zz-${each.key}"]
      format  = "nagios"
      when    = "end"
      tries   = 15
      timeout = "45s"
    }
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
    health {
      command = concat(["/bin/sh", "-c", local.check_certificates, "-"], [for url in values(local.urls) : url if startswith(url, "https:")])
      format  = "nagios"
      when    = "status"
      timeout = "2m"
    }
  }
}
