# Declarations that `runtime module check container` tries the module with.

resource "container" "web" {
  name        = "web"
  image       = "docker.io/library/nginx:1.27"
  ports       = ["127.0.0.1:8080:80"]
  volumes     = ["pages:/usr/share/nginx/html"]
  environment = { TZ = "UTC" }
  health      = "curl -sf localhost"
}
