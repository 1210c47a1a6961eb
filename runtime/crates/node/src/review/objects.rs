//! Names the objects that a resource may change.

use host_access::objects::is_read_only;
use host_access::{CONNECT, Domain, HostInterface, MAKE_DIRECTORY, PATH};
use runtime_model::catalog::{Claim, Effect};
use runtime_model::description::Description;
use runtime_model::key::Key;
use runtime_model::report::{Action, ResourceReport, RunMode};
use runtime_model::review::ReportedObject;
use serde_json::Value as Json;

use super::Reviewed;

/// What the host knows about the reach of one resource.
struct Reach<'r> {
    claims: Vec<&'r Claim>,
    effects: Vec<&'r Effect>,
    affected_paths: Vec<&'r Key>,
}

impl Reviewed<'_> {
    pub(super) fn objects(&self, report: &ResourceReport) -> Vec<ReportedObject> {
        let resource = self.resource;
        let mut reach = Reach {
            claims: resource.claims.iter().collect(),
            effects: resource.effects.iter().collect(),
            affected_paths: resource.affected_paths.iter().collect(),
        };
        if let Some(resolved) = self.resolved {
            reach.claims = resolved.claims().collect();
            reach
                .effects
                .extend(resolved.provider_effects().iter().chain(&resolved.semantics().uses));
        }

        let description = self.module.description();
        let mut objects = list(&reach, |key| own_name(key, description, &self.desired()));

        // Only a built-in type is trusted to use an object for no more than its purpose.
        if self.is_foreign {
            objects.iter_mut().for_each(|object| object.is_auxiliary = false);
        } else if self.runs_any_program() {
            objects.iter_mut().for_each(|object| object.is_auxiliary = true);
        } else if objects.iter().filter(|object| !object.is_auxiliary).count() > 1 {
            let is_used = |path: &str| self.uses_path(path, report);
            narrow(&mut objects, resource.id.type_name.as_str(), is_used, |path| {
                self.names_path(path)
            });
        }
        objects
    }

    /// Returns true if the check has found a change of this file.
    fn uses_path(&self, path: &str, report: &ResourceReport) -> bool {
        let deletes = self.mode == RunMode::Noop && report.action == Action::Delete;
        report.changes.iter().any(|change| change.path.as_deref() == Some(path))
            || (deletes && matches!(self.node.path_exists(path.as_bytes()), Ok(true)))
    }

    /// Returns true if the manifest has written this path.
    fn names_path(&self, path: &str) -> bool {
        self.desired().as_object().is_some_and(|state| state.values().any(|value| value == path))
    }
}

/// Returns each object once, with the main ones first. `own_name` names an object that only its type understands.
fn list(reach: &Reach<'_>, own_name: impl Fn(&Key) -> String) -> Vec<ReportedObject> {
    let has_own_object = reach.claims.iter().any(|claim| claim.is_in_own_domain());
    let mut objects = Vec::new();
    let mut add = |kind: &str, name, is_main: bool| {
        objects.push(ReportedObject { kind: kind.to_owned(), name, is_auxiliary: !is_main });
    };

    for claim in &reach.claims {
        match claim.domain.split_once('/') {
            Some((type_name, _)) => add(type_name, own_name(&claim.key), true),
            None if claim.domain == PATH => {
                let is_tree = claim.key.0.ends_with(b"/**");
                let is_main = reach.affected_paths.contains(&&claim.key)
                    || (reach.affected_paths.is_empty() && !has_own_object && !is_tree);
                add(PATH, claim.key.to_string(), is_main);
            }
            None => {
                // A claim without an effect is on another name of the object.
                let has_effect = reach.effects.iter().any(|effect| effect.key == claim.key);
                add(&claim.domain, claim.key.to_string(), has_effect && !has_own_object);
            }
        }
    }
    reach.affected_paths.iter().for_each(|path| add(PATH, path.to_string(), true));

    // These changes need no claim, such as a restart or a new parent directory.
    for effect in reach.effects.iter().filter(|effect| is_change(effect)) {
        let interface = Domain::parse(&effect.domain).map(Domain::interface);
        let is_main = interface == Some(HostInterface::Systemd) && !has_own_object;
        let only_needs_directory = effect.actions.iter().any(|action| action == MAKE_DIRECTORY);
        add(&effect.domain, effect.key.to_string(), is_main && !only_needs_directory);
    }

    objects.sort_by_key(|object| (object.is_auxiliary, object.kind == PATH));
    let mut seen = std::collections::BTreeSet::new();
    objects.retain(|object| seen.insert((object.kind.clone(), object.name.clone())));
    objects
}

/// A footprint has the objects of all systems, such as the files of apt and of dnf. Keeps those as the main ones that a
/// reader looks for.
fn narrow(
    objects: &mut [ReportedObject],
    type_name: &str,
    is_changed: impl Fn(&str) -> bool,
    is_declared: impl Fn(&str) -> bool,
) {
    let has_main =
        |kind: &str| objects.iter().any(|object| !object.is_auxiliary && object.kind == kind);
    let has_own_kind = has_main(type_name);
    // The diffs name the files of such an object.
    let has_name = has_own_kind || has_main(Domain::Unit.as_str());

    let is_wanted = |object: &ReportedObject| {
        object.kind == PATH
            && (is_declared(&object.name) || (!has_name && is_changed(&object.name)))
    };
    let has_wanted_path = objects.iter().any(is_wanted);

    for object in objects.iter_mut() {
        if object.kind != PATH {
            object.is_auxiliary |= has_own_kind && object.kind != type_name;
        } else if has_name || has_wanted_path {
            object.is_auxiliary = !is_wanted(object);
        }
    }
    objects.sort_by_key(|object| object.is_auxiliary);
}

fn is_change(effect: &Effect) -> bool {
    effect
        .actions
        .iter()
        .any(|action| !is_read_only(action) && action != CONNECT && action != "check")
}

/// Names the object of a claim in a type's own domain. A list of values is replaced by the attributes that have them.
fn own_name(key: &Key, description: &Description, desired: &Json) -> String {
    let Ok(values) = serde_json::from_slice::<Vec<Json>>(&key.0) else { return key.to_string() };

    let mut parts = Vec::new();
    for attribute in description.attributes.iter().filter(|attribute| attribute.identity) {
        let value = &desired[&attribute.name];
        if value.is_null() || attribute.default.as_ref() == Some(value) || !values.contains(value) {
            continue;
        }
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        parts.push((attribute, host_access::text::escape(&text)));
    }

    match parts.as_slice() {
        [] => key.to_string(),
        [(attribute, value)] if attribute.required => value.clone(),
        _ => {
            let pairs =
                parts.iter().map(|(attribute, value)| format!("{}={value}", attribute.name));
            pairs.collect::<Vec<_>>().join(" ")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is `DOMAIN:KEY`, and an effect also has `:ACTION`. Auxiliary objects are in brackets.
    #[test]
    fn each_changed_object_is_listed_once() {
        for (claims, effects, affected, expected) in [
            ("path:/a/b", "path:/a/b:write path:/a:make-directory", "/a/b", "/a/b (/a)"),
            ("path:/a/**", "path:/a/**:write path:/c:read", "/a", "/a (/a/**)"),
            ("", "unit:a.service:restart unit:b.service:read", "", "a.service"),
            ("rule/name:80 firewall:filter path:/r/**", "", "", "80 (filter) (/r/**)"),
            ("", "process:*:run process:/bin/ls:query process:/run/a:connect", "", "(*)"),
        ] {
            let parts = |word: &'static str| word.split(':').collect::<Vec<_>>();
            let claim = |parts: Vec<&str>| Claim {
                domain: parts[0].into(),
                key: parts[1].into(),
                qualifier: String::new(),
            };
            let effect = |parts: Vec<&str>| Effect {
                domain: parts[0].into(),
                key: parts[1].into(),
                actions: vec![parts[2].into()],
                qualifier: None,
            };
            let claims: Vec<_> = claims.split_whitespace().map(parts).map(claim).collect();
            let effects: Vec<_> = effects.split_whitespace().map(parts).map(effect).collect();
            let affected: Vec<_> = affected.split_whitespace().map(Key::from).collect();

            let reach = Reach {
                claims: claims.iter().collect(),
                effects: effects.iter().collect(),
                affected_paths: affected.iter().collect(),
            };
            let name = |object: ReportedObject| {
                if object.is_auxiliary { format!("({})", object.name) } else { object.name }
            };
            let names: Vec<_> = list(&reach, Key::to_string).into_iter().map(name).collect();
            assert_eq!(names.join(" "), expected);
        }
    }
}
