//! A whole fleet on this computer, for tests, benches and the demo: real NATS servers, a real registry, and
//! nodes that run the real agent. Each node has its own keys, its own state, and a directory as its root.
//!
//! Each fleet has an address of its own in 127.0.0.0/8. All functions panic if something cannot be set up.
#![allow(clippy::disallowed_methods, reason = "starts servers and nodes in a scratch directory")]

mod link;

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use runtime_fleet::{FleetDirectory, Member};

use crate::link::Link;

const CLIENT_PORT: usize = 4222;
const CLUSTER_PORT: usize = 6222;

/// A process that ends with this value.
pub struct Process(pub Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Returns once `is_done` holds. The test runner ends a test that waits for ever.
pub fn wait_until(mut is_done: impl FnMut() -> bool) {
    while !is_done() {
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// The exit code of a command, and all that it has printed.
#[derive(Debug)]
#[must_use]
pub struct Outcome {
    pub code: Option<i32>,
    pub text: String,
}

impl Outcome {
    pub fn of(command: &mut Command, stdin: &str) -> Self {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let _ = child.stdin.take().unwrap().write_all(stdin.as_bytes());
        let output = child.wait_with_output().unwrap();
        Self {
            code: output.status.code(),
            text: String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        }
    }

    /// Checks the exit code and a part of the text, and returns all of it.
    #[track_caller]
    pub fn expect(self, code: i32, part: &str) -> String {
        assert!(
            self.code == Some(code) && self.text.contains(part),
            "expected {code} and `{part}`, not {:?}:\n{}",
            self.code,
            self.text
        );
        self.text
    }
}

pub struct FleetSetup<'a> {
    pub program: &'a Path,
    /// Directory for compiled code.
    pub cache: &'a Path,
    pub servers: usize,
    /// A network namespace and an address in it, instead of loopback.
    pub network: Option<(String, &'a str)>,
}

/// The processes end before the directory goes, so they come first.
pub struct Fleet {
    pub listeners: Vec<Option<Process>>,
    servers: Vec<Option<Process>>,
    registry: Option<Process>,
    /// Links between the servers, each with the two that it joins.
    links: Vec<([usize; 2], Link)>,
    pub address: String,
    /// Public key of `ops.key`.
    pub signer: String,
    program: PathBuf,
    cache: PathBuf,
    namespace: Option<String>,
    directory: tempfile::TempDir,
}

impl Fleet {
    /// Starts the servers and the registry.
    pub fn start(setup: FleetSetup<'_>) -> Self {
        let [first, second, third, _] =
            getrandom::u32().unwrap().to_be_bytes().map(|byte| byte % 250 + 1);
        let (namespace, address) = setup.network.unzip();
        let mut fleet = Self {
            listeners: Vec::new(),
            servers: Vec::from_iter((0..setup.servers).map(|_| None)),
            registry: None,
            links: Vec::new(),
            address: address.map_or(format!("127.{first}.{second}.{third}"), str::to_owned),
            signer: String::new(),
            program: setup.program.to_owned(),
            cache: setup.cache.to_owned(),
            namespace,
            directory: tempfile::tempdir_in("/var/tmp").unwrap(),
        };
        fleet.signer = fleet.run("key new ops").expect(0, "RW").lines().next().unwrap().to_owned();
        let servers = String::from_iter(
            (0..setup.servers)
                .map(|index| format!("tls://{}:{} ", fleet.address, CLIENT_PORT + index)),
        );
        fleet
            .run(&format!("fleet init {servers} --from {} --operator ops.pub", fleet.releases()))
            .expect(0, "");
        fleet.link_servers();
        (0..setup.servers).for_each(|index| fleet.start_server(index));
        let configuration = format!(
            "{{ version: 0.1, storage: {{ inmemory: {{}} }}, http: {{ addr: '{}:5000' }} }}",
            fleet.address
        );
        fleet.write("registry.yml", &configuration);
        let mut registry = fleet.command_of("docker-registry");
        registry.args(["serve", "registry.yml"]);
        fleet.registry = Some(fleet.start_logged(registry, "registry.log", "listening on"));
        fleet.run("fleet status").expect(0, "0 nodes");
        fleet
    }

    pub fn releases(&self) -> String {
        format!("oci+http://{}:5000/acme/site:stable", self.address)
    }

    fn server_directory(&self, index: usize) -> String {
        format!("fleet/servers/{}-{}", self.address.replace('.', "-"), CLIENT_PORT + index)
    }

    /// Leads each route of the cluster through a link that can be cut.
    fn link_servers(&mut self) {
        for from in 0..self.servers.len() {
            let path = format!("{}/nats.conf", self.server_directory(from));
            // Servers also connect to the addresses that the others announce.
            let mut text = self.read(&path).replace(
                "no_advertise: true",
                &format!("no_advertise: true\n  advertise: \"{}:1\"", self.address),
            );
            for to in (0..self.servers.len()).filter(|to| *to != from) {
                let target = format!("{}:{}", self.address, CLUSTER_PORT + to);
                let link = Link::to(target.parse().unwrap());
                text =
                    text.replace(&format!("nats://{target}"), &format!("nats://{}", link.address));
                self.links.push(([from, to], link));
            }
            self.write(&path, &text);
        }
    }

    /// Cuts one server off from the others, but not from its clients. `None` joins all again.
    pub fn isolate_server(&self, index: Option<usize>) {
        self.links.iter().for_each(|(ends, link)| {
            link.set_cut(index.is_some_and(|index| ends.contains(&index)))
        });
    }

    pub fn start_server(&mut self, index: usize) {
        let mut server = self.command_of("nats-server");
        server.args(["-c", "nats.conf"]).current_dir(self.path(&self.server_directory(index)));
        self.servers[index] =
            Some(self.start_logged(server, &format!("nats-{index}.log"), "Server is ready"));
    }

    /// Sends SIGKILL.
    pub fn kill_server(&mut self, index: usize) {
        self.servers[index] = None;
    }

    pub fn kill_registry(&mut self) {
        self.registry = None;
    }

    pub fn server_pid(&self, index: usize) -> u32 {
        self.servers[index].as_ref().unwrap().0.id()
    }

    fn start_logged(&self, mut command: Command, log: &str, ready_text: &str) -> Process {
        let file = fs::File::create(self.path(log)).unwrap();
        let started = command.stdout(file.try_clone().unwrap()).stderr(file).spawn();
        let mut process =
            Process(started.unwrap_or_else(|error| {
                panic!("{command:?}: {error}; run `cargo xtask setup --all`")
            }));
        wait_until(|| {
            assert!(process.0.try_wait().unwrap().is_none(), "{}", self.read(log));
            self.read(log).contains(ready_text)
        });
        process
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the empty text for a missing file.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn command_of(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        // A process ends with its parent, also after Ctrl-C or a time limit.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        command.args(
            self.namespace
                .iter()
                .flat_map(|namespace| ["nsenter".to_owned(), format!("--net={namespace}")]),
        );
        command.arg(program).current_dir(self.path("")).env("RUNTIME_CACHE_DIR", &self.cache);
        command
    }

    /// Returns the command with the words of `line`, in the directory of the operator.
    pub fn command(&self, line: &str) -> Command {
        let mut command = self.command_of(&self.program);
        command.args(line.split_whitespace());
        command
    }

    pub fn run(&self, line: &str) -> Outcome {
        Outcome::of(&mut self.command(line), "")
    }

    pub fn directory(&self) -> FleetDirectory {
        FleetDirectory::open(&self.path("fleet"), Default::default()).unwrap()
    }

    /// Compiles a manifest to `site.tar`.
    pub fn compile(&self, manifest: &str) {
        self.write("site.hcl", manifest);
        self.run("compile site.hcl -o site.tar").expect(0, "");
    }

    /// Returns the name of a node, which is also that of its directory.
    pub fn name(index: usize) -> String {
        format!("n{index:03}")
    }

    /// Enrols the next node without `ssh`, and returns its index. It runs nothing yet.
    pub fn enrol(&mut self, labels: &[&str]) -> usize {
        let (index, fleet) = (self.listeners.len(), self.directory());
        let name = Self::name(index);
        let directory = self.path(&format!("{name}/state/agent/fleet"));
        let keys = Member::keys(&directory).unwrap();
        let node = fleet.new_enrolment(&name, keys).unwrap();
        let mut hosts =
            fs::File::options().create(true).append(true).open(self.path("hosts.hcl")).unwrap();
        writeln!(hosts, "host \"{name}\" {{ labels = {labels:?} }}").unwrap();
        Member::join(&directory, &fleet.membership(&node).unwrap())
            .and_then(|_| fleet.add(&node))
            .unwrap();
        self.write(
            &format!("{name}/agent.hcl"),
            &format!("from = {:?}\nhost = {name:?}\n", self.releases()),
        );
        self.write(&format!("{name}/root/etc/os-release"), "ID=debian\nVERSION_ID=12\n");
        let signer = format!(
            "signer \"fleet\" {{\n key = {:?}\n may = [\"assign\", \"secrets\", \"keys\"]\n owners = [\"*\"]\n}}\n",
            fleet.keys.signer.to_string()
        );
        let secret = "secret \"token\" {\n owners = [\"site\"]\n modules = [\"file\"]\n}\n";
        self.write(
            &format!("{name}/policy.hcl"),
            &format!("builtins {{ allow = [\"*\"] }}\n{signer}{secret}"),
        );
        self.listeners.push(None);
        index
    }

    /// Returns what a thief of this node has.
    pub fn member(&self, index: usize) -> Member {
        Member::open(&self.path(&format!("{}/state/agent/fleet", Self::name(index))))
            .unwrap()
            .unwrap()
    }

    /// Returns `runtime agent COMMAND` for a node.
    pub fn agent(&self, command: &str, index: usize) -> Command {
        let options = "--config agent.hcl --root root --state-dir state --policy policy.hcl --secrets-dir secrets";
        let mut command = self.command(&format!("agent {command} {options}"));
        command.current_dir(self.path(&Self::name(index)));
        command
    }

    /// Runs the agent once, as the timer would.
    pub fn run_agent(&self, index: usize) -> Outcome {
        Outcome::of(&mut self.agent("run", index), "")
    }

    /// Runs the agent once on each node, four at a time. Returns their outcomes.
    pub fn run_agents(&self) -> Vec<Outcome> {
        let indices = Vec::from_iter(0..self.listeners.len());
        std::thread::scope(|scope| {
            let run =
                |part: &[usize]| Vec::from_iter(part.iter().map(|index| self.run_agent(*index)));
            let threads = Vec::from_iter(
                indices
                    .chunks(indices.len().div_ceil(4))
                    .map(|part| scope.spawn(move || run(part))),
            );
            threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
        })
    }

    pub fn listen(&mut self, index: usize) {
        let log = format!("{}/listen.log", Self::name(index));
        self.listeners[index] = Some(self.start_logged(self.agent("listen", index), &log, ""));
    }

    /// Enrols nodes that have reported once, and that listen.
    pub fn add_nodes(&mut self, count: usize, labels: impl Fn(usize) -> Vec<&'static str>) {
        let indices = Vec::from_iter((0..count).map(|index| self.enrol(&labels(index))));
        self.run_agents();
        indices.into_iter().for_each(|index| self.listen(index));
    }

    /// Returns the number of nodes on which a file has this text.
    pub fn count_with(&self, path: &str, text: &str) -> usize {
        (0..self.listeners.len())
            .filter(|index| self.read(&format!("{}/root{path}", Self::name(*index))) == text)
            .count()
    }

    /// Starts the page, and returns its address and port.
    pub fn start_page(&self) -> (Process, String) {
        let mut page = Process(
            self.command("fleet page --listen 127.0.0.1:0").stderr(Stdio::piped()).spawn().unwrap(),
        );
        let mut line = String::new();
        BufReader::new(page.0.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
        let address =
            line.trim().strip_prefix("the page is at http://").unwrap_or_else(|| panic!("{line}"));
        (page, address.trim_end_matches('/').to_owned())
    }
}

/// Sends one HTTP request, such as `GET /`, and returns the whole answer.
pub fn request(address: &str, line: &str, host: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    let request = format!(
        "{line} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).unwrap();
    let (mut stream, mut head, mut body) = (BufReader::new(stream), String::new(), String::new());
    while stream.read_line(&mut head).unwrap() > 2 {}
    let length = head
        .lines()
        .find_map(|line| line.to_lowercase().strip_prefix("content-length:")?.trim().parse().ok());
    stream.take(length.unwrap_or(u64::MAX)).read_to_string(&mut body).unwrap();
    head + &body
}

/// Returns a manifest with `/etc/motd` and `others` more files. If it `is_broken`, one more fails after those.
pub fn site(motd: &str, others: usize, is_broken: bool) -> String {
    let file = |name: &str, path: &str, content: &str| {
        format!("resource \"file\" \"{name}\" {{\n  path = \"{path}\"\n  content = {content}\n}}\n")
    };
    let others =
        (0..others).map(|index| file(&format!("f{index}"), &format!("/etc/f{index}"), "\"same\""));
    let broken = is_broken.then(|| file("config", "/etc/app/config", "file.motd.path"));
    [file("motd", "/etc/motd", &format!("{motd:?}"))]
        .into_iter()
        .chain(others)
        .chain(broken)
        .collect()
}
