//! Creates the secrets of `generated_secret()`. They belong to no resource, so no undo and no removal touches them.
#![expect(clippy::disallowed_methods, reason = "writes the program's own secrets and state")]

use std::io::{self, Write as _};
use std::path::Path;

use runtime_model::catalog::Catalog;
use runtime_model::ids::SecretName;
use runtime_model::report::{Note, NoteKind, RunMode, Severity};
use runtime_model::secret::SecretValue;
use zeroize::Zeroizing;

use super::{NodeSecrets, SECRETS_PATH, SecretError, read};
use crate::error::NodeError;
use crate::removals::stored_modules::write_file;
use crate::request::NodeRequest;

/// Directory in the state directory. It has an empty file for each generated secret that a run has used.
const RECORDS_DIRECTORY: &str = "generated-secrets";

/// Returns the secrets of the node that the catalog reads, and a note for each new one. A plan gets a value that it throws away.
pub(crate) fn read_or_generate(
    catalog: &Catalog,
    request: &NodeRequest,
) -> Result<(NodeSecrets, Vec<Note>), NodeError> {
    let generated = catalog.generated_secrets();
    let provided: Vec<_> =
        catalog.node_secrets.iter().filter(|name| !generated.contains(name)).cloned().collect();

    let mut secrets = read(&request.secrets_dir, &provided)?;
    let mut notes = Vec::new();

    let records = request.state_dir.join(RECORDS_DIRECTORY);
    let is_apply = request.mode == RunMode::Apply;
    for name in generated {
        let record = records.join(name.as_str());
        let is_recorded = record
            .try_exists()
            .map_err(|source| SecretError::Io { path: record.clone(), source })?;
        // Another root would get the secret of this machine, and so would each other root.
        if !request.is_for_system() && request.secrets_dir == Path::new(SECRETS_PATH) {
            return Err(SecretError::InImage { name }.into());
        }

        match read(&request.secrets_dir, std::slice::from_ref(&name)) {
            Err(SecretError::Missing { path, .. }) if is_recorded => {
                return Err(SecretError::Lost { path, record }.into());
            }
            Err(SecretError::Missing { .. }) if request.builds_image => {
                return Err(SecretError::InImage { name }.into());
            }
            Err(SecretError::Missing { path, .. }) => {
                let failed = |source| SecretError::NotGenerated { path: path.clone(), source };
                let text = random_text().map_err(failed)?;
                if is_apply {
                    store(&request.secrets_dir, &name, &text).map_err(failed)?;
                }
                secrets.insert(name.clone(), SecretValue::of(&text.as_str().into()));
                let message = format!(
                    "the secret `{name}` {} generated, in `{}`",
                    if is_apply { "was" } else { "will be" },
                    path.display()
                );
                let hint =
                    Some("there is no other copy, so add that file to your backup".to_owned());
                let kind = Some(NoteKind::GeneratedSecret { secret: name.clone() });
                notes.push(Note { kind, severity: Severity::Info, message, hint });
            }
            existing => secrets.extend(existing?),
        }

        // The record comes second: after a crash in between, the next run finds the secret and uses it.
        if is_apply && !is_recorded {
            write_file(&records, name.as_str(), b"")?;
        }
    }

    Ok((secrets, notes))
}

/// Returns the names of the generated secrets that runs have used. A name that cannot be read allows nothing.
pub(crate) fn recorded(request: &NodeRequest) -> impl Iterator<Item = SecretName> {
    let entries =
        std::fs::read_dir(request.state_dir.join(RECORDS_DIRECTORY)).into_iter().flatten();
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

fn random_text() -> io::Result<Zeroizing<String>> {
    let mut bytes = Zeroizing::new([0; 16]);
    getrandom::fill(bytes.as_mut_slice()).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(Zeroizing::new(format!("{:032x}", u128::from_le_bytes(*bytes))))
}

/// Returns once the secret is on disk. Fails if its name is taken.
fn store(directory: &Path, name: &SecretName, text: &str) -> io::Result<()> {
    let directory = private_directory::create_private(directory).map_err(io::Error::other)?;
    let mut file = tempfile::NamedTempFile::new_in(&directory)?;
    writeln!(file, "{text}")?;
    file.as_file().sync_all()?;
    file.persist_noclobber(directory.join(name.as_str()))?;
    std::fs::File::open(directory)?.sync_all()
}
