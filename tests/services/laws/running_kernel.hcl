# These change the running kernel, so they run only in a virtual machine.

setup      = "systemctl start dbus"
reset      = "swapoff -a; modprobe -r dummy; sysctl -q vm.swappiness=60; rm -f /swapfile /etc/mod*/*runtime* /etc/sysctl.d/a.conf; echo '# foreign' > /etc/fstab"
read       = "awk '{ print $1, $3 }' /proc/swaps; grep -o ^dummy /proc/modules; sysctl vm.swappiness"
bystanders = "grep foreign /etc/fstab"

# The kernel keeps modules and parameters until the next boot.
kept = ["dummy", "swappiness"]

step "swap" {
  resource "swap" "a" {
    path = "/swapfile"
    size = "16MiB"
  }
  vary {
    size = "32MiB"
  }
}

step "module" {
  resource "kernel_module" "a" {
    name = "dummy"
  }
  vary {
    state = "blocked"
  }
}

step "parameter" {
  resource "sysctl" "a" {
    name   = "a"
    values = { "vm.swappiness" = 10 }
  }
  vary {
    values = { "vm.swappiness" = 20 }
  }
}
