//! Certificates made by the `openssl` of a real system.

use crate::services::fixture::{ServiceTestMachine, assert_contains, unit};

const SITE: &str = r#"
manifest {
  name    = "site"
  removed = "delete"
}

resource "package" "openssl" {
  name = "openssl"
}

resource "certificate" "ca" {
  path        = "/etc/ssl/ca.pem"
  key         = "/etc/ssl/private/ca.key"
  common_name = "Example CA"
  authority   = true
  meta { require = [package.openssl] }
}
"#;

const WEB: &str = r#"
resource "certificate" "web" {
  path         = "/etc/ssl/web.pem"
  key          = "/etc/ssl/private/web.key"
  names        = ["NAMES"]
  days         = DAYS
  renew_before = 9
  issuer       = certificate.ca.path
  issuer_key   = certificate.ca.key
  group        = "www-data"
}

resource "service" "web" {
  name    = "web"
  ensure  = "running"
  meta { subscribe = [certificate.web] }
}

resource "file" "fingerprint" {
  path    = "/srv/fingerprint"
  content = certificate.web.fingerprint
}
"#;

fn site(names: &str, days: u32) -> String {
    format!("{SITE}{}", WEB.replace("NAMES", names).replace("DAYS", &days.to_string()))
}

fn fingerprint(node: &ServiceTestMachine) -> String {
    let fingerprint_line =
        node.machine.shell("openssl x509 -in /etc/ssl/web.pem -noout -fingerprint -sha256");
    fingerprint_line.split('=').nth(1).unwrap().trim().replace(':', "").to_ascii_lowercase()
}

#[test]
fn certificate_is_renewed_and_replaced() {
    let node = ServiceTestMachine::with_repository();
    node.machine
        .write("/etc/systemd/system/web.service", unit("ExecStart=/usr/bin/sleep infinity"));
    node.machine.shell("systemctl daemon-reload");
    let _ = node.converges(&site("example.org\", \"10.0.0.1", 10));
    node.machine.shell("openssl verify -CAfile /etc/ssl/ca.pem /etc/ssl/web.pem");
    assert_eq!(
        node.machine.shell("stat -c '%a %G' /etc/ssl/private/web.key /etc/ssl/web.pem").trim(),
        "640 www-data\n644 www-data"
    );
    let (first, key) = (fingerprint(&node), node.machine.read("/etc/ssl/private/web.key"));
    assert_eq!(node.machine.read("/srv/fingerprint"), first);
    let started =
        || node.machine.shell("systemctl show -p ExecMainStartTimestampMonotonic web.service");
    let before = started();

    // It expires in ten days.
    let renewed = node.converges(&site("example.org\", \"10.0.0.1", 90).replace("= 9\n", "= 30\n"));
    assert_contains(&renewed, "the certificate expires at");
    assert_eq!(node.machine.read("/etc/ssl/private/web.key"), key, "a renewal keeps the key");
    assert!(
        fingerprint(&node) != first && node.machine.read("/srv/fingerprint") == fingerprint(&node)
    );
    assert_ne!(started(), before, "the service is restarted");

    let _ = node.converges(&site("www.example.org", 90));
    assert!(
        node.machine
            .shell("openssl x509 -in /etc/ssl/web.pem -noout -text")
            .contains("DNS:www.example.org")
    );

    let without = format!("{SITE}resource \"file\" \"other\" {{\n  path = \"/srv/other\"\n}}\n");
    // A new path with the same key is a new certificate. The old one stays.
    let other_path = site("www.example.org", 90).replace("/etc/ssl/web.pem", "/etc/ssl/www.pem");
    let key = node.machine.read("/etc/ssl/private/web.key");
    let _ = node.converges(&other_path.replace("[\"www.example.org\"]", "[\"www2.example.org\"]"));
    assert!(
        node.machine.has("/etc/ssl/web.pem")
            && node.machine.read("/etc/ssl/private/web.key") == key
    );
    node.machine.shell("rm /etc/ssl/www.pem /etc/ssl/web.pem /etc/ssl/private/web.key");
    let _ = node.converges(&site("www.example.org", 90));

    let removed = node.converges(&without);
    let exist = |node: &ServiceTestMachine| {
        ["/etc/ssl/web.pem", "/etc/ssl/private/web.key", "/etc/ssl/ca.pem"]
            .map(|path| node.machine.has(path))
    };
    assert_eq!(exist(&node), [false, false, true], "{removed}");

    // Somebody replaces it with a certificate that does not match.
    let _ = node.converges(&site("www.example.org", 90));
    let openssl = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=theirs";
    node.machine
        .shell(&format!("{openssl} -keyout /etc/ssl/private/web.key -out /etc/ssl/web.pem"));
    let theirs = fingerprint(&node);
    let output = node.site("apply").exits_with(1);
    assert_contains(
        &output,
        "another object has the same name: its `fingerprint` is not the recorded one",
    );
    node.compile(&without);
    assert_contains(&node.site("apply").exits_with(3), "certificate.web is stuck");
    assert_eq!((fingerprint(&node), exist(&node)), (theirs.clone(), [true; 3]), "it stays");
    let _ = node.run(&["disown", "site", "path:/etc/ssl/private/web.key"]).success();
    node.compile(&site("www.example.org", 90));
    let output = node.site("apply").exits_with(1);
    assert_contains(&output, "but no run of this node created it");
    assert_eq!(fingerprint(&node), theirs);
}
