//! Tests removal, and cleanup after an interrupted run.

use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::Instant;

use host_access::{Permissions, Phase};
use host_base::error::HostCallError;

use crate::shared::bindings::runtime::host::files::{Host as _, HostObject as _};
use crate::shared::testing::{
    STAGING, TestAttempt, TestMount, all_permissions, assert_error, attributes, effect,
};

#[test]
#[ignore = "needs root"]
fn removal_of_missing_object_succeeds() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"x");
    attempt.write("/target", b"kept");
    symlink("/target", attempt.host("/link")).unwrap();
    for path in ["/f", "/link"] {
        let handle = attempt.observed(path);
        attempt.context.remove(handle.borrow(), false).unwrap();
        attempt.context.remove(handle.borrow(), false).unwrap();
    }
    assert_eq!(attempt.names("/"), ["target"]);
}

#[test]
#[ignore = "needs root"]
fn removal_detects_foreign_changes() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    let handle = attempt.observed("/f");
    attempt.write("/f", b"theirs");
    assert_error!(attempt.context.remove(handle.borrow(), false), HostCallError::Changed(_));
    let new = attempt.observed("/new");
    attempt.write("/new", b"theirs");
    assert_error!(attempt.context.remove(new.borrow(), true), HostCallError::Changed(_));
    std::fs::create_dir(attempt.host("/d")).unwrap();
    let directory = attempt.observed("/d");
    std::fs::rename(attempt.host("/d"), attempt.host("/old-d")).unwrap();
    attempt.write("/d/f", b"theirs");
    assert_error!(attempt.context.remove(directory.borrow(), true), HostCallError::Changed(_));
    assert_eq!(attempt.names("/"), ["d", "f", "new", "old-d"]);
    assert_eq!(attempt.names("/d"), ["f"]);
}

#[test]
#[ignore = "needs root"]
fn non_empty_directory_needs_recursive() {
    let mut attempt = TestAttempt::new();
    attempt.write("/d/sub/f", b"x");
    attempt.write("/outside/f", b"kept");
    symlink("/outside", attempt.host("/d/link")).unwrap();
    symlink(attempt.host("/outside"), attempt.host("/d/absolute")).unwrap();
    rustix::fs::mknodat(
        rustix::fs::CWD,
        attempt.host("/d/fifo"),
        rustix::fs::FileType::Fifo,
        rustix::fs::Mode::from_raw_mode(0o600),
        0,
    )
    .unwrap();
    let handle = attempt.observed("/d");
    assert_error!(attempt.context.remove(handle.borrow(), false), HostCallError::NotEmpty);
    attempt.context.remove(handle.borrow(), true).unwrap();
    assert_eq!(attempt.names("/"), ["outside"]);
    assert_eq!(attempt.names("/outside"), ["f"], "links are removed, not followed");
}

#[test]
#[ignore = "needs root"]
fn mount_beneath_prevents_removal() {
    let mut attempt = TestAttempt::new();
    attempt.write("/d/a", b"x");
    attempt.write("/d/sub/mounted/x", b"");
    attempt.write("/other/f", b"kept");
    // The source is on the same file system, so only the mount itself reveals it.
    let source = attempt.host("/other");
    let mount =
        TestMount::new(&["--bind", source.to_str().unwrap()], &attempt.host("/d/sub/mounted"));
    let handle = attempt.observed("/d");
    assert_error!(attempt.context.remove(handle.borrow(), true), HostCallError::UnsafePath(_));
    assert_eq!(attempt.names("/d"), ["a", "sub"], "nothing was removed in vain");
    assert_eq!(attempt.names("/other"), ["f"]);
    drop(mount);
    attempt.context.remove(handle.borrow(), true).unwrap();
}

#[test]
#[ignore = "needs root"]
fn too_deep_tree_is_kept() {
    let mut attempt = TestAttempt::new();
    let deep: PathBuf = std::iter::repeat_n("d", 200).collect();
    std::fs::create_dir_all(attempt.host("/top").join(deep)).unwrap();
    attempt.write("/top/f", b"x");
    let handle = attempt.observed("/top");
    assert_error!(attempt.context.remove(handle.borrow(), true), HostCallError::TooLarge(_));
    assert_eq!(attempt.names("/top"), ["d", "f"]);
}

#[test]
#[ignore = "needs root"]
fn tree_removal_respects_deadline() {
    let mut attempt = TestAttempt::new();
    attempt.write("/d/f", b"x");
    let handle = attempt.observed("/d");
    attempt.context.set_deadline(Instant::now());
    assert_error!(attempt.context.remove(handle.borrow(), true), HostCallError::Deadline);
    assert_eq!(attempt.names("/d"), ["f"]);
}

#[test]
#[ignore = "needs root"]
fn only_recovery_discards_staged_files() {
    let mut attempt = TestAttempt::new();
    attempt.write(STAGING, b"half");
    attempt.write("/.runtime-other", b"of another operation");
    assert_error!(
        attempt.context.discard_staged(b"/f".to_vec(), STAGING.into()),
        HostCallError::Denied(_)
    );
    attempt.context.set_phase(Phase::Recover);
    for name in [".runtime-other", "../x", "", "f"] {
        assert_error!(
            attempt.context.discard_staged(b"/f".to_vec(), name.into()),
            HostCallError::Denied(_)
        );
    }
    assert!(attempt.context.discard_staged(b"/f".to_vec(), STAGING.into()).unwrap());
    assert!(!attempt.context.discard_staged(b"/f".to_vec(), STAGING.into()).unwrap());
    assert!(!attempt.context.discard_staged(b"/none/f".to_vec(), STAGING.into()).unwrap());
    std::fs::create_dir(attempt.host(STAGING)).unwrap();
    assert!(attempt.context.discard_staged(b"/d".to_vec(), STAGING.into()).unwrap());
    symlink("/x", attempt.host(STAGING)).unwrap();
    assert!(attempt.context.discard_staged(b"/d".to_vec(), STAGING.into()).unwrap());
    assert_eq!(attempt.names("/"), [".runtime-other"]);
}

#[test]
#[ignore = "needs root"]
fn leftovers_beside_written_paths_are_discarded() {
    let effects = vec![
        effect("/a/f", &["read", "write"]),
        effect("/b/f", &["read"]),
        effect("/c/**", &["write"]),
    ];
    let mut attempt = TestAttempt::with(Permissions { effects, ..all_permissions("file.a") });
    for directory in ["a", "b", "c"] {
        attempt.write(&format!("/{directory}/{STAGING}"), b"half");
        attempt.write(&format!("/{directory}/.runtime-other"), b"of another operation");
    }
    attempt.context.discard_left_over();
    assert_eq!(attempt.names("/a").len(), 2, "in recovery alone");
    attempt.context.set_phase(Phase::Recover);
    attempt.context.discard_left_over();
    assert_eq!(attempt.names("/a"), [".runtime-other"]);
    assert_eq!(
        (attempt.names("/b").len(), attempt.names("/c").len()),
        (2, 2),
        "what it may not write, or alone can know"
    );
}

#[test]
#[ignore = "needs root"]
fn removal_allows_changed_directory_content() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.open("/d").unwrap();
    attempt.context.make_directory(handle.borrow(), attributes(None, None, None)).unwrap();
    attempt.write("/d/late", b"x");
    assert_error!(attempt.context.remove(handle.borrow(), false), HostCallError::NotEmpty);
    attempt.context.remove(handle.borrow(), true).unwrap();
    assert!(attempt.names("/").is_empty());
}
