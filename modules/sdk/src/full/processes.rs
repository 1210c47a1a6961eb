//! Runs programs of the node: `Command::new("/usr/sbin/nginx").argument("-t")`.

pub use crate::bindings::runtime::host::processes::{
    Command, Finished, Status, Text, Unreachable, after_undo, capture, on_undo, pause, query, run,
};
use crate::path::AbsolutePath;
use crate::{AttributeType, Diagnostic, NodeResult, Progress, Type, Value};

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
            confined: false,
            writes: Vec::new(),
            others_may_write: false,
            login_variables: false,
            more: Vec::new(),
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

/// Server that a query may connect to: the absolute path of a local socket or of a directory of
/// sockets, or `tcp:HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Server(pub String);

impl Server {
    /// Checks that a value of `attribute` is `tcp:HOST:PORT`.
    pub fn check_tcp(attribute: &str, server: &str) -> Result<(), Diagnostic> {
        Self::check(attribute, if server.starts_with("tcp:") { server } else { "tcp:" })
    }

    /// Checks the value of `attribute`.
    pub fn check(attribute: &str, server: &str) -> Result<(), Diagnostic> {
        let Some(address) = server.strip_prefix("tcp:") else {
            return crate::path::check(server).map_err(|error| error.at(attribute));
        };
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
        let is_address = address.rsplit_once(':').is_some_and(|(host, port)| {
            (1..=253).contains(&host.len())
                && host.bytes().all(is_allowed)
                && port.parse::<u16>().is_ok()
        });
        let message = format!("a TCP server in `{attribute}` must have the form `tcp:HOST:PORT`");
        is_address.then_some(()).ok_or_else(|| Diagnostic::at(attribute, message))
    }
}

/// Returns the server of a URL as `tcp:HOST:PORT`. Knows `http`, `https`, `git`, `ssh`, and
/// `USER@HOST:PATH`. `None` for others, and for one with a password or a token.
pub fn server_of_url(url: &str) -> Option<String> {
    let (authority, port) = match url.split_once("://") {
        Some((scheme, rest)) => {
            let ports = [("http", 80), ("https", 443), ("git", 9418), ("ssh", 22)];
            (rest.split('/').next()?, ports.into_iter().find(|(name, _)| *name == scheme)?.1)
        }
        None => (url.split_once(':').filter(|(host, _)| !host.contains('/'))?.0, 22),
    };
    let host = match authority.rsplit_once('@') {
        Some((user, _)) if port != 22 || user.contains(':') => return None,
        Some((_, host)) => host,
        None => authority,
    };
    let has_port = host.contains(':') && !host.ends_with(']');
    let server = if has_port { format!("tcp:{host}") } else { format!("tcp:{host}:{port}") };
    Server::check("url", &server).is_ok().then_some(server)
}

impl AttributeType for Server {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        if !value.as_str().is_some_and(|text| text.starts_with("tcp:")) {
            return AbsolutePath::from_value(attribute, value).map(|path| Self(path.0));
        }
        let server = String::from_value(attribute, value)?;
        Self::check(attribute, &server).map(|()| Self(server))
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
        self.blocked.contains(&Unreachable::Processes)
    }

    /// Says what the sandbox has refused the program, and what to do, as the end of a sentence. Call it only if `blocked`
    /// is not empty.
    pub fn describe_blocked(&self) -> String {
        let servers = self.blocked.iter().filter_map(|blocked| match blocked {
            Unreachable::Socket(server) => Some(server.as_str()),
            Unreachable::Processes => Some("/proc"),
            Unreachable::Network | Unreachable::Namespaces => None,
        });
        let (local, remote): (Vec<_>, Vec<_>) = servers
            .map(|server| format!("\"{server}\""))
            .partition(|server| server.starts_with("\"/"));
        if self.blocked.contains(&Unreachable::Namespaces) {
            "needs namespaces or mounts, with which it could change the node: ask a server instead, and list it in \
             `sockets`. For podman, pass `--url unix:///run/podman/podman.sock`"
                .to_owned()
        } else if !local.is_empty() {
            format!("needs these paths in `sockets`: {}", local.join(", "))
        } else if !remote.is_empty() {
            let remote = remote.join(", ");
            format!(
                "cannot connect to {remote}, because `sockets` does not list it: add `tcp:HOST:PORT` there"
            )
        } else {
            "cannot use the firewall, raw packets or settings of interfaces: ask `ip` or `ss`, or test a file".to_owned()
        }
    }

    /// Returns the end of the output as text, at most `limit` bytes. Uses standard error, or
    /// standard output if standard error is empty. Returns `None` if the output is empty or
    /// withheld.
    pub fn last_words(&self, limit: usize) -> Option<String> {
        let bytes = if self.stderr.is_empty() { &self.stdout } else { &self.stderr };
        let text = String::from_utf8_lossy(bytes);
        let text = text.trim();
        let start = text.ceil_char_boundary(text.len().saturating_sub(limit));
        (!text.is_empty()).then(|| text[start..].replace('\t', " "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Sensitive;

    #[test]
    fn command_passes_secrets_as_slots() {
        let slot = Sensitive::Slot("exec.a/command/1".to_owned());
        let command = Command::new("/bin/x").argument("-p").argument(&slot).variable("A", "b");
        assert_eq!(
            command.arguments,
            [Text::from("-p"), Text::empty().secret("exec.a/command/1", crate::Encoding::Raw)]
        );
        assert_eq!(command.environment, [("A".to_owned(), Text::from("b"))]);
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
