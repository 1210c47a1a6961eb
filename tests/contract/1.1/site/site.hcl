module "mark" { source = "./mark.type.hcl" }
module "note" { source = "./note.wasm" }

# It imports `undo`, which is new in this version, so that loading it links that interface.
module "gitea_hook" { source = "./gitea_hook.wasm" }

resource "mark" "one" {
  name = "one"
  text = "words"
}

resource "note" "a" {
  path = "/srv/note"
  text = "words"
}
