//! Parser for the table of a transaction that dnf prints.

use host_base::error::HostCallError;

use crate::packages::rpm;
use crate::packages::verify_transaction::TransactionStep;

/// Headings of the sections. The flag is true if the packages are installed afterwards.
const SECTIONS: [(&str, bool); 11] = [
    ("Installing:", true),
    ("Installing dependencies:", true),
    ("Installing weak dependencies:", true),
    ("Installing group/module packages:", true),
    ("Reinstalling:", true),
    ("Upgrading:", true),
    ("Downgrading:", true),
    ("Removing:", false),
    ("Removing dependent packages:", false),
    ("Removing unused dependencies:", false),
    ("Removing obsoleted packages:", false),
];

/// Parses the steps in dnf's table. A row has a name, an architecture, a version, a repository,
/// and a size with its unit. If a value is too long for its column, the row continues on the next
/// line. A line `replacing NAME.ARCHITECTURE VERSION` names a package that the row before it
/// removes.
pub(super) fn steps(text: &str) -> Result<Vec<TransactionStep>, HostCallError> {
    let mut steps = Vec::new();
    let mut section = None;
    let mut row: Vec<&str> = Vec::new();
    for line in text.lines() {
        if let Some((_, installs)) = SECTIONS.iter().find(|(name, _)| *name == line.trim()) {
            section = Some(*installs);
            row.clear();
            continue;
        }
        if section.is_none() && is_unknown_section(line) {
            return Err(HostCallError::Other(format!(
                "unexpected heading in the output of `dnf`: {}",
                host_access::text::escape(line)
            )));
        }
        let Some(installs) = section else { continue };
        if line.trim().is_empty() || line.starts_with("Transaction Summary") {
            section = None;
            continue;
        }
        if let Some(replaced) = line.trim().strip_prefix("replacing ") {
            steps.push(replaced_step(replaced)?);
            continue;
        }
        if !line.starts_with(' ') {
            return Err(HostCallError::Other("unexpected heading in the output of `dnf`".into()));
        }
        row.extend(line.split_whitespace());
        // Small sizes have no unit.
        let complete = row.len() >= 6
            || (row.len() == 5 && row[4].bytes().all(|byte| byte.is_ascii_digit() || byte == b'.'));
        if complete {
            steps.push(TransactionStep {
                name: row[0].to_owned(),
                architecture: Some(row[1].to_owned()),
                after: installs.then(|| rpm::without_zero_epoch(row[2])),
                ..TransactionStep::default()
            });
            row.clear();
        }
    }
    Ok(steps)
}

/// Returns true for an unknown heading that may list changes. Headings of skipped packages and
/// messages do not.
fn is_unknown_section(line: &str) -> bool {
    let heads_rows = line.ends_with(':') && !line.starts_with(' ');
    heads_rows
        && !["Skipping", "Dependencies", "Problem", "Last metadata", "Error", "Warning"]
            .iter()
            .any(|word| line.starts_with(word))
}

fn replaced_step(text: &str) -> Result<TransactionStep, HostCallError> {
    let word = text.split_whitespace().next().unwrap_or_default();
    let (name, architecture) = word.rsplit_once('.').ok_or_else(|| {
        HostCallError::Other("unexpected replaced package in the output of `dnf`".into())
    })?;
    Ok(TransactionStep {
        name: name.to_owned(),
        architecture: Some(architecture.to_owned()),
        ..TransactionStep::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_parse_table_rows() {
        let text = "Last metadata expiration check: 0:00:01 ago on Mon Nov 30 20:52:09 2026.
Dependencies resolved.
================================================================================
 Package           Architecture       Version           Repository         Size
================================================================================
Installing:
 a-very-long-package-name-that-goes-beyond-the-column-width-of-tables
                   noarch             1.0~rc1-1         local             6.6 k
 replaces          noarch            1.0-1             local            6.2 k
     replacing  demo.noarch 1.0-1
Upgrading:
 demo              noarch             1:2.0-1           local             6.1 k
Removing:
 old               x86_64             2.0-1             @local             10
Removing dependent packages:
 needs             noarch             1.0-1             @local             10

Transaction Summary
================================================================================
Install  1 Package
";
        let summary: Vec<_> =
            steps(text).unwrap().into_iter().map(|step| (step.name, step.after)).collect();
        let summary: Vec<_> =
            summary.iter().map(|(name, after)| (name.as_str(), after.as_deref())).collect();
        let long = "a-very-long-package-name-that-goes-beyond-the-column-width-of-tables";
        let expected = [
            (long, Some("1.0~rc1-1")),
            ("replaces", Some("1.0-1")),
            ("demo", None),
            ("demo", Some("1:2.0-1")),
            ("old", None),
            ("needs", None),
        ];
        assert_eq!(summary, expected);
    }

    #[test]
    fn unknown_section_is_error() {
        assert!(steps("Frobnicating:\n demo noarch 1 local 1 k\n").is_err());
        assert!(
            steps("Skipping packages with conflicts:\n demo noarch 1 local 1 k\n")
                .unwrap()
                .is_empty()
        );
    }
}
