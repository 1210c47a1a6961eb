//! Replaces the parts of a desired state that depend on the node: a relative mode, a source there, and initial content.

use runtime_sdk::files::Kind;
use runtime_sdk::unstable::copies;
use runtime_sdk::{
    Asset, Context, HostCall as _, HostError, Mode, NodeResult, Value, json, values,
};

use crate::desired::{Desired, Ensure};
use crate::state;

const PRIVATE_MODE: u32 = 0o600;

/// Returns the state with only `content` and `mode` for these parts, or `None` if the source does not exist.
pub fn resolve(desired: &Desired) -> NodeResult<Option<Desired>> {
    let mut concrete = desired.clone();
    if desired.initial_content.is_none()
        && desired.copied_path().is_none()
        && desired.mode_change.is_none()
    {
        return Ok(Some(concrete));
    }
    let is_directory = desired.ensure == Ensure::Directory;
    let found = state::open(desired)?
        .object
        .filter(|object| object.kind == if is_directory { Kind::Directory } else { Kind::File });
    if found.is_none() {
        concrete.content = desired.bundled_content().cloned();
        concrete.node_source = desired.copied_path().map(str::to_owned);
    }
    if let Some(source) = &concrete.node_source {
        match copies::open_source(source, &desired.path) {
            Err(HostError::NotFound) => return Ok(None),
            name => concrete
                .content
                .insert(Asset::pending())
                .assign(name.before_change(&format!("read `{source}`"))?),
        }
    }
    // Another user may have planted the file, so a secret does not start from the mode that it has.
    let start = match found.and_then(|object| object.mode) {
        _ if concrete.is_sensitive() => PRIVATE_MODE,
        Some(mode) => mode.bits(),
        None if is_directory => 0o755,
        None => 0o644,
    };
    if let Some(change) = &desired.mode_change {
        concrete.mode = Mode::from_bits(change.apply(start, is_directory));
    } else if concrete.node_source.is_some() && concrete.is_sensitive() {
        concrete.mode = desired.mode.or(Mode::from_bits(PRIVATE_MODE));
    }
    Ok(Some(concrete))
}

/// Clears the set-ID bits that a relative mode would carry over to a new owner, group or content, as `chown` and a write do.
pub fn drop_inherited_set_id(desired: &mut Desired, state: &state::State) {
    let is_given_away = |object: &state::Object| {
        object.kind == Kind::File
            && (state.owner.is_some_and(|owner| owner != object.owner)
                || state.group.is_some_and(|group| group != object.group)
                || desired
                    .content_name()
                    .is_some_and(|name| object.digest.as_deref() != Some(name)))
    };
    if let (Some(change), Some(mode)) = (&desired.mode_change, desired.mode)
        && state.object.as_ref().is_some_and(is_given_away)
    {
        desired.mode = Mode::from_bits(change.apply(mode.bits() & !0o6000, false));
    }
}

/// Makes a copy compare with the content that the last run has left, since its source may have changed.
pub fn use_recorded_content(desired: &mut Desired, context: &Context) {
    let observed = context
        .prior
        .as_ref()
        .and_then(|prior| json::parse::<Value>(prior.observed.as_ref()?).ok())
        .unwrap_or_default();
    if let Some(digest) =
        observed["object"]["digest"].as_str().filter(|name| values::is_digest(name))
        && desired.node_source.is_some()
    {
        desired.content.insert(Asset::pending()).assign(digest.to_owned());
    }
}
