//! The examples in docs/gallery.md, with their plans on a new Debian.

use std::path::Path;

use testkit::machine::repositories;

use crate::services::on::On;

const BEFORE_PLAN: &str = "```\n\n```text\n";

#[test]
fn examples_have_these_plans() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/gallery.md");
    let gallery = std::fs::read_to_string(&path).unwrap();
    let on = On::systemd();
    repositories::offer_servers(&on.machine);
    on.machine.write("/etc/hosts", "127.0.0.1 localhost\n");
    on.machine.shell("cd /root/site && mkdir -p app-1.2/bin && cp /bin/true app-1.2/bin/app && tar -czf app-1.2.tar.gz app-1.2");
    let mut parts = gallery.split("```hcl\n");
    let mut current = parts.next().unwrap().to_owned();
    for part in parts {
        let (manifest, rest) = part.split_once(BEFORE_PLAN).unwrap();
        let (_, after) = rest.split_once("```\n").unwrap();
        let name = manifest.split('"').nth(1).unwrap();
        on.machine.write(&format!("/root/site/{name}.hcl"), manifest);
        let plan = on.run(&["plan", &format!("/root/site/{name}.hcl"), "--color", "never"]).success();
        current += &format!("```hcl\n{manifest}{BEFORE_PLAN}{}```\n{after}", without_dates(&plan.stdout));
    }
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(path, current).unwrap();
    } else {
        assert_eq!(gallery, current, "run with BLESS=1 to write the new plans");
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
