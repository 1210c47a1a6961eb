# Declarations that `runtime module check line` tries the module with.

resource "line" "simple" {
  path = "/etc/hosts.allow"
  line = "sshd: 10.0.0."
}

resource "line" "placed" {
  path     = "/etc/fstab"
  line     = "tmpfs /tmp tmpfs nosuid,nodev 0 0"
  after    = "# mounts"
  create   = true
  validate = ["/usr/bin/findmnt", "--verify", "--tab-file", "{}"]
}

resource "line" "removed" {
  path   = "/etc/shells"
  line   = "/bin/rbash"
  ensure = "absent"
}
