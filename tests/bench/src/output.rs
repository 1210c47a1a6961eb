//! Prints figures as a table or as JSON records.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use crate::benches::Bench;
use crate::conditions::Conditions;
use crate::figure::{Figure, Spread};
use crate::{Failure, aims};

/// Version of the record format.
const VERSION: u32 = 2;

const HEAD: [&str; COLUMNS] = ["bench", "run", "median", "native", "median", "ratio", "least to most", "CPU", "peak"];

const COLUMNS: usize = 9;

/// Marks around the figures in a Markdown file.
const MARKS: [&str; 2] = ["<!-- figures -->", "<!-- end -->"];

pub(crate) struct Output {
    json: bool,
    /// Sequence number of the next record.
    next: u64,
    figures: Vec<Figure>,
    notes: Vec<String>,
    /// Markdown file that gets the figures.
    write: Option<PathBuf>,
}

impl Output {
    pub(crate) fn new(json: bool, write: Option<PathBuf>) -> Self {
        Self { json, next: 0, figures: Vec::new(), notes: Vec::new(), write }
    }

    pub(crate) fn begin(&mut self, conditions: &Conditions) {
        let Conditions { date, processor, processors, memory_mib, kernel, program, rounds } = conditions;
        self.record(
            "begun",
            &json!({ "date": date, "processor": processor, "processors": processors, "memory_mib": memory_mib, "kernel": kernel,
                     "program": program, "rounds": rounds }),
        );
        let computer = format!("{date}; {processors} × {processor}, {memory_mib} MiB, Linux {kernel}");
        self.notes.push(format!("{computer}; {program}; {rounds} rounds"));
    }

    pub(crate) fn skipped(&mut self, bench: Bench, reason: &str) {
        self.record("skipped", &json!({ "bench": bench.name(), "reason": reason }));
        self.notes.push(format!("{}: not measured: {reason}", bench.name()));
    }

    pub(crate) fn figures(&mut self, found: &Found) {
        for figure in &found.figures {
            let ((run, native), ratio) = (figure.milliseconds(), figure.ratio());
            self.record(
                "figure",
                &json!({ "bench": figure.bench, "run": figure.run, "native": figure.native, "run_ms": told(run), "native_ms": told(native),
                         "ratio": told(ratio), "cpu_ratio": told(figure.cpu_ratio()), "peak_mib": told(figure.peak_mib()),
                         "pairs": figure.pairs }),
            );
        }
        self.figures.extend(found.figures.iter().cloned());
        for note in &found.notes {
            self.record("note", &json!({ "text": note }));
            self.notes.push(note.clone());
        }
    }

    /// Prints the last record, or the table with its notes. Also writes them to the Markdown file.
    ///
    /// # Errors
    /// If that file cannot be changed.
    pub(crate) fn end(&mut self, all: &Result<(), Failure>) -> Result<(), Failure> {
        match all {
            Ok(()) => self.record("result", &json!({ "figures": self.figures.len() })),
            Err(failure) => self.record("error", &json!({ "message": failure })),
        }
        if !self.json {
            print!("{}", table(&self.figures.iter().map(row).collect::<Vec<_>>()));
            for [about, limit, value, is_reached] in aims::results(&self.figures) {
                println!("\naim: {about}: at most {limit}, measured {value}: {is_reached}");
            }
            self.notes.iter().for_each(|note| println!("\n{note}"));
        }
        match (&self.write, all) {
            (Some(path), Ok(())) => replace_figures(path, &self.markdown()),
            _ => Ok(()),
        }
    }

    fn markdown(&self) -> String {
        let row = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
        let number = |value: f64| if value < 100.0 { format!("{value:.1}") } else { format!("{value:.0}") };
        let figure = |figure: &Figure| {
            let ((run, native), ratio) = (figure.milliseconds(), figure.ratio());
            let ratio = format!("{:.2} ({:.2}–{:.2})", ratio.median, ratio.min, ratio.max);
            row(&[
                format!("`{}`", figure.bench),
                figure.run.clone(),
                number(run.median),
                figure.native.clone(),
                number(native.median),
                ratio,
                format!("{:.2}", figure.cpu_ratio().median),
                format!("{:.0}", figure.peak_mib().max),
            ])
        };
        let aims: String = aims::results(&self.figures).iter().map(|aim| row(aim)).collect();
        let figures: String = self.figures.iter().map(figure).collect();
        let notes: String = self.notes.iter().map(|note| format!("- {note}\n")).collect();
        format!(
            "{notes}\n| aim | at most | measured | reached |\n|---|---|---|---|\n{aims}\n\
             | bench | run | ms | native task | ms | ratio | CPU | peak, MiB |\n|---|---|---|---|---|---|---|---|\n{figures}"
        )
    }

    fn record(&mut self, kind: &str, fields: &Json) {
        if !self.json {
            return;
        }
        let mut record = json!({ "record": kind, "version": VERSION, "seq": self.next });
        if let (Some(record), Some(fields)) = (record.as_object_mut(), fields.as_object()) {
            record.extend(fields.clone());
        }
        println!("{record}");
        self.next += 1;
    }
}

/// Replaces the text between the two marks of a Markdown file.
fn replace_figures(path: &Path, figures: &str) -> Result<(), Failure> {
    let failed = |error| format!("{}: {error}", path.display());
    let text = fs::read_to_string(path).map_err(failed)?;
    let parts = text.split_once(MARKS[0]).and_then(|(before, rest)| Some((before, rest.split_once(MARKS[1])?.1)));
    let (before, after) = parts.ok_or_else(|| format!("{} has no marks `{}`", path.display(), MARKS.join("` and `")))?;
    fs::write(path, format!("{before}{}\n\n{figures}\n{}{after}", MARKS[0], MARKS[1])).map_err(failed)
}

/// Results of a bench.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Found {
    pub(crate) figures: Vec<Figure>,
    /// Remarks to print below the figures.
    pub(crate) notes: Vec<String>,
}

fn row(figure: &Figure) -> [String; COLUMNS] {
    let ((run, native), ratio) = (figure.milliseconds(), figure.ratio());
    [
        figure.bench.to_owned(),
        figure.run.clone(),
        milliseconds(run.median),
        figure.native.clone(),
        milliseconds(native.median),
        format!("{:.2}", ratio.median),
        format!("{:.2} to {:.2}", ratio.min, ratio.max),
        format!("{:.2}", figure.cpu_ratio().median),
        format!("{:.0} MiB", figure.peak_mib().max),
    ]
}

fn told(spread: Spread) -> Json {
    json!({ "min": spread.min, "median": spread.median, "max": spread.max })
}

fn milliseconds(value: f64) -> String {
    if value < 100.0 { format!("{value:.1} ms") } else { format!("{value:.0} ms") }
}

/// Formats the table. Each column is as wide as its longest cell, and numbers are right-aligned.
fn table(rows: &[[String; COLUMNS]]) -> String {
    let head = HEAD.map(str::to_owned);
    let all = || std::iter::once(&head).chain(rows);
    let widths: [usize; COLUMNS] = std::array::from_fn(|at| all().map(|row| row[at].chars().count()).max().unwrap_or(0));
    let line = |row: &[String; COLUMNS]| {
        let cells = row.iter().zip(widths).enumerate().map(|(at, (cell, width))| match at {
            2 | 4 | 5 | 7 | 8 => format!("{cell:>width$}"),
            _ => format!("{cell:<width$}"),
        });
        format!("{}\n", cells.collect::<Vec<_>>().join("  ").trim_end())
    };
    all().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_aligns_columns() {
        let row = |run: &str, took: &str, ratio: &str| {
            ["packages", run, took, "dpkg-query", "9.5 ms", ratio, "1.90 to 12.10", "2.50", "40 MiB"].map(str::to_owned)
        };
        let expected = "\
bench     run     median  native      median  ratio  least to most   CPU    peak
packages  plan   19.0 ms  dpkg-query  9.5 ms   2.00  1.90 to 12.10  2.50  40 MiB
packages  apply  1200 ms  dpkg-query  9.5 ms  12.00  1.90 to 12.10  2.50  40 MiB
";
        assert_eq!(table(&[row("plan", "19.0 ms", "2.00"), row("apply", "1200 ms", "12.00")]), expected);
    }

    #[test]
    fn figures_replace_those_of_last_run() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("page.md");
        fs::write(&path, "a\n<!-- figures -->\nold\n<!-- end -->\nb\n").unwrap();
        replace_figures(&path, "new\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "a\n<!-- figures -->\n\nnew\n\n<!-- end -->\nb\n");
        fs::write(&path, "").unwrap();
        assert!(replace_figures(&path, "").unwrap_err().contains("no marks"));
    }

    #[test]
    fn short_times_have_a_decimal() {
        assert_eq!((milliseconds(9.46), milliseconds(1234.5)), ("9.5 ms".to_owned(), "1234 ms".to_owned()));
    }
}
