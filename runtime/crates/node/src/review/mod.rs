//! Adds to the report of a resource what its reviewer must know: objects, commands and impacts.
//!
//! The objects and the programs of a foreign type come from what the host enforces, so the module can neither hide nor
//! invent one.

mod commands;
mod impacts;
mod objects;

use std::collections::BTreeMap;

pub(crate) use commands::user_of_run;
use host_functions::Node;
pub(crate) use impacts::{migrations, of_files as impacts_of_files};
use runtime_engine::{Module, ReviewFacts};
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Catalog, CatalogState, Resource};
use runtime_model::desired_state::DesiredState;
use runtime_model::expression::ExpressionKind;
use runtime_model::report::{Outcome, ResourceReport, RunMode};
use runtime_model::review::{CommandPurpose, RoleArguments};
use serde_json::Value as Json;

use crate::apply::Row;
use crate::resolve::ResolvedResource;

/// A resource that has ended, with all that is known about it.
pub(crate) struct Reviewed<'r> {
    pub mode: RunMode,
    pub node: &'r Node,
    pub catalog: &'r Catalog,
    pub resource: &'r Resource,
    pub module: &'r Module,
    /// `None` if the run has not found the desired state.
    pub resolved: Option<&'r ResolvedResource>,
    pub row: &'r Row,
    /// True if the type or its provider is not built in.
    pub is_foreign: bool,
}

impl Reviewed<'_> {
    pub(crate) fn complete(&self, report: &mut ResourceReport) {
        let is_plan = self.mode == RunMode::Noop;
        let may_change = match report.outcome {
            Outcome::Changed | Outcome::WouldChange | Outcome::CannotPlan | Outcome::Stuck => true,
            _ => report.failure.is_some(),
        };

        let arguments = self.catalog.role_arguments.get(&report.id);
        if arguments.is_some() && !self.resource.is_removal {
            let mut shown = RoleArguments::new();
            if is_plan && may_change {
                shown.extend(arguments.cloned().unwrap_or_default());
            } else if report.outcome == Outcome::Skipped {
                // Each resource of a role gets its booleans, whether it uses them or not.
                let used = arguments.into_iter().flatten().filter(|(_, value)| !value.is_boolean());
                shown.extend(used.map(|(path, value)| (path.clone(), value.clone())));
            }
            report.role_arguments = Some(shown);
        }

        // An apply runs guards and health checks also for a resource that it does not change.
        if may_change || (is_plan && report.outcome == Outcome::Unchanged) {
            report.commands = self.commands(report, may_change);
        }
        if !may_change {
            report.impacts.clear();
            return;
        }

        report.objects = self.objects(report);
        report.is_foreign = self.is_foreign;
        if is_plan && matches!(report.outcome, Outcome::WouldChange | Outcome::CannotPlan) {
            report.declared = self.uncompared_attributes(report);
            self.add_impacts(report);
        } else {
            report.impacts.clear();
        }
    }

    /// Returns the desired state, or null if the run has not found it.
    fn desired(&self) -> Json {
        let desired = self.resolved.map(|resolved| &resolved.desired);
        desired.or(self.resource.state.desired()).map(|state| state.json()).unwrap_or_default()
    }

    fn recorded_state(&self) -> Option<Json> {
        let inputs = self.row.record.as_ref()?.inputs.json();
        let has_providers = self.module.description().has_providers;
        Some(DesiredState::read(inputs, has_providers).ok()?.desired)
    }

    /// Asks the module again, because a catalog does not have these facts.
    fn facts_of(&self, state: &Json) -> ReviewFacts {
        self.module.validate(state).map(|validated| validated.review).unwrap_or_default()
    }

    /// Returns the declared attributes of a resource whose check had no answer.
    fn uncompared_attributes(&self, report: &ResourceReport) -> BTreeMap<String, Json> {
        let is_open = report.is_left_to_apply() || report.outcome == Outcome::CannotPlan;
        let has_command = report.commands_for(CommandPurpose::Change).next().is_some();
        if !is_open || has_command || !report.changes.is_empty() {
            return BTreeMap::new();
        }

        let state = match (self.resolved, &self.resource.state) {
            (Some(resolved), _) if !resolved.semantics().sensitive => self.desired(),
            // Only its module knows if any other deferred state is sensitive.
            (None, CatalogState::Deferred { attributes, .. }) if self.runs_any_program() => {
                let value = |kind: &ExpressionKind| match kind {
                    ExpressionKind::Literal(value) => value.clone(),
                    _ => "(known during the apply)".into(),
                };
                attributes.iter().map(|(name, given)| (name.clone(), value(&given.kind))).collect()
            }
            _ => return BTreeMap::new(),
        };

        let title = report.objects.iter().filter(|object| !object.is_auxiliary);
        let words: Vec<_> = title.flat_map(|object| object.name.split([' ', '='])).collect();
        let mut declared = BTreeMap::new();
        for attribute in &self.module.description().attributes {
            let value = &state[&attribute.name];
            let is_default = attribute.default.as_ref() == Some(value)
                || (attribute.name == "ensure" && value == "present");
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let is_in_title = attribute.identity && words.contains(&text.as_str());
            let is_asset = value.as_str().is_some_and(|text| text.parse::<AssetRef>().is_ok());
            if !(value.is_null() || attribute.sensitive || is_default || is_asset || is_in_title) {
                declared.insert(attribute.name.clone(), value.clone());
            }
        }
        declared
    }

    fn runs_any_program(&self) -> bool {
        self.resource.any_program_effect("run").is_some()
    }
}
