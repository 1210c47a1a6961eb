//! Checks that no foreign module may read the place from which a command takes its secrets.
//!
//! The run hides the files that it knows. It cannot hide an older bundle or a copy beside them, so it refuses the grant.

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use host_access::text::escape_bytes;
use host_access::{Grant, PathPattern};
use runtime_policy::{Reach, Refusal};

use super::{AdmissionError, AdmittedBundle};

/// `inputs` are paths of the node.
///
/// # Errors
/// If a module may read one of them. A module with the reach `root` needs no such file.
pub(crate) fn check(admitted: &AdmittedBundle, inputs: &[PathBuf]) -> Result<(), AdmissionError> {
    for (name, module) in &admitted.modules {
        let providers = admitted.providers.get(name).into_iter().flat_map(BTreeMap::values);
        let grants = providers.map(|provider| &*provider.grant).chain([&*module.grant]);

        for grant in grants.filter(|grant| !grant.builtin) {
            let mut paths = inputs.iter().map(|path| path.as_os_str().as_bytes());
            if let Some((path, pattern)) =
                paths.find_map(|path| Some((path, reader_of(grant, path)?)))
                && !Reach::of(grant).is_root()
            {
                let reason = format!(
                    "`{name}` may read `{pattern}`, and so `{}`, from which this run may take a secret; \
                     move the project out of that path, or add its directory to `deny` in the rule of the module",
                    escape_bytes(path)
                );
                return Err(AdmissionError::Policy(vec![Refusal { reason, rule: None }]));
            }
        }
    }
    Ok(())
}

/// Returns the pattern that lets a module read `path`.
fn reader_of<'g>(grant: &'g Grant, path: &[u8]) -> Option<&'g PathPattern> {
    if grant.files.deny.iter().any(|pattern| pattern.matches(path)) {
        return None;
    }
    grant.files.read.iter().find(|pattern| pattern.matches(path))
}
