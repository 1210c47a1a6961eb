setup      = <<-EOT
  empty /srv/t; docker run -d --name foreign web:1
  echo 'services: { web: { image: "app:prod", network_mode: none }, debug: { image: "web:1", network_mode: none, profiles: [debug] } }' > /srv/t/a.yaml; sed 's/web:1\|app:prod/web:2/' /srv/t/a.yaml > /srv/t/b.yaml
  echo 'services: { web: { image: "web:1", network_mode: none, command: ["false"] } }' > /srv/t/crash.yaml
EOT
reset      = "docker tag web:1 app:prod; docker ps -aqf label=com.docker.compose.project | xargs -r docker rm -f"
read       = "docker inspect -f '{{.Name}} {{.Image}} {{.State.Status}}' $(docker ps -aq)"
bystanders = "docker ps -qf name=foreign"
spoil      = ["docker rm -f one-web-1"]
refusals   = ["one-web-1 does not run"]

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

  check   = ["docker exec one-web-1 true"]
  outside = ["docker tag web:2 app:prod"]
}

step "crash" {
  resource "compose" "a" {
    name      = "one"
    path      = "/srv/t/crash.yaml"
    overrides = []
  }

  check = ["docker exec one-web-1 true"]
}
