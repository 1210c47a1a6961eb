//! Takes a machine through one sequence, and checks the laws after each event.

use std::fmt::Display;
use std::rc::Rc;

use runtime_controller::manifest_tests::TryFile;
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::ABSENT;
use runtime_model::ids::RunId;
use runtime_model::report::{Action, NoteKind, Outcome, Report, ResourceReport};

use super::observation::{Facts, Observation, permits};
use super::{Event, Law, LawError, Laws, RunResult, manifest, run_script};

/// A resource that fails, and changes nothing.
const NEIGHBOUR: &str =
    "\nresource \"file\" \"failing\" {\n  path = \"/no-such-directory/file\"\n}\n";

/// Number of facts or paths in one message.
const MAX_LISTED: usize = 8;

/// A step of the file or one of its variants, with the changes from outside that it follows.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Declaration {
    step: usize,
    variant: Option<usize>,
    /// The commands of `outside` that have run.
    pub(super) outside: Vec<String>,
}

impl Declaration {
    pub(super) fn after(&self, event: Event, file: &TryFile) -> Self {
        let step = &file.steps[self.step];
        let mut next = self.clone();
        match event {
            Event::Declare(index) => {
                next.step = index % file.steps.len();
                next.variant = None;
            }
            Event::Change(variant) | Event::FailNeighbour { variant, .. } => {
                next.variant = variant.checked_rem(step.varied_attributes().len());
            }
            Event::Outside(index) => next.outside.extend(nth(&step.outside, index).cloned()),
            _ => {}
        }
        next
    }

    /// Returns the `resource` blocks.
    pub(super) fn text(&self, file: &TryFile, is_renamed: bool, required: Option<&str>) -> String {
        let blocks = file.steps[self.step].declarations(self.variant, is_renamed, required);

        // A testbed compiles each text only once, and a command may have rebuilt a file of the bundle.
        let comments = self.outside.iter().map(|command| format!("\n# after {command:?}\n"));
        std::iter::once(blocks).chain(comments).collect()
    }
}

/// An apply that an undo may take.
struct PastRun {
    id: RunId,
    /// False if it has failed, and has reported no change. An undo may then pass over it.
    has_changed: bool,
    /// The state that its undo must restore. `None` after a later change that no undo takes back.
    before: Option<Observation>,
    /// True if its plan has said that an undo cannot roll it back.
    is_irreversible: bool,
}

pub(super) struct Life<'l, 't> {
    laws: &'l mut Laws<'t>,
    deletes: bool,
    declaration: Declaration,
    is_renamed: bool,
    start: Observation,
    now: Observation,
    /// The catalogs of all runs so far. A run may delete what an earlier one has declared.
    catalogs: Vec<Rc<Catalog>>,
    /// The runs that are not undone, the newest last.
    past_runs: Vec<PastRun>,
    /// Facts and paths that may stay: a person has made them, or a run has said that it cannot remove them.
    excused: Facts,
    has_drifted: bool,
    /// The law that the next apply breaks if it does not converge.
    due: Law,
    /// The manifests and commands so far.
    history: String,
}

impl<'l, 't> Life<'l, 't> {
    pub(super) fn new(laws: &'l mut Laws<'t>, start: Observation, deletes: bool) -> Self {
        Self {
            laws,
            deletes,
            declaration: Declaration::default(),
            is_renamed: false,
            now: start.clone(),
            start,
            catalogs: Vec::new(),
            past_runs: Vec::new(),
            excused: Facts::new(),
            has_drifted: false,
            due: Law::Converges,
            history: format!("# with removed = \"{}\"\n", if deletes { "delete" } else { "keep" }),
        }
    }

    pub(super) fn run(mut self, events: &[Event]) -> Result<(), LawError> {
        for event in events {
            self.declaration = self.declaration.after(*event, self.laws.file);
            self.is_renamed ^= *event == Event::Rename;
            match *event {
                Event::Declare(_) | Event::Change(_) | Event::Rename | Event::DeclareAgain => {
                    self.declare()?
                }
                Event::Remove => self.remove()?,
                Event::Drift(command) => self.drift(command)?,
                Event::Outside(command) => self.change_outside(command)?,
                Event::FailNeighbour { is_required, .. } => {
                    self.apply(
                        &(self.declarations(is_required.then_some("file.failing")) + NEIGHBOUR),
                    )?
                    .ok();
                    self.due = Law::Cures;
                }
                Event::Undo => self.undo()?,
            }
        }
        Ok(())
    }

    fn declarations(&self, required: Option<&str>) -> String {
        self.declaration.text(self.laws.file, self.is_renamed, required)
    }

    fn declare(&mut self) -> Result<(), LawError> {
        let due = self.due;
        let file = self.laws.file;
        let is_alone = self.catalogs.is_empty() && !self.has_drifted && !self.is_renamed;
        let report = self.converge(&self.declarations(None))?;
        if is_alone && !file.read.is_empty() {
            let facts = report.is_some().then(|| self.now.facts.clone());
            self.laws.references.entry(self.declaration.clone()).or_insert(facts);
        }

        let Some(report) = report else { return Ok(()) };
        if self.declaration.variant.is_none() {
            for command in &file.steps[self.declaration.step].check {
                let end = self.laws.testbed.script(command)?;
                self.forbid(
                    due,
                    &format!("`{command}` of `check` ends with"),
                    (!end.status.success()).then(|| end.failure()),
                )?;
            }
            let is_blind =
                due == Law::Repairs && file.read.is_empty() && report.summary().changed == 0;
            self.forbid(
                due,
                "after a change by hand or from outside",
                is_blind.then_some("the apply finds nothing to do"),
            )?;
        }
        self.check_absence(&report)?;
        // Not each type has `ensure` in its desired state.
        let is_deleted = |resource: &Resource| {
            report
                .resources
                .iter()
                .any(|done| done.id == resource.id && done.action == Action::Delete)
        };
        let mut declared = self.catalogs.last().into_iter().flat_map(|catalog| &catalog.resources);
        if declared.any(|resource| is_absent(resource) || is_deleted(resource)) {
            // `absent` keeps the directories around an object, and no later run deletes them.
            self.excused.extend(self.now.files.keys().cloned());
        }
        let Some(Some(alone)) = self.laws.references.get(&self.declaration) else { return Ok(()) };
        let law = if due == Law::Converges { Law::WayDoesNotMatter } else { due };
        let start = &self.start.facts;
        let now = &self.now.facts;
        self.forbid(law, "this manifest alone would also give", &(alone - start) - now)?;
        self.forbid(law, "this manifest alone would remove", &(start - alone) & now)?;
        self.forbid_leftovers(
            law,
            now.iter().filter(|fact| !alone.contains(*fact) && !start.contains(*fact)),
        )
    }

    /// The deletion of an object that is declared absent leaves none of its new files.
    fn check_absence(&self, report: &Report) -> Result<(), LawError> {
        let is_deleted = |resource: &&Resource| {
            is_absent(resource)
                && report
                    .resources
                    .iter()
                    .any(|done| done.id == resource.id && done.action == Action::Delete)
        };
        let deleted = self
            .catalogs
            .last()
            .into_iter()
            .flat_map(|catalog| &catalog.resources)
            .filter(is_deleted);
        for claim in
            deleted.flat_map(Resource::all_claims).filter(|claim| !claim.is_on_part_of_file())
        {
            let key = claim.key.to_string();
            let is_claimed = |path: &String| {
                key.strip_suffix("**").map_or(*path == key, |tree| path.starts_with(tree))
            };
            self.forbid_leftovers(
                Law::Deletes,
                self.new_paths().filter(|path| {
                    is_claimed(path) && !self.now.files[*path].attributes.starts_with('d')
                }),
            )?;
        }
        Ok(())
    }

    fn remove(&mut self) -> Result<(), LawError> {
        let before = self.now.clone();
        let Some(report) = self.converge("")? else { return Ok(()) };
        if !self.deletes {
            return self.forbid(
                Law::Deletes,
                "nothing may be deleted, but these have changed",
                &before.facts_with_files() ^ &self.now.facts_with_files(),
            );
        }
        // A file that a run or a person has replaced since the start may be a new object.
        let is_lost = |path: &&String| {
            before.files.get(*path) == self.start.files.get(*path)
                && !self.now.files.contains_key(*path)
                && !self.is_kept(path)
        };
        self.forbid(
            Law::Deletes,
            "these were there before the first run",
            self.start.files.keys().filter(is_lost),
        )?;
        self.forbid_leftovers(Law::Deletes, self.now.facts.difference(&self.start.facts))?;
        if report.resources.iter().any(|resource| resource.is_left_in_place) {
            self.excused.extend(self.now.files.keys().cloned());
        }
        self.forbid_leftovers(Law::Deletes, self.new_paths())
    }

    fn drift(&mut self, index: usize) -> Result<(), LawError> {
        let commands = &self.laws.file.steps[self.declaration.step].spoil;
        let Some(command) = nth(commands, index) else { return Ok(()) };
        self.history += &format!("# by hand: {command}\n");
        // The command fails if its object is missing.
        if self.laws.testbed.script(command)?.status.success() {
            self.due = Law::Repairs;
        }
        let before = self.observe()?;
        self.excused.extend(
            self.now
                .facts
                .difference(&before.facts)
                .chain(self.now.changed_paths(&before))
                .cloned(),
        );
        self.start.bystanders.retain(|fact| self.now.bystanders.contains(fact));
        self.has_drifted = true;
        self.forget_earlier_states();
        Ok(())
    }

    fn change_outside(&mut self, index: usize) -> Result<(), LawError> {
        let commands = &self.laws.file.steps[self.declaration.step].outside;
        let Some(command) = nth(commands, index) else { return Ok(()) };

        self.history += &format!("# outside: {command}\n");
        run_script(self.laws.testbed, "outside", command)?;

        let before = self.observe()?;
        self.excused.extend(self.now.changed_paths(&before).into_iter().cloned());
        self.forget_earlier_states();
        self.due = Law::Repairs;
        Ok(())
    }

    fn undo(&mut self) -> Result<(), LawError> {
        self.history += "# runtime undo --packages\n";
        let result = self.laws.testbed.undo()?;
        self.observe()?;
        self.check_any_run(&result)?;
        self.due = Law::Converges;

        let report = match result {
            Ok(report) => report,
            Err(error) => {
                let is_due = self.past_runs.iter().any(|run| run.has_changed);
                return self.forbid(Law::Undoes, "the undo fails", is_due.then_some(error));
            }
        };

        let Some(past) = self.take_undone_run(&report) else {
            let notes: Vec<&str> = report.notes.iter().map(|note| note.message.as_str()).collect();
            let what = "the undo has not taken the newest run with a change";
            return self.forbid(Law::Undoes, what, [notes.join("; ")]);
        };

        let problems = problems(&report);
        if let Some(before) = &past.before {
            if problems.is_empty() {
                return self.check_restored(before);
            }

            // A warning of the plan explains an object that stays, but no step that fails.
            let may_stay = past.is_irreversible || !past.has_changed;
            let unexpected = report
                .resources
                .iter()
                .filter(|resource| is_problem(resource))
                .filter(|resource| !(may_stay && resource.outcome == Outcome::Stuck))
                .map(describe)
                .filter(|problem| !self.is_refusal(problem));
            self.forbid(Law::Undoes, "the plan has not warned of this", unexpected)?;
        }

        // The next undo may try a failed step again.
        if report.summary().failed > 0 {
            self.past_runs.push(PastRun { has_changed: false, ..past });
        }
        self.forget_earlier_states();
        self.excuse_all();
        Ok(())
    }

    /// Returns the run that an undo names. `None` if that is no past run, or if a later run has reported a change.
    fn take_undone_run(&mut self, undo: &Report) -> Option<PastRun> {
        let named = undo.notes.iter().find_map(|note| match &note.kind {
            Some(NoteKind::Undoes { run, .. }) => Some(run),
            _ => None,
        })?;

        let index = self.past_runs.iter().rposition(|run| run.id == *named || run.has_changed)?;
        self.past_runs.drain(index..).next().filter(|run| run.id == *named)
    }

    fn check_restored(&self, before: &Observation) -> Result<(), LawError> {
        let differences = &before.facts_with_files() ^ &self.now.facts_with_files();

        // `kept` excuses what is left, but no fact that is missing.
        let wrong =
            differences.iter().filter(|fact| before.facts.contains(*fact) || !self.is_kept(fact));
        self.forbid(Law::Undoes, "these differ from the state before that run", wrong)
    }

    /// Undos must still take the past runs in their order, but can no longer restore all facts.
    fn forget_earlier_states(&mut self) {
        for run in &mut self.past_runs {
            run.before = None;
        }
    }

    /// An object is stuck only if the next plan still finds a reason, or work to do.
    fn check_verdicts(&mut self, report: &Report, declarations: &str) -> Result<(), LawError> {
        let stuck: Vec<&ResourceReport> =
            report.resources.iter().filter(|resource| resource.outcome == Outcome::Stuck).collect();
        if stuck.is_empty() {
            return Ok(());
        }

        let plan = self.laws.testbed.converge("plan", &manifest(declarations, self.deletes))?;
        let planned = plan.iter().flat_map(|plan| &plan.resources);
        let open: Vec<_> = planned
            .filter(|resource| is_problem(resource) || resource.is_planned())
            .map(|resource| &resource.id)
            .collect();

        let untrue = stuck.into_iter().filter(|resource| !open.contains(&&resource.id));
        self.forbid(Law::Deletes, "the next plan does not confirm", untrue.map(describe))
    }

    /// Applies a right manifest. Returns `None` if the run has refused it for a documented reason.
    fn converge(&mut self, declarations: &str) -> Result<Option<Report>, LawError> {
        let due = std::mem::replace(&mut self.due, Law::Converges);
        let result = self.apply(declarations)?;

        let causes = result.as_ref().map_or_else(|error| vec![error.clone()], causes);
        if !causes.is_empty() {
            // An object that a person has changed is stuck, and not deleted.
            let undocumented = causes
                .iter()
                .filter(|cause| !(self.is_refusal(cause) || (self.has_drifted && is_blame(cause))));
            self.forbid(due, "the apply fails", undocumented)?;
            if let Ok(report) = &result {
                self.check_verdicts(report, declarations)?;
            }

            self.due = Law::Cures;
            self.excuse_all();
            return Ok(None);
        }

        let plan = self.laws.testbed.converge("plan", &manifest(declarations, self.deletes))?;
        let planned =
            plan.iter().flat_map(|plan| &plan.resources).filter(|resource| resource.is_planned());
        let planned = planned.map(|resource| format!("`{}`: {}", resource.id, work(resource)));
        self.forbid(Law::SecondRunIdle, "the next plan is not empty", planned.chain(fault(&plan)))?;
        Ok(result.ok())
    }

    /// Plans and applies, and checks the laws that also hold for a run that fails.
    fn apply(&mut self, declarations: &str) -> Result<RunResult, LawError> {
        self.history +=
            if declarations.is_empty() { "# apply without resources\n" } else { "# apply\n" };
        self.history.extend(
            declarations
                .lines()
                .map(str::trim_end)
                .filter(|line| !line.is_empty())
                .flat_map(|line| [line, "\n"]),
        );
        let text = manifest(declarations, self.deletes);
        self.catalogs.push(self.laws.testbed.compile(&text)?);
        let plan = self.laws.testbed.converge("plan", &text)?;
        let planned = plan.as_ref().map_or(&[][..], |plan| &plan.resources);
        let denied = planned.iter().filter(|resource| {
            resource.failure.as_ref().is_some_and(|failure| failure.is_change_in_check)
        });
        self.forbid(
            Law::PlanChangesNothing,
            "the plan tries a change",
            denied.map(runtime_report::failure_text),
        )?;
        let before = self.observe()?;
        self.forbid(
            Law::PlanChangesNothing,
            "the plan has changed",
            before
                .facts
                .symmetric_difference(&self.now.facts)
                .chain(before.changed_paths(&self.now)),
        )?;

        let result = self.laws.testbed.converge("apply", &text)?;
        self.observe()?;
        self.check_any_run(&result)?;
        let changed = before.changed_paths(&self.now);
        self.forbid(
            Law::KeepsToEffects,
            "no effect of a resource covers",
            changed.iter().filter(|path| !self.is_in_effects(path) && !self.is_kept(path)),
        )?;
        let Ok(report) = &result else { return Ok(result) };
        if problems(report).is_empty() {
            self.forbid(
                Law::PlanWasTrue,
                "the plan was wrong",
                untruths(planned, report).chain(plan.as_ref().err().cloned()),
            )?;
            if report.summary().changed == 0 {
                let is_noted = |path: &str| {
                    !self.now.files.contains_key(path)
                        && report
                            .notes
                            .iter()
                            .any(|note| note.message.contains(&format!("`{path}`")))
                };
                self.forbid(
                    Law::PlanWasTrue,
                    "the apply reports no change, but has changed",
                    changed.into_iter().filter(|path| !is_noted(path)),
                )?;
            }
        }

        let has_changed = report.summary().changed > 0;
        self.laws.changing_runs += usize::from(has_changed);
        if let Some(id) = report.run.clone()
            && (has_changed || !problems(report).is_empty())
        {
            let is_irreversible = planned.iter().any(|resource| resource.irreversible.is_some());
            self.past_runs.push(PastRun { id, has_changed, before: Some(before), is_irreversible });
        }
        Ok(result)
    }

    fn check_any_run(&self, result: &RunResult) -> Result<(), LawError> {
        self.forbid(
            Law::BystandersSurvive,
            "these are lost",
            self.start.bystanders.difference(&self.now.bystanders),
        )?;
        let (false, Ok(report)) = (self.has_drifted, result) else { return Ok(()) };

        // The mark `drift` does not tell a change from outside from a change by hand.
        let drifted = report
            .resources
            .iter()
            .filter(|resource| resource.drift && self.declaration.outside.is_empty())
            .map(|resource| format!("`{}` has drifted", resource.id));
        self.forbid(
            Law::BlamesNobody,
            "nothing was changed by hand",
            drifted.chain(problems(report).into_iter().filter(|problem| is_blame(problem))),
        )
    }

    /// Looks at the machine again, and returns its earlier state.
    fn observe(&mut self) -> Result<Observation, LawError> {
        Ok(std::mem::replace(&mut self.now, Observation::take(self.laws.testbed, self.laws.file)?))
    }

    fn new_paths(&self) -> impl Iterator<Item = &String> {
        self.now.files.keys().filter(|path| !self.start.files.contains_key(*path))
    }

    fn excuse_all(&mut self) {
        self.excused.extend(self.now.facts.iter().chain(self.now.files.keys()).cloned());
    }

    fn is_kept(&self, fact: &str) -> bool {
        self.laws.file.kept.iter().any(|part| fact.contains(part))
    }

    fn is_refusal(&self, message: &str) -> bool {
        self.laws.file.refusals.iter().any(|part| message.contains(part))
    }

    fn is_in_effects(&self, path: &str) -> bool {
        self.catalogs
            .iter()
            .flat_map(|catalog| &catalog.resources)
            .flat_map(Resource::all_effects)
            .any(|effect| permits(effect, path))
    }

    fn forbid_leftovers<'f>(
        &self,
        law: Law,
        found: impl Iterator<Item = &'f String>,
    ) -> Result<(), LawError> {
        self.forbid(
            law,
            "an earlier manifest has left",
            found.filter(|fact| {
                self.deletes && !self.excused.contains(*fact) && !self.is_kept(fact)
            }),
        )
    }

    /// Fails if there is any finding.
    fn forbid(
        &self,
        law: Law,
        what: &str,
        findings: impl IntoIterator<Item = impl Display>,
    ) -> Result<(), LawError> {
        let list: String =
            findings.into_iter().take(MAX_LISTED).map(|finding| format!("  {finding}\n")).collect();
        if list.is_empty() {
            Ok(())
        } else {
            Err(LawError::Broken { law, message: format!("{what}:\n{list}{}", self.history) })
        }
    }
}

fn is_absent(resource: &Resource) -> bool {
    resource.state.desired().is_some_and(|state| state.json()["ensure"] == ABSENT)
}

fn is_blame(message: &str) -> bool {
    message.contains("somebody has")
}

/// Returns a command of a list, in which the index wraps around.
fn nth(commands: &[String], index: usize) -> Option<&String> {
    commands.get(index.checked_rem(commands.len())?)
}

/// Returns true if the resource has failed, is blocked or is stuck.
fn is_problem(resource: &ResourceReport) -> bool {
    !resource.outcome.meets_requirement() || resource.outcome == Outcome::Stuck
}

/// Returns the outcome of a resource with its reason.
pub fn describe(resource: &ResourceReport) -> String {
    let outcome = runtime_report::outcome_sentence(resource);
    format!("{outcome}: {}", runtime_report::failure_text(resource))
}

fn problems(report: &Report) -> Vec<String> {
    report.resources.iter().filter(|resource| is_problem(resource)).map(describe).collect()
}

/// Describes the problems, without the resources that only wait for another problem.
fn causes(report: &Report) -> Vec<String> {
    let causes: Vec<String> = report
        .resources
        .iter()
        .filter(|resource| is_problem(resource))
        .filter(|resource| !matches!(resource.outcome, Outcome::Unmet | Outcome::NotReached))
        .map(describe)
        .collect();
    if causes.is_empty() { problems(report) } else { causes }
}

/// Returns why a run has not succeeded.
pub fn fault(run: &RunResult) -> Option<String> {
    run.as_ref()
        .map_or_else(|error| Some(error.clone()), |report| problems(report).into_iter().next())
}

/// Describes each resource that the apply has treated otherwise than its plan has said.
fn untruths(planned: &[ResourceReport], applied: &Report) -> impl Iterator<Item = String> {
    let certain = planned.iter().filter(|resource| {
        resource.incomplete_preview.is_none()
            && resource.pending.is_empty()
            && resource.outcome != Outcome::CannotPlan
    });
    certain.filter_map(|resource| {
        let done = applied
            .resources
            .iter()
            .find(|done| done.id == resource.id)
            .map(work)
            .unwrap_or_default();
        (work(resource) != done).then(|| {
            format!("`{}`: the plan says {}, and the apply {done}", resource.id, work(resource))
        })
    })
}

/// Returns what a resource does or would do, in words that are equal for a plan and its apply.
fn work(resource: &ResourceReport) -> String {
    let names: Vec<_> =
        resource.changes.iter().map(|change| format!(" `{}`", change.attribute)).collect();
    match resource.outcome {
        Outcome::Changed | Outcome::WouldChange => {
            format!("{:?}{}", resource.action, names.join(",")).to_lowercase()
        }
        outcome => outcome.as_str().to_owned(),
    }
}
