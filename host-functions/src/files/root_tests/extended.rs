//! Tests that a new file inherits the extended attributes of the file that it replaces. The file
//! system of the temporary directory must support them.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use host_access::{Grant, Permissions};
use host_base::error::HostCallError;
use rustix::fs::XattrFlags;
use rustix::io::Errno;

use crate::shared::bindings::runtime::host::files::{HostObject as _, Obstacles};
use crate::shared::testing::{TestAssets, TestAttempt, all_permissions, assert_error, attempt_on};

const ACCESS_LIST: &str = "system.posix_acl_access";

/// Returns an access list that also lets the user 1000 read. `mask` limits that user and the
/// group.
fn access_list(mask: u16) -> Vec<u8> {
    let entry = |tag: u16, permissions: u16, id: u32| {
        [&tag.to_le_bytes()[..], &permissions.to_le_bytes(), &id.to_le_bytes()].concat()
    };
    let nobody = u32::MAX;
    let entries = [
        entry(1, 6, nobody),
        entry(2, 4, 1000),
        entry(4, 4, nobody),
        entry(0x10, mask, nobody),
        entry(0x20, 0, nobody),
    ];
    [&2_u32.to_le_bytes()[..], &entries.concat()].concat()
}

fn set(attempt: &TestAttempt, path: &str, name: &str, value: &[u8]) {
    rustix::fs::setxattr(attempt.host(path), name, value, XattrFlags::empty()).unwrap_or_else(|errno| {
        panic!("these tests need root, and a temporary directory whose file system has `{name}`: {errno}")
    });
}

fn get(attempt: &TestAttempt, path: &str, name: &str) -> Option<Vec<u8>> {
    let mut value = vec![0; 1024];
    match rustix::fs::getxattr(attempt.host(path), name, value.as_mut_slice()) {
        Ok(length) => {
            value.truncate(length);
            Some(value)
        }
        Err(Errno::NODATA) => None,
        Err(errno) => panic!("{name}: {errno}"),
    }
}

fn mode(attempt: &TestAttempt, path: &str) -> u32 {
    std::fs::metadata(attempt.host(path)).unwrap().permissions().mode() & 0o7777
}

#[test]
#[ignore = "needs root"]
fn new_file_inherits_extended_attributes() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    set(&attempt, "/f", "user.note", b"mine");
    set(&attempt, "/f", ACCESS_LIST, &access_list(4));
    attempt.put("/f", b"new").unwrap();
    assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"new");
    assert_eq!(get(&attempt, "/f", "user.note").as_deref(), Some(&b"mine"[..]));
    assert_eq!(get(&attempt, "/f", ACCESS_LIST), Some(access_list(4)));
    assert_eq!(mode(&attempt, "/f"), 0o640, "the mask stands in the group's bits");
}

/// Without SELinux, a label is an ordinary value, so this only shows that it is copied. With
/// SELinux, the node's policy may refuse to set it.
#[test]
#[ignore = "needs root"]
fn security_label_is_copied() {
    let label = b"system_u:object_r:etc_t:s0\0";
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    set(&attempt, "/f", "security.selinux", label);
    attempt.put("/f", b"new").unwrap();
    assert_eq!(get(&attempt, "/f", "security.selinux").as_deref(), Some(&label[..]));
}

#[test]
#[ignore = "needs root"]
fn explicit_mode_sets_access_mask() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    set(&attempt, "/f", ACCESS_LIST, &access_list(4));
    let handle = attempt.observed("/f");
    let desired = crate::shared::testing::attributes(None, None, Some(0o600));
    let staged = attempt
        .stage_with(
            handle,
            crate::shared::bindings::runtime::host::files::Content::Inline(b"new".to_vec()),
            desired,
        )
        .unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!(get(&attempt, "/f", ACCESS_LIST), Some(access_list(0)));
}

#[test]
#[ignore = "needs root"]
fn replaced_file_ignores_default_access_list() {
    let mut attempt = TestAttempt::new();
    attempt.write("/d/f", b"old");
    set(&attempt, "/d", "system.posix_acl_default", &access_list(4));
    attempt.put("/d/f", b"new").unwrap();
    assert_eq!(get(&attempt, "/d/f", ACCESS_LIST), None);
    attempt.put("/d/fresh", b"new").unwrap();
    assert!(
        get(&attempt, "/d/fresh", ACCESS_LIST).is_some(),
        "a new file is what the directory makes it"
    );
}

/// `cap_net_raw` for everyone who runs the file, in the kernel's format.
const NET_RAW_CAPABILITY: [u8; 20] =
    [1, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

#[test]
#[ignore = "needs root"]
fn replaced_file_keeps_capabilities() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    set(&attempt, "/f", "security.capability", &NET_RAW_CAPABILITY);
    attempt.put("/f", b"new").unwrap();
    assert_eq!(
        get(&attempt, "/f", "security.capability").as_deref(),
        Some(&NET_RAW_CAPABILITY[..])
    );

    let all = all_permissions("file.a");
    let mut grant = Grant::clone(&all.grant);
    grant.files.setuid = false;
    let mut stranger = TestAttempt::with(Permissions { grant: Arc::new(grant), ..all });
    stranger.write("/f", b"old");
    set(&stranger, "/f", "security.capability", &NET_RAW_CAPABILITY);
    assert_error!(stranger.put("/f", b"new"), HostCallError::Denied(_));
    assert_eq!(std::fs::read(stranger.host("/f")).unwrap(), b"old");
}

#[test]
#[ignore = "needs root"]
fn only_new_owner_clears_capabilities() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"x");
    set(&attempt, "/f", "security.capability", &NET_RAW_CAPABILITY);
    let handle = attempt.observed("/f");
    attempt.write_in_place(handle, b"new").unwrap();
    attempt
        .context
        .set_attributes(
            handle.borrow(),
            crate::shared::testing::attributes(None, None, Some(0o750)),
        )
        .unwrap();
    assert_eq!(
        get(&attempt, "/f", "security.capability").as_deref(),
        Some(&NET_RAW_CAPABILITY[..])
    );
    for desired in [
        crate::shared::testing::attributes(None, Some(7), None),
        crate::shared::testing::attributes(Some(12), None, Some(0o750)),
    ] {
        set(&attempt, "/f", "security.capability", &NET_RAW_CAPABILITY);
        attempt.observe(handle).unwrap();
        attempt.context.set_attributes(handle.borrow(), desired).unwrap();
        assert_eq!(get(&attempt, "/f", "security.capability"), None);
    }
}

/// Runs without the right to set capabilities, as in some containers.
#[test]
#[ignore = "needs root"]
fn observation_reports_capability_loss() {
    std::thread::spawn(|| {
        let before = TestAttempt::new();
        before.write("/f", b"x");
        before.write("/plain", b"x");
        set(&before, "/f", "security.capability", &NET_RAW_CAPABILITY);
        let mut sets = rustix::thread::capabilities(None).unwrap();
        sets.effective.remove(rustix::thread::CapabilitySet::SETFCAP);
        rustix::thread::set_capabilities(None, sets).unwrap();
        let node = Arc::new(crate::Node::open(before.directory.path(), &[]).unwrap());
        let context = attempt_on(
            node,
            all_permissions("file.a"),
            Arc::new(TestAssets::default()),
            before.gate.clone(),
        );
        let mut attempt =
            TestAttempt { context, gate: before.gate.clone(), directory: before.directory };
        let obstacles = |attempt: &mut TestAttempt, path: &str| {
            let handle = attempt.open(path).unwrap();
            attempt.observe(handle).unwrap().unwrap().obstacles
        };
        assert_eq!(obstacles(&mut attempt, "/plain"), Obstacles::empty());
        assert_eq!(obstacles(&mut attempt, "/f"), Obstacles::LOSES_CAPABILITIES);
        let handle = attempt.observed("/f");
        attempt
            .context
            .set_attributes(
                handle.borrow(),
                crate::shared::testing::attributes(None, Some(7), None),
            )
            .unwrap();
        assert_eq!(get(&attempt, "/f", "security.capability"), None);
    })
    .join()
    .unwrap();
}
