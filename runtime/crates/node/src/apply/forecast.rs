//! Revises what a plan says about a resource, because its check has seen a node that lacks the changes planned before it.
//!
//! [`revise`] has the rules. [`PlanSoFar`] finds their facts in the catalog and on the node.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use host_access::{Domain, PATH};
use host_functions::retire::is_service;
use runtime_model::catalog::{Claim, Effect, Resource};
use runtime_model::description::Role;
use runtime_model::ids::ResourceId;
use runtime_model::key::Key;
use runtime_model::report::{Action, Outcome, ReportedPhase, ResourceReport};

use super::resource::TurnResult;
use super::run::WalkState;
use super::schedule::Schedule;
use crate::ending::Ending;

/// What the rest of a plan means for one resource. Each fact is gathered only for the outcomes that its rule reads.
#[derive(Debug, Default)]
struct Outlook<'p> {
    /// True if a planned change may bring what the module lacks to plan the resource.
    is_provided: bool,
    /// A required resource that would change, and may bring what the failed check lacks.
    may_cure_check: Option<&'p ResourceId>,
    /// A required resource that would change, for a resource that only reads and has outputs.
    may_change_answer: Option<&'p ResourceId>,
    /// A required resource that would change a file which a program of this resource has read, or a package that may
    /// bring a file which this resource has found absent.
    changes_input: Option<&'p ResourceId>,
    /// The directory of the new object, if it neither exists nor can come from the manifest.
    missing_directory: Option<Key>,
}

/// Revises a report by the first rule that applies. Returns true if the outputs of the resource are outdated too.
fn revise(report: &mut ResourceReport, outlook: Outlook<'_>) -> bool {
    let Outlook { is_provided, may_cure_check, may_change_answer, changes_input, .. } = outlook;

    match report.outcome {
        Outcome::CannotPlan if is_provided => {
            // The module advises to declare what this plan already brings.
            let reason = report.reason.take().unwrap_or_default();
            let cause = reason.split("; ").next().unwrap_or_default();
            Ending::Expected(cause.to_owned()).write_to(report);
        }
        Outcome::Failed
            if let Some(id) = may_cure_check
                && let Some(failure) = report.failure.take_if(|failure| {
                    failure.phase == ReportedPhase::Check && failure.limit.is_none()
                }) =>
        {
            expect_unknown_action(report, format!("known after `{id}`; now: {}", failure.message));
        }
        Outcome::Unchanged if let Some(id) = may_change_answer => {
            let why = format!("the answer is known only after the change of `{id}`");
            Ending::Expected(why).write_to(report);
            return true;
        }
        Outcome::Unchanged | Outcome::Skipped if let Some(id) = changes_input => {
            expect_unknown_action(report, format!("known after `{id}`"));
        }
        Outcome::WouldChange if let Some(directory) = outlook.missing_directory => {
            report.changes.clear();
            let reason = format!("the directory `{directory}` does not exist; declare it as well");
            Ending::CannotPlan(reason).write_to(report);
        }
        _ => {}
    }

    false
}

fn expect_unknown_action(report: &mut ResourceReport, why: String) {
    report.action = Action::Skip;
    report.reason = None;
    Ending::Expected(why).write_to(report);
}

/// Revises each resource of one plan when it ends.
pub(super) struct Forecaster {
    /// Resources whose type or provider is not built in.
    foreign: BTreeSet<usize>,
    /// Directories of new objects. True for one that nothing creates.
    missing_directories: BTreeMap<Vec<u8>, bool>,
    /// True once a package would change. Until then, no resource has to search its prerequisites for one.
    changes_package: bool,
}

impl Forecaster {
    pub(super) fn new(foreign: BTreeSet<usize>) -> Self {
        Self { foreign, missing_directories: BTreeMap::new(), changes_package: false }
    }

    pub(super) fn is_foreign(&self, index: usize) -> bool {
        self.foreign.contains(&index)
    }

    pub(super) fn revise(&mut self, plan: &PlanSoFar<'_>, index: usize, ended: &mut TurnResult) {
        let resource = &plan.resources[index];
        let mut outlook = Outlook::default();

        match (ended.report.outcome, ended.report.action) {
            (Outcome::CannotPlan, _) => outlook.is_provided = plan.may_provide(index),
            // A built-in type names a missing file itself, so its other failures are real.
            (Outcome::Failed, _)
                if self.foreign.contains(&index) || resource.servers().next().is_some() =>
            {
                outlook.may_cure_check = plan.changing_prerequisite(index, |_| true);
            }
            (Outcome::Unchanged | Outcome::Skipped, _) => {
                if ended.outputs.is_some() && only_reads(resource) {
                    outlook.may_change_answer = plan.changing_prerequisite(index, |_| true);
                }
                outlook.changes_input = plan.writer_of_input(index);
                if ended.report.outcome == Outcome::Unchanged && self.changes_package {
                    outlook.changes_input = outlook.changes_input.or(plan.installer_of_path(index));
                }
            }
            (Outcome::WouldChange, Action::Create) => {
                outlook.missing_directory = self.missing_directory(plan, resource);
            }
            _ => {}
        }

        if revise(&mut ended.report, outlook) {
            ended.outputs = None;
        }
        self.changes_package |= ended.report.is_planned() && is_package(resource);
    }

    fn missing_directory(&mut self, plan: &PlanSoFar<'_>, resource: &Resource) -> Option<Key> {
        let [path] = resource.affected_paths.as_slice() else { return None };
        let is_file = resource.claims.iter().any(|claim| claim.key == *path);
        let slash = path.0.iter().rposition(|byte| *byte == b'/')?;
        if !is_file || slash == 0 {
            return None;
        }

        let directory = &path.0[..slash];
        let known = self.missing_directories.entry(directory.to_vec());
        let is_missing = known.or_insert_with(|| plan.never_has_directory(directory));
        is_missing.then(|| Key(directory.to_vec()))
    }
}

/// The resources of a plan, with the reports of those that have ended.
pub(super) struct PlanSoFar<'p> {
    pub run: &'p WalkState,
    pub resources: &'p [Resource],
    pub schedule: &'p Schedule,
    pub reports: &'p [Option<ResourceReport>],
}

impl<'p> PlanSoFar<'p> {
    fn would_change(&self, index: usize) -> bool {
        let outcome = self.reports[index].as_ref().map(|report| report.outcome);
        matches!(outcome, Some(Outcome::WouldChange | Outcome::Changed))
    }

    /// Returns true if a required resource changes something in a tree that the resource at `index` reads or edits. Its
    /// difference is then no drift.
    pub(super) fn changes_files_of(&self, index: usize) -> bool {
        let effects = self.resources[index].effects.iter();
        let trees: Vec<_> = effects
            .filter(|effect| effect.domain == PATH && effect.key.0.ends_with(b"/**"))
            .collect();
        let is_in_tree = |claim: &Claim| {
            claim.domain == PATH && trees.iter().any(|tree| covers(&tree.key.0, &claim.key.0))
        };

        !trees.is_empty()
            && self
                .changing_prerequisite(index, |writer| writer.claims.iter().any(is_in_tree))
                .is_some()
    }

    /// Returns a resource that the one at `index` requires, that this plan would change, and that `is_wanted`.
    fn changing_prerequisite(
        &self,
        index: usize,
        is_wanted: impl Fn(&Resource) -> bool,
    ) -> Option<&'p ResourceId> {
        let mut required = self.schedule.transitive_prerequisites(index).into_iter();
        let found = required
            .find(|other| self.would_change(*other) && is_wanted(&self.resources[*other]))?;
        Some(&self.resources[found].id)
    }

    /// Returns a required resource that would change a file which a program of the resource at `index` reads.
    fn writer_of_input(&self, index: usize) -> Option<&'p ResourceId> {
        let effects = &self.resources[index].effects;
        let has_program = effects.iter().any(|effect| effect.domain == Domain::Process.as_str());
        let inputs: Vec<&[u8]> = effects
            .iter()
            .filter(|effect| effect.domain == PATH && effect.actions == ["read"])
            .map(|effect| effect.key.0.as_slice())
            .collect();
        if !has_program || inputs.is_empty() {
            return None;
        }

        let is_input = |claim: &Claim| {
            let path = claim.key.0.as_slice();
            claim.domain == PATH
                && inputs.iter().any(|input| covers(input, path) || covers(path, input))
        };
        self.changing_prerequisite(index, |writer| writer.claims.iter().any(is_input))
    }

    /// Returns a required package that this plan would change, if a path of the resource at `index` does not exist yet.
    fn installer_of_path(&self, index: usize) -> Option<&'p ResourceId> {
        let is_missing = |claim: &Claim| {
            claim.domain == PATH && matches!(self.run.node.path_exists(&claim.key.0), Ok(false))
        };

        let resource = &self.resources[index];
        let installer = self.changing_prerequisite(index, is_package)?;
        (!resource.is_removal && resource.claims.iter().any(is_missing)).then_some(installer)
    }

    /// Returns true if the directory neither exists nor can come from the manifest.
    fn never_has_directory(&self, directory: &[u8]) -> bool {
        let node = &self.run.node;
        let real = LazyCell::new(|| node.real_directory(directory).unwrap_or_default());
        let may_create = |effect: &Effect| {
            is_mutating(effect)
                && (effect.domain != PATH
                    || covers(&effect.key.0, directory)
                    || effect.key.0 == *real)
        };

        matches!(node.path_exists(directory), Ok(false))
            && !self.resources.iter().any(|resource| {
                resource.providers.is_some()
                    || resource.effects.iter().any(may_create)
                    || is_link_above(self.run, resource, directory)
            })
    }

    /// Returns the names of the objects that the resource at `index` uses: paths, programs and accounts.
    fn used_objects(&self, index: usize) -> BTreeSet<Vec<u8>> {
        const NEEDED: [Role; 5] =
            [Role::Owner, Role::Group, Role::NeededUser, Role::NeededGroup, Role::NeededPath];
        let resource = &self.resources[index];
        let properties = self.run.properties(resource);
        let programs =
            resource.state.semantics().into_iter().flat_map(|semantics| &semantics.programs);
        let programs =
            programs.flat_map(|program| program.line[0].iter().chain(&program.directory));
        let names =
            programs.map(String::as_str).chain(properties.names(&NEEDED)).map(str::as_bytes);
        let directories =
            resource.affected_paths.iter().filter_map(|path| Some(host_access::split(&path.0)?.0));
        let keys = resource.all_effects().map(|effect| effect.key.0.as_slice());
        names.chain(directories).chain(keys).map(<[u8]>::to_vec).collect()
    }

    /// Returns true if a change of this plan may bring what the resource at `index` lacks: the change of
    /// a resource that it requires, that claims an object which it uses, or that installs a package.
    fn may_provide(&self, index: usize) -> bool {
        let used = self.used_objects(index);

        let lacks_file = LazyCell::new(|| {
            let mut paths =
                used.iter().filter(|name| name.starts_with(b"/") && !name.contains(&b'*'));
            paths.any(|path| matches!(self.run.node.path_exists(path), Ok(false)))
        });

        let provides = |claim: &Claim| {
            let is_in_used_directory =
                host_access::split(&claim.key.0).is_some_and(|(directory, _)| {
                    [&b"/*"[..], b"/**"]
                        .iter()
                        .any(|entries| used.contains(&[directory, entries].concat()))
                });
            let may_be_server =
                is_service(&claim.domain) && self.resources[index].servers().next().is_some();
            used.contains(&claim.key.0)
                || is_in_used_directory
                || may_be_server
                || (claim.domain == Domain::Package.as_str() && *lacks_file)
        };

        let required = self.schedule.transitive_prerequisites(index);

        let is_provider = |other: usize| {
            let is_own = |claim: &Claim| {
                claim.is_on_part_of_file()
                    && self.resources[index].claims.iter().any(|own| own.key == claim.key)
            };
            required.contains(&other)
                || self.resources[other]
                    .claims
                    .iter()
                    .any(|claim| provides(claim) && !is_own(claim))
        };

        (0..self.reports.len()).filter(|other| self.would_change(*other)).any(is_provider)
    }
}

/// Returns true if `path` is `tree`, or lies in a tree that ends with `**`.
fn covers(tree: &[u8], path: &[u8]) -> bool {
    tree == path || tree.strip_suffix(b"**").is_some_and(|prefix| path.starts_with(prefix))
}

fn is_package(resource: &Resource) -> bool {
    resource.claims.iter().any(|claim| claim.domain == Domain::Package.as_str())
}

fn only_reads(resource: &Resource) -> bool {
    resource.all_claims().next().is_none() && !resource.effects.iter().any(is_mutating)
}

fn is_mutating(effect: &Effect) -> bool {
    effect.actions.iter().any(|action| !matches!(action.as_str(), "read" | "query" | "connect"))
}

/// Returns true if the resource may put a link above `directory`.
fn is_link_above(run: &WalkState, resource: &Resource, directory: &[u8]) -> bool {
    let is_above = resource.affected_paths.iter().any(|path| directory.starts_with(&path.0));
    is_above && run.properties(resource).declares(Role::LinkTarget)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::verdict;

    #[test]
    fn earlier_change_revises_only_what_it_can_affect() {
        let earlier: ResourceId = "package.a".parse().unwrap();
        let unknown = || Ending::CannotPlan("no user; add it".to_owned());
        let failed = || verdict::unplanned("file", "no server".to_owned());

        for (ending, fact, outcome, text) in [
            (unknown(), "", Outcome::CannotPlan, "no user; add it"),
            (unknown(), "provided", Outcome::WouldChange, "no user"),
            (failed(), "cure", Outcome::WouldChange, "known after `package.a`; now: no server"),
            (Ending::FailedAfterwards("ill".to_owned()), "cure", Outcome::Failed, "ill"),
            (Ending::Unchanged, "answer", Outcome::WouldChange, "the answer is known only"),
            (Ending::Skipped("guard".to_owned()), "answer", Outcome::Skipped, "guard"),
            (Ending::Skipped("guard".to_owned()), "input", Outcome::WouldChange, "known after"),
            (Ending::Planned, "input", Outcome::WouldChange, ""),
            (Ending::Planned, "directory", Outcome::CannotPlan, "the directory `/a` does not"),
        ] {
            let outlook = Outlook {
                is_provided: fact == "provided",
                may_cure_check: (fact == "cure").then_some(&earlier),
                may_change_answer: (fact == "answer").then_some(&earlier),
                changes_input: (fact == "input").then_some(&earlier),
                missing_directory: (fact == "directory").then(|| Key::from("/a")),
            };
            let mut report = ending.into_report("file.b".parse().unwrap());
            revise(&mut report, outlook);

            let shown = report.reason.or(report.incomplete_preview).unwrap_or_default();
            assert_eq!(report.outcome, outcome, "{fact}");
            assert!(shown.starts_with(text), "{fact}: {shown}");
            assert_eq!(shown.contains("add it"), text.contains("add it"), "{fact}");
        }
    }
}
