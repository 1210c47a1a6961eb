//! A running machine: its start, its commands and files, and its end.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::system::mount_point;
use crate::{ControlGroup, MachineOutput, System};

const START: &str = include_str!("start.sh");

/// Waits forever and reaps orphaned processes, as an init system must.
const WAITING: &str = "sh -c 'trap : TERM; while :; do sleep 3600 & wait; done'";

const SYSTEMD: &str = "/lib/systemd/systemd --system";

/// Complete environment of the programs that a test runs in a machine.
const ENVIRONMENT: &[&str] = &[
    "PATH=/run/machine/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME=/root",
    "LC_ALL=C.UTF-8",
    "DEBIAN_FRONTEND=noninteractive",
];

/// Configuration of a machine.
#[derive(Debug, Clone)]
pub struct Setup {
    system: System,
    programs: Vec<PathBuf>,
    layers: Vec<PathBuf>,
    reboots: bool,
}

impl Setup {
    /// Configures a machine with this system.
    pub fn new(system: System) -> Self {
        Self { system, programs: Vec::new(), layers: Vec::new(), reboots: false }
    }

    /// Adds a program of this computer, such as `env!("CARGO_BIN_EXE_runtime")`. The machine has
    /// it under its own name in `/run/machine/bin`, which is on the `PATH`.
    #[must_use]
    pub fn with_program(mut self, path: impl Into<PathBuf>) -> Self {
        self.programs.push(path.into());
        self
    }

    /// Lays a directory of this computer over the machine's root. The machine sees its files, and
    /// never changes them.
    #[must_use]
    pub fn with_layer(mut self, directory: PathBuf) -> Self {
        self.layers.push(directory);
        self
    }

    /// Lets a reboot start the machine again after a second, instead of ending it.
    #[must_use]
    pub fn with_reboots(mut self) -> Self {
        self.reboots = true;
        self
    }

    /// Starts the machine without an init system.
    ///
    /// # Panics
    /// If the machine cannot be started.
    pub fn enter(self) -> Machine {
        Machine::start(&self, WAITING)
    }

    /// Starts the machine with systemd as process 1, and waits until the boot has finished.
    ///
    /// # Panics
    /// If the machine cannot be started, or if the boot fails.
    pub fn boot(self) -> Machine {
        assert_eq!(self.system, System::Debian, "only the Debian root has systemd");
        let machine = Machine::start(&self, SYSTEMD);
        machine.wait_for_systemd();
        machine
    }
}

/// A machine that runs until the value is dropped.
#[derive(Debug)]
pub struct Machine {
    group: ControlGroup,
    /// Process that waits for process 1 of the machine. It shares all of its namespaces except the
    /// one for processes.
    outer: Child,
    /// Pipe whose end terminates the machine. It also closes when this process ends.
    life: Option<ChildStdin>,
    /// Process 1, which each reboot replaces.
    first: Arc<AtomicU32>,
}

impl Machine {
    /// Starts a machine with this system, without an init system.
    ///
    /// # Panics
    /// As [`Setup::enter`].
    pub fn enter(system: System) -> Self {
        Setup::new(system).enter()
    }

    /// Starts a Debian with systemd as process 1.
    ///
    /// # Panics
    /// As [`Setup::boot`].
    pub fn boot() -> Self {
        Setup::new(System::Debian).boot()
    }

    fn start(setup: &Setup, init: &str) -> Self {
        let (root, group) = (setup.system.root(), ControlGroup::new());
        let lower = std::env::join_paths(setup.layers.iter().chain([&root]))
            .expect("no layer has `:` in its path");
        let mut outer = Command::new("sh")
            .args(["-c", START])
            .env_clear()
            .env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
            .envs([("STAGE", START), ("STEP", ""), ("INIT", init), ("NAME", group.name())])
            .env("LOWER", lower)
            .env("REBOOTS", if setup.reboots { "yes" } else { "" })
            .envs([("MOUNT", &mount_point()), ("CGROUP", &group.path().to_owned())])
            .env("BINDS", binds(&setup.programs))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("`sh` can be run");
        let life = outer.stdin.take();
        let stdout = BufReader::new(outer.stdout.take().expect("standard output is a pipe"));
        let mut boots = stdout.lines().map_while(|line| line.ok()?.parse().ok());
        let first = boots.next();
        let machine = Self { group, outer, life, first: Arc::new(first.unwrap_or(0).into()) };
        if setup.reboots {
            let current = Arc::clone(&machine.first);
            std::thread::spawn(move || boots.for_each(|pid| current.store(pid, Ordering::SeqCst)));
        }
        if first.is_none() {
            machine.panic_with_stderr();
        }
        machine
    }

    /// Panics with the error output of the start.
    #[track_caller]
    fn panic_with_stderr(mut self) -> ! {
        drop(self.life.take());
        let stderr = self
            .outer
            .stderr
            .take()
            .map(BufReader::new)
            .into_iter()
            .flat_map(|reader| reader.lines().map_while(Result::ok));
        let stderr: Vec<String> = stderr.collect();
        panic!(
            "a machine cannot be started; these tests need root, `unshare` and overlay file systems:\n{}",
            stderr.join("\n")
        )
    }

    fn wait_for_systemd(&self) {
        let end = Instant::now() + Duration::from_secs(60);
        while !self.path("/run/systemd/private").exists() {
            assert!(Instant::now() < end && self.is_running(), "systemd does not come up");
            sleep(Duration::from_millis(5));
        }
        let state = self.run(&["systemctl", "is-system-running", "--wait"]);
        if state.stdout.trim() != "running" {
            panic!("{state}{}", self.run(&["systemctl", "--failed", "--no-pager"]));
        }
    }

    /// Returns true while process 1 of the machine exists. A restart or power-off ends the
    /// machine.
    pub fn is_running(&self) -> bool {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap_or_default();
        status.lines().any(|line| line.starts_with("NSpid:"))
            && !status.lines().any(|line| line.starts_with("State:\tZ"))
    }

    /// Returns the ID that process 1 of the machine has on this computer.
    pub fn pid(&self) -> u32 {
        self.first.load(Ordering::SeqCst)
    }

    /// Returns the path of its network namespace, which outlasts a reboot.
    pub fn network(&self) -> String {
        format!("/proc/{}/ns/net", self.outer.id())
    }

    pub fn control_group(&self) -> &ControlGroup {
        &self.group
    }

    /// Returns the path of the machine's `/` on this computer. An absolute symbolic link on the
    /// way would lead out of the machine.
    pub fn root(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root", self.pid()))
    }

    /// Returns the path on this computer for a path of the machine, with the same limit as
    /// [`Machine::root`].
    pub fn path(&self, path: &str) -> PathBuf {
        self.root().join(path.trim_start_matches('/'))
    }

    /// Returns the directory with everything written since the start. It is the upper layer of an
    /// overlay file system, in which a deleted file is a device 0:0.
    pub fn written(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/fd/9", self.outer.id()))
    }

    /// Returns a command that runs in the machine as root, in `/`, with a clean environment.
    pub fn command(&self, command: &[&str]) -> Command {
        let mut entered = Command::new("sh");
        // A reboot removes the group.
        let join = "{ [ -e \"$0\" ] || mkdir \"${0%/*}\"; } && echo $$ > \"$0\" && exec nsenter --all --target \"$@\"";
        entered.args(["-c", join]).arg(self.group.commands()).arg(self.pid().to_string());
        entered.args(["env", "-i"]).args(ENVIRONMENT).args(command);
        entered
    }

    /// Runs a command to its end.
    ///
    /// # Panics
    /// If the command cannot be started.
    #[track_caller]
    pub fn run(&self, command: &[&str]) -> MachineOutput {
        self.run_with_input(command, b"")
    }

    /// Runs a command to its end, with `input` on standard input.
    ///
    /// # Panics
    /// If the command cannot be started.
    #[track_caller]
    pub fn run_with_input(&self, command: &[&str], input: &[u8]) -> MachineOutput {
        let mut entered = self.command(command);
        entered.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = entered.spawn().expect("`sh` can be run");
        let mut stdin = child.stdin.take().expect("standard input is a pipe");
        let output = std::thread::scope(|scope| {
            // A program may end without reading all of its input.
            scope.spawn(move || drop(stdin.write_all(input)));
            child.wait_with_output().expect("a child can be waited for")
        });
        MachineOutput::new(command, output)
    }

    /// Runs a shell script, which must succeed, and returns its output.
    ///
    /// # Panics
    /// If the script fails.
    #[track_caller]
    pub fn shell(&self, script: &str) -> String {
        self.run(&["sh", "-ec", script]).success().stdout
    }

    /// Writes a file, and creates its parent directories.
    ///
    /// # Panics
    /// If the file cannot be written.
    #[track_caller]
    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let script = "mkdir -p \"$(dirname \"$0\")\" && cat > \"$0\"";
        let _ = self.run_with_input(&["sh", "-ec", script, path], content.as_ref()).success();
    }

    /// Copies a file or directory of this computer into an existing directory of the machine.
    ///
    /// # Panics
    /// If it cannot be copied.
    #[track_caller]
    pub fn copy_in(&self, from: &Path, directory: &str) {
        let (parent, name) =
            (from.parent().expect("it has a name"), from.file_name().expect("it has a name"));
        let packed = Command::new("tar")
            .arg("-C")
            .arg(parent)
            .arg("-cf")
            .arg("-")
            .arg(name)
            .output()
            .expect("`tar` can be run");
        assert!(packed.status.success(), "{}", String::from_utf8_lossy(&packed.stderr));
        let _ =
            self.run_with_input(&["tar", "-C", directory, "-xf", "-"], &packed.stdout).success();
    }

    /// Returns the text of a file.
    ///
    /// # Panics
    /// If the file cannot be read.
    #[track_caller]
    pub fn read(&self, path: &str) -> String {
        self.run(&["cat", path]).success().stdout
    }

    /// Returns true if the path exists, even as a dangling symbolic link.
    pub fn has(&self, path: &str) -> bool {
        self.run(&["sh", "-c", "test -e \"$0\" || test -L \"$0\"", path]).code == Some(0)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        drop(self.life.take());
        // Closing the pipe ends the outer process, and with it process 1. The kernel then ends all
        // other processes. The outer process is reaped last, so that its process ID is not reused
        // before.
        if !self.group.wait_until_empty() {
            let _ = self.outer.kill();
        }
        let _ = self.outer.wait();
    }
}

/// Returns one line for each program that `start.sh` mounts in `/run/machine/bin`.
fn binds(programs: &[PathBuf]) -> String {
    let lines = programs.iter().map(|program| {
        let program = program
            .canonicalize()
            .unwrap_or_else(|error| panic!("no program {}: {error}", program.display()));
        let name =
            program.file_name().expect("a program has a name").to_string_lossy().into_owned();
        assert!(
            !program.to_string_lossy().contains(char::is_whitespace),
            "{} has a blank in its name",
            program.display()
        );
        format!("{} {name}\n", program.display())
    });
    lines.collect()
}
