//! Formats the results of several hosts: in the order of the hosts, and equal changes once.

use std::collections::BTreeMap;
use std::error::Error;

use host_access::terminal::{block, line, paragraph};
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::{count, markdown};
use runtime_model::report::{Note, Outcome, Report, RunMode};
use runtime_report::{ReportStyle, Review, Topic};
use serde_json::{Value as Json, json};

/// The end of a host, as the totals count it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HostOutcome {
    Failed,
    /// No connection before anything has changed.
    Unreachable,
    Interrupted,
    NotRun,
    WithChanges,
    Unchanged,
}

/// Result of one host.
#[derive(Clone)]
pub(crate) struct HostResult {
    pub(crate) host: String,
    pub(crate) outcome: HostOutcome,
    /// `None` if the host has not run.
    pub(crate) exit: Option<Exit>,
    pub(crate) report: Option<Report>,
    /// Reason why the host has no report, or has failed after it.
    pub(crate) error: Option<String>,
    /// Warnings of the controller, which the host cannot hide.
    pub(crate) notes: Vec<Note>,
    /// Steps and reboots, planned or done.
    pub(crate) steps: Vec<String>,
}

impl HostResult {
    pub(crate) fn not_run(host: &str, reason: &str) -> Self {
        let (report, notes, steps) = Default::default();
        let error = Some(format!("not run, because {reason}"));
        Self {
            host: host.to_owned(),
            outcome: HostOutcome::NotRun,
            exit: None,
            report,
            error,
            notes,
            steps,
        }
    }

    pub(crate) fn of_error(host: &str, error: &CommandError) -> Self {
        let mut result = Self::not_run(host, "");
        result.fail(error.exit(), message(error));
        result
    }

    pub(crate) fn unreachable(host: &str, error: &CommandError) -> Self {
        match Self::of_error(host, error) {
            result if result.outcome == HostOutcome::Interrupted => {
                Self::not_run(host, INTERRUPTED)
            }
            result if result.exit == Some(Exit::Locked) => result,
            result => Self { outcome: HostOutcome::Unreachable, ..result },
        }
    }

    pub(crate) fn of_report(host: &str, report: Report, detailed_exitcode: bool) -> Self {
        let has_changes = report
            .resources
            .iter()
            .any(|resource| matches!(resource.outcome, Outcome::Changed | Outcome::WouldChange));
        let exit = Exit::of_report(&report, detailed_exitcode);
        let outcome = match exit {
            Exit::Done | Exit::Changed if !has_changes => HostOutcome::Unchanged,
            Exit::Done | Exit::Changed => HostOutcome::WithChanges,
            // A plan for a new host often depends on values that only an apply knows.
            Exit::NotConverged if report.mode == RunMode::Noop => HostOutcome::WithChanges,
            Exit::NotConverged if report.is_good_rehearsal() => HostOutcome::WithChanges,
            // An account that stays on one host must not keep its key on the others.
            Exit::NotConverged
                if report.resources.iter().all(|resource| resource.outcome.meets_requirement()) =>
            {
                HostOutcome::WithChanges
            }
            _ => HostOutcome::Failed,
        };
        Self {
            outcome,
            exit: Some(exit),
            report: Some(report),
            error: None,
            ..Self::not_run(host, "")
        }
    }

    pub(crate) fn fail(&mut self, exit: Exit, error: String) {
        self.outcome =
            if exit == Exit::Interrupted { HostOutcome::Interrupted } else { HostOutcome::Failed };
        self.exit = Some(exit);
        self.error = Some(error);
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        matches!(self.outcome, HostOutcome::WithChanges | HostOutcome::Unchanged)
    }

    fn summary(&self) -> String {
        let error = self.error.iter().filter_map(|error| error.lines().next().map(line));
        self.report.iter().map(runtime_report::summary).chain(error).collect::<Vec<_>>().join("; ")
    }

    /// Returns the lines of each thing that there is to say, apart from the summary.
    fn blocks(&self, style: &ReportStyle) -> Vec<Vec<String>> {
        let notes = self.notes.iter().map(|note| runtime_report::note_lines(note, &style.palette));
        let report = self.report.iter().flat_map(|report| runtime_report::blocks(report, style));
        let steps = self.steps.iter().map(|step| paragraph("  >", step, "      "));
        let error = self.error.iter().filter(|error| error.contains('\n'));
        notes
            .chain(report)
            .chain(steps)
            .chain(error.map(|error| paragraph("error:", error, "  ")))
            .collect()
    }
}

/// Reason for [`HostResult::not_run`] after Ctrl-C.
pub(crate) const INTERRUPTED: &str = "the run was interrupted";

/// Returns an error with its causes, without the `error:` of diagnostics.
pub fn message(error: &dyn Error) -> String {
    let text = host_access::text::error_chain(error);
    text.strip_prefix("error: ").unwrap_or(&text).trim().to_owned()
}

/// Returns a list such as `db1, web1..web4`. A range has every number in between.
pub fn host_list<'n>(names: impl IntoIterator<Item = &'n str>) -> String {
    let follows = |earlier: &&str, later: &&str| {
        let stem = earlier.trim_end_matches(|c: char| c.is_ascii_digit());
        let number = earlier[stem.len()..].parse::<u32>();
        let width = earlier.len() - stem.len();
        number.is_ok_and(|number| *later == format!("{stem}{:0width$}", u64::from(number) + 1))
    };
    let names: Vec<_> = names.into_iter().collect();
    let ranges = names.chunk_by(follows).map(|range| match range {
        [first, _, .., last] => format!("{first}..{last}"),
        _ => range.join(", "),
    });
    line(&ranges.into_iter().collect::<Vec<_>>().join(", "))
}

/// Groups the items that have equal keys, in the order of their first ones.
pub fn group_by<K: Ord, T>(items: impl IntoIterator<Item = (K, T)>) -> Vec<Vec<T>> {
    let mut indices = BTreeMap::new();
    let mut groups = Vec::<Vec<T>>::new();
    for (key, item) in items {
        let index = *indices.entry(key).or_insert(groups.len());
        groups.resize_with(groups.len().max(index + 1), Vec::new);
        groups[index].push(item);
    }
    groups
}

/// Returns what two blocks must share to be shown once: all but the context of their diffs, and the
/// names of their hosts.
fn fold_key(lines: &[String], host: &str) -> Vec<String> {
    let mut key = Vec::new();
    let mut is_in_diff = false;
    for text in lines {
        let text = anstream::adapter::strip_str(text).to_string();
        let inner = text.strip_prefix("        ");
        is_in_diff = inner.is_some_and(|inner| is_in_diff || inner.starts_with("@@"));
        if !(is_in_diff && inner.is_none_or(|inner| !inner.starts_with(['+', '-', '(']))) {
            key.push(host_access::text::replace_word(&text, host, "\0"));
        }
    }
    key
}

/// A block that several hosts share, with the lines of the first.
struct FoldedBlock<'r> {
    hosts: Vec<&'r str>,
    /// True if the lines of another host differ from these.
    has_variants: bool,
    /// True if each host has its own name in the lines.
    has_own_names: bool,
    lines: Vec<String>,
}

/// Returns the blocks of all hosts, below headings that name the hosts that have them.
fn sections(results: &[HostResult], style: &ReportStyle) -> Vec<(String, Vec<String>)> {
    let blocks = results.iter().flat_map(|result| {
        let host = result.host.as_str();
        let mut counts = BTreeMap::<_, usize>::new();
        result.blocks(style).into_iter().map(move |lines| {
            let key = fold_key(&lines, host);
            let count = counts.entry(key.clone()).and_modify(|count| *count += 1).or_default();
            ((key, *count), (host, lines))
        })
    });
    let folded = group_by(blocks).into_iter().map(|mut group| {
        let has_variants = group.iter().any(|(_, lines)| *lines != group[0].1);
        let hosts: Vec<_> = group.iter().map(|(host, _)| *host).collect();
        let has_own_names =
            has_variants && fold_key(&group[0].1, group[0].0).iter().any(|key| key.contains('\0'));
        (
            hosts.clone(),
            FoldedBlock { hosts, has_variants, has_own_names, lines: group.swap_remove(0).1 },
        )
    });
    let section = |blocks: Vec<FoldedBlock<'_>>| {
        let mut heading = format!("on {}", host_list(blocks[0].hosts.iter().copied()));
        if blocks.iter().any(|block| block.has_variants) {
            let names = blocks.iter().any(|block| block.has_own_names);
            let names = if names { ", each with its own name" } else { "" };
            heading += &format!(" (as on {}{names})", line(blocks[0].hosts[0]));
        }
        (heading, blocks.into_iter().flat_map(|block| block.lines).collect())
    };
    group_by(folded).into_iter().map(section).collect()
}

/// Returns a row for each distinct summary, with all its hosts.
fn rows(results: &[HostResult]) -> Vec<String> {
    let groups = group_by(results.iter().map(|result| (result.summary(), result)));
    let row = |group: &Vec<&HostResult>| {
        format!(
            "{}: {}",
            host_list(group.iter().map(|result| result.host.as_str())),
            group[0].summary()
        )
    };
    groups.iter().map(row).collect()
}

/// Returns one summary for all plans. An item that only some hosts have names these hosts.
fn review_lines(results: &[HostResult], style: &ReportStyle) -> Vec<String> {
    let mut items = Vec::new();
    for result in results {
        let Some(plan) = result.report.as_ref().filter(|report| report.mode == RunMode::Noop)
        else {
            continue;
        };
        let mut own = Review::of(plan, style);
        for step in &result.steps {
            own.add(Topic::Runs, step.lines().next().unwrap_or_default());
        }
        items.extend(own.items().iter().map(|item| (item.clone(), (item.clone(), &*result.host))));
    }

    let mut review = Review::default();
    for group in group_by(items) {
        let ((topic, text), _) = &group[0];
        if group.len() == results.len() {
            review.add(*topic, text);
        } else {
            let hosts = host_list(group.iter().map(|(_, host)| *host));
            review.add(*topic, &format!("{text} (on {hosts})"));
        }
    }
    review.lines(style)
}

fn totals(results: &[HostResult]) -> String {
    let words = [
        (HostOutcome::Failed, "failed"),
        (HostOutcome::Unreachable, "unreachable"),
        (HostOutcome::Interrupted, "interrupted"),
        (HostOutcome::NotRun, "not run"),
        (HostOutcome::WithChanges, "with changes"),
        (HostOutcome::Unchanged, "unchanged"),
    ];
    let counts = words.into_iter().filter_map(|(outcome, word)| {
        let number = results.iter().filter(|result| result.outcome == outcome).count();
        (number > 0).then(|| format!("{number} {word}"))
    });
    let named = |words: &str, holds: fn(&Report) -> bool| {
        let hosts = results.iter().filter(|result| result.report.as_ref().is_some_and(holds));
        let hosts = host_list(hosts.map(|result| result.host.as_str()));
        if hosts.is_empty() { hosts } else { format!("; {words} on {hosts}") }
    };
    format!(
        "{}: {}{}{}",
        count(results.len(), "host"),
        counts.into_iter().collect::<Vec<_>>().join(", "),
        named("drift", |report| report.resources.iter().any(|resource| resource.drift)),
        named("reboot needed", |report| report.needs_reboot),
    )
}

pub(crate) fn render(results: &[HostResult], style: &ReportStyle) -> String {
    let strong = style.palette.strong;
    let mut lines = Vec::new();
    for (heading, blocks) in sections(results, style) {
        lines.push(format!("{strong}{heading}:{strong:#}"));
        lines.extend(blocks.into_iter().chain([String::new()]));
    }
    lines.extend(review_lines(results, style));
    lines.extend(rows(results));
    lines.extend((results.len() > 1).then(|| format!("{strong}{}{strong:#}", totals(results))));
    lines.into_iter().map(|line| line + "\n").collect()
}

fn render_markdown(results: &[HostResult], details: bool) -> String {
    let style = ReportStyle { details, ..ReportStyle::default() };
    let mut changes = String::new();
    for (heading, lines) in sections(results, &style) {
        changes += &format!("\n#### {heading}\n\n{}", markdown::code_block(&lines));
    }

    let summary = [review_lines(results, &style), rows(results)].concat();
    let summary = markdown::code_block(&summary);
    format!("### Plan for {}\n\n{summary}{}", totals(results), markdown::folded(&changes))
}

/// Writes the record of each host, and returns the answer of the command.
pub(crate) fn answer(
    results: &[HostResult],
    as_markdown: bool,
    output: &CommandOutput,
) -> CommandResult {
    for result in results {
        let Some(exit) = result.exit else { continue };
        output.record("host", || {
            let notes = result.notes.iter().map(|note| note.message.as_str());
            [
                ("host", json!(result.host)),
                ("exit", json!(exit.code())),
                ("report", json!(result.report)),
                ("error", json!(result.error)),
                ("steps", json!(result.steps)),
                ("warnings", notes.collect()),
            ]
        });
    }
    let style = output.report_style();
    let text =
        if as_markdown { render_markdown(results, style.details) } else { render(results, &style) };
    let (exit, data) = conclusion(results.iter().map(|result| (result.host.as_str(), result.exit)));
    CommandResult { exit, ..CommandResult::data(text, data) }
}

/// Returns the worst exit code, and the data of the `result` record. A host without a code has not run.
pub fn conclusion<'h>(exits: impl Iterator<Item = (&'h str, Option<Exit>)>) -> (Exit, Json) {
    let exits: Vec<_> = exits.into_iter().collect();
    let worst =
        Exit::ALL.into_iter().find(|exit| exits.iter().any(|(_, other)| *other == Some(*exit)));
    let hosts = exits
        .iter()
        .filter_map(|(host, exit)| Some(json!({ "host": host, "exit": (*exit)?.code() })));
    let not_run = exits.iter().filter(|(_, exit)| exit.is_none()).map(|(host, _)| host);
    (
        worst.unwrap_or(Exit::Done),
        json!({ "hosts": Vec::from_iter(hosts), "not_run": Vec::from_iter(not_run) }),
    )
}

/// Returns the text of a host in lines that are safe for a terminal.
pub fn safe_text(text: &str) -> String {
    block(text).iter().map(|line| format!("{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use runtime_controller::remote::RemoteError;
    use runtime_model::report::Change;
    use runtime_report::samples;

    use super::*;

    #[test]
    fn one_change_on_forty_hosts_is_short() {
        let result = |number: usize| {
            let host = format!("n{number:02}");
            let diff =
                format!("@@ -{number},2 +{number},2 @@\n id {number}\n-old {host}\n+new {host}\n");
            let mut edited = samples::mode_update();
            edited.changes = vec![Change {
                path: None,
                attribute: "content".into(),
                diff: Some(diff),
                ..edited.changes[0].clone()
            }];
            let drifted = (number == 7).then(|| runtime_model::report::ResourceReport {
                drift: true,
                ..samples::mode_update()
            });
            let report = samples::report([edited].into_iter().chain(drifted).collect());
            match number {
                3 => HostResult::unreachable(
                    &host,
                    &RemoteError::Connection("no route".into()).into(),
                ),
                _ => HostResult::of_report(&host, report, false),
            }
        };
        let results: Vec<_> = (1..=40).map(result).collect();
        insta::assert_snapshot!(render(&results, &ReportStyle::default()), @r#"
        on n01, n02, n04..n40 (as on n01, each with its own name):
          ~ file.hosts will be updated
              content:
                @@ -1,2 +1,2 @@
                 id 1
                -old n01
                +new n01

        on n07:
          ~ file.hosts will be updated (drift: changed since the last run)
              mode = "0600" -> "0644"

        n01, n02, n04..n06, n08..n40: plan: 1 to update
        n03: cannot connect: no route
        n07: plan: 2 to update
        40 hosts: 1 unreachable, 39 with changes; drift on n07
        "#);
    }

    #[test]
    fn ranges_have_no_gaps() {
        let names = ["web8", "web9", "web10", "web12", "a", "n09", "n10"];
        assert_eq!(host_list(names), "web8..web10, web12, a, n09, n10");
    }
}
