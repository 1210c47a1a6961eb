//! Compares a recorded state with a desired one, by the rules of their type.

use runtime_model::description::{CONFIGURATION_BLOCK, Selectors};
use runtime_model::report::Change;
use serde_json::Value as Json;

use crate::{DefinitionError, Module, on_large_stack};

/// Returns the value that a selector names. A missing one is null.
pub fn selected<'s>(state: &'s Json, selector: &str) -> &'s Json {
    selector.split_once('.').map_or(&state[selector], |(outer, inner)| &state[outer][inner])
}

/// Rules of a resource type.
pub struct StateComparison<'m>(pub &'m Module);

impl StateComparison<'_> {
    fn selectors(&self) -> &Selectors {
        &self.0.description().selectors
    }

    /// Returns true if the attributes that name an object are equivalent in both states.
    pub fn has_same_name(&self, recorded: &Json, desired: &Json) -> bool {
        let mut names = self.0.description().naming_attributes().map(|attribute| &attribute.name);
        names.all(|name| self.is_equal(name, &recorded[name], &desired[name]).unwrap_or(false))
    }

    /// Returns the changes that replace the object by one with another name, or in another place.
    pub fn relocating(
        &self,
        recorded: &Json,
        desired: &Json,
    ) -> Result<Vec<Change>, DefinitionError> {
        let is_name = |name: &&String| {
            self.0.description().naming_attributes().any(|attribute| attribute.name == **name)
        };
        let configured = self
            .selectors()
            .configuration
            .iter()
            .map(|name| format!("{CONFIGURATION_BLOCK}.{name}"));
        let names = self.replacing_inputs().filter(is_name).cloned().chain(configured);
        let changes = names.map(|name| {
            self.replacing_change(&name, selected(recorded, &name), selected(desired, &name))
        });
        let changes: Vec<Change> =
            changes.filter_map(Result::transpose).collect::<Result<_, _>>()?;
        // Another name without a rule is another object, wherever it is.
        let is_same_object = self.has_same_name(recorded, desired)
            || changes.iter().any(|change| is_name(&&change.attribute));
        Ok(if is_same_object { changes } else { Vec::new() })
    }

    /// Returns the changes of inputs that replace the object. `found` returns the value on the
    /// node, if it differs from the desired one. It counts only where the record has none.
    pub fn replacing<'f>(
        &self,
        recorded: Option<&Json>,
        desired: &Json,
        found: impl Fn(&str) -> Option<&'f Json>,
    ) -> Result<Vec<Change>, DefinitionError> {
        let change = |name: &String| {
            let after = selected(desired, name);
            match (recorded.map(|recorded| selected(recorded, name)), found(name)) {
                (Some(Json::Null) | None, Some(before)) if !after.is_null() => {
                    self.replacing_change(name, before, after)
                }
                (Some(before), _) => self.replacing_change(name, before, after),
                (None, _) => Ok(None),
            }
        };
        self.replacing_inputs().map(change).filter_map(Result::transpose).collect()
    }

    /// Returns true if the type has read the attribute back, and the declaration accepts its value.
    pub fn is_as_declared(&self, name: &String, observed: &Json, desired: &Json) -> bool {
        let found = selected(observed, name);
        let wanted = selected(desired, name);
        !found.is_null()
            && (wanted.is_null() || self.is_equal(name, found, wanted).unwrap_or(false))
    }

    /// Returns the changes of outputs on the node that replace the object.
    pub fn drifted(
        &self,
        recorded: &Json,
        observed: &Json,
    ) -> Result<Vec<Change>, DefinitionError> {
        let mut changes = Vec::new();
        for name in &self.selectors().drift {
            if let (Some(before), Some(after)) = (recorded.get(name), observed.get(name))
                && before != after
                && on_large_stack(|| {
                    self.0
                        .session("must-replace-on-drift")?
                        .must_replace_on_drift(name, before, after)
                })?
            {
                changes.push(change(name, before, after));
            }
        }
        Ok(changes)
    }

    fn replacing_inputs(&self) -> impl Iterator<Item = &String> {
        self.selectors().replace.iter().chain(&self.selectors().replace_when)
    }

    fn is_equal(
        &self,
        name: &String,
        before: &Json,
        after: &Json,
    ) -> Result<bool, DefinitionError> {
        let has_rule = self.selectors().equality.contains(name);
        Ok(before == after
            || (has_rule
                && on_large_stack(|| self.0.session("equal")?.equal(name, before, after))?))
    }

    fn replacing_change(
        &self,
        name: &String,
        before: &Json,
        after: &Json,
    ) -> Result<Option<Change>, DefinitionError> {
        let has_condition = self.selectors().replace_when.contains(name);
        let replaces = !self.is_equal(name, before, after)?
            && (!has_condition
                || on_large_stack(|| {
                    self.0.session("must-replace")?.must_replace(name, before, after)
                })?);
        Ok(replaces.then(|| change(name, before, after)))
    }
}

fn change(attribute: &str, before: &Json, after: &Json) -> Change {
    let reason = "cannot be changed in place".to_owned();
    Change {
        path: None,
        attribute: attribute.to_owned(),
        before: Some(before.clone()),
        after: Some(after.clone()),
        reason,
        diff: None,
    }
}
