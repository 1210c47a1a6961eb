# Declarations that `runtime module check firewall_rule` tries the module with.

resource "firewall_rule" "database" {
  port = 5432
  from = ["10.0.0.0/8", "fd00::/8"]
}
