//! `runtime export` on a real system: the manifest declares what is there, so applying it changes
//! nothing.

use crate::services::fixture::{ServiceTestMachine, assert_contains};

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
    node.machine.shell(&format!(
        "runtime export {objects} --manual-packages --enabled-services > /root/site/all.hcl"
    ));
    let manifest = node.machine.read("/root/site/all.hcl");
    for part in
        ["resource \"package\" \"bash\"", "resource \"service\" \"demo_2\"", "mode    = \"0640\""]
    {
        assert!(manifest.contains(part), "{part} is not in\n{manifest}");
    }
    assert!(!manifest.contains("\"package\" \"openssh-server\""), "a manifest owns it");
    // Both arguments and `--enabled-services` name the service.
    node.machine.shell("runtime export --manual-packages --enabled-services > /root/site/site.hcl");
    let _ = node.run(&["apply", "/root/site/site.hcl", "--detailed-exitcode"]).success();
    node.machine.shell(&format!("runtime export {objects} > /root/site/site.hcl"));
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
        ("nginx", "write `TYPE:NAME`, where the type is one of file, user"),
    ] {
        assert_contains(&node.run(&["export", object]).exits_with(64), message);
    }
}
