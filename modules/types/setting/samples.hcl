# Declarations that `runtime module check setting` tries the module with.

resource "setting" "sshd" {
  path     = "/etc/ssh/sshd_config"
  values   = { PermitRootLogin = "no", MaxAuthTries = 3, X11Forwarding = null }
  validate = ["/usr/sbin/sshd", "-t", "-f", "{}"]
}

resource "setting" "docker" {
  path   = "/etc/docker/daemon.json"
  values = { log-driver = "local", log-opts = { max-size = "10m" } }
  create = true
}

resource "setting" "database" {
  path   = "/etc/mysql/conf.d/site"
  format = "ini"
  values = { mysqld = { max_connections = 200, sql_mode = ["A", "B"] } }
}

resource "setting" "removed" {
  path   = "/etc/default/grub"
  values = { GRUB_TERMINAL = "console" }
  ensure = "absent"
}
