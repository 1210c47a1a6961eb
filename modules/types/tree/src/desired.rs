//! Desired state, as stored in the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime_sdk::unstable::archives;
use runtime_sdk::{
    Asset, DefinitionResult, Diagnostic, Effect, FileText, Footprint, Mode, Ownership, Presence,
    Principal, Semantics, TestedState, ValidationProgram, path,
};
use serde::{Deserialize, Serialize};
use text_files::readers::{self, Reader};

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Maximum number of files.
const MAX_FILES: usize = 1_000;

/// Desired state of a directory.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub path: String,
    /// Text of each file, by its path in the directory. Without it and `source`, the files must not
    /// exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<BTreeMap<String, FileText>>,
    /// The directory of the manifest, as a tar archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Asset>,
    pub purge: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keep: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate: Option<ValidationProgram>,
}

pub fn footprint(path: &str, validate: Option<&ValidationProgram>) -> Footprint {
    let footprint = Footprint::empty()
        .effect(Effect::need_directory(path))
        .effect(Effect::fill_directory(path))
        .affects(path);
    let is_within = |key: &[u8]| {
        key.strip_prefix(path.as_bytes())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(b"/"))
    };
    let others = readers::effects(&example_file_path(path), validate.is_some())
        .into_iter()
        .filter(|effect| !is_within(&effect.key));
    validate
        .map(ValidationProgram::effect)
        .into_iter()
        .chain(others)
        .fold(footprint, Footprint::effect)
}

/// Returns the path of a file in the directory, for which its reader is known if it has one.
fn example_file_path(directory: &str) -> String {
    let example = |extension| format!("{directory}/a.{extension}");
    ["conf", "cnf", "ini", "service"]
        .map(example)
        .into_iter()
        .find(|path| Reader::of(path).is_some())
        .unwrap_or_else(|| example("conf"))
}

impl Desired {
    /// Returns true if the footprint covers all that checking the file at `path` needs.
    fn can_check_with_reader(&self, path: &str) -> bool {
        let is_validated = readers::validator(path).is_none()
            || readers::main_file(&self.path).is_some()
            || self.validate.is_some();
        is_validated
            && (Reader::of(path).is_none() || Reader::of(&example_file_path(&self.path)).is_some())
    }

    pub fn check(&self) -> DefinitionResult<()> {
        path::check(&self.path).map_err(|error| error.at("path"))?;
        if self.path == "/" {
            return Err(Diagnostic::at("path", "`path` cannot be `/`").into());
        }
        let others = [
            ("files", self.files.is_some()),
            ("mode", self.mode.is_some()),
            ("validate", self.validate.is_some()),
        ];
        if let Some((name, _)) =
            others.into_iter().find(|(_, is_set)| *is_set && self.source.is_some())
        {
            let error = Diagnostic::at(name, format!("`{name}` cannot be combined with `source`"));
            let hint =
                "the copies get the modes of the source; a `permissions` resource can change them";
            return Err(if name == "mode" { error.hint(hint) } else { error }.into());
        }
        if self.source.is_some() && readers::has_judged_files(&self.path) {
            return Err(Diagnostic::at(
                "source",
                "a copied directory cannot be validated, and a wrong file in this one stops its program",
            )
            .hint("use `files`")
            .into());
        }
        if !self.keep.is_empty() && !self.purge {
            return Err(Diagnostic::at("keep", "`keep` has no effect without `purge`").into());
        }
        // A pattern that matches nothing would let `purge` remove what it is meant to spare.
        if self.keep.iter().any(|pattern| {
            pattern.contains(['?', '[', '{'])
                || path::check(&format!("/{}", pattern.replace('*', "a"))).is_err()
        }) {
            return Err(Diagnostic::at("keep", "`keep` has a text that is no pattern for names in the directory")
                .hint("write a relative path, in which `*` stands for any characters of a name, and `**` for any directories")
                .into());
        }
        let names: BTreeSet<&String> = self.files.iter().flat_map(|files| files.keys()).collect();
        let is_name = |name: &&String| !name.is_empty() && path::check(&format!("/{name}")).is_ok();
        if names.len() > MAX_FILES {
            let message = format!("`files` has more than {MAX_FILES} files");
            return Err(Diagnostic::at("files", message)
                .hint("`archive` unpacks larger directories")
                .into());
        }
        if let Some(name) = names.iter().find(|name| !is_name(name)) {
            let message =
                format!("`files` has the name `{name}`, which is not a path in the directory");
            return Err(Diagnostic::at("files", message)
                .hint("write names such as `conf.d/site.conf`")
                .into());
        }
        if names.iter().any(|name| parents(name).any(|parent| names.contains(&parent.to_owned()))) {
            return Err(Diagnostic::at(
                "files",
                "`files` has the same name for a file and a directory",
            )
            .into());
        }
        names
            .iter()
            .try_for_each(|name| readers::check_name(&self.absolute_path(name), "files"))?;
        if let Some(path) = names
            .iter()
            .map(|name| self.absolute_path(name))
            .find(|path| !self.can_check_with_reader(path))
        {
            let message = format!(
                "a `tree` in `{}` cannot check that `{path}` is valid and takes effect",
                self.path
            );
            let hint = "declare it with `file`, or with a `tree` for the directory of drop-ins that holds it";
            return Err(Diagnostic::at("files", message).hint(hint).into());
        }
        Principal::check("owner", self.owner.as_ref())?;
        Principal::check("group", self.group.as_ref())
    }

    pub fn ensure(&self) -> Presence {
        if self.files.is_some() || self.source.is_some() {
            Presence::Present
        } else {
            Presence::Absent
        }
    }

    /// Returns the declared files.
    pub fn texts(&self) -> impl Iterator<Item = (&String, &FileText)> {
        self.files.iter().flatten()
    }

    /// Returns the directories in it that the declared files need, each after its parent.
    pub fn directories(&self) -> BTreeSet<&str> {
        self.texts().flat_map(|(name, _)| parents(name)).collect()
    }

    /// Returns `source` for the host, with these ids.
    pub fn archive(&self, owner: Option<u32>, group: Option<u32>) -> Option<archives::Archive> {
        Some(archives::Archive {
            asset: self.source.as_ref()?.name()?.to_owned(),
            strip: 0,
            include: Vec::new(),
            owner,
            group,
        })
    }

    /// Returns true if `keep` names this file, or a directory above it.
    pub fn keeps(&self, name: &str) -> bool {
        let parts: Vec<&str> = name.trim_end_matches('/').split('/').collect();
        self.keep.iter().any(|pattern| {
            if pattern.contains('/') {
                starts_with(&parts, &pattern.split('/').collect::<Vec<_>>())
            } else {
                starts_with(&parts, &["**", pattern])
            }
        })
    }

    /// Returns the absolute path of a file.
    pub fn absolute_path(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.check()?;
        let semantics = Semantics::new(footprint(&self.path, self.validate.as_ref()), TIMEOUT);
        let mut semantics = semantics.capability("files.read").capability("files.write");
        if self.files.is_some() || self.source.is_some() {
            semantics.access = runtime_sdk::Access::of_file(&example_file_path(&self.path));
        }
        let owner = self.owner.as_ref();
        let group = self.group.as_ref();
        let semantics = Ownership { owner, group, mode: self.mode }.semantics(semantics)?;
        let semantics = self
            .archive(None, None)
            .into_iter()
            .fold(semantics, |semantics, archive| semantics.asset(&archive.asset));
        let has_secret = self.texts().any(|(_, text)| text.is_sensitive());
        let semantics = if has_secret { semantics.capability("files.secrets") } else { semantics };
        let known =
            readers::main_file(&self.path).and_then(|main| Some((readers::validator(main)?, main)));
        let Some((program, judged)) =
            self.validate.clone().map(|own| (own, self.path.as_str())).or(known)
        else {
            return Ok(semantics);
        };
        program.check("validate")?;
        Ok(semantics.capability("processes.query").query(program.query(judged)))
    }

    pub fn test_view(&self) -> DefinitionResult<TestedState> {
        let Self { path, files, source: _, keep, purge, owner, group, mode, validate } = self;
        TestedState::new(&serde_json::json!({
            "path": path, "ensure": self.ensure(), "files": files, "purge": purge, "owner": owner, "group": group, "mode": mode,
            "validate": validate, "keep": keep,
        }))
    }
}

/// Returns true if the first names of a path match the patterns.
fn starts_with(names: &[&str], patterns: &[&str]) -> bool {
    match (names.split_first(), patterns.split_first()) {
        (_, None) => true,
        (None, _) => false,
        (Some((_, rest)), Some((&"**", after))) => {
            starts_with(names, after) || starts_with(rest, patterns)
        }
        (Some((name, rest)), Some((pattern, after))) => {
            is_match(name, pattern) && starts_with(rest, after)
        }
    }
}

fn is_match(name: &str, pattern: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once('*') else { return name == pattern };
    let (middle, end) = pattern.rsplit_once('*').unwrap_or(("", pattern));
    let inner = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    inner
        .and_then(|inner| {
            middle.split('*').try_fold(inner, |rest, piece| Some(rest.split_once(piece)?.1))
        })
        .is_some()
}

/// Returns the directories above a file, nearest first.
pub fn parents(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('/').map(|(end, _)| &name[..end])
}
