# Declarations that `runtime module check user_service` tries the module with.

resource "user_service" "web" {
  name = "web"
  user = "app"
}
