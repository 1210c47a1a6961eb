//! `runtime unmanaged` and `runtime export` on real systems.

use testkit::machine::{Machine, System, repositories};

use super::read_script;
use crate::services::fixture::{ServiceTestMachine, assert_contains};

fn run_script(machine: &Machine, name: &str) -> String {
    machine.shell(&["roles/common.sh", &format!("takeover/{name}")].map(read_script).concat())
}

#[test]
fn added_access_is_listed() {
    run_script(&crate::with_runtime(System::Debian13).boot(), "access.sh");
}

#[test]
fn export_rebuilds_server_made_by_hand() {
    let [old, new] = [(); 2].map(|()| {
        let machine =
            crate::with_runtime(System::Debian13).with_packages("pebble docker-registry").boot();
        repositories::offer_servers(&machine);
        machine.shell(&read_script("roles/registry.sh"));
        machine
    });
    run_script(&old, "by_hand.sh");
    run_script(&old, "export.sh");
    new.copy_in(&old.path("/root/moved.tar"), "/root");
    let apply = "runtime apply /root/site/web/site.hcl --var-file /root/secrets.hcl";
    new.shell(&format!(
        "tar -xPf /root/moved.tar; {apply}; runuser -u postgres psql < /root/dump.sql"
    ));
    let answers = run_script(&new, "answers.sh");
    assert_eq!(answers, run_script(&old, "answers.sh"));
    assert!(answers.starts_with("welcome\nhunter2 hunter2\nroot\ndenied\n"), "{answers}");

    let site = "/root/site/web/files/nginx/shop";
    new.shell(&format!("sed -i s/443/444/ {site}; {apply}; echo wrong >> {site}; if {apply}; then false; fi; nginx -t"));
    assert_eq!(new.shell("curl -sk https://localhost:444"), "welcome\n");
}

#[test]
fn export_keeps_firewall_active() {
    let [old, new] = [(); 2].map(|()| ServiceTestMachine::debian_13("nftables ufw"));
    new.machine.shell(
        "echo open > /srv/index.html; for port in 81 82; do busybox httpd -h /srv -p $port; done",
    );

    // Until the next boot, the service of ufw does not know of `ufw enable`.
    for service in ["stop", "start"] {
        old.machine.shell(&format!(
            "cd /root; rm -rf web; systemctl {service} ufw; ufw allow 81/tcp; ufw --force enable
            runtime export --out web --reveal > secrets.hcl; runtime fmt --check web/site.hcl
            runtime plan web/site.hcl --var-file secrets.hcl --detailed-exitcode
            tar -cf moved.tar web secrets.hcl"
        ));
        new.machine.copy_in(&old.machine.path("/root/moved.tar"), "/root");

        new.machine.shell(
            "cd /root; ufw disable; apt-get purge -qq -y ufw; rm -rf web /etc/ufw /var/lib/runtime; tar -xf moved.tar
            runtime apply web/site.hcl --var-file secrets.hcl
            runtime plan web/site.hcl --var-file secrets.hcl --detailed-exitcode",
        );

        assert_eq!(["10.0.0.2:81", "10.0.0.2:82"].map(|port| new.neighbour(port)), ["open", ""]);
    }
}

#[test]
fn exported_manifest_changes_nothing() {
    let node = ServiceTestMachine::with_repository();
    let _ = node.converges(
        r#"
        resource "package" "ssh" { name = "openssh-server" }

        resource "user" "web" {
          name    = "web"
          groups  = ["adm"]
          comment = "Web ${"$"}{server}"
        }

        resource "file" "conf" {
          path    = "/etc/app.conf"
          content = "\ta = 1\n\n%%{ if }\n$${b}\n"
          mode    = "0640"
          group   = "adm"
        }

        resource "file" "link" {
          path   = "/etc/app.link"
          ensure = "symlink"
          target = "app.conf"
        }
        "#,
    );
    node.unit("demo.service", "ExecStart=/bin/sleep infinity");
    node.machine.shell("systemctl enable --now demo");
    let objects = "file:/etc/app.conf file:/etc/app.link file:/etc/ssh file:/etc/ssh/sshd_config user:web user:root group:adm service:demo";
    node.machine
        .shell(&format!("runtime export {objects} package:bash --reveal > /root/site/site.hcl"));
    let _ = node.run(&["apply", "/root/site/site.hcl", "--detailed-exitcode"]).success();
}

#[test]
fn unknown_objects_are_named() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell("head -c 100 /dev/zero > /root/zeros");
    for (object, message) in [
        ("user:nobody2", "the node has no user `nobody2`"),
        ("package:none", "the node has no package `none`"),
        ("service:none", "the node has no service `none`"),
        ("file:/none", "the node has no file `/none`"),
        ("file:/root/zeros", "copy it beside the manifest"),
        ("nginx", "write `TYPE:NAME`, where the type is one of package, group"),
    ] {
        assert_contains(&node.run(&["export", object]).exits_with(64), message);
    }
}
