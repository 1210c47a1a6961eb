//! Formats the results as Markdown, for docs/performance.md.

use crate::figure::Figure;

const FIGURE_COLUMNS: [&str; 8] =
    ["bench", "run", "ms", "native task", "ms", "ratio", "CPU", "peak, MiB"];

#[derive(Debug, Default)]
pub(crate) struct BenchResults {
    pub(crate) figures: Vec<Figure>,
    /// Remarks to print above the tables.
    pub(crate) notes: Vec<String>,
}

impl BenchResults {
    pub(crate) fn extend(&mut self, other: Self) {
        self.figures.extend(other.figures);
        self.notes.extend(other.notes);
    }

    /// Returns the notes and the table of figures.
    pub(crate) fn to_markdown(&self) -> String {
        let notes: String = self.notes.iter().map(|note| format!("- {note}\n")).collect();
        let figures = table(FIGURE_COLUMNS, self.figures.iter().map(figure_row));
        format!("{notes}\n{figures}")
    }
}

fn figure_row(figure: &Figure) -> [String; 8] {
    let milliseconds =
        |value: f64| if value < 100.0 { format!("{value:.1}") } else { format!("{value:.0}") };
    let factor = |value: f64| format!("{value:.*}", if value < 0.1 { 4 } else { 2 });
    let ((run, native), ratio) = (figure.milliseconds(), figure.ratio());
    [
        format!("`{}`", figure.bench),
        figure.run.clone(),
        milliseconds(run.median),
        figure.native.clone(),
        milliseconds(native.median),
        format!("{} ({}–{})", factor(ratio.median), factor(ratio.min), factor(ratio.max)),
        factor(figure.cpu_ratio().median),
        format!("{:.0}", figure.peak_mib().max),
    ]
}

fn table<const N: usize>(
    columns: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let rows: String =
        rows.into_iter().map(|cells| format!("| {} |\n", cells.join(" | "))).collect();
    format!("| {} |\n|{}\n{rows}", columns.join(" | "), "---|".repeat(N))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::Cost;

    #[test]
    fn markdown_has_notes_and_figures() {
        let cost = |wall_ns| Cost { wall_ns, cpu_ns: wall_ns, peak_kib: 2048 };
        let pairs = vec![(cost(190_000_000), cost(95_000_000))];
        let figure = Figure {
            bench: "files-10k",
            run: "nothing to do".into(),
            native: "stat".into(),
            pairs,
        };
        let expected = "\
- a note

| bench | run | ms | native task | ms | ratio | CPU | peak, MiB |
|---|---|---|---|---|---|---|---|
| `files-10k` | nothing to do | 190 | stat | 95.0 | 2.00 (2.00–2.00) | 2.00 | 2 |
";
        assert_eq!(
            BenchResults { figures: vec![figure], notes: vec!["a note".into()] }.to_markdown(),
            expected
        );
    }
}
