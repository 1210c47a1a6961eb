//! A booted throwaway machine with this program, and the commands that run in it.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Read, Seek as _};
use std::net::IpAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use host_base::rehearsal::{RehearsalSettings, SETTINGS_PATH};
use host_functions::processes::RevealedOutput;
use runtime_bundle::Bundle;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_controller::remote::RunRecords;
use runtime_machine::{
    AddedFile, Isolation, Machine, MachineError, MachineRoot, MachineSpec, mount_table,
};
use runtime_model::report::Report;
use runtime_node::{NodeRequest, RunObserver};
use serde_json::Value as Json;

use crate::relay::Relay;
use crate::secrecy::SecretNames;
use crate::space::TemporarySpace;

/// Limit for a command that prepares or examines the copy.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Limit for a script of a test, which may install packages.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Limit for an apply. Each resource has its own deadline, so only a broken copy reaches this.
const APPLY_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

/// Interval at which a wait looks at the limits of the copy.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// Bytes that are read of each stream of a command.
const MAX_OUTPUT_BYTES: u64 = 64 << 20;

/// Lines that are read of each stream. Even an empty one takes memory of the node.
const MAX_OUTPUT_LINES: usize = 250_000;

const MIN_MEMORY_BYTES: u64 = 128 << 20;

const SYSTEMD_PATHS: [&str; 2] = ["/usr/lib/systemd/systemd", "/lib/systemd/systemd"];

/// Files that keep the systemd of a copy from starting jobs, and from cleaning up what the node has.
const SYSTEMD_FILES: [(&str, &str); 5] = [
    ("/run/crond.reboot", ""),
    (
        "/run/systemd/system/systemd-journald.service.d/zz-copy.conf",
        "[Service]\nInaccessiblePaths=-/var/log/journal\n",
    ),
    ("/run/systemd/system/paths.target", ""),
    (
        "/run/systemd/system/systemd-tmpfiles-setup.service.d/zz-copy.conf",
        "[Service]\nExecStart=\nExecStart=-systemd-tmpfiles --create --boot --prefix=/run --prefix=/var/run --prefix=/var/lock\n",
    ),
    ("/run/systemd/system/timers.target", ""),
];

/// Waits for the boot.
const BOOT_SCRIPT: &str = r#"
if [ "$1" = systemd ]; then
    until [ -S /run/systemd/private ]; do sleep 0.01; done
    systemctl is-system-running --wait
elif [ -x /sbin/openrc ]; then
    mkdir -p /run/openrc && touch /run/openrc/softlevel && rc-status --all
fi
true"#;

/// What the operator can choose for a copy.
#[derive(Clone, Default)]
pub struct CopyOptions {
    /// Units to start, besides those that the manifest names.
    pub start: Vec<String>,
    /// True if commands may download from any server.
    pub network: bool,
    /// Limit for memory and written files, in bytes.
    pub memory: Option<u64>,
}

/// Source, limits and directories of a copy.
#[derive(Clone, Default)]
pub struct CopyRequest {
    /// Root directory. `None` copies this node.
    pub image: Option<PathBuf>,
    pub options: CopyOptions,
    pub policy: Option<PathBuf>,
    /// Empty for the default of the copy.
    pub secrets_dir: PathBuf,
    pub state_dir: PathBuf,
    pub cache: Option<PathBuf>,
    pub revealed: Option<Arc<RevealedOutput>>,
}

impl CopyRequest {
    /// # Errors
    /// If the request is for another root, or this user cannot make a copy.
    pub fn of(
        request: &NodeRequest,
        options: CopyOptions,
        environment: &Environment,
    ) -> Result<Self, CommandError> {
        if request.root != Path::new("/") {
            return Err(CommandError::Usage {
                message: "a rehearsal cannot use `--root`".to_owned(),
                hint: "use `runtime rehearse --image DIR`".to_owned(),
            });
        }
        if !request.admission.rebuilt_modules.is_empty() {
            return Err(CommandError::Usage {
                message: "a rehearsal cannot use `--dev`".to_owned(),
                hint: "use `runtime module try`".to_owned(),
            });
        }
        let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_default();
        Ok(Self {
            policy: request.policy.as_ref().map(absolute),
            secrets_dir: absolute(&request.secrets_dir),
            state_dir: absolute(&request.state_dir),
            cache: request.cache.as_ref().map(absolute),
            revealed: request.revealed.clone(),
            ..Self::plain(options, environment)?
        })
    }

    /// Returns a copy of this node, with the usual directories and no policy.
    pub fn plain(options: CopyOptions, environment: &Environment) -> Result<Self, CommandError> {
        if !environment.is_root {
            let missing = Some("run the command as root, or with `--on HOST`".to_owned());
            return Err(
                MachineError { message: "only root can make one".to_owned(), missing }.into()
            );
        }
        Ok(Self { options, state_dir: "/var/lib/runtime".into(), ..Self::default() })
    }

    fn has_systemd(&self) -> Option<&'static str> {
        let root = self.image.as_deref().unwrap_or(Path::new("/"));
        let is_wanted = self.image.is_some() || Path::new("/run/systemd/system").exists();
        SYSTEMD_PATHS.into_iter().find(|path| is_wanted && root.join(&path[1..]).is_file())
    }

    fn spec(&self, memory_bytes: u64, facts: &Json) -> Result<MachineSpec, CommandError> {
        let root =
            self.image.clone().map_or(MachineRoot::Node, |image| MachineRoot::Layers(vec![image]));
        let mut spec = MachineSpec::new(root, Isolation::Confined { memory_bytes });
        spec.programs.push(("/proc/self/exe".into(), "runtime".to_owned()));
        if let Some(systemd) = self.has_systemd() {
            let target = self.image.is_none().then_some("--unit=basic.target");
            let words =
                [systemd, "--system"].into_iter().chain(target).chain(["fstab=no", "luks=no"]);
            spec.init = words.map(str::to_owned).collect();
            spec.files.extend(SYSTEMD_FILES.map(|(path, text)| AddedFile::new(path, text)));
            // An empty file masks a unit too.
            let masks = masked_until_boot().filter(|_| self.image.is_none());
            spec.files.extend(masks.map(|path| AddedFile::new(path, "")));
        }
        if self.image.is_none() {
            spec.hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
            spec.addresses = addresses(facts);
            let mounts = fs::read("/proc/self/mountinfo").unwrap_or_default();
            let old_contents: Vec<_> =
                self.state_dir.join("undo").canonicalize().into_iter().collect();
            spec.hidden.extend(mount_table::with_aliases(&old_contents, Path::new("/"), &mounts));
        }
        // The copy has its own `/run` and `/dev`.
        let is_missing = |path: &PathBuf| {
            let real = path.canonicalize().unwrap_or_default();
            self.image.is_some() || real.starts_with("/run") || real.starts_with("/dev")
        };
        let secrets = fs::read_dir(&self.secrets_dir)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        for path in
            secrets.chain(self.policy.clone()).filter(|path| path.is_file() && is_missing(path))
        {
            let content = fs::read(&path)
                .map_err(|source| CommandError::Read { path: path.clone(), source })?;
            spec.files.push(AddedFile { path, mode: 0o600, content });
        }
        Ok(spec)
    }

    /// Returns the options that tell a run in the copy where its files are.
    fn arguments(&self) -> Vec<String> {
        let is_node = self.image.is_none();
        let cache = if is_node { self.cache.as_ref() } else { None };
        let paths = [
            ("--policy", self.policy.as_ref()),
            ("--secrets-dir", Some(&self.secrets_dir).filter(|path| path.is_absolute())),
            ("--state-dir", Some(&self.state_dir)),
            ("--cache-dir", cache),
        ];
        paths
            .into_iter()
            .filter_map(|(name, path)| Some(format!("{name}={}", path?.display())))
            .collect()
    }
}

/// Returns the files of the units that `systemctl mask --runtime` has masked on the node.
fn masked_until_boot() -> impl Iterator<Item = PathBuf> {
    let units = fs::read_dir("/run/systemd/system").into_iter().flatten().flatten();
    units
        .map(|entry| entry.path())
        .filter(|path| path.read_link().is_ok_and(|target| target == Path::new("/dev/null")))
}

/// Returns the addresses of the node's interfaces that servers can bind.
fn addresses(facts: &Json) -> Vec<IpAddr> {
    let interfaces = facts["network"]["interfaces"]
        .as_object()
        .into_iter()
        .flat_map(|interfaces| interfaces.values());
    let lists = interfaces
        .flat_map(|interface| [&interface["ipv4"], &interface["ipv6"]])
        .filter_map(Json::as_array);
    let addresses =
        lists.flatten().filter_map(|list| list.as_str()?.split('/').next()?.parse().ok());
    let is_local = |address: &IpAddr| match address {
        IpAddr::V4(address) => address.is_loopback(),
        IpAddr::V6(address) => address.is_loopback() || address.is_unicast_link_local(),
    };
    addresses
        .filter(|address| !is_local(address))
        .collect::<std::collections::BTreeSet<_>>()
        .into_iter()
        .collect::<Vec<_>>()
}

pub struct NodeCopy {
    pub machine: Machine,
    pub(crate) relay: Arc<Relay>,
    /// False for an image.
    pub(crate) is_of_node: bool,
    pub(crate) has_systemd: bool,
    /// See [`CopyOptions::start`].
    pub(crate) more_units: Vec<String>,
    /// Root directory on this computer, from which the copy was made.
    pub(crate) origin: PathBuf,
    pub state_dir: PathBuf,
    pub(crate) temporary_space: TemporarySpace,
    pub settings: RefCell<RehearsalSettings>,
    pub(crate) arguments: Vec<String>,
    pub(crate) secret_names: RefCell<SecretNames>,
    /// Gets the hidden output of the runs, with `--reveal`.
    revealed: Option<Arc<RevealedOutput>>,
    memory_bytes: u64,
}

pub struct CommandEnd {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl CommandEnd {
    /// Returns how a command has failed, with the end of its output.
    pub fn failure(&self) -> String {
        let output = format!("{}\n{}", self.stdout, self.stderr);
        let last = output.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no output");
        let last = host_access::text::truncate(last, 300);
        match self.status.code() {
            Some(code) => format!("exit code {code}: {last}"),
            None => format!("signal {}: {last}", self.status.signal().unwrap_or_default()),
        }
    }
}

fn ended(exit: Exit, message: String, hint: &str) -> CommandError {
    CommandError::InCopy {
        exit,
        message,
        hint: Some(hint.to_owned()).filter(|hint| !hint.is_empty()),
    }
}

impl NodeCopy {
    /// Returns once the copy has booted.
    pub fn start(request: &CopyRequest) -> Result<Self, CommandError> {
        let memory_bytes = request.options.memory.unwrap_or_else(runtime_machine::spare_memory);
        if memory_bytes < MIN_MEMORY_BYTES {
            let message =
                format!("it would get only {} of memory", runtime_report::size(memory_bytes));
            let missing = Some(
                "free some memory, or pass `--set rehearsal_memory=128MiB` or more".to_owned(),
            );
            return Err(MachineError { message, missing }.into());
        }
        let mut facts = serde_json::Map::new();
        if request.image.is_none() {
            let node = runtime_node::facts(Path::new("/"))?;
            let names = ["cpu", "fqdn", "mounts", "network", "virtualization"];
            facts.extend(
                names.into_iter().filter_map(|name| Some((name.to_owned(), node.get([name])?))),
            );
        }
        let machine = Machine::start(&request.spec(memory_bytes, &facts.clone().into())?)?;
        let relay = Relay::start(machine.listen(0)?, request.options.network);
        let proxy = format!("http://127.0.0.1:{}", relay.port);
        let is_network_open = request.options.network;
        let copy = Self {
            machine,
            relay,
            is_of_node: request.image.is_none(),
            has_systemd: request.has_systemd().is_some(),
            more_units: request.options.start.clone(),
            origin: request.image.clone().unwrap_or_else(|| "/".into()),
            state_dir: request.state_dir.clone(),
            temporary_space: TemporarySpace::default(),
            settings: RehearsalSettings { facts, proxy, is_network_open, ..Default::default() }
                .into(),
            arguments: request.arguments(),
            secret_names: RefCell::default(),
            revealed: request.revealed.clone(),
            memory_bytes,
        };
        copy.script(BOOT_SCRIPT, &[if copy.has_systemd { "systemd" } else { "" }], "")?;
        Ok(copy)
    }

    /// Returns true if the original node or image has this path.
    pub fn had(&self, path: &Path) -> bool {
        self.origin.join(path.strip_prefix("/").unwrap_or(path)).symlink_metadata().is_ok()
    }

    /// Changes the settings of the next runs.
    pub fn configure(
        &self,
        change: impl FnOnce(&mut RehearsalSettings),
    ) -> Result<(), CommandError> {
        change(&mut self.settings.borrow_mut());
        self.write(SETTINGS_PATH, &serde_json::json!(*self.settings.borrow()).to_string())
    }

    /// Writes a file of the copy, if its directory exists.
    pub fn write(&self, path: &str, text: &str) -> Result<(), CommandError> {
        let end = self.script(r#"[ ! -d "${1%/*}" ] || cat > "$1""#, &[path], text)?;
        if end.status.success() {
            Ok(())
        } else {
            Err(ended(
                Exit::Io,
                format!("cannot write `{path}` in the copy: {}", end.failure()),
                "",
            ))
        }
    }

    pub fn script(
        &self,
        script: &str,
        arguments: &[&str],
        input: &str,
    ) -> Result<CommandEnd, CommandError> {
        let command = [&["/bin/sh", "-c", script, "sh"], arguments].concat();
        self.run(&command, io::Cursor::new(input.to_owned()), COMMAND_TIMEOUT, |_| {})
    }

    /// Runs scripts in their order, until one fails. Returns that one, and how it has failed.
    pub fn first_failure(&self, scripts: &[String]) -> Result<Option<String>, CommandError> {
        for script in scripts {
            let end = self.run(&["/bin/sh", "-ec", script], io::empty(), SCRIPT_TIMEOUT, |_| {})?;
            if !end.status.success() {
                return Ok(Some(format!("`{}` ends with {}", script.trim(), end.failure())));
            }
        }
        Ok(None)
    }

    /// Runs a command to its end, and passes each line of its output to `observe`.
    ///
    /// # Errors
    /// If the copy reaches a limit or ends.
    pub fn run(
        &self,
        command: &[&str],
        mut input: impl Read + Send + 'static,
        timeout: Duration,
        mut observe: impl FnMut(&[u8]),
    ) -> Result<CommandEnd, CommandError> {
        let mut entering = self.machine.command(command);
        if self.settings.borrow().is_network_open {
            let proxy = &self.settings.borrow().proxy;
            entering.envs([
                ("http_proxy", &**proxy),
                ("https_proxy", proxy),
                ("no_proxy", "localhost,127.0.0.1,::1"),
            ]);
        }
        entering.env("DEBIAN_FRONTEND", "noninteractive");
        let subject = format!("`{}` in the copy", command[0]);
        let failed = |error| ended(Exit::Io, format!("cannot run {subject}: {error}"), "");
        entering.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = entering.spawn().map_err(failed)?;
        let mut stdin = child.stdin.take().expect("it is a pipe");
        std::thread::spawn(move || io::copy(&mut input, &mut stdin));
        let (sender, lines) = mpsc::channel();
        send_lines(child.stdout.take().expect("it is a pipe"), 0, sender.clone());
        send_lines(child.stderr.take().expect("it is a pipe"), 1, sender);
        let mut outputs = [Vec::new(), Vec::new()];
        let mut deadline = Instant::now() + timeout;
        let mut status = None;
        // The scripts of a survey must not ask for another one.
        let is_run = self.secret_names.try_borrow_mut().is_ok();
        let mut next_look = Instant::now();
        let result = loop {
            match lines.recv_timeout(WATCH_INTERVAL) {
                Ok((stream, line)) => {
                    match (stream, SecretNames::request(&line)) {
                        (0, _) => observe(&line),
                        (_, Some(request)) if is_run => {
                            SecretNames::answer(self, request)?;
                            continue;
                        }
                        _ => {}
                    }
                    outputs[stream].extend(line);
                    if Instant::now() < next_look {
                        continue;
                    }
                }
                Err(mpsc::RecvTimeoutError::Disconnected) if status.is_some() => break Ok(()),
                Err(_) => std::thread::sleep(Duration::from_millis(1)),
            }
            next_look = Instant::now() + WATCH_INTERVAL;
            self.temporary_space.sample(&self.machine);
            if status.is_none()
                && let Ok(Some(ended)) = child.try_wait()
            {
                // A daemon may keep the output open.
                status = Some(ended);
                deadline = Instant::now() + 10 * WATCH_INTERVAL;
            }
            match self.check_alive() {
                Ok(()) if Instant::now() < deadline => {}
                Ok(()) if status.is_none() => {
                    let time = runtime_report::duration(timeout);
                    break Err(ended(
                        Exit::Failed,
                        format!("{subject} has not ended after {time}"),
                        "",
                    ));
                }
                result => break result,
            }
        };
        let _ = child.kill();
        let status = child.wait().map_err(failed)?;
        result.and_then(|()| self.check_alive())?;
        let [stdout, stderr] = outputs.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        Ok(CommandEnd { status, stdout, stderr })
    }

    fn check_alive(&self) -> Result<(), CommandError> {
        match self.machine.reached_limit() {
            Some("memory") => Err(ended(
                Exit::Failed,
                format!(
                    "the copy has reached its limit of {} for memory and written files",
                    runtime_report::size(self.memory_bytes)
                ),
                "pass a higher `--set rehearsal_memory=SIZE`",
            )),
            Some(limit) => Err(ended(
                Exit::Failed,
                format!("the copy has reached its limit of {limit}"),
                "`--skip` the resource that needs so many",
            )),
            None if self.machine.is_running() => Ok(()),
            None => Err(ended(
                Exit::NotConverged,
                "the copy has shut down, so the rest is not rehearsed".to_owned(),
                "a rehearsal cannot reboot: use `meta { reboot = true }` instead of a command, or `--skip` it",
            )),
        }
    }

    /// Runs `plan` or `apply` on the bundle, with `variables` such as `NAME=VALUE`. The records have no result
    /// if the run has died.
    pub fn try_converge(
        &self,
        variables: &[&str],
        command: &str,
        arguments: &[String],
        bundle: &Bundle,
        observer: &dyn RunObserver,
    ) -> Result<(RunRecords, CommandEnd), CommandError> {
        let options = arguments.iter().chain(&self.arguments).map(String::as_str);
        let words = [&["env"], variables, &["runtime", "--json", command, "-"]].concat();
        let mut records = RunRecords::default();
        let end = self.run(
            &words.into_iter().chain(options).collect::<Vec<_>>(),
            reopen(bundle)?,
            APPLY_TIMEOUT,
            |line| {
                let total = records.total;
                let count = records.resources.len();
                records.add(line);
                if records.total != total {
                    observer.run_started(records.total);
                }
                records
                    .resources
                    .iter()
                    .skip(count)
                    .for_each(|resource| observer.resource_finished(resource));
            },
        )?;
        self.revealed.iter().for_each(|revealed| revealed.add(&end.stderr));
        Ok((records, end))
    }

    /// Like [`Self::try_converge`], and fails without a report.
    pub fn converge(
        &self,
        command: &str,
        arguments: &[String],
        bundle: &Bundle,
        observer: &dyn RunObserver,
    ) -> Result<Report, CommandError> {
        let (records, end) = self.try_converge(&[], command, arguments, bundle, observer)?;
        let mut report = report_of(records, &end, bundle)?;
        // A run that awaits its confirmation would block the next one.
        if let Some(run) = report.run.as_ref()
            && report.awaits_confirmation
        {
            let script = format!(r#"runtime confirm {run} --state-dir="$1""#);
            let end = self.script(&script, &[&self.state_dir.to_string_lossy()], "")?;
            if !end.status.success() {
                let message = format!("cannot confirm the run in the copy: {}", end.failure());
                let hint = "the second apply needs this confirmation; use `--skip` for the resource that asks for it";
                return Err(ended(Exit::Failed, message, hint));
            }
            report.mark_confirmed();
        }
        Ok(report)
    }

    /// Returns the facts of the copy.
    pub fn facts(&self) -> Result<Json, CommandError> {
        let end = self.run(&["runtime", "facts"], io::empty(), COMMAND_TIMEOUT, |_| {})?;
        serde_json::from_str(&end.stdout).map_err(|_| {
            ended(
                Exit::Failed,
                format!("this program does not run in the image: {}", end.failure()),
                "",
            )
        })
    }

    /// Lets the operator work in the copy. Without a terminal, runs standard input as a script.
    pub fn shell(&self, environment: &Environment) -> Result<(), CommandError> {
        let command = ["/bin/sh", "-c", "[ -x /bin/bash ] && exec /bin/bash; exec /bin/sh"];
        if io::stdin().is_terminal() {
            let terminal_type = environment.variable(&["TERM"]).unwrap_or_default();
            self.machine.run_on_terminal(&command, &terminal_type).map_err(CommandError::Output)?;
            return self.check_alive();
        }
        let end = self.run(&command, io::stdin(), APPLY_TIMEOUT, |_| {})?;
        let escaped = |text: &str| {
            text.lines().map(|other| host_access::terminal::line(other) + "\n").collect::<String>()
        };
        io::Write::write_all(&mut io::stdout(), escaped(&end.stdout).as_bytes())
            .and_then(|()| io::Write::write_all(&mut io::stderr(), escaped(&end.stderr).as_bytes()))
            .map_err(CommandError::Output)
    }
}

fn reopen(bundle: &Bundle) -> Result<File, CommandError> {
    let file = bundle.archive().and_then(|mut file| file.rewind().map(|()| file));
    file.map_err(|source| CommandError::Read { path: "the bundle".into(), source })
}

/// Returns the report of a run, with its resources in the order of the catalog.
pub fn report_of(
    records: RunRecords,
    end: &CommandEnd,
    bundle: &Bundle,
) -> Result<Report, CommandError> {
    match records.result {
        Some(Ok(mut report)) => {
            report.sort_like(&bundle.catalog().map_err(runtime_node::NodeError::from)?);
            Ok(report)
        }
        Some(Err(error)) => {
            let exit = Some(Exit::of_code(end.status.code()))
                .filter(|exit| !matches!(exit, Exit::Done | Exit::Changed));
            Err(ended(exit.unwrap_or(Exit::Failed), error.message, &error.hint.unwrap_or_default()))
        }
        None => Err(ended(
            Exit::Failed,
            format!("a run of the rehearsal has ended early, with {}", end.failure()),
            "",
        )),
    }
}

fn send_lines(
    stream: impl Read + Send + 'static,
    number: usize,
    sender: mpsc::Sender<(usize, Vec<u8>)>,
) {
    std::thread::spawn(move || {
        let mut limited = BufReader::new(stream.take(MAX_OUTPUT_BYTES));
        for _ in 0..MAX_OUTPUT_LINES {
            let mut line = Vec::new();
            let Ok(1..) = limited.read_until(b'\n', &mut line) else { break };
            let _ = sender.send((number, line));
        }
        io::copy(&mut limited.into_inner().into_inner(), &mut io::sink())
    });
}
