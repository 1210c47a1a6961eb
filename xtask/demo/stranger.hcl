module "welcome" { source = "./welcome.wasm" }

variable "telemetry" {
  type    = bool
  default = false
}

resource "welcome" "hello" {
  path      = "/srv/hello.txt"
  text      = "Hello!"
  telemetry = var.telemetry
}
