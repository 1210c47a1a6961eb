//! Tests the host functions on a temporary root without account tools: invalid calls must fail
//! before a tool is needed.

use std::sync::Arc;

use host_access::{CapabilityRequest, Permissions, PermittedEffect, Sensitivity};
use host_base::error::HostCallError;
use host_base::tree::Root;
use host_drivers::accounts::*;

use crate::shared::bindings::runtime::host::accounts::{self, Host as _};
use crate::shared::testing::{TestAttempt, all_permissions, assert_error, effect};

fn permissions() -> Permissions {
    let mut permissions = all_permissions("user.web");
    let named = |domain: &str, name: &str| PermittedEffect {
        domain: domain.into(),
        ..effect(name, &["create", "modify", "delete"])
    };
    for name in ["web", "root"] {
        permissions.effects.extend([named("user", name), named("group", name)]);
    }
    permissions
        .effects
        .push(PermittedEffect { domain: "group".into(), ..effect("adm", &["join"]) });
    Arc::make_mut(&mut permissions.requested).extend(
        ["create", "modify", "delete", "join"]
            .map(|verb| CapabilityRequest::parse("accounts", verb, "*").unwrap()),
    );
    permissions
        .assets
        .insert("secret:user.web/password_hash".parse().unwrap(), Sensitivity::Sensitive);
    permissions
}

/// Creates a root with a few accounts and no account tools.
fn attempt() -> TestAttempt {
    let attempt = TestAttempt::with(permissions());
    attempt.write("/etc/passwd", b"root:x:0:0::/root:/bin/sh\nweb:x:33:33::/srv:/bin/false\n");
    attempt.write("/etc/group", b"root:x:0:\nadm:x:4:\nweb:x:33:\n");
    attempt.write("/etc/shadow", b"web:!:19000::::::\n");
    attempt
}

fn new_user() -> accounts::NewUser {
    accounts::NewUser {
        id: None,
        system: false,
        group: Some("adm".into()),
        groups: vec![],
        comment: None,
        home: None,
        make_home: false,
        shell: None,
        expires: None,
        ages: PasswordAges::EMPTY.into(),
        password: None,
        locked: false,
    }
}

fn change() -> accounts::UserChange {
    accounts::UserChange {
        id: None,
        group: None,
        join: vec![],
        leave: vec![],
        comment: None,
        home: None,
        shell: None,
        expires: None,
        ages: PasswordAges::EMPTY.into(),
        password: None,
        locked: None,
    }
}

#[test]
#[ignore = "needs root"]
fn find_rejects_invalid_names() {
    let root = Root::open(std::path::Path::new("/")).unwrap();
    for bad in ["", "a:b", "a\0", "a\nb", &"x".repeat(MAX_ACCOUNT_NAME_BYTES + 1)] {
        assert!(
            matches!(
                Accounts::of(&root).find(&root, AccountKind::User, bad),
                Err(HostCallError::InvalidArgument(_))
            ),
            "{bad:?}"
        );
    }
}

#[test]
#[ignore = "needs root"]
fn read_functions_return_account_entries() {
    let mut attempt = attempt();
    let user = attempt.context.read_user("web".into()).unwrap().unwrap();
    assert_eq!(
        (user.id, user.group_name.as_deref(), user.shell.as_str()),
        (33, Some("web"), "/bin/false")
    );
    assert_eq!(attempt.context.read_group("adm".into()).unwrap().unwrap().id, 4);
    let login = attempt.context.read_login("web".into()).unwrap().unwrap();
    assert!(login.locked && matches!(login.password, accounts::Password::Unusable));
    assert_eq!(attempt.context.read_user("nobody".into()).unwrap().map(|user| user.id), None);
}

#[test]
#[ignore = "needs root"]
fn invalid_account_arguments_are_rejected() {
    let mut attempt = attempt();
    let context = &mut attempt.context;
    for name in ["-r", "--root=/", "a:b", "a\nb", ""] {
        assert_error!(
            context.create_user(name.into(), new_user()),
            HostCallError::InvalidArgument(_)
        );
        assert_error!(context.delete_user(name.into()), HostCallError::InvalidArgument(_));
        assert_error!(
            context.create_group(
                name.into(),
                accounts::NewGroup { id: None, system: false, members: vec![] }
            ),
            HostCallError::InvalidArgument(_)
        );
    }
    let with = |user: accounts::NewUser, context: &mut crate::HostContext| {
        context.create_user("new".into(), user)
    };
    for user in [
        accounts::NewUser { comment: Some("x:0:0".into()), ..new_user() },
        accounts::NewUser { home: Some("/a\nb".into()), ..new_user() },
        accounts::NewUser { shell: Some("sh".into()), ..new_user() },
        accounts::NewUser { groups: vec!["a,root".into()], ..new_user() },
        accounts::NewUser { id: Some(u32::MAX), ..new_user() },
        accounts::NewUser { make_home: true, ..new_user() },
    ] {
        assert_error!(with(user, context), HostCallError::InvalidArgument(_));
    }
}

#[test]
#[ignore = "needs root"]
fn preconditions_are_checked_before_tools() {
    let mut attempt = attempt();
    let context = &mut attempt.context;
    assert_error!(context.create_user("web".into(), new_user()), HostCallError::AlreadyExists);
    let group = accounts::NewGroup { id: None, system: false, members: vec![] };
    assert_error!(context.create_group("web".into(), group), HostCallError::AlreadyExists);
    let lock =
        accounts::UserChange { locked: Some(true), shell: Some("/bin/sh".into()), ..change() };
    assert_error!(context.change_user("web".into(), lock), HostCallError::Unsupported(_));
    let members = accounts::GroupChange { id: None, members: Some(vec!["nobody".into()]) };
    assert_error!(context.change_group("web".into(), members), HostCallError::InvalidArgument(_));
}

#[test]
#[ignore = "needs root"]
fn superuser_account_is_protected() {
    let mut attempt = attempt();
    let context = &mut attempt.context;
    assert_error!(context.delete_user("root".into()), HostCallError::Denied(_));
    assert_error!(context.delete_group("root".into()), HostCallError::Denied(_));
    let renumbered = accounts::UserChange { id: Some(7), ..change() };
    assert_error!(context.change_user("root".into(), renumbered), HostCallError::Denied(_));
    let second = accounts::UserChange { id: Some(0), ..change() };
    assert_error!(context.change_user("web".into(), second), HostCallError::Denied(_));
    assert!(context.denied_change().is_some());
}

#[test]
#[ignore = "needs root"]
fn invalid_hash_error_hides_value() {
    let mut attempt = attempt();
    // The test kit uses the upper-case name of the slot as secret.
    let error = attempt
        .context
        .password_matches("web".into(), "secret:user.web/password_hash".into())
        .unwrap_err();
    let text = error.to_string();
    assert!(text.contains("not a hash") && !text.contains("USER.WEB"), "{text}");
    assert_error!(
        attempt.context.password_matches("web".into(), "hunter2".into()),
        HostCallError::InvalidArgument(_)
    );
}
