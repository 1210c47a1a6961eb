# Declarations that `runtime module check ufw` tries the module with.

resource "ufw" "main" {
  rules = [
    "deny from 192.0.2.1",
    "allow 22/tcp",
    "allow 80,443/tcp",
    "allow 5432/tcp from 10.0.0.0/8",
  ]
}
