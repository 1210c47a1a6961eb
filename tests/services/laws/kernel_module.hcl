# Not varied: live: only `running_kernel.hcl` loads a module, in a virtual machine.

reset      = "empty /etc/modprobe.d /etc/modules-load.d; echo 'options foreign a=1' > /etc/modprobe.d/dummy.conf"
read       = <<-EOT
  modprobe --showconfig | grep 'dummy\|loop'; lines /etc/modules-load.d
EOT
bystanders = "modprobe --showconfig | grep foreign"
spoil      = ["rm /etc/mod*/*runtime*"]

step "at boot" {
  resource "kernel_module" "a" {
    name    = "dummy"
    options = "numdummies=1"
    live    = false
  }
  vary {
    state   = "blocked"
    name    = "loop"
    options = null
    ensure  = "absent"
  }
  vary {
    state = "available"
  }

  check = ["modprobe --showconfig | grep -x 'options dummy numdummies=1'"]
}
