//! Lists the packages that somebody has chosen.

use discovery::survey::{Package, Query};
use discovery::{Category, Finding, Listing, Proof, Resource, Value, ask, json};

discovery::export_function!(discover);

fn discover(found: &mut Listing<Finding>, named: Option<String>) {
    for Package { name, is_held } in ask(found, Query::Packages(named.clone())) {
        let state = if is_held { "held" } else { "installed" };
        let list = format!("package:{}", named.as_deref().unwrap_or(state));
        let resource = Resource::new(&list, json!({ "hold": is_held.then_some(true) }));
        let mut finding =
            Finding::new(Category::Packages, format!("package:{name}"), state).of("package", &name);
        finding.claim.proof = is_held.then(|| Proof::Text(r#""hold":true"#.into()));
        found.items.push(finding.declared(resource.with("name", Value::Each(vec![name]))));
    }
}
