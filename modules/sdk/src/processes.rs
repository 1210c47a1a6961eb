//! Runs programs of the node: `Command::new("/usr/sbin/nginx").argument("-t")`.

use crate::bindings::exports::runtime::module::definition::Program;
pub use crate::bindings::runtime::host::processes::{
    Command, Finished, Status, Text, on_undo, pause, query, run,
};
use crate::{Diagnostic, NodeResult, Progress, Sensitive};

/// Default limit for the output that the host keeps, in bytes per stream.
pub const OUTPUT_LIMIT: u32 = 64 * 1024;

/// Returns true if a shell can use a variable with this name.
pub fn is_variable_name(name: &str) -> bool {
    let is_name_character = |c: char| c.is_ascii_alphanumeric() || c == '_';
    name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name.chars().all(is_name_character)
}

impl Command {
    /// Creates a command for the program at this absolute path, without arguments and with an empty
    /// environment.
    pub fn new(program: &str) -> Self {
        Self {
            program: program.to_owned(),
            arguments: Vec::new(),
            environment: Vec::new(),
            directory: None,
            user: None,
            group: None,
            umask: None,
            stdin: None,
            output_limit: OUTPUT_LIMIT,
            timeout_ms: None,
            withhold: false,
            sockets: Vec::new(),
        }
    }

    /// Adds an argument.
    #[must_use]
    pub fn argument(mut self, argument: impl Into<Text>) -> Self {
        self.arguments.push(argument.into());
        self
    }

    /// Adds an environment variable.
    #[must_use]
    pub fn variable(mut self, name: &str, value: impl Into<Text>) -> Self {
        self.environment.push((name.to_owned(), value.into()));
        self
    }
}

impl Program {
    /// Describes `command` for policy. `changes` is true if it runs with [`run`], and false for
    /// [`query`]. A definition does not know numeric ids, so `user` and `group` are set separately.
    pub fn new(changes: bool, command: &Command) -> Self {
        let known = |text: &Text| match text {
            Text::Plain(text) => Some(text.clone()),
            Text::Secret(_) => None,
        };
        Self {
            changes,
            line: std::iter::once(Some(command.program.clone()))
                .chain(command.arguments.iter().map(known))
                .collect(),
            environment: command
                .environment
                .iter()
                .map(|(name, value)| (name.clone(), known(value)))
                .collect(),
            directory: command.directory.clone(),
            user: None,
            group: None,
            stdin: command.stdin.is_some(),
            open_umask: command.umask.is_some_and(|umask| umask & 0o002 == 0),
        }
    }
}

impl Progress {
    /// Runs a program that changes the node. `doing` completes the message "cannot …".
    ///
    /// # Errors
    /// If the program does not exit with 0. The message ends with its last output.
    pub fn run(&mut self, doing: &str, command: &Command) -> NodeResult<()> {
        let finished = self.stepwise(doing, run(command))?;
        if finished.status == Status::Exited(0) {
            return Ok(());
        }
        let words = finished.last_words(1_000).unwrap_or_else(|| finished.status.words());
        Err(self.failed(Diagnostic::new(format!("cannot {doing}: {words}"))))
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self::Plain(text.to_owned())
    }
}

impl From<&Sensitive<String>> for Text {
    fn from(text: &Sensitive<String>) -> Self {
        match text {
            Sensitive::Plain(text) => Self::Plain(text.clone()),
            Sensitive::Slot(slot) => Self::Secret(slot.clone()),
        }
    }
}

impl Status {
    /// Describes how the program ended, as the end of a sentence.
    pub fn words(&self) -> String {
        match self {
            Self::Exited(code) => format!("exited with code {code}"),
            Self::Killed(signal) => format!("killed by signal {signal}"),
            Self::TimedOut => "timed out".to_owned(),
        }
    }
}

impl Finished {
    /// Returns true if a query has listed processes. It has not seen those of the node.
    pub fn has_listed_processes(&self) -> bool {
        self.blocked.iter().any(|path| path == "/proc")
    }

    /// Returns the end of the output as text, at most `limit` bytes. Uses standard error, or
    /// standard output if standard error is empty. Returns `None` if the output is empty or
    /// withheld.
    pub fn last_words(&self, limit: usize) -> Option<String> {
        let bytes = if self.stderr.is_empty() { &self.stdout } else { &self.stderr };
        let text = String::from_utf8_lossy(bytes);
        let text = text.trim();
        let start = text.ceil_char_boundary(text.len().saturating_sub(limit));
        (!text.is_empty()).then(|| text[start..].to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_passes_secrets_as_slots() {
        let slot = Sensitive::Slot("exec.a/command/1".to_owned());
        let command = Command::new("/bin/x").argument("-p").argument(&slot).variable("A", "b");
        assert_eq!(
            command.arguments,
            [Text::Plain("-p".into()), Text::Secret("exec.a/command/1".into())]
        );
        assert_eq!(command.environment, [("A".to_owned(), Text::Plain("b".into()))]);
    }

    #[test]
    fn last_words_prefer_standard_error() {
        let finished = |stdout: &str, stderr: &str| Finished {
            status: Status::Exited(1),
            stdout: stdout.into(),
            stderr: stderr.into(),
            cut: false,
            withheld: false,
            left_processes: false,
            blocked: Vec::new(),
        };
        assert_eq!(finished("out\n", "no\n").last_words(10).as_deref(), Some("no"));
        assert_eq!(finished("out\n", "").last_words(2).as_deref(), Some("ut"));
        assert_eq!(finished("éé", "").last_words(3).as_deref(), Some("é"));
        assert_eq!(finished("", " \n").last_words(3), None);
    }
}
