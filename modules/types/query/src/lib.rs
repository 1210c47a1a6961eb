//! Resource type `query`: reads a command's output, a file, a directory or an account, for other
//! resources. It changes nothing, so a plan reads it too.

use std::time::Duration;

use runtime_sdk::Attributes;
use runtime_sdk::files::{Kind, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::processes::{self, Command, Status};
use runtime_sdk::unstable::checks;
use runtime_sdk::{
    AccountName, Capability, Catalog, CheckResult, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Edge, Effect, Footprint, HostCall as _, HostError, NodeResult, Outcome, Output,
    Parameters, Peer, Reading, ResourceId, ResourceType, Semantics, Verification, accounts, json,
    path,
};
use serde::{Deserialize, Serialize};
use text_files::text_file::observe;

/// Time limit, unless `meta` has a `timeout`.
const TIMEOUT: Duration = Duration::from_secs(60);

const MAX_ANSWER_BYTES: u32 = 64 * 1024;

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

pub struct Query;

runtime_sdk::export_resource_type!(Query);

/// The question: the attributes of a declaration, which are also its desired state.
#[derive(Debug, Clone, PartialEq, Attributes, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Program, by its absolute path, and its arguments. It runs on a private copy of the node,
    /// like a guard of `exec`, and must exit with 0.
    #[attribute(identity)]
    pub command: Option<Vec<String>>,
    /// Absolute path of a text file.
    #[attribute(identity)]
    pub file: Option<AbsolutePath>,
    /// Absolute path of a directory.
    #[attribute(identity)]
    pub directory: Option<AbsolutePath>,
    /// Name of a user.
    #[attribute(identity)]
    pub account: Option<AccountName>,
    /// User that runs `command`.
    #[attribute(identity, role = NeededUser)]
    pub user: Option<AccountName>,
    /// Absolute paths of local sockets, or of directories with sockets, or `tcp:HOST:PORT`, that `command` may connect
    /// to.
    #[attribute(identity)]
    pub sockets: Option<Vec<processes::Server>>,
    /// If true, the text is in the output `secret` instead of `text` and `lines`. Required for a
    /// file that not everybody can read.
    #[attribute(identity, default = false)]
    pub sensitive: bool,
}

/// The outputs.
#[derive(Serialize)]
struct QueryOutputs {
    text: String,
    lines: Vec<String>,
    secret: String,
    names: Vec<String>,
    uid: i64,
    gid: i64,
    home: String,
    shell: String,
    groups: Vec<String>,
}

/// Outputs of other questions are empty. The id 0 would be root's.
impl Default for QueryOutputs {
    fn default() -> Self {
        let (text, lines, secret, names, home, shell, groups) = Default::default();
        Self { text, lines, secret, names, uid: -1, gid: -1, home, shell, groups }
    }
}

/// An answer, or the reason why there is none yet.
type QueryResult = Result<QueryOutputs, String>;

impl Desired {
    fn new(parameters: &Parameters) -> DefinitionResult<Self> {
        let desired = <Self as Attributes>::read(parameters)?;
        desired.check().map(|()| desired)
    }

    fn check(&self) -> DefinitionResult<()> {
        let questions = [
            self.command.is_some(),
            self.file.is_some(),
            self.directory.is_some(),
            self.account.is_some(),
        ];
        if questions.into_iter().filter(|is_set| *is_set).count() != 1 {
            return Err(Diagnostic::new(
                "a query needs exactly one of `command`, `file`, `directory` and `account`",
            )
            .into());
        }
        let program = self.command.as_ref().map(|words| words.first().map_or("", String::as_str));
        program.map_or(Ok(()), path::check).map_err(|error| error.at("command"))?;
        let unused = [
            ("user", self.user.is_some() && program.is_none()),
            ("sockets", self.sockets.is_some() && program.is_none()),
            ("sensitive", self.sensitive && program.is_none() && self.file.is_none()),
        ];
        match unused.into_iter().find(|(_, is_unused)| *is_unused) {
            Some((name, _)) => {
                Err(Diagnostic::at(name, format!("`{name}` has no effect on this query")).into())
            }
            None => Ok(()),
        }
    }

    fn path(&self) -> Option<&str> {
        Some(self.file.as_ref().or(self.directory.as_ref())?)
    }

    fn program(&self) -> Option<Command> {
        let (program, arguments) = self.command.as_ref()?.split_first()?;
        let command = arguments
            .iter()
            .fold(Command::new(program), |command, word| command.argument(word.as_str()));
        Some(Command {
            sockets: self.sockets.iter().flatten().map(|socket| socket.0.clone()).collect(),
            output_limit: MAX_ANSWER_BYTES,
            login_variables: true,
            ..command.variable("PATH", PATH)
        })
    }

    fn footprint(&self) -> Footprint {
        let program = self.program().map(|command| Effect::program(&command.program, &["query"]));
        let sockets =
            self.sockets.iter().flatten().map(|socket| Effect::program(&socket.0, &["connect"]));
        let users =
            self.account.iter().chain(&self.user).map(|name| Effect::user(&name.0, &["read"]));
        let paths =
            self.path().map(str::to_owned).into_iter().chain(
                self.directory.iter().map(|path| format!("{}/**", path.trim_end_matches('/'))),
            );
        let effects =
            program.into_iter().chain(sockets).chain(users).chain(paths.map(Effect::read_path));
        effects.fold(Footprint::empty(), Footprint::effect)
    }

    fn text(&self, bytes: Vec<u8>) -> NodeResult<QueryOutputs> {
        let text = String::from_utf8(bytes)
            .map_err(|_| unchanged(Diagnostic::new("the answer is not UTF-8 text")))?;
        let text = text.trim_end_matches(['\n', '\r']).to_owned();
        Ok(if self.sensitive {
            QueryOutputs { secret: text, ..QueryOutputs::default() }
        } else {
            QueryOutputs {
                lines: text.lines().map(str::to_owned).collect(),
                text,
                ..QueryOutputs::default()
            }
        })
    }

    fn run(&self, mut command: Command) -> NodeResult<QueryResult> {
        if let Some(AccountName(name)) = &self.user {
            let Some(user) = accounts::read_user(name).before_change("look up the user")? else {
                return Ok(Err(missing_user_message(name)));
            };
            command.user = Some(user.id.to_string());
        }
        let finished = match checks::query(&command) {
            Err(HostError::Unsupported(why)) => {
                return Err(unchanged(Diagnostic::at("command", why)));
            }
            Err(HostError::NotFound) => {
                return Ok(Err(format!("`{}` does not exist", command.program)));
            }
            finished => finished.before_change("run the command")?,
        };
        if finished.status != Status::Exited(0) {
            let words = if !self.sensitive {
                finished.last_words(500).map(|words| format!(": {}", words.replace('\n', "; ")))
            } else {
                None
            };
            return Ok(Err(format!(
                "the command {}{}",
                finished.status.words(),
                words.unwrap_or_default()
            )));
        }
        if finished.withheld {
            return Err(unchanged(Diagnostic::at(
                "command",
                "the command has read a secret, so its output is withheld",
            )));
        }
        if finished.cut {
            Err(unchanged(too_large_error("command")))
        } else {
            self.text(finished.stdout).map(Ok)
        }
    }

    fn read(&self, path: &str) -> NodeResult<QueryResult> {
        let named = Object::open(path.as_bytes()).before_change(&format!("open `{path}`"))?;
        let Some(found) = observe(path)? else {
            return Ok(Err(format!("`{path}` does not exist")));
        };
        match (found.kind, &self.file) {
            (Kind::Symlink, _) => {
                let target = named.destination().before_change(&format!("follow `{path}`"))?;
                let hint = format!("name its destination, `{}`", String::from_utf8_lossy(&target));
                Err(unchanged(Diagnostic::new(format!("`{path}` is a symbolic link")).hint(hint)))
            }
            (_, None) => {
                let names = named.read_directory().before_change(&format!("list `{path}`"))?;
                let mut names: Vec<String> =
                    names.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect();
                names.sort_unstable();
                Ok(Ok(QueryOutputs { names, ..QueryOutputs::default() }))
            }
            _ if found.size > u64::from(MAX_ANSWER_BYTES) => {
                Err(unchanged(too_large_error("file")))
            }
            _ if found.mode & 0o004 == 0 && !self.sensitive => {
                let message = format!("not everybody can read `{path}`, so it may hold a secret");
                Err(unchanged(
                    Diagnostic::at("file", message)
                        .hint("set `sensitive = true`, and read the output `secret`"),
                ))
            }
            _ => self
                .text(named.read(0, MAX_ANSWER_BYTES).before_change(&format!("read `{path}`"))?)
                .map(Ok),
        }
    }
}

fn missing_user_message(name: &str) -> String {
    format!("the user `{name}` does not exist")
}

fn too_large_error(attribute: &str) -> Diagnostic {
    Diagnostic::at(attribute, format!("the answer has more than {MAX_ANSWER_BYTES} bytes"))
}

fn read_account(name: &str) -> NodeResult<QueryResult> {
    let user = accounts::read_user(name)
        .before_change("look up the user")?
        .ok_or_else(|| missing_user_message(name));
    Ok(user.map(|user| QueryOutputs {
        uid: user.id.into(),
        gid: user.group.into(),
        home: user.home,
        shell: user.shell,
        groups: [user.groups, user.directory_groups].concat(),
        ..QueryOutputs::default()
    }))
}

impl Definition for Query {
    const TYPE: &'static str = "query";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "A value from the node: a command's output, a file, a directory or an account.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new(
                "processes",
                "query",
                "*",
                "to run the declared command on a private copy of the node",
            ),
            Capability::new(
                "processes",
                "connect",
                "*",
                "to let the command connect to the declared `sockets`",
            ),
            Capability::new("files", "read", "/**", "to read the declared file or directory"),
            Capability::new("accounts", "read", "*", "to read the declared account"),
        ]
    }

    fn outputs() -> Vec<Output> {
        vec![
            Output::string("text").doc(
                "Output of `command` or content of `file`, without final newlines. At most 64 KiB.",
            ),
            Output::of::<Vec<String>>("lines").doc("Lines of `text`."),
            Output::string("secret").sensitive().doc("The text, if `sensitive` is true."),
            Output::of::<Vec<String>>("names").doc("Names in `directory`, sorted."),
            Output::integer("uid").doc("Numeric id of `account`."),
            Output::integer("gid").doc("Numeric id of its primary group."),
            Output::string("home").doc("Its home directory."),
            Output::string("shell").doc("Its login shell."),
            Output::of::<Vec<String>>("groups").doc("Its other groups."),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(Desired::new(parameters)?.footprint())
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Desired::new(parameters).map(Compiled::new)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let needs = [
            ("processes.query", desired.command.is_some()),
            ("processes.connect", desired.sockets.is_some()),
            ("files.read", desired.path().is_some()),
            ("accounts.read", desired.account.is_some() || desired.user.is_some()),
        ];
        let needed = needs.into_iter().filter_map(|(name, is_needed)| is_needed.then_some(name));
        let semantics =
            needed.fold(Semantics::of::<Self>(desired, TIMEOUT)?, Semantics::capability);
        let user = desired.user.clone().map(|user| user.0);
        let program = desired.program().map(|command| Command { user, ..command });
        Ok(program.into_iter().fold(semantics, Semantics::query))
    }

    /// Comes after the resources that manage what it reads.
    fn relationships(
        id: &ResourceId,
        desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let Some(desired) = desired else { return Ok(Vec::new()) };
        let is_read = |peer: &Peer| {
            let mut names = desired.account.iter().chain(&desired.user);
            names.any(|name| {
                peer.effects
                    .iter()
                    .any(|effect| effect.domain == "user" && effect.key == name.0.as_bytes())
            })
        };
        let users = catalog.of_type("user").into_iter().filter(is_read);
        let program = desired.command.iter().flatten().next().map(String::as_str);
        let files = desired.path().or(program).into_iter().flat_map(|path| {
            let is_same =
                move |peer: &Peer| peer.affected_paths.iter().any(|other| other == path.as_bytes());
            catalog.within(path).into_iter().filter(is_same)
        });
        Ok(users
            .chain(files)
            .map(|peer| Edge::after(id, &peer.id, "an object is applied before it is read"))
            .collect())
    }
}

impl ResourceType for Query {
    type Work = std::convert::Infallible;
    type Applied = ();

    fn check(desired: &Desired, _context: &Context) -> NodeResult<CheckResult<Self::Work>> {
        let asked = match (desired.program(), desired.path()) {
            (Some(command), _) => desired.run(command)?,
            (_, Some(path)) => desired.read(path)?,
            _ => read_account(desired.account.as_ref().map_or("", |name| &name.0))?,
        };
        Ok(match asked {
            Ok(answer) => CheckResult::InSync(Reading {
                outputs: Some(json::value(&answer)?),
                ..Reading::default()
            }),
            Err(reason) => CheckResult::CannotPlan(reason),
        })
    }

    fn apply(
        _desired: &Desired,
        work: &Self::Work,
        _context: &Context,
    ) -> NodeResult<(Outcome, ())> {
        match *work {}
    }

    fn verify(
        _desired: &Desired,
        work: &Self::Work,
        (): &(),
        _context: &Context,
    ) -> NodeResult<Verification> {
        match *work {}
    }
}
