//! Certificates made by the `openssl` of a real system.

use testkit::machine::repositories;

use crate::services::on::{On, says, unit};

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

fn fingerprint(on: &On) -> String {
    let shown = on.machine.shell("openssl x509 -in /etc/ssl/web.pem -noout -fingerprint -sha256");
    shown.split('=').nth(1).unwrap().trim().replace(':', "").to_ascii_lowercase()
}

#[test]
fn certificate_is_renewed_and_replaced() {
    let on = On::systemd();
    repositories::offer_servers(&on.machine);
    on.machine.write("/etc/systemd/system/web.service", unit("ExecStart=/usr/bin/sleep infinity"));
    on.machine.shell("systemctl daemon-reload");
    let _ = on.converges(&site("example.org\", \"10.0.0.1", 10));
    on.machine.shell("openssl verify -CAfile /etc/ssl/ca.pem /etc/ssl/web.pem");
    assert_eq!(
        on.machine.shell("stat -c '%a %G' /etc/ssl/private/web.key /etc/ssl/web.pem").trim(),
        "640 www-data\n644 www-data"
    );
    let (first, key) = (fingerprint(&on), on.machine.read("/etc/ssl/private/web.key"));
    assert_eq!(on.machine.read("/srv/fingerprint"), first);
    let started = || on.machine.shell("systemctl show -p ExecMainStartTimestampMonotonic web.service");
    let before = started();

    // It expires in ten days.
    let renewed = on.converges(&site("example.org\", \"10.0.0.1", 90).replace("= 9\n", "= 30\n"));
    says(&renewed, "the certificate expires at");
    assert_eq!(on.machine.read("/etc/ssl/private/web.key"), key, "a renewal keeps the key");
    assert!(fingerprint(&on) != first && on.machine.read("/srv/fingerprint") == fingerprint(&on));
    assert_ne!(started(), before, "the service is restarted");

    let _ = on.converges(&site("www.example.org", 90));
    assert!(on.machine.shell("openssl x509 -in /etc/ssl/web.pem -noout -text").contains("DNS:www.example.org"));

    let without = format!("{SITE}resource \"file\" \"other\" {{\n  path = \"/srv/other\"\n}}\n");
    // A new path with the same key is a new certificate. The old one stays.
    let other_path = site("www.example.org", 90).replace("/etc/ssl/web.pem", "/etc/ssl/www.pem");
    let key = on.machine.read("/etc/ssl/private/web.key");
    let _ = on.converges(&other_path.replace("[\"www.example.org\"]", "[\"www2.example.org\"]"));
    assert!(on.machine.has("/etc/ssl/web.pem") && on.machine.read("/etc/ssl/private/web.key") == key);
    on.machine.shell("rm /etc/ssl/www.pem /etc/ssl/web.pem /etc/ssl/private/web.key");
    let _ = on.converges(&site("www.example.org", 90));

    let removed = on.converges(&without);
    let exist = |on: &On| ["/etc/ssl/web.pem", "/etc/ssl/private/web.key", "/etc/ssl/ca.pem"].map(|path| on.machine.has(path));
    assert_eq!(exist(&on), [false, false, true], "{removed}");

    // Somebody replaces it with a certificate that does not match.
    let _ = on.converges(&site("www.example.org", 90));
    let openssl = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=theirs";
    on.machine.shell(&format!("{openssl} -keyout /etc/ssl/private/web.key -out /etc/ssl/web.pem"));
    let theirs = fingerprint(&on);
    let refused = on.site("apply").exits_with(1);
    says(&refused, "another object has the same name: its `fingerprint` is not the recorded one");
    on.compile(&without);
    says(&on.site("apply").exits_with(3), "certificate.web is kept");
    assert_eq!((fingerprint(&on), exist(&on)), (theirs.clone(), [true; 3]), "it stays");
    let _ = on.run(&["release", "site", "path:/etc/ssl/private/web.key"]).success();
    on.compile(&site("www.example.org", 90));
    let refused = on.site("apply").exits_with(1);
    says(&refused, "but no run of this node created it");
    assert_eq!(fingerprint(&on), theirs);
}
