# The Prometheus node exporter from its release archive. A new version replaces the files of the old one.
#
# runtime apply site.hcl --set allow_urls=https://github.com/prometheus/

manifest {
  name    = "exporter"
  removed = "delete"
}

variable "version" {
  type    = string
  default = "1.9.1"
}

resource "archive" "exporter" {
  path     = "/opt/node_exporter"
  source   = "https://github.com/prometheus/node_exporter/releases/download/v${var.version}/node_exporter-${var.version}.linux-amd64.tar.gz"
  checksum = "sha256:becb950ee80daa8ae7331d77966d94a611af79ad0d3307380907e0ec08f5b4e8"
  strip    = 1
}

resource "user" "exporter" {
  name   = "node_exporter"
  shell  = "/usr/sbin/nologin"
  system = true
}

resource "file" "unit" {
  path    = "/etc/systemd/system/node_exporter.service"
  content = <<-EOT
    [Unit]
    Description=Prometheus node exporter
    After=network.target

    [Service]
    User=${user.exporter.name}
    ExecStart=${archive.exporter.path}/node_exporter --web.listen-address=127.0.0.1:9100
    Restart=on-failure
    ProtectSystem=strict
    ProtectHome=true

    [Install]
    WantedBy=multi-user.target
  EOT
}

resource "service" "exporter" {
  name    = "node_exporter"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [archive.exporter, file.unit]
  }
}
