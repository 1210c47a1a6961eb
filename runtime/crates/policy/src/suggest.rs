//! Writes a whole policy for one bundle.

use std::collections::{BTreeMap, BTreeSet};

use host_access::text::escape;
use host_access::{CONNECT, Domain};
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::Capability;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::node_query::node_queries;

use super::queries::rule_of_queries;
use super::rule::{ModuleRule, command_line, needs_code_flag};
use super::secrets::secret_rule;
use super::{FileAttributes, RequiredAccess, SecretUses};

/// Maximum number of resources that a comment lists.
const MAX_RESOURCES_IN_COMMENT: usize = 3;

/// Component with the access that its resources need.
pub struct ModuleNeeds<'c> {
    pub digest: ComponentDigest,
    pub required: BTreeSet<RequiredAccess>,
    /// Resources that use it.
    pub resources: Vec<&'c ResourceId>,
    /// Capabilities that it requests. Empty until it is loaded.
    pub capabilities: Vec<Capability>,
    pub signer: Option<runtime_signing::PublicKey>,
}

/// Returns a policy that allows what the bundle of `catalog` needs, and little else. Each rule has a
/// comment with the resources that need it. `unknown` are resources that depend on results of
/// others.
pub fn suggest(
    builtins: runtime_model::builtins::Builtins,
    catalog: &Catalog,
    modules: &BTreeMap<TypeName, ModuleNeeds<'_>>,
    secrets: &SecretUses<'_>,
    compiled: &FileAttributes,
    unknown: &[ResourceId],
) -> String {
    let mut rules =
        vec![format!("# Allows what the manifest `{}` needs, and little else.", catalog.owner)];
    if !unknown.is_empty() {
        rules[0] += &format!(
            "\n# The needs of {} depend on results of other resources. If the policy refuses one, the run prints the missing rule.",
            list_resources(unknown.iter())
        );
    }

    let unused = catalog.configurations.keys().filter(|name| !modules.contains_key(*name));
    for name in unused.filter(|name| builtins.named(name.as_str()).is_none()) {
        rules.push(format!(
            "# `{name}` has no resources. Keep its earlier rule until a run has deleted its objects."
        ));
    }

    for (name, ModuleNeeds { digest, required, resources, capabilities, signer }) in modules {
        let is_builtin = builtins.with_digest(digest).is_some();
        let reads_secrets = |capability: &Capability| {
            !is_builtin
                && (capability.interface.as_str(), capability.action.as_str())
                    == ("files", "secrets")
        };

        // These requests are narrower than the effects, which name only programs and origins.
        let has_programs = capabilities.iter().any(|capability| capability.program.is_some());
        let names_servers = required.iter().any(|access| matches!(access, RequiredAccess::Object { verb: CONNECT, name, .. } if name.starts_with(host_access::TCP)));
        let is_detailed = |capability: &&Capability| {
            let is_server_pattern = has_programs
                && capability.action == CONNECT
                && capability.scope.contains('*')
                && !(names_servers
                    && capability.scope.starts_with(host_access::TCP)
                    && !resources.iter().any(|id| unknown.contains(id)));
            capability.program.is_some()
                || capability.interface == "http"
                || is_server_pattern
                || reads_secrets(capability)
        };

        let origins = required.iter().filter_map(|access| match access {
            RequiredAccess::Object { domain: Domain::Http, name, .. } => Some(name.to_string()),
            _ => None,
        });
        let detailed = super::requested::blocks(
            &super::at_servers(capabilities, &origins.collect())
                .iter()
                .filter(is_detailed)
                .map(|request| with_written_trees(request, required))
                .collect::<Vec<_>>(),
        );

        let is_http = |access: &&RequiredAccess| {
            matches!(access, RequiredAccess::Object { domain: Domain::Http, .. })
        };
        let others = required.iter().filter(|access| detailed.is_empty() || !is_http(access));
        if is_builtin && required.is_empty() && detailed.is_empty() {
            continue;
        }

        let digest = (!is_builtin).then_some(*digest);
        let mut rule = ModuleRule::allowing(name, digest, &others.cloned().collect());
        detailed.into_iter().for_each(|block| rule.add(block));

        let is_sensitive = |access: &RequiredAccess| matches!(access, RequiredAccess::Program { line, .. } if line.iter().any(Option::is_none));
        let notes = [
            (
                required.iter().any(|access| {
                    matches!(
                        access,
                        RequiredAccess::Object { verb: host_access::objects::PRIVILEGED, .. }
                    )
                }),
                "With `privileged`, the manifest can give a container the whole node.",
            ),
            (
                has_programs,
                "These programs act on any object of the type. One with `**` can run any code as its users, and read what they can.",
            ),
            (
                capabilities.iter().any(reads_secrets),
                "With `secrets`, the module can read the keys and passwords in these files.",
            ),
            (
                !is_builtin
                    && capabilities
                        .iter()
                        .any(|need| need.interface == "secrets" && need.action == "plain"),
                "The module can learn the secrets that you give to the attributes of its objects.",
            ),
            (
                required.iter().any(is_sensitive),
                "`*` stands for a sensitive argument, and allows any text there. A shell would run it.",
            ),
            (
                required.iter().any(needs_code_flag),
                "With `code`, the manifest can make root run any command.",
            ),
        ];
        let note: String = notes
            .iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, note)| format!("\n# {note}"))
            .collect();

        let advice = signer.as_ref().and_then(|key| super::signer_advice(key, capabilities));
        let advice: String =
            advice.iter().flat_map(|text| text.lines()).map(|line| format!("\n# {line}")).collect();

        rules.push(format!("{}{note}{advice}\n{rule}", comment(resources.iter().copied())));
    }

    for (name, resources) in secrets {
        rules.push(format!(
            "{}\n{}",
            comment(resources.iter().map(|resource| &resource.id)),
            secret_rule(builtins, &catalog.owner, name, resources, compiled)
        ));
    }

    rules.extend(health_rule(&catalog.resources));
    let queries = node_queries(catalog);
    let asking: BTreeSet<&ResourceId> = queries.values().flatten().copied().collect();
    rules.extend(
        rule_of_queries(&queries).map(|rule| format!("{}\n{rule}", comment(asking.into_iter()))),
    );

    rules.join("\n\n") + "\n"
}

/// Narrows the directories that a program may write to those of the resources.
fn with_written_trees(request: &Capability, required: &BTreeSet<RequiredAccess>) -> Capability {
    let mut request = request.clone();
    if let Some(program) = &mut request.program {
        let scopes: Vec<_> = program.writes.iter().flat_map(|scope| scope.parse()).collect();
        let trees = required.iter().filter_map(|access| match access {
            RequiredAccess::Path { access: host_access::Access::Write, path }
                if path.0.ends_with(b"/**") && crate::decide::covers(&scopes, &path.0) =>
            {
                Some(crate::rule::pattern(&path.0))
            }
            _ => None,
        });
        program.writes = trees.collect();
    }
    request
}

fn health_rule(resources: &[Resource]) -> Option<String> {
    let checked: Vec<_> = resources
        .iter()
        .flat_map(|resource| resource.health.iter().map(|health| (&resource.id, health)))
        .collect();
    let words =
        |command: &[String]| command_line(&command.iter().cloned().map(Some).collect::<Vec<_>>());
    let lines: BTreeSet<String> =
        checked.iter().map(|(_, health)| words(&health.command)).collect();
    let list: String = lines.iter().map(|line| format!("    {line},\n")).collect();
    (!lines.is_empty()).then(|| {
        format!(
            "{}\nhealth {{\n  run = [\n{list}  ]\n}}",
            comment(checked.into_iter().map(|(id, _)| id))
        )
    })
}

fn comment<'c>(resources: impl Iterator<Item = &'c ResourceId>) -> String {
    format!("# For {}.", list_resources(resources))
}

fn list_resources<'c>(resources: impl Iterator<Item = &'c ResourceId>) -> String {
    let names: Vec<String> = resources.map(|id| escape(&id.to_string())).collect();
    let more = names.len().saturating_sub(MAX_RESOURCES_IN_COMMENT);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("{}{more}", names[..names.len().min(MAX_RESOURCES_IN_COMMENT)].join(", "))
}
