//! Replaces the parts of a desired state that depend on the node: a relative mode, a source there, and initial content.

use runtime_sdk::files::Kind;
use runtime_sdk::unstable::copies;
use runtime_sdk::{Asset, HostCall as _, HostError, Mode, NodeResult};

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
