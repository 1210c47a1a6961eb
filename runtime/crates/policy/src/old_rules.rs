//! Rules for the built-in types that ran a shell or `systemctl` in version 0.2.0. Such a rule still allows the work of its type.

use host_access::{Domain, Grant, HostInterface, ObjectRule, ProgramInputs};
use runtime_model::ids::TypeName;

use crate::ModuleRule;

/// What a type does through the host now, in place of its root shell.
struct Successor {
    type_name: &'static str,
    interfaces: &'static [HostInterface],
    files: &'static [&'static str],
    model_rule: &'static str,
}

const SUCCESSORS: [Successor; 3] = [
    Successor {
        type_name: "acme_certificate",
        interfaces: &[HostInterface::Processes, HostInterface::Systemd],
        files: &["/etc/letsencrypt/**"],
        model_rule: "`files` for the certificate, `systemd` for its reloads, and `processes` for certbot and openssl",
    },
    Successor {
        type_name: "container",
        interfaces: &[HostInterface::Containers],
        files: &[],
        model_rule: "`containers { names = [NAME], images = [IMAGE], ports = [ADDRESS:PORT], volumes = [PATH] }`",
    },
    Successor {
        type_name: "registry_login",
        interfaces: &[HostInterface::Containers],
        files: &["/run/containers/0/auth.json"],
        model_rule: "`containers { registries = [HOST] }`",
    },
];

fn successor(name: &TypeName, grant: &Grant) -> Option<&'static Successor> {
    let with_script = ProgramInputs { stdin: true, ..ProgramInputs::default() };
    let has_shell = grant.builtin
        && grant
            .objects
            .check_command("run", &[Some("/bin/sh"), Some("-es"), None, None, None], &with_script)
            .is_ok();
    SUCCESSORS.iter().find(|successor| has_shell && successor.type_name == name.as_str())
}

/// Returns the patterns of the units that a rule for `systemctl --user` has covered.
fn user_units(name: &TypeName, grant: &Grant) -> Vec<String> {
    if !grant.builtin || name.as_str() != "user_service" {
        return Vec::new();
    }
    let commands = grant.objects.commands.get("run").into_iter().flatten();
    let commands = commands.filter(|command| {
        command.matches(&[Some("/usr/bin/systemctl"), Some("--user"), None, None, None])
    });
    commands.flat_map(|command| &command.inputs().users).map(|user| format!("{user}/*")).collect()
}

/// Adds what the old rules of a type have allowed. A rule in the new form replaces them.
pub(super) fn extend(name: &TypeName, rules: &[&ModuleRule], grant: &mut Grant) {
    let is_new = |interface: &HostInterface| {
        matches!(interface, HostInterface::Containers | HostInterface::UserUnits)
    };
    if rules.iter().flat_map(|rule| &rule.objects.mentioned_interfaces).any(is_new)
        && name.as_str() != "compose"
    {
        // A release with the old module would otherwise get around the rule.
        grant.objects.everything.remove(&HostInterface::Processes);
        return;
    }

    if let Some(Successor { interfaces, files, .. }) = successor(name, grant) {
        grant.objects.everything.extend(*interfaces);
        grant.files.read.extend(files.iter().flat_map(|pattern| pattern.parse()));
        grant.files.write.extend(files.iter().flat_map(|pattern| pattern.parse()));
        grant.files.code |= !files.is_empty();
    }

    // `compose` has read its files with a shell script.
    if grant.builtin
        && name.as_str() == "compose"
        && grant.objects.may_grant_program("query", "/bin/sh")
        && let Some(queries) = grant.objects.commands.get_mut("query")
    {
        queries.extend(host_access::ArgumentsPattern::parse(["/bin/cat", "/*"]));
    }

    let names: Vec<_> =
        user_units(name, grant).iter().flat_map(|pattern| pattern.parse()).collect();
    if !names.is_empty() {
        grant.objects.rules.push(ObjectRule {
            domain: Domain::UserUnit,
            names,
            verbs: Domain::UserUnit.verbs().iter().copied().collect(),
        });
    }
}

/// Returns the sentence that proposes the narrower rule, if the type has an old one.
pub(super) fn advice(name: &TypeName, grant: &Grant) -> Option<String> {
    let rule = match user_units(name, grant) {
        names if names.is_empty() => {
            grant.objects.commands.get("run").and(successor(name, grant))?.model_rule.to_owned()
        }
        names => format!(
            "`user_units {{ names = {names:?}, verbs = {:?} }}`",
            &Domain::UserUnit.verbs()[1..]
        ),
    };
    Some(format!(
        "needs these programs only for a release of version 0.2.0. The narrower rule is {rule}: `runtime policy suggest` writes it"
    ))
}
