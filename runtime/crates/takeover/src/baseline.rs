//! Compares the findings of a host with those that the project has accepted.

use std::collections::BTreeMap;

use findings::{Category, Finding, Listing};
use host_access::terminal::{line, shortened};
use serde::{Deserialize, Serialize};

/// Ids up to this length are aligned.
const MAX_COLUMN: usize = 48;

/// The accepted findings of one host.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Baseline {
    /// Fingerprints by id.
    findings: BTreeMap<String, String>,
    gaps: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Status {
    New,
    Changed,
    Accepted,
}

#[derive(Debug, Serialize)]
struct Row {
    id: String,
    category: Category,
    summary: String,
    status: Status,
}

#[derive(Debug, Serialize)]
pub struct Comparison {
    findings: Vec<Row>,
    /// Ids of the accepted findings that the host no longer has.
    gone: Vec<String>,
    gaps: Vec<String>,
    #[serde(skip)]
    pub has_new_gap: bool,
}

impl Baseline {
    pub fn of(found: &Listing<Finding>) -> Self {
        let findings =
            found.items.iter().map(|finding| (finding.id.clone(), finding.version.clone()));
        Self { findings: findings.collect(), gaps: found.gaps.clone() }
    }

    pub fn compare(&self, found: &Listing<Finding>) -> Comparison {
        let mut gone = self.findings.clone();
        let row = |finding: &Finding| Row {
            id: finding.id.clone(),
            category: finding.category,
            summary: shortened(&finding.summary, 200),
            status: match gone.remove(&finding.id) {
                None => Status::New,
                Some(accepted) if accepted == finding.version => Status::Accepted,
                Some(_) => Status::Changed,
            },
        };
        Comparison {
            findings: found.items.iter().map(row).collect(),
            gone: gone.into_keys().collect(),
            gaps: found.gaps.clone(),
            has_new_gap: found.gaps.iter().any(|gap| !self.gaps.contains(gap)),
        }
    }
}

impl Comparison {
    pub fn has_changes(&self) -> bool {
        !self.gone.is_empty() || self.findings.iter().any(|row| row.status != Status::Accepted)
    }

    pub fn text(&self, shows_accepted: bool) -> String {
        let rows: Vec<_> = self
            .findings
            .iter()
            .filter(|row| shows_accepted || row.status != Status::Accepted)
            .collect();
        let mut text = String::new();
        for section in rows.chunk_by(|left, right| left.category == right.category) {
            let width = section.iter().map(|row| row.id.len()).max().unwrap_or(0).min(MAX_COLUMN);
            text += &format!("{}\n", crate::heading(section[0].category));
            for Row { id, summary, status, .. } in section {
                let sign = ['+', '~', ' '][*status as usize];
                text.extend([
                    format!("  {sign} {:width$}  {}", line(id), line(summary)).trim_end(),
                    "\n",
                ]);
            }
        }
        for (heading, sign, lines) in
            [("Gone, or managed now", '-', &self.gone), ("Could not look at", '?', &self.gaps)]
        {
            text.extend(lines.first().map(|_| format!("{heading}\n")));
            text.extend(lines.iter().map(|entry| format!("  {sign} {}\n", line(entry))));
        }
        let [new, changed, accepted] = [Status::New, Status::Changed, Status::Accepted]
            .map(|status| self.findings.iter().filter(|row| row.status == status).count());
        text + &format!(
            "{new} new, {changed} changed, {} gone, {accepted} accepted\n",
            self.gone.len()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(findings: &[(&str, &str)], gap: &str) -> Listing<Finding> {
        let finding = |(id, version): &(&str, &str)| Finding {
            version: (*version).into(),
            ..Finding::new(Category::Files, (*id).into(), "edited")
        };
        Listing { items: findings.iter().map(finding).collect(), gaps: vec![gap.into()] }
    }

    #[test]
    fn report_shows_differences_from_baseline() {
        let before = listing(&[("file:/a", "1"), ("file:/b", "1"), ("file:/c", "1")], "/d: denied");
        let same = Baseline::of(&before).compare(&before);
        assert!(!same.has_changes() && !same.has_new_gap);
        let later = Baseline::of(&before).compare(&listing(
            &[("file:/a", "1"), ("file:/b", "2"), ("file:/e\nFiles", "1")],
            "/f: denied",
        ));
        assert!(later.has_changes() && later.has_new_gap);
        insta::assert_snapshot!(later.text(false), @r"
        Files
          ~ file:/b        edited
          + file:/e\u{a}Files  edited
        Gone, or managed now
          - file:/c
        Could not look at
          ? /f: denied
        1 new, 1 changed, 1 gone, 1 accepted
        ");
    }
}
