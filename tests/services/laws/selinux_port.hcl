setup      = "semanage port -a -t ssh_port_t -p tcp 2222; cp -a /var/lib/selinux /root/store; cp -a /etc/selinux /root/policy"
reset      = "rm -r /var/lib/selinux /etc/selinux; cp -a /root/store /var/lib/selinux; cp -a /root/policy /etc/selinux"
read       = "grep ^portcon /var/lib/selinux/default/active/ports.local | sort"
bystanders = "grep 2222 /var/lib/selinux/default/active/ports.local"

# `semanage` builds the policy anew for each change.
kept = ["/etc/selinux"]

step "port" {
  resource "selinux_port" "a" {
    port   = "8089-8090"
    setype = "http_port_t"
  }
  vary {
    setype   = "ssh_port_t"
    port     = 3306
    protocol = "udp"
    ensure   = "absent"
  }

  check = ["grep '8089.*8090.*http_port_t' /var/lib/selinux/default/active/ports.local"]
}
