//! Reads a file for the operator, with the checks of a guest's call. `export` uses it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::{DenialRule, PathPattern, Phase};
use host_base::error::HostCallError;
use host_base::files::object::{Detail, FileKind, MatchLevel, Observation};

use super::secret_files::has_private_key;
use super::{MAX_READ_BYTES, requests};
use crate::context::HostContext;
use crate::node::Node;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Object at a path.
#[derive(Debug)]
pub struct InspectedObject {
    /// Kind and attributes.
    pub observation: Observation,
    /// Content of a regular file. `None` for other objects, and for more than [`MAX_READ_BYTES`] bytes.
    pub content: Option<Vec<u8>>,
    /// True if only one user may read the content.
    pub is_private: bool,
}

/// Returns the object at `path`, or `None` if there is none. `deny` are the paths that policy
/// denies.
///
/// # Errors
/// If the path is protected or denied, if another user could have redirected it, or if the file
/// holds a secret.
pub fn inspect(
    node: &Arc<Node>,
    deny: &[PathPattern],
    path: &[u8],
) -> Result<Option<InspectedObject>, HostCallError> {
    let mut context = HostContext::of_host(node, deny, Instant::now() + TIMEOUT);
    context.set_phase(Phase::Display);
    let object = context.open_traced(path.to_vec())?;
    let Some(observation) = context.observe_traced(&object, Detail::default())? else {
        return Ok(None);
    };
    if observation.kind != FileKind::File || observation.size > MAX_READ_BYTES.into() {
        return Ok(Some(InspectedObject { observation, content: None, is_private: false }));
    }
    let (content, request) =
        (context.read_traced(&object, 0, MAX_READ_BYTES)?, requests::read(&object.path));
    if node.known_secrets().occur_in(&content) || has_private_key(&content) {
        return Err(context.deny(&request, DenialRule::SecretFile { path: path.to_vec() }));
    }
    let resolved = context.locate(&request, &object.path)?.require_parent()?;
    let stat = resolved.stat()?.ok_or(HostCallError::NotFound)?;
    object.last_observation.get().expect(Some(&stat), MatchLevel::State, &resolved.display_path)?;
    context.refuse_hard_links(&resolved, FileKind::File, &stat)?;
    Ok(Some(InspectedObject {
        observation,
        content: Some(content),
        is_private: context.is_private(path),
    }))
}
