# Declarations that `runtime module check compose` tries the module with.

resource "compose" "shop" {
  name = "shop"
  path = "/srv/shop/compose.yaml"
}
