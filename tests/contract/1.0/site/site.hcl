module "errand" { source = "./errand.wasm" }
module "gadget" { source = "./gadget.wasm" }
module "gadget_shelf" { source = "./gadget_shelf.wasm" }
module "mark" { source = "./mark.type.hcl" }

# It imports each host function of the contract, so that loading it links them all.
module "hostile" { source = "./hostile.wasm" }

resource "errand" "a" {
  path = "/srv/a"
}

resource "gadget" "it" {
  path = "/srv/it"
  text = "words"
}

resource "mark" "one" {
  name = "one"
  text = "words"
}
