//! Gives each host the labels and variables of its groups.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use runtime_language::diagnostic::Diagnostic;
use runtime_language::suggest;
use runtime_language::value::{Marks, Value};
use runtime_model::expression::SourceSpan;

use super::hosts::{ALL_HOSTS, Host};
use super::{HiddenNames, VariableFile};

/// A group or a host, as something that has variables.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum VariableLayer {
    Group(String),
    Host(String),
}

/// Place that sets a variable of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VariableOrigin {
    pub layer: VariableLayer,
    pub file: String,
}

impl fmt::Display for VariableOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.layer {
            VariableLayer::Group(name) => write!(f, "the group `{name}` in `{}`", self.file),
            VariableLayer::Host(name) => write!(f, "the host `{name}` in `{}`", self.file),
        }
    }
}

/// A value in one layer.
pub(super) struct LayerValue {
    value: Value,
    file: String,
    /// True if it has a template of Ansible.
    is_unreadable: bool,
}

/// The variables of all groups and hosts.
#[derive(Default)]
pub(super) struct VariableLayers {
    values: BTreeMap<VariableLayer, BTreeMap<String, LayerValue>>,
    /// Files that are not decrypted.
    hidden: Vec<(VariableLayer, HiddenNames)>,
}

impl VariableLayers {
    /// Returns an error if the layer has the variable already.
    pub(super) fn add(
        &mut self,
        layer: &VariableLayer,
        (name, value): (&str, &Value),
        file: &str,
        is_yaml: bool,
    ) -> Option<Diagnostic> {
        let is_unreadable = is_yaml
            && !value.marks().is_sensitive()
            && value.json().is_some_and(|json| {
                ["{{", "{%"].iter().any(|opening| json.to_string().contains(opening))
            });
        let value = LayerValue { value: value.clone(), file: file.to_owned(), is_unreadable };
        let first = self.values.entry(layer.clone()).or_default().insert(name.to_owned(), value)?;
        let first = VariableOrigin { layer: layer.clone(), file: first.file };
        let error = Diagnostic::general(format!("`{file}` sets `{name}`, and so does {first}"));
        Some(error.hint("keep one of them".to_owned()))
    }

    pub(super) fn add_file(
        &mut self,
        layer: &VariableLayer,
        file: &VariableFile,
    ) -> Vec<Diagnostic> {
        self.hidden.extend(file.hidden.clone().map(|names| (layer.clone(), names)));
        let add = |(name, value, _): &(String, Value, _)| {
            self.add(layer, (name, value), &file.name, file.is_yaml)
        };
        file.values.iter().filter_map(add).collect()
    }
}

/// A `group` block.
pub(super) struct HostGroup {
    /// Labels that its hosts get too.
    pub(super) labels: Vec<String>,
    /// Labels whose hosts come first.
    pub(super) after: Vec<String>,
    pub(super) span: SourceSpan,
}

/// Groups by name.
pub(super) type HostGroups = BTreeMap<String, HostGroup>;

/// Returns `labels`, and then those that their groups add, each once.
fn expand(groups: &HostGroups, labels: &[String]) -> Vec<String> {
    let mut expanded = Vec::new();
    let mut pending: std::collections::VecDeque<_> = labels.iter().collect();
    while let Some(label) = pending.pop_front() {
        if !expanded.contains(label) {
            expanded.push(label.clone());
            pending.extend(groups.get(label).into_iter().flat_map(|group| &group.labels));
        }
    }
    expanded
}

/// Returns true if the group `inner` is a part of `outer`.
fn is_inside(groups: &HostGroups, inner: &str, outer: &str) -> bool {
    (outer == ALL_HOSTS && inner != ALL_HOSTS)
        || groups
            .get(inner)
            .is_some_and(|group| expand(groups, &group.labels).iter().any(|label| label == outer))
}

/// Adds the labels and variables of their groups to the hosts, and returns the errors. A host overrides
/// its groups, and a group those that it is a part of.
pub(super) fn apply(
    groups: &HostGroups,
    layers: &VariableLayers,
    hosts: &mut [Host],
) -> Vec<Diagnostic> {
    let circular = groups.iter().filter(|(name, _)| is_inside(groups, name, name));
    let mut errors: Vec<_> = circular
        .map(|(name, group)| {
            Diagnostic::error(&group.span, format!("the group `{name}` is a part of itself"))
        })
        .collect();
    for host in hosts.iter_mut() {
        host.labels = expand(groups, &host.labels);
        errors.extend(inherit_variables(groups, layers, host));
    }
    let used: BTreeSet<&str> =
        hosts.iter().flat_map(|host| &host.labels).map(String::as_str).collect();
    for (name, group) in
        groups.iter().filter(|(name, _)| *name != ALL_HOSTS && !used.contains(name.as_str()))
    {
        let without_group = used.iter().copied().filter(|label| !groups.contains_key(*label));
        errors.extend(suggest::mistyping(name, without_group).map(|hint| {
            Diagnostic::error(&group.span, format!("no host has the label `{name}`")).hint(hint)
        }));
    }
    errors
}

/// Returns an error for each variable on which two unrelated groups of the host disagree.
pub(super) fn inherit_variables(
    groups: &HostGroups,
    layers: &VariableLayers,
    host: &mut Host,
) -> Vec<Diagnostic> {
    let mut setters: BTreeMap<&String, Vec<(&VariableLayer, &LayerValue)>> = BTreeMap::new();
    for (layer, variables) in layers.values.iter().filter(|(layer, _)| host.is_in(layer)) {
        for (name, value) in variables {
            setters.entry(name).or_default().push((layer, value));
        }
    }
    let overrides = |inner: &VariableLayer, outer: &VariableLayer| match (inner, outer) {
        (VariableLayer::Group(inner), VariableLayer::Group(outer)) => {
            is_inside(groups, inner, outer)
        }
        (VariableLayer::Host(_), VariableLayer::Group(_)) => true,
        (_, VariableLayer::Host(_)) => false,
    };
    let origin = |(layer, value): &(&VariableLayer, &LayerValue)| VariableOrigin {
        layer: (*layer).clone(),
        file: value.file.clone(),
    };
    let mut errors = Vec::new();
    let mut aliases = Vec::new();
    for (name, mut setters) in setters {
        let all: Vec<_> = setters.iter().map(|(layer, _)| *layer).collect();
        let depth =
            |outer: &VariableLayer| all.iter().filter(|layer| overrides(layer, outer)).count();
        setters.sort_by_key(|(layer, _)| depth(layer));
        let (chosen_layer, chosen) = setters[0];
        let mut innermost = setters.iter().filter(|(layer, _)| depth(layer) == 0);
        if let Some(other) = innermost.find(|(_, other)| other.value != chosen.value) {
            let summary = format!(
                "{} and {} give the host `{}` different values of `{name}`",
                origin(&setters[0]),
                origin(other),
                host.name
            );
            let hint = "set it for the host, or for a group that has both in its `labels`";
            errors.push(Diagnostic::general(summary).hint(hint.to_owned()));
        }
        if chosen.is_unreadable {
            host.unreadable.insert(name.clone());
            aliases.extend(aliased_name(&chosen.value).map(|other| (name, other)));
        } else if layers.hidden.iter().any(|(layer, names)| {
            host.is_in(layer) && overrides(layer, chosen_layer) && names.may_have(name)
        }) {
            // A secret may override it, so `hosts` must not have it.
            host.variables.insert(name.clone(), chosen.value.clone().marked(&Marks::sensitive()));
        } else {
            host.variables.insert(name.clone(), chosen.value.clone());
        }
        host.origins.insert(name.clone(), setters.iter().map(origin).collect());
        for (_, setter) in setters {
            if !setter.is_unreadable && super::inputs::is_plain_value(&setter.value) {
                host.in_plain_files.insert((name.clone(), setter.file.clone()));
            }
        }
    }
    host.hidden = layers
        .hidden
        .iter()
        .filter(|(layer, _)| host.is_in(layer))
        .map(|(_, names)| names.clone())
        .collect();
    for (name, other) in aliases {
        let is_hidden =
            layers.hidden.iter().any(|(layer, names)| host.is_in(layer) && names.may_have(&other));
        let value = host.variables.get(&other).cloned();
        if value.is_some() || is_hidden {
            host.unreadable.remove(name);
            host.hidden.extend(is_hidden.then(|| HiddenNames::Only(vec![name.clone()])));
            host.variables.extend(value.map(|value| (name.clone(), value)));
        }
    }
    errors
}

/// Returns the name in `{{ NAME }}`. Users of Ansible write that for each value of a vault.
fn aliased_name(value: &Value) -> Option<String> {
    let name = value.json()?.as_str()?.strip_prefix("{{")?.strip_suffix("}}")?.trim().to_owned();
    name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_').then_some(name)
}

#[cfg(test)]
mod tests {
    use crate::manifest::read_hosts;

    const GROUPS: &str = r#"
group "all" { variables = { a = "all", b = "all", c = "all", d = "all" } }
group "prod" { variables = { b = "prod", c = "prod", d = "prod" } }
group "web" {
  labels    = ["prod"]
  variables = { c = "web", d = "web" }
}
"#;

    fn error(more: &str) -> String {
        read_hosts("hosts.hcl", GROUPS.to_owned() + more).unwrap_err().to_string()
    }

    #[test]
    fn innermost_value_wins() {
        let host = "host \"web1\" {\nlabels = [\"web\"]\nvariables = { d = \"own\" }\n}";
        let hosts = read_hosts("hosts.hcl", GROUPS.to_owned() + host).unwrap();
        let values: Vec<_> =
            hosts[0].variables.values().map(|value| value.json().unwrap()).collect();
        assert_eq!(values, ["all", "prod", "web", "own"]);
        assert_eq!(hosts[0].labels, ["web", "prod"]);
    }

    #[test]
    fn no_value_vanishes_silently() {
        let unrelated = "group \"eu\" { variables = { c = \"eu\" } }\nhost \"a\" { labels = [\"web\", \"eu\"] }";
        assert!(
            error(unrelated)
                .contains("`web` in `hosts.hcl` give the host `a` different values of `c`")
        );
        assert!(error("group \"a\" { labels = [\"a\"] }").contains("a part of itself"));
        assert!(error("group \"web\" {}").contains("duplicate group `web`"));
        let mistyped = "group \"databse\" {}\nhost \"a\" { labels = [\"database\"] }";
        assert!(error(mistyped).contains("did you mean `database`?"));
    }
}
