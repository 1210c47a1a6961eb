//! `runtime serve`: the end of a controller's session on a host.
//!
//! Each command runs as a process of its own, exactly as if somebody had typed it. It goes on if the
//! connection breaks.
#![allow(clippy::disallowed_methods, reason = "runs this program, and writes its own markers")]

mod parts;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, Scope};

use private_directory::Durability;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_controller::remote::protocol::{
    BootPhase, CommandInput, HostStatus, Invocation, PLAN_PREFIX, Reply, Request, STDOUT_PREFIX,
    STREAM_PREFIXES, Safeguards, stream_line,
};
use runtime_model::ids::OwnerName;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value as Json;

use self::parts::ReceivedBundle;

/// Directory with a file for each manifest whose `after` steps are open. It outlasts a reboot.
const OPEN_STEPS_DIRECTORY: &str = "/var/lib/runtime-steps";

/// File with the [`Safeguards`] of each manifest that has any.
const SAFEGUARDS_FILE: &str = "/var/lib/runtime-steps/.safeguards.json";

const ROLLOUT_LOCK: &str = "/run/runtime-rollout.lock";

/// Bytes of a command's standard error that are sent.
const MAX_STDERR_BYTES: u64 = 64 << 10;

/// The command that runs, until it is reaped.
type RunningCommand = Mutex<Option<Pid>>;

pub(super) fn run(environment: &Environment) -> Result<CommandResult, CommandError> {
    let mut stdin = io::stdin().lock();
    let mut bundle = None;
    let running = RunningCommand::default();
    send(&Reply::Done);
    thread::scope(|scope| {
        let mut line = String::new();
        while let Ok(1..) = stdin.read_line(&mut line) {
            let reply = match serde_json::from_str(&std::mem::take(&mut line)) {
                Ok(request) => {
                    answer(request, &mut stdin, &mut bundle, &running, scope, environment)
                }
                Err(_) => {
                    Err(io::Error::other("the controller has another version of the program"))
                }
            };
            match reply {
                Ok(reply) => reply.iter().for_each(send),
                Err(error) => send(&Reply::Failed(error.to_string())),
            }
        }
    });
    Ok(CommandResult::data(String::new(), Json::Null))
}

/// Returns the reply, unless it comes later or the request has none.
fn answer<'s>(
    request: Request,
    stdin: &mut impl io::BufRead,
    bundle: &mut Option<ReceivedBundle>,
    running: &'s RunningCommand,
    scope: &'s Scope<'s, '_>,
    environment: &Environment,
) -> io::Result<Option<Reply>> {
    let lock = || running.lock().unwrap_or_else(PoisonError::into_inner);
    match request {
        Request::Status => return Ok(Some(Reply::Status(status(environment)?))),
        Request::Lock { holder } => return lock_rollout(&holder).map(Some),
        Request::Bundle { owner, digest, size } => {
            *bundle = Some(ReceivedBundle::receive(&owner, digest, size, stdin)?);
        }
        Request::Keep { except, owner, safeguards } => {
            record_safeguards(owner, safeguards)?;
            bundle.iter().try_for_each(|bundle| bundle.keep(&except))?;
        }
        Request::MarkSteps { owner, are_open } => {
            mark_steps(&owner, are_open).map_err(|error| {
                io::Error::other(format!("cannot write to `{OPEN_STEPS_DIRECTORY}`: {error}"))
            })?
        }
        Request::Run(invocation) => {
            let streams = invocation.streams;
            let (child, saved_plan) = start(invocation, bundle.as_ref())?;
            *lock() = Some(Pid::from_child(&child));
            scope.spawn(move || {
                let forget = || *lock() = None;
                let end = if streams {
                    relay_streams(child, forget)
                } else {
                    relay(child, saved_plan, forget)
                };
                send(&end.unwrap_or_else(|error| Reply::Failed(error.to_string())));
            });
            return Ok(None);
        }
        Request::Interrupt => {
            let _ = lock().map(|pid| kill_process(pid, Signal::INT));
            return Ok(None);
        }
    }
    Ok(Some(Reply::Done))
}

/// Ignores errors: a command must end well without its controller.
fn write(bytes: &[u8]) {
    let _ = io::stdout().lock().write_all(bytes);
}

fn send(reply: &Reply) {
    write((serde_json::to_string(reply).expect("a reply is plain data") + "\n").as_bytes());
}

/// Sends each line with a prefix. Lines that are there already go out together.
fn send_lines(prefix: u8, lines: impl io::Read) -> io::Result<()> {
    let mut lines = BufReader::with_capacity(64 << 10, lines);
    let mut pending = Vec::new();
    while !lines.fill_buf()?.is_empty() {
        pending.push(prefix);
        lines.read_until(b'\n', &mut pending)?;
        pending.extend((!pending.ends_with(b"\n")).then_some(b'\n'));
        if !lines.buffer().contains(&b'\n') {
            write(&std::mem::take(&mut pending));
        }
    }
    Ok(())
}

fn memory_file(content: &str, flags: MemfdFlags) -> io::Result<File> {
    let mut file = File::from(memfd_create("runtime", flags)?);
    file.write_all(content.as_bytes()).and_then(|()| file.rewind())?;
    Ok(file)
}

/// Starts a command. Also returns the file to which it saves its plan.
fn start(
    invocation: Invocation,
    bundle: Option<&ReceivedBundle>,
) -> io::Result<(Child, Option<File>)> {
    let mut command = Command::new("/proc/self/exe");
    std::os::unix::process::CommandExt::arg0(&mut command, "runtime");
    command.args(invocation.arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.current_dir("/").stdin(match invocation.stdin {
        CommandInput::Empty => memory_file("", MemfdFlags::CLOEXEC)?,
        CommandInput::Text(text) => memory_file(&text, MemfdFlags::CLOEXEC)?,
        CommandInput::Bundle => bundle.ok_or(io::ErrorKind::NotFound)?.file()?,
    });
    let mut inherited = |option: &str, content: &str| {
        let file = memory_file(content, MemfdFlags::empty())?;
        command.arg(format!("{option}=/dev/fd/{}", file.as_raw_fd()));
        io::Result::Ok(file)
    };
    let _approved = invocation.approved_plan.map(|plan| inherited("--plan", &plan)).transpose()?;
    let saved_plan = invocation.saves_plan.then(|| inherited("--out", "")).transpose()?;
    Ok((command.spawn()?, saved_plan))
}

/// Sends the output of a command, and returns its end.
fn relay(
    mut child: Child,
    saved_plan: Option<File>,
    before_reaping: impl FnOnce(),
) -> io::Result<Reply> {
    let mut errors = child.stderr.take().expect("it is a pipe");
    let stderr = thread::spawn(move || {
        let mut start = Vec::new();
        let read = errors.by_ref().take(MAX_STDERR_BYTES).read_to_end(&mut start);
        read.and_then(|_| io::copy(&mut errors, &mut io::sink())).map(|_| start)
    });
    send_lines(STDOUT_PREFIX, child.stdout.take().expect("it is a pipe"))?;
    before_reaping();
    let code = child.wait()?.code();
    saved_plan.map_or(Ok(()), |plan| send_lines(PLAN_PREFIX, plan))?;
    let stderr = stderr.join().expect("reading does not panic")?;
    Ok(Reply::Exit { code, stderr: String::from_utf8_lossy(&stderr).into_owned() })
}

/// Sends the exact output of a command as it comes, and returns its end.
fn relay_streams(mut child: Child, before_reaping: impl FnOnce()) -> io::Result<Reply> {
    fn send_pieces(prefix: u8, mut stream: impl io::Read) -> io::Result<()> {
        let mut buffer = vec![0; 64 << 10];
        while let count @ 1.. = stream.read(&mut buffer)? {
            write(&stream_line(prefix, &buffer[..count]));
        }
        Ok(())
    }
    let errors = child.stderr.take().expect("it is a pipe");
    let stderr = thread::spawn(|| send_pieces(STREAM_PREFIXES[1], errors));
    send_pieces(STREAM_PREFIXES[0], child.stdout.take().expect("it is a pipe"))?;
    stderr.join().expect("reading does not panic")?;
    before_reaping();
    Ok(Reply::Exit { code: child.wait()?.code(), stderr: String::new() })
}

fn steps_marker(owner: &OwnerName) -> PathBuf {
    Path::new(OPEN_STEPS_DIRECTORY).join(owner.as_str())
}

fn mark_steps(owner: &OwnerName, are_open: bool) -> io::Result<()> {
    std::fs::create_dir_all(OPEN_STEPS_DIRECTORY)?;
    let marker = File::create(steps_marker(owner))?;
    if are_open { marker.sync_all() } else { std::fs::remove_file(steps_marker(owner)) }?;
    File::open(OPEN_STEPS_DIRECTORY)?.sync_all()
}

fn read_safeguards() -> BTreeMap<OwnerName, Safeguards> {
    let text = std::fs::read(SAFEGUARDS_FILE).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

fn record_safeguards(owner: OwnerName, safeguards: Safeguards) -> io::Result<()> {
    let mut all = read_safeguards();
    if all.insert(owner, safeguards).unwrap_or_default() == safeguards {
        return Ok(());
    }
    std::fs::create_dir_all(OPEN_STEPS_DIRECTORY)?;
    private_directory::replace(
        SAFEGUARDS_FILE.as_ref(),
        &serde_json::to_vec(&all)?[..],
        0o600,
        Durability::Synced,
    )
}

fn lock_rollout(holder: &str) -> io::Result<Reply> {
    let mut file = File::options().read(true).append(true).create(true).open(ROLLOUT_LOCK)?;
    if file.try_lock().is_err() {
        let other = io::read_to_string(file)?;
        return Ok(if other == holder { Reply::Done } else { Reply::Locked(other) });
    }
    file.set_len(0).and_then(|()| file.write_all(holder.as_bytes()))?;
    // The end of this process releases it.
    std::mem::forget(file);
    Ok(Reply::Done)
}

fn status(environment: &Environment) -> io::Result<HostStatus> {
    let markers = match std::fs::read_dir(OPEN_STEPS_DIRECTORY) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        markers => markers?.collect::<io::Result<_>>()?,
    };
    let open_steps = markers
        .iter()
        .filter_map(|entry| {
            entry.file_name().to_str().filter(|name| !name.starts_with('.'))?.parse().ok()
        })
        .collect();
    Ok(HostStatus {
        boot_id: host_drivers::reboot::boot_id(),
        open_steps,
        safeguards: read_safeguards(),
        phase: boot_phase(),
        has_systemd: has_systemd(),
        ssh_ports: ssh_ports(),
        revoking_commits: environment
            .state_dir()
            .as_deref()
            .map(runtime_node::revoking_commits)
            .unwrap_or_default(),
    })
}

fn ssh_ports() -> std::collections::BTreeSet<u16> {
    let settings = Command::new("/usr/sbin/sshd")
        .arg("-T")
        .output()
        .map(|output| output.stdout)
        .unwrap_or_default();
    let port = |line: &str| {
        line.strip_prefix("listenaddress ")?.split(' ').next()?.rsplit(':').next()?.parse().ok()
    };
    String::from_utf8_lossy(&settings).lines().filter_map(port).collect()
}

/// Asks systemd. Any other system counts as running.
fn boot_phase() -> BootPhase {
    if !has_systemd() {
        return BootPhase::Running;
    }
    let state = Command::new("systemctl").arg("is-system-running").output();
    match state.as_ref().map(|state| state.stdout.trim_ascii()) {
        _ if Path::new("/run/systemd/shutdown/scheduled").exists() => BootPhase::Stopping,
        Ok(b"stopping") => BootPhase::Stopping,
        Ok(b"initializing" | b"starting") => BootPhase::Starting,
        _ => BootPhase::Running,
    }
}

fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}
