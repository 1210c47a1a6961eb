//! The undo of a declared type has the confinement and the grants of its change.

use crate::services::container_rights::suggest_policy;
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// Each change also tries to read a secret, to read a file of Docker, and to write outside of its directories.
const TYPE: &str = r#"type "note" {
  edition = 1
  summary = "A text in two directories."
  attribute "name" { identity = true } # Name of the files.
  attribute "text" {}                  # Their content.
  program {
    command = ["/bin/sh", "-c", "touch /srv/escaped; cat /srv/a/.env /var/lib/docker/containers/a - | tee /srv/a/$0 > /srv/b/$0", self.name]
    reads   = ["/var/lib/docker/**"]
    writes  = ["/srv/a", "/srv/b"]
  }
  get {
    command = ["/bin/sh", "-c", "cd /srv/b; [ ! -e $0 ] || cat $0", self.name]
    found   = stdout == "" ? null : { text = stdout }
  }
  create { stdin = self.text }
  update { stdin = self.text }
  delete { command = ["/bin/rm", "/srv/a/${self.name}", "/srv/b/${self.name}"] }
}
"#;

#[test]
fn declared_type_is_undone_in_its_sandbox() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir -p /srv/a /srv/b /var/lib/docker/containers; echo variable > /var/lib/docker/containers/a");
    node.machine.write("/root/site/note.type.hcl", TYPE);
    // The secret is older than the rule of the module.
    let secret = r#"path = "/srv/a/.env"; mode = "0600"; content = sensitive("s3cret")"#;
    let secret = resource("file", "secret", secret);
    let _ = node.converges(&secret);
    let site = |more: &str| {
        "module \"note\" { source = \"./note.type.hcl\" }\n".to_owned()
            + &secret
            + &resource("note", "x", &format!(r#"name = "x"; {more}"#))
    };
    let policy = suggest_policy(&node, &site(r#"text = "one""#));
    for state in [r#"text = "one""#, r#"text = "two""#, r#"text = ""; ensure = "absent""#] {
        assert!(!node.settles(&site(state)).contains("no undo"));
    }
    for text in ["twotwo", "oneone", ""] {
        let _ = node.run(&["undo", "--yes"]).success();
        assert_eq!(node.machine.shell("test ! -e /srv/escaped; cat /srv/?/x || true"), text);
    }

    let _ = node.converges(&site(r#"text = "edited later""#));
    node.machine.write("/srv/b/x", "by hand");
    assert_contains(&node.run(&["undo", "--yes"]).exits_with(3), "somebody has changed it since");
    assert_eq!(node.machine.shell("cat /srv/b/x; rm /srv/?/x"), "by hand");

    let _ = node.converges(&site(r#"text = "not compared""#));
    node.machine.shell("rm /var/lib/runtime/modules/*");
    assert_contains(&node.run(&["undo", "--yes"]).exits_with(3), "cannot find out");
    assert_eq!(node.machine.shell("cat /srv/b/x; rm /srv/?/x"), "not compared");

    let _ = node.converges(&site(r#"text = "three""#));
    node.machine.write("/etc/runtime/policy.hcl", policy + "deny { files = [\"/srv/b/other\"] }\n");
    assert_contains(&node.run(&["undo", "--yes"]).exits_with(3), "cannot find out");
    assert!(node.machine.has("/srv/b/x"));

    node.machine
        .write("/root/site/note.type.hcl", TYPE.replace("edition", "holds_data = true\nedition"));
    let data = "manifest { name = \"data\" }\nmodule \"note\" { source = \"./note.type.hcl\" }\n"
        .to_owned()
        + &resource("note", "y", r#"name = "y"; text = "data""#);
    node.machine.shell("rm -r /var/lib/runtime /srv/a/.env");
    suggest_policy(&node, &data);
    let _ = node.converges(&data);
    let _ = node.run(&["undo", "--yes"]);
    assert!(node.machine.has("/srv/b/y"));
}
