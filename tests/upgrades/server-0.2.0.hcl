variable "backup_password" { sensitive = true }

role "users" { people = { ada = { keys = [file("ada.pub")], sudo = true } } }
role "ssh" {}
role "firewall" {}
role "docker" {}

resource "container" "shop" {
  name    = "shop"
  image   = "registry.example.org/shop:1"
  ports   = ["127.0.0.1:8080:80"]
  volumes = ["/srv/shop:/pages"]
}

role "nginx" {
  email = "ada@example.org"
  sites = { "shop.example.org" = { proxy = "http://127.0.0.1:8080" } }
}

role "backup" {
  repository = "/var/backups/restic"
  password   = var.backup_password
  paths      = ["/etc", "/srv/shop"]
}
