//! Configurations of common servers with the real packages. They converge in the first run on a
//! new Debian.

use testkit::machine::repositories;

use crate::services::on::{On, says};

/// The largest example of the documentation.
const SHOP: &str = include_str!("../../docs/examples/shop/site.hcl");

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
fn converges(manifest: &str) -> On {
    let on = On::systemd();
    repositories::offer_servers(&on.machine);
    on.compile(manifest);
    let _ = on.site("apply").exits_with(2);
    let _ = on.site("apply").success();
    let _ = on.site("plan").success();
    on
}

#[test]
fn openssh_drop_in_converges() {
    let on = converges(OPENSSH);
    assert_eq!(on.machine.shell("sshd -T | grep maxauthtries").trim(), "maxauthtries 3");
    assert_eq!(on.states("ssh"), "active enabled");
}

#[test]
fn plan_validates_nginx_configuration() {
    let on = converges(NGINX);
    let before = on.everything();
    on.compile(&NGINX.replace("root /srv;", "rot /srv;"));
    let plan = on.site("plan").exits_with(1);
    says(&plan, "unknown directive \"rot\" in /etc/nginx/sites-enabled/site:3");
    assert_eq!(on.everything().len(), before.len());
    assert!(on.machine.read("/etc/nginx/sites-enabled/site").contains("root /srv;"));
    says(&on.site("apply").exits_with(1), "unknown directive \"rot\"");
    assert!(on.machine.read("/etc/nginx/sites-enabled/site").contains("root /srv;"));
}

#[test]
fn postgresql_role_converges() {
    let on = converges(POSTGRESQL);
    let roles = "su postgres -c \"psql -Atc \\\"select count(*) from pg_roles where rolname = 'app'\\\"\"";
    assert_eq!(on.machine.shell(roles).trim(), "1");
}

#[test]
fn shop_example_converges() {
    let on = converges(SHOP);
    let ask = "exec 3<> /dev/tcp/127.0.0.1/80 && printf 'GET / HTTP/1.0\\r\\nHost: shop.example.org\\r\\n\\r\\n' >&3 && cat <&3";
    says(&on.machine.run(&["bash", "-c", ask]), "Teapot");
}
