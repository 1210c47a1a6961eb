//! Desired state, as stored in the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime_sdk::{
    DefinitionResult, Diagnostic, Effect, Footprint, Mode, Presence, Principal, Semantics, TestedState, ValidationProgram, path,
};
use serde::{Deserialize, Serialize};

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Maximum number of files.
const MAX_FILES: usize = 1_000;

/// Desired state of a directory.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub path: String,
    /// Text of each file, by its path in the directory. `None` if the files must not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<BTreeMap<String, String>>,
    pub purge: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
    pub mode: Mode,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate: Option<ValidationProgram>,
}

pub fn footprint(path: &str, validate: Option<&ValidationProgram>) -> Footprint {
    let footprint = Footprint::empty().effect(Effect::write_path(path)).effect(Effect::fill_directory(path)).affects(path);
    validate.map(ValidationProgram::effect).into_iter().fold(footprint, Footprint::effect)
}

impl Desired {
    pub fn check(&self) -> DefinitionResult<()> {
        path::check(&self.path).map_err(|error| error.at("path"))?;
        if self.path == "/" {
            return Err(Diagnostic::at("path", "`path` cannot be `/`").into());
        }
        let names: BTreeSet<&String> = self.files.iter().flat_map(|files| files.keys()).collect();
        let is_name = |name: &&String| !name.is_empty() && path::check(&format!("/{name}")).is_ok();
        if names.len() > MAX_FILES {
            let message = format!("`files` has more than {MAX_FILES} files");
            return Err(Diagnostic::at("files", message).hint("`archive` unpacks larger directories").into());
        }
        if let Some(name) = names.iter().find(|name| !is_name(name)) {
            let message = format!("`files` has the name `{name}`, which is not a path in the directory");
            return Err(Diagnostic::at("files", message).hint("write names such as `conf.d/site.conf`").into());
        }
        if names.iter().any(|name| parents(name).any(|parent| names.contains(&parent.to_owned()))) {
            return Err(Diagnostic::at("files", "`files` has the same name for a file and a directory").into());
        }
        for (attribute, principal) in [("owner", &self.owner), ("group", &self.group)] {
            if principal.as_ref().is_some_and(|principal| !principal.is_valid()) {
                return Err(Principal::refusal(attribute).into());
            }
        }
        Ok(())
    }

    pub fn ensure(&self) -> Presence {
        if self.files.is_some() { Presence::Present } else { Presence::Absent }
    }

    /// Returns the declared files.
    pub fn texts(&self) -> impl Iterator<Item = (&String, &String)> {
        self.files.iter().flatten()
    }

    /// Returns the directories in it that the declared files need, each after its parent.
    pub fn directories(&self) -> BTreeSet<&str> {
        self.texts().flat_map(|(name, _)| parents(name)).collect()
    }

    /// Returns the absolute path of a file.
    pub fn at(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.check()?;
        let semantics = Semantics::new(footprint(&self.path, self.validate.as_ref()), TIMEOUT);
        let mut semantics = semantics.capability("files.read").capability("files.write");
        if [&self.owner, &self.group].into_iter().any(|account| matches!(account, Some(Principal::Name(_)))) {
            semantics = semantics.capability("accounts.read");
        }
        let semantics = semantics.file_attributes(self.owner.as_ref(), self.group.as_ref(), Some(self.mode));
        let Some(program) = &self.validate else { return Ok(semantics) };
        program.check("validate")?;
        Ok(semantics.capability("processes.query").program(program.semantics(&self.path)))
    }

    pub fn test_view(&self) -> DefinitionResult<TestedState> {
        let Self { path, files, purge, owner, group, mode, validate } = self;
        TestedState::new(&serde_json::json!({
            "path": path, "ensure": self.ensure(), "files": files, "purge": purge, "owner": owner, "group": group, "mode": mode,
            "validate": validate,
        }))
    }
}

/// Returns the directories above a file, nearest first.
pub fn parents(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('/').map(|(end, _)| &name[..end])
}
