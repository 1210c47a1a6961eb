//! Programs of the node that a simple type runs.

use serde::de::DeserializeOwned;

use super::need::NeedKind;
use super::undo::{record_step, require_current_answer, require_real_change};
use super::{Error, Need, Result, Secret, host};
use crate::processes::{Command, Finished, Status, Unreachable};
use crate::undo::Step;
use crate::unstable::checks::{self, Answer};
use crate::{Capability, Effect, HostError, Text};

/// Number of bytes that the host keeps of each output stream.
const OUTPUT_LIMIT: u32 = 1 << 20;

/// Number of bytes of a program's output in an error.
const ERROR_OUTPUT_BYTES: usize = 600;

const MAX_WRITTEN_DIRECTORIES: usize = 4;

/// A program with the patterns of everything that it gets. A `*` is filled in for each [`Call`].
///
/// The program is confined, also where it changes the node: it can write only what
/// [`writes`](Self::writes) names, and reach only the server of [`connect`](Self::connect).
#[derive(Debug, Clone, Copy)]
pub struct Tool {
    line: &'static [&'static str],
    environment: &'static [&'static str],
    user: Option<&'static str>,
    /// Text in the error output of a program that cannot reach its server.
    unreachable: Option<&'static str>,
    server: Option<&'static str>,
    directories: Option<&'static str>,
    writes: [Option<&'static str>; MAX_WRITTEN_DIRECTORIES],
    has_stdin: bool,
    is_unconfined: bool,
    is_exclusive: bool,
    actions: &'static [&'static str],
}

impl Tool {
    /// Creates a tool from the absolute path of its program and the patterns of its arguments. A
    /// last `**` stands for any further arguments.
    pub const fn new(line: &'static [&'static str]) -> Self {
        Self {
            line,
            environment: &[],
            user: None,
            server: None,
            unreachable: None,
            directories: None,
            writes: [None; MAX_WRITTEN_DIRECTORIES],
            has_stdin: false,
            is_unconfined: false,
            is_exclusive: false,
            actions: &["query", "run"],
        }
    }

    /// Runs it as this user. With `*`, each call names one.
    #[must_use]
    pub const fn user(self, name: &'static str) -> Self {
        Self { user: Some(name), ..self }
    }

    /// Lets it connect to a local socket, a directory of sockets, or `tcp:HOST:PORT`. With a `*`,
    /// each call names one.
    #[must_use]
    pub const fn connect(self, server: &'static str) -> Self {
        Self { server: Some(server), ..self }
    }

    /// Names the text with which the program says that its server does not run. A query then fails
    /// with [`Error::NotReady`], so the host tries again after the other resources.
    #[must_use]
    pub const fn unreachable(self, text: &'static str) -> Self {
        Self { unreachable: Some(text), ..self }
    }

    /// Gives it these variables, each as `NAME=VALUE`. A call sets those whose value has a `*`.
    #[must_use]
    pub const fn environment(self, variables: &'static [&'static str]) -> Self {
        Self { environment: variables, ..self }
    }

    /// Lets calls select a working directory that matches this pattern.
    #[must_use]
    pub const fn directories(self, pattern: &'static str) -> Self {
        Self { directories: Some(pattern), ..self }
    }

    /// Lets calls write directories beneath this pattern, such as `/srv/**`. Each also needs
    /// [`Need::directory`] or [`Need::shared_directory`]. Call it again for a further pattern, four times at most.
    #[must_use]
    pub const fn writes(mut self, pattern: &'static str) -> Self {
        let mut index = 0;
        while self.writes[index].is_some() {
            index += 1;
        }
        self.writes[index] = Some(pattern);
        self
    }

    /// Lets calls give it text on standard input.
    #[must_use]
    pub const fn stdin(self) -> Self {
        Self { has_stdin: true, ..self }
    }

    /// Runs it without confinement where it changes the node. The module then has the whole power
    /// of its user.
    #[must_use]
    pub const fn unconfined(self) -> Self {
        Self { is_unconfined: true, ..self }
    }

    /// Keeps all other resources waiting while this one is applied. For a program that edits their files.
    #[must_use]
    pub const fn exclusive(self) -> Self {
        Self { is_exclusive: true, ..self }
    }

    /// Requests it only for [`Call::query`] and its relatives.
    #[must_use]
    pub const fn only_queries(self) -> Self {
        Self { actions: &["query"], ..self }
    }

    /// Requests it only for [`Call::check`].
    #[doc(hidden)]
    #[must_use]
    pub const fn only_checks(self) -> Self {
        Self { actions: &["query", "check"], ..self }
    }

    /// Requests it only for [`Call::run`].
    #[must_use]
    pub const fn only_runs(self) -> Self {
        Self { actions: &["run"], ..self }
    }

    /// Returns the entry for [`Simple::NEEDS`](super::Simple::NEEDS).
    pub const fn need(self) -> Need {
        Need::new(NeedKind::Program(self))
    }

    /// Returns a call of a tool whose arguments have no `*`.
    pub fn call(&self) -> Call {
        self.with([""; 0])
    }

    /// Returns a call with these values in place of the `*` in the arguments, one for each such
    /// argument. `**` takes the rest. A value for a whole `*` must not start with `-`, since the
    /// program would take it for an option. After the argument `--`, it may.
    pub fn with(&self, values: impl IntoIterator<Item = impl AsRef<str>>) -> Call {
        let mut values = values.into_iter().map(|value| value.as_ref().to_owned());
        let mut command = Command::new(self.line[0]);
        let mut mistake = None;
        for (index, pattern) in self.line.iter().enumerate().skip(1) {
            match (*pattern, pattern.contains('*').then(|| values.next())) {
                (_, None) => command.arguments.push((*pattern).into()),
                ("**", Some(first)) => {
                    command.arguments.extend(first.into_iter().chain(&mut values).map(Text::from));
                }
                (_, Some(None)) => mistake = Some("the module gives too few values"),
                ("*", Some(Some(value)))
                    if value.starts_with('-') && !self.line[..index].contains(&"--") =>
                {
                    mistake = Some("a value starts with `-`, like an option");
                }
                (_, Some(Some(value))) => {
                    command.arguments.push(pattern.replacen('*', &value, 1).into())
                }
            }
        }
        let is_constant = |pattern: &&str| !pattern.contains('*');
        let variables = self.environment.iter().copied().filter(is_constant);
        let variables = variables.filter_map(|variable| variable.split_once('='));
        command.environment = variables.map(|(name, value)| (name.into(), value.into())).collect();
        command.user = self.user.filter(is_constant).map(str::to_owned);
        command.sockets.extend(self.server.filter(is_constant).map(str::to_owned));
        command.confined = !self.is_unconfined;
        command.output_limit = OUTPUT_LIMIT;
        Call {
            command,
            unreachable: self.unreachable,
            is_offline: false,
            mistake: mistake.or(values.next().map(|_| "the module gives too many values")),
        }
    }

    /// Returns its requests, for a type that does not implement [`Simple`](super::Simple).
    pub fn capabilities(&self) -> Vec<Capability> {
        let variable = |pattern: &&str| {
            let (name, value) = pattern.split_once('=').unwrap_or((pattern, "*"));
            (name.to_owned(), Text::from(value))
        };
        let request = |action: &&str| {
            let is_run = *action == "run";
            let program = Command {
                arguments: self.line[1..].iter().copied().map(Text::from).collect(),
                environment: self.environment.iter().map(variable).collect(),
                directory: self.directories.map(str::to_owned),
                user: self.user.map(str::to_owned),
                stdin: self.has_stdin.then(Text::empty),
                writes: if is_run {
                    self.writes.iter().flatten().map(|scope| (*scope).to_owned()).collect()
                } else {
                    Vec::new()
                },
                confined: !(self.is_unconfined && is_run),
                ..Command::new(self.line[0])
            };
            let reason = if is_run { "to change the object" } else { "to read the object" };
            let capability = Capability::new("processes", action, self.line[0], reason);
            Capability { program: Some(program), ..capability }
        };
        let connect =
            |server| Capability::new("processes", "connect", server, "to reach the server");
        self.actions.iter().map(request).chain(self.server.map(connect)).collect()
    }

    pub(super) fn can_change(&self) -> bool {
        self.actions.contains(&"run")
    }

    /// Returns its effects, for such a type.
    pub fn effects(&self) -> Vec<Effect> {
        let server = self.server.map(|server| if server.contains('*') { "*" } else { server });
        let server = server.map(|server| Effect::program(server, &["connect"]));
        let qualifier = self.is_exclusive.then_some(crate::Qualifier::Exclusive);
        // The effect of a query covers its check.
        let actions = self.actions.strip_suffix(&["check"]).unwrap_or(self.actions);
        let program = Effect { qualifier, ..Effect::program(self.line[0], actions) };
        server.into_iter().chain([program]).collect()
    }
}

/// Returns `word` in single quotes, for a script of `sh`.
pub fn shell_quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// One use of a [`Tool`].
#[derive(Debug, Clone)]
#[must_use = "a call does nothing until it is queried or run"]
pub struct Call {
    command: Command,
    unreachable: Option<&'static str>,
    is_offline: bool,
    /// Reason why the arguments do not fit their patterns.
    mistake: Option<&'static str>,
}

impl Call {
    /// Adds an argument that the tool's last `**` covers. It may be sensitive.
    pub fn argument(self, argument: impl Into<Text>) -> Self {
        Self { command: self.command.argument(argument), ..self }
    }

    /// Replaces all arguments. The host compares them with the patterns.
    #[doc(hidden)]
    pub fn with_arguments(self, arguments: Vec<Text>) -> Self {
        Self { command: Command { arguments, ..self.command }, mistake: None, ..self }
    }

    /// Sets standard input.
    pub fn stdin(mut self, text: impl Into<Text>) -> Self {
        self.command.stdin = Some(text.into());
        self
    }

    /// Sets a variable of [`Tool::environment`].
    pub fn variable(self, name: &str, value: impl Into<Text>) -> Self {
        Self { command: self.command.variable(name, value), ..self }
    }

    /// Sets the user, by name or id.
    pub fn user(mut self, user: &str) -> Self {
        self.command.user = Some(user.to_owned()).filter(|user| user != "root");
        self
    }

    /// Says that the call needs no server. A query that fails is then an answer, also if the program
    /// has tried to use the network.
    pub fn offline(self) -> Self {
        Self { is_offline: true, ..self }
    }

    /// Makes the host withhold the output, which may have secrets. The operator gets it with `--reveal`.
    pub fn withhold(mut self) -> Self {
        self.command.withhold = true;
        self
    }

    /// Adds a server that matches [`Tool::connect`].
    pub fn connect(mut self, server: &str) -> Self {
        self.command.sockets.push(server.to_owned());
        self
    }

    /// Sets the working directory.
    pub fn directory(mut self, path: &str) -> Self {
        self.command.directory = Some(path.to_owned());
        self
    }

    /// Adds an existing directory that [`run`](Self::run) may write. The call, also a query, fails if
    /// another user than root and that of the program can change it or a directory above it.
    pub fn writes(mut self, directory: &str) -> Self {
        self.command.writes.push(directory.to_owned());
        self
    }

    /// Says that the program takes no code and no configuration from the directories that it
    /// [writes](Self::writes), as `setfacl` does not. Other users may then change those directories.
    pub fn others_may_write(mut self) -> Self {
        self.command.others_may_write = true;
        self
    }

    /// Runs the program on a private copy of the node, and returns its result with any exit code.
    ///
    /// # Errors
    /// [`Error::NotReady`] if the program or its user does not exist. Also fails if the result may be
    /// wrong: the output is cut or withheld, or the program failed and could not reach a server.
    pub fn try_query(&self) -> Result<Finished> {
        self.require_answer(self.start(host::processes::query)?)
    }

    /// Like [`try_query`](Self::try_query), but through `runtime:unstable/checks`. Also returns true if the program has run on
    /// the node itself.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(Finished, bool)> {
        match self.start(checks::check)? {
            Answer::OnNode(finished) => Ok((self.require_answer(finished)?, true)),
            Answer::InSandbox(finished) => Ok((self.require_answer(finished)?, false)),
            Answer::Undecided => Err(Error::NotReady("the apply decides".to_owned())),
        }
    }

    fn require_answer(&self, finished: Finished) -> Result<Finished> {
        let program = &self.command.program;
        let stderr = String::from_utf8_lossy(&finished.stderr);
        if finished.status != Status::Exited(0)
            && !self.command.sockets.is_empty()
            && self.unreachable.is_some_and(|unreachable| stderr.contains(unreachable))
        {
            let servers = self.command.sockets.join("`, `");
            return Err(Error::NotReady(format!(
                "no server answers at `{servers}`; start it, or `require` its service"
            )));
        }
        let blocked = finished.blocked.iter().find(|blocked| **blocked != Unreachable::Processes);
        let is_cut_off = finished.status != Status::Exited(0) && !self.is_offline;
        let problem = match blocked {
            Some(Unreachable::Socket(server)) if is_cut_off => {
                format!("may not reach {server}: the type must name its server in `connect`")
            }
            Some(_) if is_cut_off => finished.describe_blocked(),
            _ if finished.withheld => "has output that the host withholds as sensitive".to_owned(),
            _ if finished.cut => "has too much output".to_owned(),
            _ => return Ok(finished),
        };
        Err(Error::new(format!("`{program}` {problem}")))
    }

    /// Runs the program on a private copy of the node, and returns its exit code. This also works for
    /// a call with a secret, whose output the host withholds.
    pub fn exit_code(&self) -> Result<u8> {
        match self.start(host::processes::query)?.status {
            Status::Exited(code) => Ok(code),
            status => Err(Error::new(format!("`{}` {}", self.command.program, status.words()))),
        }
    }

    /// Returns the standard output of [`try_query`](Self::try_query), without its last line break.
    ///
    /// # Errors
    /// Also if the program does not exit with 0.
    pub fn query(&self) -> Result<String> {
        let stdout = String::from_utf8(self.require_success(self.try_query()?)?.stdout);
        let stdout = stdout.map_err(|_| self.unreadable("UTF-8"))?;
        Ok(stdout.strip_suffix('\n').unwrap_or(&stdout).to_owned())
    }

    /// Parses the output of [`query`](Self::query) as JSON. Returns `None` if it is empty.
    pub fn query_json<T: DeserializeOwned>(&self) -> Result<Option<T>> {
        let stdout = self.query()?;
        let parse =
            || serde_json::from_str(&stdout).map_err(|_| self.unreadable("the expected JSON"));
        (!stdout.trim().is_empty()).then(parse).transpose()
    }

    /// Runs the program so that it changes the node. An undo needs [`on_undo`](Self::on_undo), unless the type derives it.
    ///
    /// # Errors
    /// If it does not exit with 0. The message ends with its last output.
    pub fn run(&self) -> Result<()> {
        if self.mistake.is_none() && record_step(|| Step::Program(self.command.clone())) {
            return Ok(());
        }
        self.require_success(self.start(host::processes::run)?).map(drop)
    }

    /// Like [`run`](Self::run), but returns the result with any exit code.
    pub fn try_run(&self) -> Result<Finished> {
        require_real_change()?;
        self.start(host::processes::run)
    }

    /// Names this call as the one with which an undo takes the change back. Call it before [`run`](Self::run), or after its success. An
    /// undo makes such calls newest first. Needs [`Need::UNDO`]. The call keeps its confinement.
    /// For a type with `holds_data`, the host ignores a confined call.
    pub fn on_undo(&self) -> Result<()> {
        self.start(host::processes::on_undo)
    }

    /// Like [`on_undo`](Self::on_undo), but the undo makes the call after it has restored the files.
    pub fn after_undo(&self) -> Result<()> {
        self.start(host::processes::after_undo)
    }

    /// Runs a query, and returns its output as a secret that the module cannot read. Pass it to a call for
    /// [`on_undo`](Self::on_undo).
    pub fn capture(&self) -> Result<Secret> {
        self.start(host::processes::capture).map(|slot| Secret { slot })
    }

    fn start<T>(&self, start: fn(&Command) -> host::HostResult<T>) -> Result<T> {
        let program = &self.command.program;
        if let Some(mistake) = self.mistake {
            return Err(Error::new(format!("cannot run `{program}`: {mistake}")));
        }
        require_current_answer()?;
        start(&self.command).map_err(|error| match error {
            HostError::NotFound => Error::NotReady(format!("`{program}` does not exist")),
            HostError::WrongKind(reason) => Error::NotReady(reason),
            error => Error::of_host(&format!("run `{program}`"), &error),
        })
    }

    /// Returns `finished` if the program has exited with 0, and otherwise an error with its output.
    pub fn require_success(&self, finished: Finished) -> Result<Finished> {
        if finished.status == Status::Exited(0) {
            return Ok(finished);
        }
        let withheld = finished
            .withheld
            .then(|| "its output may be sensitive: `--reveal` shows it".to_owned());
        let output =
            finished.last_words(ERROR_OUTPUT_BYTES).or(withheld).map(|text| format!(": {text}"));
        let program = &self.command.program;
        let status = finished.status.words();
        Err(Error::new(format!("`{program}` {status}{}", output.unwrap_or_default())))
    }

    fn unreadable(&self, format: &str) -> Error {
        Error::new(format!("the output of `{}` is not {format}", self.command.program))
    }
}
