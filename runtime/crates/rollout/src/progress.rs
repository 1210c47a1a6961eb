//! Shows what each host is doing: in place on a terminal, and else as a line from time to time.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use host_access::terminal::{line, shortened};
use indicatif::{ProgressBar, ProgressStyle};
use runtime_command::live::LiveResults;
use runtime_command::observe::bar;
use runtime_command::output::{CommandOutput, OutputOptions};
use runtime_model::report::ResourceReport;

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Number of hosts that are named on a terminal, and in a line.
const MAX_DRAWN_HOSTS: usize = 12;
const MAX_LOGGED_HOSTS: usize = 4;

const MAX_STATUS_CHARS: usize = 76;

pub struct Progress {
    options: OutputOptions,
    state: Mutex<ProgressState>,
    /// Set for an apply on one host. The results of several hosts are shown at the end, each change once.
    pub(crate) results: OnceLock<LiveResults>,
}

#[derive(Default)]
struct ProgressState {
    done: usize,
    /// Names of the hosts at work, each with what it does.
    active: Vec<(String, String)>,
    /// What the hosts have printed for `--reveal`.
    revealed: String,
    /// Results that wait for the next drawing.
    results: String,
}

impl Progress {
    pub fn new(options: OutputOptions) -> Self {
        Self { options, state: Mutex::default(), results: OnceLock::new() }
    }

    fn state(&self) -> MutexGuard<'_, ProgressState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the host as active while `work` runs, and as done afterwards.
    pub fn track<T>(&self, host: &str, status: &str, work: impl FnOnce() -> T) -> T {
        self.state().active.push((host.to_owned(), status.to_owned()));
        let result = work();
        let mut state = self.state();
        state.active.retain(|(name, _)| name != host);
        state.done += 1;
        result
    }

    pub fn update(&self, host: &str, status: &str) {
        if let Some((_, current)) = self.state().active.iter_mut().find(|(name, _)| name == host) {
            status.clone_into(current);
        }
    }

    pub(crate) fn add_result(&self, resource: &ResourceReport) {
        self.state().results.extend(self.results.get().and_then(|results| results.add(resource)));
    }

    /// Keeps the standard error of a host's run, and prints it when the phase has ended.
    pub fn reveal(&self, host: &str, stderr: &str) {
        let lines = stderr.lines().map(|text| format!("{host}: {}\n", line(text)));
        self.state().revealed.extend(lines);
    }

    /// Shows the progress of `total` hosts while `work` runs.
    pub fn show<T>(
        &self,
        (phase, total): (&str, usize),
        output: &CommandOutput,
        work: impl FnOnce() -> T,
    ) -> T {
        *self.state() = ProgressState::default();
        let bar = bar(self.options);
        let (running, ended) = mpsc::channel::<()>();
        let result = std::thread::scope(|scope| {
            let bar = &bar;
            scope.spawn(move || {
                let interval = if bar.is_hidden() { LOG_INTERVAL } else { REDRAW_INTERVAL };
                while ended.recv_timeout(interval) == Err(mpsc::RecvTimeoutError::Timeout) {
                    self.draw(phase, total, bar, output);
                }
            });
            let _running = running;
            work()
        });
        bar.finish_and_clear();
        output.text(&std::mem::take(&mut self.state().results));
        output.remark(&std::mem::take(&mut self.state().revealed));
        result
    }

    fn draw(&self, phase: &str, total: usize, bar: &ProgressBar, output: &CommandOutput) {
        let limit = if bar.is_hidden() { MAX_LOGGED_HOSTS } else { MAX_DRAWN_HOSTS };
        let results = std::mem::take(&mut self.state().results);
        if !results.is_empty() {
            bar.suspend(|| output.text(&results));
        }
        let state = self.state();
        let mut lines = vec![format!("{phase}: {} of {total} hosts done", state.done)];
        let active = state.active.iter().take(limit);
        lines.extend(active.map(|(host, activity)| {
            shortened(&line(&format!("{host}: {activity}")), MAX_STATUS_CHARS)
        }));
        lines.extend(
            (state.active.len() > limit)
                .then(|| format!("and {} more", state.active.len() - limit)),
        );
        drop(state);
        if bar.is_hidden() {
            output.remark(&(lines.join("; ") + "\n"));
        } else if let Ok(style) = ProgressStyle::with_template("{elapsed} {msg}") {
            bar.set_style(style);
            bar.set_message(lines.join("\n  "));
        }
    }
}
