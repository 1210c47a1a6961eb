# Declarations that `runtime module check acme_certificate` tries the module with.

resource "acme_certificate" "web" {
  name   = "example.org"
  names  = ["example.org", "www.example.org"]
  plugin = "nginx"
  email  = "admin@example.org"
}
