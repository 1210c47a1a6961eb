//! Commands as guests pass them, with checks for invalid values and size limits.

use std::collections::BTreeSet;
use std::time::Duration;

use host_access::text::{escape, escape_bytes, truncate};
use host_access::{EnvironmentVariable, MAX_ARGUMENTS, NodePath};
use host_base::error::HostCallError;
use host_base::native::own::MAX_OUTPUT_BYTES;
use host_base::tcp_server::TcpServer;
use serde::{Deserialize, Serialize};

use crate::secrets::text::GuestText;

/// Maximum number of environment variables of a program.
pub const MAX_VARIABLES: usize = 1_024;

/// Maximum number of sockets that a query may name.
pub const MAX_SOCKETS: usize = 64;

/// Maximum number of directories that a confined program writes.
const MAX_WRITTEN_DIRECTORIES: usize = 16;

/// Maximum total size of all texts for one program, in bytes.
pub const MAX_TEXT_BYTES: usize = 2 * 1024 * 1024;

/// Program with all its inputs. Contains the slots of sensitive values, not the values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Absolute path of the program.
    pub program: NodePath,
    /// Arguments, without the program itself.
    pub arguments: Vec<GuestText>,
    /// Complete environment. Nothing is inherited.
    pub environment: Vec<(String, GuestText)>,
    /// Working directory. `None` is `/`.
    pub directory: Option<NodePath>,
    /// Numeric user id. `None` is the user of the run.
    pub user: Option<u32>,
    /// Numeric group id. `None` is the primary group of `user`, or the group of the run.
    pub group: Option<u32>,
    /// Umask, 0 to 0o777. `None` is 0o022.
    pub umask: Option<u32>,
    /// Standard input. `None` is an empty one.
    pub stdin: Option<GuestText>,
    /// Number of bytes kept of each output stream.
    pub output_limit: u32,
    /// Maximum duration. `None` leaves only the deadline of the resource.
    pub timeout: Option<Duration>,
    /// True if the guest must not see the output.
    pub withhold: bool,
    /// Local sockets, or directories of sockets, that a query or a confined program may connect to.
    pub sockets: Vec<NodePath>,
    /// Other servers that it may connect to.
    pub servers: Vec<TcpServer>,
    /// Directories that a confined program may write. `None` if `run` does not confine it.
    pub writes: Option<Vec<NodePath>>,
    /// True if other users may change the directories in `writes`.
    #[serde(default)]
    pub others_may_write: bool,
    /// True if the program also gets `HOME`, `USER` and `LOGNAME`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub login_variables: bool,
}

impl Command {
    /// Creates a command with these arguments and no other inputs.
    pub fn new(program: NodePath, arguments: Vec<GuestText>) -> Self {
        Self {
            program,
            arguments,
            environment: Vec::new(),
            directory: None,
            user: None,
            group: None,
            umask: None,
            stdin: None,
            output_limit: MAX_OUTPUT_BYTES,
            timeout: None,
            withhold: false,
            sockets: Vec::new(),
            servers: Vec::new(),
            writes: None,
            others_may_write: false,
            login_variables: false,
        }
    }

    /// Returns the slots of all sensitive values in the command.
    pub fn slots(&self) -> impl Iterator<Item = &str> {
        self.texts().flat_map(GuestText::slots)
    }

    /// Returns true if the guest must not see the output. A program could repeat its sensitive
    /// inputs.
    pub fn withholds_output(&self) -> bool {
        self.withhold || self.slots().next().is_some()
    }

    /// Returns the program and its arguments, for the check against policy. `None` is a sensitive
    /// argument.
    pub fn line(&self) -> Vec<Option<String>> {
        let program = String::from_utf8_lossy(self.program.as_bytes()).into_owned();
        std::iter::once(Some(program)).chain(self.arguments.iter().map(GuestText::plain)).collect()
    }

    /// Returns the environment variables that need a grant.
    pub(super) fn variables_to_grant(&self) -> Vec<EnvironmentVariable> {
        let variables = self
            .environment
            .iter()
            .map(|(name, text)| EnvironmentVariable { name: name.clone(), value: text.plain() });
        variables.filter(|variable| !variable.is_harmless()).collect()
    }

    /// Returns the command line for messages, escaped and truncated.
    pub fn display_line(&self) -> String {
        let mut display_line = escape_bytes(self.program.as_bytes());
        for argument in &self.arguments {
            display_line.push(' ');
            match argument {
                GuestText::Plain(text) if text.is_empty() => display_line.push_str("''"),
                GuestText::Plain(text) => display_line.push_str(&escape(&truncate(text, 200))),
                GuestText::Sensitive(..) => display_line.push_str("(sensitive)"),
            }
            if display_line.len() > 512 {
                break;
            }
        }
        truncate(display_line, 512)
    }

    /// Fails if a value is invalid or a limit is exceeded.
    pub(super) fn check(&self) -> Result<(), HostCallError> {
        check_limit("arguments", self.arguments.len(), MAX_ARGUMENTS)?;
        check_limit("environment variables", self.environment.len(), MAX_VARIABLES)?;
        check_limit("sockets", self.sockets.len() + self.servers.len(), MAX_SOCKETS)?;
        let directories = self.writes.as_ref().map_or(0, Vec::len);
        check_limit("written directories", directories, MAX_WRITTEN_DIRECTORIES)?;
        check_limit("bytes of text", self.text_length(), MAX_TEXT_BYTES)?;
        check_limit("bytes of output", self.output_limit as usize, MAX_OUTPUT_BYTES as usize)?;
        if std::str::from_utf8(self.program.as_bytes()).is_err() || self.program.as_bytes() == b"/"
        {
            return Err(HostCallError::invalid(
                "the path of the program must be UTF-8 and name a file",
            ));
        }
        let mut names = BTreeSet::new();
        for (name, _) in &self.environment {
            if name.is_empty() || name.contains(['=', '\0']) || !names.insert(name) {
                return Err(HostCallError::invalid(format!(
                    "invalid or duplicate environment variable `{}`",
                    escape(&truncate(name, 80))
                )));
            }
        }
        let without_input =
            self.arguments.iter().chain(self.environment.iter().map(|(_, value)| value));
        if without_input.flat_map(GuestText::plain_parts).any(|text| text.contains('\0')) {
            return Err(HostCallError::invalid(
                "an argument or an environment variable contains a NUL byte",
            ));
        }
        match self.umask {
            Some(umask) if umask > 0o777 => {
                Err(HostCallError::invalid("the umask must be at most 0o777"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn texts(&self) -> impl Iterator<Item = &GuestText> {
        self.arguments
            .iter()
            .chain(self.environment.iter().map(|(_, value)| value))
            .chain(&self.stdin)
    }

    fn text_length(&self) -> usize {
        let texts = self.texts().map(GuestText::declared_size);
        texts.chain(self.environment.iter().map(|(name, _)| name.len())).sum()
    }
}

fn check_limit(what: &str, count: usize, most: usize) -> Result<(), HostCallError> {
    if count <= most {
        Ok(())
    } else {
        Err(HostCallError::TooLarge(format!(
            "{count} {what} exceed the limit of {most} for a program"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(arguments: &[&str]) -> Command {
        let arguments = arguments.iter().map(|text| GuestText::Plain((*text).to_owned())).collect();
        Command::new(NodePath::parse(b"/bin/x".to_vec()).unwrap(), arguments)
    }

    #[test]
    fn invalid_commands_are_rejected() {
        let with = |name: &str, value: &str| {
            let environment = vec![(name.to_owned(), GuestText::Plain(value.to_owned()))];
            Command { environment, ..command(&["a"]) }.check()
        };
        assert!(with("A", "").is_ok());
        assert!(
            with("", "x").is_err()
                && with("A=", "x").is_err()
                && with("A\0", "x").is_err()
                && with("A", "\0").is_err()
        );
        assert!(command(&["\0"]).check().is_err());
        let twice = vec![("A".to_owned(), GuestText::Plain(String::new())); 2];
        assert!(Command { environment: twice, ..command(&[]) }.check().is_err());
        assert!(Command { umask: Some(0o1000), ..command(&[]) }.check().is_err());
        let stdin = Some(GuestText::Plain("\0".into()));
        assert!(Command { stdin, ..command(&[]) }.check().is_ok(), "input may be anything");
    }

    #[test]
    fn error_names_exceeded_limit() {
        let error = |command: Command| match command.check() {
            Err(HostCallError::TooLarge(text)) => text,
            other => panic!("{other:?}"),
        };
        assert!(error(command(&vec!["a"; MAX_ARGUMENTS + 1])).contains("arguments"));
        assert!(error(command(&[&"a".repeat(MAX_TEXT_BYTES + 1)])).contains("bytes of text"));
        assert!(
            error(Command { output_limit: MAX_OUTPUT_BYTES + 1, ..command(&[]) })
                .contains("bytes of output")
        );
    }

    #[test]
    fn sensitive_argument_is_never_shown() {
        let arguments = vec![
            GuestText::Plain("-p".into()),
            GuestText::secret("exec.a/command/1"),
            GuestText::Plain("a\nb".into()),
        ];
        let command = Command { arguments, ..command(&[]) };
        assert_eq!(command.display_line(), "/bin/x -p (sensitive) a\\u{a}b");
        assert_eq!(command.line()[2], None);
        assert!(command.withholds_output());
    }
}
