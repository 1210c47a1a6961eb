host "lb1" {
  address = "10.0.0.5"
  labels  = ["lb"]
}

host "web1" {
  address = "10.0.0.6"
  labels  = ["web"]
}

host "web2" {
  address = "10.0.0.7"
  labels  = ["web"]
}

# One web server at a time leaves the balancer, changes, and returns.
rollout "web" {
  before "others" {
    on      = "lb"
    command = ["sh", "-c", "echo show stat | socat stdio /run/haproxy/admin.sock | grep -v '^web,${host.name},' | grep -E '^web,web.*,(UP|no check),'"]
  }

  before "drain" {
    on      = "lb"
    command = ["socat", "stdio", "/run/haproxy/admin.sock"]
    stdin   = "set server web/${host.name} state maint\n"
  }

  before "wait" {
    on      = "lb"
    command = ["sh", "-c", "echo show stat | socat stdio /run/haproxy/admin.sock | grep '^web,${host.name},0,[0-9]*,0,'"]
    tries   = 60
  }

  after "enable" {
    on      = "lb"
    command = ["socat", "stdio", "/run/haproxy/admin.sock"]
    stdin   = "set server web/${host.name} state ready\n"
  }
}
