# Not varied: zero_downtime, min_ready_seconds, archive: they need a proxy and a project, which `roles/deploy.sh` has.
# Not varied: engine: `container_rights.rs` takes both engines through each state.

setup      = "docker run -d --name foreign web:1"
reset      = "docker rm -f one two"
read       = <<-EOT
  docker container inspect one two -f '{{.Name}} {{.State.Running}} {{with .Config}}{{.Image}} {{.Cmd}} {{.Entrypoint}} {{.User}} {{len .Env}} {{index .Labels "a"}}{{end}}
  {{.Name}} {{with .HostConfig}}{{.PortBindings}} {{.NetworkMode}} {{.ReadonlyRootfs}} {{.RestartPolicy.Name}}{{end}} {{len .Mounts}}'
EOT
bystanders = "docker ps -qf name=foreign"
spoil      = ["docker rm -f one"]

step "stopped" {
  resource "container" "a" {
    name    = "one"
    image   = "web:1"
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
}
