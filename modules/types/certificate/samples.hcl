# Declarations that `runtime module check certificate` tries the module with.

resource "certificate" "web" {
  path  = "/etc/ssl/web.pem"
  key   = "/etc/ssl/private/web.key"
  names = ["example.org", "www.example.org", "10.0.0.1"]
}

resource "certificate" "authority" {
  path        = "/etc/ssl/ca.pem"
  key         = "/etc/ssl/private/ca.key"
  common_name = "Example CA"
  authority   = true
  days        = 3650
  key_type    = "rsa"
}

resource "certificate" "database" {
  path       = "/etc/postgresql/server.crt"
  key        = "/etc/postgresql/server.key"
  names      = ["db1.example.org"]
  issuer     = "/etc/ssl/ca.pem"
  issuer_key = "/etc/ssl/private/ca.key"
  owner      = "postgres"
  group      = "postgres"
}

resource "certificate" "former" {
  path   = "/etc/ssl/former.pem"
  key    = "/etc/ssl/private/former.key"
  ensure = "absent"
}
