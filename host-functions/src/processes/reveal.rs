//! Hidden output of programs, for an operator who has passed `--reveal`.
//!
//! It has a way of its own, past guests and reports. So it cannot reach the state, a saved plan or a fleet.

use std::sync::{Mutex, PoisonError};

use host_access::terminal::line;
use host_base::known_secrets::MASK;
use host_base::native::ProcessReport;

use super::Command;
use crate::shared::context::HostContext;

/// Number of lines that are shown of one program: its last ones.
const MAX_LINES: usize = 100;

/// Maximum size of all revealed text of a run, in bytes.
const MAX_TOTAL_BYTES: usize = 1 << 20;

/// Text for standard error. Known sensitive values are masked, and control characters are escaped.
#[derive(Debug, Default)]
pub struct RevealedOutput(Mutex<String>);

impl RevealedOutput {
    /// Removes and returns the text.
    pub fn take(&self) -> String {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Adds lines, unless the text has them already. They may come from another run.
    pub fn add(&self, lines: &str) {
        let lines: String = lines.lines().map(|text| line(text) + "\n").collect();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < MAX_TOTAL_BYTES && !all.contains(&lines) {
            *all += &lines;
        }
    }
}

impl HostContext {
    /// Shows the operator the output that the guest and the report do not get, if the operator has asked for that.
    pub(crate) fn reveal(&self, command: &Command, report: &ProcessReport) {
        let text =
            String::from_utf8_lossy(&[&*report.stdout, &*report.stderr].concat()).into_owned();
        self.reveal_text(&command.program.to_string(), text, command.slots());
    }

    /// The same for the output of a program or container that has got the values in these `slots`.
    pub(crate) fn reveal_text<'s>(
        &self,
        source: &str,
        mut text: String,
        slots: impl IntoIterator<Item = &'s str>,
    ) {
        let Some(revealed) = self.node().revealed() else { return };
        self.node().known_secrets().note_output(text.as_bytes());
        self.node().known_secrets().mask(&mut text);
        // The known values lack hashes, and short values.
        let values = slots.into_iter().filter_map(|slot| self.assets().secret(slot));
        for value in values.filter(|value| !value.trim_ascii().is_empty()) {
            text = text.replace(&*String::from_utf8_lossy(value.trim_ascii()), MASK);
        }
        let lines: Vec<_> = text.lines().map(|line| format!("  {line}\n")).collect();
        if !lines.is_empty() {
            let resource = &self.permissions().resource;
            let last = &lines[lines.len().saturating_sub(MAX_LINES)..];
            revealed.add(&format!("output of `{source}` for {resource}:\n{}", last.concat()));
        }
    }
}
