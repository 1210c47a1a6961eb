//! Denied host calls: the rule that forbids the call, and the policy rule that would allow it.

use std::fmt;

use super::grant::{Access, Grant};
use super::objects::pattern::words;
use super::objects::{
    CONNECT, Domain, EnvironmentVariable, HostInterface, ProgramInputs, files_run,
};
use super::permissions::{ModuleLabel, Permissions};
use super::phase::{Operation, Phase};
use super::request::AccessRequest;
use crate::secret_form::SecretForm;
use crate::text::escape_bytes;

/// Rule that forbids a host call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DenialRule {
    /// The phase does not allow this kind of call.
    Phase {
        /// Phase of the attempt.
        phase: Phase,
        /// Kind of call.
        operation: Operation,
    },
    /// The node would change without an open intent: none is on disk yet, or it is already
    /// settled.
    NoIntent,
    /// The resource's effects do not name the path with this access.
    Effects {
        /// Access that is missing from the effects.
        access: Access,
    },
    /// The resource's effects do not name the object with this action.
    ObjectEffects {
        /// Kind of object.
        domain: Domain,
        /// Requested action.
        verb: &'static str,
    },
    /// The resource's effects name the package at another version.
    PackageVersion,
    /// An earlier change of the same attempt was denied.
    AfterDenial,
    /// The package manager has no option for the requested change.
    PackageWords {
        /// Description of the unsupported request.
        what: String,
    },
    /// The module does not request this right in `describe`.
    NotAsked {
        /// Missing right, such as `files.write`.
        right: String,
    },
    /// Policy does not grant the module this access to the path.
    NotGranted {
        /// Requested access.
        access: Access,
        /// Path that a grant would have to cover: the declared one, or the one after symbolic
        /// links in its parents.
        path: Vec<u8>,
        /// True if the grant must also cover everything beneath the path.
        beneath: bool,
    },
    /// Policy does not grant the module this action on the object.
    ObjectNotGranted {
        /// Kind of object.
        domain: Domain,
        /// Requested action.
        verb: &'static str,
        /// Name of the object.
        name: String,
    },
    /// Policy does not grant the command line.
    CommandNotGranted {
        /// `query`, `run` or `connect`.
        verb: &'static str,
        /// Program and its arguments. `None` is a sensitive value.
        arguments: Vec<Option<String>>,
        /// Other inputs of the program.
        inputs: ProgramInputs,
        /// Input that is not granted, if the arguments are.
        missing: Option<String>,
    },
    /// Policy does not grant the HTTP request.
    RequestNotGranted {
        /// `read` or `change`.
        verb: &'static str,
        /// Method and URL, without the query.
        request: String,
    },
    /// The server is on the node or on its link, and the call or policy does not say so.
    LocalAddress,
    /// Policy does not grant the shared action.
    MaintenanceNotGranted {
        /// Interface of the action.
        interface: HostInterface,
        /// Name of the action.
        verb: &'static str,
    },
    /// Policy does not grant the interface.
    InterfaceNotGranted {
        /// Name of the interface.
        interface: &'static str,
    },
    /// A `deny` pattern of policy matches the path or name.
    PolicyDenies {
        /// Pattern that matches.
        pattern: String,
    },
    /// The call needs a privilege flag that policy does not set.
    PrivilegeFlag {
        /// Name of the flag: `setuid`, `chown`, `links` or `code`.
        flag: &'static str,
        /// Operation that needs the flag.
        what: &'static str,
    },
    /// No policy can grant access to this object.
    Protected {
        /// Description of the protected object.
        what: String,
    },
    /// The call could redirect a path that the policy lets a container mount.
    Mountable {
        /// Pattern of that path.
        pattern: String,
    },
    /// A secret would go to a path that a foreign module may write.
    SecretBesideModule {
        /// Name of that module.
        module: String,
        /// Path of the file.
        path: Vec<u8>,
    },
    /// The resource's `validate` did not list the asset.
    AssetNotListed,
    /// The asset is sensitive, so the guest cannot read it.
    SensitiveAsset,
    /// The content may be a sensitive value, so the guest cannot read it.
    SensitiveContent,
    /// The file holds a secret, and no rule names it for the module.
    SecretFile {
        /// Path under which the secret was written.
        path: Vec<u8>,
    },
    /// A file would keep its secret, and get another owner or a wider mode.
    SecretExposed,
    /// The path of a file with a secret leads through a link, to a path that the `secret` rule lacks.
    SecretPath {
        /// Path without links.
        path: Vec<u8>,
    },
    /// The access list of a file with a secret names an account.
    SecretAccessList,
    /// A file with a secret would have a wider mode than policy allows.
    SecretMode {
        /// Widest allowed mode.
        widest: u32,
    },
    /// A file with a secret would belong to a user or group that policy does not name.
    SecretAccount {
        /// Name of the user or group.
        name: String,
    },
    /// A credential of the block `configuration` is not in its header.
    Credential,
    /// Policy does not allow the secret in this form.
    SecretForm {
        /// Form that the call needs.
        form: SecretForm,
    },
    /// The slot belongs to another resource.
    ForeignSecret,
    /// The name differs from the staging name recorded for this operation.
    StagingName,
    /// The resource has no selected provider to call.
    NoProvider,
    /// Another resource of the run already claims the same object under another path.
    Held {
        /// Resource with the claim.
        by: String,
        /// Path under which that resource declared the object.
        path: String,
    },
    /// A symbolic link leads the change to an object that another manifest claims.
    OfOtherManifest {
        /// Name of that manifest.
        manifest: String,
        /// Resource with the claim.
        by: String,
        /// Claimed path.
        path: String,
    },
}

/// Denied host call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{call}` on `{subject}` is denied: {rule}")]
pub struct Denial {
    /// Name of the host function, such as `files.object.stage`.
    pub call: String,
    /// Object of the call as the guest named it, escaped.
    pub subject: String,
    /// True if the call would have changed the node.
    pub changes: bool,
    /// Rule that forbids the call.
    pub rule: DenialRule,
    /// Policy rule that would allow the call, in the syntax of policy files. `None` if no rule can.
    pub suggested_rule: Option<String>,
}

impl Denial {
    /// Returns a text that shows the operator the policy rule to add, if a rule helps.
    pub fn hint(&self) -> Option<String> {
        if let DenialRule::ObjectEffects { domain: Domain::Package, verb: "remove" } = self.rule {
            return Some(
                "if that package may go, declare it with `ensure = \"absent\"`".to_owned(),
            );
        }
        self.suggested_rule
            .as_ref()
            .map(|rule| format!("to allow this, add to the policy file:\n{rule}"))
    }

    /// Returns the denial of `request` by `rule`.
    pub fn new(permissions: &Permissions, request: &AccessRequest, rule: DenialRule) -> Self {
        let suggested_rule = if !would_allow_running_writable_program(&permissions.grant, &rule) {
            suggested_policy_rule(permissions, &rule)
        } else {
            None
        };
        let call = request.function.to_owned();
        let subject = request.subject.clone();
        Self { call, subject, changes: request.operation.changes(), rule, suggested_rule }
    }
}

/// Returns the policy rule that would lift `rule`, if there is one.
fn suggested_policy_rule(permissions: &Permissions, rule: &DenialRule) -> Option<String> {
    let setting = match rule {
        DenialRule::Mountable { .. } if permissions.grant.builtin => {
            return Some(
                "module \"container\" {\n  containers { privileged = [\"*\"] }\n}".to_owned(),
            );
        }
        DenialRule::NotGranted { access, path, beneath } => {
            let path = as_policy_literal(path)?;
            let beneath = if *beneath { format!(", \"{path}/**\"") } else { String::new() };
            format!("files {{ {} = [\"{path}\"{beneath}] }}", access.as_str())
        }
        DenialRule::SecretFile { path } => {
            format!("files {{ secrets = [\"{}\"] }}", as_policy_literal(path)?)
        }
        DenialRule::PrivilegeFlag { flag, .. } => format!("files {{ {flag} = true }}"),
        DenialRule::ObjectNotGranted { domain, verb, name } => object_rule(*domain, verb, name)?,
        DenialRule::CommandNotGranted { verb, arguments, inputs, .. } => {
            let argument = |argument: &Option<String>| match argument {
                Some(text) => as_policy_literal(text.as_bytes()).map(|text| format!("\"{text}\"")),
                None => Some("\"*\"".to_owned()),
            };
            let arguments = arguments.iter().map(argument).collect::<Option<Vec<_>>>()?.join(", ");
            let arguments = if *verb == CONNECT { arguments } else { format!("[{arguments}]") };
            match input_lines(inputs)? {
                lines if lines.is_empty() => format!("processes {{ {verb} = [{arguments}] }}"),
                lines => format!("processes {{\n    {verb} = [{arguments}]\n{lines}  }}"),
            }
        }
        DenialRule::RequestNotGranted { verb, request } => {
            format!("http {{ {verb} = [\"{}\"] }}", as_policy_literal(request.as_bytes())?)
        }
        DenialRule::MaintenanceNotGranted { interface, verb } => {
            format!("{} {{ verbs = [\"{verb}\"] }}", interface.as_str())
        }
        _ => return None,
    };

    let ModuleLabel { name, digest } = &permissions.module;
    // Only modules that are not built in are identified by their digest.
    let digest = if permissions.grant.builtin {
        String::new()
    } else {
        format!("  digest = \"{digest}\"\n")
    };
    Some(format!("module \"{name}\" {{\n{digest}  {setting}\n}}"))
}

/// Returns the attributes that grant these inputs, one on each line.
fn input_lines(inputs: &ProgramInputs) -> Option<String> {
    let mut lines = String::new();
    if !inputs.environment.is_empty() {
        let quoted = |variable: &EnvironmentVariable| {
            let pattern = variable.pattern();
            as_policy_literal(pattern.replace('*', "").as_bytes()).map(|_| format!("\"{pattern}\""))
        };
        let variables = inputs.environment.iter().map(quoted).collect::<Option<Vec<_>>>()?;
        lines += &format!("    environment = [{}]\n", variables.join(", "));
    }

    let lists = [
        ("directories", inputs.directory.as_slice()),
        ("users", inputs.user.as_slice()),
        ("groups", inputs.group.as_slice()),
    ];
    for (name, values) in lists.into_iter().filter(|(_, values)| !values.is_empty()) {
        let quoted = values
            .iter()
            .map(|value| as_policy_literal(value.as_bytes()).map(|value| format!("\"{value}\"")));
        lines += &format!("    {name} = [{}]\n", quoted.collect::<Option<Vec<_>>>()?.join(", "));
    }

    if !inputs.writes.is_empty() {
        inputs.writes.iter().try_for_each(|path| as_policy_literal(path.as_bytes()).map(drop))?;
        let patterns: Vec<String> = inputs.write_patterns().collect();
        lines += &format!("    writes = [\"{}\"]\n", patterns.join("\", \""));
    }

    Some(inputs.flags().fold(lines, |lines, flag| format!("{lines}    {flag} = true\n")))
}

/// Returns true if lifting `rule` would let a module run a program that it can write. Policy files
/// cannot grant that combination.
fn would_allow_running_writable_program(grant: &Grant, rule: &DenialRule) -> bool {
    let is_written = |program: &str| grant.files.may_write(program.as_bytes(), false);
    let is_run = |path: &[u8]| {
        let mut programs = files_run(&grant.objects.commands);
        std::str::from_utf8(path).is_ok_and(|path| programs.any(|program| program.matches(path)))
    };

    !grant.builtin
        && match rule {
            DenialRule::CommandNotGranted { verb: "run", arguments, inputs, .. }
                if inputs.writes.is_empty() =>
            {
                let mut words = arguments
                    .iter()
                    .flatten()
                    .flat_map(|argument| words(argument))
                    .chain(inputs.directory.as_deref());
                words.any(|word| grant.files.may_write(word.as_bytes(), true))
            }
            DenialRule::CommandNotGranted { arguments, .. } => {
                arguments.first().and_then(Option::as_deref).is_some_and(is_written)
            }
            DenialRule::ObjectNotGranted { domain: Domain::Process, name, .. } => is_written(name),
            DenialRule::NotGranted { access: Access::Write, path, .. } => is_run(path),
            _ => false,
        }
}

/// Returns the policy setting that grants `verb` on the object `name`.
fn object_rule(domain: Domain, verb: &str, name: &str) -> Option<String> {
    let name = as_policy_literal(name.as_bytes())?;
    let list = match domain {
        _ if domain.interface() == HostInterface::Containers => {
            let list = if verb == crate::objects::PRIVILEGED { verb } else { domain.policy_list() };
            return Some(format!("containers {{ {list} = [\"{name}\"] }}"));
        }
        Domain::Http => return None,
        Domain::Process if verb == CONNECT => {
            return Some(format!("processes {{ {verb} = [\"{name}\"] }}"));
        }
        Domain::Process => return Some(format!("processes {{ {verb} = [[\"{name}\", \"**\"]] }}")),
        _ => domain.policy_list(),
    };
    let interface = domain.interface().as_str();
    Some(format!("{interface} {{\n    {list} = [\"{name}\"]\n    verbs = [\"{verb}\"]\n  }}"))
}

/// Returns `path` if it can be written in a policy file as is, without special characters.
fn as_policy_literal(path: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(path).ok()?;
    let special = |c: char| c.is_control() || matches!(c, '"' | '\\' | '*' | '$' | '%');
    (!text.contains(special)).then_some(text)
}

impl fmt::Display for DenialRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DenialRule::Phase { phase, operation } => write!(f, "the {phase} phase does not allow {operation}"),
            DenialRule::NoIntent => f.write_str("the resource has no open intent in the journal"),
            DenialRule::Effects { access } => write!(f, "the resource's effects do not allow `{}` on this path", access.as_str()),
            DenialRule::ObjectEffects { domain: Domain::Package, verb: "remove" } => {
                f.write_str("the change would also remove this package, which the resource's effects do not allow")
            }
            DenialRule::ObjectEffects { domain, verb } => {
                write!(f, "the resource's effects do not allow `{verb}` on this {}", domain.as_str())
            }
            DenialRule::ObjectNotGranted { domain, verb, .. } => {
                write!(
                    f,
                    "policy does not grant the module `{}.{verb}` for this {}",
                    domain.interface().as_str(),
                    domain.as_str()
                )
            }
            DenialRule::CommandNotGranted { missing: Some(input), .. } => {
                write!(f, "policy does not grant the program {}", escape_bytes(input.as_bytes()))
            }
            DenialRule::CommandNotGranted { verb, .. } => {
                write!(f, "policy does not grant the module `processes.{verb}` with these arguments")
            }
            DenialRule::MaintenanceNotGranted { interface, verb } => {
                write!(f, "policy does not grant the module `{}.{verb}`", interface.as_str())
            }
            DenialRule::RequestNotGranted { verb, .. } => write!(f, "policy does not grant the module `http.{verb}` for this request"),
            DenialRule::LocalAddress => f.write_str("the server has a loopback or link-local address, which both the call and the policy must spell out"),
            DenialRule::Credential => f.write_str("a secret of the block `configuration` can only be in the header that the module requests for it"),
            DenialRule::SecretForm { form } => write!(f, "the `secret` rule of the policy does not list `{form}` in `as`"),
            DenialRule::PackageVersion => f.write_str("the resource's effects name a different version of the package"),
            DenialRule::AfterDenial => f.write_str("an earlier change of this resource was denied"),
            DenialRule::PackageWords { what } => f.write_str(what),
            DenialRule::NotAsked { right } => write!(f, "the module's `describe` does not request `{right}` for this object"),
            // The guest may not know this path, so the message omits it.
            DenialRule::NotGranted { access, .. } => {
                write!(f, "policy does not grant the module `files.{}` for this path", access.as_str())
            }
            DenialRule::InterfaceNotGranted { interface } => write!(f, "policy does not grant the module `{interface}`"),
            DenialRule::PolicyDenies { pattern } => write!(f, "policy denies `{}`", escape_bytes(pattern.as_bytes())),
            DenialRule::PrivilegeFlag { flag, what } => write!(f, "{what} needs the flag `{flag}` in policy"),
            DenialRule::Protected { what } => write!(f, "no policy can allow this call for {what}"),
            DenialRule::Mountable { pattern } => write!(f, "a container may mount `{}`, and would get any file through a link at or above that path; mount a path that only root can replace", escape_bytes(pattern.as_bytes())),
            DenialRule::SecretBesideModule { module, path } => write!(f, "the module `{module}` may write `{}` or a directory above it, and so could get the secret; choose another path or a narrower mode, or list the path in `files {{ secrets }}` of the policy rule that lets that module write it", escape_bytes(path)),
            DenialRule::AssetNotListed => f.write_str("the module's `validate` did not list this asset"),
            DenialRule::SensitiveAsset => f.write_str("the asset is sensitive"),
            DenialRule::SensitiveContent => f.write_str("the content may be a sensitive value of the resource"),
            DenialRule::SecretFile { .. } => f.write_str("the file holds a secret"),
            DenialRule::SecretExposed => f.write_str(
                "the file holds a secret that policy limits, or that was moved here, so it gets no more readers: list them in `accounts` and `mode` of the `secret` rule, or remove or replace the file",
            ),
            DenialRule::SecretMode { widest } => write!(f, "policy allows at most mode {widest:04o} for a file with this secret"),
            DenialRule::SecretAccount { name } => write!(f, "the `secret` rule of the policy does not list `{name}` in `accounts`"),
            DenialRule::SecretPath { path } => write!(f, "a link leads to `{}`, which the `secret` rule of the policy does not list in `paths`", escape_bytes(path)),
            DenialRule::SecretAccessList => f.write_str("its access list names an account, and the `secret` rule of the policy limits them: run `setfacl -b` on the file"),
            DenialRule::ForeignSecret => f.write_str("the sensitive value belongs to another resource"),
            DenialRule::StagingName => f.write_str("the staging name differs from the one recorded for this operation"),
            DenialRule::NoProvider => f.write_str("no provider was selected for the resource"),
            DenialRule::Held { by, path } => write!(f, "`{by}` already claims the same object under the path `{path}`"),
            DenialRule::OfOtherManifest { manifest, by, path } => write!(f, "a symbolic link leads to `{path}`, which is already claimed by `{by}` of `{manifest}`"),
        }
    }
}
