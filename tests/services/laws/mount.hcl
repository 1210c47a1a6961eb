# The source of the bind mount is a file system of this machine alone.
setup      = "mkdir /run/source; mount -t tmpfs source /run/source"
reset      = <<-EOT
  umount /mnt/? || true; empty /mnt; printf '# foreign\nserver:/foreign /mnt/foreign nfs noauto 0 0\n' > /etc/fstab
EOT
read       = "findmnt -srno TARGET,SOURCE,FSTYPE,OPTIONS,PASSNO; findmnt -rno TARGET,SOURCE,OPTIONS | sed -n 's/^.mnt/mounted &/p'"
bystanders = "grep foreign /etc/fstab; findmnt -no OPTIONS /run/source"
spoil      = ["umount /mnt/a", "sed -i '/tmpfs/d' /etc/fstab"]

step "bind" {
  resource "mount" "a" {
    path    = "/mnt/d"
    device  = "/run/source"
    fstype  = "none"
    options = ["bind"]
  }
  vary { options = ["bind", "ro"] }

  check = ["test /mnt/d -ef /run/source"]
}

step "mounted" {
  resource "mount" "a" {
    path    = "/mnt/a"
    device  = "one"
    fstype  = "tmpfs"
    options = ["size=1m", "nodev"]
  }
  vary {
    options = ["size=2m"]
    path    = "/mnt/b"
    ensure  = "absent"
  }
  vary {
    options = ["size=1m", "noexec"]
  }
}

step "at boot" {
  resource "mount" "a" {
    path   = "/mnt/c"
    device = "LABEL=c"
    fstype = "ext4"
    live   = false
  }
  vary {
    fstype = "xfs"
    pass   = 2
    device = "LABEL=d"
  }
}
