# A Docker host with Docker's own packages.
#
# runtime apply site.hcl --set allow_urls=https://download.docker.com/

manifest {
  name    = "docker"
  removed = "delete"
}

variable "users" {
  type    = list(string)
  default = []
}

resource "repository" "docker" {
  name       = "docker"
  url        = "https://download.docker.com/linux/debian"
  suites     = ["bookworm"]
  components = ["stable"]
  key        = "https://download.docker.com/linux/debian/gpg"
  checksum   = "sha256:1500c1f56fa9e26b9b8f42452a553675796ade0807cdce11975eb98170b3a570"
}

resource "package" "docker" {
  for_each = toset(["containerd.io", "docker-buildx-plugin", "docker-ce", "docker-ce-cli", "docker-compose-plugin"])
  name     = each.key
}

resource "file" "settings" {
  path   = "/etc/docker"
  ensure = "directory"
}

# Without a limit, the logs of containers fill the disk.
resource "setting" "daemon" {
  path   = "/etc/docker/daemon.json"
  create = true
  values = {
    live-restore = true
    log-driver   = "local"
    log-opts     = { max-size = "50m", max-file = "3" }
  }
  validate = ["/usr/bin/dockerd", "--validate", "--config-file", "{}"]
  meta {
    require = [package.docker["docker-ce"]]
  }
}

resource "sysctl" "forwarding" {
  name   = "60-docker"
  values = { "net.ipv4.ip_forward" = 1 }
}

# Members of this group are as powerful as root.
resource "group" "docker" {
  name    = "docker"
  members = var.users
}

resource "service" "docker" {
  name    = "docker"
  ensure  = "running"
  enabled = true
  meta {
    require   = [sysctl.forwarding]
    subscribe = [setting.daemon]
  }
}

resource "timer" "prune" {
  name         = "docker-prune"
  schedule     = "Sun 04:00"
  command      = ["/usr/bin/docker", "system", "prune", "--force", "--filter", "until=240h"]
  random_delay = 3600
}
