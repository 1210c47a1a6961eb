//! Runs this program on other machines, over the system's `ssh`. Nothing has to be installed there.
//!
//! One connection starts `start.sh` as root, which copies the program if necessary. That program
//! then answers the requests of a [`Session`]. A host is not trusted: its answers have limits.

mod answer;
mod channel;
mod program;
pub mod protocol;
mod records;
mod session;

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

pub use records::RunRecords;
use runtime_model::ids::ResourceId;
pub use session::{CommandEnd, Session};
use zeroize::Zeroizing;

use self::channel::Channel;
use self::program::HostProgram;

const START_SCRIPT: &str = include_str!("start.sh");

/// Memory for what a login prints before the program starts, in bytes.
const MAX_GREETING_BYTES: u64 = 1 << 20;

/// Limit for copying the program.
const COPY_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Reason why a host has no report.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    #[error("cannot run `{program}`")]
    Ssh { program: String, source: io::Error },
    #[error("cannot read `{}`", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("`{}` is not a program for Linux on x86_64 or aarch64", .0.display())]
    NotForLinux(PathBuf),
    #[error("cannot connect: {0}")]
    Connection(String),
    /// It has the standard error of `ssh`.
    #[error("the connection has ended: {}", last_error(.0))]
    Closed(String),
    #[error("no program runs on `{found}`: pass one that does with `--set programs=FILE`")]
    System { found: String },
    #[error("`sudo` needs a password: pass `--ask-sudo-password`")]
    SudoPassword,
    #[error("`sudo` has refused the password")]
    WrongSudoPassword,
    #[error("the answer of the host is too large")]
    TooLarge,
    #[error("the answer of the host is invalid")]
    Invalid,
    #[error("the host has not answered within {} s; for a slow host, raise `--set host_timeout` and `--set login_timeout`", .0.as_secs())]
    Silent(Duration),
    #[error("another rollout has this host: {0}")]
    Locked(String),
    #[error("interrupted")]
    Interrupted,
    #[error("the bundle was compiled with `--host {0}`, so no other host gets it")]
    OtherHost(String),
    #[error("the manifest is for `{}`, and this host has none of these names in the inventory", audience.join("`, `"))]
    OtherAudience { audience: Vec<String> },
    #[error(
        "the bundle has a secret of `{0}`, which only some hosts may need: pass the manifest instead, so that each host gets only its own"
    )]
    SecretOfOthers(ResourceId),
    #[error("the run is not confirmed, so the host rolls it back by itself")]
    Unconfirmed(#[source] Box<RemoteError>),
    #[error("{0}")]
    Failed(String),
}

/// Settings of all connections.
pub struct ConnectionSettings {
    /// The `ssh` program and its options.
    pub ssh: Vec<String>,
    pub sudo_password: Option<Zeroizing<String>>,
    /// Directory that keeps the digests of the programs.
    pub cache: Option<PathBuf>,
    /// Limit of a login, with `sudo`.
    pub login_timeout: Duration,
    /// Number of times that the user has pressed Ctrl-C.
    pub interrupts: Arc<AtomicUsize>,
}

/// Opens sessions on hosts.
pub struct Connector {
    settings: ConnectionSettings,
    programs: Vec<HostProgram>,
}

/// Use of a connection that the user's configuration of `ssh` shares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Login<'u> {
    MayShare,
    /// Proves that a new login works. The user and the port override those of the destination.
    Fresh {
        user: Option<&'u str>,
        port: Option<u16>,
    },
}

impl Login<'_> {
    /// A new login with the user and the port of the destination.
    pub const FRESH: Self = Self::Fresh { user: None, port: None };
}

impl Connector {
    /// `programs` come before `own`, which is this program, and those beside it.
    pub fn new(
        settings: ConnectionSettings,
        programs: &[PathBuf],
        own: Option<&Path>,
    ) -> Result<Self, RemoteError> {
        Ok(Self { settings, programs: program::find(programs, own)? })
    }

    /// Logs in to a destination of `ssh`. Calls `on_copy` before it copies the program.
    pub fn connect(
        &self,
        destination: &str,
        login: Login<'_>,
        on_copy: &dyn Fn(),
    ) -> Result<Session, RemoteError> {
        // Older versions of `ssh` paste the destination into the shell of `ProxyCommand` and `Match exec`.
        if destination
            .contains(|c: char| c.is_whitespace() || c.is_control() || "`$;|&<>(){}'\"".contains(c))
        {
            return Err(RemoteError::Failed(
                "the address has a character that no host name has".to_owned(),
            ));
        }
        self.start(destination, login, on_copy).map_err(login_error)
    }

    fn start(
        &self,
        destination: &str,
        login: Login<'_>,
        on_copy: &dyn Fn(),
    ) -> Result<Session, RemoteError> {
        let password = self.settings.sudo_password.as_ref();
        let ssh = self.ssh(destination, login, password.is_some());
        let timeout = self.settings.login_timeout;
        let program = ssh.get_program().to_string_lossy().into_owned();
        let mut channel = Channel::open(ssh, &self.settings.interrupts)
            .map_err(|source| RemoteError::Ssh { program, source })?;
        if let Some(password) = password {
            channel.answer_prompt(SUDO_PROMPT, password.clone());
        }
        let mut limits = channel.limits(timeout, MAX_GREETING_BYTES);
        // The user's profile may print something first.
        let found = loop {
            let line = String::from_utf8_lossy(&channel.read_line(&mut limits)?).into_owned();
            if let Some((_, system)) = line.split_once("runtime: system ") {
                break system.chars().take(80).collect::<String>();
            }
        };
        channel.ignore_prompt();
        // The shell has started, but could not run `uname`.
        if found.trim().is_empty() {
            return Err(RemoteError::Connection("`sudo` lets the shell start no program; add `Defaults:USER !noexec` to the sudoers".to_owned()));
        }
        let program = self.programs.iter().find(|program| program.system == found);
        let program = program.ok_or(RemoteError::System { found })?;
        channel.write_line(program.identity(self.settings.cache.as_deref())?);
        let mut line = channel.read_line(&mut channel.limits(timeout, MAX_GREETING_BYTES))?;
        if line == b"runtime: copy" {
            on_copy();
            let packed = program.packed()?;
            channel.write_line(packed.len().to_string());
            channel.write(move |stdin| stdin.write_all(&packed));
            line = channel.read_line(&mut channel.limits(COPY_TIMEOUT, MAX_GREETING_BYTES))?;
        }
        session::parse_reply(&line)?;
        Ok(Session { channel, reply_timeout: timeout, has_new_parts: false })
    }

    #[expect(clippy::disallowed_methods, reason = "runs `ssh`")]
    fn ssh(&self, destination: &str, login: Login<'_>, has_password: bool) -> Command {
        let (program, options) = self
            .settings
            .ssh
            .split_first()
            .map_or(("ssh", &[][..]), |(program, options)| (program, options));
        let sudo = if has_password { &format!("-S -p {SUDO_PROMPT}") } else { "-n" };
        let as_root = format!(
            "[ \"$(id -u)\" != 0 ] || exec sh -c \"$0\"; LC_ALL=C exec sudo {sudo} -- sh -c \"$0\""
        );
        let script: Vec<_> = START_SCRIPT.lines().filter(|line| !line.starts_with('#')).collect();
        let connect_timeout = (self.settings.login_timeout.as_secs() / 2).max(1);
        let mut command = Command::new(program);
        command.args(options).arg("-T");
        if let Login::Fresh { user, port } = login {
            // Unlike `-o`, `-S` overrides the options of the user.
            command
                .arg("-Snone")
                .args(user.map(|user| format!("-l{user}")))
                .args(port.map(|port| format!("-p{port}")));
        }
        // A new master would keep the output open.
        command.args(["-oControlMaster=no", "-oBatchMode=yes", "-oServerAliveInterval=15"]);
        command.arg(format!("-oConnectTimeout={connect_timeout}")).args(["--", destination]);
        // The user's shell there may be any, so it only starts `sh`.
        command.arg(format!("sh -c {} {}", quoted(&as_root), quoted(&script.join("; "))));
        command
    }
}

/// The password is sent only after this prompt, and once. `sudo` would write input that it has not asked for to its log.
const SUDO_PROMPT: &str = "runtime-asks-for-the-password:";

/// The messages of `sudo -n`, and of sudo-rs.
const PASSWORD_NEEDED: [&str; 2] = ["a password is required", "authentication is required"];

/// Quotes an argument for a shell.
fn quoted(argument: &str) -> String {
    format!("'{}'", argument.replace('\'', r"'\''"))
}

/// Explains a connection that has ended before the program has started.
fn login_error(error: RemoteError) -> RemoteError {
    let reason = match &error {
        RemoteError::Silent(time) => {
            format!("the login or `sudo` has not answered within {} s; for a slow host, raise `--set login_timeout`", time.as_secs())
        }
        RemoteError::Closed(stderr) if PASSWORD_NEEDED.iter().any(|message| stderr.contains(message)) => {
            return RemoteError::SudoPassword;
        }
        RemoteError::Closed(stderr) if stderr.contains("must have a tty") => {
            "`sudo` wants a terminal; add `Defaults:USER !requiretty` to the sudoers".to_owned()
        }
        RemoteError::Closed(stderr) if stderr.contains("HOST IDENTIFICATION HAS CHANGED") => {
            "the host key has CHANGED, which may be an attack; if the host is new, remove its old key with `ssh-keygen -R`".to_owned()
        }
        RemoteError::Closed(stderr) if stderr.contains("Host key verification failed") => {
            "the host key is unknown; log in with `ssh` once, and check it".to_owned()
        }
        RemoteError::Closed(stderr) if stderr.contains("timed out during banner exchange") => {
            "sshd has not answered in time; for a slow host, raise `--set login_timeout`".to_owned()
        }
        RemoteError::Closed(stderr) => last_error(stderr).to_owned(),
        _ => return error,
    };
    RemoteError::Connection(reason)
}

/// Returns the last error on standard error, or else the last line.
pub fn last_error(stderr: &str) -> &str {
    let error = stderr.rsplit_once("error: ").map(|(_, error)| error);
    error.or_else(|| stderr.lines().next_back()).map_or("no reason is given", str::trim)
}

/// Returns the id for an apply on several hosts.
///
/// # Panics
/// If the system provides no random bytes.
pub fn random_run_id() -> String {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the system provides random bytes");
    hex::encode(bytes)
}
