# Declarations that `runtime module check ssh_key` tries the module with.

resource "ssh_key" "one" {
  user = "web"
  keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN alice@laptop"]
}

resource "ssh_key" "only" {
  user      = "root"
  keys      = ["no-pty ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN"]
  exclusive = true
  path      = "/etc/ssh/keys/root"
}

resource "ssh_key" "removed" {
  user   = "deploy"
  keys   = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN"]
  ensure = "absent"
}
