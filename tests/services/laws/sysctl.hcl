# Only parameters of the network namespace. `running_kernel.hcl` has another.

reset      = <<-EOT
  empty /etc/sysctl.d; sysctl -q net.ipv4.tcp_fin_timeout=60 net.ipv4.tcp_retries2=15 net.ipv4.tcp_syn_retries=6 net.ipv4.tcp_retries1=3 net.ipv4.ip_local_reserved_ports=99
  printf '# foreign\nnet.ipv4.tcp_sack=1\nnet.ipv4.tcp_syn_retries=5\n' > /etc/sysctl.d/shared.conf
EOT
read       = "lines /etc/sysctl.d | tr -d ' '; cd /proc/sys/net/ipv4; lines ip_local_reserved_ports tcp_fin_timeout tcp_*retries* | sed 's/^/kernel /'"
bystanders = <<-EOT
  lines /etc/sysctl.d | grep 'foreign\|sack'
EOT
spoil      = ["sysctl net.ipv4.tcp_fin_timeout=7", "rm /etc/sysctl.d/new.conf"]

# The kernel keeps its values until the next boot. A file that was there before is left in place.
kept = ["kernel ", "shared.conf:"]

# Without `removed = "delete"`, the file of an earlier name stays.
refusals = ["other.conf`, line"]

step "new file" {
  resource "sysctl" "a" {
    name   = "new"
    values = { "net.ipv4.tcp_fin_timeout" = 20, "net.ipv4.tcp_retries2" = 9 }
  }
  vary { values = { "net.ipv4.ip_local_reserved_ports" = "" } }
  vary {
    name   = "other"
    values = { "net.ipv4.tcp_fin_timeout" = 30 }
    ensure = "absent"
  }

  check = ["sysctl -n net.ipv4.tcp_fin_timeout | grep -x 20"]
}

step "existing file" {
  resource "sysctl" "a" {
    name   = "shared"
    values = { "net.ipv4.tcp_syn_retries" = 3, "net.ipv4.tcp_retries1" = 4 }
    live   = false
  }
  vary {
    values = { "net.ipv4.tcp_syn_retries" = 4 }
    live   = true
    ensure = "absent"
  }
}
