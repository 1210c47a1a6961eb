//! Remembers the files and directories from which applies have read secrets. A later command runs the same modules,
//! but may name none of these places.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use runtime_bundle::BundleFile;
use runtime_model::key::Key;
use runtime_state::StoreError;
use runtime_state::secret_files::{read_list, write_list};
use runtime_state::undo_logs::failed;
use rustix::fs::FileType;
use rustix::io::Errno;

use super::SECRETS_PATH;
use crate::context::{path_on_node, real_path};
use crate::request::NodeRequest;

/// File in the state directory.
const FILE_NAME: &str = "secret-places";

/// The places of earlier applies that may still exist, and the texts of this command's manifest.
#[derive(Default)]
pub(crate) struct SecretPlaces {
    pub(crate) hidden_from_all: Vec<PathBuf>,
    /// Built-in types keep their access, since another manifest may manage such a file.
    pub(crate) hidden_from_foreign: Vec<PathBuf>,
}

/// Returns the files of this command that may contain secrets.
pub(crate) fn private_inputs(request: &NodeRequest) -> Vec<PathBuf> {
    let bundle = request.bundle.as_ref().and_then(BundleFile::path).map(Path::to_owned);
    let of_manifest = request.manifest.iter().flat_map(|manifest| manifest.private_files());
    bundle.into_iter().chain(of_manifest.filter(|path| is_file(path))).collect()
}

/// Returns the manifests of this command, and the files that their expressions have read. A secret may stand in any of them.
fn texts(request: &NodeRequest) -> impl Iterator<Item = PathBuf> {
    request.manifest.iter().flat_map(|manifest| manifest.texts()).filter(|path| is_file(path))
}

/// Returns the files from which this command takes sensitive values, as paths of the node.
pub(crate) fn inputs_on_node(request: &NodeRequest) -> Vec<PathBuf> {
    let root = real_path(&request.root);
    let inputs = private_inputs(request).into_iter().chain(texts(request));
    // No grant covers the state, in which the agent keeps its checkouts and releases.
    let inputs = inputs.filter(|path| is_file(path) && !path.starts_with(&request.state_dir));
    inputs.filter_map(|path| path_on_node(&root, &path)).collect()
}

/// Returns the places that this command hides, besides its [`private_inputs`].
pub(crate) fn to_hide(request: &NodeRequest) -> Result<SecretPlaces, StoreError> {
    let has_catalog = request.bundle.is_some() || request.manifest.is_some();
    // No foreign module runs without a policy, and a place on a dead mount must not stop such a run.
    if has_catalog && request.policy.is_none() {
        return Ok(SecretPlaces::default());
    }

    let stored = read(request)?.into_iter().filter(|place| may_exist(place));
    // An undo stands for its apply, which has hidden its `--secrets-dir` from all modules.
    let (mut hidden_from_foreign, hidden_from_all): (Vec<_>, _) =
        stored.partition(|place| has_catalog || is_file(place));
    hidden_from_foreign.extend(texts(request).map(|path| real_path(&path)));
    hidden_from_foreign.sort();
    hidden_from_foreign.dedup();
    Ok(SecretPlaces { hidden_from_all, hidden_from_foreign })
}

/// Adds the `--secrets-dir` of this apply and, with `has_private_inputs`, its files. The caller must hold the lock of the state.
pub(crate) fn store(request: &NodeRequest, has_private_inputs: bool) -> Result<(), StoreError> {
    let mut own = Vec::new();
    if has_private_inputs {
        own.extend(private_inputs(request).into_iter().chain(texts(request)));
    }
    own.retain(|path| is_file(path) && !path.starts_with(&request.state_dir));
    own.push(request.secrets_dir.clone());

    let stored = read(request)?;
    let new: Vec<PathBuf> = own
        .iter()
        .map(|path| real_path(path))
        .filter(|place| place != Path::new(SECRETS_PATH) && !stored.contains(place))
        .filter(|place| may_exist(place))
        .collect();
    if new.is_empty() {
        return Ok(());
    }

    let all = stored.into_iter().filter(|place| may_exist(place)).chain(new);
    let all: BTreeSet<Key> = all.map(|place| Key(place.into_os_string().into_vec())).collect();
    write_list(&request.state_dir, FILE_NAME, &all)
        .map_err(failed("write", &request.state_dir.join(FILE_NAME)))
}

fn read(request: &NodeRequest) -> Result<Vec<PathBuf>, StoreError> {
    let stored: Vec<Key> = read_list(&request.state_dir, FILE_NAME)?;
    Ok(stored.into_iter().map(|place| OsString::from_vec(place.0).into()).collect())
}

fn may_exist(path: &Path) -> bool {
    !matches!(rustix::fs::stat(path), Err(Errno::NOENT | Errno::NOTDIR))
}

/// Returns false for a pipe such as `/dev/stdin`, which needs no protection.
fn is_file(path: &Path) -> bool {
    rustix::fs::stat(path).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file())
}
