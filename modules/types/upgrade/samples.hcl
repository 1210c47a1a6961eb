# Declarations that `runtime module check upgrade` tries the module with.

resource "upgrade" "security" {
  security_only = true
  exclude       = ["postgresql-*"]
}
