//! Tests reading metadata and content.

use std::os::unix::fs::{PermissionsExt as _, chown};
use std::time::{Duration, Instant};

use host_base::error::HostCallError;
use rustix::fs::{CWD, FileType, Mode};

use crate::shared::bindings::runtime::host::files::{HostObject as _, Kind};
use crate::shared::testing::{TestAttempt, assert_error, attributes, digest_of};

#[test]
#[ignore = "needs root"]
fn observation_reports_file_metadata() {
    let mut attempt = TestAttempt::new();
    attempt.write("/etc/motd", b"hello\n");
    chown(attempt.host("/etc/motd"), Some(12), Some(34)).unwrap();
    std::fs::set_permissions(attempt.host("/etc/motd"), std::fs::Permissions::from_mode(0o4751))
        .unwrap();
    std::fs::hard_link(attempt.host("/etc/motd"), attempt.host("/etc/other")).unwrap();
    let handle = attempt.open("/etc/motd").unwrap();
    let observed = attempt.digest(handle).unwrap().unwrap();
    assert_eq!(
        (
            observed.kind,
            observed.owner,
            observed.group,
            observed.mode,
            observed.size,
            observed.links
        ),
        (Kind::File, 12, 34, 0o4751, 6, 2)
    );
    assert_eq!(observed.digest, Some(digest_of(b"hello\n").to_string()));
    assert_eq!(attempt.observe(handle).unwrap().unwrap().digest, None, "only if asked for");
}

#[test]
#[ignore = "needs root"]
fn names_are_bytes() {
    let mut attempt = TestAttempt::new();
    let name = b"/caf\xe9\n\x1b".to_vec();
    let object = attempt.context.open(name).unwrap();
    attempt.context.make_directory(object, attributes(None, None, None)).unwrap();
    assert_eq!(std::fs::read_dir(attempt.directory.path()).unwrap().count(), 1);
}

#[test]
#[ignore = "needs root"]
fn special_files_are_never_opened() {
    let mut attempt = TestAttempt::new();
    let make = |name: &str, kind, device| {
        rustix::fs::mknodat(CWD, attempt.host(name), kind, Mode::from_raw_mode(0o600), device)
            .unwrap();
    };
    make("/fifo", FileType::Fifo, 0);
    make("/socket", FileType::Socket, 0);
    make("/tty", FileType::CharacterDevice, rustix::fs::makedev(5, 0));
    make("/loop", FileType::BlockDevice, rustix::fs::makedev(7, 250));
    for (path, kind) in [
        ("/fifo", Kind::Fifo),
        ("/socket", Kind::Socket),
        ("/tty", Kind::CharacterDevice),
        ("/loop", Kind::BlockDevice),
    ] {
        let handle = attempt.open(path).unwrap();
        let observed = attempt.digest(handle).unwrap().unwrap();
        assert_eq!((observed.kind, observed.digest), (kind, None));
        assert_error!(attempt.context.read(handle.borrow(), 0, 1), HostCallError::WrongKind(_));
        attempt
            .context
            .set_attributes(handle.borrow(), attributes(Some(7), Some(8), Some(0o640)))
            .unwrap();
        let observed = attempt.observe(handle).unwrap().unwrap();
        assert_eq!((observed.owner, observed.group, observed.mode), (7, 8, 0o640), "{path}");
    }
}

#[test]
#[ignore = "needs root"]
fn read_respects_offset_and_length() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"0123456789");
    let handle = attempt.open("/f").unwrap();
    let mut read = |offset, length| attempt.context.read(handle.borrow(), offset, length).unwrap();
    assert_eq!(read(0, 4), b"0123");
    assert_eq!(read(8, 100), b"89");
    assert_eq!(read(10, 1), b"");
    assert_eq!(read(u64::MAX, u32::MAX), b"");
    assert_eq!(read(i64::MAX as u64, 1), b"");
    let missing = attempt.open("/none").unwrap();
    assert_error!(attempt.context.read(missing.borrow(), 0, 1), HostCallError::NotFound);
    attempt.write("/large", &vec![b'x'; 3 << 20]);
    let large = attempt.open("/large").unwrap();
    assert_eq!(
        attempt.context.read(large.borrow(), 0, u32::MAX).unwrap().len(),
        1 << 20,
        "at most 1 MiB"
    );
}

#[test]
#[ignore = "needs root"]
fn permission_error_is_not_absence() {
    let attempt = TestAttempt::new();
    attempt.write("/closed/file", b"x");
    attempt.write("/open/secret", b"x");
    std::fs::set_permissions(attempt.host("/closed"), std::fs::Permissions::from_mode(0o700))
        .unwrap();
    std::fs::set_permissions(attempt.host("/open/secret"), std::fs::Permissions::from_mode(0o600))
        .unwrap();
    std::fs::set_permissions(attempt.directory.path(), std::fs::Permissions::from_mode(0o755))
        .unwrap();
    std::thread::spawn(move || {
        let mut attempt = attempt;
        let nobody = rustix::fs::Uid::from_raw(65534);
        // Only this thread changes its user. It keeps none of root's capabilities.
        rustix::thread::set_thread_res_uid(nobody, nobody, nobody).unwrap();
        for path in ["/closed/file", "/closed/none", "/closed/none/deeper"] {
            let handle = attempt.open(path).unwrap();
            assert_error!(attempt.observe(handle), HostCallError::PermissionDenied(_));
            assert_error!(
                attempt.context.remove(handle.borrow(), false),
                HostCallError::PermissionDenied(_)
            );
        }
        let handle = attempt.open("/open/secret").unwrap();
        assert_error!(attempt.digest(handle), HostCallError::PermissionDenied(_));
        assert_error!(
            attempt.context.read(handle.borrow(), 0, 1),
            HostCallError::PermissionDenied(_)
        );
        assert_eq!(attempt.observe(handle).unwrap().unwrap().size, 1, "what it is may be seen");
        assert_error!(attempt.stage(handle, b"x"), HostCallError::PermissionDenied(_));
        let missing = attempt.open("/open/none").unwrap();
        assert!(attempt.observe(missing).unwrap().is_none());
        attempt
    })
    .join()
    .unwrap();
}

#[test]
#[ignore = "needs root"]
fn reading_keeps_access_time() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"x");
    let times = rustix::fs::Timestamps {
        last_access: rustix::fs::Timespec { tv_sec: 1_000, tv_nsec: 0 },
        last_modification: rustix::fs::Timespec { tv_sec: 2_000, tv_nsec: 0 },
    };
    rustix::fs::utimensat(CWD, attempt.host("/f"), &times, rustix::fs::AtFlags::empty()).unwrap();
    let handle = attempt.open("/f").unwrap();
    attempt.digest(handle).unwrap();
    attempt.context.read(handle.borrow(), 0, 1).unwrap();
    assert_eq!(rustix::fs::stat(attempt.host("/f")).unwrap().st_atime, 1_000);
}

#[test]
#[ignore = "needs root"]
fn calls_fail_after_deadline() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"x");
    let handle = attempt.observed("/f");
    attempt.context.set_deadline(Instant::now());
    assert_error!(attempt.digest(handle), HostCallError::Deadline);
    assert_error!(attempt.stage(handle, b"y"), HostCallError::Deadline);
    assert_eq!(attempt.names("/"), ["f"]);
}

#[test]
#[ignore = "needs root"]
fn hashing_stops_at_deadline() {
    let mut attempt = TestAttempt::new();
    let file = std::fs::File::create(attempt.host("/huge")).unwrap();
    // This sparse file would take minutes to hash, but takes no disk space.
    file.set_len(1 << 40).unwrap();
    let handle = attempt.open("/huge").unwrap();
    attempt.context.set_deadline(Instant::now() + Duration::from_millis(100));
    assert_error!(attempt.digest(handle), HostCallError::Deadline);
}

#[test]
#[ignore = "needs root"]
fn number_of_handles_is_limited() {
    let mut attempt = TestAttempt::new();
    for _ in 0..crate::shared::context::MAX_HANDLES {
        attempt.open("/x").unwrap();
    }
    assert_error!(attempt.open("/x"), HostCallError::TooLarge(_));
}

#[test]
#[ignore = "needs root"]
fn read_directory_returns_sorted_names() {
    let mut attempt = TestAttempt::new();
    for path in ["/sites/b", "/sites/a", "/sites/.c"] {
        attempt.write(path, b"");
    }
    let directory = attempt.open("/sites").unwrap();
    let names = attempt.context.read_directory(directory.borrow()).unwrap();
    assert_eq!(names, [b".c".as_slice(), b"a", b"b"]);
    let file = attempt.open("/sites/a").unwrap();
    assert_error!(attempt.context.read_directory(file.borrow()), HostCallError::WrongKind(_));
    let absent = attempt.open("/nothing").unwrap();
    assert_error!(attempt.context.read_directory(absent.borrow()), HostCallError::NotFound);
}

#[test]
#[ignore = "needs root"]
fn read_directory_limits_total_size() {
    let mut attempt = TestAttempt::new();
    std::fs::create_dir(attempt.host("/full")).unwrap();
    for number in 0..4200 {
        std::fs::write(attempt.host("/full").join(format!("{number:0>250}")), b"").unwrap();
    }
    let directory = attempt.open("/full").unwrap();
    assert_error!(attempt.context.read_directory(directory.borrow()), HostCallError::TooLarge(_));
}
