# Declarations that `runtime module check kernel_module` tries the module with.

resource "kernel_module" "usb" {
  name  = "usb-storage"
  state = "blocked"
}

resource "kernel_module" "kvm" {
  name    = "kvm_intel"
  options = "nested=1"
  live    = false
}

resource "kernel_module" "removed" {
  name   = "old"
  ensure = "absent"
}
