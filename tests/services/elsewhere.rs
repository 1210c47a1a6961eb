//! Nodes whose init system no provider supports.

use crate::services::on::{On, says};

const SITE: &str = "resource \"package\" \"web\" {\n  name = \"nginx\"\n}\n\
                    resource \"service\" \"web\" {\n  name = \"nginx\"\n  ensure = \"running\"\n}\n";

/// Writes the `os-release` file of the root `/srv/node`.
fn root(on: &On, release: &str) {
    on.machine.write("/srv/node/etc/os-release", release);
}

#[test]
fn unsupported_system_is_skipped_with_reason() {
    let on = On::without_init();
    on.compile(SITE);
    root(&on, "ID=nixos\nVERSION_ID=\"25.05\"\n");
    let plan = on.run(&["plan", "/root/site/site.wasm.tar", "--root", "/srv/node", "--color", "never"]).exits_with(3);
    says(&plan, "package.web has no provider");
    says(&plan, "no Package provider supports ID=nixos, ID_LIKE unset");
    says(&plan, "systemd needs systemd as the init system");
}

#[test]
fn service_is_skipped_without_init_system() {
    let on = On::without_init();
    on.compile("resource \"service\" \"web\" {\n  name = \"nginx\"\n  ensure = \"running\"\n}\n");
    for command in ["plan", "apply"] {
        let skipped = on.run(&[command, "/root/site/site.wasm.tar", "--color", "never"]).exits_with(3);
        says(&skipped, "systemd needs systemd as the init system");
        says(&skipped, "openrc needs openrc as the init system");
    }
}
