//! Parses `hosts.hcl`: the machines that `--on` can name, and their groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hcl_edit::Span as _;
use hcl_edit::structure::Body;
use host_access::NamePattern;
use runtime_language::blocks::{AllowedNames, BlockReader};
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::names::DeclaredNames;
use runtime_language::source::{SourceText, SourceTexts};
use runtime_language::value::Value;
use runtime_language::{parse, suggest};

use super::group_order;
use super::groups::{self, HostGroup, HostGroups, VariableLayers};
use super::read::visible_host_entry;
use super::reader::ManifestReader;
use super::rollouts::ROLLOUT_BLOCK;
use super::{RolloutBlock, VariableFile, VariableLayer, VariableOrigin};

/// Label that every host has.
pub(super) const ALL_HOSTS: &str = "all";

const TOP_LEVEL_NAMES: AllowedNames = AllowedNames {
    block: "an inventory",
    attributes: &[],
    blocks: &["host", "group", ROLLOUT_BLOCK],
    later: &[],
};

const HOST_NAMES: AllowedNames = AllowedNames {
    block: "a `host` block",
    attributes: &["address", "labels", "variables"],
    blocks: &[],
    later: &[],
};

const GROUP_NAMES: AllowedNames = AllowedNames {
    block: "a `group` block",
    attributes: &["after", "labels", "variables"],
    ..HOST_NAMES
};

/// A machine that a run can reach.
#[derive(Clone, PartialEq)]
pub struct Host {
    pub name: String,
    /// Destination for `ssh`.
    pub address: String,
    pub labels: Vec<String>,
    /// Labels whose hosts come before this one.
    pub after: BTreeSet<String>,
    /// Place in the order of the groups, from 0. It is higher than that of each host which this one [waits for](Self::waits_for).
    pub stage: usize,
    /// Values for the variables of a manifest.
    pub variables: BTreeMap<String, Value>,
    /// Places that set each variable. The first overrides the others.
    pub origins: BTreeMap<String, Vec<VariableOrigin>>,
    /// Each variable with a value in a plain file, and the name of that file, even if another value overrides it.
    pub in_plain_files: BTreeSet<(String, String)>,
    /// Variables of an inventory that only Ansible can evaluate.
    pub unreadable: BTreeSet<String>,
    /// Variables of its files that are not decrypted.
    pub hidden: Vec<super::HiddenNames>,
    /// Variable of an inventory with which Ansible may reach another machine than `address`.
    pub foreign_route: Option<String>,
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
            after: BTreeSet::new(),
            stage: 0,
            variables: BTreeMap::new(),
            origins: BTreeMap::new(),
            in_plain_files: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            hidden: Vec::new(),
            foreign_route: None,
        }
    }

    /// Returns true if this host may change only after `other` has.
    pub fn waits_for(&self, other: &Host) -> bool {
        other.labels.iter().any(|label| self.after.contains(label))
    }

    pub(super) fn has_label(&self, label: &str) -> bool {
        label == ALL_HOSTS || self.labels.iter().any(|own| own == label)
    }

    /// Returns true if the variables of the layer hold for this host.
    pub fn is_in(&self, layer: &VariableLayer) -> bool {
        match layer {
            VariableLayer::Group(name) => self.has_label(name),
            VariableLayer::Host(name) => self.name == *name,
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

/// The content of an inventory, with the files of variables beside it.
#[derive(Debug, Clone)]
pub struct Inventory {
    pub hosts: Vec<Host>,
    /// Variables of the group `all`, for a destination that the file does not describe.
    pub(super) unlisted: Host,
    pub rollouts: Vec<RolloutBlock>,
    pub sources: SourceTexts,
}

impl From<Vec<Host>> for Inventory {
    fn from(hosts: Vec<Host>) -> Self {
        Self {
            hosts,
            unlisted: Host::new(""),
            rollouts: Vec::new(),
            sources: SourceTexts::default(),
        }
    }
}

/// Parses the text of an inventory.
pub fn read_hosts(file: &str, text: String) -> Result<Vec<Host>, Diagnostics> {
    Ok(read_inventory(file, text, Vec::new(), &[])?.hosts)
}

/// Parses the text of an inventory, and adds `hosts` and the variables of `files`.
pub fn read_inventory(
    file: &str,
    text: String,
    mut hosts: Vec<Host>,
    files: &[(VariableLayer, VariableFile)],
) -> Result<Inventory, Diagnostics> {
    // Until the text is parsed, any part of it may be a sensitive value.
    let (body, _) = parse::file(&Arc::new(SourceText::private(file, text.clone())))?;
    let source = Arc::new(SourceText::new(file, text));
    let mut reader = ManifestReader(BlockReader { source: &source, errors: Vec::new() });
    hide_values(&source, &body);
    for attribute in body.attributes() {
        let span = reader.span(attribute.key.span());
        reader.unknown(&span, attribute.key.as_str(), "attribute", &TOP_LEVEL_NAMES);
    }
    let mut groups = HostGroups::new();
    let mut layers = VariableLayers::default();
    for host in &mut hosts {
        for (name, value) in std::mem::take(&mut host.variables) {
            reader.errors.extend(layers.add(
                &VariableLayer::Host(host.name.clone()),
                (&name, &value),
                file,
                false,
            ));
        }
    }
    for block in body.blocks().filter(|block| !block.has_ident(ROLLOUT_BLOCK)) {
        let span = reader.header(block);
        let is_group = block.has_ident("group");
        if !is_group && !block.has_ident("host") {
            reader.unknown(&span, block.ident.as_str(), "block", &TOP_LEVEL_NAMES);
            continue;
        }
        let Some([label]) = reader.labels::<1>(block) else { continue };
        let found = reader.content(&block.body, if is_group { &GROUP_NAMES } else { &HOST_NAMES });
        let labels = reader.list_of_texts(&found, "labels");
        let variables = reader
            .constant_as(&found, "variables", "an object", |json| json.is_object().then_some(()));
        let variables =
            variables.and_then(|_| reader.constant_value(found.attributes["variables"]));
        let name = label.as_str();
        let layer =
            if is_group { VariableLayer::Group } else { VariableLayer::Host }(name.to_owned());
        for (name, value) in variables.iter().flat_map(|(object, _)| object.ordered_members()) {
            if ["ansible_host", "ansible_user", "ansible_port"].contains(&&name[..]) {
                reader.error(&span, format!("`{name}` has no effect here")).hint =
                    Some("write `address = \"USER@HOST:PORT\"` in the `host` block".to_owned());
            }
            reader.errors.extend(layers.add(&layer, (name, value), file, false));
        }
        let is_duplicate = if is_group {
            let after = reader.list_of_texts(&found, "after");
            groups
                .insert(name.to_owned(), HostGroup { labels, after, span: span.clone() })
                .is_some()
        } else {
            let address =
                reader.text(&found, "address").map_or(name.to_owned(), |(address, _)| address);
            if address.contains(' ') || (name.contains('[') && address == name) {
                reader.error(&span, format!("`{address}` is not an address")).hint = Some(
                    "write one `host` block for each server, with `address = \"USER@HOST:PORT\"`; put other options into `~/.ssh/config`".to_owned(),
                );
            }
            hosts.push(Host { address: with_scheme(address), labels, ..Host::new(name) });
            hosts.iter().rev().skip(1).any(|other| other.name == name)
        };
        if is_duplicate {
            reader.error(&span, format!("duplicate {} `{name}`", block.ident.as_str()));
        }
    }
    reader.errors.extend(files.iter().flat_map(|(layer, file)| layers.add_file(layer, file)));
    reader.errors.extend(groups::apply(&groups, &layers, &mut hosts));
    reader.errors.extend(group_order::apply(&groups, &mut hosts).err().map(|error| *error));
    for (file, error) in
        files.iter().filter_map(|file| Some((file, unused_file_error(file, &groups, &hosts)?)))
    {
        match file {
            // Old repositories are full of the files of retired hosts.
            (VariableLayer::Host(_), _) => tracing::warn!("{}", error.summary),
            (VariableLayer::Group(_), _) => reader.errors.push(error),
        }
    }
    let mut unlisted = Host::new("");
    groups::inherit_variables(&groups, &layers, &mut unlisted);
    let entries =
        hosts.iter().map(|host| (host.name.clone(), visible_host_entry(host, &BTreeMap::new())));
    let names = DeclaredNames { hosts: entries.collect(), ..DeclaredNames::default() };
    let rollouts = body.get_blocks(ROLLOUT_BLOCK).filter_map(|block| reader.rollout(block, &names));
    let rollouts = rollouts.collect();
    let mut sources = SourceTexts::default();
    sources.add(Arc::clone(&source));
    match reader.0.errors {
        list if list.is_empty() => Ok(Inventory { hosts, unlisted, rollouts, sources }),
        list => Err(Diagnostics { list, sources }),
    }
}

/// Turns `HOST:PORT` into the URL that `ssh` needs. An IPv6 address has more than one colon.
fn with_scheme(address: String) -> String {
    match address.split_once(':') {
        Some((_, port)) if port.parse::<u16>().is_ok() => format!("ssh://{address}"),
        _ => address,
    }
}

/// Keeps messages from showing the values that may be sensitive.
fn hide_values(source: &SourceText, body: &Body) {
    let is_public =
        |name: &str| ["address", "after", "labels", "command", "on", "batch"].contains(&name);
    let private = body.attributes().filter(|attribute| !is_public(attribute.key.as_str()));
    private.filter_map(|attribute| attribute.value.span()).for_each(|range| source.hide(range));
    body.blocks().for_each(|block| hide_values(source, &block.body));
}

/// Returns an error if a file of variables belongs to no host and to no declared group.
fn unused_file_error(
    (layer, file): &(VariableLayer, VariableFile),
    groups: &HostGroups,
    hosts: &[Host],
) -> Option<Diagnostic> {
    let (kind, name, known): (_, _, BTreeSet<&String>) = match layer {
        VariableLayer::Group(name) if name == ALL_HOSTS => return None,
        VariableLayer::Group(name) => (
            "group",
            name,
            hosts.iter().flat_map(|host| &host.labels).chain(groups.keys()).collect(),
        ),
        VariableLayer::Host(name) => ("host", name, hosts.iter().map(|host| &host.name).collect()),
    };
    (!known.contains(name)).then(|| {
        let hint = suggest::did_you_mean(name, known.iter().map(|name| name.as_str()));
        Diagnostic::general(format!("`{}` is for the unknown {kind} `{name}`", file.name)).hint(
            hint.unwrap_or_else(|| format!("remove the file, or write `{kind} \"{name}\" {{}}`")),
        )
    })
}

/// A selector that finds no host.
#[derive(Debug, PartialEq, Eq)]
pub struct SelectorError {
    pub message: String,
    pub hint: String,
}

/// Returns the known hosts with this name, or else those with this label. `*` matches any text in both.
/// `a&b` finds the hosts that both `a` and `b` find.
fn find<'h>(hosts: &'h [Host], selector: &str) -> Vec<&'h Host> {
    if let Some((first, rest)) = selector.split_once('&') {
        let others: BTreeSet<_> = find(hosts, rest).into_iter().map(|host| &host.name).collect();
        let found = find(hosts, first).into_iter();
        return found.filter(|host| others.contains(&host.name)).collect();
    }

    let pattern = if selector.contains('*') { selector.parse::<NamePattern>().ok() } else { None };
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
fn at_destination(Inventory { hosts, unlisted, .. }: &Inventory, destination: &str) -> Host {
    let unknown =
        Host { name: destination.to_owned(), address: destination.to_owned(), ..unlisted.clone() };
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

impl Inventory {
    /// Returns the hosts for names, labels, patterns and other destinations, each once. They come in the
    /// order of their groups, and otherwise in this order.
    /// A selector may be a list with commas. One that starts with `!` excludes its hosts.
    ///
    /// # Errors
    /// If a pattern or an exclusion finds no host, or none is left.
    pub fn select(&self, selectors: &[String]) -> Result<Vec<Host>, SelectorError> {
        let hosts = &self.hosts;
        let selectors: Vec<_> =
            selectors.iter().flat_map(|list| list.split(',')).map(str::trim).collect();
        let excluding = selectors.iter().filter_map(|selector| selector.strip_prefix('!'));
        let unknown = |selector: &str| self.selector_error(selector);
        let mut selected: Vec<Host> = Vec::new();
        if excluding.clone().count() == selectors.len() {
            selected.extend_from_slice(hosts);
        }
        for selector in selectors.iter().filter(|selector| !selector.starts_with('!')) {
            let mut found: Vec<_> = find(hosts, selector).into_iter().cloned().collect();
            if found.is_empty()
                && (selector.is_empty()
                    || selector.contains(['*', '&', '!'])
                    || *selector == ALL_HOSTS)
            {
                return Err(unknown(selector));
            }
            found.extend(found.is_empty().then(|| at_destination(self, selector)));
            found.retain(|host| selected.iter().all(|other| other.name != host.name));
            selected.extend(found);
        }
        for selector in excluding {
            let excluded: BTreeSet<_> =
                find(hosts, selector).into_iter().map(|host| &host.name).collect();
            if excluded.is_empty() {
                return Err(unknown(selector));
            }
            selected.retain(|host| !excluded.contains(&host.name));
        }
        selected.sort_by_key(|host| host.stage);
        if selected.is_empty() { Err(unknown(&selectors.join(","))) } else { Ok(selected) }
    }

    /// Like [`Self::select`], for one selector that must name hosts or groups of the file.
    pub fn select_known(&self, selector: &str) -> Result<Vec<Host>, SelectorError> {
        let selected = self.select(&[selector.to_owned()])?;
        match selected.iter().find(|host| self.hosts.iter().all(|known| known.name != host.name)) {
            Some(unknown) => Err(self.selector_error(&unknown.name)),
            None => Ok(selected),
        }
    }

    /// Returns the error for a selector that finds no host.
    pub fn selector_error(&self, selector: &str) -> SelectorError {
        let names = self.hosts.iter().flat_map(|host| host.labels.iter().chain([&host.name]));
        let names: BTreeSet<_> = names.map(String::as_str).collect();
        let with_commas = (selector.contains(":!") || selector.contains(":&"))
            .then(|| format!("write `{}`", selector.replace(":&", "&").replace(':', ",")));
        SelectorError {
            message: format!("`{selector}` selects no host"),
            hint: with_commas
                .or_else(|| suggest::one_of(selector, names.iter().copied()))
                .unwrap_or_else(|| {
                    "describe the hosts in `hosts.hcl`, or name that file with `--hosts`".to_owned()
                }),
        }
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::expression::ExpressionKind;
    use serde_json::{Value as Json, json};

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
        let hosts = read_inventory("hosts.hcl", HOSTS.to_owned(), Vec::new(), &[]).unwrap();
        let selected = |selectors: &[&str]| {
            let selectors: Vec<String> = selectors.iter().map(ToString::to_string).collect();
            hosts
                .select(&selectors)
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
        assert_eq!(selected(&["web&new"]), ["web2"]);
        assert_eq!(selected(&["!web&new"]), ["admin@10.0.0.5"]);
        for selector in ["web&old", "web&", "db*", "web,!web3", "web,!all", "web1,"] {
            assert!(hosts.select(&[selector.into()]).is_err(), "{selector}");
        }
        let other_login = hosts.select(&["deploy@10.0.0.5".into()]).unwrap();
        assert_eq!(other_login[0].variables["role"].json().unwrap(), "front");
        assert_eq!(hosts.select(&["ssh://10.0.0.5:2222".into()]).unwrap()[0].variables.len(), 0);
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

    #[test]
    fn address_with_port_becomes_url() {
        let addresses = ["ann@web:2222", "web", "fd00::22", "ssh://web:22"]
            .map(|text| with_scheme(text.into()));
        assert_eq!(addresses, ["ssh://ann@web:2222", "web", "fd00::22", "ssh://web:22"]);
    }
}
