# Declarations that `runtime module check registry_login` tries the module with.

resource "registry_login" "github" {
  registry = "ghcr.io"
  username = "deploy"
  password = sensitive("example")
}
