//! Consistency rules of a catalog, one function for each rule.

mod providers;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};

use host_access::text::truncate;
use host_access::{Domain, PATH};
use runtime_model::asset::AssetRef;
use runtime_model::attribute_path::AttributePath;
use runtime_model::catalog::{
    Catalog, CatalogState, Claim, Control, DeferredBlock, Effect, Footprint, MAX_TIMEOUT_MS,
    ProviderOptions, Resource, Semantics,
};
use runtime_model::description::{LABEL_RULE, MAX_CHILD_BLOCKS, is_label};
use runtime_model::digest::AssetDigest;
use runtime_model::expression::ExpressionKind;
use runtime_model::health::Health;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::key::Key;

use super::catalog::CatalogError;
use super::limits::{MAX_ASSET_BYTES, MAX_EDGES, MAX_RESOURCES};

/// Maximum length of names that [`check_word`] checks, in bytes.
const MAX_WORD_BYTES: usize = 127;

/// Checks all rules. Returns the first violation.
pub(super) fn check(catalog: &Catalog) -> Result<(), CatalogError> {
    check_counts(catalog)?;
    let order = check_unique(catalog)?;
    check_edges(catalog, &order)?;
    check_modules(catalog)?;
    check_assets(catalog)?;
    providers::check(catalog)?;
    secrets::check(catalog)?;
    catalog.resources.iter().try_for_each(|resource| check_exports(resource, &order))?;
    catalog.resources.iter().try_for_each(check_resource)
}

fn check_counts(catalog: &Catalog) -> Result<(), CatalogError> {
    let counts = [
        ("resources", catalog.resources.len(), MAX_RESOURCES),
        ("edges", catalog.edges.len(), MAX_EDGES),
    ];
    for (what, count, cap) in counts {
        if count > cap {
            return Err(CatalogError::rule(
                format!("`{what}`"),
                format!("{count} entries exceed the limit of {cap}"),
            ));
        }
    }
    Ok(())
}

/// Checks that resources are unique. Returns the position of each.
fn check_unique(catalog: &Catalog) -> Result<BTreeMap<&ResourceId, usize>, CatalogError> {
    let mut order = BTreeMap::new();
    for (position, resource) in catalog.resources.iter().enumerate() {
        if order.insert(&resource.id, position).is_some() {
            return Err(rule_error(resource, "it is declared twice"));
        }
    }
    Ok(order)
}

fn check_edges(
    catalog: &Catalog,
    order: &BTreeMap<&ResourceId, usize>,
) -> Result<(), CatalogError> {
    if !catalog.edges.windows(2).all(|pair| pair[0].key() < pair[1].key()) {
        return Err(CatalogError::rule(
            "`edges`",
            "the entries are out of order or contain a duplicate",
        ));
    }
    for edge in &catalog.edges {
        let at = || {
            format!("edge from `{}` to `{}` ({})", edge.prerequisite, edge.dependent, edge.source)
        };
        if edge.prerequisite == edge.dependent {
            return Err(CatalogError::rule(at(), "a resource cannot depend on itself"));
        }
        let (Some(first), Some(second)) =
            (order.get(&edge.prerequisite), order.get(&edge.dependent))
        else {
            return Err(CatalogError::rule(at(), "one of the two resources is not in the catalog"));
        };
        if first >= second {
            return Err(CatalogError::rule(
                at(),
                "the catalog lists the resources in the opposite order",
            ));
        }
    }
    Ok(())
}

fn check_modules(catalog: &Catalog) -> Result<(), CatalogError> {
    let used: BTreeSet<&TypeName> =
        catalog.resources.iter().map(|resource| &resource.id.type_name).collect();
    if let Some(missing) = used.iter().find(|name| !catalog.modules.contains_key(**name)) {
        return Err(CatalogError::rule(format!("type `{missing}`"), "no module implements it"));
    }
    if let Some(extra) = catalog.modules.keys().find(|name| !used.contains(name)) {
        return Err(CatalogError::rule(format!("module `{extra}`"), "no resource has this type"));
    }
    let mut components = BTreeMap::new();
    let providers = providers::modules(catalog)?;
    for (name, module) in
        catalog.modules.iter().map(|(name, module)| (name.clone(), module)).chain(providers)
    {
        if module.schema_version == 0 {
            return Err(CatalogError::rule(
                format!("module `{name}`"),
                "the schema version must be at least 1",
            ));
        }
        if let Some(other) = components.insert(module.component, name.clone()) {
            return Err(CatalogError::rule(
                format!("module `{name}`"),
                format!("it has the same component as `{other}`"),
            ));
        }
    }
    Ok(())
}

/// Returns the digests of the assets that a resource refers to.
fn asset_digests(resource: &Resource) -> Vec<AssetDigest> {
    let own: Vec<AssetDigest> = match &resource.state {
        CatalogState::Compiled { semantics, .. } => {
            semantics.assets.iter().filter_map(AssetRef::digest).collect()
        }
        CatalogState::Deferred { sources, .. } => sources.values().copied().collect(),
        CatalogState::Skipped => Vec::new(),
    };
    let of_options = |candidate: &ProviderOptions| -> Vec<AssetDigest> {
        match candidate {
            ProviderOptions::Compiled { semantics, .. } => {
                semantics.assets.iter().filter_map(AssetRef::digest).collect()
            }
            ProviderOptions::Deferred { sources, .. } => sources.values().copied().collect(),
            ProviderOptions::Refused { .. } => Vec::new(),
        }
    };
    let candidates = resource.providers.iter().flat_map(|providers| providers.candidates.values());
    own.into_iter().chain(candidates.flat_map(of_options)).collect()
}

/// Checks that `assets` lists exactly the assets that resources refer to.
fn check_assets(catalog: &Catalog) -> Result<(), CatalogError> {
    let mut named: BTreeSet<AssetDigest> = BTreeSet::new();
    for resource in &catalog.resources {
        let digests = asset_digests(resource);
        if let Some(missing) = digests.iter().find(|digest| !catalog.assets.contains_key(*digest)) {
            return Err(rule_error(resource, &format!("its asset `{missing}` is not in `assets`")));
        }
        named.extend(digests);
    }
    for (digest, asset) in &catalog.assets {
        if asset.size > MAX_ASSET_BYTES {
            return Err(CatalogError::rule(
                format!("asset `{digest}`"),
                format!("it exceeds the limit of {MAX_ASSET_BYTES} bytes"),
            ));
        }
        if !named.contains(digest) {
            return Err(CatalogError::rule(
                format!("asset `{digest}`"),
                "no resource refers to it",
            ));
        }
    }
    Ok(())
}

/// Checks that every resource that an expression reads is in the catalog.
fn check_exports(
    resource: &Resource,
    order: &BTreeMap<&ResourceId, usize>,
) -> Result<(), CatalogError> {
    for expression in resource.expressions() {
        let mut unknown = None;
        expression.walk(&mut |part| match &part.kind {
            ExpressionKind::Export { resource: read, .. } if !order.contains_key(read) => {
                unknown = Some(read)
            }
            _ => {}
        });
        if let Some(unknown) = unknown {
            return Err(rule_error(
                resource,
                &format!("it reads `{unknown}`, which is not in the catalog"),
            ));
        }
    }
    Ok(())
}

fn check_resource(resource: &Resource) -> Result<(), CatalogError> {
    if resource.source.line == 0 || resource.source.column == 0 {
        return Err(rule_error(resource, "the line and column of its source must be at least 1"));
    }
    check_timeout(resource, resource.timeout_ms.unwrap_or(1))?;
    check_ascending(resource, "claims", &resource.claims)?;
    check_ascending(resource, "effects", &resource.effects)?;
    check_ascending(resource, "affected paths", &resource.affected_paths)?;
    resource.claims.iter().try_for_each(|claim| check_claim(resource, claim))?;
    resource.effects.iter().try_for_each(|effect| check_effect(resource, effect))?;
    resource.affected_paths.iter().try_for_each(|path| check_path(resource, path))?;
    if let Some(problem) = resource.health.iter().find_map(Health::problem) {
        return Err(rule_error(resource, problem));
    }
    if resource.control.as_ref().is_some_and(|control| control.conditions().next().is_none()) {
        return Err(rule_error(resource, "its `control` is empty"));
    }
    match &resource.state {
        CatalogState::Compiled { semantics, .. } => check_semantics(resource, semantics),
        CatalogState::Deferred { sources, blocks, .. } => check_deferred(resource, sources, blocks),
        CatalogState::Skipped => {
            let is_empty =
                resource.footprint() == Footprint::default() && resource.providers.is_none();
            if is_empty && resource.control.as_deref().is_some_and(Control::always_skips) {
                Ok(())
            } else {
                Err(rule_error(
                    resource,
                    "a skipped state needs a constant `control`, and no claims, effects or providers",
                ))
            }
        }
    }
}

fn check_deferred(
    resource: &Resource,
    sources: &BTreeMap<String, AssetDigest>,
    blocks: &[DeferredBlock],
) -> Result<(), CatalogError> {
    if blocks.len() > MAX_CHILD_BLOCKS {
        return Err(rule_error(resource, &format!("it has more than {MAX_CHILD_BLOCKS} blocks")));
    }
    for block in blocks {
        check_word(resource, "block", &block.name)?;
        if block.label.as_deref().is_some_and(|label| !is_label(label)) {
            return Err(rule_error(
                resource,
                &format!("a block `{}` has an invalid label: {LABEL_RULE}", block.name),
            ));
        }
    }
    for (_, attributes) in resource.state.deferred_parts() {
        attributes.keys().try_for_each(|name| check_word(resource, "attribute", name))?;
    }
    match sources.keys().find(|path| !names_attribute(resource, path)) {
        Some(path) => {
            let path: String = truncate(path, 80);
            Err(rule_error(resource, &format!("the source `{path}` is not one of its attributes")))
        }
        None => Ok(()),
    }
}

/// Returns true if `path` names an attribute that is set.
fn names_attribute(resource: &Resource, path: &str) -> bool {
    let Ok(AttributePath { block, name: Some(name) }) = path.parse() else { return false };
    let parts = resource.state.deferred_parts();
    let block_name = block.as_ref().map(|(name, _)| name.as_str());
    let mut same = parts.iter().filter(|(of, _)| of.map(|of| of.name.as_str()) == block_name);
    same.nth(block.as_ref().map_or(0, |(_, index)| *index))
        .is_some_and(|(_, attributes)| attributes.contains_key(&name))
}

fn check_semantics(resource: &Resource, semantics: &Semantics) -> Result<(), CatalogError> {
    check_timeout(resource, semantics.timeout_ms)?;
    check_ascending(resource, "capabilities", &semantics.capabilities)?;
    check_ascending(resource, "assets", &semantics.assets)?;
    check_ascending(resource, "prerequisites", &semantics.prerequisites)?;
    semantics.capabilities.iter().try_for_each(|capability| check_capability(resource, capability))
}

fn check_capability(resource: &Resource, capability: &str) -> Result<(), CatalogError> {
    let Some((interface, action)) = capability.split_once('.') else {
        let rule = format!("the capability `{capability}` must have the form INTERFACE.ACTION");
        return Err(rule_error(resource, &rule));
    };
    check_word(resource, "interface", interface)?;
    check_word(resource, "action", action)
}

fn check_timeout(resource: &Resource, timeout_ms: u64) -> Result<(), CatalogError> {
    if (1..=MAX_TIMEOUT_MS).contains(&timeout_ms) {
        return Ok(());
    }
    Err(rule_error(resource, &format!("its timeout must be between 1 and {MAX_TIMEOUT_MS} ms")))
}

fn check_claim(resource: &Resource, claim: &Claim) -> Result<(), CatalogError> {
    check_domain(resource, &claim.domain)?;
    check_key(resource, &claim.domain, &claim.key)
}

fn check_effect(resource: &Resource, effect: &Effect) -> Result<(), CatalogError> {
    if effect.domain != host_access::SECRET {
        check_domain(resource, &effect.domain)?;
    }
    if effect.actions.is_empty() {
        return Err(rule_error(resource, "an effect has no actions"));
    }
    check_ascending(resource, "actions", &effect.actions)?;
    effect.actions.iter().try_for_each(|action| check_word(resource, "action", action))?;
    check_key(resource, &effect.domain, &effect.key)
}

/// Accepts a domain of the host, or `TYPE/WORD` with the resource's own type.
fn check_domain(resource: &Resource, domain: &str) -> Result<(), CatalogError> {
    if domain == PATH || Domain::parse(domain).is_some() {
        return Ok(());
    }
    match domain.split_once('/') {
        Some((owner, word)) if owner == resource.id.type_name.as_str() => {
            check_word(resource, "domain", word)
        }
        _ => Err(rule_error(
            resource,
            &format!(
                "unknown domain `{domain}`: expected a domain of the host or of its resource type"
            ),
        )),
    }
}

fn check_key(resource: &Resource, domain: &str, key: &Key) -> Result<(), CatalogError> {
    if domain == PATH {
        return check_path(resource, key);
    }
    if key.0.is_empty() || key.0.contains(&0) {
        return Err(rule_error(
            resource,
            "the key of a claim or effect is empty or contains a NUL byte",
        ));
    }
    Ok(())
}

/// Accepts an absolute path without empty parts, `.`, `..` and zero bytes. It may end in `/**`.
fn check_path(resource: &Resource, path: &Key) -> Result<(), CatalogError> {
    let whole = path.0.strip_suffix(b"/**").unwrap_or(&path.0);
    let mut parts = whole.split(|byte| *byte == b'/');
    let absolute = parts.next().is_some_and(<[u8]>::is_empty);
    let is_root = path.0 == b"/" || path.0 == b"/**";
    let plain =
        |part: &[u8]| !part.is_empty() && part != b"." && part != b".." && !part.contains(&0);
    if absolute && (is_root || (whole.len() > 1 && parts.all(plain))) {
        return Ok(());
    }
    Err(rule_error(resource, &format!("`{path}` is not a normalized absolute path")))
}

/// Accepts lower-case letters, digits, `_` and `-`.
fn check_word(resource: &Resource, what: &str, word: &str) -> Result<(), CatalogError> {
    let plain = word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-'));
    if plain && !word.is_empty() && word.len() <= MAX_WORD_BYTES {
        return Ok(());
    }
    let word: String = truncate(word, 80);
    Err(rule_error(resource, &format!("`{word}` is not a valid {what}")))
}

fn check_ascending<T: Ord>(
    resource: &Resource,
    what: &str,
    items: &[T],
) -> Result<(), CatalogError> {
    if is_ascending(items) {
        Ok(())
    } else {
        Err(rule_error(resource, &format!("its {what} are out of order or contain a duplicate")))
    }
}

fn is_ascending<T: Ord>(items: &[T]) -> bool {
    items.windows(2).all(|pair| pair[0] < pair[1])
}

fn rule_error(resource: &Resource, rule: &str) -> CatalogError {
    CatalogError::rule(format!("resource `{}`", resource.id), rule)
}
