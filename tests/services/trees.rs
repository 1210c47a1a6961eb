//! The resource type `tree` on a real system.

use testkit::machine::repositories;

use crate::services::lost;
use crate::services::on::{On, says};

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

fn found(on: &On) -> String {
    on.machine.shell("cd /etc/apps && find . -mindepth 1 | sort | xargs")
}

#[test]
fn directory_has_only_declared_files() {
    let on = On::systemd();
    on.machine.shell("mkdir -p /root/site/sites/more; cd /root/site/sites; echo 'port ${port}' > a; echo b > more/b");
    on.machine.shell("mkdir -p /etc/apps/old/older; ln -s /nowhere /etc/apps/default; touch /etc/apps/old/older/x");
    on.compile(&format!("{SITE}{TREE}"));
    let before = on.everything();
    says(&on.site("plan").exits_with(2), "files.default");
    assert_eq!(on.everything(), before, "a plan writes nothing");
    let _ = on.converges(&format!("{SITE}{TREE}"));
    assert_eq!(found(&on), "./a ./more ./more/b ./own\n");
    assert_eq!(on.machine.shell("cat /etc/apps/a; stat -c %a /etc/apps/a"), "port 80\n640\n");

    on.machine.shell("echo x >> /etc/apps/a; chmod 600 /etc/apps/more/b; touch /etc/apps/new");
    let repaired = on.converges(&format!("{SITE}{TREE}"));
    for named in ["files.a", "files.more/b", "mode 0640", "files.new"] {
        says(&repaired, named);
    }
    // A file that is gone from the folder goes without `purge`, too.
    let kept = TREE.replace("purge = true", "purge = false");
    on.machine.shell("rm /root/site/sites/a; touch /etc/apps/theirs");
    let _ = on.converges(&format!("{SITE}{kept}"));
    assert_eq!(found(&on), "./more ./more/b ./own ./theirs\n");

    on.compile(SITE);
    let _ = on.run(&["apply", lost::BUNDLE, "--allow-removals"]).success();
    assert_eq!(found(&on), "./theirs\n", "what somebody else has made stays");
}

#[test]
fn interrupted_run_converges_in_next_one() {
    let on = On::with_program(lost::program());
    on.machine.shell("mkdir -p /root/site/sites; cd /root/site/sites; echo a > a; echo b > b");
    on.compile(&format!("{SITE}{TREE}"));
    let moments = lost::apply_until(&on.machine, 0);
    for (index, moment) in moments.iter().enumerate() {
        on.machine.shell("rm -rf /etc/apps /var/lib/runtime");
        let _ = lost::apply_until(&on.machine, index + 1);
        let _ = on.run(&["apply", lost::BUNDLE]).success();
        assert_eq!(found(&on), "./a ./b ./own\n", "{moment}");
    }
}

#[test]
fn changes_are_validated_together() {
    let on = On::systemd();
    repositories::offer_servers(&on.machine);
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
    let _ = on.converges(&nginx(""));
    assert!(!on.machine.has("/etc/nginx/sites-enabled/default"));
    on.compile(&nginx("nonsense"));
    says(&on.site("apply").exits_with(1), "nonsense");
    assert!(!on.machine.read("/etc/nginx/sites-enabled/app.conf").contains("nonsense"));
}
