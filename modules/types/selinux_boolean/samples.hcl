# Declarations that `runtime module check selinux_boolean` tries the module with.

resource "selinux_boolean" "proxy" {
  name  = "httpd_can_network_connect"
  value = true
}
