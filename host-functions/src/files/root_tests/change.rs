//! Tests changes: new files, attributes, directories, links, and interference by other processes.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::sync::atomic::Ordering;

use host_access::DenialRule;
use host_base::error::HostCallError;

use crate::shared::bindings::runtime::host::files::{Content, HostObject as _};
use crate::shared::bindings::runtime::unstable::permissions;
use crate::shared::testing::{
    STAGING, TestAttempt, TestMount, all_permissions, assert_error, attributes, digest_of, run,
    stranger,
};

fn mode(attempt: &TestAttempt, path: &str) -> u32 {
    std::fs::symlink_metadata(attempt.host(path)).unwrap().permissions().mode() & 0o7777
}

fn owner(attempt: &TestAttempt, path: &str) -> (u32, u32) {
    let metadata = std::fs::symlink_metadata(attempt.host(path)).unwrap();
    (metadata.uid(), metadata.gid())
}

#[test]
#[ignore = "needs root"]
fn new_file_is_staged_before_commit() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/motd");
    let staged = attempt
        .stage_with(
            handle,
            Content::Inline(b"hello".to_vec()),
            attributes(Some(12), Some(34), Some(0o4711)),
        )
        .unwrap();
    assert_eq!(attempt.names("/"), [STAGING]);
    assert_eq!((mode(&attempt, STAGING), owner(&attempt, STAGING)), (0o4711, (12, 34)));
    attempt.commit(staged).unwrap();
    assert_eq!(attempt.names("/"), ["motd"]);
    assert_eq!(std::fs::read(attempt.host("/motd")).unwrap(), b"hello");
    assert_error!(attempt.commit(staged), HostCallError::InvalidArgument(_));
    attempt.drop_staged(staged);
    assert_eq!(attempt.names("/"), ["motd"], "dropping a committed file removes nothing");
}

#[test]
#[ignore = "needs root"]
fn new_objects_ignore_umask() {
    let mut attempt = TestAttempt::new();
    attempt.put("/f", b"").unwrap();
    let handle = attempt.open("/d").unwrap();
    attempt.context.make_directory(handle.borrow(), attributes(None, None, None)).unwrap();
    assert_eq!((mode(&attempt, "/f"), mode(&attempt, "/d")), (0o644, 0o755));
}

#[test]
#[ignore = "needs root"]
fn replaced_file_keeps_unset_attributes() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    chown(attempt.host("/f"), Some(12), Some(34)).unwrap();
    std::fs::set_permissions(attempt.host("/f"), std::fs::Permissions::from_mode(0o2750)).unwrap();
    attempt.put("/f", b"new").unwrap();
    assert_eq!((mode(&attempt, "/f"), owner(&attempt, "/f")), (0o2750, (12, 34)));
    let handle = attempt.observed("/f");
    let staged = attempt
        .stage_with(handle, Content::Inline(b"x".to_vec()), attributes(None, Some(56), None))
        .unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!((mode(&attempt, "/f"), owner(&attempt, "/f")), (0o750, (12, 56)));
    assert_eq!(attempt.names("/"), ["f"]);
}

#[test]
#[ignore = "needs root"]
fn handle_tracks_its_own_changes() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/f");
    for content in [b"1", b"2"] {
        let staged = attempt.stage(handle, content).unwrap();
        attempt.commit(staged).unwrap();
        attempt
            .context
            .set_attributes(handle.borrow(), attributes(None, None, Some(0o600)))
            .unwrap();
    }
    attempt
        .context
        .make_symlink(handle.borrow(), b"/elsewhere".to_vec(), attributes(None, None, None))
        .unwrap();
    attempt.context.remove(handle.borrow(), false).unwrap();
    attempt.context.make_directory(handle.borrow(), attributes(None, None, None)).unwrap();
    attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o700))).unwrap();
    attempt.context.remove(handle.borrow(), false).unwrap();
    assert!(attempt.names("/").is_empty());
}

#[test]
#[ignore = "needs root"]
fn assets_are_streamed_and_checked() {
    let large = vec![b'x'; 1 << 20];
    let mut attempt = TestAttempt::with_assets(all_permissions("file.a"), &[&large]);
    let handle = attempt.observed("/f");
    let digest = digest_of(&large).to_string();
    let staged = attempt
        .stage_with(handle, Content::Asset(digest.clone()), attributes(None, None, None))
        .unwrap();
    attempt.commit(staged).unwrap();
    assert_eq!(attempt.digest(handle).unwrap().unwrap().digest, Some(digest));
    for bad in ["", "sha256:00", "x"] {
        assert_error!(
            attempt.stage_with(handle, Content::Asset(bad.into()), attributes(None, None, None)),
            HostCallError::InvalidArgument(_)
        );
    }
    let other = digest_of(b"another's").to_string();
    assert_error!(
        attempt.stage_with(handle, Content::Asset(other), attributes(None, None, None)),
        HostCallError::Denied(_)
    );
}

#[test]
#[ignore = "needs root"]
fn asset_with_wrong_digest_is_rejected() {
    use host_access::Sensitivity;

    use crate::shared::testing::{TestAssets, attempt_on};
    let attempt = TestAttempt::new();
    let promised = digest_of(b"promised");
    let mut permissions = all_permissions("file.a");
    permissions.assets.insert(host_access::AssetName::Plain(promised), Sensitivity::Plain);
    let assets = TestAssets([(promised, b"other".to_vec())].into());
    let node = attempt.context.node().clone();
    let context = attempt_on(node, permissions, std::sync::Arc::new(assets), attempt.gate.clone());
    let mut attempt =
        TestAttempt { context, gate: attempt.gate.clone(), directory: attempt.directory };
    let handle = attempt.observed("/f");
    let staged = attempt.stage_with(
        handle,
        Content::Asset(promised.to_string()),
        attributes(None, None, None),
    );
    match staged {
        Err(HostCallError::Other(text)) => assert!(text.contains("digest mismatch"), "{text}"),
        other => panic!("{:?}", other.map(|_| ())),
    }
    assert!(attempt.names("/").is_empty());
}

#[test]
#[ignore = "needs root"]
fn invalid_arguments_are_rejected() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/f");
    for bad in [
        attributes(None, None, Some(0o10000)),
        attributes(Some(u32::MAX), None, None),
        attributes(None, Some(u32::MAX), None),
    ] {
        assert_error!(
            attempt.context.make_directory(handle.borrow(), bad),
            HostCallError::InvalidArgument(_)
        );
        assert_error!(
            attempt.stage_with(handle, Content::Inline(vec![]), bad),
            HostCallError::InvalidArgument(_)
        );
    }
    assert_error!(
        attempt.stage(handle, &vec![0; super::super::MAX_INLINE_BYTES + 1]),
        HostCallError::TooLarge(_)
    );
    for (target, long) in
        [(b"".to_vec(), false), (b"a\0b".to_vec(), false), (vec![b'x'; 4096], true)]
    {
        let error = attempt
            .context
            .make_symlink(handle.borrow(), target, attributes(None, None, None))
            .unwrap_err();
        assert_eq!(matches!(error, HostCallError::TooLarge(_)), long);
        assert_eq!(matches!(error, HostCallError::InvalidArgument(_)), !long);
    }
    assert!(attempt.names("/").is_empty());
}

#[test]
#[ignore = "needs root"]
fn change_requires_observation() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"kept");
    let handle = attempt.open("/f").unwrap();
    assert_error!(attempt.stage(handle, b"x"), HostCallError::InvalidArgument(_));
    assert_error!(
        attempt.context.remove(handle.borrow(), false),
        HostCallError::InvalidArgument(_)
    );
    assert_error!(
        attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0))),
        HostCallError::InvalidArgument(_)
    );
    assert_error!(
        attempt.context.make_symlink(handle.borrow(), b"/x".to_vec(), attributes(None, None, None)),
        HostCallError::InvalidArgument(_)
    );
    assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"kept");
}

#[test]
#[ignore = "needs root"]
fn foreign_changes_are_not_overwritten() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    // Between observing and staging.
    let handle = attempt.observed("/f");
    attempt.write("/f", b"theirs");
    assert_error!(attempt.stage(handle, b"ours"), HostCallError::Changed(_));
    // Between staging and committing: changed in place, replaced, gone, and a directory.
    for change in ["write", "replace", "remove", "directory"] {
        attempt.write("/f", b"old");
        let handle = attempt.observed("/f");
        let staged = attempt.stage(handle, b"ours").unwrap();
        match change {
            "write" => attempt.write("/f", b"theirs"),
            "replace" => {
                attempt.write("/g", b"theirs");
                std::fs::rename(attempt.host("/g"), attempt.host("/f")).unwrap();
            }
            _ => std::fs::remove_file(attempt.host("/f")).unwrap(),
        }
        if change == "directory" {
            std::fs::create_dir(attempt.host("/f")).unwrap();
        }
        assert_error!(attempt.commit(staged), HostCallError::Changed(_));
        attempt.drop_staged(staged);
        match change {
            "remove" => assert!(attempt.names("/").is_empty()),
            "directory" => std::fs::remove_dir(attempt.host("/f")).unwrap(),
            _ => assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"theirs", "{change}"),
        }
    }
    // A new file where nothing was observed.
    let handle = attempt.observed("/new");
    let staged = attempt.stage(handle, b"ours").unwrap();
    attempt.write("/new", b"theirs");
    assert_error!(attempt.commit(staged), HostCallError::Changed(_));
    attempt.drop_staged(staged);
    assert_eq!(std::fs::read(attempt.host("/new")).unwrap(), b"theirs");
    assert_eq!(attempt.names("/"), ["new"]);
}

#[test]
#[ignore = "needs root"]
fn commit_detects_replaced_directory() {
    let mut attempt = TestAttempt::new();
    attempt.write("/d/f", b"old");
    let handle = attempt.observed("/d/f");
    let staged = attempt.stage(handle, b"ours").unwrap();
    std::fs::rename(attempt.host("/d"), attempt.host("/was-d")).unwrap();
    attempt.write("/d/f", b"theirs");
    assert_error!(attempt.commit(staged), HostCallError::Changed(_));
    attempt.drop_staged(staged);
    assert_eq!(attempt.names("/was-d"), ["f"], "what was staged in the old directory is gone");
    assert_eq!(std::fs::read(attempt.host("/d/f")).unwrap(), b"theirs");
}

#[test]
#[ignore = "needs root"]
fn attributes_apply_to_observed_object() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"x");
    let handle = attempt.observed("/f");
    attempt.write("/f", b"other content does not matter");
    attempt
        .context
        .set_attributes(handle.borrow(), attributes(Some(12), Some(34), Some(0o640)))
        .unwrap();
    assert_eq!((mode(&attempt, "/f"), owner(&attempt, "/f")), (0o640, (12, 34)));
    std::fs::remove_file(attempt.host("/f")).unwrap();
    assert_error!(
        attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0))),
        HostCallError::NotFound
    );
    std::fs::create_dir(attempt.host("/f")).unwrap();
    assert_error!(
        attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0))),
        HostCallError::Changed(_)
    );
    assert_eq!(mode(&attempt, "/f"), 0o755);
}

#[test]
#[ignore = "needs root"]
fn foreign_module_needs_setuid_to_change_such_program() {
    let mut attempt = TestAttempt::with(stranger(|grant| {
        grant.files.read = vec!["/srv/**".parse().unwrap()];
        grant.files.write = grant.files.read.clone();
    }));
    attempt.write("/srv/app/program", b"x");
    std::fs::set_permissions(
        attempt.host("/srv/app/program"),
        std::fs::Permissions::from_mode(0o4750),
    )
    .unwrap();
    let for_all = permissions::Permissions {
        owner: None,
        group: None,
        remove: 0,
        add: 0o005,
        add_execute: 0,
    };
    let result =
        permissions::Host::set_permissions(&mut attempt.context, "/srv/app".into(), for_all);
    assert!(matches!(result, Err(HostCallError::Denied(_))), "{result:?}");
    assert_eq!(mode(&attempt, "/srv/app/program"), 0o4750);
}

#[test]
#[ignore = "needs root"]
fn permissions_of_tree_skip_staged_file() {
    let mut attempt = TestAttempt::new();
    let [staged, other] = ["/srv/.runtime-other-resource", "/srv/other"];
    for path in [staged, other] {
        attempt.write(path, b"x");
        std::fs::set_permissions(attempt.host(path), std::fs::Permissions::from_mode(0o600))
            .unwrap();
    }
    let for_all = permissions::Permissions {
        owner: None,
        group: None,
        remove: 0,
        add: 0o006,
        add_execute: 0,
    };

    permissions::Host::set_permissions(&mut attempt.context, "/srv".into(), for_all).unwrap();

    assert_eq!((mode(&attempt, staged), mode(&attempt, other)), (0o600, 0o606));
}

#[test]
#[ignore = "needs root"]
fn new_owner_clears_set_id_bits() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"x");
    std::fs::set_permissions(attempt.host("/f"), std::fs::Permissions::from_mode(0o6755)).unwrap();
    let handle = attempt.observed("/f");
    attempt.context.set_attributes(handle.borrow(), attributes(Some(12), None, None)).unwrap();
    assert_eq!((mode(&attempt, "/f"), owner(&attempt, "/f")), (0o755, (12, 0)));
}

#[test]
#[ignore = "needs root"]
fn root_directory_cannot_be_replaced() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/");
    attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o711))).unwrap();
    assert_eq!(mode(&attempt, "/"), 0o711);
    assert_error!(
        attempt.context.make_directory(handle.borrow(), attributes(None, None, None)),
        HostCallError::AlreadyExists
    );
    // The root contains protected directories, so it must not be replaced.
    assert_error!(attempt.stage(handle, b""), HostCallError::Denied(_));
    assert_error!(
        attempt.context.make_symlink(handle.borrow(), b"x".to_vec(), attributes(None, None, None)),
        HostCallError::Denied(_)
    );
    assert_error!(attempt.context.remove(handle.borrow(), true), HostCallError::Denied(_));
}

#[test]
#[ignore = "needs root"]
fn make_directory_needs_existing_parent() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.open("/d").unwrap();
    attempt
        .context
        .make_directory(handle.borrow(), attributes(Some(12), Some(34), Some(0o1770)))
        .unwrap();
    assert_eq!((mode(&attempt, "/d"), owner(&attempt, "/d")), (0o1770, (12, 34)));
    assert_error!(attempt.stage(handle, b""), HostCallError::WrongKind(_));
    assert_error!(
        attempt.context.make_directory(handle.borrow(), attributes(None, None, None)),
        HostCallError::AlreadyExists
    );
    let deep = attempt.open("/x/y").unwrap();
    assert_error!(
        attempt.context.make_directory(deep.borrow(), attributes(None, None, None)),
        HostCallError::NotFound
    );
    symlink("/d", attempt.host("/link")).unwrap();
    let link = attempt.open("/link").unwrap();
    assert_error!(
        attempt.context.make_directory(link.borrow(), attributes(None, None, None)),
        HostCallError::AlreadyExists
    );
    assert_eq!(attempt.names("/"), ["d", "link"]);
}

#[test]
#[ignore = "needs root"]
fn symlink_replaces_links_and_files() {
    let mut attempt = TestAttempt::new();
    attempt.write("/file", b"x");
    std::fs::create_dir(attempt.host("/d")).unwrap();
    for path in ["/new", "/file"] {
        let handle = attempt.observed(path);
        attempt
            .context
            .make_symlink(
                handle.borrow(),
                b"a//../b".to_vec(),
                attributes(Some(12), None, Some(0o1)),
            )
            .unwrap();
        assert_eq!(
            std::fs::read_link(attempt.host(path)).unwrap().to_str(),
            Some("a//../b"),
            "kept as given"
        );
        assert_eq!(owner(&attempt, path), (12, 0));
    }
    let handle = attempt.observed("/new");
    attempt
        .context
        .make_symlink(handle.borrow(), b"other".to_vec(), attributes(None, Some(5), None))
        .unwrap();
    assert_eq!(std::fs::read_link(attempt.host("/new")).unwrap().to_str(), Some("other"));
    assert_eq!(owner(&attempt, "/new"), (12, 5), "a link that replaces a link keeps its owner");
    attempt
        .context
        .set_attributes(handle.borrow(), attributes(Some(7), None, Some(0o777)))
        .unwrap();
    assert_eq!(owner(&attempt, "/new"), (7, 5));
    let directory = attempt.observed("/d");
    assert_error!(
        attempt.context.make_symlink(
            directory.borrow(),
            b"x".to_vec(),
            attributes(None, None, None)
        ),
        HostCallError::WrongKind(_)
    );
    assert_eq!(attempt.names("/"), ["d", "file", "new"]);
}

#[test]
#[ignore = "needs root"]
fn change_needs_open_intent() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    let handle = attempt.observed("/f");
    let staged = attempt.stage(handle, b"new").unwrap();
    attempt.gate.0.store(false, Ordering::SeqCst);
    assert_error!(attempt.commit(staged), HostCallError::Denied(_));
    assert_error!(attempt.stage(handle, b"new"), HostCallError::Denied(_));
    assert_error!(attempt.context.remove(handle.borrow(), false), HostCallError::Denied(_));
    assert_eq!(std::fs::read(attempt.host("/f")).unwrap(), b"old");
    assert_eq!(attempt.context.denied_change().unwrap().call, "files.staged.commit");
}

#[test]
#[ignore = "needs root"]
fn allowed_change_sets_change_mark() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/proc-like");
    let protected = attempt.open("/proc/x");
    assert_error!(protected, HostCallError::Denied(_));
    attempt.gate.0.store(false, Ordering::SeqCst);
    assert_error!(attempt.stage(handle, b""), HostCallError::Denied(_));
    assert!(!attempt.context.may_have_changed());
    attempt.context.forget_denials();
    attempt.gate.0.store(true, Ordering::SeqCst);
    attempt.stage(handle, b"").unwrap();
    assert!(attempt.context.may_have_changed());
}

#[test]
#[ignore = "needs root"]
fn failed_removal_clears_change_mark() {
    let mut attempt = TestAttempt::new();
    std::fs::create_dir(attempt.host("/d")).unwrap();
    attempt.write("/d/kept", b"");
    let handle = attempt.observed("/d");
    assert_error!(attempt.context.remove(handle.borrow(), false), HostCallError::NotEmpty);
    assert!(!attempt.context.may_have_changed());
    let other = attempt.observed("/f");
    attempt.stage(other, b"").unwrap();
    assert_error!(attempt.context.remove(handle.borrow(), false), HostCallError::NotEmpty);
    assert!(attempt.context.may_have_changed(), "what was changed before stays noted");
}

#[test]
#[ignore = "needs root"]
fn system_error_clears_change_mark() {
    let mut attempt = TestAttempt::new();
    std::fs::create_dir(attempt.host("/d")).unwrap();
    let mount = TestMount::new(&["-t", "tmpfs", "tmpfs"], &attempt.host("/d"));
    attempt.write("/d/f", b"old");
    let (new, old) = (attempt.observed("/d/new"), attempt.observed("/d/f"));
    run("mount", &["-o", "remount,ro", attempt.host("/d").to_str().unwrap()]);
    let nothing = || attributes(None, None, None);
    assert!(attempt.stage(new, b"x").is_err() && attempt.stage(old, b"x").is_err());
    assert!(attempt.context.make_directory(new.borrow(), nothing()).is_err());
    assert!(attempt.context.make_symlink(new.borrow(), b"x".to_vec(), nothing()).is_err());
    assert!(
        attempt.context.set_attributes(old.borrow(), attributes(None, None, Some(0o600))).is_err()
    );
    assert!(
        !attempt.context.may_have_changed(),
        "so the operation is over, and nobody has to recover it"
    );
    drop(mount);
}

#[test]
#[ignore = "needs root"]
fn attempt_end_removes_staged_file() {
    let mut attempt = TestAttempt::new();
    attempt.write("/f", b"old");
    let handle = attempt.observed("/f");
    let staged = attempt.stage(handle, b"1").unwrap();
    assert_error!(attempt.stage(handle, b"2"), HostCallError::Busy(_));
    attempt.drop_staged(staged);
    assert_eq!(attempt.names("/"), ["f"]);
    attempt.stage(handle, b"3").unwrap();
    let TestAttempt { context, directory, .. } = attempt;
    drop(context);
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1, "dropped with its store");
}

#[test]
#[ignore = "needs root"]
fn foreign_staging_file_is_kept() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/f");
    let staged = attempt.stage(handle, b"ours").unwrap();
    std::fs::remove_file(attempt.host(STAGING)).unwrap();
    attempt.write(STAGING, b"somebody else's");
    attempt.drop_staged(staged);
    assert_eq!(attempt.names("/"), [STAGING]);
}

#[test]
#[ignore = "needs root"]
fn dropping_staged_file_clears_mark() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/f");
    let staged = attempt.stage(handle, b"x").unwrap();
    assert!(attempt.context.may_have_changed());
    attempt.drop_staged(staged);
    assert!(!attempt.context.may_have_changed());
    assert_eq!(attempt.names("/"), [""; 0]);
    attempt.write("/other/kept", b"");
    let staged = attempt.stage(handle, b"x").unwrap();
    attempt.put("/other/new", b"y").unwrap();
    attempt.drop_staged(staged);
    assert!(attempt.context.may_have_changed(), "something else was changed meanwhile");
}

#[test]
#[ignore = "needs root"]
fn denied_change_ends_all_changes() {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/f");
    attempt.gate.0.store(false, Ordering::SeqCst);
    assert_error!(attempt.stage(handle, b"x"), HostCallError::Denied(_));
    attempt.gate.0.store(true, Ordering::SeqCst);
    let Err(HostCallError::Denied(denial)) = attempt.stage(handle, b"x") else {
        panic!("it was allowed")
    };
    assert_eq!(denial.rule, DenialRule::AfterDenial);
    attempt.observe(handle).unwrap();
}
