variable "backup_password" { sensitive = true }
variable "backup_key" { sensitive = true }
variable "alert_url" { sensitive = true }

role "users" { people = { ada = { keys = [file("ada.pub")], sudo = true } } }
role "ssh" {}
role "firewall" {}
role "docker" {}
role "alerts" { url = var.alert_url }

resource "container" "shop" {
  name          = "shop"
  image         = "registry.example.org/shop:1"
  ports         = ["127.0.0.1:8080:80"]
  volumes       = ["/srv/shop:/pages:ro"]
  zero_downtime = "https://shop.example.org/"
}

role "nginx" {
  email = "ada@example.org"
  sites = { "shop.example.org" = { proxy = "http://127.0.0.1:8080" } }
}

role "backup" {
  repository = "sftp:backup@vault.example.org:shop"
  ssh_key    = var.backup_key
  host_key   = file("vault.pub")
  password   = var.backup_password
  paths      = ["/etc", "/srv/shop"]
}
