//! Compares the desired with the observed state, for plans and for verification. Makes no host
//! calls.
use runtime_sdk::files::{Content, Kind, Obstacles};
use runtime_sdk::node::unchanged;
use runtime_sdk::{
    Action, Bytes, Change, Diagnostic, Ensure as _, LifecycleError, NodeResult, Principal, Value,
};
use serde_json::json;

use crate::desired::{Desired, Ensure};
use crate::state::{Object, State, desired_kind, kind_name};

/// Returns the differences, or an empty list if the node is as desired.
///
/// # Errors
/// If an object of another type exists and may not be replaced.
pub fn changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
    let mut changes = object_changes(desired, state)?;
    if let Some(at) = &state.at {
        changes.iter_mut().for_each(|change| {
            change.reason += &format!("; the link at the path points to `{at}`")
        });
    }
    Ok(changes)
}

fn object_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
    let expected_kind = desired_kind(desired.ensure);
    let loss = |kind| {
        if desired.force && kind == Kind::Directory { "; all files in it are deleted" } else { "" }
    };
    match &state.object {
        None if expected_kind.is_none() || desired.if_exists => Ok(Vec::new()),
        None => creation_changes(desired, state, None, "does not exist"),
        Some(object) if Some(object.kind) == expected_kind => {
            differences(desired, state, Some(object))
        }
        Some(object) if expected_kind.is_none() => Ok(vec![ensure_change(
            desired,
            Some(object.kind),
            &format!("exists{}", loss(object.kind)),
        )?]),
        Some(object) if desired.may_replace(object.kind == Kind::Symlink) => {
            let reason =
                format!("a {} exists at the path{}", kind_name(object.kind), loss(object.kind));
            creation_changes(desired, state, Some(object.kind), &reason)
        }
        Some(object) => Err(wrong_kind_error(object.kind, desired.ensure)),
    }
}

/// Returns the action that applying will take. Called only if there are changes.
pub fn action(desired: &Desired, state: &State) -> Action {
    let expected_kind = desired_kind(desired.ensure);
    match &state.object {
        _ if expected_kind.is_none() => Action::Delete,
        None => Action::Create,
        Some(object) if Some(object.kind) == expected_kind => Action::Update,
        Some(_) => Action::Replace,
    }
}

fn wrong_kind_error(found: Kind, expected: Ensure) -> LifecycleError {
    let message =
        format!("expected a {} at the path, found a {}", expected.as_str(), kind_name(found));
    let hint = match found {
        Kind::Directory => {
            "set `force = true` to replace the directory and its contents, or move it away"
        }
        Kind::Symlink => {
            "set `links = \"replace\"` to replace the link, or `links = \"follow\"` to manage its destination"
        }
        _ => "set `force = true` to replace the object, or move it away",
    };
    unchanged(Diagnostic::at("ensure", message).hint(hint))
}

/// Returns the change of the object's type.
fn ensure_change(desired: &Desired, found: Option<Kind>, reason: &str) -> NodeResult<Change> {
    let before = found.map_or(Ensure::Absent.as_str(), kind_name);
    Change::new("ensure", Some(json!(before)), Some(json!(desired.ensure.as_str())), reason)
}

/// Returns the changes for a new object: the object itself and each managed attribute.
fn creation_changes(
    desired: &Desired,
    state: &State,
    found: Option<Kind>,
    reason: &str,
) -> NodeResult<Vec<Change>> {
    let mut changes = vec![ensure_change(desired, found, reason)?];
    changes.extend(
        state
            .missing
            .iter()
            .map(|directory| parent_change(directory))
            .collect::<NodeResult<Vec<_>>>()?,
    );
    changes.extend(differences(desired, state, None)?);
    Ok(changes)
}

/// Returns the change for a parent directory that will be created.
fn parent_change(directory: &str) -> NodeResult<Change> {
    let reason = "does not exist; it is created first, unless another resource creates it";
    Change::new("parents", None, Some(json!(directory)), reason)
}

/// Returns each managed attribute that differs from `object`, or all of them if there is no
/// object.
fn differences(
    desired: &Desired,
    state: &State,
    object: Option<&Object>,
) -> NodeResult<Vec<Change>> {
    let changes = [
        content_change(desired, state.at.as_deref().unwrap_or(&desired.path), object)?,
        account_change("owner", desired.owner.as_ref(), state.owner, object, |object| {
            object.owner
        })?,
        account_change("group", desired.group.as_ref(), state.group, object, |object| {
            object.group
        })?,
        mode_change(desired, object)?,
        target_change(desired, object)?,
    ];
    Ok(changes.into_iter().flatten().collect())
}

const CREATION_REASON: &str = "set on creation";

fn content_change(
    desired: &Desired,
    path: &str,
    object: Option<&Object>,
) -> NodeResult<Option<Change>> {
    let Some(name) = desired.content_name() else { return Ok(None) };
    let before = object.and_then(|object| object.digest.as_deref());
    if before == Some(name) {
        return Ok(None);
    }
    let Some(object) = object else {
        let change = Change::new("content", None, Some(Value::from(name)), CREATION_REASON)?;
        return Ok(Some(change.content(path.as_bytes(), Content::Asset(name.to_owned()))));
    };
    let backup_note = match desired.backup {
        0 => "",
        _ if desired.is_sensitive() => "; the old version is not kept, because it may be sensitive",
        _ => "; the old version is kept",
    };
    let in_place = match desired.writes_in_place(object) {
        true if object.obstacles.contains(Obstacles::MOUNTED) => {
            "; the file is overwritten in place, not atomically, because it is a mount point"
        }
        true => "; the file is overwritten in place, not atomically",
        false => "",
    };
    let reason = format!("the content differs{backup_note}{in_place}");
    let change =
        Change::new("content", Some(json!(before.unwrap_or("hidden"))), Some(json!(name)), reason)?;
    Ok(Some(change.content(path.as_bytes(), Content::Asset(name.to_owned()))))
}

/// Compares an owner or a group by id, and shows it as declared. A name that does not exist yet
/// always counts as a difference.
fn account_change(
    attribute: &str,
    declared: Option<&Principal>,
    declared_id: Option<u32>,
    object: Option<&Object>,
    id_of: fn(&Object) -> u32,
) -> NodeResult<Option<Change>> {
    let Some(declared) = declared else { return Ok(None) };
    let found = object.map(id_of);
    let Some(declared_id) = declared_id else {
        let reason =
            "the name does not exist on the node yet; another resource must create it first";
        return Change::new(attribute, found.map(Value::from), Some(json!(declared)), reason)
            .map(Some);
    };
    let mut reason = match found {
        Some(found) if found == declared_id => return Ok(None),
        Some(found) => match declared {
            Principal::Id(_) => format!("the {attribute} has the id {found}"),
            Principal::Name(_) => format!(
                "the {attribute} has the id {found}; the declared name has the id {declared_id}"
            ),
        },
        None => CREATION_REASON.to_owned(),
    };
    if object.is_some_and(|object| object.obstacles.contains(Obstacles::LOSES_CAPABILITIES)) {
        reason += "; the file loses its capabilities (setcap), which this run cannot restore";
    }
    Change::new(attribute, found.map(Value::from), Some(json!(declared)), reason).map(Some)
}

fn mode_change(desired: &Desired, object: Option<&Object>) -> NodeResult<Option<Change>> {
    let Some(declared) = desired.mode else { return Ok(None) };
    let found = object.and_then(|object| object.mode);
    if found == Some(declared) {
        return Ok(None);
    }
    let reason = match found {
        Some(found) => permission_reason(found.bits(), declared.bits()),
        None => CREATION_REASON,
    };
    Change::new("mode", found.map(|mode| json!(mode)), Some(json!(declared)), reason).map(Some)
}

/// Describes a difference in permissions, so that an operator can decide whether it matters.
fn permission_reason(found: u32, declared: u32) -> &'static str {
    match (found & !declared != 0, declared & !found != 0) {
        (true, false) => "more permissive than declared",
        (false, true) => "less permissive than declared",
        _ => "the permissions differ",
    }
}

fn target_change(desired: &Desired, object: Option<&Object>) -> NodeResult<Option<Change>> {
    let Some(declared) = &desired.target else { return Ok(None) };
    let found = object.and_then(|object| object.target.as_ref());
    if found.is_some_and(|Bytes(found)| found == declared.as_bytes()) {
        return Ok(None);
    }
    let reason = if found.is_some() { "the target differs" } else { CREATION_REASON };
    Change::new("target", found.map(|bytes| json!(bytes)), Some(json!(declared)), reason).map(Some)
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{EffectClass, Mode};

    use super::*;
    use crate::links::Links;
    use crate::testing::{desired, digest, object, state};
    use crate::write::Write;

    fn names(desired: &Desired, state: &State) -> Vec<String> {
        changes(desired, state).unwrap().into_iter().map(|change| change.attribute).collect()
    }

    fn only(desired: &Desired, state: &State) -> (Option<String>, Option<String>, String) {
        let mut changes = changes(desired, state).unwrap();
        assert_eq!(changes.len(), 1, "{changes:?}");
        let change = changes.remove(0);
        (change.before, change.after, change.reason)
    }

    fn text(value: &str) -> Option<String> {
        Some(value.to_owned())
    }

    #[test]
    fn omitted_attributes_are_ignored() {
        let odd = Object {
            owner: 7,
            group: 8,
            mode: Mode::from_bits(0),
            digest: text("sha256:x"),
            ..object(Kind::File)
        };
        assert_eq!(names(&desired(Ensure::File), &state(Some(odd))), Vec::<String>::new());
        let directory = Object { mode: Mode::from_bits(0), ..object(Kind::Directory) };
        assert_eq!(
            names(&desired(Ensure::Directory), &state(Some(directory))),
            Vec::<String>::new()
        );
        assert_eq!(names(&desired(Ensure::Absent), &state(None)), Vec::<String>::new());
    }

    #[test]
    fn missing_object_lists_all_attributes() {
        let declared =
            Desired { mode: Mode::from_bits(0o640), ..desired(Ensure::File).with_content("a") };
        assert_eq!(names(&declared, &state(None)), ["ensure", "content", "mode"]);
        assert_eq!(action(&declared, &state(None)), Action::Create);
        assert_eq!(
            only(&desired(Ensure::File), &state(None)),
            (text(r#""absent""#), text(r#""file""#), "does not exist".into())
        );
    }

    #[test]
    fn created_parents_are_listed_as_changes() {
        let declared = Desired { parents: true, ..desired(Ensure::File) };
        let found = State { missing: vec!["/srv".into(), "/srv/site".into()], ..state(None) };
        let changes = changes(&declared, &found).unwrap();
        let values: Vec<_> = changes
            .iter()
            .map(|change| (change.attribute.as_str(), change.after.as_deref()))
            .collect();
        let new_parent = |directory| ("parents", Some(directory));
        assert_eq!(
            values,
            [("ensure", Some(r#""file""#)), new_parent(r#""/srv""#), new_parent(r#""/srv/site""#)]
        );
        assert_eq!(
            names(&declared, &state(Some(object(Kind::File)))),
            Vec::<String>::new(),
            "they are not managed further"
        );
    }

    #[test]
    fn if_exists_creates_nothing() {
        let declared =
            Desired { if_exists: true, mode: Mode::from_bits(0o600), ..desired(Ensure::File) };
        assert_eq!(names(&declared, &state(None)), Vec::<String>::new());
        assert_eq!(names(&declared, &state(Some(object(Kind::File)))), ["mode"]);
    }

    #[test]
    fn content_is_compared_by_digest() {
        let declared = desired(Ensure::File).with_content("a");
        let same = Object { digest: Some(digest("a")), ..object(Kind::File) };
        assert_eq!(names(&declared, &state(Some(same))), Vec::<String>::new());
        let other = state(Some(Object { digest: Some(digest("b")), ..object(Kind::File) }));
        let change = changes(&declared, &other).unwrap().remove(0);
        assert_eq!(
            (change.before, change.after),
            (Some(json!(digest("b")).to_string()), Some(json!(digest("a")).to_string()))
        );
        let content = change.content.unwrap();
        assert_eq!(
            (content.path, content.content),
            (b"/srv/it".to_vec(), Content::Asset(digest("a")))
        );
        assert_eq!(
            (change.reason.as_str(), action(&declared, &other)),
            ("the content differs", Action::Update)
        );
        let with_backup = Desired { backup: 1, ..declared };
        assert_eq!(
            changes(&with_backup, &other).unwrap()[0].reason,
            "the content differs; the old version is kept"
        );
    }

    #[test]
    fn reasons_warn_of_side_effects() {
        let declared = Desired { backup: 1, ..desired(Ensure::File).with_content("a") };
        let with = |obstacles| {
            state(Some(Object { digest: Some(digest("b")), obstacles, ..object(Kind::File) }))
        };
        assert_eq!(
            only(&declared, &with(Obstacles::MOUNTED)).2,
            "the content differs; the old version is kept; the file is overwritten in place, not atomically, because it is a mount point"
        );
        let chosen = Desired { backup: 0, write: Write::InPlace, ..declared };
        assert_eq!(
            only(&chosen, &with(Obstacles::empty())).2,
            "the content differs; the file is overwritten in place, not atomically"
        );
        let group = Desired { group: Some(Principal::Id(7)), ..desired(Ensure::File) };
        let found = State { group: Some(7), ..with(Obstacles::LOSES_CAPABILITIES) };
        assert_eq!(
            only(&group, &found).2,
            "the group has the id 0; the file loses its capabilities (setcap), which this run cannot restore"
        );
    }

    #[test]
    fn hidden_content_counts_as_different() {
        let declared = desired(Ensure::File).with_content("a");
        let changes = changes(&declared, &state(Some(object(Kind::File)))).unwrap();
        assert_eq!(changes[0].before.as_deref(), Some(r#""hidden""#));
    }

    #[test]
    fn modes_are_compared_as_numbers() {
        let declared = Desired { mode: "644".parse().ok(), ..desired(Ensure::File) };
        let with = |bits| state(Some(Object { mode: Mode::from_bits(bits), ..object(Kind::File) }));
        assert_eq!(names(&declared, &with(0o644)), Vec::<String>::new());
        let reason = |bits| only(&declared, &with(bits)).2;
        assert_eq!(reason(0o666), "more permissive than declared");
        assert_eq!(reason(0o600), "less permissive than declared");
        assert_eq!(reason(0o700), "the permissions differ");
        assert_eq!(only(&declared, &with(0o600)).0, text(r#""0600""#));
    }

    #[test]
    fn owners_are_compared_by_id() {
        let declared =
            Desired { owner: Some(Principal::Name("web".into())), ..desired(Ensure::File) };
        let with = |found| State {
            owner: Some(33),
            ..state(Some(Object { owner: found, ..object(Kind::File) }))
        };
        assert_eq!(names(&declared, &with(33)), Vec::<String>::new());
        let (before, after, reason) = only(&declared, &with(7));
        assert_eq!((before, after), (text("7"), text(r#""web""#)));
        assert_eq!(reason, "the owner has the id 7; the declared name has the id 33");
        let unknown = State { owner: None, ..with(7) };
        assert_eq!(
            only(&declared, &unknown).2,
            "the name does not exist on the node yet; another resource must create it first"
        );
        let by_id = Desired { owner: Some(Principal::Id(33)), ..desired(Ensure::File) };
        assert_eq!(only(&by_id, &with(7)).2, "the owner has the id 7");
    }

    #[test]
    fn link_targets_are_compared_by_bytes() {
        let declared = Desired { target: text("b"), ..desired(Ensure::Symlink) };
        let with = |target: &[u8]| {
            state(Some(Object { target: Some(Bytes(target.to_vec())), ..object(Kind::Symlink) }))
        };
        assert_eq!(names(&declared, &with(b"b")), Vec::<String>::new());
        assert_eq!(
            only(&declared, &with(b"./b")),
            (text(r#""./b""#), text(r#""b""#), "the target differs".into())
        );
        assert_eq!(only(&declared, &with(b"\xff")).0, text(r#"{"$bytes":"/w=="}"#));
    }

    #[test]
    fn wrong_type_fails_with_hint() {
        for ensure in [Ensure::File, Ensure::Directory, Ensure::Symlink] {
            for kind in [
                Kind::File,
                Kind::Directory,
                Kind::Symlink,
                Kind::Fifo,
                Kind::Socket,
                Kind::BlockDevice,
            ] {
                if desired_kind(ensure) == Some(kind) {
                    continue;
                }
                let error = changes(&desired(ensure), &state(Some(object(kind)))).unwrap_err();
                let LifecycleError::Failed(failure) = error else { panic!("{error:?}") };
                assert_eq!(failure.effect_class, EffectClass::BeforeChange);
                let word =
                    if kind == Kind::Symlink { "set `links = " } else { "set `force = true`" };
                assert!(failure.diagnostic.hint.unwrap().starts_with(word));
            }
        }
    }

    #[test]
    fn force_replaces_other_type() {
        let declared =
            Desired { force: true, mode: Mode::from_bits(0o644), ..desired(Ensure::File) };
        let found = state(Some(object(Kind::Directory)));
        assert_eq!(
            names(&declared, &found),
            ["ensure", "mode"],
            "also what would be equal: the new object has to get it"
        );
        assert_eq!(
            changes(&declared, &found).unwrap()[0].reason,
            "a directory exists at the path; all files in it are deleted"
        );
        assert_eq!(action(&declared, &found), Action::Replace);
    }

    #[test]
    fn links_replace_affects_only_links() {
        for ensure in [Ensure::File, Ensure::Directory] {
            let declared = Desired { links: Links::Replace, ..desired(ensure) };
            let found = state(Some(object(Kind::Symlink)));
            assert_eq!(
                changes(&declared, &found).unwrap()[0].reason,
                "a symlink exists at the path"
            );
            assert_eq!(action(&declared, &found), Action::Replace);
            assert!(
                changes(&declared, &state(Some(object(Kind::Socket)))).is_err(),
                "of other kinds nothing was said"
            );
            let followed = Desired {
                links: Links::Follow,
                leads_to: vec!["/run/it".into()],
                ..desired(ensure)
            };
            assert!(changes(&followed, &found).is_err(), "what a link leads to is no link");
        }
    }

    #[test]
    fn followed_link_reports_its_destination() {
        let declared = Desired {
            links: Links::Follow,
            leads_to: vec!["/run/it".into()],
            ..desired(Ensure::File).with_content("a")
        };
        let other = Object { digest: Some(digest("b")), ..object(Kind::File) };
        let change =
            changes(&declared, &State { at: Some("/run/it".into()), ..state(Some(other)) })
                .unwrap()
                .remove(0);
        assert_eq!(change.reason, "the content differs; the link at the path points to `/run/it`");
        assert_eq!(change.content.unwrap().path, b"/run/it");
    }

    #[test]
    fn absent_deletes_any_object() {
        let found = state(Some(object(Kind::Socket)));
        let declared = desired(Ensure::Absent);
        assert_eq!(
            only(&declared, &found),
            (text(r#""socket""#), text(r#""absent""#), "exists".into())
        );
        assert_eq!(action(&declared, &found), Action::Delete);
    }
}
