//! Validates a desired state and derives its semantics. The node runs this on the content of a
//! bundle, which it does not trust.

use std::time::Duration;

use runtime_sdk::{DefinitionResult, Diagnostic, Impact, ImpactKind, Presence, Semantics};

use crate::attributes::Membership;
use crate::desired::Desired;

/// Time limit. Account tools wait for each other's locks, and a home directory to remove may be
/// large.
const TIMEOUT: Duration = Duration::from_secs(5 * 60);

const MAX_COMMENT_BYTES: usize = 255;

/// Attributes that have no effect when `ensure` is `absent`.
pub const MEANINGLESS_WHEN_ABSENT: [&str; 15] = [
    "uid",
    "group",
    "groups",
    "membership",
    "comment",
    "shell",
    "expires",
    "locked",
    "password_hash",
    "system",
    "password_min_age",
    "password_max_age",
    "password_warn_days",
    "password_inactive_days",
    "disabled",
];

/// Returns the error for `membership` without `groups`.
pub fn membership_without_groups() -> Diagnostic {
    Diagnostic::at("membership", "`membership` has no effect without `groups`")
        .hint("set `groups`, or remove `membership`")
}

/// Checks a complete desired state and returns its semantics.
pub fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
    check_meaning(desired)?;
    // No declaration can give the name of an asset.
    let declared = Desired { password_hash: None, ..desired.clone() };
    let mut semantics =
        Semantics::of::<crate::User>(&declared, TIMEOUT)?.capability("accounts.read");
    for right in required_permissions(desired) {
        semantics = semantics.capability(right);
    }

    let semantics = semantics.impacts(impacts(desired));
    match &desired.password_hash {
        None => Ok(semantics),
        Some(hash) => match hash.name() {
            Some(name) => Ok(semantics.asset(name)),
            None => Err(Diagnostic::at("password_hash", "the password hash has no asset").into()),
        },
    }
}

fn impacts(desired: &Desired) -> Vec<Impact> {
    let name = &desired.name.0;
    if desired.is_disabled() {
        return vec![ImpactKind::EndsAccess.on(format!("the account `{name}`"), "disabled")];
    }

    let membership = |group: &str, attribute| {
        ImpactKind::GivesAccess.on(format!("the group `{group}` of `{name}`"), attribute)
    };
    let groups = desired.groups.iter().flatten();
    let mut impacts: Vec<_> = groups.map(|group| membership(&group.0, "groups")).collect();

    // The private group of an account gives nothing.
    let primary = match serde_json::json!(desired.group) {
        serde_json::Value::String(group) => Some(group),
        id => id.as_u64().map(|id| id.to_string()),
    };
    impacts.extend(primary.filter(|group| group != name).map(|group| membership(&group, "group")));

    let password = format!("the password of `{name}`");
    if desired.locked == Some(true) {
        impacts.push(ImpactKind::EndsAccess.on(password, "locked"));
    } else if desired.password_hash.is_some() {
        impacts.push(ImpactKind::GivesAccess.on(password, "password_hash"));
    }
    impacts
}

fn required_permissions(desired: &Desired) -> Vec<&'static str> {
    let mut rights = match desired.ensure {
        Presence::Present if desired.is_disabled() => vec!["accounts.modify"],
        Presence::Present => vec!["accounts.create", "accounts.modify"],
        Presence::Absent => vec!["accounts.delete"],
    };
    if desired.group.is_some() || desired.groups.as_ref().is_some_and(|groups| !groups.is_empty()) {
        rights.push("accounts.join");
    }
    if desired.manage_home == Some(true) || desired.identity().first_home().is_some() {
        rights.extend(["files.read", "files.write"]);
        rights.extend((desired.ensure == Presence::Present).then_some("files.chown"));
    }
    rights
}

/// Checks the rules that the types of the attributes do not have.
pub fn check(desired: &Desired) -> DefinitionResult<()> {
    check_meaning(desired)?;
    if !desired.comment.as_deref().is_none_or(is_comment) {
        return Err(invalid_comment_error().into());
    }
    desired.password_ages.refusal().map_or(Ok(()), |error| Err(error.into()))
}

fn check_meaning(desired: &Desired) -> DefinitionResult<()> {
    let Desired {
        ensure,
        uid,
        group,
        groups,
        membership,
        comment,
        shell,
        expires,
        locked,
        password_hash,
        system,
        password_ages: ages,
        ..
    } = desired;
    let parameters = [
        uid.is_some(),
        group.is_some(),
        groups.is_some(),
        *membership == Membership::Exact,
        comment.is_some(),
        shell.is_some(),
        expires.is_some(),
        locked.is_some(),
        password_hash.is_some(),
        *system,
        ages.minimum.is_some(),
        ages.maximum.is_some(),
        ages.warning.is_some(),
        ages.inactive.is_some(),
        desired.disabled.is_some(),
    ];
    let meaningless = MEANINGLESS_WHEN_ABSENT.iter().zip(parameters).find(|(_, is_set)| *is_set);
    match (ensure, meaningless) {
        (Presence::Absent, Some((name, _))) => {
            return Err(Diagnostic::inapplicable(name, *ensure).into());
        }
        (Presence::Absent, None) if desired.home.is_some() && desired.manage_home != Some(true) => {
            return Err(Diagnostic::at(
                "home",
                "`home` has no effect when `ensure` is `absent` and `manage_home` is false",
            )
            .hint("remove `home`, or set `manage_home = true` to remove the directory")
            .into());
        }
        (Presence::Present, Some((name, _))) if desired.is_disabled() && *name != "disabled" => {
            return Err(Diagnostic::at(name, format!("a disabled user cannot have `{name}`"))
                .hint(format!("remove `{name}`"))
                .into());
        }
        (Presence::Present, _) if *membership == Membership::Exact && groups.is_none() => {
            return Err(membership_without_groups().into());
        }
        _ => {}
    }
    match (desired.manage_home == Some(true), desired.home.as_ref()) {
        (true, None) => Err(Diagnostic::at("manage_home", "`manage_home` requires `home`")
            .hint("set `home` to the path of the directory")
            .into()),
        (true, Some(home)) if home.0 == "/" => {
            Err(Diagnostic::at("manage_home", "`/` cannot be a managed home directory").into())
        }
        _ => Ok(()),
    }
}

fn is_comment(comment: &str) -> bool {
    comment.len() <= MAX_COMMENT_BYTES && !comment.contains(|c: char| c == ':' || c.is_control())
}

fn invalid_comment_error() -> Diagnostic {
    Diagnostic::at("comment", "`comment` is not valid for an account")
        .hint("write at most 255 bytes, without `:` and control characters")
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{Definition as _, json};

    use super::*;
    use crate::User;

    fn validate(fields: &str) -> Option<Semantics> {
        let text = format!(
            r#"{{"ensure":"present","manage_home":false,"membership":"minimum","name":"web","system":false{fields}}}"#
        );
        // Parsed without the check for canonical order, which is up to the host. The test is about
        // values.
        let desired: Desired = serde_json::from_str(&text).ok()?;
        User::validate(&desired).ok()
    }

    #[test]
    fn capabilities_follow_from_attributes() {
        assert_eq!(
            validate("").unwrap().capabilities,
            ["accounts.read", "accounts.create", "accounts.modify"]
        );
        assert!(
            validate(r#","groups":["adm"]"#)
                .unwrap()
                .capabilities
                .contains(&"accounts.join".to_owned())
        );
        assert!(
            !validate(r#","groups":[]"#)
                .unwrap()
                .capabilities
                .contains(&"accounts.join".to_owned())
        );
        let hash = r#","password_hash":"secret:user.web/password_hash""#;
        assert_eq!(validate(hash).unwrap().assets, ["secret:user.web/password_hash"]);
    }

    #[test]
    fn validate_rejects_forged_state() {
        let invalid = [
            r#","uid":0"#,
            r#","uid":4294967295"#,
            r#","group":"a:b""#,
            r#","group":4294967295"#,
            r#","groups":["b","a"]"#,
            r#","groups":["a","a"]"#,
            r#","groups":["-G"]"#,
            r#","group":"a","groups":["a"]"#,
            r#","comment":"a:b""#,
            r#","home":"/a/../b""#,
            r#","shell":"/bin/sh\n""#,
            r#","expires":"2030-02-30""#,
            r#","expires":7"#,
            r#","password_ages":{"minimum":2,"maximum":1}"#,
            r#","password_hash":"""#,
            r#","password_hash":"hunter2""#,
            r#","extra":1"#,
        ];
        for fields in invalid {
            assert_eq!(validate(fields), None, "{fields}");
        }
        assert!(
            json::parse_canonical::<Desired>(r#"{"ensure":"present","name":"web"}"#).is_err(),
            "a field is missing"
        );
    }
}
