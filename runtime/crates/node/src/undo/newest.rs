//! Chooses the run for an `undo` that names none: the newest run of this project that has changed something, or may have.
//!
//! Exactly those runs have a log. So the content of a log plays no part in the choice.

use std::collections::BTreeSet;

use runtime_model::error::ErrorKind;
use runtime_model::ids::{OwnerName, RunId};
use runtime_model::project::WorkingDirectory;
use runtime_model::report::{Note, Severity};
use runtime_state::undo_logs::{LogHeader, StoredLog, UndoLogs};
use runtime_state::{MAX_STORED_RUNS, RunEnding, RunKind, RunRecord, StateSnapshot, StateView};

use super::{is_undone, may_have_changed, nothing_to_undo};
use crate::error::{NodeError, quoted_list};
use crate::request::NodeRequest;
use crate::stored_report;

/// Maximum number of runs that one note lists.
const MAX_LISTED_RUNS: usize = 5;

/// An apply with a log.
struct LoggedRun<'l> {
    header: &'l LogHeader,
    is_undone: bool,
}

/// Reason why no run can be chosen.
#[derive(Debug, PartialEq, Eq)]
enum NoChoice<'l> {
    NothingLeft,
    SeveralManifests(Vec<&'l OwnerName>),
    /// This is the newest run of its name, but it may be that of another project.
    UnclearOrigin(&'l LogHeader),
}

/// Returns the run that `undo` takes in `directory`, or for the manifest `owner`. `None` if an interrupted undo comes first.
///
/// # Errors
/// If the project has no such run, or if it is unclear which project the operator means.
pub fn newest_run(
    request: &NodeRequest,
    directory: &WorkingDirectory,
    owner: Option<&OwnerName>,
) -> Result<Option<RunId>, NodeError> {
    let state = StateSnapshot::open(&request.location(), &request.scratch)?;
    let logs = UndoLogs::of(&request.state_dir)?.list();
    if logs.iter().any(StoredLog::is_interrupted_undo) {
        return Ok(None);
    }

    let runs: Vec<_> = logs
        .iter()
        .filter(|log| log.header.undo.is_none())
        .map(|log| LoggedRun { header: &log.header, is_undone: is_undone(&logs, log) })
        .collect();
    let holders: BTreeSet<_> =
        state.view().holdings(None, None)?.into_iter().map(|holding| holding.owner).collect();

    match choose(&runs, &holders, directory, owner) {
        Ok(header) => Ok(Some(header.run.clone())),
        Err(NoChoice::NothingLeft) => {
            let own = owner.or(directory.manifest.as_ref().map(|name| &name.owner));
            let expired = own.map(|own| expired_run(state.view(), &logs, own)).transpose()?;
            Err(expired.flatten().unwrap_or_else(|| explain(NoChoice::NothingLeft, &runs)))
        }
        Err(reason) => Err(explain(reason, &runs)),
    }
}

/// Returns the error for a manifest whose runs have changed something, if the node has none of their logs left.
fn expired_run(
    view: &StateView,
    logs: &[StoredLog],
    owner: &OwnerName,
) -> Result<Option<NodeError>, NodeError> {
    if logs.iter().any(|log| log.header.owner == *owner) {
        return Ok(None);
    }

    for record in view.runs(Some(owner), MAX_STORED_RUNS)? {
        if record.kind == RunKind::Apply && has_reported_change(view, &record)? {
            let error = ErrorKind::Usage
                .error(format!(
                    "run {} of `{owner}` can no longer be rolled back, because the server keeps only the newest changes of all projects",
                    record.run
                ))
                .hint("apply the earlier version of the manifest; `undo { runs }` in the policy keeps more runs");
            return Ok(Some(error.into()));
        }
    }
    Ok(None)
}

/// `runs` has the oldest run first. `holders` are the manifests with objects on the node.
fn choose<'l>(
    runs: &[LoggedRun<'l>],
    holders: &'l BTreeSet<OwnerName>,
    directory: &WorkingDirectory,
    owner: Option<&OwnerName>,
) -> Result<&'l LogHeader, NoChoice<'l>> {
    let is_wanted = |name: &OwnerName| owner.is_none_or(|owner| owner == name);
    let runs: Vec<_> = runs.iter().filter(|run| is_wanted(&run.header.owner)).collect();
    let is_from_here = |log: &LogHeader| log.origin.is_some() && log.origin == directory.origin;

    // A project can have several manifests, and none of them needs to be `site.hcl`.
    let applied = runs.iter().map(|run| run.header).filter(|log| is_from_here(log));
    let names: BTreeSet<(&OwnerName, bool)> = applied
        .map(|log| (&log.owner, log.is_named))
        .chain(directory.manifest.iter().map(|name| (&name.owner, name.is_declared)))
        .filter(|(name, _)| is_wanted(name))
        .collect();

    let is_in_project = !names.is_empty();
    let has_declared_name = |log: &LogHeader| names.contains(&(&log.owner, true));
    let may_be_own = |log: &LogHeader| {
        !is_in_project
            || has_declared_name(log)
            || is_from_here(log)
            || (log.origin.is_none() && names.contains(&(&log.owner, false)))
    };
    let position = runs.iter().rposition(|run| !run.is_undone && may_be_own(run.header));
    let position = position.ok_or(NoChoice::NothingLeft)?;
    let newest = runs[position].header;

    if is_in_project {
        // The runs of version 0.3.0 have no origin either, but they come before all runs with one.
        let follows_known_origin = runs[..position]
            .iter()
            .any(|run| run.header.owner == newest.owner && run.header.origin.is_some());
        if newest.origin.is_none() && !has_declared_name(newest) && follows_known_origin {
            return Err(NoChoice::UnclearOrigin(newest));
        }
        return Ok(newest);
    }

    let mut owners: BTreeSet<_> = runs.iter().map(|run| &run.header.owner).collect();
    owners.extend(holders.iter().filter(|holder| is_wanted(holder)));
    if owners.len() > 1 {
        return Err(NoChoice::SeveralManifests(owners.into_iter().collect()));
    }

    let origins: BTreeSet<_> = runs.iter().filter_map(|run| run.header.origin).collect();
    if origins.len() > 1 && !newest.is_named {
        return Err(NoChoice::UnclearOrigin(newest));
    }
    Ok(newest)
}

fn explain(reason: NoChoice<'_>, runs: &[LoggedRun<'_>]) -> NodeError {
    let newest_of_all = runs.iter().rfind(|run| !run.is_undone).map(|run| run.header);

    let error = match (reason, newest_of_all) {
        (_, None) => return nothing_to_undo(),
        (NoChoice::NothingLeft, Some(LogHeader { run, owner, began, .. })) => ErrorKind::Usage
            .error("no run of this project has changes that can be rolled back")
            .hint(format!(
                "the newest run of another project is that of `{owner}` at {began}; to roll that run back, name it: `runtime undo {run}`"
            )),
        (NoChoice::SeveralManifests(owners), Some(newest)) => ErrorKind::Refused
            .error(format!("this server has several manifests: {}", quoted_list(&owners)))
            .hint(format!(
                "run `undo` in the directory of the project, or name the manifest; the newest change is from `--owner {}`",
                newest.owner
            )),
        (NoChoice::UnclearOrigin(LogHeader { run, owner, began, .. }), _) => ErrorKind::Refused
            .error(format!(
                "the runs of `{owner}` have come from several places, which may be different projects"
            ))
            .hint(format!(
                "name the run: the newest is `runtime undo {run}`, of {began}, and `runtime history` lists the others"
            )),
    };
    error.into()
}

/// Returns notes about the applies of the same name that are newer than `target`, and that the undo leaves out.
/// Idle runs and undone runs need none.
pub(super) fn passed_over(
    view: &StateView,
    logs: &[StoredLog],
    target: &LogHeader,
) -> Result<Vec<Note>, NodeError> {
    let mut records = view.runs(Some(&target.owner), MAX_STORED_RUNS)?;
    records.truncate(records.iter().take_while(|record| record.run != target.run).count());

    let mut failed = Vec::new();
    let mut expired = Vec::new();
    let mut of_others = Vec::new();
    for record in records.iter().filter(|record| record.kind == RunKind::Apply) {
        match logs.iter().find(|log| log.header.run == record.run) {
            Some(log) => {
                let is_of_other = !log.header.is_named && log.header.origin != target.origin;
                if is_of_other && !is_undone(logs, log) {
                    of_others.push(&record.run);
                }
            }
            None if has_reported_change(view, record)? => expired.push(&record.run),
            None if has_failed(record) => failed.push(&record.run),
            None => {}
        }
    }

    let groups = [
        (failed, "have failed without a change", Severity::Info),
        (of_others, "have come from another directory or repository", Severity::Warning),
        (expired, "no longer have a record of their changes", Severity::Warning),
    ];
    let notes = groups.into_iter().filter(|(runs, ..)| !runs.is_empty());
    Ok(notes.map(|(runs, reason, severity)| note(&runs, reason, severity)).collect())
}

fn note(runs: &[&RunId], reason: &str, severity: Severity) -> Note {
    let mut listed: Vec<_> = runs.iter().take(MAX_LISTED_RUNS).map(ToString::to_string).collect();
    if runs.len() > MAX_LISTED_RUNS {
        listed.push(format!("and {} more", runs.len() - MAX_LISTED_RUNS));
    }

    let message = format!("passes over newer runs that {reason}: {}", listed.join(", "));
    Note { kind: None, severity, message, hint: None }
}

/// A run without an ending was killed.
fn has_failed(record: &RunRecord) -> bool {
    !matches!(record.ending, Some(RunEnding::Converged | RunEnding::Incomplete))
}

fn has_reported_change(view: &StateView, record: &RunRecord) -> Result<bool, NodeError> {
    let Some(summary) = &record.summary else { return Ok(false) };
    if summary.changed > 0 || summary.failed == 0 {
        return Ok(summary.changed > 0);
    }

    let Some(text) = view.report(&record.run)? else { return Ok(false) };
    let report = stored_report::decode(&record.run, &text).ok();
    Ok(report.is_none_or(|report| report.resources.iter().any(may_have_changed)))
}

#[cfg(test)]
mod tests {
    use runtime_model::project::{ManifestName, OriginDigest};

    use super::*;

    /// Reads `OWNER@DIRECTORY`. `=` follows a declared name, and either part may be empty.
    fn place(text: &str) -> WorkingDirectory {
        let (name, directory) = text.split_once('@').unwrap();
        let owner = name.trim_end_matches('=').parse().ok();
        WorkingDirectory {
            origin: (!directory.is_empty()).then(|| OriginDigest::of(directory.as_bytes())),
            manifest: owner.map(|owner| ManifestName { owner, is_declared: name.ends_with('=') }),
        }
    }

    fn header(number: usize, text: &str) -> LogHeader {
        let WorkingDirectory { origin, manifest } = place(text.trim_start_matches('-'));
        let ManifestName { owner, is_declared } = manifest.unwrap();
        LogHeader {
            run: format!("{number:032x}").parse().unwrap(),
            owner,
            began: number.to_string(),
            release: String::new(),
            undo: None,
            origin,
            is_named: is_declared,
        }
    }

    #[test]
    fn undo_takes_newest_run_of_its_project() {
        // The runs, with `-` before an undone one. Then the working directory, `--owner`, and the choice.
        for (history, directory, owner, expected) in [
            ("site@a site@a -site@a", "site@a", "", "1"),
            ("site@a site@b", "site@a", "", "0"),
            ("site@a site@b", "@a", "", "0"),
            ("site@a site@b", "site@c", "", "nothing"),
            ("site@a site@b", "@c", "", "which run"),
            ("site@a site@b", "@c", "site", "which run"),
            ("site@a", "@c", "", "0"),
            ("-site@a site@b", "site@a", "", "nothing"),
            ("site@ site@", "site@a", "", "1"),
            ("site@a site@", "site@a", "", "which run"),
            ("shop=@a blog=@b", "shop=@c", "", "0"),
            ("shop=@a shop=@b blog=@c", "@a", "", "1"),
            ("shop=@a shop=@b", "@c", "", "1"),
            ("shop=@a shop=@", "shop=@a", "", "1"),
            ("shop=@a blog=@b", "@c", "", "which manifest"),
            ("shop=@a blog=@b", "blog=@b", "shop", "0"),
            ("site@a jobs@a", "site@a", "", "1"),
        ] {
            let texts: Vec<_> = history.split(' ').collect();
            let headers: Vec<_> =
                texts.iter().enumerate().map(|(number, text)| header(number, text)).collect();
            let runs: Vec<_> = (headers.iter().zip(&texts))
                .map(|(header, text)| LoggedRun { header, is_undone: text.starts_with('-') })
                .collect();

            let holders = BTreeSet::new();
            let owner = owner.parse().ok();
            let choice = match choose(&runs, &holders, &place(directory), owner.as_ref()) {
                Ok(header) => &header.began,
                Err(NoChoice::NothingLeft) => "nothing",
                Err(NoChoice::SeveralManifests(_)) => "which manifest",
                Err(NoChoice::UnclearOrigin(_)) => "which run",
            };

            assert_eq!(choice, expected, "{history} in {directory}");
        }
    }
}
