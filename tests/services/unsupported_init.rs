//! Nodes whose init system no provider supports.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const SITE: &str = "resource \"package\" \"web\" {\n  name = \"nginx\"\n}\n\
                    resource \"service\" \"web\" {\n  name = \"nginx\"\n  ensure = \"running\"\n}\n";

/// Writes the `os-release` file of the root `/srv/node`.
fn root(node: &ServiceTestMachine, release: &str) {
    node.machine.write("/srv/node/etc/os-release", release);
}

#[test]
fn unsupported_system_is_skipped_with_reason() {
    let node = ServiceTestMachine::without_init();
    node.compile(SITE);
    root(&node, "ID=nixos\nVERSION_ID=\"25.05\"\n");
    let plan = node
        .run(&["plan", "/root/site/site.wasm.tar", "--root", "/srv/node", "--color", "never"])
        .exits_with(3);
    assert_contains(&plan, "package.web is blocked: no Package provider");
    assert_contains(&plan, "no Package provider supports ID=nixos, ID_LIKE unset");
}

#[test]
fn service_is_enabled_in_another_root() {
    let node = ServiceTestMachine::without_init();
    root(&node, "ID=debian\n");
    node.machine.write(
        "/srv/node/usr/lib/systemd/system/web.service",
        "[Install]\nWantedBy=multi-user.target\nAlias=www.service\n",
    );
    let apply = |attributes: &str| {
        node.compile(&resource("service", "web", &format!("name = \"web\"; {attributes}")));
        let _ = node.run(&["apply", "/root/site/site.wasm.tar", "--root", "/srv/node"]).success();
        node.machine.shell("systemctl --root /srv/node is-enabled web www 2> /dev/null | xargs")
    };
    assert_eq!(apply("ensure = \"running\"; enabled = true"), "enabled alias\n");
    assert_eq!(apply("enabled = false"), "disabled\n");
    assert_eq!(apply("masked = true"), "masked\n");
    assert_eq!(apply("masked = false; enabled = true"), "enabled alias\n");
}

#[test]
fn service_is_skipped_without_init_system() {
    let node = ServiceTestMachine::without_init();
    node.compile("resource \"service\" \"web\" {\n  name = \"nginx\"\n  ensure = \"running\"\n}\n");
    for command in ["plan", "apply"] {
        let skipped =
            node.run(&[command, "/root/site/site.wasm.tar", "--color", "never"]).exits_with(3);
        assert_contains(&skipped, "systemd needs systemd as the init system");
        assert_contains(&skipped, "openrc needs openrc as the init system");
    }
}
