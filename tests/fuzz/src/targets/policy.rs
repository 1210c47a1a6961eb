//! Node policies.
//!
//! No policy can grant what must never be granted, and each policy rule that a refusal suggests
//! must be valid.

use std::collections::BTreeSet;
use std::time::Duration;

use host_access::Access;
use runtime_model::builtins::{Builtin, Builtins};
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use runtime_model::key::Key;
use runtime_policy::{BuiltinVersion, Decision, ModuleIdentity, Policy, RequiredAccess, parse};

use super::{Target, plainly};
use crate::seeds;

const WORDS: &[&str] = &[
    "module \"thing\" {\n",
    "digest = \"sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824\"\n",
    "files {\n",
    "read = [",
    "write = [",
    "deny = [",
    "\"/**\"",
    "\"/etc/*\"",
    "\"/proc/x\"",
    "setuid = true\n",
    "chown = true\n",
    "links = false\n",
    "packages {\n",
    "install = [",
    "systemd {\n",
    "units = [",
    "verbs = [\"reload\"]\n",
    "accounts {\n",
    "processes {\n",
    "run = [[",
    "query = [[",
    "\"...\"",
    "\"*\"",
    "facts {\n",
    "limits {\n",
    "memory = \"64MiB\"\n",
    "deadline = \"30s\"\n",
    "builtins {\n",
    "digests = [",
    "deny {\n",
    "modules = [",
    "secret \"a\" {\n",
    "owners = [",
    "provider \"package\" {\n",
    "use = \"apt\"\n",
    "forbid = [",
    "health {\n",
    "commands = [[",
    "signer \"a\" {\n",
    "}\n",
    "]",
    "\"",
    "\\",
    "${a}",
    "\u{1b}[31m",
];

pub(super) fn target() -> Target {
    Target {
        name: "policy",
        seeds: || seeds::blocks("docs"),
        words: WORDS,
        change: plainly,
        run,
        time: Duration::from_secs(10),
        memory: 64 << 20,
    }
}

const BUILTINS: Builtins = Builtins(&[builtin("file"), builtin("service")]);

const fn builtin(name: &'static str) -> Builtin {
    Builtin {
        name,
        read: |_| &[],
        digest: ComponentDigest::from_bytes([0; 32]),
        size: 0,
        samples: "",
    }
}

fn run(input: &[u8]) {
    let Ok(text) = std::str::from_utf8(input) else { return };
    let policy = match parse(text, BUILTINS) {
        Ok(policy) => policy,
        Err(problems) => {
            assert!(!problems.is_empty(), "a rejected policy must list its problems");
            problems.iter().for_each(|problem| {
                assert!(!problem.to_string().contains('\u{1b}'), "text of the policy is escaped")
            });
            return;
        }
    };
    let digest: ComponentDigest =
        "sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
            .parse()
            .expect("a digest");
    for (name, builtin) in [("thing", None), ("file", Some(BuiltinVersion::Same))] {
        let name: TypeName = name.parse().expect("a name");
        for (access, path) in [
            (Access::Write, "/etc/a"),
            (Access::Read, "/srv/**"),
            (Access::Write, "/proc/x"),
            (Access::Write, "/dev/**"),
        ] {
            decide(&policy, &name, digest, builtin, access, path);
        }
        let _ = policy.unused(&[(name, digest)]);
    }
}

fn decide(
    policy: &Policy,
    name: &TypeName,
    digest: ComponentDigest,
    builtin: Option<BuiltinVersion>,
    access: Access,
    path: &str,
) {
    let required = BTreeSet::from([RequiredAccess::Path { access, path: Key::from(path) }]);
    match policy.decide(&ModuleIdentity {
        name,
        digest,
        builtin,
        signer: None,
        required: &required,
    }) {
        Decision::Granted { .. } => {
            let never = path.starts_with("/proc") || path.starts_with("/dev");
            assert!(!never, "`{path}` was granted to `{name}`");
        }
        Decision::Refused(refusal) => {
            if let Some(rule) = refusal.rule {
                assert!(
                    parse(&rule, BUILTINS).is_ok(),
                    "the suggested rule does not parse:\n{rule}"
                );
            }
        }
    }
}
