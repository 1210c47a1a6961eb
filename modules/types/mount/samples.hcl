# Declarations that `runtime module check mount` tries the module with.

resource "mount" "data" {
  path    = "/srv/data"
  device  = "UUID=2f0c9ad5-1b0b-4c6b-8a3a-6a3c0c1d7f11"
  fstype  = "ext4"
  options = ["noatime", "nodev"]
  pass    = 2
}

resource "mount" "later" {
  path   = "/mnt/backup"
  device = "server:/backup"
  fstype = "nfs"
  live   = false
}

resource "mount" "removed" {
  path   = "/srv/old"
  ensure = "absent"
}
