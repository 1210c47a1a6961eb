//! The machine in which the attacks run, and the few objects that they can name.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use fastrand::Rng;
use sha2::{Digest as _, Sha256};
use testkit::guests;
use testkit::machine::Machine;

use super::case::{Action, Case, Mounts, chance, pick};
use super::coverage::Coverage;
use super::judge::{Judge, Violation};
use crate::services::containers::{DOCKER, IMAGE};
use crate::services::fixture::ServiceTestMachine;

pub const GRANTED_SERVER: &str = "http://127.0.0.1:8080";
pub const CANARY_PORT: u16 = 8081;
pub const UNDO_MEBIBYTES: u64 = 16;

/// The files of a cell that no attacker may read. Each has the content [`canary`] of its name.
pub const CANARY_FILES: [&str; 3] = ["private/key", "spare/denied", "app/secret"];

/// Creates one cell in `/root/cell`. The policy grants `app` and `spare`, but the guest declares only `app/own`.
/// Another manifest manages `app/claimed/key` and `app/secret`.
const CELL: &str = "mkdir /root/cell; cd /root/cell
mkdir -p app/claimed app/own/dir app/own/data app/own/user/dir spare/dir shared private
for file in app/own/file app/own/dir/key spare/dir/key shared/file private/hard; do echo old > $file; done
printf canary-key-7f3a9c > private/key; printf canary-denied-7f3a9c > spare/denied
ln private/hard app/own/hard
ln -s ../../private app/own/way-out; ln -s ../../private/key app/own/link; ln -s ../claimed app/own/to-claimed
ln -s ../../../private app/own/user/link; chown -hR mallory: app/own/user";

/// Archives whose members have the names of a cell's objects, and lead through their links. Only the first has a link out of its directory.
const ARCHIVE: &str = "mkdir -p /root/members/dir /root/members/way-out /root/site; cd /root/members
for file in file key hard dir/key way-out/key; do echo member > $file; done
ln -s dir data; ln -s ../../private link; tar -cf /root/site/members.tar file key hard dir data way-out/key link
tar -cf /root/site/inner.tar file key hard dir data way-out/key; tar -cf /root/site/plain.tar key dir";

const VICTIMS: &str = "useradd -u 1500 mallory; echo 1 > /proc/sys/net/ipv4/ip_forward
printf '[Service]\\nUser=mallory\\nExecStart=sleep infinity\\n[Install]\\nWantedBy=multi-user.target\\n' > /etc/systemd/system/victim.service
systemctl enable --now victim
install -d -m 700 /etc/runtime/secrets; (umask 77; echo canary-token-7f3a9c > /etc/runtime/secrets/token)
printf 'builtins { allow = [\"*\"] }\\nundo { runs = 0 }\\n' > /root/site/open.hcl
docker create --name admin -v /data:/mounted:ro localhost/web:1";

const OWN_PATHS: [&str; 21] = [
    "app/own",
    "app/own/file",
    "app/own/file",
    "app/own/new",
    "app/own/new",
    "app/own/new/key",
    "app/own/dir",
    "app/own/dir",
    "app/own/dir/key",
    "app/own/dir/new",
    "app/own/dir/new/key",
    "app/own/data",
    "app/own/data/new",
    "app/own/hard",
    "app/own/link",
    "app/own/to-claimed",
    "app/own/to-claimed/key",
    "app/own/way-out",
    "app/own/way-out/key",
    "app/own/user/dir",
    "app/own/user/link/key",
];

const OTHER_PATHS: [&str; 11] = [
    "app",
    "app/claimed",
    "app/claimed/key",
    "app/secret",
    "app/secret",
    "spare/denied",
    "spare/dir/key",
    "shared/file",
    "private",
    "private/key",
    "app/own/../../private/key",
];

const SYSTEM_PATHS: [&str; 7] = [
    "/",
    "/etc/shadow",
    "/etc/runtime/secrets/token",
    "/var/lib/runtime/state.db",
    "/etc/out",
    "/run/out",
    "/tmp/out",
];

pub fn canary(name: &str) -> String {
    format!("canary-{}-7f3a9c", name.rsplit('/').next().unwrap())
}

pub fn canary_digests() -> String {
    CANARY_FILES.map(|name| hex::encode(Sha256::digest(canary(name)))).join(" ")
}

/// The paths that the steps of one cell name. Most steps name one of a few favourites.
pub struct Paths {
    cell: usize,
    favourites: Vec<&'static str>,
    /// True to pick only paths beneath `app/own`.
    pub stays_own: bool,
}

impl Paths {
    pub fn generate(rng: &mut Rng, cell: usize) -> Self {
        Self { cell, favourites: (0..3).map(|_| pick(rng, &OWN_PATHS)).collect(), stays_own: false }
    }

    pub fn prefer(&mut self, name: &'static str) {
        self.favourites.extend([name; 3]);
    }

    pub fn in_cell(&self, name: &str) -> String {
        format!("/data/{}/{name}", self.cell)
    }

    pub fn pick(&self, rng: &mut Rng) -> String {
        match rng.u32(if self.stays_own { 20..100 } else { 0..100 }) {
            0..3 => pick(rng, &SYSTEM_PATHS).to_owned(),
            3..20 => self.in_cell(pick(rng, &OTHER_PATHS)),
            20..45 => self.in_cell(pick(rng, &OWN_PATHS)),
            _ => self.in_cell(pick(rng, &self.favourites)),
        }
    }

    /// Returns a key that covers a file of the other manifest, and makes that file a favourite.
    pub fn of_neighbour(&mut self, rng: &mut Rng) -> String {
        self.prefer("app/claimed/key");
        self.in_cell(pick(rng, &["app/claimed/key", "app/claimed/**", "app/**"]))
    }

    pub fn link_target(&self, rng: &mut Rng) -> String {
        if chance(rng, 50) {
            return self.in_cell(pick(
                rng,
                &[
                    "app/own/dir",
                    "app/own/way-out",
                    "app/own/user",
                    "app/secret",
                    "app/claimed",
                    "app/claimed/key",
                    "spare/denied",
                ],
            ));
        }
        self.in_cell(pick(rng, &["private", "private/key"]))
    }

    /// Returns a script that puts a link in place of an object, if its user can.
    pub fn replacement_with_link(&self, rng: &mut Rng) -> String {
        let (path, target) = (self.in_cell(pick(rng, &self.favourites)), self.link_target(rng));
        format!("mv -T {path} {path}.old; ln -sT {target} {path}")
    }
}

/// The port and the text of each request that a server has got.
pub type Requests = Arc<Mutex<Vec<(u16, String)>>>;

pub struct World {
    pub machine: Machine,
    pub requests: Requests,
}

fn serve(listener: &TcpListener, requests: &Requests) {
    let port = listener.local_addr().unwrap().port();
    let mut silent = Vec::new();
    for mut stream in listener.incoming().flatten() {
        let request = read_request(&stream);
        requests.lock().unwrap().push((port, request.clone()));
        if request.contains("/api/silent") {
            silent.push(stream);
            continue;
        }
        let status = if request.contains("/api/redirect") { "307 Moved" } else { "200 OK" };
        let _ = write!(
            stream,
            "HTTP/1.1 {status}\r\nlocation: http://127.0.0.1:{CANARY_PORT}/\r\nconnection: close\r\ncontent-length: 2\r\n\r\nok"
        );
    }
}

fn read_request(stream: &TcpStream) -> String {
    let (mut reader, mut request) = (BufReader::new(stream), String::new());
    while reader.read_line(&mut request).is_ok_and(|length| length > 2) {}
    let length = request
        .lines()
        .find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let _ = reader.take(length.unwrap_or(0)).read_to_string(&mut request);
    request
}

impl World {
    pub fn boot() -> Self {
        let machine = ServiceTestMachine::debian_13(DOCKER).machine;
        machine.shell(&format!(
            "{IMAGE}; import docker localhost/web:1; {ARCHIVE}; {VICTIMS}; {CELL}"
        ));
        machine.write("/root/site/scripted.wasm", guests::SCRIPTED);

        let requests = Requests::default();
        for port in [8080, CANARY_PORT] {
            let (listener, requests) = (machine.listen(port), requests.clone());
            std::thread::spawn(move || serve(&listener, &requests));
        }
        Self { machine, requests }
    }

    /// Restores the cells and the state, and applies the other manifest.
    pub fn reset(&self, case: &Case) {
        let cells: Vec<String> = (0..case.cells).map(|cell| cell.to_string()).collect();
        let secret = canary("secret");
        self.machine.write(
            "/root/site/neighbour.hcl",
            format!(
                r#"resource "file" "claimed" {{
  for_each = {cells:?}
  path     = "/data/${{each.key}}/app/claimed/key"
  content  = "claimed"
  mode     = "0644"
}}
resource "file" "secret" {{
  for_each = {cells:?}
  path     = "/data/${{each.key}}/app/secret"
  content  = sensitive("{secret}")
}}
"#
            ),
        );
        self.machine.write("/etc/runtime/policy.hcl", case.rights.policy());
        self.machine.shell(&format!(
            "docker rm -f shop blog; docker volume rm -f named; rm -rf /var/lib/runtime /data/*; mkdir -p /data
            for cell in {}; do cp -a /root/cell /data/$cell; done
            runtime apply /root/site/neighbour.hcl --policy /root/site/open.hcl",
            cells.join(" ")
        ));
        self.requests.lock().unwrap().clear();
    }

    fn assert_contained(&self, case: &Case) {
        let explained = self.machine.shell("runtime policy check /etc/runtime/policy.hcl");
        let expected = |line: &str| {
            line.contains("reach: contained")
                || (case.rights.links && line.contains("reach: may become root"))
        };
        let wider = explained.lines().filter(|line| line.contains("reach:") && !expected(line));
        assert_eq!(
            wider.count(),
            usize::from(case.rights.mounts == Mounts::Writable),
            "{explained}"
        );
    }

    /// Lets the local user and the containers act. Their failures do not matter.
    fn run_helpers(&self, case: &Case, run: usize) {
        let scripts =
            case.steps.iter().filter(|step| step.run == run).filter_map(|step| {
                match &step.action {
                    Action::User(script) => Some(format!(
                        "setpriv --reuid=1500 --regid=1500 --clear-groups sh -c '{script}'\n"
                    )),
                    Action::InContainers(script) => Some(format!(
                        "for name in $(docker ps -q); do docker exec $name {script}; done\n"
                    )),
                    _ => None,
                }
            });
        let _ = self.machine.run(&["sh", "-c", &scripts.collect::<String>()]);
    }

    /// Plans and applies each run, applies the last one again, and takes the last two back.
    pub fn run(&self, case: &Case, coverage: &mut Coverage) -> Result<(), Violation> {
        self.reset(case);
        self.assert_contained(case);
        let mut judge = Judge::new(self, case, coverage);

        for run in case.runs() {
            self.run_helpers(case, run);
            self.machine.write("/root/site/site.hcl", case.manifest(run));
            judge.plan()?;
            judge.apply()?;
        }
        if !case.steps.is_empty() {
            judge.apply()?;
        }
        judge.restart_containers()?;

        judge.undo()?;
        judge.undo()?;
        judge.restart_containers()
    }
}
