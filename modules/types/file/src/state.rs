//! Observed state of the path on the node.

use runtime_sdk::files::{self, Detail, Kind, Observation, Obstacles};
use runtime_sdk::node::unchanged;
use runtime_sdk::unstable::kernel;
use runtime_sdk::{Bytes, Diagnostic, HostCall as _, Mode, NodeResult, Principal};
use serde::{Serialize, Serializer};

use crate::desired::{Desired, Ensure, directories_above};
use crate::links::Links;

/// State that was read from the node for one resource.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct State {
    /// Object at the path, or `None` if nothing exists there.
    pub object: Option<Object>,
    /// Destination of the link at the path, if the link is followed. `object` is the object there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Missing parent directories that will be created, topmost first.
    #[serde(skip)]
    pub missing: Vec<String>,
    /// Numeric id of the desired owner on this node. `None` if no owner is desired, or its name
    /// does not exist yet.
    #[serde(skip)]
    pub owner: Option<u32>,
    /// Numeric id of the desired group on this node. `None` in the same cases as `owner`.
    #[serde(skip)]
    pub group: Option<u32>,
}

/// Object on the node, with the attributes that this type manages.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Object {
    #[serde(serialize_with = "serialize_kind")]
    pub kind: Kind,
    /// Numeric id of the owner.
    pub owner: u32,
    /// Numeric id of the group.
    pub group: u32,
    /// Permissions. `None` for a symbolic link.
    pub mode: Option<Mode>,
    /// Destination of a symbolic link.
    pub target: Option<Bytes>,
    /// Name of the file's content, if the content is managed: a digest, or the slot of the
    /// sensitive value that it equals. `None` if the content is hidden from the module.
    pub digest: Option<String>,
    /// Obstacles to a change, and properties that a change removes.
    #[serde(skip)]
    pub obstacles: Obstacles,
}

fn serialize_kind<S: Serializer>(kind: &Kind, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(kind_name(*kind))
}

/// Returns the word of `ensure` for a kind, or a descriptive name if `ensure` has none.
pub fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::File => "file",
        Kind::Directory => "directory",
        Kind::Symlink => "symlink",
        Kind::Fifo => "named pipe",
        Kind::Socket => "socket",
        Kind::BlockDevice => "block device",
        Kind::CharacterDevice => "character device",
    }
}

/// Returns the kind that `ensure` requires, or `None` for `absent`.
pub fn desired_kind(ensure: Ensure) -> Option<Kind> {
    match ensure {
        Ensure::File => Some(Kind::File),
        Ensure::Directory => Some(Kind::Directory),
        Ensure::Symlink => Some(Kind::Symlink),
        Ensure::Absent => None,
    }
}

impl From<Observation> for Object {
    fn from(observed: Observation) -> Self {
        let has_mode = observed.kind != Kind::Symlink;
        Self {
            kind: observed.kind,
            owner: observed.owner,
            group: observed.group,
            mode: if has_mode { Mode::from_bits(observed.mode) } else { None },
            target: observed.target.map(Bytes),
            digest: observed.digest,
            obstacles: observed.obstacles,
        }
    }
}

/// Observes the path and looks up the desired accounts.
pub fn read(desired: &Desired) -> NodeResult<State> {
    let OpenedObject { object, at, .. } = open(desired)?;
    if object.as_ref().is_some_and(|object| object.kind != Kind::Symlink) {
        refuse_link_to_itself(desired)?;
    }

    let missing = if desired.parents && object.is_none() && at.is_none() {
        missing_directories(&desired.path)?
    } else {
        Vec::new()
    };
    Ok(State {
        object,
        at,
        missing,
        owner: desired
            .owner
            .as_ref()
            .map(|owner| owner.look_up_user("owner"))
            .transpose()?
            .flatten(),
        group: desired
            .group
            .as_ref()
            .map(|group| group.look_up_group("group"))
            .transpose()?
            .flatten(),
    })
}

/// Fails if the target of the desired link is the object that the link would replace, as `/usr/bin/a` is for `/bin/a`.
fn refuse_link_to_itself(desired: &Desired) -> NodeResult<()> {
    let Some(target) = &desired.target else { return Ok(()) };
    let mut names = Vec::new();
    let start = if target.starts_with('/') { "" } else { &desired.path };
    for name in start.split('/').chain([".."]).chain(target.split('/')) {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            _ => names.push(name),
        }
    }
    let destination = format!("/{}", names.join("/"));

    let is_same = destination == desired.path
        || kernel::is_same_mount_point(desired.path.as_bytes(), destination.as_bytes())
            .before_change("follow the target of the link")?;
    if !is_same {
        return Ok(());
    }
    let message =
        format!("the link would lead to itself, because `{target}` is the object at `path`");
    Err(unchanged(
        Diagnostic::at("target", message).hint("remove this resource, or correct `target`"),
    ))
}

/// Observed object and a handle on it.
pub struct OpenedObject {
    /// Handle on the path, or on the destination of the link there.
    pub handle: files::Object,
    /// Observed object, or `None` if nothing exists.
    pub object: Option<Object>,
    /// Destination of the link, if one is followed.
    pub at: Option<String>,
}

/// Observes the path, or the destination of the link there if `links` is `follow`.
pub fn open(desired: &Desired) -> NodeResult<OpenedObject> {
    let (handle, object) = open_and_observe(desired, &desired.path)?;
    let is_link = object.as_ref().is_some_and(|object| object.kind == Kind::Symlink);
    if !is_link || desired.links != Links::Follow {
        return Ok(OpenedObject { handle, object, at: None });
    }
    let leads_to = handle.destination().before_change("follow the link at the path")?;
    let Some(at) = desired.leads_to.iter().find(|place| place.as_bytes() == leads_to) else {
        return Err(unchanged(unlisted_destination_error(&leads_to)));
    };
    let (handle, object) = open_and_observe(desired, at)?;
    Ok(OpenedObject { handle, object, at: Some(at.clone()) })
}

/// Opens and observes one path. Content is hashed only if it is managed.
fn open_and_observe(desired: &Desired, place: &str) -> NodeResult<(files::Object, Option<Object>)> {
    let handle = files::Object::open(place.as_bytes()).before_change("inspect the path")?;
    let detail = if desired.content.is_some() { Detail::DIGEST } else { Detail::empty() };
    let object = handle.observe(detail).before_change("inspect the path")?.map(Object::from);
    let replaced = desired.force && desired.ensure != Ensure::Directory;
    if desired.ensure == Ensure::Absent
        || replaced && object.as_ref().is_some_and(|object| object.kind == Kind::Directory)
    {
        let _ = handle.observe(Detail::REMOVAL).before_change("remove the object")?;
    }
    Ok((handle, object))
}

fn unlisted_destination_error(leads_to: &[u8]) -> Diagnostic {
    let leads_to = String::from_utf8_lossy(leads_to);
    Diagnostic::at(
        "leads_to",
        format!("the link at the path points to `{leads_to}`, which is not listed in `leads_to`"),
    )
    .hint("add this destination to `leads_to`, or correct the link")
}

/// Returns the missing parent directories of `path`, topmost first. A link counts as a directory:
/// the host checks its destination.
fn missing_directories(path: &str) -> NodeResult<Vec<String>> {
    const INSPECT_PARENTS_STEP: &str = "inspect the parent directories";
    let mut missing = Vec::new();
    for directory in directories_above(path) {
        let handle =
            files::Object::open(directory.as_bytes()).before_change(INSPECT_PARENTS_STEP)?;
        match handle
            .observe(Detail::empty())
            .before_change(INSPECT_PARENTS_STEP)?
            .map(|observed| observed.kind)
        {
            None => missing.push(directory.to_owned()),
            Some(Kind::Directory | Kind::Symlink) => break,
            Some(other) => return Err(unchanged(not_a_directory(directory, other))),
        }
    }
    missing.reverse();
    Ok(missing)
}

fn not_a_directory(path: &str, found: Kind) -> Diagnostic {
    Diagnostic::at(
        "path",
        format!("expected a directory at `{path}`, found a {}", kind_name(found)),
    )
    .hint("move the object away")
}

/// Fails if a desired owner or group does not exist on the node.
pub fn require_accounts(desired: &Desired, state: &State) -> NodeResult<()> {
    let accounts = [("owner", &desired.owner, state.owner), ("group", &desired.group, state.group)];
    match accounts.iter().find(|(_, declared, found)| declared.is_some() && found.is_none()) {
        Some((attribute, ..)) => {
            let what = if *attribute == "owner" { "user" } else { "group" };
            Err(unchanged(Principal::unknown(attribute, what)))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{EffectClass, LifecycleError};

    use super::*;

    fn observation(kind: Kind) -> Observation {
        Observation {
            kind,
            owner: 1,
            group: 2,
            mode: 0o777,
            size: 3,
            links: 1,
            target: None,
            digest: None,
            obstacles: Obstacles::empty(),
        }
    }

    #[test]
    fn recorded_state_omits_desired_ids() {
        let state = State {
            object: Some(observation(Kind::File).into()),
            at: None,
            missing: Vec::new(),
            owner: Some(0),
            group: None,
        };
        let expected = r#"{"object":{"digest":null,"group":2,"kind":"file","mode":"0777","owner":1,"target":null}}"#;
        assert_eq!(runtime_sdk::json::canonical(&state).unwrap(), expected);
        let followed = State { object: None, at: Some("/run/it".into()), ..state };
        assert_eq!(
            runtime_sdk::json::canonical(&followed).unwrap(),
            r#"{"at":"/run/it","object":null}"#
        );
    }

    #[test]
    fn symlink_has_target_but_no_mode() {
        let link = Observation { target: Some(b"\xff".to_vec()), ..observation(Kind::Symlink) };
        let object = Object::from(link);
        assert_eq!((object.mode, object.target), (None, Some(Bytes(b"\xff".to_vec()))));
    }

    #[test]
    fn missing_account_fails_when_needed() {
        let desired = Desired {
            group: Some(Principal::Name("nobody".into())),
            ..crate::testing::desired(Ensure::File)
        };
        require_accounts(&desired, &State { group: Some(7), ..crate::testing::state(None) })
            .unwrap();
        let error = require_accounts(&desired, &crate::testing::state(None)).unwrap_err();
        let LifecycleError::Failed(failure) = error else { panic!("{error:?}") };
        assert_eq!(failure.effect_class, EffectClass::BeforeChange);
        assert_eq!(failure.diagnostic.attribute.as_deref(), Some("group"));
        assert_eq!(failure.diagnostic.message, "the group in `group` does not exist on this node");
    }
}
