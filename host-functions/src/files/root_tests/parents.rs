//! Tests the `make-directory` effect. It lets a resource create a parent directory, but does not
//! make the resource its holder.

use std::os::unix::fs::symlink;
use std::sync::Arc;

use host_access::{DenialRule, MAKE_DIRECTORY, Permissions, Phase};
use host_base::error::HostCallError;

use crate::shared::bindings::runtime::host::files::{Attributes, Content, HostObject as _};
use crate::shared::testing::{
    Handle, STAGING, TestAttempt, all_permissions, assert_error, attempt_on, attributes, effect,
};

/// Returns the permissions of a resource that writes `/srv/f` and may only create `directories`.
fn permissions(resource: &str, directories: &[&str]) -> Permissions {
    let directory_effects =
        directories.iter().map(|directory| effect(directory, &["read", MAKE_DIRECTORY]));
    Permissions {
        effects: directory_effects.chain([effect("/srv/f", &["read", "write"])]).collect(),
        ..all_permissions(resource)
    }
}

const PLAIN: Attributes = Attributes { owner: None, group: None, mode: None };

fn make(
    attempt: &mut TestAttempt,
    handle: Handle,
    desired: Attributes,
) -> Result<(), HostCallError> {
    attempt.context.make_directory(handle.borrow(), desired)
}

fn is_outside_effects<T>(result: Result<T, HostCallError>) -> bool {
    matches!(result, Err(HostCallError::Denied(denial)) if matches!(denial.rule, DenialRule::Effects { .. }))
}

#[test]
#[ignore = "needs root"]
fn make_directory_effect_allows_nothing_else() {
    let mut attempt = TestAttempt::with(permissions("file.a", &["/srv"]));
    let handle = attempt.observed("/srv");
    assert!(is_outside_effects(make(&mut attempt, handle, attributes(None, None, Some(0o755)))));
    let mut foreign = permissions("file.a", &["/srv"]);
    Arc::make_mut(&mut foreign.grant).builtin = false;
    let mut foreign = TestAttempt::with(foreign);
    let other = foreign.observed("/srv");
    for desired in [attributes(Some(0), None, None), attributes(None, Some(0), None)] {
        assert!(is_outside_effects(make(&mut foreign, other, desired)));
    }
    assert!(attempt.names("/").is_empty());
    attempt.context.forget_denials();
    make(&mut attempt, handle, PLAIN).unwrap();
    attempt.put("/srv/f", b"x").unwrap();
    assert!(is_outside_effects(
        attempt.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o777)))
    ));
    assert!(is_outside_effects(attempt.context.remove(handle.borrow(), false)));
    assert!(is_outside_effects(attempt.stage_with(handle, Content::Inline(vec![]), PLAIN)));
    assert!(is_outside_effects(attempt.context.make_symlink(
        handle.borrow(),
        b"/etc".to_vec(),
        PLAIN
    )));
    attempt.context.forget_denials();
    assert_error!(make(&mut attempt, handle, PLAIN), HostCallError::AlreadyExists);
    let above = attempt.open("/other");
    assert!(is_outside_effects(above), "no directory but those that the effects name");
    assert_eq!(attempt.names("/srv"), ["f"]);
}

#[test]
#[ignore = "needs root"]
fn shared_parent_has_no_holder() {
    let mut first = TestAttempt::with(permissions("file.first", &["/srv"]));
    std::fs::create_dir(first.host("/real")).unwrap();
    symlink("/real", first.host("/alias")).unwrap();
    let second = Permissions {
        effects: vec![effect("/alias/srv", &["read", MAKE_DIRECTORY])],
        ..all_permissions("file.second")
    };
    let third = Permissions {
        effects: vec![effect("/real/srv", &["read", "write"])],
        ..all_permissions("file.third")
    };
    let node = first.context.node().clone();
    let mut of = |permissions| {
        let mut context = attempt_on(
            node.clone(),
            permissions,
            Arc::new(host_base::assets::NoAssets),
            first.gate.clone(),
        );
        std::mem::swap(&mut first.context, &mut context);
        let path = if first.context.permissions().resource == "file.second" {
            "/alias/srv"
        } else {
            "/real/srv"
        };
        let handle = first.observed(path);
        match path {
            "/alias/srv" => make(&mut first, handle, PLAIN),
            _ => first.context.set_attributes(handle.borrow(), attributes(None, None, Some(0o700))),
        }
    };
    of(second).unwrap();
    of(third).unwrap();
}

#[test]
#[ignore = "needs root"]
fn staged_parent_directory_is_discarded() {
    let mut attempt = TestAttempt::with(permissions("file.a", &["/srv"]));
    std::fs::create_dir(attempt.host(STAGING)).unwrap();
    std::fs::create_dir(attempt.host("/srv")).unwrap();
    attempt.write(&format!("/srv/{STAGING}"), b"half");
    attempt.context.set_phase(Phase::Recover);
    attempt.context.discard_left_over();
    assert_eq!(
        attempt.names("/"),
        ["srv"],
        "what was made stays, and the next run goes on from there"
    );
    assert!(attempt.names("/srv").is_empty());
}
