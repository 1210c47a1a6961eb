//! Finds what a planned change means for people and connections. No impact comes from the text of a message.

use std::collections::{BTreeMap, BTreeSet};

use host_access::text::{escape, escape_bytes};
use host_access::{Domain, PATH};
use host_base::native::PlannedKind;
use host_functions::HostContext;
use runtime_engine::RequiredChanges;
use runtime_model::catalog::{AccessKind, Effect};
use runtime_model::description::ABSENT;
use runtime_model::key::Key;
use runtime_model::report::{Action, Change, RefreshEnding, ResourceReport};
use runtime_model::review::{DeclaredImpact, Impact, ImpactKind};
use serde_json::Value as Json;

use super::Reviewed;
use crate::resolve::ResolvedResource;

/// Returns the files that an update deletes, and the keys and rules that its files gain or lose. `written_files` are those
/// that get another content or are deleted.
pub(crate) fn of_files(
    host: &HostContext,
    needed: &RequiredChanges,
    written_files: &[Key],
) -> BTreeSet<Impact> {
    let mut impacts = BTreeSet::new();
    let mut contents = BTreeMap::new();
    for object in &needed.planned {
        let path = object.path.as_os_str().as_encoded_bytes();
        match &object.kind {
            PlannedKind::File(Some(content)) => drop(contents.insert(path, Some(content))),
            PlannedKind::Absent if matches!(host.node().path_exists(path), Ok(true)) => {
                contents.insert(path, None);
                if needed.action != Action::Delete {
                    impacts.insert(Impact::new(ImpactKind::Deletes, escape_bytes(path)));
                }
            }
            _ => {}
        }
    }

    for change in needed.changes.iter().filter_map(|change| change.content.as_ref()) {
        contents.insert(&change.path.0, Some(&change.content));
    }
    if needed.action == Action::Delete {
        for path in written_files {
            contents.entry(&path.0).or_insert(None);
        }
    }

    for (path, content) in contents {
        let [given, ended] = host.changed_rights_of_file(path, content);
        impacts.extend(given.into_iter().map(|right| Impact::new(ImpactKind::GivesAccess, right)));
        impacts.extend(ended.into_iter().map(|right| Impact::new(ImpactKind::EndsAccess, right)));
    }
    impacts
}

impl Reviewed<'_> {
    pub(super) fn add_impacts(&self, report: &mut ResourceReport) {
        let main = report.objects.iter().find(|object| !object.is_auxiliary);
        let name = match main {
            Some(object) if object.kind == Domain::Unit.as_str() => object.name.clone(),
            Some(object) => format!("{} {}", report.id.type_name, object.name),
            None => report.id.to_string(),
        };

        let mut impacts = BTreeSet::new();
        if self.restarts(report) {
            impacts.insert(Impact::new(ImpactKind::Restarts, name.clone()));
        }
        if self.module.is_builtin() {
            impacts.extend(self.impacts_of_states(report));
            impacts.extend(self.impacts_on_logins(report));
        }

        let rights = &self.module.description().rights;
        if report.action == Action::Delete && !rights.is_empty() {
            impacts.insert(Impact::new(ImpactKind::EndsAccess, format!("the rights of {name}")));
        }
        for change in report.changes.iter().filter(|change| rights.contains(&change.attribute)) {
            impacts.extend(changed_rights(change, &name));
        }
        report.impacts.extend(impacts);
    }

    fn restarts(&self, report: &ResourceReport) -> bool {
        let has_action = |wanted: &str| {
            let mut units = self.effects_in(Domain::Unit);
            units.any(|effect| effect.actions.iter().any(|action| action == wanted))
        };
        let only_reloads = has_action("reload") && !has_action("restart");
        // A service that does not exist yet has nobody to interrupt.
        let is_new = !report.changes.is_empty()
            && report.changes.iter().all(|change| change.before.is_none());

        report.refresh.as_ref().is_some_and(|refresh| refresh.ending == RefreshEnding::Would)
            && !matches!(report.action, Action::Create | Action::Delete)
            && self.module.is_builtin()
            && !(only_reloads || is_new || self.runs_any_program())
    }

    fn effects_in(&self, domain: Domain) -> impl Iterator<Item = &Effect> {
        self.resource.effects.iter().filter(move |effect| effect.domain == domain.as_str())
    }

    /// Compares the impacts that the type derives from the last state and from the new one.
    fn impacts_of_states(&self, report: &ResourceReport) -> Vec<Impact> {
        // Most resources are files, and each question to a module takes time.
        let is_file = |kind: &str| kind == PATH || kind == Domain::Package.as_str();
        if report.objects.iter().all(|object| is_file(&object.kind)) {
            return Vec::new();
        }

        let desired = self.desired();
        let declared = self.facts_of(&desired).impacts;
        let recorded = self.recorded_state().filter(|state| state["ensure"] != ABSENT);
        let recorded = recorded.map(|state| self.facts_of(&state).impacts);

        let action = if desired["ensure"] == ABSENT { Action::Delete } else { report.action };
        compare(action, recorded.as_deref(), &declared, &report.changes)
    }

    /// Returns the deleted account of a person, and the keys or rules of a resource whose check had no answer.
    fn impacts_on_logins(&self, report: &ResourceReport) -> Vec<Impact> {
        if report.action == Action::Delete {
            let is_deleted =
                |effect: &&Effect| effect.actions.iter().any(|action| action == "delete");
            let names = self.effects_in(Domain::User).filter(is_deleted);
            let names = names.map(|effect| effect.key.to_string());
            return names
                .filter(|name| self.node.has_login(name))
                .map(|name| Impact::new(ImpactKind::EndsAccess, format!("the account `{name}`")))
                .collect();
        }

        let has_file = report.changes.iter().any(|change| change.path.is_some());
        let is_open =
            report.action == Action::Skip || (report.action == Action::Create && !has_file);
        let Some(access) = self.resolved.and_then(|resolved| resolved.access()) else {
            return Vec::new();
        };
        if !is_open || !report.impacts.is_empty() {
            return Vec::new();
        }

        let what = if access.kind == AccessKind::Login { "SSH keys" } else { "sudo rules" };
        let subject = match &access.account {
            Some(account) => format!("the {what} of `{}`", escape(account)),
            None => format!("the {what} of `{}`", report.id),
        };
        vec![Impact::new(ImpactKind::GivesAccess, subject)]
    }
}

/// Returns the migrations of a resource that waits for a value. A run on several hosts must know them in advance.
pub(crate) fn migrations(assumed: &ResolvedResource, recorded: Option<Json>) -> Vec<Impact> {
    let module = assumed.module();
    let impacts_of = |state: &Json| {
        module.validate(state).map(|validated| validated.review.impacts).unwrap_or_default()
    };
    if !module.is_builtin() || assumed.semantics().uses.is_empty() {
        return Vec::new();
    }

    let recorded = recorded.as_ref().map(impacts_of);
    let declared = impacts_of(&assumed.desired.json());
    let mut impacts = compare(Action::Update, recorded.as_deref(), &declared, &[]);
    impacts.retain(|impact| impact.kind == ImpactKind::Migrates);
    impacts
}

/// Returns the impacts of a change from the `recorded` state to the `declared` one.
fn compare(
    action: Action,
    recorded: Option<&[DeclaredImpact]>,
    declared: &[DeclaredImpact],
    changes: &[Change],
) -> Vec<Impact> {
    let begins = |impact: &DeclaredImpact| Impact::new(impact.kind, escape(&impact.subject));
    let ends = |impact: &DeclaredImpact| {
        let kind = match impact.kind {
            ImpactKind::OpensPort => ImpactKind::ClosesPort,
            ImpactKind::ClosesPort => ImpactKind::OpensPort,
            ImpactKind::GivesAccess => ImpactKind::EndsAccess,
            // Nobody can log in to a disabled account that is deleted.
            ImpactKind::EndsAccess if action != Action::Delete => ImpactKind::GivesAccess,
            _ => return None,
        };
        Some(Impact::new(kind, escape(&impact.subject)))
    };

    match (action, recorded) {
        (Action::Delete, _) => recorded.unwrap_or(declared).iter().filter_map(ends).collect(),
        (Action::Create, _) | (_, None) => declared.iter().map(begins).collect(),
        (_, Some(recorded)) => {
            // The same declaration also changes an object after a drift, or for a new secret.
            let is_restored = |impact: &DeclaredImpact| {
                let of_attribute = |impacts: &[DeclaredImpact]| -> Vec<DeclaredImpact> {
                    let is_same = |other: &&DeclaredImpact| other.attribute == impact.attribute;
                    impacts.iter().filter(is_same).cloned().collect()
                };
                changes.iter().any(|change| change.attribute == impact.attribute)
                    && of_attribute(recorded) == of_attribute(declared)
            };

            let new =
                declared.iter().filter(|impact| !recorded.contains(impact) || is_restored(impact));
            let dropped = recorded.iter().filter(|impact| !declared.contains(impact));
            new.map(begins).chain(dropped.filter_map(ends)).collect()
        }
    }
}

/// Returns what the object `name` gains and loses by the change of an attribute that gives rights.
fn changed_rights(change: &Change, name: &str) -> Vec<Impact> {
    let rights = |value: &Option<Json>| -> BTreeSet<String> {
        match value {
            Some(Json::Bool(true)) => [change.attribute.clone()].into(),
            Some(Json::Array(items)) => {
                items.iter().map(|item| format!("{} {}", change.attribute, text(item))).collect()
            }
            Some(Json::Object(members)) => {
                members.iter().map(|(key, value)| format!("{} on {key}", text(value))).collect()
            }
            _ => BTreeSet::new(),
        }
    };

    let before = rights(&change.before);
    let after = rights(&change.after);
    let impact = |kind, right: &String| Impact::new(kind, format!("`{}` of {name}", escape(right)));

    let given = after.difference(&before).map(|right| impact(ImpactKind::GivesAccess, right));
    given
        .chain(before.difference(&after).map(|right| impact(ImpactKind::EndsAccess, right)))
        .collect()
}

fn text(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        Json::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `+a` opens the port `a`, `-a` closes it, and `!a` ends the access of `a`.
    #[test]
    fn only_difference_of_states_has_impact() {
        let parse = |text: &str| -> Vec<DeclaredImpact> {
            let impact = |word: &str| DeclaredImpact {
                kind: match &word[..1] {
                    "+" => ImpactKind::OpensPort,
                    "-" => ImpactKind::ClosesPort,
                    _ => ImpactKind::EndsAccess,
                },
                attribute: "from".to_owned(),
                subject: word[1..].to_owned(),
            };
            text.split_whitespace().map(impact).collect()
        };

        for (action, recorded, declared, changed, expected) in [
            (Action::Create, Some("+a"), "+a", "", "OpensPort a"),
            (Action::Skip, None, "+a -b", "", "OpensPort a, ClosesPort b"),
            (Action::Update, Some("+a +b"), "+b +c", "from", "OpensPort c, ClosesPort a"),
            (Action::Replace, Some("+a"), "+a", "image", ""),
            (Action::Update, Some("+a"), "+a", "from", "OpensPort a"),
            (Action::Update, Some("!a"), "", "", "GivesAccess a"),
            (Action::Delete, Some("+a -b !c"), "+x", "", "ClosesPort a, OpensPort b"),
            (Action::Delete, None, "+x", "", "ClosesPort x"),
        ] {
            let mut change = runtime_report::samples::mode_update().changes.remove(0);
            change.attribute = changed.to_owned();

            let found =
                compare(action, recorded.map(parse).as_deref(), &parse(declared), &[change]);
            let words = found.iter().map(|impact| format!("{:?} {}", impact.kind, impact.subject));
            assert_eq!(words.collect::<Vec<_>>().join(", "), expected, "{action:?} {declared}");
        }
    }
}
