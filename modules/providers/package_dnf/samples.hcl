# Declarations that `runtime module check package_dnf` tries the provider with.

resource "package" "plain" {
  name = "demo"
}

resource "package" "latest" {
  name   = "demo"
  ensure = "latest"
  dnf {
    index_max_age = 86400
    recommends    = false
  }
}

resource "package" "from_a_file" {
  name    = "tool"
  version = "1.0-1"
  dnf {
    source   = "https://example.com/tool"
    checksum = "sha256:2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae"
  }
}
