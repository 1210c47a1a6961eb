# Each built-in role, for `cloud_image.sh`.

variable "web" { default = "nginx" }

role "alerts" { url = "http://127.0.0.1:9/" }
role "baseline" { time_servers = ["time.cloudflare.com"] }
role "docker" {}
role "fail2ban" {}
role "firewall" { ssh_port = null }
role "node_exporter" {}
role "postgresql" { databases = { shop = {} } }
role "ssh" { port = 2222 }
role "users" { people = { ada = { keys = [file("key.pub")], sudo = true } } }

role "backup" {
  repository = "/var/backups/restic"
  password   = sensitive("correct-horse")
  paths      = ["/srv"]
}

role "wireguard" {
  addresses = ["10.8.0.1/24"]
  gateway   = true
}

resource "file" "page" {
  path    = "/srv/shop/index.html"
  content = "welcome"
  parents = true
}

resource "certificate" "shop" {
  path  = "/etc/ssl/shop.pem"
  key   = "/etc/ssl/private/shop.key"
  names = ["shop.test"]
}

role "nginx" {
  for_each = var.web == "nginx" ? ["shop"] : []
  sites    = { "shop.test" = { root = "/srv/shop", certificate = "/etc/ssl/shop.pem", key = "/etc/ssl/private/shop.key" } }
  meta { require = [certificate.shop] }
}

role "caddy" {
  for_each = var.web == "caddy" ? ["shop"] : []
  sites    = { "shop.test" = { root = "/srv/shop", extra_config = "tls internal" } }
}
