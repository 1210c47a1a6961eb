//! Hosts in JSON, such as the output of `terraform output -json`.

use std::collections::BTreeMap;

use runtime_language::value::{Marks, Value};
use serde::Deserialize;
use serde_json::Value as Json;

use super::Host;

/// Output of Terraform that has the hosts.
const OUTPUT_NAME: &str = "hosts";

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct Entry {
    name: Option<String>,
    address: Option<String>,
    labels: Vec<String>,
    variables: BTreeMap<String, Json>,
}

/// Parses an object with an address or an entry for each name, or a list of those. Returns `None` for an inventory of
/// Ansible, and otherwise the reason why the text is invalid. No reason quotes a value.
pub fn hosts_of_json(text: &str) -> Result<Option<Vec<Host>>, String> {
    let json: Json = serde_json::from_str(text).map_err(|error| {
        format!("invalid JSON at line {}, column {}", error.line(), error.column())
    })?;
    let is_group =
        |member: &Json| ["hosts", "children"].iter().any(|key| member.get(key).is_some());
    let is_output = |member: &Json| member.get("value").is_some() && member.get("type").is_some();
    let (hosts, is_sensitive) = match json.as_object() {
        Some(members) if members.values().any(is_group) => return Ok(None),
        Some(outputs) if outputs.values().any(is_output) => {
            let names = outputs.keys().map(String::as_str).collect::<Vec<_>>().join("`, `");
            let output = outputs.get(OUTPUT_NAME).ok_or_else(|| {
                format!("Terraform has no output `{OUTPUT_NAME}`, only `{names}`")
            })?;
            (&output["value"], output["sensitive"] == true)
        }
        _ => (&json, false),
    };
    let entries: Vec<(Option<&String>, &Json)> = match hosts {
        Json::Object(members) => members.iter().map(|(name, entry)| (Some(name), entry)).collect(),
        Json::Array(items) => items.iter().map(|entry| (None, entry)).collect(),
        _ => return Err("it is neither an object nor a list".to_owned()),
    };
    let hosts = entries
        .into_iter()
        .map(|(name, entry)| host(name, entry, is_sensitive))
        .collect::<Result<Vec<_>, _>>()?;
    match hosts
        .iter()
        .enumerate()
        .find(|(index, host)| hosts[..*index].iter().any(|other| other.name == host.name))
    {
        Some((_, host)) => Err(format!("it has the host `{}` twice", host.name)),
        None => Ok(Some(hosts)),
    }
}

fn host(name: Option<&String>, json: &Json, is_sensitive: bool) -> Result<Host, String> {
    let subject = name.map_or("a host".to_owned(), |name| format!("the host `{name}`"));
    let entry = match json {
        Json::String(address) => Entry { address: Some(address.clone()), ..Entry::default() },
        // Terraform has null for a machine without a public address. Its name might lead to another machine.
        json if json.is_null() || json.get("address").is_some_and(Json::is_null) => return Err(format!("{subject} has no address")),
        json => Entry::deserialize(json).map_err(|_| format!("{subject} may have only the text `address`, the list `labels` and the object `variables`"))?,
    };
    let name = name
        .or(entry.name.as_ref())
        .or(entry.address.as_ref())
        .ok_or("a host in the list has no `name`")?;
    let address = entry.address.clone().unwrap_or_else(|| name.clone());
    if name.is_empty() || address.is_empty() {
        return Err(format!("{subject} has an empty name or address"));
    }
    let variable = |(name, json): (&String, &Json)| {
        let value =
            Value::from_json(json).map_err(|error| format!("`{name}` of {subject}: {error}"))?;
        Ok((name.clone(), if is_sensitive { value.marked(&Marks::sensitive()) } else { value }))
    };
    let variables = entry.variables.iter().map(variable).collect::<Result<_, String>>()?;
    Ok(Host { address, labels: entry.labels.clone(), variables, ..Host::new(name) })
}

#[cfg(test)]
mod tests {
    #[test]
    fn hosts_have_several_forms() {
        for (text, expected) in [
            (r#"{"a": "10.0.0.5", "b": {"labels": ["web"]}}"#, "a=10.0.0.5 b=b"),
            (r#"["10.0.0.5", {"name": "b", "address": "root@b"}]"#, "10.0.0.5=10.0.0.5 b=root@b"),
            (
                r#"{"hosts": {"type": [], "value": {"a": "x"}}, "other": {"type": "string", "value": ""}}"#,
                "a=x",
            ),
            (
                r#"{"ip": {"type": "string", "value": "x"}}"#,
                "Terraform has no output `hosts`, only `ip`",
            ),
            (r#"{"a": {"address": null}}"#, "the host `a` has no address"),
            (r#"{"a": {"adress": "x"}}"#, "the host `a` may have only"),
            (r#"["a", "a"]"#, "it has the host `a` twice"),
            (r#"{"all": {"hosts": {"a": {}}}}"#, "Ansible"),
        ] {
            let found = match super::hosts_of_json(text) {
                Ok(Some(hosts)) => hosts
                    .iter()
                    .map(|host| format!("{}={}", host.name, host.address))
                    .collect::<Vec<_>>()
                    .join(" "),
                Ok(None) => "Ansible".to_owned(),
                Err(reason) => reason,
            };
            assert!(found.starts_with(expected), "{text}: {found}");
        }
    }
}
