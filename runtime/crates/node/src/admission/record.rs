//! Writes the decisions of the policy for the receipt. The record is for people and audits. No run
//! reads it.
//!
//! It is a JSON object with one member for each resource type, and one for each provider as
//! `TYPE_PROVIDER`. Each member has these fields:
//!
//! - `component`: digest of the component
//! - `by`: rules that allow it
//! - `files`: `read`, `write`, `deny`, `setuid`, `chown`, `links` and `code`
//! - `objects`: permissions for packages, units, accounts and programs, as `everything`, `rules`,
//!   `maintenance`, `commands`, `unconfined_queries` and `deny`
//! - `accounts` and `facts`: true if they may be read
//! - `secrets`: names of the node's secrets that it may use
//! - `limits`: `memory` in bytes, and `deadline_ms`

use std::collections::BTreeMap;

use host_access::{
    ArgumentsPattern, FileGrant, Grant, GrantedLimits, NamePattern, ObjectGrant, ObjectRule,
    PathPattern,
};
use runtime_model::catalog::Catalog;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{ProviderName, SecretName, TypeName};
use runtime_model::provider::module_name;
use runtime_policy::SecretReaders;
use serde_json::{Value as Json, json};

use super::modules::ComponentGrant;
use super::providers::GrantedProviders;

/// Returns the record as JSON text.
pub(super) fn to_json_text(
    catalog: &Catalog,
    granted: &BTreeMap<TypeName, ComponentGrant>,
    providers: &GrantedProviders,
    readers: &SecretReaders,
) -> String {
    let module = |(name, granted): (&TypeName, &ComponentGrant)| {
        let secrets: Vec<&SecretName> = readers
            .iter()
            .filter(|(_, users)| users.keys().any(|id| id.type_name == *name))
            .map(|(secret, _)| secret)
            .collect();
        (name.to_string(), module_record(catalog.modules[name].component, granted, &secrets))
    };

    let of_provider = |(type_name, name, granted): (&TypeName, &ProviderName, &ComponentGrant)| {
        let module = module_name(type_name, name).ok()?;
        Some((
            module.to_string(),
            module_record(catalog.providers[type_name][name].component, granted, &[]),
        ))
    };

    let providers = providers.iter().flat_map(|(type_name, known)| {
        known.iter().map(move |(name, granted)| (type_name, name, granted))
    });
    Json::Object(granted.iter().map(module).chain(providers.filter_map(of_provider)).collect())
        .to_string()
}

fn module_record(
    component: ComponentDigest,
    granted: &ComponentGrant,
    secrets: &[&SecretName],
) -> Json {
    let Grant { builtin: _, signer: _, files, accounts, objects: granted_objects, facts, limits } =
        &granted.grant;

    // `mountable` and `foreign_writers` repeat the rules of other modules.
    let FileGrant {
        read,
        write,
        deny,
        secrets: secret_files,
        setuid,
        chown,
        links,
        code,
        mountable: _,
        foreign_writers: _,
    } = files;
    let GrantedLimits { memory, deadline } = limits;

    json!({
        "component": component,
        "by": granted.by,
        "files": {
            "read": pattern_texts(read),
            "write": pattern_texts(write),
            "deny": pattern_texts(deny),
            "secrets": pattern_texts(secret_files),
            "setuid": setuid,
            "chown": chown,
            "links": links,
            "code": code,
        },
        "accounts": accounts,
        "objects": object_grant_json(granted_objects),
        "facts": facts,
        "secrets": secrets,
        "limits": { "memory": memory, "deadline_ms": deadline.map(|deadline| deadline.as_millis() as u64) },
    })
}

fn object_grant_json(grant: &ObjectGrant) -> Json {
    let ObjectGrant {
        everything,
        rules,
        maintenance,
        commands,
        requests,
        unconfined_queries,
        // It follows from the absence of a policy file.
        is_without_policy: _,
        deny,
    } = grant;

    let names = |names: &[NamePattern]| {
        names.iter().map(|name| name.as_str().to_owned()).collect::<Vec<_>>()
    };
    let rule = |rule: &ObjectRule| json!({ "domain": rule.domain.as_str(), "names": names(&rule.names), "verbs": rule.verbs });
    let lines = |patterns: &Vec<ArgumentsPattern>| {
        patterns.iter().map(ArgumentsPattern::texts).map(Json::from).collect::<Vec<_>>()
    };

    json!({
        "everything": everything.iter().map(|interface| interface.as_str()).collect::<Vec<_>>(),
        "rules": rules.iter().map(rule).collect::<Vec<_>>(),
        "maintenance": maintenance.iter().map(|(interface, verb)| format!("{}.{verb}", interface.as_str())).collect::<Vec<_>>(),
        "commands": commands.iter().map(|(verb, patterns)| ((*verb).to_owned(), lines(patterns).into())).collect::<serde_json::Map<_, _>>(),
        "requests": requests.iter().flat_map(|(verb, patterns)| patterns.iter().map(move |pattern| format!("{verb} {pattern}"))).collect::<Vec<_>>(),
        "unconfined_queries": unconfined_queries,
        "deny": deny.iter().map(|(domain, patterns)| (domain.as_str().to_owned(), names(patterns).into())).collect::<serde_json::Map<_, _>>(),
    })
}

fn pattern_texts(patterns: &[PathPattern]) -> Vec<&str> {
    patterns.iter().map(PathPattern::as_str).collect()
}
