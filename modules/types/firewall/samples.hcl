# Declarations that `runtime module check firewall` tries the module with.

resource "firewall" "main" {
  incoming = "allow"
}

resource "firewall" "mail" {
  name  = "mail"
  rules = "chain output { type filter hook output priority 0; tcp dport 25 drop; }"
}

resource "firewall" "removed" {
  name   = "old"
  ensure = "absent"
}
