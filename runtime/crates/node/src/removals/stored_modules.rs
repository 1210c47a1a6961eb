//! Keeps a module on the node as long as its records. A bundle without a resource of a type has no
//! module for it, but the last objects must still be deleted. An undo has no bundle at all.
#![expect(clippy::disallowed_methods, reason = "the program's own state directory")]

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use private_directory::Durability;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{OwnerName, RunId, TypeName};
use runtime_state::StateView;
use runtime_state::undo_logs::{UndoLogs, failed};
use serde::{Deserialize, Serialize};

use crate::admission;
use crate::admission::{AdmissionError, AdmittedBundle, AdmittedModule};
use crate::context::RunContext;
use crate::error::NodeError;
use crate::request::NodeRequest;

/// Directory in the state directory. Each file has the digest of its component as name.
const MODULES_DIRECTORY: &str = "modules";

/// Directory in the state directory. For each type of each manifest, a file has the digest that the last apply has brought.
/// Only that version may know the id of an object, or that it holds data. The records cannot tell, since an undo reverts them.
const VERSIONS_DIRECTORY: &str = "last-modules";

/// Content of a file in [`VERSIONS_DIRECTORY`].
#[derive(Serialize, Deserialize)]
pub(crate) struct LastVersion {
    pub(crate) digest: ComponentDigest,
    /// The apply that has brought it in place of another version.
    pub(crate) switched_in: Option<RunId>,
}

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
    let owner = &admitted.catalog.owner;
    // An interrupted creation has no record yet.
    let open = view.open_intents(Some(owner))?.into_iter();
    let interrupted = open.map(|intent| (intent.resource, intent.component));
    for (id, recorded) in view.deleting_components(owner)?.into_iter().chain(interrupted) {
        let digest =
            last_version(owner, &id.type_name, state)?.map_or(recorded, |last| last.digest);
        if !admitted.modules.contains_key(&id.type_name)
            && let Some(module) = read(&id.type_name, digest, context, state)
        {
            admitted.modules.insert(id.type_name, module);
        }
    }
    Ok(())
}

/// Returns the module that the last apply of `owner` has brought for a type. `None` for a built-in type,
/// and in the state of an older version.
pub(crate) fn last_version(
    owner: &OwnerName,
    name: &TypeName,
    state: &Path,
) -> Result<Option<LastVersion>, NodeError> {
    let path = state.join(VERSIONS_DIRECTORY).join(version_file_name(owner, name));
    let version = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text.and_then(|text| Ok(serde_json::from_str(&text)?)),
    };
    Ok(Some(version.map_err(failed("read", &path))?))
}

fn version_file_name(owner: &OwnerName, name: &TypeName) -> String {
    format!("{name}@{owner}")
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
    run: &RunId,
) -> Result<(), NodeError> {
    let catalog = &admitted.catalog;
    let declared = catalog.resources.iter().filter(|resource| !resource.is_removal);
    let names: BTreeSet<&TypeName> = declared.map(|resource| &resource.id.type_name).collect();

    let directory = state.join(MODULES_DIRECTORY);
    for name in names {
        let digest = catalog.modules[name].component;
        if builtins.with_digest(&digest).is_some() {
            continue;
        }
        if !directory.join(digest.hex()).exists() {
            let bytes = admitted.bundle.component(digest).map_err(AdmissionError::from)?;
            write_file(&directory, &digest.hex(), &bytes)?;
        }

        let switched_in = match last_version(&catalog.owner, name, state) {
            Ok(Some(last)) if last.digest == digest => continue,
            Ok(None) => None,
            _ => Some(run.clone()),
        };
        let version = serde_json::json!(LastVersion { digest, switched_in }).to_string();
        let file_name = version_file_name(&catalog.owner, name);
        write_file(&state.join(VERSIONS_DIRECTORY), &file_name, version.as_bytes())?;
    }
    Ok(())
}

/// Writes a file in a directory of the state, which it creates. The file is then on disk.
pub(crate) fn write_file(directory: &Path, name: &str, bytes: &[u8]) -> Result<(), NodeError> {
    let path = directory.join(name);
    let write = || {
        private_directory::create_private(directory).map_err(io::Error::other)?;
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
