//! Shows the results of an apply as they come, if a person is watching.

use std::sync::{Mutex, PoisonError};

use runtime_model::report::{ResourceReport, RunMode};
use runtime_report::ReportStyle;

use crate::output::CommandOutput;

/// The results that were shown before the report. In a pipe there are none, so that the report keeps its order.
#[derive(Default)]
pub struct LiveResults {
    style: Option<ReportStyle>,
    shown: Mutex<Vec<String>>,
}

impl LiveResults {
    pub fn new(output: &CommandOutput, mode: RunMode) -> Self {
        let options = output.options();
        let is_watched = options.stdout_width.is_some() && options.progress && !options.json;
        let style = ReportStyle { details: false, ..output.report_style() };
        Self {
            style: (is_watched && mode == RunMode::Apply).then_some(style),
            shown: Mutex::default(),
        }
    }

    /// Returns the text to show now for a finished resource.
    pub fn add(&self, resource: &ResourceReport) -> Option<String> {
        let text = runtime_report::result_lines(resource, self.style.as_ref()?)?.join("\n") + "\n";
        self.shown.lock().unwrap_or_else(PoisonError::into_inner).push(text.clone());
        Some(text)
    }

    /// Removes from the text of a report what was shown. A result that has changed since then is kept.
    pub fn without_shown(&self, mut report: String) -> String {
        let shown = self.shown.lock().unwrap_or_else(PoisonError::into_inner);
        if shown.is_empty() {
            return report;
        }
        for text in shown.iter() {
            report = report.replacen(text, "", 1);
        }
        // The first line is the heading, and empty lines stood between the results.
        let has_heading = report.lines().nth(1).is_some();
        let rest = report.lines().skip(usize::from(has_heading)).filter(|line| !line.is_empty());
        format!("\n{}\n", rest.into_iter().collect::<Vec<_>>().join("\n"))
    }
}
