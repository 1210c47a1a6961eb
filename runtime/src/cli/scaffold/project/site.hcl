# What your servers should have. `runtime plan --on all` shows the changes, and `runtime apply --on all` makes them.

manifest {
  # A server tells projects apart by their names. Keep this name.
  name    = "site"
  removed = "delete" # What you remove from this file is deleted on the servers.
}

# A built-in role. `runtime role list` shows the others.
role "baseline" {}

# Your own role. `runtime test` runs its tests.
role "motd" {
  source  = "./roles/motd"
  contact = "admin@example.org"
}

# To give yourself an account, and to close everything except SSH with keys:
#
# role "users" {
#   people = { ada = { keys = ["ssh-ed25519 AAAA… ada@laptop"], sudo = true } }
# }
# role "ssh" {}
# role "firewall" {}
