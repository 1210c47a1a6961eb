setup      = "setsebool -P allow_execmem=1; cp -a /var/lib/selinux /root/store; cp -a /etc/selinux /root/policy"
reset      = "rm -r /var/lib/selinux /etc/selinux; cp -a /root/store /var/lib/selinux; cp -a /root/policy /etc/selinux"
read       = "sed -n '/^httpd.*=1/p' /var/lib/selinux/default/active/booleans.local"
bystanders = "grep allow_execmem /var/lib/selinux/default/active/booleans.local"

# A boolean cannot be deleted.
kept = ["httpd", "/etc/selinux"]

step "on" {
  resource "selinux_boolean" "a" {
    name  = "httpd_can_sendmail"
    value = true
  }
  vary {
    value = false
    name  = "httpd_can_network_connect"
  }

  check = ["grep -x httpd_can_sendmail=1 /var/lib/selinux/default/active/booleans.local"]
}
