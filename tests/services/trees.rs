//! The resource type `tree` on a real system.

use crate::services::fixture::{ServiceTestMachine, assert_contains};
use crate::services::killed_run;

const SITE: &str = r#"
manifest {
  name    = "site"
  removed = "delete"
}
"#;

const TREE: &str = r#"
resource "tree" "sites" {
  path  = "/etc/apps"
  files = { for name in fileset("sites", "**") : name => templatefile("sites/${name}", { port = 80 }) }
  purge = true
  mode  = "0640"
}

resource "file" "own" {
  path    = "/etc/apps/own"
  content = "mine"
}
"#;

fn found(node: &ServiceTestMachine) -> String {
    node.machine.shell("cd /etc/apps && find . -mindepth 1 | sort | xargs")
}

#[test]
fn directory_has_only_declared_files() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell("mkdir -p /root/site/sites/more; cd /root/site/sites; echo 'port ${port}' > a; echo b > more/b");
    node.machine.shell("mkdir -p /etc/apps/old/older; ln -s /nowhere /etc/apps/default; touch /etc/apps/old/older/x");
    node.compile(&format!("{SITE}{TREE}"));
    let before = node.filesystem_digest();
    assert_contains(&node.site("plan").exits_with(2), "files.default");
    assert_eq!(node.filesystem_digest(), before, "a plan writes nothing");
    let _ = node.converges(&format!("{SITE}{TREE}"));
    assert_eq!(found(&node), "./a ./more ./more/b ./own\n");
    assert_eq!(node.machine.shell("cat /etc/apps/a; stat -c %a /etc/apps/a"), "port 80\n640\n");

    node.machine.shell("echo x >> /etc/apps/a; chmod 600 /etc/apps/more/b; touch /etc/apps/new");
    let repaired = node.converges(&format!("{SITE}{TREE}"));
    for named in ["files.a", "files.more/b", "mode 0640", "files.new"] {
        assert_contains(&repaired, named);
    }
    // A file that is gone from the folder goes without `purge`, too.
    let without_purge = TREE.replace("purge = true", "purge = false");
    node.machine.shell("rm /root/site/sites/a; touch /etc/apps/theirs");
    let _ = node.converges(&format!("{SITE}{without_purge}"));
    assert_eq!(found(&node), "./more ./more/b ./own ./theirs\n");

    node.compile(SITE);
    let _ = node.run(&["apply", killed_run::BUNDLE, "--allow-removals"]).success();
    assert_eq!(found(&node), "./theirs\n", "files that no run created must remain");
}

#[test]
fn interrupted_run_converges_in_next_one() {
    let node = ServiceTestMachine::with_program(killed_run::program());
    node.machine.shell("mkdir -p /root/site/sites; cd /root/site/sites; echo a > a; echo b > b");
    node.compile(&format!("{SITE}{TREE}"));
    let moments = killed_run::apply_until(&node.machine, 0);
    for (number, moment) in killed_run::select(&moments) {
        node.machine.shell("rm -rf /etc/apps /var/lib/runtime");
        let _ = killed_run::apply_until(&node.machine, number);
        let _ = node.run(&["apply", killed_run::BUNDLE]).success();
        assert_eq!(found(&node), "./a ./b ./own\n", "{moment}");
    }
}

#[test]
fn changes_are_validated_together() {
    let node = ServiceTestMachine::with_repository();
    let nginx = |rest: &str| {
        format!(
            r#"
            resource "package" "nginx" {{ name = "nginx" }}

            resource "tree" "sites" {{
              path     = "/etc/nginx/sites-enabled"
              files    = {{
                "app.conf"  = "server {{ listen 8080; location / {{ proxy_pass http://workers; }} {rest} }}\n"
                "pool.conf" = "upstream workers {{ server 127.0.0.1:8081; }}\n"
              }}
              purge    = true
              validate = ["/usr/sbin/nginx", "-t"]
              meta {{ require = [package.nginx] }}
            }}
            "#
        )
    };
    let _ = node.converges(&nginx(""));
    assert!(!node.machine.has("/etc/nginx/sites-enabled/default"));
    node.compile(&nginx("nonsense"));
    assert_contains(&node.site("apply").exits_with(1), "nonsense");
    assert!(!node.machine.read("/etc/nginx/sites-enabled/app.conf").contains("nonsense"));
}
