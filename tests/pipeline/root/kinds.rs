//! All combinations of an existing and a declared kind of object. The run makes the right change,
//! or fails with the reason and changes nothing.

use std::fs;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;

use runtime_model::report::{Action, Outcome};
use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, of};

const FOUND: [&str; 9] =
    ["nothing", "file", "empty", "full", "symlink", "pipe", "socket", "device", "block"];

const DESIRED: [&str; 4] = ["file", "directory", "symlink", "absent"];

fn make(found: &str, path: &Path) {
    let make = |kind, device| mknodat(CWD, path, kind, Mode::from_raw_mode(0o600), device).unwrap();
    match found {
        "nothing" => {}
        "file" => fs::write(path, "kept").unwrap(),
        "empty" => fs::create_dir(path).unwrap(),
        "full" => {
            fs::create_dir(path).unwrap();
            fs::write(path.join("inside"), "kept").unwrap();
        }
        "symlink" => symlink("target", path).unwrap(),
        "pipe" => make(FileType::Fifo, 0),
        "socket" => drop(UnixListener::bind(path).unwrap()),
        "device" => make(FileType::CharacterDevice, makedev(1, 3)),
        _ => make(FileType::BlockDevice, makedev(7, 250)),
    }
}

/// Returns the kind of the object at `path`, by its name in `FOUND`.
fn kind_of(path: &Path) -> &'static str {
    let Ok(metadata) = fs::symlink_metadata(path) else { return "nothing" };
    let kind = metadata.file_type();
    match () {
        () if kind.is_file() => "file",
        () if kind.is_dir() && fs::read_dir(path).unwrap().next().is_none() => "empty",
        () if kind.is_dir() => "full",
        () if kind.is_symlink() => "symlink",
        () if kind.is_fifo() => "pipe",
        () if kind.is_socket() => "socket",
        () if kind.is_char_device() => "device",
        () => "block",
    }
}

/// Returns the expected kind after the run, and the expected action or the start of the error.
fn expected(
    found: &'static str,
    desired: &str,
    force: bool,
) -> (&'static str, Result<Action, String>) {
    let is_desired = match desired {
        "directory" => matches!(found, "empty" | "full"),
        "absent" => found == "nothing",
        kind => found == kind,
    };
    let becomes = match desired {
        "directory" => "empty",
        "absent" => "nothing",
        "file" => "file",
        _ => "symlink",
    };
    match (found, desired) {
        _ if is_desired => (found, Ok(Action::Unchanged)),
        ("nothing", _) => (becomes, Ok(Action::Create)),
        ("full", "absent") if !force => (found, Err("the directory is not empty".into())),
        (_, "absent") => (becomes, Ok(Action::Delete)),
        _ if force => (becomes, Ok(Action::Replace)),
        _ => {
            let there = match found {
                "empty" | "full" => "directory",
                "pipe" => "named pipe",
                "device" => "character device",
                "block" => "block device",
                kind => kind,
            };
            (found, Err(format!("expected a {desired} at the path, found a {there}")))
        }
    }
}

#[test]
#[ignore = "needs root"]
fn every_kind_converges_or_fails() {
    // A resource that fails holds back the deletions of its run, so each group gets a run of its own.
    for (succeeds, deletes) in [(true, true), (true, false), (false, true), (false, false)] {
        apply_kinds(succeeds, deletes);
    }
}

fn apply_kinds(succeeds: bool, deletes: bool) {
    let node = InProcessNode::new();
    let mut manifest = String::new();
    let mut cases = Vec::new();
    for found in FOUND {
        for desired in DESIRED {
            for force in [false, true] {
                let is_success = expected(found, desired, force).1.is_ok();
                if (is_success, desired == "absent") != (succeeds, deletes) {
                    continue;
                }
                let name = format!("{found}_{desired}_{force}");
                make(found, &node.rooted(&format!("/srv/{name}")));
                let target = if desired == "symlink" { "  target = \"target\"\n" } else { "" };
                manifest += &format!(
                    "resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n  ensure = \"{desired}\"\n  force = {force}\n{target}}}\n"
                );
                cases.push((name, expected(found, desired, force)));
            }
        }
    }
    node.compile("site", &manifest);
    let first = node.apply("site");
    for (name, (there, did)) in &cases {
        let resource = of(&first, &format!("file.{name}"));
        match did {
            Ok(action) => {
                let outcome = if *action == Action::Unchanged {
                    Outcome::Unchanged
                } else {
                    Outcome::Changed
                };
                assert_eq!(
                    (resource.outcome, resource.action),
                    (outcome, *action),
                    "{name}: {resource:?}"
                );
            }
            Err(message) => {
                assert_eq!(&resource.failure.as_ref().unwrap().message, message, "{name}")
            }
        }
        assert_eq!(kind_of(&node.rooted(&format!("/srv/{name}"))), *there, "{name}");
    }
    let before = node.exact();
    let second = node.apply("site");
    for (name, (_, did)) in &cases {
        let outcome = if did.is_ok() { Outcome::Unchanged } else { Outcome::Failed };
        assert_eq!(of(&second, &format!("file.{name}")).outcome, outcome, "{name}");
    }
    assert_eq!(node.exact(), before);
    node.ledger().assert_settled();
}

#[test]
#[ignore = "needs root"]
fn special_mode_bits_survive_owner_change() {
    let node = InProcessNode::new();
    node.write("root/srv/tool", "old");
    fs::set_permissions(node.rooted("/srv/tool"), fs::Permissions::from_mode(0o4755)).unwrap();
    node.write("root/srv/kept", "old");
    chown(node.rooted("/srv/kept"), Some(7), Some(7)).unwrap();
    fs::set_permissions(node.rooted("/srv/kept"), fs::Permissions::from_mode(0o2755)).unwrap();
    let file = |name: &str, more: &str| {
        format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n{more}}}\n")
    };
    let site = [
        file("tool", "  content = \"new\"\n  mode = \"u=rwxs,g=rxs,o=rx\"\n  owner = \"web\"\n"),
        file("kept", "  owner = \"web\"\n"),
        file("shared", "  ensure = \"directory\"\n  mode = \"1777\"\n"),
        file("team", "  ensure = \"directory\"\n  mode = \"2770\"\n  group = \"web\"\n"),
        file("plain", "  mode = \"0755\"\n"),
    ];
    node.compile("site", &site.concat());
    assert_all(&node.apply("site"), Outcome::Changed);
    let of = |name: &str| {
        let metadata = fs::metadata(node.rooted(&format!("/srv/{name}"))).unwrap();
        (metadata.mode() & 0o7777, metadata.uid(), metadata.gid())
    };
    assert_eq!(of("tool"), (0o6755, 33, 0));
    assert_eq!(of("kept"), (0o755, 33, 7), "a new owner clears bits that are not declared");
    assert_eq!(
        (of("shared"), of("team"), of("plain")),
        ((0o1777, 0, 0), (0o2770, 0, 33), (0o755, 0, 0))
    );
    assert_all(&node.apply("site"), Outcome::Unchanged);
    fs::set_permissions(node.rooted("/srv/plain"), fs::Permissions::from_mode(0o4755)).unwrap();
    let report = node.apply("site");
    let changes = &testkit::in_process_node::of(&report, "file.plain").changes;
    assert_eq!(changes[0].reason, "more permissive than declared");
    assert_eq!(of("plain").0, 0o755);
}
