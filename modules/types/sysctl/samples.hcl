# Declarations that `runtime module check sysctl` tries the module with.

resource "sysctl" "router" {
  name   = "60-router"
  values = { "net.ipv4.ip_forward" = 1, "net.ipv4.tcp_rmem" = "4096 131072 6291456" }
}

resource "sysctl" "boot" {
  name   = "boot"
  values = { "kernel.panic" = 10 }
  live   = false
}

resource "sysctl" "removed" {
  name   = "old"
  values = { "vm.swappiness" = 10 }
  ensure = "absent"
}
