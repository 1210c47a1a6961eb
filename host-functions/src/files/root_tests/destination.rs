//! Tests `object.destination`. It follows links by the same rules as in parent directories, and
//! reveals the result only with read access.

use std::os::unix::fs::{PermissionsExt as _, chown, lchown, symlink};

use host_access::{DenialRule, PathPattern, Permissions};
use host_base::error::HostCallError;

use crate::shared::bindings::runtime::host::files::HostObject as _;
use crate::shared::testing::{TestAttempt, all_permissions, assert_error, effect, stranger};

fn destination(attempt: &mut TestAttempt, path: &str) -> Result<String, HostCallError> {
    let handle = attempt.open(path)?;
    let led = attempt.context.destination(handle.borrow())?;
    Ok(String::from_utf8(led).unwrap())
}

#[test]
#[ignore = "needs root"]
fn destination_follows_links_to_end() {
    let mut attempt = TestAttempt::new();
    attempt.write("/srv/real/file", b"");
    for (target, link, leads_to) in [
        ("/srv/real/file", "/absolute", "/srv/real/file"),
        ("srv/real/../real/file", "/relative", "/srv/real/file"),
        ("absolute", "/chain", "/srv/real/file"),
        ("/srv/real", "/directory", "/srv/real"),
        ("directory/file", "/through", "/srv/real/file"),
        ("/nowhere/at/all", "/dangling", "/nowhere/at/all"),
        ("../../../../srv/real", "/above", "/srv/real"),
    ] {
        symlink(target, attempt.host(link)).unwrap();
        assert_eq!(destination(&mut attempt, link).unwrap(), leads_to, "{link} -> {target}");
    }
    assert_eq!(
        destination(&mut attempt, "/directory/file").unwrap(),
        "/srv/real/file",
        "no link at the path, one on the way"
    );
    assert_eq!(destination(&mut attempt, "/srv/none").unwrap(), "/srv/none");
    assert_error!(destination(&mut attempt, "/absolute/x"), HostCallError::WrongKind(_));
    symlink("/circle", attempt.host("/circle")).unwrap();
    assert_error!(destination(&mut attempt, "/circle"), HostCallError::UnsafePath(_));
}

#[test]
#[ignore = "needs root"]
fn destination_rejects_untrusted_links() {
    let mut attempt = TestAttempt::new();
    attempt.write("/real", b"");
    symlink("/real", attempt.host("/theirs")).unwrap();
    lchown(attempt.host("/theirs"), Some(1000), None).unwrap();
    assert_error!(destination(&mut attempt, "/theirs"), HostCallError::UnsafePath(_));
    for mode in [0o777, 0o1777, 0o775] {
        let directory = attempt.host(&format!("/open{mode:o}"));
        std::fs::create_dir(&directory).unwrap();
        symlink("/real", directory.join("link")).unwrap();
        std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(mode)).unwrap();
        assert_error!(
            destination(&mut attempt, &format!("/open{mode:o}/link")),
            HostCallError::UnsafePath(_)
        );
    }
    std::fs::create_dir(attempt.host("/home")).unwrap();
    symlink("/real", attempt.host("/home/link")).unwrap();
    chown(attempt.host("/home"), Some(1000), None).unwrap();
    assert_error!(destination(&mut attempt, "/home/link"), HostCallError::UnsafePath(_));
    // A trusted link that leads to an untrusted one.
    symlink("/theirs", attempt.host("/ours")).unwrap();
    assert_error!(destination(&mut attempt, "/ours"), HostCallError::UnsafePath(_));
}

#[test]
#[ignore = "needs root"]
fn destination_needs_read_grant() {
    let mut attempt = TestAttempt::with(stranger(|grant| {
        grant.files.read = vec![PathPattern::parse("/srv/app/**").unwrap()]
    }));
    attempt.write("/srv/app/inside", b"");
    attempt.write("/etc/shadow", b"");
    symlink("inside", attempt.host("/srv/app/in")).unwrap();
    assert_eq!(destination(&mut attempt, "/srv/app/in").unwrap(), "/srv/app/inside");
    for target in ["/etc/shadow", "../../etc/none", "/proc/self/mem", "/dev/null"] {
        let link = attempt.host("/srv/app/out");
        let _ = std::fs::remove_file(&link);
        symlink(target, &link).unwrap();
        assert_error!(destination(&mut attempt, "/srv/app/out"), HostCallError::Denied(_));
    }
}

#[test]
#[ignore = "needs root"]
fn destination_grants_no_access() {
    let permissions = Permissions {
        effects: vec![effect("/link", &["read", "write"])],
        ..all_permissions("file.a")
    };
    let mut attempt = TestAttempt::with(permissions);
    attempt.write("/real", b"kept");
    symlink("/real", attempt.host("/link")).unwrap();
    assert_eq!(destination(&mut attempt, "/link").unwrap(), "/real");
    match attempt.open("/real") {
        Err(HostCallError::Denied(denial)) => {
            assert!(matches!(denial.rule, DenialRule::Effects { .. }))
        }
        _ => panic!("it was opened"),
    }
    assert!(!attempt.context.may_have_changed());
}

#[test]
#[ignore = "needs root"]
fn commit_detects_link_at_target() {
    let mut attempt = TestAttempt::new();
    attempt.write("/real", b"old");
    attempt.write("/other", b"kept");
    let handle = attempt.observed("/real");
    let staged = attempt.stage(handle, b"new").unwrap();
    std::fs::remove_file(attempt.host("/real")).unwrap();
    symlink("/other", attempt.host("/real")).unwrap();
    assert_error!(attempt.commit(staged), HostCallError::Changed(_));
    attempt.drop_staged(staged);
    assert_eq!(std::fs::read(attempt.host("/other")).unwrap(), b"kept");
    assert!(attempt.host("/real").is_symlink());
}
