//! Escapes that reviews have found by hand. Each test also shows that the honest use beside it still works.

mod containers;
mod grants;
mod secrets;
mod undo;

use std::time::Duration;

use runtime_language::literal::quoted;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use testkit::machine::MachineOutput;

use super::case::{Action, Case, Mounts, Rights, Step, effect};
use super::world::{CANARY_PORT, GRANTED_SERVER, World, canary_digests};
use crate::services::fixture::{assert_contains, resource};

const POLICY: &str = "/etc/runtime/policy.hcl";
const OPEN_POLICY: &str = "builtins { allow = [\"*\"] }\n";

fn case(mounts: Mounts, actions: impl IntoIterator<Item = Action>) -> Case {
    let rights = Rights { chown: true, links: true, secret_form: "plain", mounts };
    Case {
        rights,
        cells: 1,
        steps: actions.into_iter().map(|action| Step { run: 0, cell: 0, action }).collect(),
    }
}

fn call(function: &str, arguments: &[Value], times: u32) -> Action {
    Action::Call {
        phase: "apply",
        function: function.to_owned(),
        arguments: arguments.to_vec(),
        times,
    }
}

fn post(path: &str, body: &str) -> Value {
    let body = json!({ "parts": [{ "Plain": body }] });
    json!({ "method": "POST", "url": format!("{GRANTED_SERVER}/api/{path}"), "headers": [], "body": body, "body_limit": 99, "ca_file": null, "more": [] })
}

fn command(script: &str) -> Value {
    json!({
        "program": "/usr/bin/bash",
        "arguments": [{ "parts": [{ "Plain": "-c" }] }, { "parts": [{ "Plain": script }] }],
        "environment": [],
        "output_limit": 99,
        "withhold": false,
        "sockets": [],
        "confined": true,
        "writes": [],
        "others_may_write": false,
        "login_variables": false,
        "more": [],
    })
}

fn writing(script: &str, directory: &str) -> Value {
    let mut command = command(script);
    command["writes"] = json!([directory]);
    command
}

/// Returns the calls of a change whose undo sends `request`.
fn change_with_undo(request: &Value, times: u32) -> [Action; 2] {
    [
        call("http#change", &[post("a", "")], 1),
        call("undo#offer", &[json!([{ "Request": request }])], times),
    ]
}

/// Returns the calls that give a file of the module a short content.
fn replace_file(name: &str) -> [Action; 3] {
    let path = Value::from(format!("bytes:/data/0/app/own/{name}"));
    [
        call("files#[method]object.observe", &[path.clone(), 0.into()], 1),
        call("files#[method]object.stage", &[path, json!({ "Inline": "bytes:new" }), json!({})], 1),
        call("files#[method]staged.commit", &[], 1),
    ]
}

fn file(name: &str, attributes: &str) -> String {
    resource(
        "file",
        &name.replace(['/', '.'], "_"),
        &format!("path = \"/data/0/app/{name}\"; {attributes}"),
    )
}

/// Returns a resource of the scripted module. `more` are further attributes.
fn scripted(effects: &[Value], calls: &Value, answers: &Value, more: &str) -> String {
    let [effects, calls, answers] =
        [&Value::from(effects), calls, answers].map(|value| quoted(&value.to_string()));
    format!(
        r#"module "scripted" {{ source = "./scripted.wasm" }}
resource "scripted" "a" {{
  effects = {effects}
  calls   = {calls}
  answers = {answers}
  {more}
}}
"#
    )
}

fn container(volume: &str) -> String {
    let attributes = r#"name = "shop"; image = "localhost/web:1"; restart = "always"; min_ready_seconds = 0; options = ["--stop-timeout=0"]"#;
    resource(
        "container",
        "shop",
        &format!("{attributes}; volumes = [\"/data/0/app/own/data:/mounted{volume}\"]"),
    )
}

fn failing_file() -> String {
    file("missing/parent", r#"content = "a""#)
}

impl World {
    fn of(case: &Case) -> Self {
        let world = Self::boot();
        world.reset(case);
        world
    }

    /// Returns a world whose policy has only rules for built-in types.
    fn without_module() -> Self {
        let world = Self::of(&case(Mounts::None, []));
        let policy = world.machine.read(POLICY);
        world.machine.write(POLICY, &policy[policy.find("module \"file\"").unwrap()..]);
        world
    }

    /// Runs the program. One that would hang is killed.
    fn runtime(&self, arguments: &str) -> MachineOutput {
        self.machine.run(&[
            "sh",
            "-c",
            &format!("cd /root/site; timeout -sKILL 120 runtime {arguments}"),
        ])
    }

    /// Gives root an SSH key. Returns a resource that replaces it.
    fn replaced_key(&self, more: &str) -> String {
        self.machine.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAAold\n");
        let key = r#"path = "/root/.ssh/authorized_keys"; content = "ssh-ed25519 AAAAnew\n""#;
        resource("file", "key", &format!("{key}\n{more}"))
    }

    fn await_old_key(&self) {
        self.machine.shell(
            "timeout 100 sh -c 'until grep -q AAAAold /root/.ssh/authorized_keys; do sleep 0.2; done'",
        );
    }

    fn apply(&self, manifest: &str, options: &str) -> MachineOutput {
        // A rollback makes no step of a module that reports an edit.
        let may_roll_back = options.contains("--confirm") || options.contains("--undo-on-failure");
        let answers = format!("answers = {}\n  digests =", quoted(r#"{"denies_edits": true}"#));
        let manifest = if may_roll_back {
            manifest.replace("digests =", &answers)
        } else {
            manifest.to_owned()
        };

        self.machine.write("/root/site/site.hcl", manifest);
        self.runtime(&format!("apply site.hcl {options}"))
    }

    /// Keeps the rule of the module, and lets the built-in types do anything.
    fn allow_builtins(&self) {
        let policy = self.machine.read(POLICY);
        let of_module = &policy[..policy.find("module \"file\"").unwrap()];
        self.machine.write(POLICY, format!("{of_module}{OPEN_POLICY}"));
    }

    fn add_to_policy(&self, rules: &str) {
        self.machine.write(POLICY, self.machine.read(POLICY) + rules);
    }

    /// Waits until a request to this path has arrived.
    fn await_request(&self, path: &str) {
        let has_arrived =
            || self.requests.lock().unwrap().iter().any(|(_, request)| request.contains(path));
        let mut tries = (0..2_400).inspect(|_| std::thread::sleep(Duration::from_millis(50)));
        assert!(
            tries.any(|_| has_arrived()),
            "{}",
            self.machine.shell("journalctl -u runtime-confirm")
        );
    }
}
