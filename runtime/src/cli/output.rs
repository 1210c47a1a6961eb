//! Writes to stdout and stderr: text, or numbered JSON records.
//!
//! A command returns its result as a [`CommandResult`]. Only records of progress, such as finished
//! resources, are written earlier. So each run writes exactly one final record.
use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

use anstream::{AutoStream, ColorChoice};
use host_access::text::needs_escape;
use runtime_report::Palette;
use serde_json::{Value as Json, json};

use super::context::OutputOptions;
use super::error::CliError;
use super::exit::Exit;
use super::printer;

/// Version of the record format.
pub const RECORD_VERSION: u32 = 1;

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
        }
    }

    pub fn options(&self) -> OutputOptions {
        self.options
    }

    /// Returns the colours for text on stdout.
    pub fn palette(&self) -> Palette {
        palette(self.options.stdout_colour)
    }

    /// Returns the colours for text on stderr.
    pub fn stderr_palette(&self) -> Palette {
        palette(self.options.stderr_colour)
    }

    /// Writes text before the answer. Does nothing in JSON mode.
    pub fn text(&self, text: &str) {
        if !self.options.json {
            self.with_streams(|streams| streams.stdout_text(text));
        }
    }

    /// Writes a message for the user to stderr, before the answer.
    pub fn remark(&self, text: &str) {
        self.with_streams(|streams| streams.stderr_text(text));
    }

    /// Writes a record before the final one. In text mode, does nothing and does not call `fields`.
    pub fn record<F: AsRef<[(&'static str, Json)]>>(&self, kind: &str, fields: impl FnOnce() -> F) {
        if self.options.json {
            self.with_streams(|streams| streams.record(kind, fields().as_ref()));
        }
    }

    /// Writes the result of `command` and returns the exit code.
    pub fn finish(&self, command: &str, result: Result<CommandResult, CliError>) -> Exit {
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

    /// Reports an error of stdout on stderr. Returns its exit code only if the command succeeded.
    fn report_stdout_error(&self, exit: Exit, error: io::Error) -> Exit {
        let error = CliError::Output(error);
        self.with_streams(|streams| {
            streams.stderr_text(&printer::render(&error, &palette(self.options.stderr_colour)))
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
            let exit = answer.exit;
            self.record(
                "result",
                &[
                    ("command", json!(command)),
                    ("exit", json!(exit.code())),
                    ("outcome", json!(exit.as_str())),
                    ("data", answer.data.clone()),
                ],
            );
        } else {
            self.stdout_text(&answer.text);
        }
        self.stderr_text(&answer.remark);
        answer.exit
    }

    fn error(&mut self, command: &str, error: &CliError, options: OutputOptions) -> Exit {
        let exit = error.exit();
        if options.json {
            let fields = printer::fields(error);
            self.error_record(command, exit, fields);
        }
        self.stderr_text(&printer::render(error, &palette(options.stderr_colour)));
        exit
    }

    fn error_record(&mut self, command: &str, exit: Exit, fields: Json) {
        self.record(
            "error",
            &[
                ("command", json!(command)),
                ("exit", json!(exit.code())),
                ("outcome", json!(exit.as_str())),
                ("error", fields),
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

/// Writes a message that clap returned instead of arguments. Help and version are data, and
/// anything else is a usage error.
pub fn usage(message: &clap::Error, options: OutputOptions) -> Exit {
    let output = CommandOutput::of_process(options);
    let styled = message.render();
    let text = |colour: bool| if colour { styled.ansi().to_string() } else { styled.to_string() };
    if !message.use_stderr() {
        let answer = CommandResult {
            exit: Exit::Done,
            text: text(options.stdout_colour),
            remark: String::new(),
            data: json!({ "text": styled.to_string() }),
        };
        return output.finish("help", Ok(answer));
    }
    output.with_streams(|streams| {
        if options.json {
            streams.error_record(
                "",
                Exit::Usage,
                json!({ "message": first_paragraph(&styled.to_string()), "causes": [], "hint": null }),
            );
        }
        // The message contains the user's arguments, so all of it is escaped. The version without
        // colours is used, because their escape sequences would become visible.
        let safe: String = host_access::terminal::block(&with_ansible_tip(message, styled.to_string())).iter().map(|line| format!("{line}\n")).collect();
        streams.stderr_text(&safe);
    });
    Exit::Usage
}

/// Replaces the tips for an unknown option that Ansible has.
fn with_ansible_tip(error: &clap::Error, text: String) -> String {
    let option = error.get(clap::error::ContextKind::InvalidArg).map(ToString::to_string);
    let tip =
        match option.as_deref().filter(|_| error.kind() == clap::error::ErrorKind::UnknownArgument)
        {
            Some("--limit" | "-l") => "`--on` selects hosts: `--on web1`, or `--on 'web,!web3'`",
            Some("--check" | "-C" | "--diff" | "-D") => {
                "`runtime plan` changes nothing, and shows all differences"
            }
            Some("--extra-vars" | "-e") => "write `--var NAME=VALUE`, or `--var-file FILE`",
            Some("--inventory" | "-i") => "write `--hosts FILE`",
            _ => return text,
        };
    let paragraphs = text.split_inclusive("\n\n").filter(|it| !it.starts_with("  tip:"));
    String::from_iter(paragraphs).replacen("\n\n", &format!("\n\n  tip: {tip}\n\n"), 1)
}

/// Returns the error on one line, without the usage text that follows it.
fn first_paragraph(text: &str) -> String {
    let lines = text
        .trim_start_matches("error: ")
        .lines()
        .map(str::trim)
        .take_while(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests;
