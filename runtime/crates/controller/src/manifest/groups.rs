//! Gives each host the labels and variables of its groups.

use std::collections::{BTreeMap, BTreeSet};

use runtime_language::diagnostic::Diagnostic;
use runtime_language::suggest;
use runtime_language::value::Value;
use runtime_model::expression::SourceSpan;

use super::hosts::{ALL_HOSTS, Host};

/// A `group` block: the settings of all hosts that have its name as a label.
pub(super) struct HostGroup {
    /// Labels that its hosts get too.
    pub(super) labels: Vec<String>,
    pub(super) variables: BTreeMap<String, Value>,
    pub(super) span: SourceSpan,
}

/// Groups by name.
pub(super) type HostGroups = BTreeMap<String, HostGroup>;

/// Returns `labels`, and then those that their groups add, each once.
fn expand(groups: &HostGroups, labels: &[String]) -> Vec<String> {
    let (mut expanded, mut pending) = (Vec::new(), std::collections::VecDeque::from_iter(labels));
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
        || expand(groups, &groups[inner].labels).iter().any(|label| label == outer)
}

/// Adds the labels and variables of their groups to the hosts, and returns the errors. A host overrides
/// its groups, and a group those that it is a part of.
pub(super) fn apply(groups: &HostGroups, hosts: &mut [Host]) -> Vec<Diagnostic> {
    let circular = groups.iter().filter(|(name, _)| is_inside(groups, name, name));
    let mut errors = Vec::from_iter(circular.map(|(name, group)| {
        Diagnostic::error(&group.span, format!("the group `{name}` is a part of itself"))
    }));
    for host in hosts.iter_mut() {
        host.labels = expand(groups, &host.labels);
        errors.extend(inherit_variables(groups, host));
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
fn inherit_variables(groups: &HostGroups, host: &mut Host) -> Vec<Diagnostic> {
    let mut setters: BTreeMap<&String, Vec<&String>> = BTreeMap::new();
    for (name, group) in groups.iter().filter(|(name, _)| host.has_label(name)) {
        for variable in group.variables.keys().filter(|it| !host.variables.contains_key(*it)) {
            setters.entry(variable).or_default().push(name);
        }
    }
    let mut errors = Vec::new();
    for (variable, names) in setters {
        let value = |name: &str| &groups[name].variables[variable];
        let mut innermost =
            names.iter().filter(|outer| !names.iter().any(|inner| is_inside(groups, inner, outer)));
        let Some(&first) = innermost.next() else { continue };
        if let Some(&other) = innermost.find(|other| value(other) != value(first)) {
            let summary = format!(
                "the groups `{first}` and `{other}` give the host `{}` different values of `{variable}`",
                host.name
            );
            let hint = "set it for the host, or for a group that has both in its `labels`";
            errors.push(Diagnostic::error(&groups[other].span, summary).hint(hint.to_owned()));
        }
        host.variables.insert(variable.clone(), value(first).clone());
        host.inherited.insert(variable.clone(), first.clone());
    }
    errors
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
        let values = Vec::from_iter(hosts[0].variables.values().map(|value| value.json().unwrap()));
        assert_eq!(values, ["all", "prod", "web", "own"]);
        assert_eq!(hosts[0].labels, ["web", "prod"]);
    }

    #[test]
    fn no_value_vanishes_silently() {
        let unrelated = "group \"eu\" { variables = { c = \"eu\" } }\nhost \"a\" { labels = [\"web\", \"eu\"] }";
        assert!(
            error(unrelated).contains("`eu` and `web` give the host `a` different values of `c`")
        );
        assert!(error("group \"a\" { labels = [\"a\"] }").contains("a part of itself"));
        assert!(error("group \"web\" {}").contains("duplicate group `web`"));
        let mistyped = "group \"databse\" {}\nhost \"a\" { labels = [\"database\"] }";
        assert!(error(mistyped).contains("did you mean `database`?"));
    }
}
