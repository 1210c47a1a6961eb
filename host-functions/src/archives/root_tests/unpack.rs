//! Unpacks, upgrades and removes, next to files of others.

use std::os::unix::fs::{MetadataExt as _, symlink};
use std::sync::Arc;

use host_access::Phase;
use host_base::tree::{ObjectHolder, PathClaims};

use super::*;
use crate::shared::testing::{STAGING, run};

fn first() -> Vec<u8> {
    tar(&[
        TestMember::Directory("./", 0o700),
        TestMember::Directory("./lib/", 0o755),
        TestMember::File("./lib/old", 0o644, b"old"),
        TestMember::File("./app", 0o755, b"one"),
        TestMember::Symlink("./latest", "lib/old"),
        TestMember::HardLink("./copy", "./app"),
    ])
}

#[test]
#[ignore = "needs root"]
fn unpacked_files_match_archive() {
    let mut bench = Bench::new(&first());
    (bench.archive.owner, bench.archive.group) = (Some(7), Some(8));
    assert_eq!(bench.unpack_all(), ["./", "app", "copy", "latest", "lib/", "lib/old"]);
    let stat =
        |name: &str| bench.attempt.host(&format!("{DIRECTORY}/{name}")).symlink_metadata().unwrap();
    assert_eq!(stat("app").ino(), stat("copy").ino());
    assert_eq!(
        std::fs::read_link(bench.attempt.host("/opt/app/latest")).unwrap().to_str(),
        Some("lib/old")
    );
    for name in ["", "app", "latest", "lib", "lib/old"] {
        assert_eq!((stat(name).uid(), stat(name).gid()), (7, 8), "{name}");
    }
    assert_eq!(stat("").mode() & 0o7777, 0o755, "the archive does not change its directory");
    assert_eq!(
        bench.attempt.names(DIRECTORY),
        ["app", "copy", "latest", "lib"],
        "no staged files are left"
    );
}

#[test]
#[ignore = "needs root"]
fn changed_files_are_found_and_repaired() {
    let mut bench = Bench::new(&first());
    let created = bench.unpack_all();
    let created: Vec<&str> = created.iter().map(String::as_str).collect();
    let at = |name: &str| bench.attempt.host(&format!("{DIRECTORY}/{name}"));
    std::fs::write(at("lib/old"), "xxx").unwrap();
    std::fs::remove_file(at("latest")).unwrap();
    symlink("app", at("latest")).unwrap();
    run("chmod", &["0700", at("lib").to_str().unwrap()]);
    std::fs::write(at("lib/foreign"), "kept").unwrap();
    let found = bench.compare(&created).unwrap();
    assert_eq!(
        (found.missing, found.changed.clone()),
        (strings(&[]), strings(&["latest", "lib/", "lib/old"]))
    );
    assert_eq!(found.obsolete, strings(&[]));
    bench.unpack(&found.changed.iter().map(String::as_str).collect::<Vec<_>>(), &[]).unwrap();
    assert_eq!(bench.compare(&created).unwrap().changed, strings(&[]));
    assert_eq!((bench.read("lib/old"), bench.read("lib/foreign")), ("old".into(), "kept".into()));
}

#[test]
#[ignore = "needs root"]
fn hard_links_follow_replaced_file() {
    let mut bench = Bench::new(&first());
    let _ = bench.unpack_all();
    std::fs::write(bench.attempt.host("/opt/app/app"), "two").unwrap();
    assert_eq!(bench.compare(&[]).unwrap().changed, ["app"]);
    bench.unpack(&["app"], &[]).unwrap();
    assert_eq!(
        (bench.read("copy"), bench.compare(&[]).unwrap().changed),
        ("one".into(), strings(&[]))
    );
}

#[test]
#[ignore = "needs root"]
fn fingerprint_shows_any_change() {
    let mut bench = Bench::new(&first());
    let members = bench.unpack_all();
    let compared = bench.compare(&[]).unwrap().fingerprint;
    let mut observe =
        |members: &[String]| bench.attempt.context.observe(DIRECTORY.into(), members.to_vec());
    let unchanged = observe(&members).unwrap();
    assert_eq!((unchanged.fingerprint.clone(), unchanged.missing), (compared, strings(&[])));
    std::fs::write(bench.attempt.host("/opt/app/lib/foreign"), "").unwrap();
    let mut observe = |members: &[String]| {
        bench.attempt.context.observe(DIRECTORY.into(), members.to_vec()).unwrap()
    };
    assert_eq!(
        observe(&members).fingerprint,
        unchanged.fingerprint,
        "files of others do not count"
    );
    std::fs::write(bench.attempt.host("/opt/app/app"), "two").unwrap();
    let mut observe = |members: &[String]| {
        bench.attempt.context.observe(DIRECTORY.into(), members.to_vec()).unwrap()
    };
    assert_ne!(observe(&members).fingerprint, unchanged.fingerprint, "its size is the same");
    assert_eq!(
        observe(&strings(&["lib", "none", "none/x", "app/"])).missing,
        ["app/", "lib", "none", "none/x"]
    );
}

/// Files become directories, and the other way round.
#[test]
#[ignore = "needs root"]
fn upgrade_removes_obsolete_members() {
    let mut bench = Bench::new(&first());
    let created = bench.unpack_all();
    std::fs::write(bench.attempt.host("/opt/app/foreign"), "kept").unwrap();
    let second = tar(&[
        TestMember::File("lib", 0o644, b"now a file"),
        TestMember::File("app/run", 0o755, b"two"),
    ]);
    let mut next = Bench::new(&second);
    std::fs::remove_dir(next.attempt.host("/opt")).unwrap();
    std::fs::rename(bench.attempt.host("/opt"), next.attempt.host("/opt")).unwrap();
    let created: Vec<&str> = created.iter().map(String::as_str).collect();
    let found = next.compare(&created).unwrap();
    assert_eq!(found.obsolete, ["app", "copy", "latest", "lib/", "lib/old"]);
    assert_eq!((found.missing, found.changed), (strings(&["app/run"]), strings(&["app/", "lib"])));
    let obsolete: Vec<&str> = found.obsolete.iter().map(String::as_str).collect();
    next.unpack(&["app/", "app/run", "lib"], &obsolete).unwrap();
    assert_eq!(
        (next.read("app/run"), next.read("lib"), next.read("foreign")),
        ("two".into(), "now a file".into(), "kept".into())
    );
    assert_eq!(next.attempt.names(DIRECTORY), ["app", "foreign", "lib"]);
}

#[test]
#[ignore = "needs root"]
fn foreign_object_of_other_type_is_refused() {
    let mut bench = Bench::new(&first());
    std::fs::create_dir_all(bench.attempt.host("/opt/app/app")).unwrap();
    assert!(matches!(bench.compare(&[]), Err(HostCallError::WrongKind(_))));
    std::fs::remove_dir(bench.attempt.host("/opt/app/app")).unwrap();
    symlink("/etc", bench.attempt.host("/opt/app/lib")).unwrap();
    assert!(matches!(bench.compare(&[]), Err(HostCallError::WrongKind(_))));
    std::fs::remove_dir_all(bench.attempt.host("/opt/app")).unwrap();
    symlink("/etc", bench.attempt.host("/opt/app")).unwrap();
    assert!(matches!(bench.compare(&[]), Err(HostCallError::WrongKind(_))));
}

#[test]
#[ignore = "needs root"]
fn removal_keeps_files_of_others() {
    let mut bench = Bench::new(&first());
    let created = bench.unpack_all();
    std::fs::write(bench.attempt.host("/opt/app/lib/foreign"), "kept").unwrap();
    bench.attempt.context.remove(DIRECTORY.into(), created.clone()).unwrap();
    assert_eq!(
        (bench.attempt.names(DIRECTORY), bench.read("lib/foreign")),
        (strings(&["lib"]), "kept".into())
    );
    std::fs::remove_file(bench.attempt.host("/opt/app/lib/foreign")).unwrap();
    bench.attempt.context.remove(DIRECTORY.into(), created.clone()).unwrap();
    assert_eq!(bench.attempt.names("/opt"), strings(&[]));
    bench.attempt.context.remove(DIRECTORY.into(), created).unwrap();
}

/// Another resource manages `/opt/app/app`.
#[derive(Debug)]
struct OtherClaim;

impl PathClaims for OtherClaim {
    fn other_holder(&self, path: &[u8], _: &str) -> Option<ObjectHolder> {
        (path == b"/opt/app/app")
            .then(|| ObjectHolder { resource: "file.app".into(), path: path.to_vec() })
    }
}

#[test]
#[ignore = "needs root"]
fn member_of_other_resource_is_only_created() {
    let mut bench = Bench::new(&tar(&[
        TestMember::File("app", 0o644, b"one"),
        TestMember::File("data", 0o644, b""),
    ]));
    bench.attempt.context.node().set_path_claims(Arc::new(OtherClaim));
    let members = bench.unpack_all();
    let before = bench.compare(&["app"]).unwrap().fingerprint;
    std::fs::write(bench.attempt.host("/opt/app/app"), "changed").unwrap();
    let after = bench.compare(&["app"]).unwrap();
    assert_eq!((after.changed, &after.fingerprint), (strings(&[]), &before));
    let observed = bench.attempt.context.observe(DIRECTORY.into(), members).unwrap();
    assert_eq!((observed.missing, observed.fingerprint), (strings(&["app"]), before));
    std::fs::remove_file(bench.attempt.host("/opt/app/app")).unwrap();
    assert_eq!(bench.compare(&["app"]).unwrap().missing, ["app"]);
}

#[test]
#[ignore = "needs root"]
fn include_and_strip_select_members() {
    let bytes = tar(&[
        TestMember::File("README", 0o644, b""),
        TestMember::File("app-1/bin/run", 0o755, b""),
        TestMember::File("app-1/binary", 0o755, b""),
        TestMember::File("app-1/doc/x", 0o644, b""),
    ]);
    let mut bench = Bench::new(&bytes);
    bench.archive.strip = 1;
    assert_eq!(
        bench.compare(&[]).unwrap().members,
        ["./", "bin/", "bin/run", "binary", "doc/", "doc/x"]
    );
    bench.archive.include = strings(&["bin", "doc/x"]);
    assert_eq!(bench.compare(&[]).unwrap().members, ["./", "bin/", "bin/run", "doc/", "doc/x"]);
    bench.archive.include = strings(&["bin", "none"]);
    assert!(matches!(bench.compare(&[]), Err(HostCallError::InvalidArgument(_))));
    (bench.archive.include, bench.archive.strip) = (Vec::new(), 9);
    assert!(
        matches!(bench.compare(&[]), Err(HostCallError::InvalidArgument(_))),
        "nothing is left to unpack"
    );
}

/// The file system refuses a rename in the middle, like a crash there.
#[test]
#[ignore = "needs root"]
fn interrupted_unpack_is_undone() {
    let mut bench = Bench::new(&first());
    std::fs::create_dir_all(bench.attempt.host("/opt/app/lib")).unwrap();
    std::fs::write(bench.attempt.host("/opt/app/foreign"), "kept").unwrap();
    let library = bench.attempt.host("/opt/app/lib");
    run("chattr", &["+i", library.to_str().unwrap()]);
    let error = bench.unpack(&["app", "copy", "latest", "lib/old"], &[]);
    run("chattr", &["-i", library.to_str().unwrap()]);
    assert!(matches!(error, Err(HostCallError::Other(_))), "{error:?}");
    assert!(
        bench.attempt.context.may_have_changed() && bench.exists("app") && bench.exists(STAGING)
    );

    bench.attempt.context.set_phase(Phase::Recover);
    bench.attempt.context.discard_staged(DIRECTORY.into(), STAGING.into()).unwrap();
    assert_eq!(bench.attempt.names(DIRECTORY), ["foreign", "lib"]);
    bench.attempt.context.discard_staged(DIRECTORY.into(), STAGING.into()).unwrap();
}
