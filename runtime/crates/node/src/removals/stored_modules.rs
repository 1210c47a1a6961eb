//! Keeps a module on the node as long as its records. A bundle without a resource of a type has no
//! module for it, but the last objects must still be deleted. An undo has no bundle at all.
#![expect(clippy::disallowed_methods, reason = "the program's own state directory")]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use private_directory::Durability;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use runtime_state::StateView;
use runtime_state::undo_logs::{UndoLogs, failed};

use crate::admission;
use crate::admission::{AdmissionError, AdmittedBundle, AdmittedModule};
use crate::context::RunContext;
use crate::error::NodeError;
use crate::request::NodeRequest;

/// Directory in the state directory. Each file has the digest of its component as name.
const MODULES_DIRECTORY: &str = "modules";

/// Adds the stored modules of the types that the bundle no longer has, as far as the policy allows
/// them.
pub(crate) fn load(
    admitted: &mut AdmittedBundle,
    view: &StateView,
    context: &RunContext,
    state: &Path,
) -> Result<(), NodeError> {
    if !state.join(MODULES_DIRECTORY).exists() {
        return Ok(());
    }
    for (id, digest) in view.deleting_components(&admitted.catalog.owner)? {
        if !admitted.modules.contains_key(&id.type_name)
            && let Some(module) = read(&id.type_name, digest, context, state)
        {
            admitted.modules.insert(id.type_name, module);
        }
    }
    Ok(())
}

/// Returns a stored module, unless it is missing or the policy refuses it.
pub(crate) fn read(
    name: &TypeName,
    digest: ComponentDigest,
    context: &RunContext,
    state: &Path,
) -> Option<AdmittedModule> {
    let bytes = fs::read(state.join(MODULES_DIRECTORY).join(digest.hex()))
        .ok()
        .filter(|bytes| ComponentDigest::of(bytes) == digest)?;
    admission::stored_module(name, &bytes, &context.policy, &context.engine)
}

/// Stores the modules of the declared resources, except the built-in ones.
pub(crate) fn store(
    admitted: &AdmittedBundle,
    NodeRequest { builtins, state_dir: state, .. }: &NodeRequest,
) -> Result<(), NodeError> {
    let catalog = &admitted.catalog;
    let declared = catalog.resources.iter().filter(|resource| !resource.is_removal);
    let digests: BTreeSet<ComponentDigest> =
        declared.map(|resource| catalog.modules[&resource.id.type_name].component).collect();
    let directory = state.join(MODULES_DIRECTORY);
    for digest in digests.into_iter().filter(|digest| builtins.with_digest(digest).is_none()) {
        if !directory.join(digest.hex()).exists() {
            let bytes = admitted.bundle.component(digest).map_err(AdmissionError::from)?;
            write_file(&directory, &digest.hex(), &bytes)?;
        }
    }
    Ok(())
}

/// Writes a file in a directory of the state, which it creates. The file is then on disk.
pub(crate) fn write_file(directory: &Path, name: &str, bytes: &[u8]) -> Result<(), NodeError> {
    let path = directory.join(name);
    let write = || {
        private_directory::create_private(directory).map_err(std::io::Error::other)?;
        private_directory::replace(&path, bytes, 0o600, Durability::Synced)
    };
    Ok(write().map_err(failed("write", &path))?)
}

/// Removes the modules that no record and no undo log names.
pub(crate) fn prune(view: &StateView, state: &Path) -> Result<(), NodeError> {
    for entry in fs::read_dir(state.join(MODULES_DIRECTORY)).into_iter().flatten().flatten() {
        let digest = entry.file_name().to_string_lossy().into_owned();
        if !view.names_component(&digest)? && !is_needed_by_undo(&digest, state)? {
            fs::remove_file(entry.path()).map_err(failed("remove", &entry.path()))?;
        }
    }
    Ok(())
}

fn is_needed_by_undo(hex_digest: &str, state: &Path) -> Result<bool, NodeError> {
    for log in UndoLogs::of(state)?.list().iter().rev() {
        if log.read()?.compared_modules().any(|digest| digest.ends_with(hex_digest)) {
            return Ok(true);
        }
    }
    Ok(false)
}
