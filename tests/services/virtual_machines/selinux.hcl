# A sample of each type that creates files. Most paths have another label in the policy than their directory has.

resource "user" "ada" {
  name = "ada"
}

resource "ssh_key" "ada" {
  user = user.ada.name
  keys = [file("ada.pub")]
}

resource "file" "text" {
  for_each = ["/etc/replaced", "/etc/ssh/ssh_host_dsa_key", "/opt/tool/bin/run", "/srv/site/index.html"]
  path     = each.key
  content  = "new\n"
  parents  = true
}

resource "file" "link" {
  path   = "/opt/bin"
  ensure = "symlink"
  target = "tool/bin"
}

resource "line" "a" {
  for_each = ["/etc/edited", "/etc/exports"]
  path     = each.key
  line     = "# new"
  create   = true
}

resource "block" "a" {
  path    = "/etc/aliases"
  name    = "a"
  content = "a: root\n"
  create  = true
}

resource "setting" "a" {
  path   = "/etc/krb5.conf"
  format = "ini"
  values = { libdefaults = { rdns = "false" } }
  create = true
}

resource "tree" "a" {
  path  = "/var/www"
  files = { "html/index.html" = "a", "cgi-bin/run" = "b" }
}

resource "archive" "a" {
  path   = "/opt/app"
  source = "app.tar.gz"
  strip  = 1
}

resource "key_pair" "a" {
  path = "/etc/ssh/ssh_host_key"
}

resource "certificate" "a" {
  path  = "/etc/ssl/web.pem"
  key   = "/etc/ssl/private/web.key"
  names = ["example.org"]
}

resource "timer" "a" {
  name     = "report"
  schedule = "daily"
  command  = ["/bin/true"]
}

resource "swap" "a" {
  path = "/swapfile"
  size = "16MiB"
}

resource "filesystem" "a" {
  device = "/dev/vdb"
  fstype = "ext4"
}

resource "mount" "a" {
  path   = "/srv/data"
  device = "/dev/vdb"
  fstype = "ext4"
}

resource "selinux_boolean" "a" {
  name  = "httpd_can_sendmail"
  value = true
}

resource "selinux_port" "a" {
  port   = 8089
  setype = "http_port_t"
}

resource "selinux_fcontext" "a" {
  path   = "/srv/site"
  setype = "httpd_sys_content_t"
  meta { require = [file.text] }
}
