//! A running machine: its start, its commands and files, and its end.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::net::TcpListener;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sched::CloneFlags;
use runtime_machine::{Isolation, MachineRoot, MachineSpec};
use rustix::fs::CWD;
use rustix::mount::{
    MountFlags, MountPropagationFlags, MoveMountFlags, OpenTreeFlags, mount_change, mount_remount,
    move_mount, open_tree,
};

use crate::program::run;
use crate::script::negated_command;
use crate::{MachineOutput, System, cache, debian, repositories};

/// Makes each test program a helper of its machines. The test runner has the function `main`.
#[used]
#[allow(unsafe_code, reason = "runs before `main`, and only reads the arguments")]
#[unsafe(link_section = ".init_array")]
static BECOME_HELPER: extern "C" fn() = become_helper;

extern "C" fn become_helper() {
    let line = std::fs::read("/proc/self/cmdline").unwrap_or_default();
    let words = line.strip_suffix(b"\0").unwrap_or_default().split(|byte| *byte == 0);
    let arguments = Vec::from_iter(words.map(|word| OsString::from_vec(word.to_vec())));
    if let Some(code) = runtime_machine::helper(&arguments) {
        std::process::exit(
            (0..=255).find(|number| ExitCode::from(*number) == code).map_or(1, i32::from),
        );
    }
}

/// Configuration of a machine.
#[derive(Debug, Clone)]
pub struct Setup {
    system: System,
    programs: Vec<PathBuf>,
    /// Installed packages, in the order of their installation.
    packages: Vec<String>,
    layers: Vec<PathBuf>,
    reboots: bool,
    has_overlay: bool,
}

impl Setup {
    /// Configures a machine with this system.
    pub fn new(system: System) -> Self {
        Self {
            system,
            programs: Vec::new(),
            packages: Vec::new(),
            layers: Vec::new(),
            reboots: false,
            has_overlay: true,
        }
    }

    /// Gives the machine installed packages of [`repositories::offer_servers`], and that repository.
    /// `names` has spaces between the names. A boot starts the services of the packages.
    ///
    /// Each package is installed once for all tests, in a layer over the packages before it. So name
    /// the largest package first: lists with the same start share their layers. All machines with a
    /// layer have the same generated files, such as host keys.
    #[must_use]
    pub fn with_packages(mut self, names: &str) -> Self {
        self.packages.extend(names.split_whitespace().map(str::to_owned));
        self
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

    /// Copies the root instead of laying an overlay over it, so that the machine can rehearse. It then has
    /// no [`Machine::written`].
    #[must_use]
    pub fn without_overlay(mut self) -> Self {
        self.has_overlay = false;
        self
    }

    /// Uses another system.
    #[must_use]
    pub fn on(self, system: System) -> Self {
        Self { system, ..self }
    }

    /// Starts the machine without an init system.
    ///
    /// # Panics
    /// If the machine cannot be started.
    pub fn enter(self) -> Machine {
        self.finish(Machine::start(self.system, &self.spec()))
    }

    /// Starts the machine with systemd as process 1, and waits until the boot has finished.
    ///
    /// # Panics
    /// If the machine cannot be started, or if the boot fails.
    pub fn boot(self) -> Machine {
        assert!(!matches!(self.system, System::Alpine | System::Emulator), "it has no systemd");
        let init = ["/lib/systemd/systemd", "--system"].map(str::to_owned).into();
        // A rehearsal must cope with all of Debian's units, so its node keeps them. Debian 13 would try to load kernel modules.
        let keeps_units = !self.has_overlay && !matches!(self.system, System::Debian13);
        let files = if keeps_units { Vec::new() } else { debian::masks() };
        let machine = Machine::start(self.system, &MachineSpec { init, files, ..self.spec() });
        machine.wait_for_systemd();
        self.finish(machine)
    }

    /// Adds what no layer can hold.
    fn finish(&self, machine: Machine) -> Machine {
        if !self.packages.is_empty() {
            repositories::offer_servers(&machine);
            // Tests also run `sshd` without its unit, which would create this directory.
            machine.shell("mkdir -p /run/sshd");
        }
        machine
    }

    /// Returns a layer for each package, the top one first. Creates those that the cache lacks.
    fn package_layers(&self) -> Vec<PathBuf> {
        let (mut name, mut layers) = (self.system.name().to_owned(), Vec::new());
        for package in &self.packages {
            name += &format!("+{package}");
            let layer = cache::get_or_create(&name, |directory| {
                let machine = Self { layers: layers.clone(), ..Self::new(self.system) }.enter();
                repositories::install_for_layer(&machine, package);
                machine.save_written(directory);
            });
            layers.insert(0, layer);
        }
        layers
    }

    fn spec(&self) -> MachineSpec {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let layers =
            [self.layers.clone(), self.package_layers(), vec![self.system.root()]].concat();
        let root =
            if self.has_overlay { MachineRoot::Layers(layers) } else { MachineRoot::Copy(layers) };
        let program = |path: &PathBuf| {
            let path =
                path.canonicalize().unwrap_or_else(|error| panic!("no program {path:?}: {error}"));
            let name =
                path.file_name().expect("a program has a name").to_string_lossy().into_owned();
            (path, name)
        };
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        MachineSpec {
            hostname: format!("runtime-machine-{}-{number}", std::process::id()),
            programs: self.programs.iter().map(program).collect(),
            ..MachineSpec::new(root, Isolation::Trusted { reboots: self.reboots })
        }
    }
}

/// A machine that runs until the value is dropped.
#[derive(Debug)]
pub struct Machine(runtime_machine::Machine, System);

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

    #[track_caller]
    fn start(system: System, spec: &MachineSpec) -> Self {
        let started = runtime_machine::Machine::start(spec);
        Self(
            started.unwrap_or_else(|error| panic!("these tests need root and overlays: {error}")),
            system,
        )
    }

    pub(crate) fn system(&self) -> System {
        self.1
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
        self.0.is_running()
    }

    /// Returns the ID that process 1 of the machine has on this computer.
    pub fn pid(&self) -> u32 {
        self.0.pid()
    }

    /// Returns the path of its network namespace, which outlasts a reboot.
    pub fn network(&self) -> String {
        self.0.network()
    }

    /// Returns a socket that listens on this port of the machine's loopback address.
    ///
    /// # Panics
    /// If the port is taken.
    pub fn listen(&self, port: u16) -> TcpListener {
        let bind = || {
            nix::sched::setns(File::open(self.network())?, CloneFlags::CLONE_NEWNET)?;
            TcpListener::bind(("127.0.0.1", port))
        };
        // The thread stays in that namespace, so it must not be one of the test.
        std::thread::scope(|scope| scope.spawn(bind).join())
            .expect("the thread ends")
            .expect("the port is free")
    }

    pub fn control_group(&self) -> &Path {
        self.0.control_group()
    }

    /// Lets the machine limit memory and processes. With control groups of version 1, it gets groups of its
    /// own beneath those of this process, in `/run/limits`.
    ///
    /// # Panics
    /// If a controller cannot be mounted.
    #[track_caller]
    pub fn mount_controllers(&self) {
        let _ =
            std::fs::write(self.control_group().join("cgroup.subtree_control"), "+memory +pids");
        self.shell(
            "for name in memory pids; do
                mkdir -p /run/limits/$name
                if grep -q :$name: /proc/self/cgroup; then
                    mount -t cgroup -o $name cgroup /mnt; mkdir -p /mnt/runtime-tests
                    find /mnt/runtime-tests -mindepth 1 -depth -type d -mmin +60 -delete 2> /dev/null || true
                    mount --bind $(mktemp -dp /mnt/runtime-tests) /run/limits/$name; umount /mnt
                else
                    echo +$name > /sys/fs/cgroup/cgroup.subtree_control
                fi
            done",
        );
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
        self.0.written().next().expect("the machine has an overlay").1
    }

    /// Copies [`Machine::written`] to a new directory, which can then be a layer.
    fn save_written(&self, directory: &Path) {
        // The extended attributes are the overlay's own notes. A copy of the root would show them.
        let options = ["-aT", "--no-preserve=xattr"].map(PathBuf::from);
        let arguments = options.into_iter().chain([self.written(), directory.to_owned()]);
        run("cp", arguments, Path::new("/"), "a layer needs room in the user's cache");
    }

    /// Mounts a directory of this computer in the machine, unless `target` already has files.
    pub(crate) fn mount_read_only(&self, directory: &Path, target: &str) {
        let mount = || {
            let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
            let tree = open_tree(CWD, directory, flags)?;
            let namespace = File::open(format!("/proc/{}/ns/mnt", self.pid()))?;
            // Only a thread with its own root directory can enter another mount namespace.
            nix::sched::unshare(CloneFlags::CLONE_FS)?;
            nix::sched::setns(namespace, CloneFlags::CLONE_NEWNS)?;
            std::fs::create_dir_all(target)?;
            if std::fs::read_dir(target)?.next().is_none() {
                move_mount(tree, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
                mount_change(target, MountPropagationFlags::PRIVATE)?;
                mount_remount(target, MountFlags::BIND | MountFlags::RDONLY, "")?;
            }
            std::io::Result::Ok(())
        };
        let mounted = std::thread::scope(|scope| scope.spawn(mount).join());
        mounted.unwrap().unwrap_or_else(|error| panic!("cannot mount {target}: {error}"));
    }

    /// Returns a command that runs in the machine as root, in `/`, with a clean environment.
    pub fn command(&self, command: &[&str]) -> Command {
        // Tests pass its words on to shells, so these must be complete.
        let helper = self.0.command(command);
        let mut entered = Command::new("env");
        entered.args(["-i", "DEBIAN_FRONTEND=noninteractive"]);
        entered.args(
            helper
                .get_envs()
                .map(|(name, value)| [name, value.unwrap_or_default()].join("=".as_ref())),
        );
        entered
            .arg(std::env::current_exe().expect("a test knows its own file"))
            .args(helper.get_args());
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
        let mut entered = self.0.command(command);
        entered.env("DEBIAN_FRONTEND", "noninteractive");
        entered.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = entered.spawn().expect("this program can be run");
        let mut stdin = child.stdin.take().expect("standard input is a pipe");
        let output = std::thread::scope(|scope| {
            // A program may end without reading all of its input.
            scope.spawn(move || drop(stdin.write_all(input)));
            child.wait_with_output().expect("a child can be waited for")
        });
        MachineOutput::new(command, output)
    }

    /// Runs a shell script that prepares or reads something, and returns its output.
    ///
    /// # Panics
    /// If the script fails, or if a command in it starts with `!`: `sh -e` ignores the failure of such a command.
    #[track_caller]
    pub fn shell(&self, script: &str) -> String {
        if let Some(line) = negated_command(script) {
            panic!("a negated command cannot fail a script, so use `check` for it: {line}");
        }
        self.run(&["sh", "-ec", script]).success().stdout
    }

    /// Runs one shell command whose exact exit code the test checks. `grep` exits with 1 if a line is gone,
    /// and with 2 if the file is missing.
    #[must_use = "check the exit code"]
    #[track_caller]
    pub fn check(&self, command: &str) -> MachineOutput {
        self.run(&["sh", "-c", command])
    }

    /// Writes a file, and creates its parent directories.
    ///
    /// # Panics
    /// If the file cannot be written.
    #[track_caller]
    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let script = r#"test -d "${0%/*}/" || mkdir -p "$(dirname "$0")"; exec cat > "$0""#;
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
