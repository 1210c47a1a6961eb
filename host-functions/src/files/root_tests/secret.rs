//! Tests content from sensitive values. The host writes it, and the guest learns only whether the
//! file contains it.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use host_access::{Permissions, Sensitivity};
use host_base::error::HostCallError;
use host_base::files::resolved_path::ResolvedPath;

use crate::shared::bindings::runtime::host::files::{Content, HostObject as _};
use crate::shared::testing::{TestAttempt, all_permissions, assert_error, attributes, digest_of};

const NAME: &str = "secret:file.a/content";

/// Value that the test kit returns for this slot.
const VALUE: &[u8] = b"FILE.A/CONTENT";

fn permissions() -> Permissions {
    let mut permissions = all_permissions("file.a");
    permissions.assets.insert(NAME.parse().unwrap(), Sensitivity::Sensitive);
    permissions
}

fn mode(attempt: &TestAttempt, path: &str) -> u32 {
    std::fs::metadata(attempt.host(path)).unwrap().permissions().mode() & 0o7777
}

#[test]
#[ignore = "needs root"]
fn secret_file_is_private_and_hidden() {
    let mut attempt = TestAttempt::with_assets(permissions(), &[b"plain"]);
    let handle = attempt.observed("/f");
    let staged = attempt
        .stage_with(handle, Content::Asset(NAME.into()), attributes(None, None, None))
        .unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), VALUE);
    assert_eq!(mode(&attempt, "/f"), 0o600, "nothing says otherwise");
    let observed = attempt.digest(handle).unwrap().unwrap();
    assert_eq!((observed.digest.as_deref(), observed.size), (Some(NAME), 0));
    assert_error!(attempt.context.read(handle.borrow(), 0, 100), HostCallError::Denied(_));
    attempt.write("/f", b"anything");
    assert_eq!(
        attempt.digest(handle).unwrap().unwrap().digest.as_deref(),
        None,
        "no digest of what may be a secret"
    );
    attempt.write("/f", b"plain");
    let digest = digest_of(b"plain").to_string();
    assert_eq!(
        attempt.digest(handle).unwrap().unwrap().digest,
        Some(digest),
        "its own plain asset is no secret"
    );
}

#[test]
#[ignore = "needs root"]
fn explicit_mode_applies_to_secret() {
    let mut attempt = TestAttempt::with(permissions());
    let handle = attempt.observed("/f");
    let staged = attempt
        .stage_with(handle, Content::Asset(NAME.into()), attributes(None, None, Some(0o640)))
        .unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!(mode(&attempt, "/f"), 0o640);
    let staged = attempt
        .stage_with(handle, Content::Asset(NAME.into()), attributes(None, None, None))
        .unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!(mode(&attempt, "/f"), 0o640);
}

#[test]
#[ignore = "needs root"]
fn secret_of_earlier_run_stays_hidden() {
    let mut attempt = TestAttempt::with_assets(all_permissions("file.a"), &[b"plain"]);
    attempt.mark_secret("/f");
    attempt.write("/f", b"hunter2");
    let handle = attempt.observed("/f");
    let observed = attempt.digest(handle).unwrap().unwrap();
    assert_eq!((observed.digest.as_deref(), observed.size), (None, 0));
    assert_error!(attempt.context.read(handle.borrow(), 0, 100), HostCallError::Denied(_));
}

#[test]
#[ignore = "needs root"]
fn mark_holds_under_other_names() {
    let mut attempt = TestAttempt::new();
    attempt.mark_secret("/srv/f");
    for path in ["/srv/f", "/srv/.runtime-1", "/etc/f"] {
        attempt.write(path, b"hunter2");
    }
    std::fs::hard_link(attempt.host("/srv/f"), attempt.host("/etc/link")).unwrap();
    std::os::unix::fs::symlink("srv", attempt.host("/alias")).unwrap();
    for (path, is_readable) in
        [("/alias/f", false), ("/etc/link", false), ("/srv/.runtime-1", false), ("/etc/f", true)]
    {
        let handle = attempt.observed(path);
        assert_eq!(attempt.context.read(handle.borrow(), 0, 100).is_ok(), is_readable, "{path}");
    }
}

#[test]
#[ignore = "needs root"]
fn rename_hides_no_moved_secret() {
    let mut attempt = TestAttempt::with(permissions());
    attempt.write("/srv/plain", b"");
    let handle = attempt.observed("/srv/f");
    let content = Content::Asset(NAME.into());
    let staged = attempt.stage_with(handle, content, attributes(None, None, None)).unwrap();
    attempt.commit(staged).unwrap();
    std::os::unix::fs::symlink("srv", attempt.host("/alias")).unwrap();

    let stat = rustix::fs::stat(attempt.host("/srv/f")).unwrap();
    let node = attempt.context.node();
    let is_moved = |name: &str, found_at: &str| {
        let resolved = ResolvedPath {
            parent: Arc::new(std::fs::File::open(attempt.host("/srv")).unwrap().into()),
            name: name.into(),
            display_path: found_at.to_owned(),
        };
        node.secret_files().moved_secret_mode(node.root(), &resolved, &stat).is_some()
    };

    assert!(!is_moved("f", "/srv/f"));
    assert!(!is_moved("f", "/alias/f"));
    assert!(is_moved("f", "/data/f"), "its directory has got the old name back");
    assert!(is_moved("plain", "/srv/plain"), "another file has taken its new name");
}

#[test]
#[ignore = "needs root"]
fn only_plain_content_removes_mark() {
    for (reads_first, is_marked) in [(true, true), (false, false)] {
        let mut attempt = TestAttempt::with(Permissions {
            reads_secret_files: true,
            ..all_permissions("line.a")
        });
        attempt.mark_secret("/f");
        attempt.write("/f", b"hunter2");
        let handle = attempt.observed("/f");
        if reads_first {
            attempt.context.read(handle.borrow(), 0, 100).unwrap();
        }
        let staged = attempt
            .stage_with(handle, Content::Inline(b"new".to_vec()), attributes(None, None, None))
            .unwrap();
        attempt.commit(staged).unwrap();
        let node = attempt.context.node();
        assert_eq!(node.secret_files().existing(node.root()).len(), usize::from(is_marked));
    }
}

#[test]
#[ignore = "needs root"]
fn foreign_secret_is_denied() {
    let mut attempt = TestAttempt::with(permissions());
    let handle = attempt.observed("/f");
    for other in ["secret:file.b/content", "secret:file.a/content#0"] {
        let staged =
            attempt.stage_with(handle, Content::Asset(other.into()), attributes(None, None, None));
        assert_error!(staged, HostCallError::Denied(_));
    }
    let records = attempt.context.node().audit().records();
    assert!(!format!("{records:?}").contains("FILE.A/CONTENT"));
}
