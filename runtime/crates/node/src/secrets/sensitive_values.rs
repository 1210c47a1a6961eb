//! Lets each command mask the sensitive values of earlier runs. A health check or an undo may print such a value long
//! after the bundle is gone.

use host_base::known_secrets::ValueFingerprint;
use host_functions::Node;
use runtime_state::secret_files::{read_list, write_list};
use runtime_state::undo_logs::failed;
use runtime_state::{FingerprintKey, StoreError};

use crate::request::NodeRequest;

/// File in the state directory. It has keyed digests, the newest first.
const FILE_NAME: &str = "sensitive-values";

/// Replaced values stay for a while, because an undo can bring them back.
const MAX_FINGERPRINTS: usize = 4_096;

/// Makes the secrets of the node and the values of earlier runs known.
pub(crate) fn load(request: &NodeRequest, node: &Node) -> Result<(), StoreError> {
    node.known_secrets().add(super::texts_to_mask(&request.secrets_dir));

    let stored: Vec<ValueFingerprint> = read_list(&request.state_dir, FILE_NAME)?;
    if !stored.is_empty()
        && let Some(key) = FingerprintKey::find(&request.state_dir)?
    {
        node.known_secrets().add_earlier(key.for_masks(), stored);
    }
    Ok(())
}

/// Adds the values that the run knows so far. The caller must hold the lock of the state.
pub(crate) fn store(request: &NodeRequest, node: &Node) -> Result<(), StoreError> {
    if node.known_secrets().is_empty() {
        return Ok(());
    }
    let key = FingerprintKey::find_or_make(&request.state_dir)?;
    let mut all = node.known_secrets().fingerprints(&key.for_masks());
    let mut stored: Vec<ValueFingerprint> = read_list(&request.state_dir, FILE_NAME)?;
    if all.iter().all(|fingerprint| stored.contains(fingerprint)) {
        return Ok(());
    }

    stored.retain(|fingerprint| !all.contains(fingerprint));
    stored.truncate(MAX_FINGERPRINTS);
    all.append(&mut stored);
    write_list(&request.state_dir, FILE_NAME, &all)
        .map_err(failed("write", &request.state_dir.join(FILE_NAME)))
}
