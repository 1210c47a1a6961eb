//! Prints the reports of several hosts: in the order of the hosts, and equal ones once.

use std::collections::BTreeMap;

use host_access::terminal::line;

use crate::cli::exit::Exit;
use crate::cli::render::count;

const NAMES_PER_LINE: usize = 10;

/// The end of a host, as the totals count it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HostOutcome {
    Failed,
    /// No connection before anything has changed.
    Unreachable,
    NotRun,
    WithChanges,
    Unchanged,
}

/// Result of one host.
pub(super) struct HostResult {
    pub(super) host: String,
    pub(super) outcome: HostOutcome,
    /// `None` if the host has not run.
    pub(super) exit: Option<Exit>,
    pub(super) has_drift: bool,
    /// The report or the error, and one line that sums it up.
    pub(super) text: String,
    pub(super) summary: String,
}

impl HostResult {
    pub(super) fn not_run(host: &str) -> Self {
        Self {
            host: host.to_owned(),
            outcome: HostOutcome::NotRun,
            exit: None,
            has_drift: false,
            text: String::new(),
            summary: "not run, because another host failed".to_owned(),
        }
    }
}

#[derive(Default)]
pub(super) struct Overview {
    /// Results that wait for that of an earlier host, by index.
    pending: BTreeMap<usize, HostResult>,
    /// Results in the order of the hosts, without their text.
    pub(super) results: Vec<HostResult>,
    /// Indices of the hosts that have each text.
    hosts_by_text: BTreeMap<String, Vec<usize>>,
}

impl Overview {
    /// Adds the result of the host at `index`. Returns the names and texts to print now.
    pub(super) fn add(&mut self, index: usize, result: HostResult) -> Vec<(String, String)> {
        self.pending.insert(index, result);
        let mut to_print = Vec::new();
        while let Some(mut result) = self.pending.remove(&self.results.len()) {
            let text = std::mem::take(&mut result.text);
            if !text.is_empty() && !self.hosts_by_text.contains_key(&text) {
                to_print.push((result.host.clone(), text.clone()));
            }
            self.hosts_by_text.entry(text).or_default().push(self.results.len());
            self.results.push(result);
        }
        to_print
    }

    /// Returns a row for each distinct report, with all its hosts. Several hosts also get totals.
    pub(super) fn table(&self) -> String {
        let mut groups = Vec::from_iter(self.hosts_by_text.values());
        groups.sort();
        let name = |index: &usize| line(&self.results[*index].host);
        let width = groups.iter().map(|group| name(&group[0]).len()).max().unwrap_or_default();
        let mut rows = Vec::new();
        for group in groups {
            rows.push(format!(
                "{:width$}  {}",
                name(&group[0]),
                line(&self.results[group[0]].summary)
            ));
            let others = Vec::from_iter(group[1..].iter().map(name));
            rows.extend(
                others
                    .chunks(NAMES_PER_LINE)
                    .map(|names| format!("  the same on {}", names.join(", "))),
            );
        }
        rows.extend((self.results.len() > 1).then(|| self.totals()));
        rows.into_iter().map(|row| row + "\n").collect()
    }

    fn totals(&self) -> String {
        let words = [
            (HostOutcome::Failed, "failed"),
            (HostOutcome::Unreachable, "unreachable"),
            (HostOutcome::NotRun, "not run"),
            (HostOutcome::WithChanges, "with changes"),
            (HostOutcome::Unchanged, "unchanged"),
        ];
        let counts = words.map(|(outcome, word)| {
            (self.results.iter().filter(|it| it.outcome == outcome).count(), word)
        });
        let counts = Vec::from_iter(
            counts
                .iter()
                .filter(|(number, _)| *number > 0)
                .map(|(number, word)| format!("{number} {word}")),
        );
        let drift = match self.results.iter().filter(|it| it.has_drift).count() {
            0 => String::new(),
            number => format!("; drift on {number}"),
        };
        format!("{}: {}{drift}", count(self.results.len(), "host"), counts.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_reports_appear_once_and_in_order() {
        let result = |index: usize| {
            let (outcome, text) = match index {
                3 => (HostOutcome::Unreachable, "cannot connect"),
                7 => (HostOutcome::WithChanges, "plan: 2 to update"),
                _ => (HostOutcome::WithChanges, "plan: 1 to update"),
            };
            let (text, summary) = (text.to_owned(), text.to_owned());
            HostResult {
                outcome,
                has_drift: index == 7,
                text,
                summary,
                ..HostResult::not_run(&format!("n{index}"))
            }
        };
        let mut overview = Overview::default();
        let printed = (0..14).rev().flat_map(|index| overview.add(index, result(index)));
        assert_eq!(Vec::from_iter(printed.map(|(host, _)| host)), ["n0", "n3", "n7"]);
        insta::assert_snapshot!(overview.table(), @r"
        n0  plan: 1 to update
          the same on n1, n2, n4, n5, n6, n8, n9, n10, n11, n12
          the same on n13
        n3  cannot connect
        n7  plan: 2 to update
        14 hosts: 1 unreachable, 13 with changes; drift on 1
        ");
    }
}
