//! Configurations of common servers with the real packages. They converge in the first run on a
//! new Debian.

use crate::services::fixture::{ServiceTestMachine, assert_contains};

const OPENSSH: &str = r#"
resource "package" "server" { name = "openssh-server" }
resource "package" "client" { name = "openssh-client" }

resource "file" "hardening" {
  path     = "/etc/ssh/sshd_config.d/hardening.conf"
  content  = "PermitRootLogin no\nMaxAuthTries 3\n"
  validate = ["/usr/sbin/sshd", "-t"]
  meta {
    require = [package.server]
    notify  = [service.ssh]
  }
}

resource "service" "ssh" {
  name    = "ssh"
  ensure  = "running"
  enabled = true
}
"#;

const NGINX: &str = r#"
resource "package" "nginx" { name = "nginx" }

resource "file" "site" {
  path     = "/etc/nginx/sites-enabled/site"
  content  = "server {\n  listen 8080;\n  root /srv;\n}\n"
  validate = ["/usr/sbin/nginx", "-t"]
  meta {
    require = [package.nginx]
    notify  = [service.nginx]
  }
}

resource "service" "nginx" {
  name    = "nginx"
  ensure  = "running"
  enabled = true
}
"#;

const POSTGRESQL: &str = r#"
resource "package" "postgresql" { name = "postgresql" }

resource "exec" "role" {
  command = ["/usr/bin/createuser", "app"]
  user    = "postgres"
  unless  = ["/usr/bin/psql", "--command", "select 1 / count(*) from pg_roles where rolname = 'app'"]
  sockets = ["/run/postgresql"]
  meta { require = [package.postgresql] }
}
"#;

/// Applies the manifest to a new machine. Checks that a second apply and a plan find nothing to
/// do.
#[track_caller]
fn converges(manifest: &str) -> ServiceTestMachine {
    let node = ServiceTestMachine::with_repository();
    node.compile(manifest);
    let _ = node.site("apply").exits_with(2);
    let _ = node.site("apply").success();
    let _ = node.site("plan").success();
    node
}

#[test]
fn openssh_drop_in_converges() {
    let node = converges(OPENSSH);
    assert_eq!(node.machine.shell("sshd -T | grep maxauthtries").trim(), "maxauthtries 3");
    assert_eq!(node.states("ssh"), "active enabled");
}

#[test]
fn plan_validates_nginx_configuration() {
    let node = converges(NGINX);
    let before = node.filesystem_digest();
    node.compile(&NGINX.replace("root /srv;", "rot /srv;"));
    let plan = node.site("plan").exits_with(1);
    assert_contains(&plan, "unknown directive \"rot\" in /etc/nginx/sites-enabled/site:3");
    assert_eq!(node.filesystem_digest().len(), before.len());
    assert!(node.machine.read("/etc/nginx/sites-enabled/site").contains("root /srv;"));
    assert_contains(&node.site("apply").exits_with(1), "unknown directive \"rot\"");
    assert!(node.machine.read("/etc/nginx/sites-enabled/site").contains("root /srv;"));
}

#[test]
fn postgresql_role_converges() {
    let node = converges(POSTGRESQL);
    let roles =
        "su postgres -c \"psql -Atc \\\"select count(*) from pg_roles where rolname = 'app'\\\"\"";
    assert_eq!(node.machine.shell(roles).trim(), "1");
}
