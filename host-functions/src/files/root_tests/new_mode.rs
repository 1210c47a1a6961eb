//! Tests the default attributes of new objects. The file system of the temporary directory must
//! support access lists.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::process::Command;

use crate::shared::bindings::runtime::host::files::HostObject as _;
use crate::shared::testing::{TestAttempt, attributes};

/// Returns an access list in the kernel's format. Each entry has a tag, permissions, and the id of
/// a named user or group.
fn access_list(entries: &[(u16, u16, u32)]) -> Vec<u8> {
    let entries = entries.iter().flat_map(|(tag, bits, id)| {
        [&tag.to_le_bytes()[..], &bits.to_le_bytes(), &id.to_le_bytes()].concat()
    });
    2_u32.to_le_bytes().into_iter().chain(entries).collect()
}

/// Returns the group, mode and access list of the object at `path`.
fn rights(attempt: &TestAttempt, path: &str) -> (u32, u32, Option<Vec<u8>>) {
    let metadata = std::fs::metadata(attempt.host(path)).unwrap();
    let mut list = vec![0; 1024];
    let length =
        rustix::fs::getxattr(attempt.host(path), "system.posix_acl_access", list.as_mut_slice());
    let list = length.ok().map(|length| list[..length].to_vec());
    (metadata.gid(), metadata.permissions().mode() & 0o7777, list)
}

#[test]
#[ignore = "needs root"]
fn new_object_inherits_from_directory() {
    const NOBODY: u32 = u32::MAX;
    let plain = access_list(&[(1, 7, NOBODY), (4, 5, NOBODY), (0x20, 0, NOBODY)]);
    let extended = access_list(&[
        (1, 7, NOBODY),
        (2, 7, 1000),
        (4, 5, NOBODY),
        (0x10, 7, NOBODY),
        (0x20, 1, NOBODY),
    ]);
    for (mode, list) in
        [(0o755, None), (0o2775, None), (0o2775, Some(&plain)), (0o755, Some(&extended))]
    {
        let mut attempt = TestAttempt::new();
        let directory = attempt.host("/d");
        std::fs::create_dir(&directory).unwrap();
        chown(&directory, None, Some(34)).unwrap();
        std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(mode)).unwrap();
        if let Some(list) = list {
            rustix::fs::setxattr(
                &directory,
                "system.posix_acl_default",
                list,
                rustix::fs::XattrFlags::empty(),
            )
            .unwrap();
        }
        let status = Command::new("/bin/sh")
            .args(["-ec", "umask 022; mkdir d; : > f"])
            .current_dir(&directory)
            .status()
            .unwrap();
        assert!(status.success());
        attempt.put("/d/our_f", b"x").unwrap();
        let handle = attempt.observed("/d/our_d");
        attempt.context.make_directory(handle.borrow(), attributes(None, None, None)).unwrap();
        for (ours, theirs) in [("/d/our_f", "/d/f"), ("/d/our_d", "/d/d")] {
            assert_eq!(
                rights(&attempt, ours),
                rights(&attempt, theirs),
                "{ours} in a directory of {mode:o} with {list:?}"
            );
        }
    }
}
