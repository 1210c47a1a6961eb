//! Runs this program on other machines, over the system's `ssh`. Nothing has to be installed there.
//!
//! The program is copied once, and found again by its digest. It and the bundle lie in a directory
//! that only root can access, so the whole script runs as root, or through `sudo`. A host is not
//! trusted: its answers have limits.

mod answer;

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use host_functions::subprocess::OwnedChild;
use runtime_model::ids::ResourceId;
use runtime_model::report::{Report, RunMode};
use serde_json::Value as Json;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

/// Limits of the answer of a host.
#[derive(Debug, Clone, Copy)]
struct AnswerLimits {
    /// Memory, in bytes.
    memory: u64,
    minutes: u64,
}

const QUERY_LIMITS: AnswerLimits = AnswerLimits { memory: 64 << 20, minutes: 5 };
const COPY_LIMITS: AnswerLimits = AnswerLimits { minutes: 60, ..QUERY_LIMITS };

/// A report of 100,000 resources fits.
const PLAN_LIMITS: AnswerLimits = AnswerLimits { memory: 384 << 20, minutes: 60 };
const APPLY_LIMITS: AnswerLimits = AnswerLimits { minutes: 24 * 60, ..PLAN_LIMITS };

/// Bytes of a host's standard error that are kept.
const MAX_STDERR_BYTES: u64 = 64 << 10;

/// Enters the directory of programs and bundles, and ends unless only root can write to it.
const ENTER_DIRECTORY_SCRIPT: &str = r#"umask 077; d=/var/cache/runtime/programs
safe() { [ -n "$(find "$1" -maxdepth 0 ! -type l -user 0 ! -perm -020 ! -perm -002 2>/dev/null)" ]; }
for p in ${d%/*} $d; do mkdir -p $p || exit 1; safe $p || { echo "error: other users than root can write to $p" >&2; exit 1; }; done
cd $d || exit 1
trap 'rm -f new.$$' EXIT; trap 'exit 1' HUP INT PIPE TERM
for old in new.*; do kill -0 "${old#new.}" 2>/dev/null || rm -f "$old"; done"#;

/// Exit code of `ssh` if there is no connection.
const EXIT_NO_CONNECTION: i32 = 255;

/// Exit code of the script below if the host does not have the program.
const EXIT_NO_PROGRAM: i32 = 97;

/// Reason why a host has no report.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    #[error("cannot run `{program}`")]
    Ssh { program: String, source: io::Error },
    #[error("cannot read `{}`", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot connect: {0}")]
    Connection(String),
    #[error("the program does not run on `{found}`: pass one that does with `--program`")]
    System { found: String },
    #[error("`sudo` needs a password: pass `--ask-sudo-password`")]
    SudoPassword,
    #[error("the answer of the host is too large")]
    TooLarge,
    #[error("the host has not answered within {0} minutes")]
    Silent(u64),
    #[error("the bundle was compiled with `--host {0}`, so no other host gets it")]
    OtherHost(String),
    #[error("the manifest is for `{}`, and this host has none of these names in the file of hosts", audience.join("`, `"))]
    OtherAudience { audience: Vec<String> },
    #[error(
        "the bundle has a secret of `{0}`, which only some hosts may need: pass the manifest instead, so that each host gets only its own"
    )]
    SecretOfOthers(ResourceId),
    #[error("the run is not confirmed, so the host takes it back by itself")]
    Unconfirmed(#[source] Box<RemoteError>),
    /// The program ended without a result.
    #[error("{0}")]
    Failed(String),
}

/// This program, for copying it to hosts.
#[derive(Debug, Clone)]
pub struct OwnProgram {
    path: PathBuf,
    digest: String,
    /// System that it runs on, as `uname -sm` prints it. `None` if that is not Linux.
    system: Option<&'static str>,
}

impl OwnProgram {
    /// Reads the program at `path`.
    #[expect(clippy::disallowed_methods, reason = "reads this program")]
    pub fn open(path: &Path) -> Result<Self, RemoteError> {
        let bytes = std::fs::read(path)
            .map_err(|source| RemoteError::Read { path: path.to_owned(), source })?;
        Ok(Self {
            path: path.to_owned(),
            digest: hex::encode(Sha256::digest(&bytes)),
            system: system(&bytes),
        })
    }
}

/// Returns the system of an ELF program for 64 bits.
fn system(program: &[u8]) -> Option<&'static str> {
    match (program.get(..5)?, program.get(18..20)?) {
        (b"\x7fELF\x02", [0x3e, 0]) => Some("Linux x86_64"),
        (b"\x7fELF\x02", [0xb7, 0]) => Some("Linux aarch64"),
        _ => None,
    }
}

/// Result of a run on a host.
#[derive(Debug)]
pub struct RemoteRun {
    /// Exit status of the program there.
    pub status: ExitStatus,
    /// The report, or the message of the error that prevented the run.
    pub report: Result<Report, String>,
}

/// A machine that `ssh` connects to.
pub struct RemoteHost<'h> {
    /// Name for `ssh`, such as `web1` or `admin@10.0.0.5`.
    pub destination: &'h str,
    /// The `ssh` program and its options.
    pub ssh: &'h [String],
    pub program: &'h OwnProgram,
    /// Password for `sudo`, if it needs one.
    pub sudo_password: Option<&'h str>,
    /// True once `sudo` on this host has asked for the password. Until then, it is not sent.
    pub sends_password: Cell<bool>,
}

impl RemoteHost<'_> {
    /// Returns the facts of the host, as `runtime facts` prints them.
    pub fn facts(&self) -> Result<Vec<u8>, RemoteError> {
        let output = self.query(&["facts".to_owned()])?;
        if output.status.success() { Ok(output.stdout) } else { Err(failure(&output)) }
    }

    /// Runs a command that changes nothing, and returns its output. Copies the program to the host
    /// first, if it does not have it.
    #[expect(clippy::disallowed_methods, reason = "reads this program")]
    pub fn query(&self, arguments: &[String]) -> Result<Output, RemoteError> {
        let arguments = shell_quote(arguments);
        let OwnProgram { path, digest, .. } = self.program;
        let is_program =
            |file: &str| format!("safe {file} && [ \"$(sha256sum < {file})\" = \"{digest}  -\" ]");
        let run = format!("./program-{digest} {arguments} < /dev/null");
        let find = format!(
            "if {}; then {run}; exit; fi; uname -sm; exit {EXIT_NO_PROGRAM}",
            is_program(&format!("program-{digest}"))
        );
        let mut output = self.run_script(&find, None, QUERY_LIMITS)?;
        if needs_password(&output) && self.sudo_password.is_some() {
            self.sends_password.set(true);
            output = self.run_script(&find, None, QUERY_LIMITS)?;
        }
        if output.status.code() != Some(EXIT_NO_PROGRAM) {
            return require_success(output);
        }
        let found =
            String::from_utf8_lossy(&output.stdout).trim().chars().take(80).collect::<String>();
        if self.program.system != Some(&found) {
            return Err(RemoteError::System { found });
        }
        let copy = format!(
            "cat > new.$$; {} || {{ echo 'error: the copy of the program is damaged' >&2; exit 1; }}; \
             find . -name 'program-*' -mtime +30 -exec rm -f {{}} +; chmod 700 new.$$ && mv -f new.$$ program-{digest} && {run}",
            is_program("new.$$")
        );
        let program =
            File::open(path).map_err(|source| RemoteError::Read { path: path.clone(), source })?;
        require_success(self.run_script(&copy, Some(program), COPY_LIMITS)?)
    }

    /// Runs `command` (`plan` or `apply`) with `bundle`, from its current position, and `options`.
    /// An earlier query must have copied the program.
    pub fn run(
        &self,
        command: &str,
        bundle: File,
        options: &[String],
    ) -> Result<RemoteRun, RemoteError> {
        let (digest, options) = (&self.program.digest, shell_quote(options));
        let run = format!(
            "cat > new.$$ && ./program-{digest} {command} ./new.$$ --json {options} < /dev/null"
        );
        let output = self.run_script(
            &run,
            Some(bundle),
            if command == "plan" { PLAN_LIMITS } else { APPLY_LIMITS },
        )?;
        match parse_report(&output.stdout) {
            Some(Ok(report)) if (report.mode == RunMode::Noop) != (command == "plan") => {
                Err(RemoteError::Failed(format!(
                    "the report of the host does not belong to `{command}`"
                )))
            }
            Some(report) => Ok(RemoteRun { status: output.status, report }),
            None => Err(failure(&output)),
        }
    }

    /// Logs in again to confirm the result of an apply with `--confirm`, and returns that result.
    ///
    /// # Errors
    /// If no login works `within` this time. The host then takes the run back.
    pub fn confirm_apply(
        &self,
        run: Result<RemoteRun, RemoteError>,
        within: Duration,
    ) -> Result<RemoteRun, RemoteError> {
        /// Time in which a restarted sshd takes over from the old one.
        const SSHD_RESTART_DELAY: Duration = Duration::from_secs(1);
        let (start, unconfirmed) =
            (Instant::now(), |error| RemoteError::Unconfirmed(Box::new(error)));
        let mut run = run.map_err(unconfirmed)?;
        let Ok(report) = &mut run.report else { return Ok(run) };
        let Some(id) = report.run.as_ref().filter(|_| report.awaits_confirmation) else {
            return Ok(run);
        };
        // `ssh` takes the first value of an option, and a shared connection proves nothing.
        let (program, options) = self.ssh.split_at(self.ssh.len().min(1));
        let is_ssh = program.iter().all(|program| program.ends_with("ssh"));
        let own = ["-o".to_owned(), "ControlPath=none".to_owned()];
        let ssh = if is_ssh {
            [program, &own, options].concat()
        } else {
            [program, options, &own].concat()
        };
        let fresh = RemoteHost { ssh: &ssh, sends_password: self.sends_password.clone(), ..*self };
        loop {
            std::thread::sleep(SSHD_RESTART_DELAY);
            match fresh.query(&["confirm".to_owned(), id.to_string()]) {
                Ok(output) if output.status.success() => break,
                Ok(output) => return Err(unconfirmed(failure(&output))),
                Err(error) if start.elapsed() >= within => return Err(unconfirmed(error)),
                Err(_) => {}
            }
        }
        report.awaits_confirmation = false;
        report.notes.pop();
        Ok(run)
    }

    /// Runs a script as root after [`ENTER_DIRECTORY_SCRIPT`], with `input` as its standard input. The file `new.$$`
    /// is removed at its end.
    #[expect(clippy::disallowed_methods, reason = "runs `ssh`")]
    fn run_script(
        &self,
        script: &str,
        input: Option<File>,
        limits: AnswerLimits,
    ) -> Result<Output, RemoteError> {
        let (program, options) = self
            .ssh
            .split_first()
            .map_or(("ssh", &[][..]), |(program, options)| (program, options));
        let password = self.sudo_password.filter(|_| self.sends_password.get());
        // `sudo -S` reads one line, and leaves the rest of the input to the script.
        let sudo = if password.is_some() { "-k -S -p \"\"" } else { "-n" };
        let as_root = format!(
            "[ \"$(id -u)\" != 0 ] || exec sh -c \"$0\"; LC_ALL=C exec sudo {sudo} -- sh -c \"$0\""
        );
        // The C shells take no line end in an argument.
        let script = format!("{}; {script}", ENTER_DIRECTORY_SCRIPT.replace('\n', "; "));
        let mut command = Command::new(program);
        command.args(options).args([
            "-T",
            "-C",
            // A new master would keep the output open.
            "-o",
            "ControlMaster=no",
            "-o",
            "BatchMode=yes",
            "-o",
            "ConnectTimeout=15",
            "-o",
            "ServerAliveInterval=15",
        ]);
        // The user's shell there may be any, so it only starts `sh`.
        command
            .arg("--")
            .arg(self.destination)
            .arg(format!("sh -c {}", shell_quote(&[as_root, script])));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let failed = |source| RemoteError::Ssh { program: program.to_owned(), source };
        let mut child = OwnedChild(command.spawn().map_err(failed)?);
        let (stdin, out, err) =
            (child.0.stdin.take(), child.0.stdout.take(), child.0.stderr.take());
        let password = password.map(|password| Zeroizing::new(format!("{password}\n")));
        // The host may stop reading early. Its output then has the reason.
        std::thread::spawn(move || {
            let mut stdin = stdin?;
            stdin.write_all(password.as_deref().map_or("", String::as_str).as_bytes()).ok()?;
            io::copy(&mut input?, &mut stdin).ok()
        });
        let stderr = std::thread::spawn(move || err.map(read_stderr));
        let (sender, answer) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let stdout = answer::read(out.expect("stdout is a pipe"), limits.memory).transpose();
            sender.send(
                stdout
                    .map(|stdout| Ok((stdout?, stderr.join().ok().flatten().unwrap_or_default()))),
            )
        });
        let answer = answer
            .recv_timeout(Duration::from_secs(60 * limits.minutes))
            .map_err(|_| RemoteError::Silent(limits.minutes))?;
        let (stdout, stderr) = answer.ok_or(RemoteError::TooLarge)?.map_err(failed)?;
        let output = Output { status: child.0.wait().map_err(failed)?, stdout, stderr };
        if output.status.code() == Some(EXIT_NO_CONNECTION) && output.stdout.is_empty() {
            return Err(RemoteError::Connection(last_error_message(&output)));
        }
        Ok(output)
    }
}

/// Returns the start of standard error, and discards the rest.
fn read_stderr(mut stderr: impl io::Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    // The exit status shows if the connection broke.
    let _ = stderr
        .by_ref()
        .take(MAX_STDERR_BYTES)
        .read_to_end(&mut bytes)
        .and_then(|_| io::copy(&mut stderr, &mut io::sink()));
    bytes
}

/// Quotes arguments for a shell.
fn shell_quote(arguments: &[String]) -> String {
    let quoted: Vec<String> =
        arguments.iter().map(|argument| format!("'{}'", argument.replace('\'', r"'\''"))).collect();
    quoted.join(" ")
}

fn failure(output: &Output) -> RemoteError {
    if needs_password(output) {
        RemoteError::SudoPassword
    } else {
        RemoteError::Failed(last_error_message(output))
    }
}

fn require_success(output: Output) -> Result<Output, RemoteError> {
    if needs_password(&output) { Err(RemoteError::SudoPassword) } else { Ok(output) }
}

fn needs_password(output: &Output) -> bool {
    !output.status.success() && output.stderr.ends_with(b"sudo: a password is required\n")
}

/// Returns the last error on standard error, or else the last line.
fn last_error_message(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    let text = text.trim();
    match text
        .rsplit("error: ")
        .next()
        .filter(|error| error.len() < text.len())
        .or_else(|| text.lines().next_back())
    {
        Some(message) => message.trim().to_owned(),
        None => format!("the host ended with {}", output.status),
    }
}

/// Returns the report in the records of a run, or its error. `None` if the last record is missing.
fn parse_report(records: &[u8]) -> Option<Result<Report, String>> {
    let mut resources: Vec<Json> = Vec::new();
    for line in records.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        let mut record: Json = serde_json::from_slice(line).ok()?;
        match record.get("record")?.as_str()? {
            "resource" => resources.push(record["resource"].take()),
            "result" => {
                let mut report = record["data"].take();
                let members = report.as_object_mut()?;
                members.remove("summary");
                members.insert("resources".to_owned(), std::mem::take(&mut resources).into());
                return serde_json::from_value(report).ok().map(Ok);
            }
            "error" => {
                let error_field = |key: &str| record["error"][key].as_str().map(str::to_owned);
                let causes = record["error"]["causes"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Json::as_str);
                let message: Vec<String> =
                    error_field("message").into_iter().chain(causes.map(str::to_owned)).collect();
                let hint =
                    error_field("hint").map(|hint| format!("\nhint: {hint}")).unwrap_or_default();
                return Some(Err(message.join(": ") + &hint));
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use runtime_model::report::ResourceReport;
    use runtime_report::{conclusion, resource_record, samples};

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads this test")]
    fn system_of_program_is_known() {
        let own = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(system(&own).unwrap(), format!("Linux {}", std::env::consts::ARCH));
        assert_eq!(system(b"MZ"), None);
    }

    #[test]
    fn records_become_report() {
        let report = samples::report(vec![samples::skipped(), samples::mode_update()]);
        let resources = report.resources.iter().map(|resource: &ResourceReport| {
            serde_json::json!({ "record": "resource", "resource": resource_record(resource) })
                .to_string()
        });
        let end =
            serde_json::json!({ "record": "result", "data": conclusion(&report) }).to_string();
        let lines: Vec<String> = resources.chain([end]).collect();
        assert_eq!(parse_report(lines.join("\n").as_bytes()).unwrap().unwrap(), report);
        assert!(parse_report(lines[0].as_bytes()).is_none(), "the connection broke");
        let error_record =
            br#"{"record":"error","error":{"message":"no","causes":["why"],"hint":"ask"}}"#;
        assert_eq!(parse_report(error_record).unwrap().unwrap_err(), "no: why\nhint: ask");
    }
}
