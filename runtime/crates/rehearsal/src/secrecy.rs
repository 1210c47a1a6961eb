//! Keeps sensitive values out of the findings of a rehearsal.
//!
//! A command that gets a secret can put a part or another notation of it into the name of a file, user or server, where
//! no mask finds it. So the run waits for a survey before and after each such command, and the names that have come up
//! in between are withheld. So is each new name that contains a secret.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use host_base::known_secrets::KnownSecrets;
use host_base::rehearsal::SURVEY_REQUESTS;
use runtime_bundle::Bundle;
use runtime_command::error::CommandError;
use runtime_model::catalog::Catalog;
use runtime_model::report::{Note, Severity};
use zeroize::Zeroizing;

use crate::copy::NodeCopy;
use crate::note;
use crate::survey::Survey;

const WITHHELD: &str = "(withheld)";

/// The names that commands with a secret have made in a copy.
#[derive(Default)]
pub(crate) struct SecretNames {
    made: BTreeSet<String>,
    /// All names of the last survey.
    last: BTreeSet<String>,
    /// Number of such commands that are running.
    running: usize,
}

impl SecretNames {
    /// Parses a line of standard error that asks for a survey. Returns true if a command is about to start, and the file
    /// that the run waits for.
    pub(crate) fn request(line: &[u8]) -> Option<(bool, &str)> {
        let line = str::from_utf8(line).ok()?.trim_end();
        let [before, after] = SURVEY_REQUESTS.map(|start| line.strip_prefix(start));
        Some((before.is_some(), before.or(after)?))
    }

    /// Makes the survey, and lets the run go on.
    pub(crate) fn answer(
        copy: &NodeCopy,
        (is_start, file): (bool, &str),
    ) -> Result<(), CommandError> {
        let mut names = copy.secret_names.borrow_mut();
        let Self { made, last, running } = &mut *names;
        let mut found = Survey::of(copy)?.names();
        found.extend(copy.relay.refused());
        if *running > 0 {
            made.extend(found.difference(last).cloned());
        }
        *last = found;
        *running = if is_start { *running + 1 } else { running.saturating_sub(1) };
        copy.write(file, "")
    }
}

pub(crate) struct Secrecy<'c> {
    copy: &'c NodeCopy,
    /// True if the run has a sensitive value, and the operator has not passed `--reveal`.
    pub(crate) withholds: bool,
    /// All values, also those that are too short for a mask.
    values: Vec<Zeroizing<String>>,
    /// Whole values. They are masked even in what is revealed, as in an apply.
    pub(crate) secrets: KnownSecrets,
}

impl<'c> Secrecy<'c> {
    /// Also tells the runs in `copy` to ask for surveys.
    pub(crate) fn of(
        copy: &'c NodeCopy,
        bundle: &Bundle,
        catalog: &Catalog,
        secrets_dir: &Path,
        reveals: bool,
    ) -> Result<Self, CommandError> {
        let has_secrets = !catalog.secrets.is_empty()
            || !catalog.node_secrets.is_empty()
            || catalog
                .resources
                .iter()
                .filter_map(|resource| resource.state.semantics())
                .any(|semantics| semantics.sensitive);
        let mut values: Vec<_> =
            bundle.secrets().values().flat_map(|value| value.texts()).collect();
        values.extend(runtime_node::secrets::texts_to_mask(secrets_dir));
        values.retain(|value| !value.trim().is_empty());
        let secrets = KnownSecrets::default();
        secrets.add(values.clone());
        copy.configure(|settings| settings.awaits_surveys = !reveals)?;
        Ok(Self { copy, withholds: has_secrets && !reveals, values, secrets })
    }

    fn is_secret(&self, name: &str) -> bool {
        self.copy.secret_names.borrow().made.contains(name)
            || (self.withholds && self.values.iter().any(|value| name.contains(value.trim())))
    }

    /// Returns what the report shows for a name that has come up during the run.
    pub(crate) fn new_name<'n>(&self, name: &'n str) -> &'n str {
        if self.is_secret(name) { WITHHELD } else { name }
    }

    /// Returns what the report shows for a path in the copy. It ends with the first new name that is withheld.
    pub(crate) fn path(&self, path: &str) -> String {
        let mut shown = PathBuf::new();
        for name in Path::new(path) {
            shown.push(name);
            if self.is_secret(&name.to_string_lossy()) && !self.copy.had(&shown) {
                return shown.with_file_name(WITHHELD).display().to_string();
            }
        }
        path.to_owned()
    }
}

/// Says why names are missing, if one of `texts` lacks one.
pub(crate) fn note_on_withheld<'t>(mut texts: impl Iterator<Item = &'t String>) -> Option<Note> {
    let message = "some names are withheld, because they contain a sensitive value or come from a command that got one";
    let hint = Some("`--reveal` shows them");
    texts
        .any(|text| text.contains(WITHHELD))
        .then(|| note(Severity::Info, message.to_owned(), hint))
}
