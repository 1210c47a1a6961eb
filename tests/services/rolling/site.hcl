variable "version" {}

variable "status" {
  default = "200"
}

locals {
  is_web  = contains(host.labels, "web")
  servers = [for name, other in hosts : "  server ${name} ${other.address}:80\n" if contains(other.labels, "web")]
}

resource "package" "all" {
  for_each = local.is_web ? ["nginx", "curl"] : ["haproxy", "socat"]
  name     = each.key
}

resource "file" "config" {
  path    = local.is_web ? "/etc/nginx/sites-available/default" : "/etc/haproxy/haproxy.cfg"
  content = local.is_web ? "server { listen 80; return ${var.status} '${var.version}'; }\n" : <<-END
    global
      stats socket /run/haproxy/admin.sock level admin
    listen web
      mode http
      bind :80
      retries 0
      timeout connect 1s
      timeout client 5s
      timeout server 5s
    ${join("", local.servers)}
  END
  meta {
    require = [package.all]
  }
}

resource "service" "haproxy" {
  name   = "haproxy"
  ensure = "running"
  meta {
    subscribe = [file.config]
    control { unless = local.is_web }
  }
}

resource "service" "nginx" {
  name   = "nginx"
  ensure = "running"
  meta {
    subscribe = [file.config]
    control { if = local.is_web }
    health {
      command = ["/usr/bin/curl", "-fsS", "http://127.0.0.1/"]
      tries   = 3
    }
  }
}
