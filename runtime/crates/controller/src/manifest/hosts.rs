//! Parses `hosts.hcl`: the machines that `--on` can name, and their groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host_access::NamePattern;
use runtime_language::blocks::{AllowedNames, BlockReader};
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::source::SourceText;
use runtime_language::value::Value;
use runtime_language::{parse, suggest};
use serde_json::Value as Json;

use super::groups::{self, HostGroup, HostGroups};

/// Label that every host has.
pub(super) const ALL_HOSTS: &str = "all";

const TOP_LEVEL_NAMES: AllowedNames = AllowedNames {
    block: "a file of hosts",
    attributes: &[],
    blocks: &["host", "group"],
    later: &[],
};

const HOST_NAMES: AllowedNames = AllowedNames {
    block: "a `host` block",
    attributes: &["address", "labels", "variables"],
    blocks: &[],
    later: &[],
};

const GROUP_NAMES: AllowedNames =
    AllowedNames { block: "a `group` block", attributes: &["labels", "variables"], ..HOST_NAMES };

/// A machine that a run can reach.
#[derive(Clone, PartialEq)]
pub struct Host {
    pub name: String,
    /// Destination for `ssh`.
    pub address: String,
    pub labels: Vec<String>,
    /// Values for the variables of a manifest.
    pub variables: BTreeMap<String, Value>,
    /// Group from which a variable comes, by the name of the variable.
    pub inherited: BTreeMap<String, String>,
    /// Variables of an inventory that only Ansible can evaluate.
    pub unreadable: BTreeSet<String>,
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
            inherited: BTreeMap::new(),
            unreadable: BTreeSet::new(),
        }
    }

    pub(super) fn has_label(&self, label: &str) -> bool {
        label == ALL_HOSTS || self.labels.iter().any(|own| own == label)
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
    let (mut hosts, mut groups) = (Vec::<Host>::new(), HostGroups::new());
    for block in body.blocks() {
        let span = reader.header(block);
        let is_group = block.has_ident("group");
        if !is_group && !block.has_ident("host") {
            reader.unknown(&span, block.ident.as_str(), "block", &TOP_LEVEL_NAMES);
            continue;
        }
        let Some([label]) = reader.labels::<1>(block) else { continue };
        let found = reader.content(&block.body, if is_group { &GROUP_NAMES } else { &HOST_NAMES });
        let texts = |json: &Json| {
            json.as_array()?.iter().map(|item| item.as_str().map(str::to_owned)).collect()
        };
        let labels = reader.constant_as(&found, "labels", "a list of strings", texts);
        let variables = reader
            .constant_as(&found, "variables", "an object", |json| json.is_object().then_some(()));
        let variables =
            variables.and_then(|_| reader.constant_value(found.attributes["variables"]));
        let variables = variables.iter().flat_map(|(object, _)| object.ordered_members());
        let variables = variables.map(|(name, value)| (name.clone(), value.clone())).collect();
        let (name, labels) = (label.as_str(), labels.map(|(labels, _)| labels).unwrap_or_default());
        if is_group {
            let group = HostGroup { labels, variables, span: span.clone() };
            if groups.insert(name.to_owned(), group).is_some() {
                reader.errors.push(Diagnostic::error(&span, format!("duplicate group `{name}`")));
            }
            continue;
        }
        let address =
            reader.text(&found, "address").map_or(name.to_owned(), |(address, _)| address);
        let host = Host { address, labels, variables, ..Host::new(name) };
        if hosts.iter().any(|other| other.name == host.name) {
            reader.errors.push(Diagnostic::error(&span, format!("duplicate host `{}`", host.name)));
        }
        hosts.push(host);
    }
    reader.errors.extend(groups::apply(&groups, &mut hosts));
    if reader.errors.is_empty() {
        Ok(hosts)
    } else {
        Err(Diagnostics { list: reader.errors, sources })
    }
}

/// A selector that finds no host.
#[derive(Debug, PartialEq, Eq)]
pub struct SelectorError {
    pub message: String,
    pub hint: String,
}

/// Returns the known hosts with this name, or else those with this label. `*` matches any text in both.
fn find<'h>(hosts: &'h [Host], selector: &str) -> Vec<&'h Host> {
    let pattern = selector.parse::<NamePattern>().ok().filter(|_| selector.contains('*'));
    let matches = |name: &String| pattern.as_ref().is_some_and(|pattern| pattern.matches(name));
    let is_selected = |host: &&Host| {
        host.has_label(selector) || matches(&host.name) || host.labels.iter().any(matches)
    };
    match hosts.iter().find(|host| host.name == selector) {
        Some(host) => vec![host],
        None => hosts.iter().filter(is_selected).collect(),
    }
}

/// Returns the host at a destination of `ssh`. A known host keeps its variables under another login.
fn at_destination(hosts: &[Host], destination: &str) -> Host {
    let unknown = Host::new(destination);
    // Another port may lead to another machine.
    let has_port = |host: &Host| host.address.starts_with("ssh://");
    let is_same = |host: &&Host| {
        host.address == destination
            || (!has_port(host)
                && !has_port(&unknown)
                && host.network_address() == unknown.network_address())
    };
    match hosts.iter().filter(is_same).collect::<Vec<_>>()[..] {
        [known] => Host { address: unknown.address, ..known.clone() },
        _ => unknown,
    }
}

/// Returns the hosts for names, labels, patterns and other destinations, each once and in this order.
/// A selector may be a list with commas. One that starts with `!` excludes its hosts.
///
/// # Errors
/// If a pattern or an exclusion finds no host, or none is left.
pub fn select(hosts: &[Host], selectors: &[String]) -> Result<Vec<Host>, SelectorError> {
    let selectors =
        Vec::from_iter(selectors.iter().flat_map(|list| list.split(',')).map(str::trim));
    let excluding = selectors.iter().filter_map(|selector| selector.strip_prefix('!'));
    let unknown = |selector: &str| {
        let names = hosts.iter().flat_map(|host| host.labels.iter().chain([&host.name]));
        let names = BTreeSet::from_iter(names.map(String::as_str));
        SelectorError {
            message: format!("`{selector}` selects no host"),
            hint: suggest::one_of(selector, names.iter().copied()).unwrap_or_else(|| {
                "describe the hosts in `hosts.hcl`, or name that file with `--hosts`".to_owned()
            }),
        }
    };
    let mut selected: Vec<Host> = Vec::new();
    if excluding.clone().count() == selectors.len() {
        selected.extend_from_slice(hosts);
    }
    for selector in selectors.iter().filter(|selector| !selector.starts_with('!')) {
        let mut found = Vec::from_iter(find(hosts, selector).into_iter().cloned());
        if found.is_empty()
            && (selector.is_empty() || selector.contains('*') || *selector == ALL_HOSTS)
        {
            return Err(unknown(selector));
        }
        found.extend(found.is_empty().then(|| at_destination(hosts, selector)));
        found.retain(|host| selected.iter().all(|other| other.name != host.name));
        selected.extend(found);
    }
    for selector in excluding {
        let excluded =
            BTreeSet::from_iter(find(hosts, selector).into_iter().map(|host| &host.name));
        if excluded.is_empty() {
            return Err(unknown(selector));
        }
        selected.retain(|host| !excluded.contains(&host.name));
    }
    if selected.is_empty() { Err(unknown(&selectors.join(","))) } else { Ok(selected) }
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
            select(&hosts, &selectors)
                .unwrap()
                .into_iter()
                .map(|host| host.address)
                .collect::<Vec<_>>()
        };
        assert_eq!(selected(&["web"]), ["admin@10.0.0.5", "web2"]);
        assert_eq!(selected(&["new", "web", "root@db1"]), ["web2", "admin@10.0.0.5", "root@db1"]);
        assert_eq!(selected(&["web2,w*1"]), ["web2", "admin@10.0.0.5"]);
        assert_eq!(selected(&["all,!new"]), ["admin@10.0.0.5"]);
        assert_eq!(selected(&["!web1"]), ["web2"]);
        for selector in ["db*", "web,!web3", "web,!all", "web1,"] {
            assert!(select(&hosts, &[selector.into()]).is_err(), "{selector}");
        }
        let other_login = select(&hosts, &["deploy@10.0.0.5".into()]).unwrap();
        assert_eq!(other_login[0].variables["role"].json().unwrap(), "front");
        assert_eq!(select(&hosts, &["ssh://10.0.0.5:2222".into()]).unwrap()[0].variables.len(), 0);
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
