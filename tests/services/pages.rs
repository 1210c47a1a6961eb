//! Follows the tutorial and the pages about jobs as a reader would, against real servers.
//!
//! The word after a fence says what a block is. `file=NAME` is a whole file. `edit=NAME` has blocks that replace those
//! with the same first line, or are added. `example` is only validated. `console` has commands with their output,
//! in which `…` stands for any text.

#![allow(clippy::disallowed_methods, reason = "tests write files and run programs")]

use std::path::PathBuf;
use std::process::Command;

use testkit::machine::{Machine, Setup, System, repositories, ssh};
use testkit::markdown::blocks;

use crate::services::acme::PEBBLE;
use crate::services::fixture::ServiceTestMachine;
use crate::services::hosts::{Hosts, text_of};

/// What only works on the internet, and its stand-in.
const STAND_INS: [(&str, &str); 2] = [
    ("email = \"ada@example.org\"", "acme_server = \"https://acme.test:14000/dir\""),
    ("registry.example.org", "localhost:5000"),
];

/// Stands in for ntfy. `roles/receiver.sh` starts it on the server.
const ALERT_RECEIVER: &str = "http://127.0.0.1:8099";

/// A shell of the reader.
struct Reader {
    directory: PathBuf,
    /// Functions and variables that each command gets.
    prelude: String,
    /// Texts of the files on a page, each with what the test has instead.
    stand_ins: Vec<(&'static str, &'static str)>,
    /// Commands that have not done what their page shows.
    mismatches: Vec<String>,
}

impl Drop for Reader {
    fn drop(&mut self) {
        assert!(self.mismatches.is_empty() || std::thread::panicking(), "{:#?}", self.mismatches);
    }
}

impl Reader {
    fn new(hosts: &Hosts) -> Self {
        let (directory, program) = (hosts.path("project"), hosts.path("program"));
        std::fs::create_dir(&directory).unwrap();
        let (ssh, home) = (&hosts.ssh, hosts.path(""));
        let prelude = format!(
            "exec 2>&1 < /dev/null; export HOME={} RUNTIME_SSH='{ssh}' RUNTIME_CACHE_DIR={}
            runtime() {{ {} --set programs={} \"$@\"; }}
            ssh() {{ command {ssh} \"$@\"; }}\n",
            home.display(),
            testkit::code_cache::directory().display(),
            env!("CARGO_BIN_EXE_runtime"),
            program.display()
        );
        Self { directory, prelude, stand_ins: STAND_INS.into(), mismatches: Vec::new() }
    }

    fn follow(&mut self, page: &str) {
        let path = format!("{}/../docs/{page}.md", env!("CARGO_MANIFEST_DIR"));
        for block in blocks(&std::fs::read_to_string(path).unwrap()) {
            let text = block.lines.join("\n") + "\n";
            let source = self
                .stand_ins
                .iter()
                .fold(text.clone(), |text, (real, local)| text.replace(real, local));
            match block
                .info
                .split_once(' ')
                .map_or(block.info, |(_, action)| action)
                .split_once('=')
            {
                Some(("file", name)) => self.write(name, &source),
                Some(("edit", name)) => self.edit(name, &source),
                _ if block.info == "hcl example" => {
                    self.write("../example.hcl", &source);
                    self.type_command(page, "runtime validate ../example.hcl\n");
                }
                _ => {
                    assert_eq!(block.info, "console", "{page} has a block that no test runs");
                    let commands = format!("\n{text}");
                    commands.split("\n$ ").skip(1).for_each(|entry| self.type_command(page, entry));
                }
            }
        }
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.directory.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn edit(&self, name: &str, text: &str) {
        let old = std::fs::read_to_string(self.directory.join(name)).unwrap();
        let mut paragraphs = Vec::from_iter(old.trim_end().split("\n\n"));
        for new in text.trim_end().split("\n\n") {
            match paragraphs.iter_mut().find(|old| old.lines().next() == new.lines().next()) {
                Some(old) => *old = new,
                None => paragraphs.push(new),
            }
        }
        self.write(name, &(paragraphs.join("\n\n") + "\n"));
    }

    /// Runs the first line of `entry`, whose output must match the other lines.
    fn type_command(&mut self, page: &str, entry: &str) {
        let (command, shown) = entry.split_once('\n').unwrap_or((entry, ""));
        if let Some(name) = command.strip_prefix("cd ") {
            return self.directory.push(name);
        } else if command.starts_with("export ") {
            return self.prelude += &format!("{command}\n");
        }
        let script = self.prelude.clone() + &command.replace("https://ntfy.sh", ALERT_RECEIVER);
        let (code, output) =
            text_of(Command::new("bash").args(["-c", &script]).current_dir(&self.directory));
        println!("{page}: $ {command}\n{output}");
        let pattern =
            regex::escape(shown.trim_end()).replace("\n…\n", "\n(.*\n)?").replace("\n…", "…");
        let pattern = format!("(?s)^{}$", pattern.replace("…\n", "…").replace('…', ".*"));
        let is_shown = shown.trim().is_empty()
            || regex::Regex::new(&pattern).unwrap().is_match(&output.trim_end().replace('\r', ""));
        let shows_failure =
            ["1 failed", "denied", "refused"].iter().any(|word| shown.contains(word));
        if !is_shown || (code != Some(0) && !shows_failure) {
            self.mismatches.push(format!("{page}: `{command}` has exited with {code:?}"));
        }
    }
}

/// Starts a server with a registry. The reader reaches it from another network.
fn new_server() -> (Hosts, ServiceTestMachine) {
    let start =
        |setup: Setup| setup.on(System::Debian13).with_packages("pebble docker-registry").boot();
    let mut hosts = Hosts::with(&["web1"], start);
    let node = ServiceTestMachine::with_neighbour(hosts.machines.remove(0).1);
    node.machine.shell("echo 127.0.0.1 localhost > /etc/hosts");
    node.machine.shell(include_str!("roles/registry.sh"));
    hosts.ssh =
        format!("{} {} -o ProxyCommand=none -o HostName=10.0.0.2", outside(&node), hosts.ssh);
    (hosts, node)
}

fn outside(node: &ServiceTestMachine) -> String {
    format!("nsenter --net={}", node.machine.path("/run/netns/outside").display())
}

/// Prints each file with its owner and its digest, and each row of the shop as the shop's login reads it.
const DATA: &str =
    "find /srv/www -printf '%p %u %g %m %n %l\\n' -type f -exec sha256sum {} + | sort
    PGPASSWORD=battery-staple nsenter -n -t $(docker inspect -f '{{.State.Pid}}' shop) \
        psql -h 172.17.0.1 -U shop -c '\\dt' -c 'table orders'";

#[test]
fn tutorial_and_jobs_work_as_written() {
    let (hosts, node) = new_server();
    node.machine.shell(
        &PEBBLE.replace("www.test shop.test", "example.org www.example.org shop.example.org"),
    );
    node.machine.shell(include_str!("roles/vault.sh"));
    // A message about a rollback that nobody takes makes `status` warn.
    node.machine.shell(include_str!("roles/receiver.sh"));
    hosts.write("root.pem", node.machine.read("/root/root.pem"));
    hosts.write("backup.key", node.machine.read("/var/vault/client"));
    let mut reader = Reader::new(&hosts);
    // An example is validated without the facts of a server, from which the role takes its version.
    reader.stand_ins.push(("databases = { wiki", "version = 17\ndatabases = { wiki"));
    // nginx takes a moment to stop its old workers.
    reader.prelude += &format!("outside='{}'; ssh-keyscan() {{ $outside ssh-keyscan 10.0.0.1; }}
        curl() {{ sleep 1; $outside curl -sS --noproxy '*' --retry 3 --retry-all-errors --connect-to ::10.0.0.2: --cacert ~/root.pem \"$@\"; }}\n", outside(&node));
    reader.follow("start/tutorial");
    let key = std::fs::read_to_string(hosts.path("key.pub")).unwrap();
    ["ada.pub", "bob.pub"].iter().for_each(|name| reader.write(name, &key));
    // A new server would give the number of this account to Ada.
    node.machine.shell("useradd abe");
    for page in
        ["people", "web-application", "secrets", "updates", "bad-change", "ci", "troubleshooting"]
    {
        reader.follow(&format!("jobs/{page}"));
    }

    node.machine.shell("cd /srv/www; for name in abe ada bob www-data; do echo $name > $name; chown $name: $name; done; ln ada hard; ln -s bob soft
        runuser -u postgres -- psql shop -c 'set role shop; create table orders as select id, random() from generate_series(1, 1000) id'
        systemctl start restic-backup");
    let data = node.machine.shell(DATA);
    // The new server has no certificate authority, as before a change of the DNS.
    let (new_hosts, new_node) = new_server();
    new_node.machine.copy_in(&node.machine.path("/var/vault"), "/var");
    drop(node);
    new_node.machine.shell(include_str!("roles/vault.sh"));
    reader.prelude +=
        &format!("outside='{}'; RUNTIME_SSH='{}'\n", outside(&new_node), new_hosts.ssh);
    reader.follow("jobs/rebuild");
    assert_eq!(new_node.machine.shell(DATA), data);
}

#[test]
fn rolling_deploy_works_as_written() {
    let mut hosts = Hosts::with(&["lb1", "web1", "web2"], Setup::boot);
    let switch = Machine::enter(System::Debian);
    let machines = Vec::from_iter(hosts.machines.iter().map(|(name, machine)| (*name, machine)));
    hosts.ssh = ssh::connect(&hosts.path(""), &switch, &machines);
    Reader::new(&hosts).follow("jobs/rolling-deploy");
}

/// Sends 20 requests a second from the first answer on, and notes each answer or error.
const VISITORS: &str = "import threading, time, urllib.request
log, has_answered = open('/root/answers', 'ab', 0), False
def visit():
    global has_answered
    request = urllib.request.Request('http://10.0.0.5/', headers={'Host': 'shop.example.org'})
    try: answer = urllib.request.urlopen(request, timeout=30).read()
    except Exception as error: answer = f'{time.ctime()} {error}\\n'.encode()
    has_answered |= answer.startswith(b'version')
    if has_answered: log.write(answer)
while True:
    threading.Thread(target=visit).start(); time.sleep(0.05)";

/// Notes the text of each message.
const RECEIVER: &str = "from http.server import *
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers['Content-Length'])).decode(), file=open('/root/received', 'a'), flush=True)
        self.send_response(200); self.end_headers()
HTTPServer(('', 80), Handler).serve_forever()";

#[test]
#[ignore = "installs five servers: `cargo xtask prerelease slow`"]
fn three_servers_lose_no_request_and_report_each_fault_once() {
    let start = |setup: Setup| {
        let packages = "docker-registry postgresql-client python3";
        setup.on(System::Debian13).with_packages(packages).with_reboots().boot()
    };
    let mut hosts = Hosts::with(&["proxy1", "app1", "app2", "db1", "staging1"], start);
    let switch = Setup::new(System::Debian13).with_packages("python3").boot();
    let machines: Vec<_> = hosts.machines.iter().map(|(name, machine)| (*name, machine)).collect();
    hosts.ssh = ssh::connect(&hosts.path(""), &switch, &machines);
    for (name, machine) in &machines {
        repositories::offer_servers(machine);
        machine.shell(&format!(
            "echo 127.0.0.1 localhost {name} > /etc/hosts; echo nameserver 127.0.0.53 > /etc/resolv.conf"
        ));
    }
    let [_, (_, app1), (_, app2), (_, db1), (_, staging1)] = machines[..] else { unreachable!() };
    for machine in [app1, app2, staging1] {
        machine.shell(include_str!("roles/shop_image.sh"));
    }
    switch.write("/root/visitors.py", VISITORS);
    switch.write("/root/receiver.py", RECEIVER);
    switch.shell("touch /root/received; for name in visitors receiver; do systemd-run -u $name python3 /root/$name.py; done");

    let mut reader = Reader::new(&hosts);
    reader.stand_ins.extend([
        ("{ upstreams", "{ https = false, upstreams"),
        ("https://ntfy.sh", "http://10.0.0.1"),
    ]);
    reader.prelude += &format!(
        "curl() {{ nsenter --net={} curl -sS --noproxy '*' --connect-to ::10.0.0.5: \"${{1/https/http}}\"; }}\n",
        switch.network()
    );
    reader.follow("jobs/three-servers");
    let mut run = |command: &str| reader.type_command("three-servers", &format!("{command}\n"));

    // Each deploy has run its migration once on each server, and never on both at once.
    let steps = "runuser -u postgres -- psql shop -Atc 'select version || step from steps order by at' | xargs";
    assert_eq!(db1.shell(steps), ["1begin 1end"; 2].join(" ") + &" 2begin 2end".repeat(4) + "\n");

    // An undo would give the applications the old password, and leave the new one in the database.
    run(
        "sed -i s/battery-staple/new/ group_vars/production/secrets.yaml; runtime apply --on production --yes",
    );
    run(
        "runtime undo --on 'production,!proxy1' --yes 2>&1 | grep 'db1 cannot be undone completely'",
    );

    let _ = app1.run(&["systemctl", "reboot"]);
    run("sleep 10; until ssh -q app1 curl -sf 127.0.0.1:8080; do sleep 2; done");
    for round in 0..7 {
        run(&format!("runtime apply --on production --yes --var version={}", 1 + round % 2));
    }
    let failed = "systemctl stop visitors; grep -v '^version [12]$' /root/answers || test $(wc -l < /root/answers) -gt 1000";
    assert_eq!(switch.shell(failed), "");
    assert_eq!(switch.read("/root/received"), "");

    for (machine, fault, repair) in [
        (app2, "docker stop shop", "docker start shop"),
        (db1, "systemctl stop postgresql", "systemctl start postgresql"),
        (db1, "mount -t tmpfs -o size=1m none /mnt; head -c 1m /dev/zero > /mnt/a", "rm /mnt/a"),
    ] {
        for (command, text) in [(fault, "has a problem"), (repair, "works again")] {
            switch.shell(": > /root/received");
            machine.shell(&format!(
                "{command}; sleep 10; systemctl reset-failed alerts-watch; for round in 1 2 3 4 5; do systemctl start alerts-watch; done"
            ));
            let received = switch.read("/root/received");
            assert!(
                received.lines().count() == 1 && received.contains(text),
                "{command}: {received}"
            );
        }
    }

    // A server leaves in the order of the page.
    switch.shell("rm /root/answers; systemd-run -u visitors python3 /root/visitors.py");
    run("sed -i '/^host .app2/,/^}/d' hosts.hcl; runtime apply --on 'proxy&production' --yes");
    run("runtime apply --on production --yes --var version=1");
    app2.shell("docker rm -f shop; sleep 3");
    assert_eq!(switch.shell(&failed.replace("1000", "100")), "");
}

#[test]
fn move_from_ansible_ends_with_empty_plan() {
    let hosts = Hosts::with(&["web1"], |setup| setup.with_packages("python3-apt").boot());
    let mut reader = Reader::new(&hosts);
    reader.prelude += &format!(
        "export LC_ALL=C.UTF-8 ANSIBLE_SSH_ARGS='-F {}'\n",
        hosts.path("config").display()
    );
    reader.follow("start/from-ansible");
}
