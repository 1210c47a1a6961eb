# Declarations that `runtime module check selinux_fcontext` tries the module with.

resource "selinux_fcontext" "site" {
  path   = "/srv/site"
  setype = "httpd_sys_content_t"
}

resource "selinux_fcontext" "old" {
  path   = "/srv/old.example.org"
  setype = "httpd_sys_content_t"
  ensure = "absent"
}
