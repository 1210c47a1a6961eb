//! Writes to stdout and stderr: text, or numbered JSON records.
//!
//! A command returns its result as a [`CommandResult`]. Only records of progress, such as finished
//! resources, are written earlier. So each run writes exactly one final record.
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use anstream::{AutoStream, ColorChoice};
use host_access::text::needs_escape;
use runtime_model::report::ResourceReport;
use runtime_report::{Palette, ReportStyle};
use serde_json::{Value as Json, json};

use crate::error::CommandError;
use crate::exit::Exit;
use crate::observe::DownloadBar;
use crate::printer;
use crate::wrap::wrap;

/// Version of the record format.
pub const RECORD_VERSION: u32 = 1;

/// Output settings of this process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutputOptions {
    /// Writes JSON records to stdout instead of text.
    pub json: bool,
    /// Uses colour on stdout.
    pub stdout_colour: bool,
    /// Uses colour on stderr.
    pub stderr_colour: bool,
    /// Shows a progress bar on stderr.
    pub progress: bool,
    /// Level of the log on stderr: 0 is silent, 1 shows actions, 2 and more add details.
    pub verbosity: u8,
    /// Number of columns at which text on stdout is wrapped.
    pub stdout_width: Option<usize>,
    pub stderr_width: Option<usize>,
}

/// Result of a command.
#[derive(Debug)]
#[must_use = "a command's answer is its output and exit code"]
pub struct CommandResult {
    pub exit: Exit,
    /// Text for stdout.
    pub text: String,
    /// Message for the user, written to stderr.
    pub remark: String,
    /// Data for the `result` record.
    pub data: Json,
}

impl CommandResult {
    /// Returns an answer with text on stdout.
    pub fn data(text: String, data: Json) -> Self {
        Self { exit: Exit::Done, text, remark: String::new(), data }
    }

    /// Returns an answer with a message on stderr and nothing on stdout.
    pub fn remark(remark: String, data: Json) -> Self {
        Self { exit: Exit::Done, text: String::new(), remark, data }
    }
}

/// Writer for the output of a command. Threads can share it.
pub struct CommandOutput {
    options: OutputOptions,
    streams: Mutex<OutputStreams>,
    is_approved: AtomicBool,
}

struct OutputStreams {
    stdout: Box<dyn Write + Send>,
    stderr: Box<dyn Write + Send>,
    next_sequence: u64,
    /// First error of stdout. Nothing is written to stdout after it.
    failed: Option<io::Error>,
}

impl CommandOutput {
    /// Returns an output that writes to stdout and stderr of this process.
    pub fn of_process(options: OutputOptions) -> Self {
        let choice = |colour: bool| if colour { ColorChoice::Always } else { ColorChoice::Never };
        let stdout = AutoStream::new(io::stdout(), choice(options.stdout_colour));
        let stderr = AutoStream::new(io::stderr(), choice(options.stderr_colour));
        Self::new(options, Box::new(stdout), Box::new(stderr))
    }

    fn new(
        options: OutputOptions,
        stdout: Box<dyn Write + Send>,
        stderr: Box<dyn Write + Send>,
    ) -> Self {
        Self {
            options,
            streams: Mutex::new(OutputStreams { stdout, stderr, next_sequence: 0, failed: None }),
            is_approved: AtomicBool::new(false),
        }
    }

    pub fn options(&self) -> OutputOptions {
        self.options
    }

    /// Returns the colours for text on stdout.
    pub fn palette(&self) -> Palette {
        palette(self.options.stdout_colour)
    }

    /// Returns the style of a report on stdout, with details for `-v`.
    pub fn report_style(&self) -> ReportStyle {
        ReportStyle {
            palette: self.palette(),
            details: self.options.verbosity > 0,
            is_approved: self.is_approved.load(Ordering::Relaxed),
        }
    }

    /// Notes that the user has seen the plan of this run, so that its report need not repeat the changes.
    pub fn note_approval(&self) {
        self.is_approved.store(true, Ordering::Relaxed);
    }

    pub fn download_bar(&self) -> Arc<DownloadBar> {
        Arc::new(DownloadBar::new(self.options))
    }

    /// Returns the colours for text on stderr.
    pub fn stderr_palette(&self) -> Palette {
        palette(self.options.stderr_colour)
    }

    /// Writes text before the answer. Does nothing in JSON mode.
    pub fn text(&self, text: &str) {
        if !self.options.json {
            self.with_streams(|streams| {
                streams.stdout_text(&wrap(text, self.options.stdout_width))
            });
        }
    }

    /// Writes a message for the user to stderr, before the answer.
    pub fn remark(&self, text: &str) {
        self.with_streams(|streams| streams.stderr_text(&wrap(text, self.options.stderr_width)));
    }

    /// Writes a record before the final one. In text mode, does nothing and does not call `fields`.
    pub fn record<F: AsRef<[(&'static str, Json)]>>(&self, kind: &str, fields: impl FnOnce() -> F) {
        if self.options.json {
            self.with_streams(|streams| streams.record(kind, fields().as_ref()));
        }
    }

    pub fn record_resource(&self, resource: &ResourceReport) {
        self.record("resource", || [("resource", runtime_report::resource_record(resource))]);
    }

    /// Writes the result of `command` and returns the exit code.
    pub fn finish(&self, command: &str, result: Result<CommandResult, CommandError>) -> Exit {
        let exit = self.with_streams(|streams| match &result {
            Ok(answer) => streams.write_result(command, answer, self.options),
            Err(error) => streams.error(command, error, self.options),
        });
        match self.with_streams(|streams| streams.failed.take()) {
            // A closed pipe is not an error: a reader such as `head` has seen enough.
            Some(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                self.report_stdout_error(exit, error)
            }
            _ => exit,
        }
    }

    /// Writes an error in the command line: `summary` as a record, and `text` to stderr.
    pub fn usage_error(&self, summary: &str, text: &str) {
        self.with_streams(|streams| {
            if self.options.json {
                let fields = json!({ "message": summary, "causes": [], "hint": null });
                streams.final_record("error", "", Exit::Usage, ("error", fields));
            }
            let lines = host_access::terminal::block(text);
            streams.stderr_text(&lines.iter().map(|line| format!("{line}\n")).collect::<String>());
        });
    }

    /// Reports an error of stdout on stderr. Returns its exit code only if the command succeeded.
    fn report_stdout_error(&self, exit: Exit, error: io::Error) -> Exit {
        let error = CommandError::Output(error);
        self.with_streams(|streams| {
            streams.stderr_text(&printer::render(&error, &self.stderr_palette()))
        });
        if matches!(exit, Exit::Done | Exit::Changed) { error.exit() } else { exit }
    }

    /// Runs `work` with the locked state. Ignores a panic in another thread, because output must
    /// continue.
    fn with_streams<T>(&self, work: impl FnOnce(&mut OutputStreams) -> T) -> T {
        work(&mut self.streams.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn palette(colour: bool) -> Palette {
    if colour { Palette::coloured() } else { Palette::plain() }
}

impl OutputStreams {
    fn write_result(
        &mut self,
        command: &str,
        answer: &CommandResult,
        options: OutputOptions,
    ) -> Exit {
        if options.json {
            self.final_record("result", command, answer.exit, ("data", answer.data.clone()));
        } else {
            self.stdout_text(&wrap(&answer.text, options.stdout_width));
        }
        self.stderr_text(&wrap(&answer.remark, options.stderr_width));
        answer.exit
    }

    fn error(&mut self, command: &str, error: &CommandError, options: OutputOptions) -> Exit {
        let exit = error.exit();
        if options.json {
            self.final_record("error", command, exit, ("error", printer::fields(error)));
        }
        let text = printer::render(error, &palette(options.stderr_colour));
        self.stderr_text(&wrap(&text, options.stderr_width));
        exit
    }

    fn final_record(&mut self, kind: &str, command: &str, exit: Exit, content: (&str, Json)) {
        self.record(
            kind,
            &[
                ("command", json!(command)),
                ("exit", json!(exit.code())),
                ("outcome", json!(exit.as_str())),
                content,
            ],
        );
    }

    fn record(&mut self, kind: &str, fields: &[(&str, Json)]) {
        let mut line = format!(
            r#"{{"record":{},"version":{RECORD_VERSION},"seq":{}"#,
            json!(kind),
            self.next_sequence
        );
        for (name, value) in fields {
            line += &format!(",{}:{value}", json!(name));
        }
        line += "}\n";
        self.next_sequence += 1;
        self.stdout_text(&escape_controls(&line));
    }

    fn stdout_text(&mut self, text: &str) {
        if self.failed.is_none() {
            self.failed =
                self.stdout.write_all(text.as_bytes()).and_then(|()| self.stdout.flush()).err();
        }
    }

    /// Ignores errors, because there is no other place to report them.
    fn stderr_text(&mut self, text: &str) {
        let _ = self.stderr.write_all(text.as_bytes()).and_then(|()| self.stderr.flush());
    }
}

/// Escapes control characters in a JSON record. JSON allows DEL, C1 and bidi controls in strings,
/// but terminals interpret some of them. They never occur outside of strings, so the JSON stays
/// valid.
fn escape_controls(line: &str) -> String {
    let escaped = |c: char| {
        c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect::<String>()
    };
    line.chars()
        .map(|c| if needs_escape(c) && c != '\n' { escaped(c) } else { c.to_string() })
        .collect()
}

#[cfg(test)]
mod tests;
