//! Formats catalogs, descriptions and recorded runs as text. Like [`runtime_report`], it has no
//! side effects.

use host_access::terminal::line;
use runtime_model::catalog::{Claim, EdgeReason};

pub(super) mod catalog;
pub(super) mod conformance;
pub(super) mod description;
pub(super) mod graph;
#[cfg(target_os = "linux")]
pub(super) mod history;
pub(super) mod provider;
#[cfg(target_os = "linux")]
pub(super) mod run;
pub(super) mod status;

/// Returns the reason for the order of two resources: one word, or the escaped text of the
/// resource type.
fn reason(reason: &EdgeReason) -> String {
    match reason {
        EdgeReason::Require => "require".to_owned(),
        EdgeReason::Before => "before".to_owned(),
        EdgeReason::Subscribe => "subscribe".to_owned(),
        EdgeReason::Notify => "notify".to_owned(),
        EdgeReason::Reference => "reference".to_owned(),
        EdgeReason::Refresh => "refresh".to_owned(),
        EdgeReason::Derived(words) => line(words),
        EdgeReason::Action(key) => format!("action {}", line(key)),
    }
}

fn claim_text(claim: &Claim) -> String {
    let Claim { domain, key, qualifier, .. } = claim;
    let part = if qualifier.is_empty() { String::new() } else { format!(" ({})", line(qualifier)) };
    format!("{} {key}{part}", line(domain))
}

fn heading(text: &str) -> Vec<String> {
    vec![String::new(), text.to_owned()]
}

fn row(name: &str, text: String) -> Vec<String> {
    vec![name.to_owned(), text]
}

/// Maximum width to which cells are padded, in characters.
const MAX_COLUMN_CHARS: usize = 200;

/// Returns the rows as lines with aligned columns.
pub(super) fn table(rows: &[Vec<String>], indent: &str) -> Vec<String> {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        rows.iter()
            .filter_map(|row| row.get(column))
            .map(|cell| cell.chars().count())
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> =
        (0..columns).map(|column| width(column).min(MAX_COLUMN_CHARS)).collect();
    let padded = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        format!("{indent}{}", cells.collect::<Vec<_>>().join("  ")).trim_end().to_owned()
    };
    rows.iter().map(padded).collect()
}

#[cfg(test)]
mod tests {
    use runtime_command::count;

    use super::*;

    #[test]
    fn tables_and_counts_are_formatted() {
        assert_eq!(
            (count(1, "asset"), count(0, "asset")),
            ("1 asset".to_owned(), "0 assets".to_owned())
        );
        let rows = [vec!["a".to_owned(), "b".to_owned()], vec!["long".to_owned(), String::new()]];
        assert_eq!(table(&rows, "  "), ["  a     b", "  long"]);
    }
}
