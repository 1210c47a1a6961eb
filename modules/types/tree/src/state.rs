//! Files in the directory, as they are.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use runtime_sdk::files::{Detail, Kind, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::unstable::archives;
use runtime_sdk::{
    Context, Diagnostic, HostCall as _, HostError, NodeResult, Presence, Principal, Validation,
    json, log,
};
use serde::{Deserialize, Serialize};
use text_files::readers::{self, Reader};
use text_files::text_file::{observe, open, read_text, reveal};

use crate::Desired;
use crate::desired::parents;

const MAX_TEXT_BYTES: u32 = 1 << 20;

/// Maximum number of directories within each other.
const MAX_DEPTH: usize = 50;

/// State on the node.
#[derive(Debug, Clone, Default, Serialize)]
pub struct State {
    /// Files that belong to the resource.
    pub own: Vec<String>,
    /// Those of them that existed before. Only `purge` removes them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub adopted: BTreeSet<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copied: Option<CopiedMembers>,
    /// Declared files that differ, each with the reason.
    pub differing: Vec<(String, &'static str)>,
    /// Text of each of those files, unless they come from `source`.
    #[serde(skip)]
    pub texts: BTreeMap<String, String>,
    /// Files to remove. A name that ends in `/` is a directory.
    pub obsolete: Vec<String>,
    /// Reason why a value in one of the files is not in force.
    #[serde(skip)]
    pub overridden: Option<String>,
    /// Command that must accept the changes, if the resource names none.
    #[serde(skip)]
    pub validation: Option<Validation>,
    /// True if the directory exists.
    #[serde(skip)]
    pub exists: bool,
    /// True if an earlier run has managed the directory.
    #[serde(skip)]
    pub is_known: bool,
    /// Numeric owner and group. `None` if they do not exist yet.
    #[serde(skip)]
    pub owner: Option<u32>,
    #[serde(skip)]
    pub group: Option<u32>,
}

/// Part of the state that the next run needs.
#[derive(Default, Deserialize)]
struct Record {
    own: BTreeSet<String>,
    #[serde(default)]
    adopted: BTreeSet<String>,
    copied: Option<CopiedMembers>,
}

/// Members of `source` on the node, with the fingerprint of their metadata.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CopiedMembers {
    members: Vec<String>,
    fingerprint: String,
    /// Result of [`content_digest`]. Unlike `fingerprint`, it is the same after an undo has restored the files.
    #[serde(default)]
    digest: String,
}

/// Returns a digest of the content, owner and mode of each member that no other resource manages.
fn content_digest(desired: &Desired, members: &[String]) -> NodeResult<String> {
    let observed = archives::observe(desired.path.as_bytes(), members)
        .before_change("look at the copied files")?;
    let mut hasher = DefaultHasher::new();
    for name in members
        .iter()
        .filter(|name| !name.ends_with('/') && observed.missing.binary_search(name).is_err())
    {
        let path = desired.absolute_path(name);
        let found = Object::open(path.as_bytes()).and_then(|object| object.observe(Detail::DIGEST));
        let found = found.before_change(&format!("read `{path}`"))?;
        (
            name,
            found.map(|found| (found.digest, found.target, found.owner, found.group, found.mode)),
        )
            .hash(&mut hasher);
    }
    Ok(format!("{:016x}", hasher.finish()))
}

pub fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
    let owner =
        desired.owner.as_ref().map_or(Ok(None), |owner| Principal::look_up_user(owner, "owner"))?;
    let group = desired
        .group
        .as_ref()
        .map_or(Ok(None), |group| Principal::look_up_group(group, "group"))?;
    let top = observe(&desired.path)?;
    if top.as_ref().is_some_and(|top| top.kind != Kind::Directory) {
        return Err(unchanged(
            Diagnostic::at("path", format!("`{}` is not a directory", desired.path))
                .hint("in place of a symbolic link, name its destination"),
        ));
    }
    let recorded = last_run_record(desired, context);
    let is_known = recorded.is_some();
    let Record { own, adopted, copied } = recorded.unwrap_or_default();
    // A rule of sudo goes once it is no longer declared, whoever has added or changed it.
    let gives_access = desired.path == "/etc/sudoers.d";
    let mut found: Vec<String> =
        own.iter().filter(|name| gives_access || !adopted.contains(*name)).cloned().collect();
    let mut state = State { exists: top.is_some(), is_known, owner, group, ..State::default() };
    let mut declared: BTreeSet<String> =
        desired.directories().into_iter().map(|name| format!("{name}/")).collect();
    if let Some(archive) = desired.archive(owner, group) {
        let compared = archives::compare(desired.path.as_bytes(), &archive, &found);
        // A resource that is no longer declared has no source to compare with.
        if let (Err(HostError::Denied(_)), Some(CopiedMembers { members, fingerprint, digest })) =
            (&compared, &copied)
        {
            let observed = archives::observe(desired.path.as_bytes(), members)
                .before_change("look at the copied files")?;
            if observed.fingerprint != *fingerprint && content_digest(desired, members)? != *digest
            {
                state.differing.push(("*".to_owned(), "it differs"));
            }
            return Ok(state);
        }
        let compared = compared.before_change("compare the directory")?;
        let digest = match copied {
            Some(copied) if copied.fingerprint == compared.fingerprint => copied.digest,
            // Only a directory that needs no change is recorded.
            _ if !compared.missing.is_empty() || !compared.changed.is_empty() => String::new(),
            _ => content_digest(desired, &compared.members)?,
        };
        state.copied = Some(CopiedMembers {
            members: compared.members.clone(),
            fingerprint: compared.fingerprint,
            digest,
        });
        state.differing.extend(compared.changed.into_iter().map(|name| (name, "it differs")));
        state.differing.extend(
            compared
                .missing
                .into_iter()
                .filter(|name| name != "./")
                .map(|name| (name, REASON_MISSING)),
        );
        declared.extend(compared.members);
    }
    let revealed = reveal(desired)?;
    for (name, text) in revealed.as_ref().unwrap_or(desired).texts() {
        declared.insert(name.clone());
        let path = desired.absolute_path(name);
        let is_asked =
            |reader: &Reader| state.overridden.is_none() && !reader.has_defaults_in(&path);
        if let Some(reader) = Reader::of(&path).filter(is_asked) {
            state.overridden = reader.overridden(&path, text.as_str(), &|_| true, read_text)?;
        }
        if let Some(why) = if state.exists {
            difference(desired, &state, name, text.as_str())?
        } else {
            Some(REASON_MISSING)
        } {
            state.differing.push((name.clone(), why));
            state.texts.insert(name.clone(), text.as_str().to_owned());
        }
    }
    state.own = declared.iter().filter(|name| !name.ends_with('/')).cloned().collect();
    if let Some(main) = readers::main_file(&desired.path)
        && desired.validate.is_none()
    {
        state.validation = readers::validation(main)?;
    }
    if !state.exists {
        return Ok(state);
    }
    let missing: BTreeSet<&String> = state
        .differing
        .iter()
        .filter(|(_, why)| *why == REASON_MISSING)
        .map(|(name, _)| name)
        .collect();
    let is_adopted = |name: &&String| {
        adopted.contains(*name) || !(own.contains(*name) || missing.contains(name))
    };
    state.adopted = state.own.iter().filter(is_adopted).cloned().collect();
    if desired.purge && desired.ensure() == Presence::Present {
        found.clear();
        collect_entries(desired, "", 0, &mut found)?;
    }
    found.retain(|name| !declared.contains(name));
    let earlier = if !desired.purge && !gives_access {
        context.prior.as_ref().and_then(|prior| json::parse::<Desired>(&prior.inputs).ok())
    } else {
        None
    };
    for (name, text) in
        earlier.iter().flat_map(Desired::texts).filter(|(_, text)| !text.is_sensitive())
    {
        if desired.files.is_some()
            && found.contains(name)
            && read_text(&desired.absolute_path(name))?.is_some_and(|found| found != text.as_str())
        {
            log::warning(&format!(
                "`{name}` is no longer declared, and stays because somebody has changed it"
            ));
            found.retain(|other| other != name);
        }
    }
    state.obsolete = obsolete_paths(desired, found)?;
    Ok(state)
}

/// Returns the files of the last run, if it managed the same directory and has not deleted them.
fn last_run_record(desired: &Desired, context: &Context) -> Option<Record> {
    let prior = context.prior.as_ref()?;
    let inputs: Desired = json::parse(&prior.inputs).ok()?;
    let record: Record = json::parse(prior.observed.as_ref()?).ok()?;
    let was_deleted = inputs.ensure() == Presence::Absent && desired.ensure() == Presence::Present;
    (inputs.path == desired.path && !was_deleted).then_some(record)
}

pub const REASON_MISSING: &str = "does not exist";

/// Reasons why a file with the declared text differs.
pub const REASON_OWNER_DIFFERS: &str = "the owner or group differs";
pub const REASON_MODE_DIFFERS: &str = "the mode differs";

/// Returns the reason why a file differs.
fn difference(
    desired: &Desired,
    state: &State,
    name: &str,
    text: &str,
) -> NodeResult<Option<&'static str>> {
    let path = desired.absolute_path(name);
    let (object, Some(found)) = open(&path)? else { return Ok(Some(REASON_MISSING)) };
    let has_text = || -> NodeResult<bool> {
        let read = || object.read(0, MAX_TEXT_BYTES).before_change(&format!("read `{path}`"));
        Ok(found.size == text.len() as u64 && read()? == text.as_bytes())
    };
    let has_owner = desired.owner.is_none() || state.owner == Some(found.owner);
    let has_group = desired.group.is_none() || state.group == Some(found.group);
    Ok(match found.kind {
        Kind::File if !has_text()? => Some("the content differs"),
        Kind::File if !has_owner || !has_group => Some(REASON_OWNER_DIFFERS),
        Kind::File if desired.mode.is_some_and(|mode| mode.bits() != found.mode) => {
            Some(REASON_MODE_DIFFERS)
        }
        Kind::File => None,
        Kind::Directory => {
            return Err(unchanged(Diagnostic::at("files", format!("`{path}` is a directory"))));
        }
        _ => Some("it is not a regular file"),
    })
}

/// Adds everything in the directory `above`.
fn collect_entries(
    desired: &Desired,
    above: &str,
    depth: usize,
    found: &mut Vec<String>,
) -> NodeResult<()> {
    let path = desired.absolute_path(above);
    let path = path.trim_end_matches('/');
    if depth > MAX_DEPTH {
        return Err(unchanged(Diagnostic::at("purge", format!("`{path}` is too deep"))));
    }
    let object = Object::open(path.as_bytes()).before_change(&format!("open `{path}`"))?;
    for name in object.read_directory().before_change(&format!("read the names in `{path}`"))? {
        let Ok(name) = String::from_utf8(name) else {
            return Err(unchanged(Diagnostic::at(
                "purge",
                format!("`{path}` has a file whose name is not UTF-8"),
            )));
        };
        let name = format!("{above}{name}");
        match observe(&desired.absolute_path(&name))? {
            Some(_) if desired.keeps(&name) => found.push(name),
            Some(entry) if entry.kind == Kind::Directory => {
                collect_entries(desired, &format!("{name}/"), depth + 1, found)?;
                found.push(format!("{name}/"));
            }
            Some(_) => found.push(name),
            None => {}
        }
    }
    Ok(())
}

/// Returns those of the undeclared files and directories that exist, and that neither `keep` nor
/// another resource names.
fn obsolete_paths(desired: &Desired, undeclared: Vec<String>) -> NodeResult<Vec<String>> {
    let (spared, candidates): (Vec<String>, Vec<String>) =
        undeclared.into_iter().partition(|name| desired.keeps(name));
    if candidates.is_empty() {
        return Ok(candidates);
    }
    // This also lists the files that other resources manage.
    let observed = match archives::observe(desired.path.as_bytes(), &candidates) {
        Err(HostError::NotFound) => return Ok(Vec::new()),
        observed => observed.before_change("look at other files in the directory")?,
    };
    let missing: BTreeSet<String> = observed.missing.into_iter().collect();
    let obsolete: Vec<String> =
        candidates.into_iter().filter(|name| !missing.contains(name)).collect();
    // A directory stays if one of its files does.
    let needed_directories: BTreeSet<&str> = missing
        .iter()
        .chain(&spared)
        .flat_map(|name| parents(name.trim_end_matches('/')))
        .collect();
    Ok(obsolete
        .iter()
        .filter(|name| !needed_directories.contains(name.trim_end_matches('/')))
        .cloned()
        .collect())
}
