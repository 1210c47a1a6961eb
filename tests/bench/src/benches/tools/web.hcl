resource "package" "nginx" { name = "nginx" }

resource "user" "web" { name = "web" }

resource "file" "directory" {
  path   = "/srv/bench"
  ensure = "directory"
  owner  = "web"
}

resource "file" "page" {
  path   = "/srv/bench/index.html"
  source = "files/1"
  owner  = "web"
}

resource "file" "site" {
  path   = "/etc/nginx/conf.d/bench.conf"
  source = "files/0"
  meta { require = [package.nginx] }
}

resource "service" "nginx" {
  name      = "nginx"
  ensure    = "running"
  enabled   = true
  reload_on = [file.site]
}
