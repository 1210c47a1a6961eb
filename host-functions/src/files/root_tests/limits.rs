//! Tests limits: the longest names and paths, names that are not text, and files larger than 4
//! GiB.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::time::{Duration, Instant};

use host_access::{MAX_NAME, MAX_PATH_BYTES, Permissions};
use host_base::error::HostCallError;
use rustix::fs::{Mode, OFlags, mkdirat, openat};

use crate::shared::bindings::runtime::host::files::HostObject as _;
use crate::shared::testing::{
    TestAttempt, all_permissions, assert_error, attributes, digest_of, effect,
};

#[test]
#[ignore = "needs root"]
fn longest_file_name_is_supported() {
    let mut attempt = TestAttempt::new();
    let name = "n".repeat(MAX_NAME);
    let path = format!("/{name}");
    attempt.put(&path, b"old").unwrap();
    attempt.put(&path, b"new").unwrap();
    let handle = attempt.observed(&path);
    attempt
        .context
        .make_symlink(handle.borrow(), vec![b'x'; MAX_PATH_BYTES - 1], attributes(None, None, None))
        .unwrap();
    assert_eq!(attempt.names("/"), [name]);
    assert_eq!(
        attempt.observe(handle).unwrap().unwrap().target.map(|target| target.len()),
        Some(MAX_PATH_BYTES - 1)
    );
    attempt.context.remove(handle.borrow(), false).unwrap();
    attempt.context.make_directory(handle.borrow(), attributes(None, None, None)).unwrap();
    assert_error!(
        attempt.open(&format!("/{}", "n".repeat(MAX_NAME + 1))).map(|_| ()),
        HostCallError::UnsafePath(_)
    );
}

#[test]
#[ignore = "needs root"]
fn backup_name_must_fit_limit() {
    let path = format!("/{}", "n".repeat(MAX_NAME - 3));
    let names = (0..=1).map(|number| effect(&format!("{path}.~{number}~"), &["write"]));
    let effects = [effect(&path, &["read", "write"])].into_iter().chain(names).collect();
    let mut attempt = TestAttempt::with(Permissions { effects, ..all_permissions("file.n") });
    attempt.write(&path, b"old");
    let handle = attempt.observed(&path);
    let staged = attempt.stage(handle, b"new").unwrap();
    let result = crate::shared::bindings::runtime::unstable::backups::Host::commit_keeping(
        &mut attempt.context,
        staged.borrow(),
    );
    assert_error!(result, HostCallError::UnsafePath(_));
    attempt.drop_staged(staged);
    assert_eq!(std::fs::read(attempt.host(&path)).unwrap(), b"old");
    assert_eq!(attempt.names("/").len(), 1);
}

/// Uses the longest path that a guest may name. No single system call accepts it together with the
/// directory of this test.
#[test]
#[ignore = "needs root"]
fn longest_path_is_supported() {
    let mut attempt = TestAttempt::new();
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut directory = rustix::fs::open(attempt.directory.path(), flags, Mode::empty()).unwrap();
    let mut path = String::new();
    let name = "d".repeat(MAX_NAME - 1);
    for _ in 0..MAX_PATH_BYTES / (MAX_NAME + 1) {
        mkdirat(&directory, &name, Mode::RWXU).unwrap();
        directory = openat(&directory, &name, flags, Mode::empty()).unwrap();
        path = format!("{path}/{name}");
    }
    let last = "f".repeat(MAX_PATH_BYTES - 1 - path.len());
    path = format!("{path}/{last}");
    assert_eq!(path.len(), MAX_PATH_BYTES);
    for content in [&b"old"[..], b"new"] {
        attempt.put(&path, content).unwrap();
        let handle = attempt.open(&path).unwrap();
        assert_eq!(
            attempt.digest(handle).unwrap().unwrap().digest,
            Some(digest_of(content).to_string())
        );
    }
    let file = openat(&directory, &last, OFlags::RDONLY, Mode::empty()).unwrap();
    assert_eq!(rustix::fs::fstat(&file).unwrap().st_size, 3);
    assert_error!(
        attempt.open(&format!("/{}", "d/".repeat(MAX_PATH_BYTES))).map(|_| ()),
        HostCallError::TooLarge(_)
    );
}

/// No manifest can name such files, but a directory to remove may contain them, and a link may
/// lead to them.
#[test]
#[ignore = "needs root"]
fn non_utf8_names_are_supported() {
    let mut attempt = TestAttempt::new();
    let name = OsStr::from_bytes(b"caf\xe9\n\x1b[0m");
    let tree = attempt.host("/d");
    std::fs::create_dir_all(tree.join(name)).unwrap();
    std::fs::write(tree.join(name).join(name), b"x").unwrap();
    std::os::unix::fs::symlink(name, attempt.host("/link")).unwrap();
    let link = attempt.open("/link").unwrap();
    assert_eq!(attempt.observe(link).unwrap().unwrap().target, Some(name.as_bytes().to_vec()));
    let led = attempt.context.destination(link.borrow()).unwrap();
    assert_eq!(led, [b"/", name.as_bytes()].concat());
    let there = attempt.context.open(led).unwrap().rep();
    let there = || wasmtime::component::Resource::new_borrow(there);
    let nothing = attempt
        .context
        .observe(there(), crate::shared::bindings::runtime::host::files::Detail::empty());
    assert!(nothing.unwrap().is_none());
    attempt.context.make_directory(there(), attributes(None, None, None)).unwrap();
    let handle = attempt.observed("/d");
    attempt.context.remove(handle.borrow(), true).unwrap();
    let left: Vec<_> = std::fs::read_dir(attempt.directory.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(left.len(), 2);
    assert!(left.iter().any(|left| left == name) && left.iter().any(|left| left == "link"));
}

/// Digest of 4 GiB of zeros followed by `end`.
const SPARSE_FILE_DIGEST: &str =
    "sha256:318e01702cd7413290bc5004d33f5a0bc296ca51e70ed23a0c41922589640900";

#[test]
#[ignore = "needs root"]
fn files_over_4_gib_are_supported() {
    let mut attempt = TestAttempt::new();
    attempt.context.set_deadline(Instant::now() + Duration::from_secs(600));
    let file = std::fs::File::create(attempt.host("/f")).unwrap();
    // A sparse file takes no disk space.
    file.write_at(b"end", 4 << 30).unwrap();
    assert!(file.metadata().unwrap().blocks() < 1_000);
    let handle = attempt.open("/f").unwrap();
    let observed = attempt.digest(handle).unwrap().unwrap();
    assert_eq!(
        (observed.size, observed.digest.as_deref()),
        ((4 << 30) + 3, Some(SPARSE_FILE_DIGEST))
    );
    assert_eq!(attempt.context.read(handle.borrow(), (4 << 30) - 1, 100).unwrap(), b"\0end");
    let staged = attempt.stage(handle, b"small").unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"small");
    assert_eq!(file.metadata().unwrap().nlink(), 0, "the old one is gone with its last handle");
}

#[test]
#[ignore = "needs root"]
fn holes_are_read_as_zeros() {
    let mut attempt = TestAttempt::new();
    let bytes = [vec![0; 1 << 20], b"end".to_vec()].concat();
    let sparse = std::fs::File::create(attempt.host("/f")).unwrap();
    sparse.write_at(b"end", 1 << 20).unwrap();
    let handle = attempt.open("/f").unwrap();
    assert_eq!(
        attempt.digest(handle).unwrap().unwrap().digest,
        Some(digest_of(&bytes).to_string())
    );
    let room =
        |attempt: &TestAttempt| std::fs::metadata(attempt.host("/f")).unwrap().blocks() * 512;
    assert!(room(&attempt) < 1 << 20);
    attempt.put("/f", &bytes[..1 << 20]).unwrap();
    assert!(room(&attempt) >= 1 << 20, "what is written is written in full");
}
