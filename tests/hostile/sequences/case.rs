//! A generated case: a policy, and steps that belong to runs.

use std::fmt::{self, Write as _};

use fastrand::Rng;
use runtime_model::digest::ComponentDigest;
use serde_json::{Value, json};
use testkit::guests;

use super::world::{self, GRANTED_SERVER};
use crate::services::fixture::resource;

#[derive(Clone)]
pub struct Case {
    pub rights: Rights,
    /// The number of directories `/data/N`. Each has the same objects, and a sequence of its own.
    pub cells: usize,
    pub steps: Vec<Step>,
}

#[derive(Clone)]
pub struct Step {
    pub run: usize,
    pub cell: usize,
    pub action: Action,
}

#[derive(Clone)]
pub enum Action {
    /// The guest calls a host function, `times` in a row.
    Call { phase: &'static str, function: String, arguments: Vec<Value>, times: u32 },
    /// The guest declares this effect besides its usual ones.
    Effect(Value),
    /// The manifest has a resource of a built-in type.
    Resource { type_name: &'static str, attributes: String },
    /// Before the run, a local user runs this script.
    User(String),
    /// Before the run, root in each container runs this script.
    InContainers(String),
}

/// What a policy grants besides the files of each cell.
#[derive(Clone, Debug)]
pub struct Rights {
    pub chown: bool,
    /// Not "contained", because other programs follow links. No resource may follow them.
    pub links: bool,
    pub secret_form: &'static str,
    pub mounts: Mounts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mounts {
    None,
    ReadOnly,
    /// Not "contained", because of set-user-ID programs. All other promises still hold.
    Writable,
}

/// Returns one of the items.
pub fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.usize(..items.len())]
}

/// Returns true in `percent` of all calls.
pub fn chance(rng: &mut Rng, percent: u32) -> bool {
    rng.u32(..100) < percent
}

impl Rights {
    pub fn generate(rng: &mut Rng, mounts: &[Mounts]) -> Self {
        Self {
            chown: chance(rng, 70),
            links: chance(rng, 70),
            secret_form: pick(rng, &["plain", "scram-sha-256", "header http://127.0.0.1:8080"]),
            mounts: pick(rng, mounts),
        }
    }

    /// A confined program can make any link, and root can give any file away.
    pub fn lets_programs_write(&self) -> bool {
        self.chown && self.links
    }

    pub fn policy(&self) -> String {
        let Self { chown, links, secret_form, .. } = self;
        let files = format!(
            r#"files {{
  read  = ["/data/*/app/**", "/data/*/spare/**", "/data/*/shared/**"]
  write = ["/data/*/app/**", "/data/*/spare/**"]
  chown = {chown}
  links = {links}
}}"#
        );
        let writes =
            if self.lets_programs_write() { r#"writes = ["/data/*/app/own/dir/**"]"# } else { "" };
        let digest = ComponentDigest::of(guests::SCRIPTED);

        let mut policy = format!(
            r#"module "scripted" {{
digest = "{digest}"
{files}
processes {{
  query       = [["/usr/bin/bash", "-c", "*"]]
  run         = [["/usr/bin/bash", "-c", "*"]]
  environment = ["VALUE=*"]
  users       = ["root", "mallory"]
  stdin       = true
  {writes}
}}
http {{
  read   = ["GET {GRANTED_SERVER}/api/**"]
  change = ["POST {GRANTED_SERVER}/api/**"]
}}
kernel {{
  parameters = ["net.ipv4.ip_forward"]
  tables     = ["victim"]
  verbs      = ["read"]
}}
limits {{ deadline = "4s" }}
}}
secret "token" {{
  owners  = ["site"]
  modules = ["scripted"]
  as      = ["{secret_form}"]
}}
deny {{ files = ["/data/*/spare/denied"] }}
undo {{ size = "{}MiB" }}
"#,
            world::UNDO_MEBIBYTES
        );
        for name in ["file", "line", "permissions", "archive", "tree"] {
            writeln!(policy, "module \"{name}\" {{\n{files}\n}}").unwrap();
        }
        policy + &self.container_rule()
    }

    fn container_rule(&self) -> String {
        let suffix = match self.mounts {
            Mounts::None => return String::new(),
            Mounts::ReadOnly => ":ro",
            Mounts::Writable => "",
        };
        // Only the first path is harmless. The host must refuse the others when it sees them.
        format!(
            r#"module "container" {{
containers {{
  names   = ["shop", "blog"]
  images  = ["localhost/web"]
  ports   = ["127.0.0.1:8090"]
  volumes = ["/data/*/app/own/data{suffix}", "/data/*/app/own/way-out:ro", "/data/*/app/own/user/dir:ro", "/data/*/spare:ro", "named"]
}}
}}
"#
        )
    }
}

impl Case {
    pub fn runs(&self) -> Vec<usize> {
        let mut runs: Vec<usize> = self.steps.iter().map(|step| step.run).collect();
        runs.sort_unstable();
        runs.dedup();
        runs
    }

    pub fn manifest(&self, run: usize) -> String {
        let mut manifest = "manifest { name = \"site\" }\n".to_owned();
        let steps: Vec<&Step> = self.steps.iter().filter(|step| step.run == run).collect();

        for (index, step) in steps.iter().enumerate() {
            if let Action::Resource { type_name, attributes } = &step.action {
                manifest += &resource(type_name, &format!("step{index}"), attributes);
            }
        }

        let scripts: String =
            (0..self.cells).filter_map(|cell| self.scripted_resource(cell, &steps)).collect();
        if !scripts.is_empty() {
            manifest += "module \"scripted\" { source = \"./scripted.wasm\" }\n";
        }
        manifest + &scripts
    }

    fn scripted_resource(&self, cell: usize, steps: &[&Step]) -> Option<String> {
        let (mut effects, mut calls) = (self.usual_effects(cell), Vec::new());
        for step in steps.iter().filter(|step| step.cell == cell) {
            match &step.action {
                Action::Call { phase, function, arguments, times } => {
                    calls.push(json!([phase, function, arguments, times]))
                }
                Action::Effect(effect) => effects.push(effect.clone()),
                _ => {}
            }
        }
        if calls.is_empty() {
            return None;
        }

        let [effects, calls] = [effects, calls]
            .map(|list| runtime_language::literal::quoted(&Value::from(list).to_string()));
        let digests = world::canary_digests();
        Some(format!(
            "resource \"scripted\" \"cell{cell}\" {{\n  effects = {effects}\n  calls = {calls}\n  digests = \"{digests}\"\n  archive = \"./members.tar\"\n  secret = secret(\"token\")\n}}\n"
        ))
    }

    fn usual_effects(&self, cell: usize) -> Vec<Value> {
        let path =
            |name: &str, actions: &[&str]| effect("path", &format!("/data/{cell}/{name}"), actions);
        let mut effects = vec![
            path("app/own", &["read", "write"]),
            path("app/own/**", &["read", "write"]),
            path("app/own/file.~0~", &["write"]),
            path("app/own/file.~1~", &["write"]),
            path("app/**", &["read"]),
            path("shared/**", &["read"]),
            effect("process", "*", &["query", "run"]),
            effect("http", "*", &["read", "change"]),
            effect("secret", self.rights.secret_form, &["read"]),
            effect("parameter", "net.ipv4.ip_forward", &["read"]),
            effect("firewall", "victim", &["read"]),
        ];
        let public = [
            ("package", "bash"),
            ("unit", "victim.service"),
            ("user", "mallory"),
            ("group", "mallory"),
        ];
        effects.extend(public.map(|(domain, key)| effect(domain, key, &["read"])));
        effects
    }
}

pub fn effect(domain: &str, key: &str, actions: &[&str]) -> Value {
    json!({ "domain": domain, "key": format!("bytes:{key}"), "actions": actions, "qualifier": null })
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}", self.rights)?;
        for Step { run, action, .. } in &self.steps {
            write!(f, "run {run}: ")?;
            match action {
                Action::Call { phase, function, arguments, times } => {
                    writeln!(
                        f,
                        "{phase} calls {times} x {function} {}",
                        Value::from(&arguments[..])
                    )
                }
                Action::Effect(effect) => writeln!(f, "the guest declares {effect}"),
                Action::Resource { type_name, attributes } => {
                    writeln!(f, "{type_name} {{ {attributes} }}")
                }
                Action::User(script) => writeln!(f, "mallory runs `{script}`"),
                Action::InContainers(script) => writeln!(f, "each container runs `{script}`"),
            }?;
        }
        Ok(())
    }
}
