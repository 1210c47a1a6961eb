//! Hosts of an Ansible inventory, from the output of `ansible-inventory --list`.

use std::collections::{BTreeMap, BTreeSet};

use runtime_language::value::Value;
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use super::{Host, VariableLayer, VariableOrigin};

#[derive(Deserialize)]
struct Inventory {
    #[serde(rename = "_meta")]
    meta: Meta,
    #[serde(flatten)]
    groups: BTreeMap<String, Group>,
}

#[derive(Deserialize)]
struct Meta {
    hostvars: BTreeMap<String, Map<String, Json>>,
}

#[derive(Deserialize)]
struct Group {
    #[serde(default)]
    hosts: BTreeSet<String>,
    #[serde(default)]
    children: Vec<String>,
}

/// Returns the hosts of an inventory. Their labels are the groups, also those of groups.
pub fn hosts_of_inventory(list: &[u8]) -> serde_json::Result<Vec<Host>> {
    let Inventory { meta, groups } = serde_json::from_slice(list)?;
    let mut labels: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for name in groups.keys() {
        for host in members(&groups, name) {
            labels.entry(host).or_default().push(name.clone());
        }
    }
    let host = |(name, labels): (&str, Vec<String>)| {
        let mut variables = meta.hostvars.get(name).cloned().unwrap_or_default();
        let address = address(name, &variables);
        let foreign_route = foreign_route(&variables);
        // Only Ansible can evaluate its templates, and it does not decrypt the values of `sops`.
        let is_raw = |value: &Json| {
            ["{{", "{%", "__ansible_vault", "ENC[AES256_GCM,"]
                .iter()
                .any(|mark| value.to_string().contains(mark))
        };
        variables.retain(|name, _| !name.starts_with("ansible_"));
        let names: Vec<String> = variables.keys().cloned().collect();
        variables.retain(|_, value| !is_raw(value));
        let variables: BTreeMap<_, _> = variables
            .into_iter()
            .filter_map(|(name, json)| Some((name, Value::from_json(&json).ok()?)))
            .collect();
        let unreadable = names.into_iter().filter(|name| !variables.contains_key(name)).collect();
        let origin = VariableOrigin {
            layer: VariableLayer::Host(name.to_owned()),
            file: "the inventory".to_owned(),
        };
        let origins = variables.keys().map(|name| (name.clone(), vec![origin.clone()])).collect();
        Host { address, labels, variables, origins, unreadable, foreign_route, ..Host::new(name) }
    };
    Ok(labels.into_iter().map(host).collect())
}

/// Returns the hosts in a group and in its children.
fn members<'g>(groups: &'g BTreeMap<String, Group>, name: &'g str) -> BTreeSet<&'g str> {
    let mut visited = BTreeSet::new();
    let mut hosts = BTreeSet::new();
    let mut pending = vec![name];
    while let Some(name) = pending.pop() {
        if let Some(group) = groups.get(name)
            && visited.insert(name)
        {
            hosts.extend(group.hosts.iter().map(String::as_str));
            pending.extend(group.children.iter().map(String::as_str));
        }
    }
    hosts
}

/// Returns the destination for `ssh`.
fn address(name: &str, variables: &Map<String, Json>) -> String {
    let setting = |name: &str| {
        variables.get(&format!("ansible_ssh_{name}")).or(variables.get(&format!("ansible_{name}")))
    };
    let text = |name: &str| match setting(name)? {
        Json::String(text) => Some(text.clone()),
        Json::Number(number) => Some(number.to_string()),
        _ => None,
    };
    let host = text("host").unwrap_or_else(|| name.to_owned());
    let user = text("user").map(|user| user + "@").unwrap_or_default();
    match text("port") {
        Some(port) if host.contains(':') => format!("ssh://{user}[{host}]:{port}"),
        Some(port) => format!("ssh://{user}{host}:{port}"),
        None => format!("{user}{host}"),
    }
}

/// Returns a variable with which Ansible may reach another machine than `ssh` does at the address.
fn foreign_route(variables: &Map<String, Json>) -> Option<String> {
    const ROUTING_OPTIONS: [&str; 8] =
        ["proxy", "hostname", "port", "user", "-j", "-f", "-p", "-l"];
    let is_foreign = |(name, value): &(&String, &Json)| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_lowercase);
        let is_template = ["{{", "{%", "__ansible_vault"].iter().any(|mark| text.contains(mark));
        let words = || text.split([' ', '"', '\'', '=']).map(|word| word.trim_start_matches("-o"));
        let is_routing = |word: &str| {
            word != "userknownhostsfile"
                && ROUTING_OPTIONS.iter().any(|option| word.starts_with(option))
        };
        match name.strip_prefix("ansible_").map(|name| name.trim_start_matches("ssh_")) {
            Some("connection") => !matches!(
                text.trim_start_matches("ansible.builtin."),
                "ssh" | "smart" | "paramiko" | "paramiko_ssh"
            ),
            Some("host" | "port" | "user") => is_template,
            Some("args" | "common_args" | "extra_args") => is_template || words().any(is_routing),
            Some("executable") => name.contains("ssh"),
            _ => false,
        }
    };
    variables.iter().find(is_foreign).map(|(name, _)| name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Output of `ansible-inventory` 2.19.
    const LIST: &str = r#"{
        "_meta": {
            "hostvars": {
                "db1": { "ansible_host": "fd00::5", "ansible_ssh_port": 2222, "greeting": "Hello" },
                "web1": { "ansible_user": "admin", "greeting": "Hello", "role": "front", "key": "ENC[AES256_GCM,data:a]", "url": "{{ base }}/a" }
            },
            "profile": "inventory_legacy"
        },
        "all": { "children": ["ungrouped", "site"] },
        "db": { "hosts": ["db1"] },
        "site": { "children": ["web", "db"] },
        "ungrouped": { "hosts": ["mail"] },
        "web": { "hosts": ["web1"] }
    }"#;

    #[test]
    fn other_routes_are_found() {
        for (name, value, is_foreign) in [
            ("ansible_connection", "local", true),
            ("ansible_connection", "ssh", false),
            ("ansible_host", "{{ ip }}", true),
            ("ansible_ssh_common_args", "-o ProxyJump=bastion", true),
            ("ansible_ssh_extra_args", "-J bastion", true),
            ("ansible_ssh_common_args", "-o UserKnownHostsFile=/dev/null", false),
        ] {
            let variables = Map::from_iter([(name.to_owned(), value.into())]);
            assert_eq!(foreign_route(&variables).is_some(), is_foreign, "{name} = {value}");
        }
    }

    #[test]
    fn inventory_becomes_hosts() {
        let hosts = hosts_of_inventory(LIST.as_bytes()).unwrap();
        let short: Vec<String> = hosts
            .iter()
            .map(|host| format!("{} {} {}", host.name, host.address, host.labels.join(",")))
            .collect();
        assert_eq!(
            short,
            [
                "db1 ssh://[fd00::5]:2222 all,db,site",
                "mail mail all,ungrouped",
                "web1 admin@web1 all,site,web"
            ]
        );
        assert_eq!(hosts[2].unreadable.iter().collect::<Vec<_>>(), ["key", "url"]);
        assert_eq!(hosts[0].network_address(), "fd00::5");
        assert_eq!(
            Value::object(hosts[2].variables.clone()).unwrap().json().unwrap(),
            serde_json::json!({ "greeting": "Hello", "role": "front" })
        );
    }
}
