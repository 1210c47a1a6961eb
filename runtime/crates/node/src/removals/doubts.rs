//! Reasons to keep an object that its module would delete without noticing a loss.

use host_access::PATH;
use host_functions::Node;
use runtime_model::catalog::{Catalog, Claim};
use runtime_model::conventions::copies_of_line;
use runtime_model::description::CONFIGURATION_BLOCK;
use runtime_model::ids::ResourceId;
use runtime_model::properties::Properties;
use runtime_model::secret::slot_of;
use runtime_state::journal::ResourceRecord;
use serde_json::Value as Json;

use super::{MAX_SCANNED_FILE_BYTES, is_access_file};
use crate::admission::{AdmittedBundle, AdmittedModule};

/// Returns true if `value` has a slot anywhere, also as the name of an asset.
pub(crate) fn has_secret(value: &Json) -> bool {
    match value {
        Json::String(asset) => asset.starts_with("secret:"),
        Json::Array(items) => items.iter().any(has_secret),
        Json::Object(members) => {
            slot_of(value).is_ok_and(|slot| slot.is_some()) || members.values().any(has_secret)
        }
        _ => false,
    }
}

/// Returns the reason to keep a file whose content the record does not describe.
pub(super) fn foreign_content_reason(
    node: &Node,
    recorded: &ResourceRecord,
    held: &[Claim],
) -> Option<String> {
    let inputs = recorded.inputs.json();
    let path = inputs["path"].as_str().filter(|_| {
        held.iter().any(|claim| claim.domain == PATH) && !held.iter().any(is_access_file)
    })?;
    let text = || {
        let bytes = node.root().read_file(path.as_bytes(), MAX_SCANNED_FILE_BYTES).ok()??;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    };
    if let Some(copies) = copies_of_line(&inputs, text) {
        return (copies > 1).then(|| format!("`{path}` has the line once more"));
    }
    let (properties, (size, _)) =
        (Properties::of_desired(&inputs), node.file_size_and_ctime(path.as_bytes())?);
    (size > 0 && properties.has_no_content() && properties.files.is_none())
        .then(|| format!("`{path}` has content that it did not declare"))
}

/// Returns the reason to keep the files of a resource with a secret. No record has the secret, so
/// only their time shows a change. `compared_at` returns the end of the last apply, if that has left
/// the resource converged.
pub(super) fn changed_secret_reason(
    node: &Node,
    recorded: &ResourceRecord,
    held: &[Claim],
    compared_at: impl Fn() -> Option<i64>,
) -> Option<String> {
    let mut inputs = recorded.inputs.json();
    let configuration = inputs.as_object_mut()?.remove(CONFIGURATION_BLOCK);
    let has_only_credentials =
        configuration.is_some_and(|it| has_secret(&it)) && !has_secret(&inputs);
    if recorded.secrets.is_none() || has_only_credentials || held.iter().any(is_access_file) {
        return None;
    }
    let directory = inputs["path"].as_str().unwrap_or_default();
    let listed = Properties::of_desired(&inputs).files.into_iter().flatten();
    let claimed = held.iter().filter(|claim| claim.domain == PATH).map(|it| it.key.to_string());
    listed.map(|name| format!("{directory}/{name}")).chain(claimed).find_map(|path| {
        let (_, changed_at) = node.file_size_and_ctime(path.as_bytes())?;
        match compared_at() {
            None => Some(format!("the last run has not compared `{path}` with its secret")),
            Some(compared_at) => (changed_at > compared_at)
                .then(|| format!("somebody has changed `{path}` since the last run")),
        }
    })
}

/// Returns the reason to keep an object whose name only its module understands, if a declared
/// resource has nearly that name. A server may take both names for one.
pub(super) fn respelling_reason(catalog: &Catalog, held: &[Claim]) -> Option<String> {
    let letters = |claim: &Claim| {
        claim.key.to_string().to_lowercase().replace(|c: char| !c.is_alphanumeric(), "")
    };
    held.iter().filter(|claim| claim.domain.contains('/')).find_map(|old| {
        let is_alike = |new: &Claim| new.domain == old.domain && letters(new) == letters(old);
        let heir = catalog.resources.iter().find(|it| it.claims.iter().any(is_alike))?;
        Some(format!("`{}` may name it in another spelling", heir.id))
    })
}

/// Returns the reason to keep an object whose name only its module understands, if another version of
/// a foreign module has recorded it. This one may find another object under that name.
pub(super) fn other_version_reason(
    admitted: &AdmittedBundle,
    id: &ResourceId,
    recorded: &ResourceRecord,
    held: &[Claim],
) -> Option<String> {
    let current = admitted.modules.get(&id.type_name).filter(|it| !it.grant.builtin)?;
    (current.module.digest() != recorded.component
        && held.iter().any(|claim| claim.domain.contains('/')))
    .then(|| {
        "another version of its module has made it; `ensure = \"absent\"` deletes it".to_owned()
    })
}

/// Reason to keep the object of a foreign module that has a secret. No record has its value.
pub(crate) const HAS_SECRET: &str = "it has a secret, so no run can tell if somebody has changed it; `ensure = \"absent\"` deletes it";

/// Fails with [`HAS_SECRET`] if an attribute is a secret, and the object has no id either.
pub(super) fn require_comparable(
    module: &AdmittedModule,
    recorded: &ResourceRecord,
) -> Result<(), String> {
    let inputs = recorded.inputs.json();
    let mut values = inputs.as_object().into_iter().flat_map(|attributes| attributes.values());
    let is_comparable = module.grant.builtin
        || module.module.description().selectors.stable_id.is_some()
        || !values.any(|value| slot_of(value).is_ok_and(|slot| slot.is_some()));
    is_comparable.then_some(()).ok_or_else(|| HAS_SECRET.to_owned())
}
