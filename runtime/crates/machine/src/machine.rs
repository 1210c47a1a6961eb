//! A running machine: its start, its commands, and its end.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::termios::{OptionalActions, tcgetattr, tcsetattr};

use crate::enter::{Entry, Target};
use crate::error::{MachineError, StepContext as _};
use crate::mounts::staged;
use crate::spec::{Boot, Isolation, LeftOutMount, MachineSpec};
use crate::{ENTER_ARGUMENT, KEEPER_ARGUMENT};

/// Directory of [`MachineSpec::programs`].
pub const PROGRAM_DIRECTORY: &str = "/run/machine/bin";

/// `PATH` of the commands in a machine.
pub const SEARCH_PATH: &str =
    "/run/machine/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A running machine. It ends when the value is dropped, or when this process ends or is killed.
#[derive(Debug)]
pub struct Machine {
    keeper: Child,
    isolation: Isolation,
    boot: Boot,
    /// Process 1, which each reboot replaces.
    init: Arc<AtomicU32>,
}

fn helper(role: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("runtime").arg(role).env_clear().current_dir("/");
    command
}

impl Machine {
    /// Returns once process 1 starts. Paths in `spec` must be absolute.
    ///
    /// # Errors
    /// If a step fails. Nothing of the machine is left then.
    pub fn start(spec: &MachineSpec) -> Result<Self, MachineError> {
        let line = serde_json::to_string(spec).step("describe the machine")? + "\n";
        let mut keeper = helper(KEEPER_ARGUMENT);
        keeper.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let keeper = keeper.spawn().step("start this program again")?;
        let mut machine =
            Self { keeper, isolation: spec.isolation, boot: Boot::default(), init: Arc::default() };
        // A keeper that has failed says why.
        let _ = machine.keeper.stdin.as_ref().expect("it is a pipe").write_all(line.as_bytes());
        let lines = BufReader::new(machine.keeper.stdout.take().expect("it is a pipe")).lines();
        let mut boots = lines
            .map_while(|line| serde_json::from_str::<Result<Boot, MachineError>>(&line.ok()?).ok());
        machine.boot =
            boots.next().ok_or(MachineError::new("the machine has ended at its start"))??;
        machine.init.store(machine.boot.init, Ordering::SeqCst);
        if spec.isolation == (Isolation::Trusted { reboots: true }) {
            let init = Arc::clone(&machine.init);
            std::thread::spawn(move || {
                boots.flatten().for_each(|boot| init.store(boot.init, Ordering::SeqCst))
            });
        }
        Ok(machine)
    }

    /// Returns the id that process 1 of the machine has on this computer.
    pub fn pid(&self) -> u32 {
        self.init.load(Ordering::SeqCst)
    }

    /// Returns true while process 1 of the machine runs.
    pub fn is_running(&self) -> bool {
        let process = PathBuf::from(format!("/proc/{}", self.pid()));
        let groups = std::fs::read_to_string(process.join("cgroup")).unwrap_or_default();
        let own_group = self.control_group().file_name().unwrap_or_default().to_string_lossy();
        // A process 1 that ends leaves its namespaces first, and only then waits for all others to end.
        groups.contains(&*own_group) && process.join("ns/mnt").read_link().is_ok()
    }

    /// Returns the directory of its control group of version 2.
    pub fn control_group(&self) -> &Path {
        &self.boot.groups.unified
    }

    /// Returns what the machine has run out of: `memory` or `processes`.
    pub fn reached_limit(&self) -> Option<&'static str> {
        self.boot.groups.reached_limit()
    }

    pub fn left_out(&self) -> &[LeftOutMount] {
        &self.boot.left_out
    }

    /// Returns the path of its network namespace, which outlasts a reboot.
    pub fn network(&self) -> String {
        format!("/proc/{}/ns/net", self.boot.holder)
    }

    /// Returns the mount point of each overlay, with the directory on this computer that has all changes
    /// beneath it. A deleted file is a device 0:0 there. Follow no link in it.
    pub fn written(&self) -> impl Iterator<Item = (&Path, PathBuf)> {
        self.boot.overlays.iter().map(|(point, number)| {
            let upper =
                format!("/proc/{}/root{}", self.boot.holder, staged("upper", *number).display());
            (Path::new(OsStr::from_bytes(point)), upper.into())
        })
    }

    /// Listens on a port of the machine's loopback address. 0 takes a free one.
    ///
    /// # Errors
    /// If the machine has ended, or the port is in use.
    pub fn listen(&self, port: u16) -> Result<TcpListener, MachineError> {
        let listen = || {
            rustix::thread::move_into_link_name_space(File::open(self.network())?.as_fd(), None)?;
            TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        };
        // Only this thread changes its network.
        let listener = std::thread::scope(|scope| scope.spawn(listen).join());
        listener.expect("it does not panic").step("listen in the machine")
    }

    /// Returns a command that runs in the machine as root, in `/`, with a clean environment. In a confined
    /// machine, its three standard streams must be new pipes.
    pub fn command(&self, command: &[impl AsRef<OsStr>]) -> Command {
        self.entering(command, Entry::Streams)
    }

    /// Runs an interactive command to its end, on the terminal of this process.
    ///
    /// # Errors
    /// If standard input is no terminal.
    pub fn run_on_terminal(&self, command: &[&str], terminal_type: &str) -> io::Result<ExitStatus> {
        let settings = tcgetattr(io::stdin())?;
        let status = self.entering(command, Entry::Terminal).env("TERM", terminal_type).status();
        // What was typed for the machine must not reach the shell of the node.
        tcsetattr(io::stdin(), OptionalActions::Flush, &settings)?;
        status
    }

    fn entering(&self, command: &[impl AsRef<OsStr>], entry: Entry) -> Command {
        let init = self.pid();
        let groups = self.boot.groups.clone();
        let target = Target { init, groups, is_confined: self.isolation.is_confined(), entry };
        let mut entering = helper(ENTER_ARGUMENT);
        entering.arg(serde_json::to_string(&target).expect("it is plain data")).args(command);
        entering.envs([("PATH", SEARCH_PATH), ("HOME", "/root"), ("LC_ALL", "C.UTF-8")]);
        entering
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.keeper.wait();
    }
}
