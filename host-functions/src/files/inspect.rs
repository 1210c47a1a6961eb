//! Reads a file for the operator, with the checks of a guest's call. `export` uses it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::{DenialRule, PathPattern, Phase};
use host_base::error::HostCallError;
use host_base::files::object::{Detail, FileKind, MatchLevel};

use super::secret_files::has_private_key;
use super::{MAX_READ_BYTES, requests};
use crate::shared::context::HostContext;
use crate::shared::node::Node;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the content of the regular file at `path`. `None` for other objects, and for more than [`MAX_READ_BYTES`]
/// bytes. `deny` are the paths that policy denies.
///
/// # Errors
/// If the path is protected or denied, if another user could have redirected it, or if the file
/// holds a secret.
pub fn inspect(
    node: &Arc<Node>,
    deny: &[PathPattern],
    path: &[u8],
) -> Result<Option<Vec<u8>>, HostCallError> {
    let mut context = HostContext::of_host(node, deny, Instant::now() + TIMEOUT);
    context.set_phase(Phase::Display);
    let object = context.open_traced(path.to_vec())?;
    let Some(observation) = context.observe_traced(&object, Detail::default())? else {
        return Ok(None);
    };
    if observation.kind != FileKind::File || observation.size > MAX_READ_BYTES.into() {
        return Ok(None);
    }
    let content = context.read_traced(&object, 0, MAX_READ_BYTES)?;
    let request = requests::read(&object.path);
    if node.known_secrets().occur_in(&content) || has_private_key(&content) {
        return Err(context.deny(&request, DenialRule::SecretFile { path: path.to_vec() }));
    }
    let resolved = context.locate(&request, &object.path)?.require_parent()?;
    let stat = resolved.stat()?.ok_or(HostCallError::NotFound)?;
    object.last_observation.get().expect(Some(&stat), MatchLevel::State, &resolved.display_path)?;
    context.refuse_hard_links(&resolved, FileKind::File, &stat)?;
    Ok(Some(content))
}
