//! Resource type `tree`: a directory and its files, which come from a map of texts or from a
//! directory beside the manifest.

mod desired;
mod state;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

pub use desired::Desired;
use runtime_sdk::files::{Attributes as FileAttributes, Content, discard_staged};
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::unstable::archives;
use runtime_sdk::{
    Action, Asset, AssetRef, Capability, Catalog, Change, Compiled, Context, Definition,
    DefinitionResult, Diagnostic, Edge, FileText, Footprint, HostCall as _, InterruptedOperation,
    Mode, NodeResult, Outcome, Parameters, PlannedKind, PlannedObject, Presence, Principal,
    Progress, ResourceId, Semantics, StateType, TestedState, Validation, ValidationProgram,
};
use state::State;
use text_files::owned_files;

/// Number of copied files, and of removed files, that a plan names.
const MAX_LISTED_FILES: usize = 50;

pub struct Tree;

runtime_sdk::export_resource_type!(Tree);

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Absolute path of the directory. It is created if it does not exist, but its parent must
    /// exist.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Text of each file, by its path in the directory. Each may be sensitive. A file that a run
    /// has created is removed once it leaves `files` or `source`. One from `files` stays if
    /// somebody has changed it.
    #[attribute(role = Entries)]
    pub files: Option<BTreeMap<String, FileText>>,
    /// Directory beneath the manifest's directory that is copied, with binary files, modes and
    /// inner links. Cannot be combined with `files`, `mode` or `validate`.
    #[attribute(source)]
    pub source: Option<String>,
    /// If true, everything else in the directory is removed, except what other resources manage.
    #[attribute(identity, destructive, default = false, role = Purge)]
    pub purge: bool,
    /// Patterns of names that `purge` spares, with everything in them: `*.log`, `cache`,
    /// `logs/*.gz`. A pattern without `/` holds at any depth.
    #[attribute(default = Vec::<String>::new())]
    pub keep: Vec<String>,
    /// Owner of the files and of new directories: a user name or a numeric id.
    #[attribute(role = Owner)]
    pub owner: Option<Principal>,
    /// Group of the files and of new directories: a name or a numeric id.
    #[attribute(role = Group)]
    pub group: Option<Principal>,
    /// Permissions of the files, such as `0644`. If omitted, they stay. A new file then gets 0644,
    /// or 0600 if it is sensitive.
    #[attribute(role = Mode)]
    pub mode: Option<Mode>,
    /// Program that must accept all changes together, before anything is written: its absolute path
    /// and its arguments. `{}` stands for the path of the directory. Directories of sshd, sudo and
    /// apt have a default.
    #[attribute(identity)]
    pub validate: Option<ValidationProgram>,
    /// `absent` removes the files that runs have created. The directory itself stays.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
}

impl Definition for Tree {
    const TYPE: &'static str = "tree";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A directory and its files.";

    type Attributes = Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new(
                "files",
                "read",
                "/**",
                "to compare declared directories with the node",
            ),
            Capability::new(
                "files",
                "write",
                "/**",
                "to create, change and remove files in declared directories",
            ),
            Capability::new(
                "processes",
                "query",
                "*",
                "to run the program in `validate` on a private copy of the node",
            ),
            Capability::new(
                "accounts",
                "read",
                "*",
                "to look up the numeric ids of owners and groups",
            ),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(desired::footprint(
            &Attributes::path(parameters)?.0,
            Attributes::validate(parameters)?.as_ref(),
        ))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        let files = Attributes::files(parameters)?;
        let ensure = Attributes::ensure(parameters)?;
        let source = Attributes::source(parameters)?;
        let source = if ensure == Presence::Present { source } else { None };
        if ensure == Presence::Present && files.is_none() && source.is_none() {
            return Err(Diagnostic::at(
                "files",
                "the directory needs `files`, `source` or `ensure = \"absent\"`",
            )
            .into());
        }
        let desired = Desired {
            path: Attributes::path(parameters)?.0,
            files: if ensure == Presence::Present { files } else { None },
            source: source.as_ref().map(|_| Asset::pending()),
            keep: Attributes::keep(parameters)?,
            purge: Attributes::purge(parameters)?,
            owner: Attributes::owner(parameters)?,
            group: Attributes::group(parameters)?,
            mode: Attributes::mode(parameters)?,
            validate: Attributes::validate(parameters)?,
        };
        desired.check()?;
        match source {
            Some(url) if url.contains("://") => Err(Diagnostic::at("source", "`source` is a URL")
                .hint("`archive` unpacks downloads")
                .into()),
            Some(directory) => Compiled::new(desired).source_file("source", directory, None),
            None => Ok(Compiled::new(desired)),
        }
    }

    fn assign_asset(desired: &mut Desired, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
        Asset::assign_slot(desired.source.as_mut(), "source", slot, asset)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.semantics()
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        desired.test_view()
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Ok(catalog.edges_of_directory(id))
    }
}

fn content(text: &str) -> Content {
    Content::Inline(text.as_bytes().to_vec())
}

impl StateType for Tree {
    type State = State;

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        state::read(desired, context)
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        let limit = if desired.source.is_some() { MAX_LISTED_FILES } else { usize::MAX };
        let differing = state.differing.iter().take(limit).map(|(name, why)| {
            let attributes = match *why {
                state::REASON_MODE_DIFFERS => desired.mode.map(|mode| format!("mode {mode}")),
                state::REASON_OWNER_DIFFERS => Some("the declared owner and group".to_owned()),
                _ => None,
            };
            let text = if attributes.is_none() { state.texts.get(name) } else { None };
            let change =
                Change::new(&format!("files.{name}"), None, attributes.map(Into::into), *why)?;
            Ok(text.into_iter().fold(change, |change, text| {
                change.content(desired.absolute_path(name).into_bytes(), content(text))
            }))
        });
        let removed = state.obsolete.iter().take(MAX_LISTED_FILES);
        let removed = removed.map(|name| {
            Change::new(&format!("files.{name}"), None, Some("absent".into()), "not declared")
        });
        let written = state.differing.len().saturating_sub(limit);
        let obsolete = state.obsolete.len().saturating_sub(MAX_LISTED_FILES);
        // With the checksum, a saved plan covers the files that it does not name.
        let checksum = BuildHasherDefault::<DefaultHasher>::new()
            .hash_one((&state.differing, &state.obsolete));
        let more =
            format!("{written} more to write, {obsolete} more to remove (list {checksum:016x})");
        let more = (written + obsolete > 0)
            .then(|| Change::new("files", None, Some(more.into()), "too many to name"));
        let overridden =
            state.overridden.as_deref().map(|reason| Change::new("path", None, None, reason));
        let is_new = !state.exists && desired.ensure() == Presence::Present;
        let new = is_new.then(|| {
            Change::new("ensure", None, Some("present".into()), "the directory does not exist")
        });
        new.into_iter().chain(differing).chain(removed).chain(more).chain(overridden).collect()
    }

    /// A change of its own files may remove the reason.
    fn obstacle(desired: &Desired, state: &State) -> Option<String> {
        let mut changing = state.differing.iter().map(|(name, _)| name).chain(&state.obsolete);
        state.overridden.clone().filter(|reason| {
            !changing.any(|name| reason.contains(&format!("`{}`", desired.absolute_path(name))))
        })
    }

    fn action(desired: &Desired, state: &State) -> Action {
        match (desired.ensure(), state.is_known) {
            (Presence::Absent, _) => Action::Delete,
            (Presence::Present, true) => Action::Update,
            // A later run can remove the files, whatever else was in the directory before.
            (Presence::Present, false) => Action::Create,
        }
    }

    fn planned(desired: &Desired, state: &State) -> Vec<PlannedObject> {
        let object = |path: String, kind, mode| PlannedObject {
            path: path.into_bytes(),
            kind,
            owner: state.owner,
            group: state.group,
            mode,
        };
        let top =
            (!state.exists).then(|| object(desired.path.clone(), PlannedKind::Directory, None));
        let directories = desired
            .directories()
            .into_iter()
            .map(|name| object(desired.absolute_path(name), PlannedKind::Directory, None));
        let mode = desired.mode.map(Mode::bits);
        let files = state.texts.iter().map(|(name, text)| {
            object(desired.absolute_path(name), PlannedKind::File(Some(content(text))), mode)
        });
        let removed = state.obsolete.iter().filter(|name| !name.ends_with('/'));
        let removed =
            removed.map(|name| object(desired.absolute_path(name), PlannedKind::Absent, None));
        top.into_iter().chain(directories).chain(files).chain(removed).collect()
    }

    fn validation(desired: &Desired, state: &State) -> Option<Validation> {
        desired
            .validate
            .as_ref()
            .map(|program| program.validation(&desired.path))
            .or_else(|| state.validation.clone())
    }

    /// Writes new files before it removes others.
    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        let mut progress = Progress::new();
        let owner = desired.owner.as_ref().map(|owner| owner.find_user("owner")).transpose()?;
        let group = desired.group.as_ref().map(|group| group.find_group("group")).transpose()?;
        if desired.files.is_some() {
            let inner = desired.directories().into_iter().map(|name| desired.absolute_path(name));
            for path in [desired.path.clone()].into_iter().chain(inner) {
                owned_files::make_directory(
                    &path,
                    FileAttributes { owner, group, mode: None },
                    &mut progress,
                )?;
            }
        }
        if let Some(archive) = desired.archive(owner, group) {
            let members: Vec<String> =
                state.differing.iter().map(|(name, _)| name.clone()).collect();
            progress.whole(
                "copy the directory",
                archives::unpack(desired.path.as_bytes(), &archive, &members, &state.obsolete),
            )?;
            return Ok(Outcome::changed());
        }
        for (name, text) in &state.texts {
            let is_sensitive =
                desired.texts().any(|(declared, text)| declared == name && text.is_sensitive());
            let is_new = state.differing.contains(&(name.clone(), state::REASON_MISSING));
            let mode = desired.mode.map(Mode::bits).or(is_new.then_some(if is_sensitive {
                0o600
            } else {
                0o644
            }));
            let attributes = FileAttributes { owner, group, mode };
            let path = desired.absolute_path(name);
            let (object, _) = progress.open(&path)?;
            let staged = progress
                .harmless(&format!("write `{path}`"), object.stage(&content(text), attributes))?;
            progress.whole(&format!("replace `{path}`"), staged.commit())?;
        }
        for name in &state.obsolete {
            let path = desired.absolute_path(name.trim_end_matches('/'));
            let (object, _) = progress.open(&path)?;
            progress.whole(&format!("remove `{path}`"), object.remove(false))?;
        }
        Ok(Outcome::changed())
    }

    fn carry_over(before: &State, after: &mut State) {
        after.adopted.clone_from(&before.adopted);
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        if desired.source.is_some() {
            let discarded =
                archives::discard_staged(desired.path.as_bytes(), &operation.staging_name);
            return discarded.before_change("remove the files of the interrupted run");
        }
        desired.texts().try_for_each(|(name, _)| {
            let discarded =
                discard_staged(desired.absolute_path(name).as_bytes(), &operation.staging_name);
            discarded.before_change("remove the staged file").map(drop)
        })
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::{Value, json};

    use super::*;

    fn sites(files: Value) -> Declaration {
        Declaration::new().set("path", "/etc/nginx/sites").set("files", files)
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Tree>();
        let absent = Declaration::new().set("path", "/etc/nginx/sites").set("ensure", "absent");
        let all = sites(json!({ "a/b": "x" }))
            .set("purge", true)
            .set("owner", "web")
            .set("group", 7)
            .set("mode", "0600");
        let all = all.set("validate", json!(["/usr/sbin/nginx", "-t"]));
        for declaration in [sites(json!({})), all, absent] {
            testing::agree::<Tree>(&declaration);
        }
        let unnamed = Declaration::new().set("path", "/etc/nginx/sites");
        let names = [
            json!({ "../a": "" }),
            json!({ "": "" }),
            json!({ "/a": "" }),
            json!({ "a": "", "a/b": "" }),
        ]
        .map(sites);
        for invalid in names.into_iter().chain([sites(json!({})).set("path", "/"), unnamed]) {
            assert!(testing::compile::<Tree>(&invalid, testing::any_digest).is_err());
        }
    }

    #[test]
    fn directories_precede_their_contents() {
        let desired =
            testing::compile::<Tree>(&sites(json!({ "a/b/c": "", "d": "" })), testing::any_digest)
                .unwrap();
        assert_eq!(desired.directories().into_iter().collect::<Vec<_>>(), ["a", "a/b"]);
    }
}
