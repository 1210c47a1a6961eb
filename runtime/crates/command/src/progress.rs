//! Reports the progress of a run: a JSON record for each finished resource, or a progress bar on a
//! terminal.

use std::sync::{Mutex, PoisonError, mpsc};
use std::time::Duration;

use host_drivers::packages::current_phase;
use indicatif::{ProgressBar, ProgressStyle};
use runtime_model::ids::ResourceId;
use runtime_model::report::ResourceReport;
use runtime_node::RunObserver;
use serde_json::json;

use crate::live::LiveResults;
use crate::observe::bar;
use crate::output::CommandOutput;

/// Interval at which the bar updates the elapsed time.
const TICK_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of active resources that the bar names.
const MAX_ACTIVE_NAMES: usize = 3;

/// Reports the progress of one run.
pub struct RunProgress<'a> {
    output: &'a CommandOutput,
    command: &'a str,
    bar: ProgressBar,
    /// True to write a record when a resource starts, for the progress of a controller.
    records_starts: bool,
    /// False for a run whose records the caller writes later, or never.
    writes_records: bool,
    /// Active resources, in the order in which they started.
    active: Mutex<Vec<ResourceId>>,
    results: Option<&'a LiveResults>,
}

impl<'a> RunProgress<'a> {
    pub fn new(output: &'a CommandOutput, command: &'a str) -> Self {
        Self {
            output,
            command,
            bar: bar(output.options()),
            records_starts: false,
            writes_records: true,
            active: Mutex::default(),
            results: None,
        }
    }

    pub fn with_starts(mut self, records_starts: bool) -> Self {
        self.records_starts = records_starts;
        self
    }

    pub fn with_results(mut self, results: &'a LiveResults) -> Self {
        self.results = Some(results);
        self
    }

    /// Runs `work`, and meanwhile reports each phase of a package manager.
    pub fn watch<T>(&self, work: impl FnOnce() -> T) -> T {
        if self.bar.is_hidden() && !self.records_starts {
            return work();
        }
        let (running, ended) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let mut last = None;
                while ended.recv_timeout(TICK_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                    let phase = current_phase();
                    if phase != last && self.records_starts {
                        self.output.record("phase", || [("phase", json!(phase))]);
                    }
                    self.update_active(|_| {});
                    last = phase;
                }
            });
            let _running = running;
            work()
        })
    }

    pub fn without_records(mut self) -> Self {
        self.writes_records = false;
        self
    }

    /// Applies `change` to the list of active resources, and shows the new list.
    fn update_active(&self, change: impl FnOnce(&mut Vec<ResourceId>)) {
        if self.bar.is_hidden() {
            return;
        }
        let mut active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut active);
        self.bar.set_message(current_phase().unwrap_or_else(|| active_names(&active)));
    }
}

/// Returns the names of the first resources, and the number of the others.
fn active_names(active: &[ResourceId]) -> String {
    let names: Vec<String> = active
        .iter()
        .take(MAX_ACTIVE_NAMES)
        .map(|id| host_access::terminal::line(&id.to_string()))
        .collect();
    match active.len().saturating_sub(MAX_ACTIVE_NAMES) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

impl Drop for RunProgress<'_> {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

impl RunObserver for RunProgress<'_> {
    fn run_started(&self, total: usize) {
        if self.writes_records {
            self.output
                .record("begun", || [("command", json!(self.command)), ("total", json!(total))]);
        }
        if let Ok(style) =
            ProgressStyle::with_template("{prefix} [{bar:24}] {pos}/{len} {elapsed} {wide_msg}")
        {
            self.bar.set_style(style.progress_chars("=> "));
        }
        self.bar.set_length(total as u64);
        self.bar.set_prefix(self.command.to_owned());
        if !self.bar.is_hidden() {
            self.bar.enable_steady_tick(TICK_INTERVAL);
        }
    }

    fn started(&self, id: &ResourceId) {
        tracing::debug!(resource = %id, "started");
        if self.records_starts {
            self.output.record("started", || [("id", json!(id))]);
        }
        self.update_active(|active| active.push(id.clone()));
    }

    fn resource_finished(&self, resource: &ResourceReport) {
        if self.writes_records {
            self.output.record_resource(resource);
        }
        tracing::info!(resource = %resource.id, outcome = resource.outcome.as_str(), "finished");
        self.update_active(|active| active.retain(|id| *id != resource.id));
        if let Some(text) = self.results.and_then(|results| results.add(resource)) {
            self.bar.suspend(|| self.output.text(&text));
        }
        self.bar.inc(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_names_first_resources() {
        let ids: Vec<ResourceId> = ["file.a", "file.b", "file.c", "file.d", "file.e"]
            .map(|id| id.parse().unwrap())
            .to_vec();
        assert_eq!(active_names(&[]), "");
        assert_eq!(active_names(&ids[..3]), "file.a, file.b, file.c");
        assert_eq!(active_names(&ids), "file.a, file.b, file.c and 2 more");
    }
}
