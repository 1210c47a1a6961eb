# Not varied: zero_downtime, min_ready_seconds, archive: they need a proxy and a project, which `roles/deploy.sh` has.
# Not varied: migration: it needs an image with a migration, which `roles/deploy.sh` has.
# Not varied: engine: `container_rights.rs` takes both engines through each state.

setup      = "docker run -d --name foreign web:1"
reset      = "docker tag web:1 app:prod; docker rm -f one two"
read       = <<-EOT
  docker container inspect one two -f '{{.Name}} {{.State.Running}} {{with .Config}}{{.Cmd}} {{.Entrypoint}} {{.User}} {{index .Labels "a"}} {{with .Healthcheck}}{{.Test}}{{end}}{{end}} {{.Image}}
  {{$name := .Name}}{{range .Config.Env}}{{println $name .}}{{end}}{{range .Mounts}}{{println $name .Destination .RW}}{{end}}
  {{.Name}} {{with .HostConfig}}{{.PortBindings}} {{.NetworkMode}} {{.ReadonlyRootfs}} {{.RestartPolicy.Name}}{{end}}'
EOT
bystanders = "docker ps -qf name=foreign"
spoil      = ["docker rm -f one"]
refusals   = ["has exited with code 1"]

step "stopped" {
  resource "container" "a" {
    name    = "one"
    image   = "app:prod"
    restart = "always"
    running = false
  }
  vary {
    image         = "web:2"
    name          = "two"
    command       = ["serve", "a"]
    entrypoint    = "serve"
    user          = "1"
    environment   = { A = var.secret }
    ports         = ["8080:80"]
    volumes       = ["logs:/logs"]
    networks      = ["back"]
    labels        = { a = "b" }
    health        = "true"
    options       = ["--read-only"]
    restart       = "no"
    running       = true
    start_timeout = 60
    ensure        = "absent"
  }

  check   = ["docker inspect -f '{{.State.Running}}' one | grep -x false"]
  outside = ["docker tag web:2 app:prod"]
}

step "crash" {
  resource "container" "a" {
    name    = "one"
    image   = "web:1"
    command = ["false"]
    restart = "no"
  }

  check = ["docker exec one true"]
}
