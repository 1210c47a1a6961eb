//! Parses `hosts.hcl`: the machines that `--on` can name.

use std::collections::BTreeMap;
use std::sync::Arc;

use runtime_language::blocks::{AllowedNames, BlockReader};
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::parse;
use runtime_language::source::SourceText;
use runtime_language::value::Value;
use serde_json::Value as Json;

const TOP_LEVEL_NAMES: AllowedNames =
    AllowedNames { block: "a file of hosts", attributes: &[], blocks: &["host"], later: &[] };

const HOST_NAMES: AllowedNames = AllowedNames {
    block: "a `host` block",
    attributes: &["address", "labels", "variables"],
    blocks: &[],
    later: &[],
};

/// A machine that a run can reach.
#[derive(Clone, PartialEq)]
pub struct Host {
    pub name: String,
    /// Destination for `ssh`.
    pub address: String,
    pub labels: Vec<String>,
    /// Values for the variables of a manifest.
    pub variables: BTreeMap<String, Value>,
}

/// Omits the variables, which may be sensitive.
impl std::fmt::Debug for Host {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Host")
            .field("name", &self.name)
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

impl Host {
    /// Returns true if a manifest with this `audience` is for the host. What the host calls itself
    /// does not count.
    pub fn is_in_audience(&self, audience: &[String]) -> bool {
        let names = [self.name.as_str(), self.network_address()];
        let is_qualified = |long: &str, short: &str| {
            long.parse::<std::net::IpAddr>().is_err()
                && long.split_once('.').is_some_and(|(first, _)| first == short)
        };
        // A short name stands for any domain, unless the address has one.
        let is_short = |name: &str| !is_qualified(names[1], name);
        let is_named = |listed_name: &String| {
            names.iter().any(|name| {
                name == listed_name
                    || is_qualified(name, listed_name)
                    || (is_qualified(listed_name, name) && is_short(name))
            })
        };
        audience.is_empty() || audience.iter().any(is_named)
    }

    /// Returns a host that no file describes.
    pub fn new(address: &str) -> Self {
        Self {
            name: address.to_owned(),
            address: address.to_owned(),
            labels: Vec::new(),
            variables: BTreeMap::new(),
        }
    }

    /// Returns the address without the user and the port.
    pub fn network_address(&self) -> &str {
        let (is_url, rest) = self
            .address
            .strip_prefix("ssh://")
            .map_or((false, &*self.address), |rest| (true, rest));
        let host = rest.rsplit_once('@').map_or(rest, |(_, host)| host);
        let port = host
            .rsplit_once(':')
            .filter(|(_, port)| is_url && port.bytes().all(|byte| byte.is_ascii_digit()));
        port.map_or(host, |(host, _)| host).trim_matches(['[', ']'])
    }
}

/// Parses the text of a file of hosts.
pub fn read_hosts(file: &str, text: String) -> Result<Vec<Host>, Diagnostics> {
    let source = Arc::new(SourceText::private(file, text));
    let (body, sources) = parse::file(&source)?;
    let mut reader = BlockReader { source: &source, errors: Vec::new() };
    for attribute in body.attributes() {
        let span = reader.span(hcl_edit::Span::span(&attribute.key));
        reader.unknown(&span, attribute.key.as_str(), "attribute", &TOP_LEVEL_NAMES);
    }
    let mut hosts: Vec<Host> = Vec::new();
    for block in body.blocks() {
        let span = reader.header(block);
        if block.ident.as_str() != "host" {
            reader.unknown(&span, block.ident.as_str(), "block", &TOP_LEVEL_NAMES);
            continue;
        }
        let Some([label]) = reader.labels::<1>(block) else { continue };
        let found = reader.content(&block.body, &HOST_NAMES);
        let texts = |json: &Json| {
            json.as_array()?.iter().map(|item| item.as_str().map(str::to_owned)).collect()
        };
        let labels = reader.constant_as(&found, "labels", "a list of strings", texts);
        let variables = reader
            .constant_as(&found, "variables", "an object", |json| json.is_object().then_some(()));
        let variables =
            variables.and_then(|_| reader.constant_value(found.attributes["variables"]));
        let variables = variables.iter().flat_map(|(object, _)| object.ordered_members());
        let host = Host::new(label.as_str());
        let host = Host {
            address: reader.text(&found, "address").map_or(host.address, |(address, _)| address),
            labels: labels.map(|(labels, _)| labels).unwrap_or_default(),
            variables: variables.map(|(name, value)| (name.clone(), value.clone())).collect(),
            name: host.name,
        };
        if hosts.iter().any(|other| other.name == host.name) {
            reader.errors.push(Diagnostic::error(&span, format!("duplicate host `{}`", host.name)));
        }
        hosts.push(host);
    }
    if reader.errors.is_empty() {
        Ok(hosts)
    } else {
        Err(Diagnostics { list: reader.errors, sources })
    }
}

/// Returns the hosts for names, labels and other destinations, each once and in this order.
pub fn select(hosts: &[Host], selectors: &[String]) -> Vec<Host> {
    let mut selected: Vec<Host> = Vec::new();
    for selector in selectors {
        let named: Vec<&Host> = hosts.iter().filter(|host| host.name == *selector).collect();
        let labelled = || hosts.iter().filter(|host| host.labels.contains(selector)).collect();
        let found: Vec<&Host> = if named.is_empty() { labelled() } else { named };
        let found = if found.is_empty() {
            vec![Host::new(selector)]
        } else {
            found.into_iter().cloned().collect()
        };
        for host in found {
            if selected.iter().all(|other| other.name != host.name) {
                selected.push(host);
            }
        }
    }
    selected
}

#[cfg(test)]
mod tests {
    use runtime_model::expression::ExpressionKind;
    use serde_json::json;

    use super::*;
    use crate::manifest::read_with_hosts;

    const HOSTS: &str = r#"
host "web1" {
  address   = "admin@10.0.0.5"
  labels    = ["web"]
  variables = { role = "front" }
}
host "web2" { labels = ["web", "new"] }
"#;

    #[test]
    fn names_and_labels_select_hosts() {
        let hosts = read_hosts("hosts.hcl", HOSTS.to_owned()).unwrap();
        let selected = |selectors: &[&str]| {
            let selectors: Vec<String> = selectors.iter().map(ToString::to_string).collect();
            select(&hosts, &selectors).into_iter().map(|host| host.address).collect::<Vec<_>>()
        };
        assert_eq!(selected(&["web"]), ["admin@10.0.0.5", "web2"]);
        assert_eq!(selected(&["new", "web", "root@db1"]), ["web2", "admin@10.0.0.5", "root@db1"]);
        assert_eq!(hosts[0].variables["role"].json().unwrap(), "front");
    }

    #[test]
    fn audience_distinguishes_domains() {
        let is_in = |address: &str, listed_name: &str| {
            Host { address: address.into(), ..Host::new("db1") }
                .is_in_audience(&[listed_name.into()])
        };
        assert!(is_in("10.0.0.1", "db1.prod.example") && is_in("db1.test.example", "db1"));
        assert!(!is_in("db1.test.example", "db1.prod.example"));
    }

    #[test]
    fn network_address_has_no_user() {
        for address in ["db1", "admin@db1", "ssh://admin@db1:2222", "ssh://db1"] {
            assert_eq!(Host::new(address).network_address(), "db1");
        }
        assert_eq!(Host::new("admin@fd00::1").network_address(), "fd00::1");
    }

    #[test]
    fn manifest_reads_hosts() {
        let hosts = read_hosts("hosts.hcl", HOSTS.to_owned()).unwrap();
        let read = |text: &str| read_with_hosts("site.hcl", text.to_owned(), &hosts).unwrap();
        let entry = |text: &str| read(text).locals["host"].clone();
        let host = |variable: &str| {
            format!("locals {{ host = hosts[\"web1\"] }}\nvariable \"role\" {{ {variable} }}")
        };
        let literal = |role: Json| {
            ExpressionKind::Literal(
                json!({ "address": "10.0.0.5", "labels": ["web"], "variables": role }),
            )
        };
        assert_eq!(entry(&host("")).kind, literal(json!({ "role": "front" })));
        assert_eq!(entry(&host("sensitive = true")).kind, literal(json!({})));
        assert!(
            read("locals { host = hosts[\"web3\"] }").errors[0]
                .summary
                .contains("unknown host `web3`")
        );
    }

    #[test]
    fn invalid_hosts_are_reported() {
        let message =
            |text: &str| read_hosts("hosts.hcl", text.to_owned()).unwrap_err().to_string();
        assert!(message("host \"a\" {}\nhost \"a\" {}").contains("duplicate host `a`"));
        assert!(message("host \"a\" { adress = \"b\" }").contains("unknown attribute `adress`"));
        assert!(message("web \"a\" {}").contains("unknown block `web`"));
        assert!(
            message("host \"a\" { labels = \"b\" }").contains("`labels` must be a list of strings")
        );
    }
}
