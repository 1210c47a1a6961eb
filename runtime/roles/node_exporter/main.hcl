# The node exporter of Prometheus, with metrics of the server.
#
# ```hcl
# role "node_exporter" {
#   from = ["10.0.0.9"]
# }
# ```
#
# - Without `from`, the exporter listens only on `127.0.0.1`.
# - The exporter has no login, so `from` needs the role `firewall`, or another active firewall. Otherwise everybody can read the metrics.
# - Scripts can add metrics with files in `/var/lib/prometheus/node-exporter`.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "from" {
  type        = list(string)
  default     = []
  description = "Addresses and networks of the Prometheus servers."
}

variable "port" {
  type        = integer
  default     = 9100
  description = "Port of the metrics."
}

variable "extra_config" {
  type        = list(string)
  default     = []
  description = "Options for the exporter, such as `--collector.processes`."
}

resource "package" "curl" {
  name = "curl"
}

# With the configuration of the package, the exporter would listen on all addresses.
resource "package" "exporter" {
  name = "prometheus-node-exporter"
  apt { start_services = false }
}

resource "setting" "options" {
  path   = "/etc/default/prometheus-node-exporter"
  values = { ARGS = join(" ", ["--web.listen-address=${length(var.from) > 0 ? "" : "127.0.0.1"}:${var.port}"], var.extra_config) }
  meta { require = [package.exporter] }
}

resource "firewall_rule" "metrics" {
  service = "node_exporter"
  port    = var.port
  from    = var.from
  meta { removed = "delete" }
}

resource "service" "exporter" {
  name    = "prometheus-node-exporter"
  ensure  = "running"
  enabled = true
  meta {
    require   = [package.curl]
    subscribe = [setting.options]
    health {
      command = ["/usr/bin/curl", "--fail", "--silent", "--show-error", "--noproxy", "*", "--output", "/dev/null", "http://127.0.0.1:${var.port}/"]
      tries   = 5
    }
  }
}
