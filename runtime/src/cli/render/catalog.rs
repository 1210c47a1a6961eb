//! Formats the contents of a bundle, for `inspect`.

use host_access::terminal::line;
use runtime_command::count;
use runtime_model::catalog::{
    Catalog, CatalogModule, CatalogState, Control, DeferredPart, Edge, Effect, ProviderCandidates,
    ProviderOptions, Resource,
};
use runtime_model::digest::BundleDigest;
use runtime_model::health::Health;
use runtime_model::ids::ProviderName;
use runtime_report::{size, value};

use super::{claim_text, heading, reason, row, table};

/// Returns the catalog of `bundle` as text.
pub(in crate::cli) fn render(bundle: &BundleDigest, catalog: &Catalog) -> String {
    let mut lines = table(&header_rows(bundle, catalog), "");
    lines.extend(heading("modules"));
    let module = |(name, module): (&_, &CatalogModule)| {
        vec![
            format!("{name}"),
            format!("{}", module.component),
            format!("schema {}", module.schema_version),
        ]
    };
    lines.extend(table(&catalog.modules.iter().map(module).collect::<Vec<_>>(), "  "));
    if !catalog.providers.is_empty() {
        lines.extend(heading("providers, selected on the node"));
        lines.extend(table(&provider_rows(catalog), "  "));
    }
    if !catalog.target_facts.is_empty() {
        lines.extend(heading("required facts"));
        lines.extend(
            catalog
                .target_facts
                .iter()
                .map(|(path, fact)| format!("  {} = {}", line(path), value(fact))),
        );
    }
    if !catalog.secrets.is_empty() {
        lines.extend(heading("secrets in the bundle"));
        lines.extend(catalog.secrets.iter().map(|slot| format!("  {slot}")));
    }
    if !catalog.node_secrets.is_empty() {
        lines.extend(heading("secrets on the node"));
        lines.extend(catalog.node_secrets.iter().map(|name| format!("  {name}")));
    }
    lines.extend(heading("resources, in order"));
    for resource in &catalog.resources {
        let edges = catalog.edges.iter().filter(|edge| edge.dependent == resource.id);
        lines.extend(resource_lines(resource, edges));
    }
    lines.join("\n") + "\n"
}

fn header_rows(bundle: &BundleDigest, catalog: &Catalog) -> Vec<Vec<String>> {
    let audience = match catalog.audience.as_slice() {
        [] => "any".to_owned(),
        names => names.iter().map(|name| line(name)).collect::<Vec<_>>().join(", "),
    };
    let bytes = catalog.assets.values().map(|asset| asset.size).sum();
    vec![
        row("bundle", bundle.to_string()),
        row("owner", catalog.owner.to_string()),
        row("serial", catalog.serial.to_string()),
        row("nodes", audience),
        row("assets", format!("{}, {}", count(catalog.assets.len(), "asset"), size(bytes))),
    ]
}

fn provider_rows(catalog: &Catalog) -> Vec<Vec<String>> {
    let of_type = catalog.providers.iter().flat_map(|(type_name, known)| {
        known.iter().map(move |(name, module)| {
            let component = module.component.to_string();
            let schema = format!("schema {}", module.schema_version);
            vec![format!("{name} of {type_name}"), component, schema]
        })
    });
    of_type.collect()
}

fn provider_row(providers: &ProviderCandidates) -> Vec<String> {
    let describe = |(name, candidate): (&ProviderName, &ProviderOptions)| match candidate {
        ProviderOptions::Compiled { .. } => name.to_string(),
        ProviderOptions::Deferred { .. } => format!("{name} (options evaluated on the node)"),
        ProviderOptions::Refused { message, .. } => {
            format!("{name} (not supported: {})", line(message))
        }
    };
    let names: Vec<String> = providers.candidates.iter().map(describe).collect();
    row(if providers.forced.is_some() { "provider" } else { "providers" }, names.join(", "))
}

fn resource_lines<'a>(resource: &Resource, edges: impl Iterator<Item = &'a Edge>) -> Vec<String> {
    let mut rows = state_rows(&resource.state);
    rows.extend(resource.providers.as_deref().map(provider_row));
    rows.extend(resource.claims.iter().map(|claim| row("claims", claim_text(claim))));
    rows.extend(resource.effects.iter().map(|effect| row("may", effect_text(effect))));
    rows.extend(edges.map(|edge| {
        row("after", format!("{} ({}, {})", edge.prerequisite, reason(&edge.reason), edge.source))
    }));
    rows.extend(resource.timeout_ms.map(|timeout| row("timeout", format!("{timeout} ms"))));
    rows.extend(resource.control.as_ref().map(|control| row("control", control_text(control))));
    rows.extend(resource.health.iter().map(|health| row("health", health_text(health))));
    let mut lines = vec![format!("  {}  {}", resource.id, resource.source)];
    lines.extend(table(&rows, "    "));
    lines
}

fn state_rows(state: &CatalogState) -> Vec<Vec<String>> {
    match state {
        CatalogState::Compiled { desired, semantics } => {
            let desired = desired.json();
            let mut rows = match desired.as_object() {
                Some(map) => map
                    .iter()
                    .map(|(name, desired)| {
                        row("desired", format!("{} = {}", line(name), value(desired)))
                    })
                    .collect(),
                None => vec![row("desired", value(&desired))],
            };
            if !semantics.capabilities.is_empty() {
                rows.push(row("needs", line(&semantics.capabilities.join(", "))));
            }
            rows
        }
        CatalogState::Skipped => vec![row("skipped", "the bundle has nothing of it".to_owned())],
        CatalogState::Deferred { .. } => {
            let of_part = |(block, attributes): DeferredPart<'_>| -> Vec<String> {
                let within = block.map_or_else(String::new, |block| match &block.label {
                    Some(label) => format!("{} \"{label}\" ", block.name),
                    None => format!("{} ", block.name),
                });
                attributes.keys().map(|name| line(&format!("{within}{name}"))).collect()
            };
            let names: Vec<String> = state.deferred_parts().into_iter().flat_map(of_part).collect();
            vec![row("deferred", format!("evaluated on the node: {}", names.join(", ")))]
        }
    }
}

fn effect_text(effect: &Effect) -> String {
    let qualifier = effect
        .qualifier
        .as_ref()
        .map_or_else(String::new, |qualifier| format!(" ({})", line(qualifier)));
    format!(
        "{} {} {}{qualifier}",
        line(&effect.actions.join(", ")),
        line(&effect.domain),
        effect.key
    )
}

fn control_text(control: &Control) -> String {
    match (&control.if_, &control.unless) {
        (Some(_), Some(_)) => "managed if `if` is true and `unless` is false",
        (Some(_), None) => "managed if `if` is true",
        (None, Some(_)) => "managed if `unless` is false",
        (None, None) => "none",
    }
    .to_owned()
}

fn health_text(health: &Health) -> String {
    let words: Vec<String> = health.command.iter().map(|word| line(word)).collect();
    format!("{} ({}, up to {} tries)", words.join(" "), health.format.as_str(), health.tries)
}

#[cfg(test)]
mod tests {
    use runtime_model::catalog::EdgeReason;
    use serde_json::json;

    use super::*;

    fn catalog() -> Catalog {
        serde_json::from_value(json!({
            "catalog_version": 1, "language_version": 1, "owner": "site", "serial": 3, "audience": [],
            "target_facts": {"os.family": "debian"},
            "modules": {"file": {"component": format!("sha256:{}", "1c".repeat(32)), "schema_version": 1}},
            "assets": {format!("sha256:{}", "aa".repeat(32)): {"size": 12}},
            "secrets": ["file.motd/content#0"], "node_secrets": ["db"],
            "resources": [
                {
                    "id": "file.dir", "source": {"file": "site.hcl", "line": 3, "column": 1},
                    "claims": [{"domain": "path", "key": "/srv", "qualifier": ""}],
                    "effects": [{"domain": "path", "key": "/srv", "actions": ["read", "write"], "qualifier": null}],
                    "affected_paths": ["/srv"], "timeout_ms": 5000, "control": null,
                    "state": {"compiled": {
                        "desired": {"path": "/srv", "mode": 493},
                        "semantics": {
                            "capabilities": ["files.read", "files.write"], "assets": [], "sensitive": false,
                            "accepts_refresh": false, "timeout_ms": 30000, "prerequisites": []
                        }
                    }}
                },
                {
                    "id": "file.motd", "source": {"file": "site.hcl", "line": 8, "column": 1},
                    "claims": [], "effects": [], "affected_paths": [], "timeout_ms": null, "control": null,
                    "state": {"deferred": {
                        "attributes": {"source": ["literal", "site.hcl:9:1+1", "motd"]},
                        "sources": {"source": format!("sha256:{}", "aa".repeat(32))},
                        "blocks": [{"name": "part", "label": "a", "attributes": {"b": ["literal", "site.hcl:9:1+1", 1]}}]
                    }}
                }
            ],
            "edges": [{
                "prerequisite": "file.dir", "dependent": "file.motd", "reason": "require",
                "source": {"file": "site.hcl", "line": 11, "column": 16}
            }]
        }))
        .unwrap()
    }

    #[test]
    fn catalog_is_rendered_as_text() {
        insta::assert_snapshot!(render(&BundleDigest::from_bytes([0xab; 32]), &catalog()), @r#"
        bundle  sha256:abababababababababababababababababababababababababababababababab
        owner   site
        serial  3
        nodes   any
        assets  1 asset, 12 B

        modules
          file  sha256:1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c  schema 1

        required facts
          os.family = "debian"

        secrets in the bundle
          file.motd/content#0

        secrets on the node
          db

        resources, in order
          file.dir  site.hcl:3:1
            desired  mode = 493
            desired  path = "/srv"
            needs    files.read, files.write
            claims   path /srv
            may      read, write path /srv
            timeout  5000 ms
          file.motd  site.hcl:8:1
            deferred  evaluated on the node: source, part "a" b
            after     file.dir (require, site.hcl:11:16)
        "#);
    }

    #[test]
    fn untrusted_text_is_escaped() {
        let mut hostile = catalog();
        hostile.audience = vec!["\u{1b}[31m".to_owned()];
        hostile.resources[0].source.file = "\u{1b}]0;\u{7}".to_owned();
        hostile.edges[0].reason = EdgeReason::Derived("\u{1b}c".to_owned());
        hostile.edges[0].source.file = "\u{1b}e".to_owned();
        hostile.resources[0].claims[0].domain = "\u{1b}d".to_owned();
        assert!(!render(&BundleDigest::from_bytes([0; 32]), &hostile).contains('\u{1b}'));
    }
}
