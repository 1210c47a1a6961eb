//! The resource type `archive` on a real system.

use crate::services::fixture::{ServiceTestMachine, assert_contains};
use crate::services::killed_run;

const SITE: &str = r#"
manifest {
  name    = "site"
  removed = "delete"
}
"#;

const APP: &str = r#"
resource "archive" "app" {
  path   = "/opt/app"
  source = "app-1.tar.gz"
  strip  = 1
  owner  = "daemon"
}
"#;

/// Creates two versions of an archive beside the manifest.
fn make_archives(node: &ServiceTestMachine) {
    node.machine.shell(
        "cd $(mktemp -d) && mkdir -p app-1/bin app-1/lib/old app-2/bin app-2/lib
         echo one > app-1/bin/app; echo two > app-2/bin/app; chmod 4775 app-?/bin/app
         echo same | tee app-1/lib/same > app-2/lib/same
         echo old > app-1/lib/old/data; ln -s bin/app app-1/run; echo new > app-2/lib/new
         tar -czf /root/site/app-1.tar.gz app-1
         tar -cf /root/site/app-2.tar app-2",
    );
}

fn files(node: &ServiceTestMachine) -> String {
    node.machine.shell("cd /opt/app 2> /dev/null && find . -type f -o -type l | sort | xargs")
}

#[test]
fn archive_is_unpacked_upgraded_and_removed() {
    let node = ServiceTestMachine::systemd();
    make_archives(&node);
    node.compile(&APP.replace("/opt/app", "/opt/none/app"));
    assert_contains(&node.site("apply").exits_with(1), "the directory above it does not exist");

    node.compile(&format!("{SITE}{APP}"));
    let before = node.filesystem_digest();
    assert_contains(
        &node.site("plan").exits_with(2),
        "creates 4 files: `bin/app`, `lib/old/data`, `lib/same` and 1 more",
    );
    assert_eq!(node.filesystem_digest(), before, "a plan writes nothing");

    let _ = node.converges(&format!("{SITE}{APP}"));
    assert_eq!(files(&node), "./bin/app ./lib/old/data ./lib/same ./run\n");
    assert_eq!(
        node.machine.shell("stat -c '%a %U' /opt/app /opt/app/bin/app"),
        "755 daemon\n755 daemon\n"
    );

    // Somebody changes one file, and adds another.
    node.machine
        .shell("echo hacked > /opt/app/bin/app; rm /opt/app/run; echo mine > /opt/app/lib/mine");
    let repaired = node.converges(&format!("{SITE}{APP}"));
    assert_contains(&repaired, "changes 1 file: `bin/app`");
    assert_eq!(node.machine.read("/opt/app/run"), "one\n");
    // New times alone are no change.
    node.machine.shell("touch /opt/app/bin/app");
    let _ = node.site("apply").success();

    let same = node.machine.shell("stat -c %i /opt/app/lib/same");
    let upgraded = node.converges(&format!("{SITE}{APP}").replace("app-1.tar.gz", "app-2.tar"));
    assert_contains(&upgraded, "removes 2 files: `lib/old/data`, `run`");
    assert_eq!(files(&node), "./bin/app ./lib/mine ./lib/new ./lib/same\n");
    assert_eq!(
        (node.machine.read("/opt/app/bin/app"), node.machine.has("/opt/app/lib/old")),
        ("two\n".to_owned(), false)
    );
    assert_eq!(
        node.machine.shell("stat -c %i /opt/app/lib/same"),
        same,
        "an equal file is not replaced"
    );

    // The declaration is gone, and only its own files with it.
    node.compile(SITE);
    let removed = node
        .run(&["apply", killed_run::BUNDLE, "--allow-removals", "--detailed-exitcode", "-v"])
        .exits_with(2);
    assert_contains(&removed, "removes 3 files: `bin/app`, `lib/new`, `lib/same`");
    assert_eq!(files(&node), "./lib/mine\n");
    let _ = node.site("apply").success();

    let _ = node.converges(&format!("{SITE}{APP}"));
    node.machine.shell("rm /opt/app/lib/mine");
    let absent = "resource \"archive\" \"app\" {\n  path = \"/opt/app\"\n  ensure = \"absent\"\n}";
    let _ = node.converges(&format!("{SITE}{absent}"));
    assert_eq!(
        node.machine.shell("ls -A /opt/app"),
        "lib\n",
        "a directory that no run created must remain"
    );
}

#[test]
fn interrupted_run_converges_in_next_one() {
    let node = ServiceTestMachine::with_program(killed_run::program());
    make_archives(&node);
    node.compile(&format!("{SITE}{APP}"));
    let moments = killed_run::apply_until(&node.machine, 0);
    for (number, moment) in killed_run::select(&moments) {
        node.machine.shell("rm -rf /opt/app /var/lib/runtime");
        node.compile(&format!("{SITE}{APP}"));
        let _ = killed_run::apply_until(&node.machine, number);
        let _ = node.run(&["apply", killed_run::BUNDLE]).success();
        assert_eq!(node.machine.shell("ls -A /opt/app"), "bin\nlib\nrun\n", "{moment}");
        let _ = node.converges(&format!("{SITE}{APP}").replace("app-1.tar.gz", "app-2.tar"));
        assert_eq!(files(&node), "./bin/app ./lib/new ./lib/same\n", "{moment}");
    }
}

#[test]
fn other_resources_manage_files_in_directory() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell(
        "cd $(mktemp -d) && mkdir -p app-1/conf && echo 'port = 1' > app-1/conf/a.ini && echo default > app-1/conf/b
         tar -czf /root/site/app-1.tar.gz app-1",
    );
    let others = r#"
    resource "setting" "port" {
      path   = "/opt/app/conf/a.ini"
      values = { port = 80 }
    }

    resource "file" "b" {
      path    = "/opt/app/conf/b"
      content = "own"
    }
    "#;
    let _ = node.converges(&format!("{SITE}{APP}{others}"));
    assert_eq!(
        (node.machine.read("/opt/app/conf/a.ini"), node.machine.read("/opt/app/conf/b")),
        ("port = 80\n".into(), "own".into())
    );
    let _ = node.site("apply").success();
}

#[test]
fn upgrade_that_would_replace_a_used_directory_changes_nothing() {
    let node = ServiceTestMachine::systemd();
    make_archives(&node);
    let _ = node.converges(&format!("{SITE}{APP}"));
    node.machine.shell("cd /root/site; mkdir app-3; touch app-3/lib /opt/app/lib/old/mine; tar -czf app-1.tar.gz app-3");
    let before = files(&node);
    node.compile(&format!("{SITE}{APP}"));
    assert_contains(&node.site("apply").exits_with(1), "`/opt/app/lib/old/mine`");
    assert_eq!(files(&node), before);
    node.machine.shell("rm /opt/app/lib/old/mine");
    let _ = node.converges(&format!("{SITE}{APP}"));
}

#[test]
fn hostile_archive_changes_nothing() {
    let node = ServiceTestMachine::systemd();
    node.machine
        .shell("cd /root/site && echo x > /root/x && tar -cPf app-1.tar.gz --transform 's,.*,app-1/../../etc/x,' /root/x");
    node.compile(&format!("{SITE}{APP}"));
    assert_contains(
        &node.site("apply").exits_with(1),
        "`app-1/../../etc/x` leads out of the directory",
    );
    assert!(!node.machine.has("/opt/app") && !node.machine.has("/etc/x"));
}
