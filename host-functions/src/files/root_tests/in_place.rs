//! Tests writing into existing files.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::sync::Arc;

use host_access::{Grant, Permissions};
use host_base::error::HostCallError;

use crate::shared::bindings::runtime::host::files::{Content, HostObject as _, Obstacles};
use crate::shared::testing::{
    Handle, TestAttempt, TestMount, all_permissions, assert_error, attributes, effect,
};

fn read(attempt: &TestAttempt, path: &str) -> String {
    std::fs::read_to_string(attempt.host(path)).unwrap()
}

fn mode(attempt: &TestAttempt, path: &str) -> u32 {
    std::fs::metadata(attempt.host(path)).unwrap().permissions().mode() & 0o7777
}

#[test]
#[ignore = "needs root"]
fn mounted_file_is_written_in_place() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"beneath");
    attempt.write("/source", b"mounted, and long");
    let source = attempt.host("/source");
    let mount = TestMount::new(&["--bind", source.to_str().unwrap()], &attempt.host("/f"));
    let handle = attempt.open("/f").unwrap();
    assert_eq!(attempt.observe(handle).unwrap().unwrap().obstacles, Obstacles::MOUNTED);
    attempt.write_in_place(handle, b"new").unwrap();
    assert_eq!(read(&attempt, "/source"), "new");
    attempt.write_in_place(handle, b"").unwrap();
    assert_eq!(read(&attempt, "/source"), "");
    drop(mount);
    assert_eq!(
        (read(&attempt, "/f").as_str(), attempt.names("/")),
        ("beneath", vec!["f".to_owned(), "source".into()])
    );
}

#[test]
#[ignore = "needs root"]
fn write_in_place_keeps_inode() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    std::fs::set_permissions(attempt.host("/f"), std::fs::Permissions::from_mode(0o4755)).unwrap();
    let before = std::fs::metadata(attempt.host("/f")).unwrap().ino();
    let handle = attempt.observed("/f");
    attempt.write_in_place(handle, b"new").unwrap();
    assert_eq!((read(&attempt, "/f").as_str(), mode(&attempt, "/f")), ("new", 0o4755));
    assert_eq!(std::fs::metadata(attempt.host("/f")).unwrap().ino(), before);
    let desired = attributes(Some(12), None, Some(0o600));
    attempt
        .context
        .write_in_place(handle.borrow(), Content::Inline(b"x".to_vec()), desired)
        .unwrap();
    let after = std::fs::metadata(attempt.host("/f")).unwrap();
    assert_eq!((after.uid(), mode(&attempt, "/f")), (12, 0o600));
}

#[test]
#[ignore = "needs root"]
fn write_in_place_keeps_backups() {
    let names = ["/f.~0~", "/f.~1~", "/f.~2~"].map(|name| effect(name, &["write"]));
    let effects = [effect("/f", &["read", "write"])].into_iter().chain(names).collect();
    let mut attempt = TestAttempt::with(Permissions { effects, ..all_permissions("file.kept") });
    attempt.write("/f", b"1");
    std::fs::set_permissions(attempt.host("/f"), std::fs::Permissions::from_mode(0o4750)).unwrap();
    let handle = attempt.observed("/f");
    for content in [b"2", b"3", b"4"] {
        attempt.write_in_place(handle, content).unwrap();
    }
    assert_eq!(attempt.names("/"), ["f", "f.~1~", "f.~2~"]);
    assert_eq!(["/f", "/f.~1~", "/f.~2~"].map(|path| read(&attempt, path)), ["4", "3", "2"]);
    assert_eq!(mode(&attempt, "/f.~2~"), 0o750, "what is kept runs as nobody else");
}

/// Asserts that nothing is written and no change is recorded.
fn assert_untouched(
    attempt: &mut TestAttempt,
    handle: Handle,
    path: &str,
    error: fn(&HostCallError) -> bool,
) {
    let before = read(attempt, path);
    let failure = attempt.write_in_place(handle, &vec![b'x'; 200 << 10]).unwrap_err();
    assert!(error(&failure), "{failure:?}");
    assert!(!attempt.context.may_have_changed(), "{failure:?}");
    assert_eq!(read(attempt, path), before);
}

#[test]
#[ignore = "needs root"]
fn failed_check_writes_nothing() {
    let mut attempt = TestAttempt::new();
    std::fs::create_dir(attempt.host("/small")).unwrap();
    let mount =
        TestMount::new(&["-t", "tmpfs", "-o", "size=64k", "tmpfs"], &attempt.host("/small"));
    attempt.write("/small/f", b"old");
    let handle = attempt.observed("/small/f");
    assert_untouched(&mut attempt, handle, "/small/f", |error| {
        matches!(error, HostCallError::NoSpace)
    });
    attempt.write("/small/f", b"theirs");
    assert_untouched(&mut attempt, handle, "/small/f", |error| {
        matches!(error, HostCallError::Changed(_))
    });
    drop(mount);
    let nowhere = attempt.observed("/none");
    assert_error!(attempt.write_in_place(nowhere, b"x"), HostCallError::NotFound);
    let root = attempt.observed("/small");
    assert_error!(attempt.write_in_place(root, b"x"), HostCallError::WrongKind(_));
}

/// A single file of a kernel file system can be mounted anywhere.
#[test]
#[ignore = "needs root"]
fn kernel_file_is_never_written() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"");
    let mount = TestMount::new(&["--bind", "/proc/sys/kernel/ostype"], &attempt.host("/f"));
    let handle = attempt.observed("/f");
    assert_untouched(&mut attempt, handle, "/f", |error| matches!(error, HostCallError::Denied(_)));
    drop(mount);
}

#[test]
#[ignore = "needs root"]
fn external_module_cannot_write_privileged_file() {
    let all = all_permissions("stranger.a");
    let mut grant = Grant::clone(&all.grant);
    (grant.builtin, grant.files.setuid) = (false, false);
    let mut attempt = TestAttempt::with(Permissions { grant: Arc::new(grant), ..all });
    attempt.write("/f", b"old");
    std::fs::set_permissions(attempt.host("/f"), std::fs::Permissions::from_mode(0o4755)).unwrap();
    let handle = attempt.observed("/f");
    assert_untouched(&mut attempt, handle, "/f", |error| matches!(error, HostCallError::Denied(_)));
    attempt.context.forget_denials();
    std::fs::set_permissions(attempt.host("/f"), std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::hard_link(attempt.host("/f"), attempt.host("/other")).unwrap();
    let handle = attempt.observed("/f");
    assert_untouched(&mut attempt, handle, "/f", |error| {
        matches!(error, HostCallError::UnsafePath(_))
    });
}
