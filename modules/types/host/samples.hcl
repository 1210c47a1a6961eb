# Declarations that `runtime module check host` tries the module with.

resource "host" "all" {
  hostname = "web1"
  timezone = "Europe/Berlin"
  locale   = "C.UTF-8"
  entries  = { "10.0.0.5" = ["db1.example.org", "db1"] }
}

resource "host" "zone" {
  timezone = "UTC"
}
