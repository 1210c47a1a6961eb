# Not varied: live: only `running_kernel.hcl` turns swap on, in a virtual machine.

reset      = <<-EOT
  empty /srv/t; echo foreign > /srv/t/foreign; printf '# foreign\nserver:/foreign /mnt/foreign nfs noauto 0 0\n' > /etc/fstab
EOT
read       = "findmnt -srno SOURCE,FSTYPE; stat -c '%n %s %a' /srv/t/?; blkid -s TYPE /srv/t/a /srv/t/b"
bystanders = "grep foreign /etc/fstab /srv/t/foreign"
spoil      = ["rm /srv/t/a"]
refusals   = ["is no swap file"]

step "file" {
  resource "swap" "a" {
    path = "/srv/t/a"
    size = "1MiB"
    live = false
  }
  vary {
    size   = "2MiB"
    path   = "/srv/t/b"
    ensure = "absent"
  }
  vary {
    path = "/srv/t/foreign"
  }

  check = ["blkid -p /srv/t/a | grep swap"]
}
