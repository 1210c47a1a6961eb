//! Compares the directory with the archive, and unpacks what differs.

use std::collections::BTreeSet;

use runtime_sdk::unstable::archives::{self, Comparison};
use runtime_sdk::{
    Action, Change, CheckResult, Context, Diagnostic, HostCall as _, HostError,
    InterruptedOperation, Needed, NodeResult, Outcome, Principal, Progress, Reading, Verification,
    json,
};

use crate::record::Record;
use crate::{Desired, SOURCE_SLOT, Source};

/// Number of files that a plan names.
const MAX_FILES_NAMED_IN_PLAN: usize = 3;

/// Necessary changes.
#[derive(Debug, Clone, Default)]
pub struct Work {
    missing: Vec<String>,
    changed: Vec<String>,
    obsolete: Vec<String>,
    /// Members that this run or an earlier one creates.
    own: BTreeSet<String>,
}

/// Numeric owner and group that the files got.
pub type Applied = (Option<u32>, Option<u32>);

pub fn check(desired: &Desired, context: &Context) -> NodeResult<CheckResult<Work>> {
    let last = Record::of_last_run(desired, context);
    let Some(source) = &desired.source else {
        return check_absent(desired, last.map(|(record, _)| record).unwrap_or_default());
    };
    let ids = (look_up_user(source)?, look_up_group(source)?);
    let (record, is_same) = last.unwrap_or_default();
    let is_same = is_same && (record.owner, record.group) == ids;
    if is_same {
        let found = archives::observe(desired.path.as_bytes(), &record.members())
            .before_change("look at the unpacked files")?;
        if found.fingerprint == record.fingerprint {
            return in_sync(&record);
        }
    }
    let compared =
        match archives::compare(desired.path.as_bytes(), &archive(source, ids), &record.own) {
            // A resource that is no longer declared has no archive to compare with.
            Err(HostError::Denied(_)) if is_same => {
                let change =
                    Change::new(SOURCE_SLOT, None, None, "the unpacked files were changed")?;
                return Ok(CheckResult::NeedsApply(Needed::new(
                    Action::Update,
                    vec![change],
                    Work::default(),
                )));
            }
            compared => compared.before_change("compare the archive")?,
        };
    let mut changes = changes(&compared)?;
    for (name, principal, id) in [("owner", &source.owner, ids.0), ("group", &source.group, ids.1)]
    {
        if principal.is_some() && id.is_none() {
            changes.push(Change::new(
                name,
                None,
                json::value(principal).ok(),
                "it does not exist yet",
            )?);
        }
    }
    let is_first = record == Record::default();
    let known: BTreeSet<_> = record.own.iter().collect();
    let foreign: Vec<_> = without_directories(&compared.changed)
        .filter(|name| !known.contains(name))
        .map(String::as_str)
        .collect();
    if !foreign.is_empty() {
        runtime_sdk::log::warning(&format!(
            "the archive replaces files that it has not unpacked: `{}` ({} in all); to keep a file, declare it with `file`",
            foreign[..foreign.len().min(MAX_FILES_NAMED_IN_PLAN)].join("`, `"),
            foreign.len()
        ));
    }
    let created = record.own.into_iter().filter(|name| !record.adopted.contains(name));
    let own: BTreeSet<String> = created.chain(compared.missing.iter().cloned()).collect();
    if changes.is_empty() {
        return in_sync(&new_record(compared, &own, ids));
    }
    // A later run can remove the files, whatever else was in the directory before.
    let action = if is_first { Action::Create } else { Action::Update };
    let Comparison { missing, changed, obsolete, .. } = compared;
    Ok(CheckResult::NeedsApply(Needed::new(
        action,
        changes,
        Work { missing, changed, obsolete, own },
    )))
}

fn check_absent(desired: &Desired, record: Record) -> NodeResult<CheckResult<Work>> {
    let found = archives::observe(desired.path.as_bytes(), &record.own)
        .before_change("look at the unpacked files")?;
    let missing: BTreeSet<String> = found.missing.into_iter().collect();
    let obsolete: Vec<String> = record
        .own
        .into_iter()
        .filter(|name| !missing.contains(name) && !record.adopted.contains(name))
        .collect();
    match summarize_files("ensure", "removes", &obsolete)? {
        None => in_sync(&Record::default()),
        Some(change) => Ok(CheckResult::NeedsApply(Needed::new(
            Action::Delete,
            vec![change],
            Work { obsolete, ..Work::default() },
        ))),
    }
}

pub fn apply(desired: &Desired, work: &Work) -> NodeResult<(Outcome, Applied)> {
    let path = desired.path.as_bytes();
    let mut progress = Progress::new();
    let Some(source) = &desired.source else {
        progress.stepwise("remove the unpacked files", archives::remove(path, &work.obsolete))?;
        return Ok((Outcome::changed(), (None, None)));
    };
    let owner = source.owner.as_ref().map(|owner| owner.find_user("owner")).transpose()?;
    let group = source.group.as_ref().map(|group| group.find_group("group")).transpose()?;
    let members = [work.missing.as_slice(), &work.changed].concat();
    let unpacked =
        archives::unpack(path, &archive(source, (owner, group)), &members, &work.obsolete);
    if unpacked == Err(HostError::NotFound) {
        let error = Diagnostic::at("path", "the directory above it does not exist");
        return Err(progress.failed(error.hint("declare that directory with the type `file`")));
    }
    progress.whole("unpack the archive", unpacked)?;
    Ok((Outcome::changed(), (owner, group)))
}

pub fn verify(desired: &Desired, work: &Work, ids: &Applied) -> NodeResult<Verification> {
    let path = desired.path.as_bytes();
    let Some(source) = &desired.source else {
        let found =
            archives::observe(path, &work.obsolete).before_change("look at the removed files")?;
        let missing: BTreeSet<String> = found.missing.into_iter().collect();
        let left: Vec<String> = without_directories(&work.obsolete)
            .filter(|name| !missing.contains(*name))
            .cloned()
            .collect();
        return match summarize_files("ensure", "removes", &left)? {
            None => Ok(Verification::Converged(Some(json::value(&Record::default())?))),
            Some(change) => Ok(Verification::NotConverged(vec![change])),
        };
    };
    let recorded: Vec<String> = work.own.iter().cloned().collect();
    let mut compared = archives::compare(path, &archive(source, *ids), &recorded)
        .before_change("compare the archive")?;
    // A directory stays if somebody else has a file in it.
    compared.obsolete.retain(|name| !name.ends_with('/'));
    let changes = changes(&compared)?;
    if changes.is_empty() {
        return Ok(Verification::Converged(Some(json::value(&new_record(
            compared, &work.own, *ids,
        ))?)));
    }
    Ok(Verification::NotConverged(changes))
}

pub fn recover(desired: &Desired, operation: &InterruptedOperation) -> NodeResult<()> {
    let discarded = archives::discard_staged(desired.path.as_bytes(), &operation.staging_name);
    discarded.before_change("remove the files of the interrupted run")
}

fn look_up_user(source: &Source) -> NodeResult<Option<u32>> {
    source.owner.as_ref().map_or(Ok(None), |owner| Principal::look_up_user(owner, "owner"))
}

fn look_up_group(source: &Source) -> NodeResult<Option<u32>> {
    source.group.as_ref().map_or(Ok(None), |group| Principal::look_up_group(group, "group"))
}

fn archive(source: &Source, (owner, group): Applied) -> archives::Archive {
    let Source { asset, strip, include, .. } = source;
    archives::Archive {
        asset: asset.name().unwrap_or_default().to_owned(),
        strip: *strip,
        include: include.clone().unwrap_or_default(),
        owner,
        group,
    }
}

fn in_sync(record: &Record) -> NodeResult<CheckResult<Work>> {
    Ok(CheckResult::InSync(Reading { observed: Some(json::value(record)?), ..Reading::default() }))
}

fn new_record(compared: Comparison, own: &BTreeSet<String>, (owner, group): Applied) -> Record {
    let adopted = without_directories(&compared.members)
        .filter(|name| !own.contains(*name))
        .cloned()
        .collect();
    let is_own = |name: &String| !name.ends_with('/') || own.contains(name);
    let (own, existing) = compared.members.into_iter().partition(is_own);
    Record { own, adopted, existing, fingerprint: compared.fingerprint, owner, group }
}

fn changes(compared: &Comparison) -> NodeResult<Vec<Change>> {
    let lists = [
        ("creates", &compared.missing),
        ("changes", &compared.changed),
        ("removes", &compared.obsolete),
    ];
    lists
        .into_iter()
        .filter_map(|(verb, names)| summarize_files(SOURCE_SLOT, verb, names).transpose())
        .collect()
}

fn without_directories(names: &[String]) -> impl Iterator<Item = &String> {
    names.iter().filter(|name| !name.ends_with('/'))
}

/// Returns a change that counts the files and names the first ones. Directories count only without
/// files. `None` if there are no names.
fn summarize_files(attribute: &str, verb: &str, names: &[String]) -> NodeResult<Option<Change>> {
    if names.is_empty() {
        return Ok(None);
    }
    let (mut named, mut what): (Vec<&str>, _) =
        (without_directories(names).map(String::as_str).collect(), "file");
    if named.is_empty() {
        named = names.iter().map(String::as_str).collect();
        what = "directory";
    }
    let count = named.len();
    let what = match (count, what) {
        (1, _) => what.to_owned(),
        (_, "file") => "files".to_owned(),
        _ => "directories".to_owned(),
    };
    let more = if count > MAX_FILES_NAMED_IN_PLAN {
        format!(" and {} more", count - MAX_FILES_NAMED_IN_PLAN)
    } else {
        String::new()
    };
    let first = named[..count.min(MAX_FILES_NAMED_IN_PLAN)].join("`, `");
    Change::new(attribute, None, None, format!("{verb} {count} {what}: `{first}`{more}")).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(names: &[&str]) -> Option<String> {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        summarize_files(SOURCE_SLOT, "creates", &names).unwrap().map(|change| change.reason)
    }

    #[test]
    fn summary_counts_files_and_names_first() {
        assert_eq!(reason(&[]), None);
        assert_eq!(reason(&["./", "a/", "a/b"]).as_deref(), Some("creates 1 file: `a/b`"));
        assert_eq!(
            reason(&["a", "b", "c", "d", "e"]).as_deref(),
            Some("creates 5 files: `a`, `b`, `c` and 2 more")
        );
        assert_eq!(reason(&["./", "a/"]).as_deref(), Some("creates 2 directories: `./`, `a/`"));
    }
}
