//! `--on HOST`: several machines, reached by the real `ssh` and `sshd`. Nothing of this program is
//! installed on them, and root cannot log in.

#![allow(clippy::disallowed_methods, reason = "tests write files and run programs")]

use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use testkit::code_cache;
use testkit::machine::{Machine, Setup, ssh};
use testkit::markdown::blocks;

use super::fixture::resource;

const SITE: &str = r#"
variable "greeting" { default = "I am" }

resource "file" "role" {
  path    = "/srv/role"
  content = "${var.greeting} ${facts.hostname} near ${hosts["web1"].address}\n"
}

resource "group" "site" {
  name = "site"
}
"#;

const GUIDE: &str = include_str!("../../docs/start/guide.md");

pub(crate) struct Hosts {
    pub(crate) machines: Vec<(&'static str, Machine)>,
    directory: tempfile::TempDir,
    /// Value of `RUNTIME_SSH`.
    pub(crate) ssh: String,
}

impl Hosts {
    pub(super) fn new(names: &[&'static str]) -> Self {
        Self::with(names, Setup::enter)
    }

    /// Starts machines with `start`.
    pub(crate) fn with(names: &[&'static str], start: impl Fn(Setup) -> Machine) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        let (program, layer) = code_cache::stripped_program(env!("CARGO_BIN_EXE_runtime").as_ref());
        std::os::unix::fs::symlink(program, at("program")).unwrap();
        let start = |setup| start(code_cache::share_with(setup).with_layer(layer.clone()));
        let machines =
            Vec::from_iter(names.iter().copied().zip(ssh::hosts(directory.path(), names, start)));
        let ssh = format!("ssh -F {}", at("config").display());
        std::fs::write(at("site.hcl"), SITE).unwrap();
        let web = "host \"web1\" { labels = [\"web\"] }\nhost \"web2\" {\n  labels    = [\"web\"]\n  variables = { greeting = \"You are at\" }\n}\n";
        std::fs::write(at("hosts.hcl"), web).unwrap();
        Self { machines, directory, ssh }
    }

    pub(crate) fn path(&self, name: &str) -> std::path::PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        std::fs::write(self.path(name), text).unwrap();
    }

    /// Runs the words of a command line.
    pub(super) fn typed(&self, line: &str) -> (Option<i32>, String) {
        text_of(&mut self.query(&Vec::from_iter(line.split(' ')), &[]))
    }

    pub(super) fn command(&self, command: &str, hosts: &[&str]) -> Command {
        let mut runtime = self.query(&[command], hosts);
        runtime.arg(self.path("site.hcl"));
        runtime
    }

    pub(super) fn query(&self, arguments: &[&str], hosts: &[&str]) -> Command {
        let node = hosts.iter().flat_map(|host| ["--on", host]);
        let mut runtime = Command::new(env!("CARGO_BIN_EXE_runtime"));
        let has_hosts = !hosts.is_empty()
            || arguments.iter().any(|argument| ["--on", "--plan"].contains(argument));
        let program = format!("--set=programs={}", self.path("program").display());
        let program = (has_hosts && arguments[0] != "validate").then_some(program);
        let (command, rest) = arguments.split_at(if arguments[0] == "module" { 2 } else { 1 });
        runtime.args(command).args(program).args(node).args(rest);
        runtime.env("RUNTIME_SSH", &self.ssh);
        runtime
            .env("RUNTIME_CACHE_DIR", code_cache::directory())
            .current_dir(self.directory.path());
        runtime
    }

    /// Creates the program `recording-ssh`. Returns a function that tells if that has sent a text
    /// to a host.
    pub(super) fn record_input(&self) -> impl Fn(&str, &str) -> bool {
        let directory = self.directory.path().display();
        let script = format!(
            "#!/bin/bash\nlog={directory}/sent-${{@: -2:1}}\necho \"$@\" >> $log\nexec ssh -F {directory}/config \"$@\" < <(tee -a $log)\n"
        );
        std::fs::write(self.path("recording-ssh"), script).unwrap();
        assert!(
            Command::new("chmod")
                .arg("+x")
                .arg(self.path("recording-ssh"))
                .status()
                .unwrap()
                .success()
        );
        |host, text| {
            let sent = std::fs::read(self.path(&format!("sent-{host}"))).unwrap();
            let mut plain = sent.clone();
            for start in (0..sent.len()).filter(|start| sent[*start..].starts_with(b"\x1f\x8b\x08"))
            {
                let _ = flate2::read::GzDecoder::new(&sent[start..]).read_to_end(&mut plain);
            }
            String::from_utf8_lossy(&plain).contains(text)
        }
    }

    pub(super) fn run(&self, command: &str, hosts: &[&str]) -> (Option<i32>, String) {
        text_of(&mut self.command(command, hosts))
    }
}

/// Returns the exit code, and both outputs without the progress that a slow run prints.
pub(super) fn text_of(command: &mut Command) -> (Option<i32>, String) {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let text = String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned();
    (
        status.code(),
        text.split_inclusive('\n').filter(|line| !line.contains(" hosts done")).collect(),
    )
}

#[test]
fn hosts_are_configured_over_ssh() {
    let names = ["web1", "web2", "db1"];
    let hosts = Hosts::new(&names);
    let (code, plan) = hosts.run("plan", &names);
    assert!(code == Some(0) && plan.contains("3 hosts: 3 with changes"), "{plan}");
    assert!(hosts.machines.iter().all(|(_, machine)| !machine.has("/srv/role")), "{plan}");
    let (code, applied) = hosts.run("apply", &["web", "db1"]);
    assert_eq!(code, Some(0), "{applied}");
    for (name, machine) in &hosts.machines {
        let greeting = if *name == "web2" { "You are at" } else { "I am" };
        assert_eq!(
            machine.read("/srv/role"),
            format!("{greeting} {name} near web1\n"),
            "{applied}"
        );
        assert!(!Path::new(&machine.path("/usr/bin/runtime")).exists());
    }
    let (code, again) = hosts.run("apply", &names);
    assert!(
        code == Some(0)
            && again.starts_with(
                "web1, web2, db1: apply: no changes, 2 unchanged\n3 hosts: 3 unchanged\n"
            ),
        "{again}"
    );

    let ask = |arguments, names| {
        String::from_utf8(hosts.query(arguments, names).output().unwrap().stdout).unwrap()
    };
    assert_eq!(ask(&["facts", "hostname"], &["db1"]), "db1\n");
    let why = ask(&["why", "/srv/role"], &["web1", "web2"]);
    assert!(why.starts_with("web1:\n  path") && why.contains("web2:\n  path"), "{why}");

    assert!(ask(&["export", "group:site"], &["db1"]).starts_with("resource \"group\" \"site\" {"));
    assert!(
        ask(&["disown", "site", "group:site", "--dry-run"], &["db1"])
            .contains("1 claim of `site` would be given up")
    );
    assert!(ask(&["recover"], &["db1"]).contains("recover: 0 recovered"));

    let (code, lost) = hosts.run("apply", &["web1", "nowhere.invalid", "web2"]);
    assert!(code == Some(1) && lost.contains("cannot connect") && lost.contains("web1"), "{lost}");
    let (code, plan) = hosts.run("plan", &["nowhere.invalid", "web1", "web2"]);
    assert!(code == Some(1) && plan.contains("3 hosts: 1 unreachable, 2 unchanged"), "{plan}");
    std::fs::write(
        hosts.path("site.hcl"),
        "resource \"file\" \"a\" {\n  path = facts.hostname\n}\n",
    )
    .unwrap();
    let (code, invalid) = hosts.run("plan", &["web1"]);
    assert!(code == Some(65) && invalid.contains("path"), "{invalid}");
}

#[test]
fn guide_configures_three_machines() {
    let (_, section) = GUIDE.split_once("## From one machine to three").unwrap();
    let names = ["web1", "web2", "docs1"];
    let hosts = Hosts::with(&names, Setup::boot);
    std::fs::write(hosts.path("site.hcl"), include_str!("../../docs/examples/sites/site.hcl"))
        .unwrap();
    for block in blocks(section.split("\n## ").next().unwrap()) {
        if let Some(name) = block.info.strip_prefix("hcl file=") {
            std::fs::write(hosts.path(name), block.lines.join("\n")).unwrap();
        }
        for line in block.lines.iter().filter_map(|line| line.strip_prefix("$ runtime ")) {
            let arguments: Vec<&str> = line.split_whitespace().collect();
            let Output { status, stdout, stderr } = hosts.query(&arguments, &[]).output().unwrap();
            assert!(
                status.success(),
                "{line}\n{}{}",
                String::from_utf8_lossy(&stdout),
                String::from_utf8_lossy(&stderr)
            );
        }
    }
    let page = |machine: &Machine, host: &str| {
        machine.shell(&format!("curl -s -H 'Host: {host}' http://localhost/"))
    };
    let [web1, web2, docs1] = [0, 1, 2].map(|index: usize| &hosts.machines[index].1);
    assert_eq!(page(web1, "www.example.org"), "Welcome\n");
    assert_eq!(page(web2, "new.example.org"), "Soon\n");
    assert_eq!(page(docs1, "docs.example.org"), "Manuals\n");
    let (code, again) = hosts.run("apply", &names);
    assert!(code == Some(0) && again.contains("3 hosts: 3 unchanged\n"), "{again}");
}

#[test]
fn sudo_can_need_password() {
    let hosts = Hosts::new(&["web1", "web2"]);
    hosts.machines[0].1.shell(
        "echo admin:correct-horse | chpasswd; echo 'admin ALL=(root) ALL' > /etc/sudoers.d/admin",
    );
    let (code, output) = hosts.run("apply", &["web1"]);
    assert!(code == Some(1) && output.contains("--ask-sudo-password"), "{output}");
    let mut apply = hosts.command("apply", &["web1", "web2"]);
    let sent = hosts.record_input();
    apply.env("RUNTIME_SSH", hosts.path("recording-ssh"));
    apply.arg("--ask-sudo-password");
    let words: Vec<String> =
        std::iter::once(apply.get_program()).chain(apply.get_args()).map(ssh::quoted).collect();
    // `script` is the terminal that asks.
    let mut script = Command::new("script");
    script
        .args(["--quiet", "--return", "--command", &words.join(" "), "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    script.envs(apply.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let mut script = script.spawn().unwrap();
    script.stdin.as_mut().unwrap().write_all(b"correct-horse\n").unwrap();
    let Output { status, stdout, .. } = script.wait_with_output().unwrap();
    assert!(status.success(), "{}", String::from_utf8_lossy(&stdout));
    assert_eq!(hosts.machines[0].1.read("/srv/role"), "I am web1 near web1\n");
    assert!(
        sent("web1", "correct-horse") && !sent("web2", "correct-horse"),
        "only a host that asks gets the password"
    );
}

#[test]
fn host_records_match_schema() {
    let hosts = Hosts::new(&["web1"]);
    let schema =
        serde_json::from_str(include_str!("../../docs/formats/records.schema.json")).unwrap();
    let (mut compiler, mut schemas) = (boon::Compiler::new(), boon::Schemas::new());
    compiler.add_resource("records.json", schema).unwrap();
    let index = compiler.compile("records.json", &mut schemas).unwrap();
    let mut plan = hosts.command("plan", &["web1", "nowhere.invalid"]);
    let mut history = hosts.query(&["history"], &["web1", "nowhere.invalid"]);
    let records = [&mut plan, &mut history]
        .map(|run| String::from_utf8(run.arg("--json").output().unwrap().stdout).unwrap());
    assert!(records.iter().all(|records| records.lines().count() == 3), "{records:?}");
    for line in records.iter().flat_map(|records| records.lines()) {
        let record: serde_json::Value = serde_json::from_str(line).unwrap();
        schemas.validate(&record, index).unwrap_or_else(|error| panic!("{error:#}\n{line}"));
    }
}

#[test]
fn failed_first_host_stops_others() {
    let hosts = Hosts::new(&["web1", "web2"]);
    hosts.machines[0].1.shell("mkdir -p /srv/role/full");
    let (code, stopped) = hosts.run("apply", &["web1", "web2"]);
    assert!(
        code == Some(1) && stopped.contains("web2: not run, because another host failed"),
        "{stopped}"
    );
    assert!(!hosts.machines[1].1.has("/srv/role"));
}

#[test]
fn groups_change_in_their_order() {
    let hosts = Hosts::new(&["web1", "db1"]);
    let inventory = "group \"web\" { after = [\"db\"] }\nhost \"web1\" { labels = [\"web\"] }\nhost \"db1\" { labels = [\"db\"] }\n";
    hosts.write("hosts.hcl", inventory);
    let [(_, web), (_, db)] = &hosts.machines[..] else { unreachable!() };

    db.shell("mkdir /srv/role");
    let (code, failed) = hosts.run("apply", &["all"]);
    assert!(code == Some(1) && failed.contains("it comes after db1"), "{failed}");
    assert!(!web.has("/srv/role"));

    db.shell("rmdir /srv/role");
    let (code, applied) = hosts.run("apply", &["all"]);
    assert_eq!(code, Some(0), "{applied}");
    let changed =
        |path: &str| [web, db].map(|machine| machine.shell(&format!("date -r {path} +%s%N")));
    assert!(changed("/srv/role").is_sorted_by(|web, db| web > db));

    let (code, undone) = hosts.typed("undo --yes --on all");
    assert_eq!(code, Some(0), "{undone}");
    assert!(changed("/srv").is_sorted());
}

#[test]
fn secret_that_several_hosts_generate_warns_once() {
    let hosts = Hosts::new(&["web1", "web2"]);
    hosts.write(
        "site.hcl",
        resource("file", "a", r#"path = "/srv/a"; content = generated_secret("a")"#),
    );
    for is_first in [true, false] {
        let (code, applied) = hosts.run("apply", &["web"]);
        assert!(
            code == Some(0) && applied.contains("so the values differ") == is_first,
            "{applied}"
        );
    }
}

#[test]
fn broken_change_reaches_one_host_of_a_mixed_estate() {
    let hosts = Hosts::new(&["lb1", "web1", "web2"]);
    let known = r#"
group "web" { variables = { txet = "broken", text = "broken" } }
host "lb1" { variables = { txet = "mine" } }
host "down" {
  address = "nowhere.invalid"
  labels  = ["web"]
}
host "web1" { labels = ["web"] }
host "web2" { labels = ["web"] }
"#;
    let site = r#"
variable "text" { default = "" }
resource "file" "site" {
  path    = "/srv/site"
  content = var.text
  meta {
    control { if = contains(host.labels, "web") }
    health { command = ["/bin/grep", "-qv", "broken", "/srv/site"] }
  }
}
"#;
    std::fs::write(hosts.path("hosts.hcl"), known).unwrap();
    std::fs::write(hosts.path("site.hcl"), site).unwrap();
    let mut apply = hosts.command("apply", &["all"]);
    let output = apply.args(["--undo-on-failure", "--set=max_failed=9"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        text.ends_with("4 hosts: 1 failed, 1 unreachable, 1 not run, 1 unchanged\n"),
        "{output:?}"
    );
    assert!(
        text.contains("web2: not run") && text.matches("no variable `txet`").count() == 1,
        "{text}"
    );
    assert!(hosts.machines.iter().all(|(_, machine)| !machine.has("/srv/site")), "{text}");

    std::fs::write(hosts.path("hosts.hcl"), known.replace("broken", "mended")).unwrap();
    let (code, text) = hosts.run("apply", &["all,!lb*"]);
    assert!(code == Some(1) && text.contains("3 hosts: 1 unreachable, 2 with changes"), "{text}");
    assert_eq!(hosts.machines[2].1.read("/srv/site"), "mended");
}

#[test]
fn host_that_locks_the_controller_out_undoes_the_run() {
    let hosts = Hosts::with(&["web1"], Setup::boot);
    let machine = &hosts.machines[0].1;
    let apply = |content: &str| {
        let site = format!(
            "resource \"file\" \"a\" {{\n  path = \"/etc/ssh/sshd_config.d/a.conf\"\n  content = \"{content}\\n\"\n}}\n"
        );
        std::fs::write(hosts.path("site.hcl"), site).unwrap();
        let output = hosts.command("apply", &["web1"]).arg("--confirm=5s").output().unwrap();
        machine.shell("while systemctl is-active -q runtime-confirm; do sleep 0.2; done");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let (code, output) = apply("AllowUsers admin");
    assert!(code == Some(0) && !output.contains("runtime confirm"), "{output}");
    let (code, output) = apply("AllowUsers nobody");
    assert!(code == Some(1) && output.contains("has rolled it back"), "{output}");
    assert_eq!(machine.read("/etc/ssh/sshd_config.d/a.conf"), "AllowUsers admin\n");
    assert!(
        hosts.query(&["undo"], &["web1"]).status().unwrap().success()
            && !machine.has("/etc/ssh/sshd_config.d/a.conf")
    );
}

#[test]
fn firewall_that_locks_the_controller_out_is_undone() {
    let hosts = Hosts::with(&["web1"], |setup| setup.with_packages("nftables").boot());
    let machine = &hosts.machines[0].1;
    machine.shell("ip link set lo up; systemctl restart ssh");
    // From now on, each login passes the firewall of the machine.
    let relay = machine.command(&[
        "bash",
        "-c",
        "timeout 2 bash -c ': < /dev/tcp/127.0.0.1/22' && exec 3<> /dev/tcp/127.0.0.1/22 && { cat <&0 >&3 & cat <&3; }",
    ]);
    let words: Vec<String> =
        std::iter::once(relay.get_program()).chain(relay.get_args()).map(ssh::quoted).collect();
    std::fs::write(hosts.path("web1"), format!("exec {}\n", words.join(" "))).unwrap();
    let apply = |port: u16, options: &[&str]| {
        let rules = format!(
            "chain input {{\\ntype filter hook input priority 0\\ntcp dport {port} tcp flags == syn drop\\n}}"
        );
        let site =
            format!("resource \"firewall\" \"a\" {{\n  name = \"a\"\n  rules = \"{rules}\"\n}}\n");
        std::fs::write(hosts.path("site.hcl"), site).unwrap();
        let output = hosts.command("apply", &["web1"]).args(options).output().unwrap();
        machine.shell("while systemctl is-active -q runtime-confirm; do sleep 0.2; done");
        let in_force =
            machine.shell("nft list ruleset | cat - /etc/nftables.d/a.nft | grep -c 'dport 23'");
        assert_eq!(in_force, "2\n", "{}", String::from_utf8_lossy(&output.stdout));
        output.status.code()
    };
    assert_eq!(apply(23, &[]), Some(0));
    assert_eq!(apply(22, &[]), Some(1));
}

#[test]
fn confirmation_uses_login_that_run_has_set_up() {
    let mut hosts = Hosts::with(&["web1"], Setup::boot);
    let switch = Machine::enter(testkit::machine::System::Debian);
    hosts.ssh = ssh::connect(&hosts.path(""), &switch, &[("web1", &hosts.machines[0].1)]);
    let key = std::fs::read_to_string(hosts.path("key.pub")).unwrap();
    let site = [
        resource("user", "ann", r#"name = "ann""#),
        resource("ssh_key", "ann", &format!(r#"user = user.ann.name; keys = ["{}"]"#, key.trim())),
        resource(
            "file",
            "sudo",
            r#"path = "/etc/sudoers.d/ann"; mode = "0440"; content = "ann ALL=(root) NOPASSWD: ALL\n""#,
        ),
        resource(
            "file",
            "sshd",
            r#"path = "/etc/ssh/sshd_config.d/a.conf"; content = "Port 2222\nAllowUsers ann\n""#,
        ),
        resource("service", "ssh", r#"name = "ssh"; meta {; subscribe = [file.sshd]; }"#),
    ];
    // Removing the only key is rolled back, and the report says which access has returned.
    hosts.write(
        "site.hcl",
        resource("file", "keys", r#"path = "/home/admin/.ssh/authorized_keys"; content = """#),
    );
    let (code, output) = hosts.typed("apply site.hcl --on web1 --confirm 5s");
    assert!(
        code == Some(1) && output.contains("exactly its earlier keys log in again"),
        "{output}"
    );
    hosts.write("site.hcl", site.concat());
    let (code, output) = hosts.typed("apply site.hcl --on web1");
    assert!(code == Some(0) && output.contains("a login as `ann` on port 2222"), "{output}");
}
