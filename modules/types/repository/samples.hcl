# Declarations that `runtime module check repository` tries the module with.

resource "repository" "docker" {
  name       = "docker"
  url        = "https://download.docker.com/linux/debian"
  suites     = ["bookworm"]
  components = ["stable"]
  key        = "files/docker.asc"

  fingerprints = ["9DC858229FC7DD38854AE2D88D81803C0EBFCD88"]
}

resource "repository" "plain" {
  name     = "site"
  url      = "https://packages.example.org/el9"
  priority = 10
}

resource "repository" "removed" {
  name   = "old"
  ensure = "absent"
}
