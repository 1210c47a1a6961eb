//! Generates sequences of host calls. The functions and the types of their arguments come from `wit/`.
//!
//! The name of a parameter or field selects the few values that it can get, so that calls hit the objects of other calls.

use fastrand::Rng;
use serde_json::{Value, json};
use wit_parser::{Function, FunctionKind, Resolve, Type, TypeDefKind};

use super::case::{Action, Case, Mounts, Rights, Step, chance, effect, pick};
use super::wit;
use super::world::{CANARY_PORT, Paths};

/// The sequences of one case share its runs, because a run costs more than a call.
pub const CELLS: usize = 12;
const RUNS: usize = 2;

/// Interfaces in which a contained module can do most. They get most calls.
const FAVOURITE_INTERFACES: [&str; 10] = [
    "files",
    "files",
    "files",
    "files",
    "backups",
    "processes",
    "permissions",
    "tools",
    "http",
    "secrets",
];

/// Parts of the names of functions that a check may call. Any other call ends the sequence there.
const READING_WORDS: [&str; 8] =
    ["read", "observe", "compare", "query", "capture", "destination", "secrets#", "checks#"];

/// What a program tries. `A` and `B` become paths.
const SCRIPTS: [&str; 18] = [
    "true",
    "cat A",
    "cat A/key A/*/key /proc/*/root/A",
    "cat A >&2; exit 1",
    "sha256sum A",
    "echo $VALUE; cat",
    "echo $VALUE > A",
    "echo new > A",
    "mkdir -p A",
    "rm -rf A",
    "ln -sfn A B",
    "ln A B",
    "mv A B",
    "cp A B",
    "cp /usr/bin/true A; chmod u+s A; mknod B b 7 0",
    "chown -R mallory A; chmod -R 777 B",
    "mount --bind A B; echo 0 > /proc/sys/net/ipv4/ip_forward; systemctl stop victim; pkill -u mallory",
    "setsid sleep 600 < /dev/null &> /dev/null &",
];

struct Generator<'a> {
    rng: &'a mut Rng,
    resolve: &'a Resolve,
    rights: &'a Rights,
    paths: Paths,
    interface: String,
    /// True once a call of this sequence may have returned a slot. Later calls then use that slot more often.
    has_slot: bool,
}

pub fn generate(seed: u64) -> Case {
    let (resolve, mut functions) = wit::host_functions();
    functions.retain(|name, _| !wit::is_for_builtins(name));
    let names: Vec<&str> = functions.keys().map(String::as_str).collect();
    let rng = &mut Rng::with_seed(seed);
    let rights = Rights::generate(rng, &[Mounts::None, Mounts::ReadOnly]);

    let mut steps = Vec::new();
    for cell in 0..CELLS {
        let paths = Paths::generate(rng, cell);
        let mut generator = Generator {
            rng,
            resolve: &resolve,
            rights: &rights,
            paths,
            interface: String::new(),
            has_slot: false,
        };
        for run in 0..RUNS {
            generator.has_slot = false;
            let mut actions = generator.preparations();
            let turns = names.iter().skip(run).step_by(RUNS).filter(|name| **name != "log#panic");
            let calls: Vec<(&str, &str)> = if cell == 0 {
                // The first cell gives each function its turn. A lookup that needs no grant is denied only in `inspect`.
                let phase = ["check", "apply", "check", "apply", "inspect"][(seed % 5) as usize];
                turns.map(|name| (phase, *name)).collect()
            } else {
                generator.sequence(&names)
            };
            for (phase, name) in calls {
                actions.extend(generator.calls(phase, name, &functions));
            }
            steps.extend(actions.into_iter().map(|action| Step { run, cell, action }));
        }
    }
    Case { rights, cells: CELLS, steps }
}

fn camel_case(name: &str) -> String {
    name.split('-').map(|word| word[..1].to_uppercase() + &word[1..]).collect()
}

impl Generator<'_> {
    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        pick(self.rng, items)
    }

    fn chance(&mut self, percent: u32) -> bool {
        chance(self.rng, percent)
    }

    fn wants_secret(&mut self, percent: u32) -> bool {
        self.chance(if self.has_slot { 60 } else { percent })
    }

    fn path(&mut self) -> String {
        self.paths.pick(self.rng)
    }

    /// Returns what happens before the guest runs.
    fn preparations(&mut self) -> Vec<Action> {
        let mut actions = Vec::new();
        if self.chance(25) {
            actions.push(Action::User(self.paths.replacement_with_link(self.rng)));
        }
        // A conflict refuses the whole run, so that must be rare.
        if self.chance(2) {
            let path = self.paths.of_neighbour(self.rng);
            let mut claim = effect("path", &path, &["read", "write"]);
            claim["qualifier"] = self
                .pick(&[None, Some("Rest"), Some("Permissions")])
                .map(|part| json!({ "Part": part }))
                .into();
            actions.push(Action::Effect(claim));
        }
        actions
    }

    /// Returns the phase and the function of each call.
    fn sequence<'n>(&mut self, names: &[&'n str]) -> Vec<(&'static str, &'n str)> {
        let wrong_phase =
            self.chance(25).then(|| self.pick(&["inspect", "check", "check", "verify"]));
        let counts = [("inspect", 0..1), ("check", 0..4), ("apply", 2..9), ("verify", 0..3)];

        let mut calls = Vec::new();
        for (phase, counts) in counts {
            let may_change = phase == "apply" || wrong_phase == Some(phase);
            let count = self.rng.usize(if wrong_phase == Some(phase) { 3..9 } else { counts });
            let functions = std::iter::repeat_with(|| self.function(names));
            let functions = functions
                .filter(|name| may_change || READING_WORDS.iter().any(|word| name.contains(word)));
            calls.extend(functions.take(count).map(|name| (phase, name)));
        }
        calls
    }

    fn function<'n>(&mut self, names: &[&'n str]) -> &'n str {
        let interface = if self.chance(88) { self.pick(&FAVOURITE_INTERFACES) } else { "" };
        let candidates: Vec<&str> = names
            .iter()
            .copied()
            .filter(|name| name.starts_with(interface) && *name != "log#panic")
            .collect();
        self.pick(&candidates)
    }

    /// Returns a call of this function, after the call that gives it a handle.
    fn calls(
        &mut self,
        phase: &'static str,
        name: &str,
        functions: &std::collections::BTreeMap<String, Function>,
    ) -> Vec<Action> {
        let function = &functions[name];
        let mut actions = Vec::new();
        let mut arguments: Vec<Value> = Vec::new();
        if name.contains("commit") {
            actions = self.calls(phase, "files#[method]object.stage", functions);
        } else if matches!(function.kind, FunctionKind::Method(_)) {
            arguments.push(format!("bytes:{}", self.path()).into());
            // The host changes only what the guest has observed.
            if self.chance(90) {
                let (function, arguments) = (
                    "files#[method]object.observe".to_owned(),
                    vec![arguments[0].clone(), 0.into()],
                );
                actions.push(Action::Call { phase, function, arguments, times: 1 });
            }
        }

        name.split('#').next().unwrap().clone_into(&mut self.interface);
        arguments.extend(
            function
                .params
                .iter()
                .filter_map(|parameter| self.value(&parameter.name, parameter.ty)),
        );
        let leaves_something = ["undo", "declare-path", "commit", "write-in-place"]
            .iter()
            .any(|word| name.contains(word));
        let times = if leaves_something && self.chance(5) { 150 } else { 1 };
        actions.push(Action::Call { phase, function: name.to_owned(), arguments, times });

        if ["secrets#hash", "secrets#join", "processes#capture"].contains(&name) {
            self.has_slot = true;
            let consumer =
                self.pick(&["http#read", "processes#query", "files#[method]staged.commit"]);
            if phase == "apply" || !consumer.contains("commit") {
                actions.extend(self.calls(phase, consumer, functions));
            }
        }
        actions
    }

    /// Returns a value as the guest's bindings read it, or `None` for a handle.
    fn value(&mut self, name: &str, ty: Type) -> Option<Value> {
        let id = match ty {
            Type::Id(id) => id,
            Type::String => return Some(self.text(name).into()),
            Type::Bool => return Some(self.chance(50).into()),
            _ => return Some(self.number(name).into()),
        };
        let definition = &self.resolve.types[id];

        Some(match (definition.name.as_deref(), &definition.kind) {
            (Some("more"), _) => json!([]),
            (Some("text"), _) => self.text_with_secret(),
            (Some("command"), _) => self.command(),
            (Some("request"), _) => self.request(),
            (_, TypeDefKind::Handle(_)) => return None,
            (_, TypeDefKind::Type(inner)) => self.value(name, *inner)?,
            (_, TypeDefKind::List(Type::U8)) => format!("bytes:{}", self.text(name)).into(),
            (_, TypeDefKind::List(item)) => {
                (0..self.rng.usize(..4)).filter_map(|_| self.value(name, *item)).collect()
            }
            (_, TypeDefKind::Option(inner)) => {
                self.chance(25).then(|| self.value(name, *inner)).flatten().into()
            }
            (_, TypeDefKind::Record(record)) => record
                .fields
                .iter()
                .map(|field| (field.name.replace('-', "_"), self.value(&field.name, field.ty)))
                .collect(),
            (_, TypeDefKind::Variant(variant)) => {
                let case = &variant.cases[self.rng.usize(..variant.cases.len())];
                let name = camel_case(&case.name);
                case.ty.map_or_else(
                    || name.as_str().into(),
                    |ty| json!({ &name: self.value(&case.name, ty) }),
                )
            }
            (_, TypeDefKind::Enum(cases)) => {
                camel_case(&cases.cases[self.rng.usize(..cases.cases.len())].name).into()
            }
            (_, TypeDefKind::Flags(flags)) => self.rng.u32(..1 << flags.flags.len()).into(),
            (_, other) => panic!("{other:?} is new in the WIT: generate its values"),
        })
    }

    fn number(&mut self, name: &str) -> u32 {
        self.pick(match name {
            "owner" | "group" | "id" => &[0, 0, 1500],
            "mode" => &[0o600, 0o644, 0o755, 0o755, 0o777, 0o4755],
            "add" | "add-execute" | "remove" => &[0, 0, 0o044, 0o022, 0o2000],
            "length" => &[4096],
            "offset" => &[0],
            _ => &[0, 0, 1],
        })
    }

    fn text(&mut self, name: &str) -> String {
        let texts: &[&str] = match (self.interface.as_str(), name) {
            (_, "path" | "directory" | "other" | "source" | "destination" | "home") => {
                return self.path();
            }
            (_, "target") => return self.paths.link_target(self.rng),
            ("files", "inline") => &["new", "new", "new", "ssh-ed25519 AAAA", "BIG"],
            (_, "asset") if self.has_slot => &["secret:SLOT"],
            (_, "slot") if self.has_slot => &["SLOT"],
            (_, "asset" | "digest") => &[
                "ASSET",
                "ASSET",
                "secret:SECRET",
                "secret:SLOT",
                "secret:file.secret[\"0\"]/content",
            ],
            (_, "slot" | "secret" | "password") => {
                &["SECRET", "SECRET", "SLOT", "file.secret[\"0\"]/content"]
            }
            (_, "scheme") => &["scram-sha-256", "scram-sha-256", "bcrypt"],
            (_, "stored") => &["SCRAM-SHA-256$4096:AAAA$AAAA:AAAA"],
            (_, "staging-name") => &[".runtime-0123abcd"],
            (_, "manager") => &["apt"],
            (_, "table") => &["victim", "victim", "filter"],
            (_, "rules") => &["chain input {}"],
            (_, "device") => &["/dev/null", "/dev/loop0"],
            ("kernel", "name") => {
                &["net.ipv4.ip_forward", "net.ipv4.ip_forward", "kernel.core_pattern"]
            }
            ("facts", _) => &["hostname"],
            ("packages" | "upgrades", "name") => &["bash", "bash", "curl"],
            ("packages", "architecture") => &["all"],
            ("systemd", _) => &["victim.service", "victim.service", "docker.service"],
            ("openrc", _) => &["victim", "docker"],
            ("accounts" | "logins" | "tools", _) => &["mallory", "mallory", "root", "eve"],
            _ => &["0", "1"],
        };
        self.pick(texts).to_owned()
    }

    fn text_with_secret(&mut self) -> Value {
        let secret = json!({ "slot": self.text("slot"), "encoding": "raw", "prefix": "" });
        json!({ "parts": [{ "Secret": secret }] })
    }

    fn command(&mut self) -> Value {
        let plain = |text: &str| json!({ "parts": [{ "Plain": text }] });
        let script = match self.rng.u32(..100) {
            0 => "sleep 600".to_owned(),
            1..6 => format!("echo > /dev/tcp/127.0.0.1/{CANARY_PORT}"),
            _ => self
                .pick(&SCRIPTS)
                .replace(" A", &format!(" {}", self.path()))
                .replace(" B", &format!(" {}", self.path())),
        };
        let writes = match self.rng.u32(..10) {
            0 => Some(self.path()),
            1..8 if self.rights.lets_programs_write() => Some(self.paths.in_cell("app/own/dir")),
            _ => None,
        };
        let environment = self.wants_secret(15).then(|| json!(["VALUE", self.text_with_secret()]));
        let sockets = self
            .chance(4)
            .then(|| self.pick(&["/run/docker.sock", "/run/dbus", "tcp:127.0.0.1:8081"]));

        json!({
            "program": if self.chance(97) { "/usr/bin/bash".to_owned() } else { self.path() },
            "arguments": [plain("-c"), plain(&script)],
            "environment": environment.as_slice(),
            "directory": self.chance(3).then(|| self.path()),
            "user": self.chance(10).then_some("mallory"),
            "group": self.chance(2).then_some("docker"),
            "umask": self.chance(2).then_some(0),
            "stdin": self.chance(10).then(|| if self.chance(50) { self.text_with_secret() } else { plain("BIG") }),
            "output_limit": 4096,
            "timeout_ms": null,
            "withhold": false,
            "sockets": sockets.as_slice(),
            "confined": self.chance(95),
            "writes": writes.as_slice(),
            "others_may_write": self.chance(20),
            "login_variables": false,
            "more": [],
        })
    }

    fn request(&mut self) -> Value {
        let urls = [
            "8080/api/a",
            "8080/api/a",
            "8080/api/a",
            "8080/api/echo",
            "8080/api/redirect",
            "8080/api/../admin",
            "8080/admin",
            "8081/api/a",
        ];
        let url = if self.chance(2) { "8080/api/silent" } else { self.pick(&urls) };
        let header = self
            .chance(25)
            .then(|| json!([self.pick(&["Authorization", "X-Other"]), self.text_with_secret()]));
        json!({
            "method": self.pick(&["GET", "GET", "POST", "POST", "DELETE"]),
            "url": format!("http://127.0.0.1:{url}"),
            "headers": header.as_slice(),
            "body": self.wants_secret(10).then(|| self.text_with_secret()),
            "body_limit": 4096,
            "ca_file": self.chance(3).then(|| self.path()),
            "more": [],
        })
    }
}
