//! The example in the README of each resource type, with its plan on a new Debian.

use std::path::Path;

use crate::services::fixture::{DEBIAN_13_PACKAGES, ServiceTestMachine};

const BEFORE_MANIFEST: &str = "## Example\n\n```hcl\n";
const BEFORE_PLAN: &str = "```\n\n```text\n";

#[test]
fn examples_have_these_plans() {
    let on = ServiceTestMachine::with_repository();
    on.machine.write("/etc/hosts", "127.0.0.1 localhost\n");
    on.machine.shell("cd /root/site && mkdir -p app-1.2/bin && cp /bin/true app-1.2/bin/app && tar -czf app-1.2.tar.gz app-1.2");
    let with_servers = ServiceTestMachine::systemd_with("postgresql mariadb-server");
    with_servers.machine.shell("pg_ctlcluster 15 main start || true; systemctl start mariadb; until pg_isready -q; do sleep 0.1; done");
    let with_docker = ServiceTestMachine::debian_13(DEBIAN_13_PACKAGES);
    with_docker.machine.shell("nft 'table inet filter { chain firewall_rules {}; chain input { jump firewall_rules; }; }'");
    let with_ufw = ServiceTestMachine::debian_13("nftables ufw");
    let with_disks = ServiceTestMachine::with_policy_and_disks();
    with_disks
        .machine
        .shell("mkdir /dev/disk/by-id; ln -s ../../blank /dev/disk/by-id/virtio-data");
    for builtin in runtime::builtins::ALL.iter() {
        let on = match builtin.name {
            name if name.starts_with("mysql") || name.starts_with("postgres") => &with_servers,
            "acme_certificate" | "compose" | "container" | "firewall_rule" | "registry_login" => {
                &with_docker
            }
            name if name == "filesystem" || name.starts_with("selinux") => &with_disks,
            "firewall" => &with_ufw,
            _ => &on,
        };
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../modules/types")
            .join(builtin.name)
            .join("README.md");
        // Providers have no README.
        let Ok(readme) = std::fs::read_to_string(&path) else { continue };
        let (introduction, rest) =
            readme.split_once(BEFORE_MANIFEST).expect("the README has an example");
        let (manifest, rest) = rest.split_once(BEFORE_PLAN).expect("a plan follows the example");
        let (stored_plan, rest) = rest.split_once("```\n").unwrap();
        let manifest_path = format!("/root/site/{}.hcl", builtin.name);
        on.machine.write(&manifest_path, manifest);
        let plan =
            without_dates(&on.run(&["plan", &manifest_path, "--color", "never"]).success().stdout);
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(
                path,
                format!("{introduction}{BEFORE_MANIFEST}{manifest}{BEFORE_PLAN}{plan}```\n{rest}"),
            )
            .unwrap();
        } else {
            assert_eq!(
                stored_plan,
                plan,
                "run with BLESS=1 to write the new plan to {}",
                path.display()
            );
        }
    }
}

/// Replaces the time of the next run in a plan, which changes from day to day.
fn without_dates(plan: &str) -> String {
    let line = |line: &str| match line.split_once("next_run = ") {
        Some((start, _)) => format!("{start}next_run = \"2027-01-01 02:30\"\n"),
        None => format!("{line}\n"),
    };
    plan.lines().map(line).collect()
}
