//! Files that released versions have written. Each archive in this directory has a project and a node after two runs.
//! An archive is never changed: `BLESS=1` only writes that of the current version, if it is missing.
//! The signed release in it expires after ten years, which is the longest validity.
#![allow(clippy::disallowed_methods, reason = "tests read and copy the stored files")]

mod last_release;

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use runtime_model::digest::AssetDigest;
use testkit::steps::{SyscallStep, Verdict, watch};
use testkit::{ALLOW_BUILTINS, TestNode};

const STATE: &str = "root/var/lib/runtime";
const ON_NODE: &str = "--root root --state-dir root/var/lib/runtime --policy policy.hcl";
const CONVERSION: &str = "converts the state from format";

fn node() -> TestNode {
    TestNode::new(env!("CARGO_BIN_EXE_runtime"))
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/upgrades")
}

fn command(node: &TestNode, line: &str) -> Command {
    let mut command = node.command(&Vec::from_iter(line.split(' ')));
    command.env("PATH", std::env::var_os("PATH").unwrap());
    command
}

#[track_caller]
fn stdout(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[track_caller]
fn shell(node: &TestNode, script: &str) -> String {
    stdout(Command::new("sh").args(["-ec", script]).current_dir(node.path("")))
}

/// Returns the directory of the saved facts, which is named after the path of the inventory.
fn facts_directory(node: &TestNode) -> String {
    let hosts = node.path("hosts.hcl").canonicalize().unwrap();
    format!("cache/facts/{}", AssetDigest::of(hosts.as_os_str().as_encoded_bytes()).hex())
}

fn write_archive(archive: &Path) {
    let node = node();
    let run = |line: &str| stdout(&mut command(&node, line));
    let file = |name: &str, content: &str| {
        format!(
            "resource \"file\" \"{name}\" {{\n  path    = \"/etc/{name}\"\n  content = {content}\n}}\n"
        )
    };
    node.write(
        "roles/motd/main.hcl",
        format!("variable \"text\" {{}}\n{}", file("motd", "var.text")),
    );
    shell(
        &node,
        "cd roles; git init -qb main; git add .; git -c user.name=a -c user.email=a@b commit -qm a",
    );
    let site = |text: &str| {
        let source = format!("git::file://{}//motd?ref=main", node.path("roles").display());
        format!(
            "manifest {{\n  name    = \"site\"\n  removed = \"delete\"\n}}\nrole \"motd\" {{\n  source = {source:?}\n  text   = {text:?}\n}}\n"
        )
    };
    run("key new ops");
    let key = node.read("ops.pub").lines().nth(1).unwrap().to_owned();
    node.write("policy.hcl", format!("{ALLOW_BUILTINS}\nsigner \"ops\" {{\n  key    = \"{key}\"\n  may    = [\"assign\"]\n  owners = [\"site\"]\n}}\n"));
    node.write("site.hcl", site("first") + &file("old", "\"old\""));
    run("fetch site.hcl");
    run(&format!("apply site.hcl {ON_NODE}"));
    node.write("site.hcl", site("second") + &file("new", "\"new\""));
    run(&format!("apply site.hcl {ON_NODE}"));
    run("compile site.hcl -o site.wasm.tar");
    run("bundle push site.wasm.tar ./stable --key ops.key --expires 3650d");
    node.write("hosts.hcl", "host \"web1\" { address = \"web1\" }\n");
    node.write(&format!("saved-facts/{}", AssetDigest::of(b"web1\nweb1").hex()), run("facts"));
    shell(
        &node,
        &format!(
            "tar -czf {} --xattrs --exclude=./home --exclude=./roles --exclude=./ops.key --exclude=./site.wasm.tar .",
            archive.display()
        ),
    );
}

fn archives() -> Vec<PathBuf> {
    let current = directory().join(concat!(env!("CARGO_PKG_VERSION"), ".tar.gz"));
    if !current.exists() && std::env::var_os("BLESS").is_some() {
        write_archive(&current);
    }
    assert!(current.exists(), "run this test with BLESS=1, and commit the archive");
    let entries = fs::read_dir(directory()).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.extension().is_some_and(|extension| extension == "gz")).collect()
}

fn unpack(node: TestNode, archive: &Path) -> TestNode {
    shell(&node, &format!("tar -xzf {} --xattrs", archive.display()));
    node
}

#[track_caller]
fn assert_plan_is_empty_and_undo_works(node: &TestNode) {
    stdout(&mut command(node, &format!("plan site.hcl --detailed-exitcode {ON_NODE}")));
    stdout(&mut command(node, &format!("undo {ON_NODE}")));
    assert_eq!(shell(node, "cd root/etc; cat motd old; test ! -e new"), "firstold");
}

#[test]
fn files_of_each_release_are_read() {
    for archive in archives() {
        assert_plan_is_empty_and_undo_works(&unpack(node(), &archive));

        let node = unpack(node(), &archive);
        let query = |line: &str| {
            stdout(&mut command(&node, &format!("{line} --root root --state-dir {STATE}")))
        };
        let history = query("history");
        let (run, _) = history.lines().last().unwrap().split_once(' ').unwrap();
        let report = query(&format!("show {run}"));
        assert!(report.contains("file.old deleted") && report.contains("+second"), "{report}");

        node.write("root/etc/motd", "drift");
        node.write("agent.hcl", format!("from = {:?}\n", node.path("stable")));
        stdout(&mut command(&node, &format!("agent run --config agent.hcl {ON_NODE}")));
        assert_eq!(node.read("root/etc/motd"), "second");

        shell(&node, &format!("mkdir -p cache/facts; mv saved-facts {}", facts_directory(&node)));
        let mut console = command(&node, "console site.hcl --host web1 facts.os.id");
        assert!(
            stdout(console.env("RUNTIME_CACHE_DIR", node.path("cache"))).contains("\"testos\"")
        );
    }
}

/// The older program needs its format to roll that run back.
fn assert_unconfirmed_run_keeps_format(node: &TestNode) {
    for name in ["pending", "expired"] {
        let path = format!("{STATE}/undo/{name}");
        node.write(&path, r#"{"run":"0123456789abcdef0123456789abcdef","within":{"secs":30,"nanos":0},"process":1}"#);
        for line in ["apply site.hcl", "undo", "recover"] {
            let refusal = command(node, &format!("{line} {ON_NODE}")).output().unwrap();
            assert_eq!(refusal.status.code(), Some(75), "{refusal:?}");
        }
        fs::remove_file(node.path(&path)).unwrap();
        assert!(
            stdout(&mut command(node, &format!("plan site.hcl {ON_NODE}"))).contains(CONVERSION)
        );
    }
}

fn digests(node: &TestNode) -> String {
    shell(node, &format!("find {STATE} -type f | sort | xargs sha256sum"))
}

#[test]
fn only_apply_converts_state_and_names_its_copy() {
    let upgraded = unpack(node(), &directory().join("0.2.0.tar.gz"));
    let before = digests(&upgraded);
    let plan =
        stdout(&mut command(&upgraded, &format!("plan site.hcl --detailed-exitcode {ON_NODE}")));
    assert!(plan.contains(CONVERSION), "{plan}");
    assert_eq!(digests(&upgraded), before, "a plan migrates only a copy");
    assert_unconfirmed_run_keeps_format(&upgraded);
    let (report, copy) = (
        stdout(&mut command(&upgraded, &format!("apply site.hcl {ON_NODE}"))),
        format!("{STATE}/state.db.format-7"),
    );
    assert!(report.contains(&copy) && upgraded.path(&copy).exists(), "{report}");
    assert_plan_is_empty_and_undo_works(&upgraded);
}

#[test]
#[ignore = "needs the program of the last release: `cargo xtask prerelease package`"]
fn killed_migration_loses_nothing() {
    let earlier =
        std::env::var_os("RUNTIME_EARLIER").expect("RUNTIME_EARLIER is the path of that program");
    let archive = directory().join("0.2.0.tar.gz");
    for last in 1.. {
        let upgraded = unpack(node(), &archive);
        let verdict =
            |step: &SyscallStep| if step.number == last { Verdict::Kill } else { Verdict::Go };
        let mut apply = command(&upgraded, &format!("apply site.hcl {ON_NODE}"));
        let Output { status, stdout: report, .. } =
            watch(&mut apply, &[upgraded.path(STATE)], verdict).output;
        assert_plan_is_empty_and_undo_works(&upgraded);
        if status.signal() == Some(9) {
            continue;
        }
        assert!(status.success() && last > 10, "{status} after {last} steps");
        assert!(String::from_utf8_lossy(&report).contains(CONVERSION));

        let older = |line: &str| {
            let mut older = Command::new(&earlier);
            older
                .args(line.split(' '))
                .current_dir(upgraded.path(""))
                .env("RUNTIME_CACHE_DIR", testkit::code_cache::directory());
            older
        };
        let before = digests(&upgraded);
        let refusal = older(&format!("apply site.hcl {ON_NODE}")).output().unwrap();
        assert!(
            String::from_utf8_lossy(&refusal.stderr).contains("upgrade this program"),
            "{refusal:?}"
        );
        assert_eq!(digests(&upgraded), before);

        // The way back also works after a killed run.
        let state = upgraded.path(STATE);
        let has_log = || {
            state.join("running").exists()
                && fs::metadata(state.join("state.db-wal")).is_ok_and(|log| log.len() > 0)
        };
        let mut apply = command(&upgraded, &format!("apply site.hcl --again {ON_NODE}"));
        watch(&mut apply, &[upgraded.path("root/etc")], |_| {
            if has_log() { Verdict::Kill } else { Verdict::Go }
        });
        assert!(has_log());
        let (_, restore) =
            include_str!("../../docs/upgrades.md").split_once("cd /var/lib/runtime\n").unwrap();
        let (restore, _) = restore.split_once("runtime undo --forget").unwrap();
        shell(&upgraded, &format!("cd {STATE}\n{restore}"));
        stdout(&mut older(&format!("undo --forget {ON_NODE}")));
        let history = stdout(&mut older(&format!("history --root root --state-dir {STATE}")));
        assert_eq!(history.matches("converged").count(), 2, "{history}");
        stdout(&mut older(&format!("apply site.hcl --again {ON_NODE}")));
        stdout(&mut older(&format!("plan site.hcl --detailed-exitcode {ON_NODE}")));
        return;
    }
}
