//! Tests errors of the system: full disks, immutable files, read-only mounts, and mounted files.

use host_access::Permissions;
use host_base::error::HostCallError;
use rustix::fs::IFlags;

use crate::shared::bindings::runtime::host::files::HostObject as _;
use crate::shared::bindings::runtime::unstable::backups::Host as _;
use crate::shared::testing::{
    TestAttempt, TestMount, all_permissions, assert_error, attributes, effect,
};

/// File or directory with extra inode flags. Dropping it restores the old flags. The file system
/// of the temporary directory must support them.
struct InodeFlagGuard(std::fs::File, IFlags);

impl InodeFlagGuard {
    fn new(attempt: &TestAttempt, path: &str, flags: IFlags) -> Self {
        let file = std::fs::File::open(attempt.host(path)).unwrap();
        let before = rustix::fs::ioctl_getflags(&file).unwrap();
        rustix::fs::ioctl_setflags(&file, before | flags).unwrap();
        Self(file, before)
    }
}

impl Drop for InodeFlagGuard {
    fn drop(&mut self) {
        rustix::fs::ioctl_setflags(&self.0, self.1).unwrap();
    }
}

#[test]
#[ignore = "needs root"]
fn full_disk_keeps_old_file() {
    let mut attempt = TestAttempt::new();
    std::fs::create_dir(attempt.host("/small")).unwrap();
    let mount =
        TestMount::new(&["-t", "tmpfs", "-o", "size=64k", "tmpfs"], &attempt.host("/small"));
    attempt.put("/small/f", b"old").unwrap();
    assert_error!(attempt.put("/small/f", &vec![b'x'; 200 << 10]), HostCallError::NoSpace);
    assert_eq!(attempt.names("/small"), ["f"]);
    assert_eq!(std::fs::read(attempt.host("/small/f")).unwrap(), b"old");
    attempt.put("/small/f", &vec![b'y'; 20 << 10]).unwrap();
    drop(mount);
}

/// Returns the error of a refused call, and true if a change is recorded after it.
fn refusal(attempt: &mut TestAttempt, result: Result<(), HostCallError>) -> (String, bool) {
    (result.expect_err("it is refused").to_string(), attempt.context.may_have_changed())
}

#[test]
#[ignore = "needs root"]
fn refused_change_names_inode_flag() {
    for (flags, words) in [
        (IFlags::IMMUTABLE, "it is immutable (chattr +i)"),
        (IFlags::APPEND, "it is append-only (chattr +a)"),
    ] {
        let mut attempt = TestAttempt::new();
        attempt.write("/f", b"old");
        let flagged = InodeFlagGuard::new(&attempt, "/f", flags);
        let handle = attempt.observed("/f");
        let nothing = attributes(None, None, None);
        let results = [
            attempt.put("/f", b"new"),
            attempt.write_in_place(handle, b"new"),
            attempt.context.remove(handle.borrow(), false),
            attempt.context.make_symlink(handle.borrow(), b"x".to_vec(), nothing),
            attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o600))),
        ];
        for result in results {
            let (message, changed) = refusal(&mut attempt, result);
            assert!(message.ends_with(&format!("`/f`: {words}")), "{message}");
            assert!(!changed, "{message}");
        }
        drop(flagged);
    }
}

#[test]
#[ignore = "needs root"]
fn immutable_file_stays_unchanged() {
    for flags in [IFlags::IMMUTABLE, IFlags::APPEND] {
        let mut attempt = TestAttempt::new();
        attempt.write("/f", b"old");
        let flagged = InodeFlagGuard::new(&attempt, "/f", flags);
        assert_error!(attempt.put("/f", b"new"), HostCallError::PermissionDenied(_));
        let handle = attempt.observed("/f");
        assert_error!(
            attempt.context.remove(handle.borrow(), false),
            HostCallError::PermissionDenied(_)
        );
        assert_error!(
            attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o600))),
            HostCallError::PermissionDenied(_)
        );
        assert_error!(
            attempt.context.make_symlink(
                handle.borrow(),
                b"/x".to_vec(),
                attributes(None, None, None)
            ),
            HostCallError::PermissionDenied(_)
        );
        drop(flagged);
        assert_eq!(attempt.names("/"), ["f"]);
        assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"old");
    }
}

#[test]
#[ignore = "needs root"]
fn immutable_directory_stays_unchanged() {
    for flags in [IFlags::IMMUTABLE, IFlags::APPEND] {
        let mut attempt = TestAttempt::new();
        attempt.write("/d/f", b"old");
        let flagged = InodeFlagGuard::new(&attempt, "/d", flags);
        for path in ["/d/f", "/d/new"] {
            assert_error!(attempt.put(path, b"new"), HostCallError::PermissionDenied(_));
        }
        let handle = attempt.observed("/d/new");
        let none = attributes(None, None, None);
        assert_error!(
            attempt.context.make_directory(handle.borrow(), none),
            HostCallError::PermissionDenied(_)
        );
        assert_error!(
            attempt.context.make_symlink(handle.borrow(), b"x".to_vec(), none),
            HostCallError::PermissionDenied(_)
        );
        let handle = attempt.observed("/d/f");
        assert_error!(
            attempt.context.remove(handle.borrow(), false),
            HostCallError::PermissionDenied(_)
        );
        drop(flagged);
        assert_eq!(attempt.names("/d"), ["f"]);
    }
}

#[test]
#[ignore = "needs root"]
fn inode_shortage_keeps_old_file() {
    let names = ["/small/f.~0~", "/small/f.~1~"].map(|name| effect(name, &["write"]));
    let effects = [effect("/small/**", &["read", "write"])].into_iter().chain(names).collect();
    let mut attempt = TestAttempt::with(Permissions { effects, ..all_permissions("file.small") });
    std::fs::create_dir(attempt.host("/small")).unwrap();
    let mount = TestMount::new(
        &["-t", "tmpfs", "-o", "size=1m,nr_inodes=3", "tmpfs"],
        &attempt.host("/small"),
    );
    attempt.write("/small/f", b"old");
    let handle = attempt.observed("/small/f");
    let staged = attempt.stage(handle, b"new").unwrap();
    // The second name already exceeds the limit, because tmpfs counts names.
    assert_error!(attempt.context.commit_keeping(staged.borrow()), HostCallError::NoSpace);
    attempt.drop_staged(staged);
    attempt.write("/small/g", b"");
    let handle = attempt.observed("/small/new");
    let none = attributes(None, None, None);
    assert_error!(attempt.stage(handle, b""), HostCallError::NoSpace);
    assert_error!(attempt.context.make_directory(handle.borrow(), none), HostCallError::NoSpace);
    assert_error!(
        attempt.context.make_symlink(handle.borrow(), b"x".to_vec(), none),
        HostCallError::NoSpace
    );
    assert_eq!(attempt.names("/small"), ["f", "g"]);
    assert_eq!(std::fs::read(attempt.host("/small/f")).unwrap(), b"old");
    drop(mount);
}

#[test]
#[ignore = "needs root"]
fn read_only_mount_rejects_changes() {
    let mut attempt = TestAttempt::new();
    attempt.write("/ro/f", b"old");
    let directory = attempt.host("/ro");
    let mount = TestMount::new(&["--bind", directory.to_str().unwrap()], &directory);
    crate::shared::testing::run("mount", &["-o", "remount,bind,ro", directory.to_str().unwrap()]);
    let handle = attempt.open("/ro/f").unwrap();
    assert_eq!(attempt.digest(handle).unwrap().unwrap().size, 3);
    assert_error!(attempt.stage(handle, b"new"), HostCallError::PermissionDenied(_));
    assert_error!(
        attempt.context.remove(handle.borrow(), false),
        HostCallError::PermissionDenied(_)
    );
    let none = attributes(None, None, None);
    assert_error!(
        attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0))),
        HostCallError::PermissionDenied(_)
    );
    assert_error!(
        attempt.context.make_symlink(handle.borrow(), b"x".to_vec(), none),
        HostCallError::PermissionDenied(_)
    );
    let new = attempt.observed("/ro/new");
    assert_error!(
        attempt.context.make_directory(new.borrow(), none),
        HostCallError::PermissionDenied(_)
    );
    drop(mount);
    assert_eq!(attempt.names("/ro"), ["f"]);
}

#[test]
#[ignore = "needs root"]
fn mounted_directory_keeps_its_content() {
    let mut attempt = TestAttempt::new();
    attempt.write("/d/kept", b"");
    let directory = attempt.host("/d");
    let mount = TestMount::new(&["--bind", directory.to_str().unwrap()], &directory);
    let handle = attempt.observed("/d");
    let result = attempt.context.remove(handle.borrow(), true);
    assert_eq!(
        refusal(&mut attempt, result),
        ("removing `/d`: it is a mount point".to_owned(), false)
    );
    assert_eq!(attempt.names("/d"), ["kept"]);
    drop(mount);
}

#[test]
#[ignore = "needs root"]
fn mounted_file_is_not_replaced() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    attempt.write("/source", b"mounted");
    let source = attempt.host("/source");
    let mount = TestMount::new(&["--bind", source.to_str().unwrap()], &attempt.host("/f"));
    let result = attempt.put("/f", b"new");
    assert_eq!(
        refusal(&mut attempt, result),
        ("renaming the staged file to `/f`: it is a mount point".to_owned(), false)
    );
    drop(mount);
    assert_eq!(attempt.names("/"), ["f", "source"]);
    assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"old");
}
