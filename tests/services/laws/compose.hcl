setup      = <<-EOT
  empty /srv/t; docker run -d --name foreign web:1
  echo 'services: { web: { image: "web:1", network_mode: none }, debug: { image: "web:1", network_mode: none, profiles: [debug] } }' > /srv/t/a.yaml; sed s/:1/:2/ /srv/t/a.yaml > /srv/t/b.yaml
EOT
reset      = "docker ps -aqf label=com.docker.compose.project | xargs -r docker rm -f"
read       = "docker ps -a --format '{{.Names}} {{.Image}} {{.State}}'"
bystanders = "docker ps -qf name=foreign"
spoil      = ["docker rm -f one-web-1"]

# The containers of another profile stay.
kept = ["-debug-"]

step "project" {
  resource "compose" "a" {
    name      = "one"
    path      = "/srv/t/a.yaml"
    overrides = []
  }
  vary {
    overrides     = ["/srv/t/b.yaml"]
    name          = "two"
    path          = "/srv/t/b.yaml"
    profiles      = ["debug"]
    start_timeout = 60
    ensure        = "absent"
  }
}
