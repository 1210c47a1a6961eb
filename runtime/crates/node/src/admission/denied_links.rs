//! Checks that the patterns of `deny` are real paths of this node.

use std::collections::{BTreeMap, BTreeSet};

use host_access::Grant;
use host_functions::Node;
use runtime_model::report::{Note, Severity};
use runtime_policy::{Reach, Refusal};

use super::{AdmissionError, AdmittedBundle};

/// Returns a warning for each pattern that names a symbolic link.
///
/// # Errors
/// If the link is root's, and the pattern applies to a module without the reach `root`. That module could change the
/// link. Another user's link causes only a warning, so that no user can stop a run.
pub(crate) fn check(admitted: &AdmittedBundle, node: &Node) -> Result<Vec<Note>, AdmissionError> {
    let modules = admitted.modules.values().map(|module| &*module.grant);
    let providers = admitted.providers.values().flat_map(BTreeMap::values);
    let mut grants: Vec<&Grant> = modules.chain(providers.map(|found| &*found.grant)).collect();
    grants.retain(|grant| !grant.files.deny.is_empty());
    grants.sort_by_cached_key(|grant| Reach::of(grant).is_root());

    let mut checked = BTreeSet::new();
    let mut notes = Vec::new();
    for grant in grants {
        let deny = &grant.files.deny;
        for pattern in deny.iter().filter(|pattern| checked.insert((*pattern, deny))) {
            let Some(link) = node.link_in_denied(pattern, deny) else { continue };
            let message = format!(
                "`{pattern}` in `deny` is not safe, because `{}` is a symbolic link",
                link.path
            );
            let real = link.real_pattern.map(|real| format!(", such as `{real}`"));
            let advice = format!("deny the real path too{}", real.unwrap_or_default());

            if link.is_followed && !Reach::of(grant).is_root() {
                let reason = format!("{message}; {advice}");
                return Err(AdmissionError::Policy(vec![Refusal { reason, rule: None }]));
            }
            let note =
                Note { kind: None, severity: Severity::Warning, message, hint: Some(advice) };
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
    }
    Ok(notes)
}
