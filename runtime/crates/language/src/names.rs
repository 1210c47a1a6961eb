//! Names that a manifest declares, for resolving references.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use hcl_edit::expr as hcl;
use runtime_model::expression::SourceSpan;
use runtime_model::ids::ResourceId;
use serde_json::{Map, Value as Json};

use super::diagnostic::Diagnostic;
use super::references::resource_step;
use super::suggest;

/// Reserved first words of references. They cannot be names of resource types.
pub const RESERVED: [&str; 12] = [
    "var", "local", "facts", "path", "self", "each", "hosts", "count", "data", "module", "output",
    "role",
];

/// Members of `host`: the entry of the inventory for which a manifest is compiled.
pub const HOST_MEMBERS: [&str; 4] = ["address", "labels", "name", "variables"];

/// Returns the name of the variable with the value of `host.MEMBER`. No identifier contains a dot.
pub fn host_member(member: &str) -> String {
    format!("host.{member}")
}

/// Returns the name of the local with the value of an output. No identifier contains a dot.
pub fn output(name: &str) -> String {
    format!("output.{name}")
}

/// Returns the name of the local with the value of a role's variable.
pub fn parameter(name: &str) -> String {
    format!("var.{name}")
}

/// Returns the name that a local of a role has in the manifest that uses the role.
pub fn local_of(role: &ResourceId, name: &str) -> String {
    format!("{}/{name}", role.name)
}

/// Splits the name of a role's local into the role and its own name. Reverses [`local_of`].
pub fn split_local(name: &str) -> Option<(ResourceId, &str)> {
    let (role, own) = name.rsplit_once('/')?;
    Some((ResourceId::of_role(role).ok()?, own))
}

#[derive(Debug, Clone, Default)]
pub struct DeclaredNames {
    /// Names of `variable` blocks.
    pub variables: BTreeSet<String>,
    /// Members of `locals` blocks.
    pub locals: BTreeSet<String>,
    /// Names of `resource` blocks, by type.
    pub resources: BTreeMap<String, BTreeSet<String>>,
    /// Names of `role` blocks.
    pub roles: BTreeSet<String>,
    /// Resources and roles with `for_each`.
    pub groups: BTreeSet<ResourceId>,
    /// Types and names of `resource` blocks with an invalid header. That error is already
    /// reported, so references to them cause no further errors.
    pub invalid_resources: BTreeSet<(String, String)>,
    /// Entries of the inventory, for `hosts["NAME"]`.
    pub hosts: Map<String, Json>,
    /// True for a role from git. It can read neither `host` nor `hosts`.
    pub is_from_git: bool,
    /// Set once an expression with these names reads `facts`.
    pub reads_facts: OnceLock<()>,
    /// Set once an expression reads `hosts` or calls `host_facts`.
    pub reads_hosts: OnceLock<()>,
}

impl DeclaredNames {
    /// Returns true if the resource is declared.
    pub fn has_resource(&self, id: &ResourceId) -> bool {
        if id.is_role() {
            return self.roles.contains(id.name.as_str());
        }
        self.resources
            .get(id.type_name.as_str())
            .is_some_and(|names| names.contains(id.name.as_str()))
    }

    /// Returns true if the expression begins with the address of a resource with an invalid
    /// header.
    pub fn refers_to_invalid(&self, expression: &hcl::Expression) -> bool {
        let hcl::Expression::Traversal(traversal) = expression else { return false };
        let hcl::Expression::Variable(type_name) = &traversal.expr else { return false };
        let name = traversal.operators.first().and_then(resource_step);
        name.is_some_and(|name| {
            self.invalid_resources.contains(&(type_name.as_str().to_owned(), name.to_owned()))
        })
    }

    /// Returns the error for a `var.NAME` that does not exist.
    pub fn unknown_variable(&self, span: &SourceSpan, name: &str) -> Diagnostic {
        let hint = suggest::one_of(name, self.variables.iter().map(String::as_str));
        Diagnostic::error(span, format!("unknown variable `{name}`"))
            .label("not declared in this manifest")
            .hint(hint.unwrap_or_else(|| format!("declare it: `variable \"{name}\" {{}}`")))
    }

    /// Returns the error for a `local.NAME` that does not exist.
    pub fn unknown_local(&self, span: &SourceSpan, name: &str) -> Diagnostic {
        Diagnostic::error(span, format!("unknown local `{name}`"))
            .label("not defined in a `locals` block")
            .hint(suggest::one_of(name, self.locals.iter().map(String::as_str)))
    }

    /// Returns the error for a `hosts["NAME"]` that does not exist.
    pub fn unknown_host(&self, span: &SourceSpan, name: &str) -> Diagnostic {
        let hint = suggest::one_of(name, self.hosts.keys().map(String::as_str));
        Diagnostic::error(span, format!("unknown host `{name}`"))
            .label("not in the inventory")
            .hint(
                hint.or_else(|| Some("describe it in `hosts.hcl`, beside the manifest".to_owned())),
            )
    }

    /// Returns the error for a resource that does not exist.
    pub fn unknown_resource(&self, span: &SourceSpan, id: &ResourceId) -> Diagnostic {
        let message = Diagnostic::error(span, format!("unknown resource `{id}`"))
            .label("not declared in this manifest");
        let Some(names) = self.resources.get(id.type_name.as_str()) else {
            let types = self.resources.keys().map(String::as_str);
            return message.hint(suggest::did_you_mean(id.type_name.as_str(), types));
        };
        message.hint(suggest::one_of(id.name.as_str(), names.iter().map(String::as_str)))
    }

    /// Returns the error for a `role.NAME` that does not exist.
    pub fn unknown_role(&self, span: &SourceSpan, name: &str) -> Diagnostic {
        Diagnostic::error(span, format!("unknown role `{name}`"))
            .label("not declared in this manifest")
            .hint(suggest::one_of(name, self.roles.iter().map(String::as_str)))
    }

    /// Returns the error for an unknown first word. `bound` are the names bound by `for`
    /// expressions.
    pub fn unknown_root(&self, span: &SourceSpan, name: &str, bound: &[String]) -> Diagnostic {
        let message = Diagnostic::error(span, format!("unknown name `{name}`"));
        if name == "each" {
            let hint = "use `each.key` and `each.value` only in a resource with `for_each`";
            return message.label("not available here").hint(hint.to_owned());
        }
        if self.variables.contains(name) {
            return message.hint(format!("write `var.{name}` to read the variable"));
        }
        if self.locals.contains(name) {
            return message.hint(format!("write `local.{name}` to read the local"));
        }
        if let Some(hint) = foreign_name_hint(name) {
            return message.hint(hint);
        }
        let roots = ["var", "local", "facts"];
        let candidates = bound
            .iter()
            .map(String::as_str)
            .chain(roots)
            .chain(self.resources.keys().map(String::as_str));
        message.hint(suggest::did_you_mean(name, candidates).unwrap_or_else(|| {
            format!(
                "for text, write `\"{name}\"`; for a variable, declare it and write `var.{name}`"
            )
        }))
    }
}

/// Returns advice for a name that YAML, Ansible or a shell knows.
fn foreign_name_hint(name: &str) -> Option<String> {
    let hint = match name.to_ascii_lowercase().as_str() {
        "yes" | "on" | "true" => "write `true`",
        "no" | "off" | "false" => "write `false`",
        "none" | "nil" | "null" => "write `null`",
        "item" => "in a resource with `for_each`, write `each.value`",
        "inventory_hostname" => "write `host.name`",
        _ if name.starts_with("ansible_") => {
            "write a fact, such as `facts.hostname` or `facts.os.family`; `runtime facts` lists them"
        }
        _ if !name.contains(char::is_lowercase) => {
            return Some(format!("for a variable of the shell, write `$${{{name}}}` or `${name}`"));
        }
        _ => return None,
    };
    Some(hint.to_owned())
}
