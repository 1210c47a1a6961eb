//! Finds the arguments of built-in roles that each of their resources uses. A plan shows these arguments in place of
//! the files of the role.
//!
//! A role may put an argument into a sensitive file only, such as a URL with a password. So the catalog gets a text only
//! if the public data of a resource contains that text anyway.

use std::collections::BTreeMap;

use runtime_model::catalog::Resource;
use runtime_model::digest::AssetDigest;
use runtime_model::ids::ResourceId;
use runtime_model::review::RoleArguments;
use serde_json::Value as Json;

use super::{AssetLocation, CompiledAsset};
use crate::manifest::RoleArgument;

/// Returns the arguments for each resource of a role in `roles`.
pub(super) fn by_resource(
    roles: &BTreeMap<ResourceId, Vec<RoleArgument>>,
    resources: &[Resource],
    assets: &BTreeMap<AssetDigest, CompiledAsset>,
) -> BTreeMap<ResourceId, RoleArguments> {
    let mut by_resource = BTreeMap::new();

    for resource in resources.iter().filter(|resource| resource.id.name.is_in_role()) {
        let Some(arguments) = resource.id.role().and_then(|role| roles.get(&role)) else {
            continue;
        };
        let key = resource.id.split_key().map(|(_, key)| key);
        let used = used_arguments(arguments, key.as_deref(), &public_text(resource, assets));
        by_resource.insert(resource.id.clone(), used);
    }
    by_resource
}

/// Returns the desired state and the files of a resource, as JSON.
fn public_text(resource: &Resource, assets: &BTreeMap<AssetDigest, CompiledAsset>) -> String {
    let semantics = resource.state.semantics();
    if semantics.is_some_and(|semantics| semantics.sensitive) {
        return String::new();
    }

    let mut text = serde_json::to_string(&resource.state).unwrap_or_default();
    for asset in semantics.iter().flat_map(|semantics| &semantics.assets) {
        if let Some(CompiledAsset {
            sensitive: false, content: AssetLocation::Bytes(bytes), ..
        }) = asset.digest().and_then(|digest| assets.get(&digest))
        {
            text += &Json::from(String::from_utf8_lossy(bytes)).to_string();
        }
    }
    text
}

/// `key` is that of the resource's instance. An instance uses only its own member of a map.
fn used_arguments(arguments: &[RoleArgument], key: Option<&str>, text: &str) -> RoleArguments {
    let is_own = |argument: &RoleArgument| key.is_some() && argument.member.as_deref() == key;
    let has_member = arguments.iter().any(is_own);

    let candidates = arguments
        .iter()
        .filter(|argument| !has_member || argument.member.is_none() || is_own(argument));
    candidates
        .filter_map(|argument| Some((argument.path.clone(), public_part(&argument.value, text)?)))
        .collect()
}

/// Returns `value` with only those lines that `text` contains. `None` if most of it is missing there.
fn public_part(value: &Json, text: &str) -> Option<Json> {
    let Json::String(value) = value else {
        return (!value.is_number() || text.contains(&value.to_string())).then(|| value.clone());
    };

    // A role may indent the lines.
    let is_public = |line: &&str| {
        let quoted = Json::from(line.trim()).to_string();
        text.contains(&quoted[1..quoted.len() - 1])
    };
    let public_bytes: usize = value.lines().filter(is_public).map(str::len).sum();
    let lines: Vec<_> =
        value.lines().map(|line| if is_public(&line) { line } else { "(not shown)" }).collect();
    (public_bytes * 2 > value.len()).then(|| lines.join("\n").into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_public_text_is_kept() {
        let text = json!("server {\n  listen 80;\n  root \"/srv\";\n}").to_string();
        for (value, expected) in [
            (json!("/srv"), json!("/srv")),
            (json!("listen 80;\nroot \"/srv\";\n"), json!("listen 80;\nroot \"/srv\";")),
            (json!("root \"/srv\";\nx"), json!("root \"/srv\";\n(not shown)")),
            (json!("rest:https://ada:hush@vault"), json!(null)),
            (json!("{\n\"key\": \"hush\"\n}"), json!(null)),
            (json!(80), json!(80)),
            (json!(123_456), json!(null)),
            (json!(false), json!(false)),
        ] {
            assert_eq!(public_part(&value, &text).unwrap_or_default(), expected);
        }
    }

    #[test]
    fn instance_uses_only_its_own_member() {
        let argument = |path: &str, member: Option<&str>| RoleArgument {
            path: path.to_owned(),
            member: member.map(str::to_owned),
            value: json!(true),
        };
        let arguments = [argument("a", Some("a")), argument("b", Some("b")), argument("c", None)];

        for (key, expected) in [(Some("a"), "ac"), (Some("x"), "abc"), (None, "abc")] {
            let used: String = used_arguments(&arguments, key, "").into_keys().collect();
            assert_eq!(used, expected);
        }
    }
}
