//! The part of `runtime module try` that needs machines: takes a module through its steps, rule by rule.
#![allow(clippy::disallowed_methods, reason = "reads the files of its own bundles and machines")]

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host_access::PATH;
use host_functions::rehearsal::REQUEST_USED;
use runtime_bundle::Bundle;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::CommandOutput;
use runtime_command::progress::RunProgress;
use runtime_controller::manifest_tests::{TRY_PREAMBLE, TryFile, TryStep, read_try_file};
use runtime_controller::{CompileRequest, ControllerError, TargetFacts};
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::Description;
use runtime_model::report::{Action, Outcome, Report, ResourceReport};
use runtime_node::NodeError;
use runtime_rehearsal::written::{self, WrittenFiles};
use runtime_rehearsal::{
    CopyRequest, NodeCopy, image, imitate, report_of, repositories, unsettled,
};
use rustix::fs::{MemfdFlags, memfd_create};
use serde_json::Value as Json;

use crate::cli::args::{ModuleTryArgs, RunArgs};
use crate::cli::commands::module::trial::{TrialInput, TrialReport, TrialRule, Verdict};
use crate::cli::context;
use crate::cli::render::description::policy_rule;

const POLICY_PATH: &str = "/run/machine/policy.hcl";

/// The state of the node itself may have claims on the same objects.
const STATE_DIRECTORY: &str = "/var/lib/runtime-try";

/// Number of changing host calls of one step after which a run is killed.
const MAX_KILLS: u64 = 50;

/// Prints the paths that have the text `$1` in their name, content or target. It searches the paths on standard
/// input, and all file systems in memory.
const SEARCH_SCRIPT: &str = r#"
export LINKS='for link; do case $(readlink "$link") in *"$0"*) echo "$link";; esac; done'
{
    cat
    while read -r _ point kind _; do [ "$kind" != tmpfs ] || printf '%s\0' "$point"; done < /proc/mounts
} | xargs -0 sh -c 'find "$@" -xdev -path /run/machine -prune -o -name "*$0*" -print \
    -o -type f -exec grep -lsF -e "$0" {} + -o -type l -exec sh -c "$LINKS" "$0" {} +' "$1""#;

/// A compiled manifest.
struct Declarations {
    bundle: Bundle,
    catalog: Catalog,
}

/// The manifests that delete the objects of the last step.
struct Deletions {
    /// It declares nothing.
    removal: Declarations,
    /// It declares the objects absent. Not every type accepts that.
    absence: Result<Declarations, CommandError>,
}

struct Trial<'a> {
    file: TryFile,
    description: Description,
    rule: String,
    request: CopyRequest,
    output: &'a CommandOutput,
    /// The value of `var.secret`.
    secret: String,
    steps: Vec<Declarations>,
    /// Numbers of the module's requests that a call has needed.
    used_requests: RefCell<BTreeSet<u64>>,
    /// Places where the secret was seen.
    leaks: RefCell<BTreeSet<String>>,
}

/// A run that has ended with a report, or the reason why it has none.
type RunResult = Result<Report, String>;

pub(in crate::cli) fn run(
    input: &TrialInput,
    args: &ModuleTryArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<TrialReport, CommandError> {
    let file = read_try_file(&input.path.display().to_string(), &input.text)
        .map_err(ControllerError::Manifest)?;
    let (digest, described) = context::describe(&input.component, environment)?;
    let description = described.into_type();
    runtime_policy::Reach::of_requests(&description.capabilities).map_err(|problem| {
        CommandError::Refused(format!("no policy can grant all requests of the module: {problem}"))
    })?;
    let image = args.image.as_ref().map(|it| image::directory(it, environment)).transpose()?;
    let mut trial = Trial {
        file,
        rule: policy_rule(&digest, &description),
        description,
        request: CopyRequest {
            image,
            state_dir: STATE_DIRECTORY.into(),
            ..CopyRequest::plain((&args.options).into(), environment)?
        },
        output,
        secret: format!("marked{}", runtime_controller::remote::random_run_id()),
        steps: Vec::new(),
        used_requests: RefCell::default(),
        leaks: RefCell::default(),
    };
    let copy = NodeCopy::start(&trial.request)?;
    let deletions;
    (trial.steps, deletions) = trial.compile(input, copy.facts()?, environment)?;
    trial.prepare(&copy)?;
    let mut report = TrialReport::with_rule(trial.rule.clone());
    let is_complete = trial.try_steps(&copy, &mut report)?;
    if is_complete {
        report.add("", TrialRule::Deletes, trial.try_deletion(&copy, &deletions)?);
        let requests = (0..).zip(&trial.description.capabilities);
        let unused = requests.filter(|(number, _)| !trial.used_requests.borrow().contains(number));
        report.unused =
            unused.map(|(_, it)| format!("{}.{} {}", it.interface, it.action, it.scope)).collect();
    }
    report.add("", TrialRule::SecretStays, trial.secret_verdict(is_complete));
    Ok(report)
}

fn verdict(fault: Option<String>) -> Verdict {
    fault.map_or(Verdict::Passed, Verdict::Failed)
}

/// Returns why a run has not succeeded.
fn fault(run: &RunResult) -> Option<String> {
    let report = match run {
        Ok(report) => report,
        Err(reason) => return Some(reason.clone()),
    };
    let failed = report
        .resources
        .iter()
        .find(|it| !it.outcome.meets_requirement() || it.is_failed_deletion())?;
    Some(format!(
        "{}: {}",
        runtime_report::outcome_sentence(failed),
        runtime_report::failure_text(failed)
    ))
}

/// Returns what a resource does or would do, in words that are equal for a plan and its apply.
fn work(resource: &ResourceReport) -> String {
    let names = Vec::from_iter(resource.changes.iter().map(|it| format!(" `{}`", it.attribute)));
    match resource.outcome {
        Outcome::Changed | Outcome::WouldChange => {
            format!("{:?}{}", resource.action, names.join(",")).to_lowercase()
        }
        outcome => outcome.as_str().to_owned(),
    }
}

/// Returns the first resource that two runs treat differently, with the work of each.
fn difference<'r>(
    plan: &'r Report,
    other: &Report,
) -> Option<(&'r ResourceReport, String, String)> {
    let is_certain = |it: &&ResourceReport| {
        it.incomplete_preview.is_none()
            && it.pending.is_empty()
            && it.outcome != Outcome::CannotPlan
    };
    let pairs = plan.resources.iter().filter(is_certain).map(|planned| {
        (
            planned,
            work(planned),
            other.resources.iter().find(|it| it.id == planned.id).map(work).unwrap_or_default(),
        )
    });
    pairs.into_iter().find(|(_, first, second)| first != second)
}

fn is_claimed(catalog: &Catalog, path: &Path) -> bool {
    let claims =
        catalog.resources.iter().flat_map(Resource::all_claims).filter(|it| it.domain == PATH);
    claims.map(|it| it.key.display()).any(|key| {
        key.strip_suffix("/**").map_or(path == Path::new(&key), |tree| path.starts_with(tree))
    })
}

/// Returns the files that resources claim, and the run has written.
fn claimed_files(copy: &NodeCopy, catalog: &Catalog) -> WrittenFiles {
    let mut files = written::list(&copy.machine);
    files.retain(|path, file| !file.is_deleted && is_claimed(catalog, path));
    files
}

impl Trial<'_> {
    fn compile(
        &self,
        input: &TrialInput,
        facts: Json,
        environment: &Environment,
    ) -> Result<(Vec<Declarations>, Deletions), CommandError> {
        let component =
            memfd_create("module", MemfdFlags::CLOEXEC).map(File::from).map_err(Into::into);
        let component = component
            .and_then(|mut it| it.write_all(&input.component).map(|()| it))
            .map_err(CommandError::Output)?;
        let mut args = RunArgs { subject: input.path.clone(), ..RunArgs::default() };
        args.inputs.variables.push(("secret".to_owned(), self.secret.clone()));
        args.inputs.modules.push((
            self.description.type_name.to_string(),
            format!("/proc/self/fd/{}", component.as_raw_fd()).into(),
        ));
        let shared = CompileRequest {
            facts: TargetFacts::Given(facts),
            ..context::run_inputs_request(&args, environment)?
        };
        let compile = |text: &str| {
            let request = CompileRequest {
                unsaved: Arc::new([(input.path.clone(), text.to_owned())].into()),
                ..shared.clone()
            };
            let (bundle, _) =
                runtime_controller::compile_here(&request, &|_| None, self.output.download_bar())?;
            let catalog = bundle.catalog().map_err(NodeError::from)?;
            Ok(Declarations { bundle, catalog })
        };
        let steps = self.file.steps.iter().map(|step| compile(&step.manifest));
        let steps = steps.collect::<Result<_, CommandError>>()?;
        let last = self.file.steps.last().expect("the file has a step");
        let absence =
            compile(&last.manifest_with_ensure(self.description.type_name.as_str(), "absent"));
        Ok((steps, Deletions { removal: compile(TRY_PREAMBLE)?, absence }))
    }

    fn prepare(&self, copy: &NodeCopy) -> Result<(), CommandError> {
        let catalog = &self.steps[0].catalog;
        repositories::open(copy)?;
        imitate::prepare(copy, catalog, Default::default())?;
        copy.configure(|settings| settings.logs_requests = true)?;
        // `tcp:*` excludes the machine itself, where `setup` may start the server.
        let has_any_server = self
            .description
            .capabilities
            .iter()
            .any(|request| request.action == "connect" && request.scope == "tcp:*");
        let local_servers = if has_any_server {
            "{\n  processes { connect = [\"tcp:127.0.0.1:*\", \"tcp:localhost:*\"] }\n"
        } else {
            "{\n"
        };
        copy.write(POLICY_PATH, &self.rule.replacen("{\n", local_servers, 1))?;
        let hint = Some("`setup` prepares each machine, so mend it in `try.hcl`".to_owned());
        let failure = copy.first_failure(&self.file.setup)?;
        failure.map_or(Ok(()), |message| {
            Err(CommandError::InCopy { exit: Exit::Failed, message, hint })
        })
    }

    /// Runs `plan` or `apply`. `None` if the run was killed.
    fn try_run(
        &self,
        copy: &NodeCopy,
        command: &str,
        Declarations { bundle, catalog }: &Declarations,
    ) -> Result<Option<RunResult>, CommandError> {
        let arguments =
            [format!("--policy={POLICY_PATH}"), "--allow-removals".to_owned(), "--full".to_owned()];
        let progress = RunProgress::new(self.output, command).without_records();
        let (records, end) =
            copy.try_converge(&["RUNTIME_LOG=json"], command, &arguments, bundle, &progress)?;
        let events = end.stderr.lines().filter_map(|line| serde_json::from_str::<Json>(line).ok());
        let used = events.filter(|it| {
            it["message"] == REQUEST_USED && it["module"] == self.description.type_name.as_str()
        });
        self.used_requests.borrow_mut().extend(used.filter_map(|it| it["number"].as_u64()));
        if end.stdout.contains(&self.secret) || end.stderr.contains(&self.secret) {
            self.leaks.borrow_mut().insert(format!("the output of `{command}`"));
        }
        if command == "apply" && self.has_secret() {
            self.search_secret(copy, catalog)?;
        }
        let is_killed =
            records.result.is_none() && copy.settings.borrow().kill_after_changes.is_some();
        Ok((!is_killed)
            .then(|| report_of(records, &end, bundle).map_err(|error| error.to_string())))
    }

    fn run(
        &self,
        copy: &NodeCopy,
        command: &str,
        declarations: &Declarations,
    ) -> Result<RunResult, CommandError> {
        Ok(self.try_run(copy, command, declarations)?.expect("no kill is due"))
    }

    /// Applies a step. Returns why that has failed, or why the commands of `check` disagree.
    fn converge(&self, copy: &NodeCopy, index: usize) -> Result<RunResult, CommandError> {
        let run = self.run(copy, "apply", &self.steps[index])?;
        Ok(match fault(&run) {
            Some(fault) => Err(fault),
            None => copy
                .first_failure(&self.file.steps[index].check)?
                .map_or(run, |it| Err(format!("`check`: {it}"))),
        })
    }

    /// Returns false if a step has not converged, so that nothing after it can be tried.
    fn try_steps(&self, copy: &NodeCopy, report: &mut TrialReport) -> Result<bool, CommandError> {
        for (index, step) in self.file.steps.iter().enumerate() {
            let mut passes = |rule, verdict: Verdict| {
                let has_failed = matches!(verdict, Verdict::Failed(_));
                report.add(&step.name, rule, verdict);
                !has_failed
            };
            let (plan, plan_fault) = self.try_plan(copy, index)?;
            if !passes(TrialRule::PlanChangesNothing, verdict(plan_fault)) {
                return Ok(false);
            }
            let applied = self.converge(copy, index)?;
            passes(TrialRule::Converges, verdict(applied.as_ref().err().cloned()));
            let Ok(applied) = applied else { return Ok(false) };
            let untruth = plan.as_ref().ok().and_then(|plan| difference(plan, &applied));
            let untruth = untruth.map(|(it, planned, done)| {
                format!("`{}`: the plan says {planned}, and the apply {done}", it.id)
            });
            passes(TrialRule::PlanWasTrue, verdict(untruth.or(plan.err())));
            let files = claimed_files(copy, &self.steps[index].catalog);
            let second = self.run(copy, "apply", &self.steps[index])?;
            let change = second
                .iter()
                .flat_map(unsettled)
                .next()
                .map(|it| format!("`{}` {}", it.subject, it.message));
            if !passes(TrialRule::SecondRunIdle, verdict(change.or(second.err()))) {
                return Ok(false);
            }
            let is_intact = passes(TrialRule::Repairs, self.try_repairs(copy, index, step)?);
            passes(TrialRule::Recovers, self.try_recovery(index, &files)?);
            if !is_intact {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the plan, and how it has changed something.
    fn try_plan(
        &self,
        copy: &NodeCopy,
        index: usize,
    ) -> Result<(RunResult, Option<String>), CommandError> {
        let before = claimed_files(copy, &self.steps[index].catalog);
        let (first, second) = (
            self.run(copy, "plan", &self.steps[index])?,
            self.run(copy, "plan", &self.steps[index])?,
        );
        let (Ok(plan), Ok(again)) = (&first, &second) else { return Ok((first, None)) };
        let is_change = |it: &&ResourceReport| {
            it.failure.as_ref().is_some_and(|failure| failure.is_change_in_check)
        };
        let denied = plan
            .resources
            .iter()
            .find(is_change)
            .map(|it| format!("`{}`: {}", it.id, runtime_report::failure_text(it)));
        let after = claimed_files(copy, &self.steps[index].catalog);
        let written = written::since(&before, &after)
            .next()
            .map(|(path, _)| format!("the plan has written `{}`", path.display()));
        let differs = |(one, other): (&ResourceReport, &ResourceReport)| {
            (work(one) != work(other) || one.changes != other.changes)
                .then(|| format!("`{}`: a second plan differs from the first", one.id))
        };
        let fault = denied
            .or(written)
            .or_else(|| plan.resources.iter().zip(&again.resources).find_map(differs));
        Ok((first, fault))
    }

    fn try_repairs(
        &self,
        copy: &NodeCopy,
        index: usize,
        step: &TryStep,
    ) -> Result<Verdict, CommandError> {
        for command in &step.spoil {
            if let Some(failure) = copy.first_failure(std::slice::from_ref(command))? {
                return Ok(Verdict::NotTried(format!("`spoil`: {failure}")));
            }
            match self.converge(copy, index)? {
                Ok(report) if report.summary().changed > 0 => {}
                Ok(_) => {
                    return Ok(Verdict::Failed(format!(
                        "after `{command}`, an apply finds nothing to do"
                    )));
                }
                Err(fault) => return Ok(Verdict::Failed(format!("after `{command}`: {fault}"))),
            }
        }
        Ok(if step.spoil.is_empty() {
            Verdict::NotTried("the step has no `spoil`".to_owned())
        } else {
            Verdict::Passed
        })
    }

    /// Kills the apply of a step after each of its changes, on a new machine each. `expected` are the files
    /// that an undisturbed apply leaves.
    fn try_recovery(&self, index: usize, expected: &WrittenFiles) -> Result<Verdict, CommandError> {
        for count in 1..=MAX_KILLS {
            let copy = NodeCopy::start(&self.request)?;
            self.prepare(&copy)?;
            (0..index)
                .try_for_each(|earlier| self.run(&copy, "apply", &self.steps[earlier]).map(drop))?;
            copy.configure(|settings| settings.kill_after_changes = Some(count))?;
            if self.try_run(&copy, "apply", &self.steps[index])?.is_some() {
                return Ok(Verdict::Passed);
            }
            copy.configure(|settings| settings.kill_after_changes = None)?;
            let fault = self.converge(&copy, index)?.err();
            let found = claimed_files(&copy, &self.steps[index].catalog);
            let lost = expected
                .iter()
                .find(|(path, file)| found.get(*path).is_none_or(|it| it.mode != file.mode));
            let lost = lost.map(|(path, _)| {
                format!(
                    "the next apply succeeds, but `{}` is missing or has another mode",
                    path.display()
                )
            });
            if let Some(fault) = fault.or(lost) {
                return Ok(Verdict::Failed(format!("killed after change {count}: {fault}")));
            }
        }
        Ok(Verdict::NotTried(format!("only the first {MAX_KILLS} changes were tried")))
    }

    fn try_deletion(
        &self,
        copy: &NodeCopy,
        deletions: &Deletions,
    ) -> Result<Verdict, CommandError> {
        let mut catalog = self.steps.last().expect("the file has a step").catalog.clone();
        catalog.resources.retain(|it| it.id.type_name == self.description.type_name);
        if catalog.resources.is_empty() {
            return Ok(Verdict::NotTried("the last step has no object of the type".to_owned()));
        }
        let removal = self.run(copy, "apply", &deletions.removal)?;
        if let Some(fault) = fault(&removal) {
            return Ok(Verdict::Failed(fault));
        }
        let deleted =
            removal.iter().flat_map(|it| &it.resources).filter(|it| it.action == Action::Delete);
        let deleted = BTreeSet::from_iter(deleted.map(|it| &it.id));
        // A removal keeps some objects, such as those with a secret.
        if let Some(remaining) = catalog.resources.iter().find(|it| !deleted.contains(&it.id)) {
            let absence = match &deletions.absence {
                Ok(absence) => absence,
                Err(error) => {
                    return Ok(Verdict::NotTried(format!(
                        "a removal keeps `{}`, and `ensure = \"absent\"` is refused: {}",
                        remaining.id,
                        error.to_string().lines().next().unwrap_or_default()
                    )));
                }
            };
            if let Some(fault) = fault(&self.run(copy, "apply", absence)?) {
                return Ok(Verdict::Failed(fault));
            }
        }
        let is_new = |path: &&PathBuf| !copy.had(path);
        let owns_whole = |path: &&PathBuf| {
            let mut claims = catalog.resources.iter().flat_map(Resource::all_claims);
            !claims.any(|it| it.is_on_part_of_file() && Path::new(&it.key.display()) == *path)
        };
        let left = claimed_files(copy, &catalog).keys().filter(is_new).find(owns_whole).cloned();
        Ok(verdict(left.map(|path| format!("`{}` is left", path.display()))))
    }

    fn has_secret(&self) -> bool {
        self.file.steps.iter().any(|step| step.manifest.contains("var.secret"))
    }

    fn search_secret(&self, copy: &NodeCopy, catalog: &Catalog) -> Result<(), CommandError> {
        // An undo needs the old contents.
        let undo_logs = Path::new(STATE_DIRECTORY).join("undo");
        let is_named = |path: &Path| {
            path.starts_with(&undo_logs)
                || self.file.secret_paths.iter().any(|it| path.starts_with(it))
                || is_claimed(catalog, path)
                || self.steps.iter().any(|step| is_claimed(&step.catalog, path))
        };
        let files = written::list(&copy.machine);
        let existing = files.iter().filter(|(_, file)| !file.is_deleted);
        let names = String::from_iter(existing.map(|(path, _)| format!("{}\0", path.display())));
        let found = copy.script(SEARCH_SCRIPT, &[&self.secret], &names)?.stdout;
        self.leaks.borrow_mut().extend(
            found.lines().filter(|it| !is_named(Path::new(it))).map(|it| format!("`{it}`")),
        );
        Ok(())
    }

    fn secret_verdict(&self, is_complete: bool) -> Verdict {
        let leaks = imitate::list(self.leaks.borrow().iter().cloned());
        match self.description.attributes.iter().find(|it| it.sensitive) {
            Some(attribute) if !self.has_secret() => {
                Verdict::NotTried(format!("no step sets `{}` to `var.secret`", attribute.name))
            }
            _ if leaks.is_empty() && !is_complete && self.has_secret() => {
                Verdict::NotTried("not all steps have converged".to_owned())
            }
            _ => verdict((!leaks.is_empty()).then(|| format!("the secret is in {leaks}"))),
        }
    }
}
