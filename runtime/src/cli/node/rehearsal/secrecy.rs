//! Keeps sensitive values out of the findings of a rehearsal.
//!
//! A program can put a part or another notation of a secret into the name of a file, user or server, where no mask
//! finds it. So a run with a sensitive value shows only the names that the machine or the manifest had before.

use std::path::Path;

use host_functions::KnownSecrets;
use runtime_bundle::Bundle;
use runtime_model::catalog::{Catalog, CatalogState};
use runtime_model::report::{Note, Severity};

use super::copy::NodeCopy;
use super::note;

const WITHHELD: &str = "(withheld)";

pub(super) struct Secrecy {
    /// True if new names and the output of checks must not be shown.
    pub(super) withholds: bool,
    /// Whole values. They are masked even in what is revealed, as in an apply.
    pub(super) secrets: KnownSecrets,
}

impl Secrecy {
    pub(super) fn of(
        bundle: &Bundle,
        catalog: &Catalog,
        secrets_dir: &Path,
        reveals: bool,
    ) -> Self {
        let is_sensitive = |state: &CatalogState| match state {
            CatalogState::Compiled { semantics, .. } => semantics.sensitive,
            _ => false,
        };
        let has_secrets = !catalog.secrets.is_empty()
            || !catalog.node_secrets.is_empty()
            || catalog.resources.iter().any(|it| is_sensitive(&it.state));
        let secrets = KnownSecrets::default();
        secrets.add(bundle.secrets().values().flat_map(|it| it.texts()));
        secrets.add(runtime_node::secrets::texts_to_mask(secrets_dir));
        Self { withholds: has_secrets && !reveals, secrets }
    }

    /// Returns what the report shows for a name that has come up during the run.
    pub(super) fn new_name<'n>(&self, name: &'n str) -> &'n str {
        if self.withholds { WITHHELD } else { name }
    }

    /// Returns what the report shows for a path in the copy. Only the new part of the path is withheld.
    pub(super) fn path(&self, path: &str, copy: &NodeCopy) -> String {
        match Path::new(path).ancestors().find(|it| self.withholds && copy.had(it)) {
            Some(old) if old != Path::new(path) => old.join(WITHHELD).display().to_string(),
            _ => path.to_owned(),
        }
    }
}

/// Says why names are missing, if one of `texts` lacks one.
pub(super) fn note_on_withheld<'t>(mut texts: impl Iterator<Item = &'t String>) -> Option<Note> {
    let message = "new names are withheld, because they may contain a sensitive value";
    let hint = Some("`--reveal` shows them");
    texts.any(|it| it.contains(WITHHELD)).then(|| note(Severity::Info, message.to_owned(), hint))
}
