//! A policy that is suggested for one sample refuses all others, unless it names their objects.

use runtime::builtins;
use runtime_bundle::Bundle;
use runtime_model::catalog::{Catalog, CatalogState};
use runtime_model::description::Capability;
use runtime_node::PolicyNeeds;
use runtime_node::admission::required_access;
use runtime_policy::{
    BuiltinVersion, Decision, ModuleIdentity, ModuleNeeds, Policy, parse, suggest,
};
use testkit::{InProcessNode, guests};

/// Returns a catalog for each sample of the built-in modules, except those that need a download or
/// a refresh.
fn samples() -> Vec<Catalog> {
    let node = InProcessNode::new();
    std::fs::create_dir_all(node.path("site/files")).unwrap();
    for name in ["tool.tar.gz", "app.zip", "banner.txt", "docker.asc"] {
        node.write(&format!("site/files/{name}"), "content");
    }
    let blocks =
        builtins::ALL.iter().flat_map(|builtin| builtin.samples.split("\nresource ").skip(1));
    let blocks = blocks.filter(|block| {
        !block.contains("\"https://example.com/tool\"") && !block.contains("refresh_only")
    });
    blocks
        .map(|block| {
            Bundle::open(&node.compile("site", &format!("resource {block}\n")))
                .unwrap()
                .catalog()
                .unwrap()
        })
        .collect()
}

fn is_allowed(policy: &Policy, catalog: &Catalog) -> bool {
    required_access::by_type(catalog).into_iter().all(|(name, required)| {
        let module = ModuleIdentity {
            name,
            digest: catalog.modules[name].component,
            builtin: Some(BuiltinVersion::Same),
            signer: None,
            required: &required,
        };
        matches!(policy.decide(&module), Decision::Granted { .. })
    })
}

/// Returns the names of all objects that the sample changes, and all words of its commands.
fn objects(catalog: &Catalog) -> Vec<String> {
    let resource = &catalog.resources[0];
    let changed = resource
        .effects
        .iter()
        .filter(|effect| effect.domain != "process" && effect.actions != ["read"]);
    let CatalogState::Compiled { semantics, .. } = &resource.state else {
        panic!("`{}` reads facts", resource.id)
    };
    let words = semantics.programs.iter().flat_map(|program| program.line.iter().flatten());
    changed.map(|effect| effect.key.to_string()).chain(words.cloned()).collect()
}

#[test]
fn suggested_policy_refuses_other_samples() {
    let samples = samples();
    assert!(samples.len() > 80, "{}", samples.len());
    // Policy grants a client or tool, and cannot tell the objects behind it apart.
    let is_simple = |other: &Catalog| {
        other.resources[0].claims.iter().any(|claim| claim.domain.ends_with("/name"))
    };
    for sample in &samples {
        let text = PolicyNeeds::of(sample, builtins::ALL).policy();
        let policy = parse(&text, builtins::ALL).unwrap();
        assert!(
            is_allowed(&policy, sample) && (is_simple(sample) || !text.contains("\"**\"]")),
            "{text}"
        );
        // Looking up an account needs no rule: every user may read `/etc/passwd`.
        let only_looks_up = |other: &Catalog| {
            other.resources[0]
                .effects
                .iter()
                .all(|effect| effect.domain == "user" && effect.actions == ["read"])
        };
        for other in samples.iter().filter(|other| {
            !is_simple(other)
                && *other != sample
                && !only_looks_up(other)
                && is_allowed(&policy, other)
        }) {
            let (id, objects) = (&other.resources[0].id, objects(other));
            let is_named = |object: &String| text.contains(&format!("\"{object}\""));
            assert!(
                id.type_name == sample.resources[0].id.type_name,
                "`{id}` is allowed by\n{text}"
            );
            assert!(
                !objects.is_empty() && objects.iter().all(is_named),
                "`{id}` with {objects:?} is allowed by\n{text}"
            );
        }
    }
}

#[test]
fn suggested_policy_grants_requested_secret_files() {
    let node = InProcessNode::new().with_module("volume", guests::VOLUME);
    let manifest =
        "resource \"volume\" \"a\" {\n  name = \"a\"\n  configuration { server = \"/srv\" }\n}\n";
    let catalog = Bundle::open(&node.compile("site", manifest)).unwrap().catalog().unwrap();
    let (name, required) = required_access::by_type(&catalog).pop_first().unwrap();
    let [interface, action, scope, reason] = ["files", "secrets", "/srv/*", "why"].map(Into::into);
    let needs = ModuleNeeds {
        digest: catalog.modules[name].component,
        required,
        resources: vec![&catalog.resources[0].id],
        capabilities: vec![Capability { interface, action, scope, reason, program: None }],
        signer: None,
    };
    let modules = [(name.clone(), needs)].into();
    let text = suggest(builtins::ALL, &catalog, &modules, &[].into(), &[].into(), &[]);
    assert!(text.contains("\n    secrets = [\"/srv/*\"]\n"), "{text}");
    assert!(text.contains("\n# With `secrets`, the module can read the keys"), "{text}");
}
