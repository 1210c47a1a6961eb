# Declarations that `runtime module check filesystem` tries the module with.

resource "filesystem" "data" {
  device = "/dev/disk/by-id/virtio-data"
  fstype = "ext4"
  label  = "data"
}

resource "filesystem" "logs" {
  device = "/dev/main/logs"
  fstype = "xfs"
}
