//! Tests symbolic links in parent directories. Only trusted links are followed, and they never
//! leave the root.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, lchown, symlink};

use host_base::error::HostCallError;

use crate::shared::testing::{TestAttempt, assert_error};

fn content_at(attempt: &mut TestAttempt, path: &str) -> Result<Vec<u8>, HostCallError> {
    let handle = attempt.open(path)?;
    crate::shared::bindings::runtime::host::files::HostObject::read(
        &mut attempt.context,
        handle.borrow(),
        0,
        100,
    )
}

#[test]
#[ignore = "needs root"]
fn trusted_links_are_followed() {
    let mut attempt = TestAttempt::new();
    attempt.write("/srv/real/deep/file", b"here");
    for (target, link) in [
        ("/srv/real", "/absolute"),
        ("srv/real", "/relative"),
        ("./srv//real/", "/untidy"),
        ("srv/real/deep/..", "/back"),
        ("../../../../srv/real", "/above"),
        ("/relative", "/chain"),
        ("chain/deep/../../real", "/through"),
    ] {
        symlink(target, attempt.host(link)).unwrap();
        assert_eq!(
            content_at(&mut attempt, &format!("{link}/deep/file")).unwrap(),
            b"here",
            "{link} -> {target}"
        );
    }
    attempt.put("/chain/new", b"x").unwrap();
    assert_eq!(std::fs::read(attempt.host("/srv/real/new")).unwrap(), b"x");
}

#[test]
#[ignore = "needs root"]
fn links_never_leave_the_root() {
    let mut attempt = TestAttempt::new();
    attempt.write("/etc/hostname", b"the node's own");
    symlink("/../../../../etc", attempt.host("/up")).unwrap();
    symlink("/etc", attempt.host("/absolute")).unwrap();
    assert_eq!(content_at(&mut attempt, "/up/hostname").unwrap(), b"the node's own");
    assert_eq!(content_at(&mut attempt, "/absolute/hostname").unwrap(), b"the node's own");
    // This path exists on the test machine, but not beneath the root.
    symlink("/usr/bin", attempt.host("/bin")).unwrap();
    let handle = attempt.open("/bin/env").unwrap();
    assert!(attempt.observe(handle).unwrap().is_none());
}

#[test]
#[ignore = "needs root"]
fn untrusted_links_are_not_followed() {
    let mut attempt = TestAttempt::new();
    attempt.write("/real/file", b"here");
    for mode in [0o777, 0o1777, 0o775, 0o757] {
        let directory = attempt.host(&format!("/open{mode:o}"));
        std::fs::create_dir(&directory).unwrap();
        symlink("/real", directory.join("link")).unwrap();
        std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(mode)).unwrap();
        assert_error!(
            content_at(&mut attempt, &format!("/open{mode:o}/link/file")),
            HostCallError::UnsafePath(_)
        );
        assert_error!(
            attempt.put(&format!("/open{mode:o}/link/new"), b""),
            HostCallError::UnsafePath(_)
        );
    }
    std::fs::create_dir(attempt.host("/home")).unwrap();
    symlink("/real", attempt.host("/home/link")).unwrap();
    chown(attempt.host("/home"), Some(1000), None).unwrap();
    assert_error!(content_at(&mut attempt, "/home/link/file"), HostCallError::UnsafePath(_));
    symlink("/real", attempt.host("/theirs")).unwrap();
    lchown(attempt.host("/theirs"), Some(1000), None).unwrap();
    assert_error!(content_at(&mut attempt, "/theirs/file"), HostCallError::UnsafePath(_));
    assert_eq!(attempt.names("/real"), ["file"]);
    // Others may be able to write to the directory itself. Only its links are untrusted.
    attempt.put("/open777/plain", b"x").unwrap();
}

#[test]
#[ignore = "needs root"]
fn link_at_path_is_not_followed() {
    let mut attempt = TestAttempt::new();
    attempt.write("/target", b"kept");
    symlink("/target", attempt.host("/link")).unwrap();
    assert_error!(content_at(&mut attempt, "/link"), HostCallError::WrongKind(_));
    let handle = attempt.open("/link").unwrap();
    let observed = attempt.digest(handle).unwrap().unwrap();
    assert_eq!(observed.target.as_deref(), Some(&b"/target"[..]));
    assert_eq!(observed.digest, None);
    attempt.put("/link", b"a file now").unwrap();
    assert_eq!(std::fs::read(attempt.host("/target")).unwrap(), b"kept");
    assert!(std::fs::symlink_metadata(attempt.host("/link")).unwrap().is_file());
}

#[test]
#[ignore = "needs root"]
fn circular_links_are_rejected() {
    let mut attempt = TestAttempt::new();
    symlink("/b", attempt.host("/a")).unwrap();
    symlink("/a", attempt.host("/b")).unwrap();
    symlink("grow/grow", attempt.host("/grow")).unwrap();
    for path in ["/a/x", "/grow/x"] {
        match content_at(&mut attempt, path) {
            Err(HostCallError::UnsafePath(text)) => {
                assert!(text.contains("40 symbolic links"), "{text}")
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
#[ignore = "needs root"]
fn dangling_links_count_as_missing() {
    let mut attempt = TestAttempt::new();
    attempt.write("/file", b"");
    symlink("/nowhere/at/all", attempt.host("/dangling")).unwrap();
    symlink("/file", attempt.host("/to-file")).unwrap();
    for path in ["/dangling/x", "/file/x", "/file/x/y", "/to-file/x", "/missing/x/y"] {
        let handle = attempt.open(path).unwrap();
        assert!(attempt.observe(handle).unwrap().is_none(), "{path}");
        crate::shared::bindings::runtime::host::files::HostObject::remove(
            &mut attempt.context,
            handle.borrow(),
            false,
        )
        .unwrap();
    }
    assert_error!(attempt.put("/dangling/x", b""), HostCallError::NotFound);
    match attempt.put("/to-file/x", b"") {
        Err(HostCallError::WrongKind(text)) => assert_eq!(text, "`/file` is not a directory"),
        other => panic!("{other:?}"),
    }
}

#[test]
#[ignore = "needs root"]
fn links_of_own_user_are_trusted() {
    let attempt = TestAttempt::new();
    attempt.write("/real/file", b"here");
    chown(attempt.directory.path(), Some(65534), Some(65534)).unwrap();
    symlink("/real", attempt.host("/link")).unwrap();
    lchown(attempt.host("/link"), Some(65534), None).unwrap();
    let root = attempt.directory.path().to_owned();
    let read = |uid: u32| {
        let root = root.clone();
        std::thread::spawn(move || {
            // Only this thread changes its user.
            let uid = rustix::fs::Uid::from_raw(uid);
            rustix::thread::set_thread_res_uid(uid, uid, uid).unwrap();
            let root = host_base::tree::Root::open(&root).unwrap();
            root.read_file(b"/link/file", 100)
        })
        .join()
        .unwrap()
    };
    assert_eq!(read(65534).unwrap().unwrap(), b"here");
    assert_error!(read(0), HostCallError::UnsafePath(_));
    assert_eq!(std::fs::metadata(attempt.host("/real")).unwrap().uid(), 0);
}
