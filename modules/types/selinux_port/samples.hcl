# Declarations that `runtime module check selinux_port` tries the module with.

resource "selinux_port" "web" {
  port   = 8089
  setype = "http_port_t"
}

resource "selinux_port" "calls" {
  port     = "8000-8100"
  protocol = "udp"
  setype   = "sip_port_t"
  ensure   = "absent"
}
