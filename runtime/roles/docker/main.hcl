# Docker, with limits for the logs of containers.
#
# ```hcl
# role "docker" {}
#
# resource "container" "web" {
#   name  = "web"
#   image = "docker.io/library/nginx:1.27"
#   ports = ["127.0.0.1:8080:80"]
# }
# ```
#
# - Declare containers with the types `container` and `compose`. They come after this role by themselves.
# - The role installs the Docker of Debian or Ubuntu. If Docker's own packages are installed, the role keeps them.
# - Containers keep running while Docker restarts. In a swarm, set `extra_config = { live-restore = false }`.
# - The limit for logs applies to new containers. Other values in `daemon.json` stay.
# - `runtime status` shows a container that is unhealthy, keeps restarting, or does not answer the URL in its `zero_downtime`.
# - Members of the group `docker` are as powerful as root.
# - **Published ports bypass the firewall.** Publish them on `127.0.0.1`, behind the role `nginx` or `caddy`.
# - The Docker of Debian 12 cannot check `daemon.json` before it uses the file.
# - Debian 12 lacks Compose 2, so the type `compose` needs Debian 13, Ubuntu, or Docker's own packages.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "log_size" {
  type        = string
  default     = "50m"
  description = "Size of a container's log file. Docker keeps three files."

  validation {
    condition     = can(regex("^[0-9.]+ ?[kKmMgG]?[bB]?$", var.log_size))
    error_message = "the size must be a number with k, m or g, such as 50m"
  }
}

variable "extra_config" {
  type        = map(any)
  default     = {}
  description = "Values for `daemon.json`, such as `{ registry-mirrors = [\"https://mirror.example.org\"] }`. They replace those of the role."
}

locals {
  packages = try({
    "debian-12"    = ["docker.io"]
    "debian-13"    = ["docker.io", "docker-cli", "docker-compose"]
    "ubuntu-24.04" = ["docker.io", "docker-compose-v2"]
    "ubuntu-26.04" = ["docker.io", "docker-compose-v2"]
  }["${facts.os.id}-${facts.os.version_id}"], ["docker.io"])

  check_containers = <<-EOT
    docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.RestartCount}} {{.State.StartedAt}} {{.State.Status}} {{index .Config.Labels "runtime.declared"}}' |
    while read -r name restarts started status declared; do
      if [ $status = restarting ] || [ $restarts -ge 3 -a $(($(date +%s) - $(date +%s -d $started))) -lt 300 ]; then
        echo "the container $${name#/} keeps restarting; see docker logs $${name#/}"; exit 2
      fi
      # A container with `zero_downtime` has its URL in its label.
      case $declared in *'"is_https":true'*) url=https ;; *'"is_https":false'*) url=http ;; *) continue ;; esac
      part() { printf %s "$declared" | sed "s/.*\"$1\":\"\([^\"]*\).*/\1/"; }
      url=$url://$(part site)$(part path)
      code=$(curl --silent --globoff --insecure --max-time 10 --noproxy '*' --connect-to ::127.0.0.1: --output /dev/null --write-out '%%{http_code}' "$url")
      case $code in 2?? | 3?? | 401 | 403) ;; *) echo "$url answers $code; see docker logs $${name#/}"; exit 2 ;; esac
    done || exit
    ! docker ps --filter health=unhealthy --format 'the container {{.Names}} is unhealthy' | grep . || exit 2
  EOT
}

resource "package" "docker" {
  for_each = ["docker.io", "docker-cli", "docker-compose", "docker-compose-v2"]
  name     = each.key
  meta {
    control {
      if     = contains(local.packages, each.key)
      unless = package_version("docker-ce") != null
    }
  }
}

resource "group" "docker" {
  name   = "docker"
  system = true
}

resource "setting" "daemon" {
  path     = "/etc/docker/daemon.json"
  create   = true
  validate = ["/bin/sh", "-c", "! dockerd --help | grep -qe --validate || dockerd --validate --config-file $0", "{}"]
  values = merge({
    live-restore = true
    log-opts     = { max-size = var.log_size, max-file = "3" }
  }, var.extra_config)
  meta { require = [package.docker] }
}

# The reload turns on `live-restore`, so that the restart below stops no container.
resource "service" "reload" {
  name       = "docker"
  on_refresh = "reload"
  meta { subscribe = [setting.daemon] }
}

resource "service" "docker" {
  name    = "docker"
  ensure  = "running"
  enabled = true
  meta {
    require   = [group.docker, service.reload]
    subscribe = [setting.daemon]
    health { command = ["/usr/bin/docker", "version"] }
    health {
      command = ["/bin/sh", "-c", local.check_containers]
      format  = "nagios"
      when    = "status"
      timeout = "2m"
    }
  }
}
