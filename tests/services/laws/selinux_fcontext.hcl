setup      = "semanage fcontext -a -f d -t etc_t /srv/a/foreign; cp -a /var/lib/selinux /root/store; cp -a /etc/selinux /root/policy"
reset      = "rm -r /var/lib/selinux /etc/selinux; cp -a /root/store /var/lib/selinux; cp -a /root/policy /etc/selinux"
read       = "matchpathcon /srv/a/file /srv/b.c/file"
bystanders = "matchpathcon -m dir /srv/a/foreign"

# `semanage` builds the policy anew for each change.
kept = ["/etc/selinux"]

step "directory" {
  resource "selinux_fcontext" "a" {
    path   = "/srv/a"
    setype = "httpd_sys_content_t"
  }
  vary {
    setype = "var_log_t"
    path   = "/srv/b.c"
    ensure = "absent"
  }

  check = ["matchpathcon /srv/a/file | grep httpd_sys_content_t"]
}
