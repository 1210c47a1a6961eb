//! The part of `runtime module try` that needs machines: takes a module through its steps, rule by rule.
#![allow(clippy::disallowed_methods, reason = "reads the files of its own bundles and machines")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use host_access::{Domain, PATH};
use host_base::rehearsal::REQUEST_USED;
use runtime_bundle::Bundle;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::CommandOutput;
use runtime_command::progress::RunProgress;
use runtime_controller::manifest_tests::{TryFile, TryStep, read_try_file};
use runtime_controller::{CompileRequest, ControllerError, TargetFacts};
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::Description;
use runtime_model::digest::ComponentDigest;
use runtime_node::NodeError;
use runtime_rehearsal::laws::{
    self, Law, LawError, Laws, RunResult, STATE_DIRECTORY, Sequence, Testbed,
};
use runtime_rehearsal::written::{self, WrittenFiles};
use runtime_rehearsal::{
    CommandEnd, CopyRequest, NodeCopy, image, imitate, report_of, repositories,
};
use rustix::fs::{MemfdFlags, memfd_create};
use serde_json::Value as Json;

use crate::cli::args::{ModuleTryArgs, RunArgs};
use crate::cli::commands::module::trial::{TrialInput, TrialReport, Verdict};
use crate::cli::context;

const POLICY_PATH: &str = "/run/machine/policy.hcl";

/// Number of random sequences, after those through each step and variant.
const RANDOM_SEQUENCES: u32 = 10;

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
    catalog: Rc<Catalog>,
}

struct Trial<'a> {
    file: &'a TryFile,
    input: &'a TrialInput,
    description: Description,
    digest: ComponentDigest,
    request: CopyRequest,
    /// Has all but the text of the manifest.
    compilation: CompileRequest,
    output: &'a CommandOutput,
    /// The value of `var.secret`.
    secret: String,
    copy: NodeCopy,
    /// True once `setup` has run on the copy.
    is_copy_used: bool,
    compiled: BTreeMap<String, Declarations>,
    /// Numbers of the module's requests that a call has needed.
    used_requests: BTreeSet<u64>,
    /// Places where the secret was seen.
    leaks: BTreeSet<String>,
}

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
    let image =
        args.image.as_ref().map(|image| image::directory(image, environment)).transpose()?;
    let request = CopyRequest {
        image,
        state_dir: STATE_DIRECTORY.into(),
        ..CopyRequest::plain((&args.options).into(), environment)?
    };
    let copy = NodeCopy::start(&request)?;
    let secret = format!("marked{}", runtime_controller::remote::random_run_id());
    let mut component = File::from(
        memfd_create("module", MemfdFlags::CLOEXEC)
            .map_err(|error| CommandError::Output(error.into()))?,
    );
    component.write_all(&input.component).map_err(CommandError::Output)?;
    let mut run = RunArgs { subject: input.path.clone(), ..RunArgs::default() };
    run.inputs.variables.push(("secret".to_owned(), secret.clone()));
    run.inputs.modules.push((
        description.type_name.to_string(),
        format!("/proc/self/fd/{}", component.as_raw_fd()).into(),
    ));
    let compilation = CompileRequest {
        facts: TargetFacts::Given(copy.facts()?),
        ..context::run_inputs_request(&run, environment)?
    };
    let (compiled, used_requests, leaks) = Default::default();
    Trial {
        file: &file,
        input,
        description,
        digest,
        request,
        compilation,
        output,
        secret,
        copy,
        is_copy_used: false,
        compiled,
        used_requests,
        leaks,
    }
    .report()
}

fn step_manifest(step: &TryStep, variant: Option<usize>) -> String {
    laws::manifest(&step.declarations(variant, false, None), true)
}

fn verdict(fault: Option<String>) -> Verdict {
    fault.map_or(Verdict::Passed, Verdict::Failed)
}

fn is_claimed(catalog: &Catalog, path: &Path) -> bool {
    let claims = catalog
        .resources
        .iter()
        .flat_map(Resource::all_claims)
        .filter(|claim| claim.domain == PATH);
    claims.map(|claim| claim.key.display()).any(|key| {
        key.strip_suffix("/**").map_or(path == Path::new(&key), |tree| path.starts_with(tree))
    })
}

/// Returns the files that resources claim, and the run has written.
fn claimed_files(copy: &NodeCopy, catalog: &Catalog) -> WrittenFiles {
    let mut files = written::list(&copy.machine);
    files.retain(|path, file| !file.is_deleted && is_claimed(catalog, path));
    files
}

impl Testbed for Trial<'_> {
    fn start(&mut self) -> Result<(), CommandError> {
        if std::mem::replace(&mut self.is_copy_used, true) {
            self.copy = NodeCopy::start(&self.request)?;
        }
        let catalog = &self.compile(&step_manifest(&self.file.steps[0], None))?;
        let copy = &self.copy;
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
        copy.write(POLICY_PATH, &self.rule().replacen("{\n", local_servers, 1))?;
        let hint = Some("`setup` prepares each machine, so mend it in `try.hcl`".to_owned());
        let with_secret = |command: &String| {
            if command.contains("SECRET") {
                format!("export SECRET={}\n{command}", self.secret)
            } else {
                command.clone()
            }
        };
        let setup: Vec<String> = self.file.setup.iter().map(with_secret).collect();
        let failure = copy.first_failure(&setup)?;
        failure.map_or(Ok(()), |message| {
            Err(CommandError::InCopy { exit: Exit::Failed, message, hint })
        })
    }

    fn script(&mut self, script: &str) -> Result<CommandEnd, CommandError> {
        self.copy.script(&format!("set -e\n{script}"), &[], "")
    }

    fn compile(&mut self, manifest: &str) -> Result<Rc<Catalog>, CommandError> {
        if !self.compiled.contains_key(manifest) {
            let text = format!("{manifest}{}", self.file.configuration);
            let request = CompileRequest {
                unsaved: Arc::new([(self.input.path.clone(), text)].into()),
                ..self.compilation.clone()
            };
            let bundle =
                runtime_controller::compile_here(&request, &|_| None, self.output.download_bar())?
                    .bundle;
            let catalog = bundle.catalog().map_err(NodeError::from)?.into();
            self.compiled.insert(manifest.to_owned(), Declarations { bundle, catalog });
        }
        Ok(Rc::clone(&self.compiled[manifest].catalog))
    }

    fn converge(&mut self, command: &str, manifest: &str) -> Result<RunResult, CommandError> {
        Ok(self.run_until_killed(command, manifest)?.expect("no kill is due"))
    }

    fn undo(&mut self) -> Result<RunResult, CommandError> {
        Ok(laws::run_result(&self.script(&format!(
            "runtime --json undo --yes --packages --policy={POLICY_PATH} --state-dir={STATE_DIRECTORY}"
        ))?))
    }

    fn watched_paths(&self) -> Vec<String> {
        let claims = self
            .compiled
            .values()
            .flat_map(|compiled| &compiled.catalog.resources)
            .flat_map(Resource::all_claims);
        let paths = claims
            .filter(|claim| claim.domain == PATH)
            .map(|claim| claim.key.display().trim_end_matches("/**").to_owned());
        paths.chain(["/etc".to_owned()]).collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>()
    }
}

impl Trial<'_> {
    /// Returns the rule that grants the module's requests, at the servers of the steps.
    fn rule(&self) -> String {
        let resources = self.compiled.values().flat_map(|compiled| &compiled.catalog.resources);
        let effects = resources.flat_map(|resource| &resource.effects);
        let servers = effects.filter(|effect| effect.domain == Domain::Http.as_str());
        let origins = servers.map(|effect| effect.key.to_string()).collect();

        let requests = runtime_policy::at_servers(&self.description.capabilities, &origins);
        runtime_policy::requested_rule(&self.description.type_name, self.digest, &requests)
    }

    fn report(mut self) -> Result<TrialReport, CommandError> {
        let broken = match self.try_laws() {
            Ok(()) => None,
            Err(LawError::Broken { law, message }) => Some((law, message)),
            Err(LawError::Testbed(error)) => return Err(error),
        };
        let mut report = TrialReport::with_rule(self.rule());
        let lacks = |attribute| Verdict::NotTried(format!("`try.hcl` has no `{attribute}`"));
        for (law, name) in Law::ALL {
            report.add(
                "",
                name,
                match (law, &broken) {
                    (_, Some((broken, message))) if *broken == law => {
                        Verdict::Failed(message.clone())
                    }
                    // The search ends at the first broken law, so it says nothing about the others.
                    (_, Some(_)) => continue,
                    (Law::Repairs, _)
                        if self.file.steps.iter().all(|step| step.spoil.is_empty()) =>
                    {
                        lacks("spoil")
                    }
                    (Law::WayDoesNotMatter, _) if self.file.read.is_empty() => lacks("read"),
                    (Law::BystandersSurvive, _) if self.file.bystanders.is_none() => {
                        lacks("bystanders")
                    }
                    _ => Verdict::Passed,
                },
            );
        }
        let steps = if broken.is_none() { &self.file.steps[..] } else { &[] };
        let recoveries = (0..steps.len())
            .map(|index| self.try_recovery(index))
            .collect::<Result<Vec<_>, _>>()?;
        report.add("", "secret-stays", self.secret_verdict(broken.is_none()));
        steps
            .iter()
            .zip(recoveries)
            .for_each(|(step, verdict)| report.add(&step.name, "recovers", verdict));
        if broken.is_none() {
            let unused = (0..)
                .zip(&self.description.capabilities)
                .filter(|(number, _)| !self.used_requests.contains(number));
            report.unused = unused
                .map(|(_, request)| {
                    format!("{}.{} {}", request.interface, request.action, request.scope)
                })
                .collect();
        }
        Ok(report)
    }

    fn try_laws(&mut self) -> Result<(), LawError> {
        let mut file = self.file.clone();
        for step in &mut file.steps {
            // This finds each mistake in the file before the first run, and all paths to watch.
            let count = step.varied_attributes().len();
            for variant in (0..count).map(Some).chain([None]) {
                self.compile(&step_manifest(step, variant))?;
            }
            // Not every type can be declared absent.
            let extended = step.clone().with_absence();
            if self.compile(&step_manifest(&extended, Some(count))).is_ok() {
                *step = extended;
            }
        }
        let mut laws = Laws::new(&file, self);
        laws.check(&Sequence::through_steps(&file))?;
        let sequences = [
            Sequence::through_variants(&file),
            Sequence::between_variants(&file),
            Sequence::between_steps(&file),
            Sequence::through_outside_changes(&file),
        ];
        sequences.iter().flatten().try_for_each(|sequence| laws.check(sequence))?;
        laws.search(RANDOM_SEQUENCES, 1)
    }

    /// Runs `plan` or `apply`. `None` if the run was killed.
    fn run_until_killed(
        &mut self,
        command: &str,
        manifest: &str,
    ) -> Result<Option<RunResult>, CommandError> {
        let bundle = &self.compiled[manifest].bundle;
        let arguments = [
            &format!("--policy={POLICY_PATH}"),
            "--allow-older",
            "--allow-removals",
            "--again",
            "--full",
        ]
        .map(str::to_owned);
        let progress = RunProgress::new(self.output, command).without_records();
        let (records, end) = self.copy.try_converge(
            &["RUNTIME_LOG=json"],
            command,
            &arguments,
            bundle,
            &progress,
        )?;
        let events = end.stderr.lines().filter_map(|line| serde_json::from_str::<Json>(line).ok());
        let used = events.filter(|event| {
            event["message"] == REQUEST_USED
                && event["module"] == self.description.type_name.as_str()
        });
        self.used_requests.extend(used.filter_map(|event| event["number"].as_u64()));
        if end.stdout.contains(&self.secret) || end.stderr.contains(&self.secret) {
            self.leaks.insert(format!("the output of `{command}`"));
        }
        let is_killed =
            records.result.is_none() && self.copy.settings.borrow().kill_after_changes.is_some();
        let result = (!is_killed)
            .then(|| report_of(records, &end, bundle).map_err(|error| error.to_string()));
        if command == "apply" && self.has_secret() {
            self.search_secret()?;
        }
        Ok(result)
    }

    /// Starts a new machine, and applies the first `count` steps.
    fn replay(&mut self, count: usize) -> Result<(), CommandError> {
        self.start()?;
        self.script(&self.file.reset.join("\n"))?;
        self.file.steps[..count]
            .iter()
            .try_for_each(|step| self.converge("apply", &step_manifest(step, None)).map(drop))
    }

    /// Kills the apply of a step after each of its changes, on a new machine each.
    fn try_recovery(&mut self, index: usize) -> Result<Verdict, CommandError> {
        let manifest = step_manifest(&self.file.steps[index], None);
        let catalog = self.compile(&manifest)?;
        self.replay(index + 1)?;
        let expected = claimed_files(&self.copy, &catalog);
        for count in 1..=MAX_KILLS {
            self.replay(index)?;
            self.copy.configure(|settings| settings.kill_after_changes = Some(count))?;
            if self.run_until_killed("apply", &manifest)?.is_some() {
                return Ok(Verdict::Passed);
            }
            self.copy.configure(|settings| settings.kill_after_changes = None)?;
            let fault = laws::fault(&self.converge("apply", &manifest)?)
                .or(self.copy.first_failure(&self.file.steps[index].check)?);
            let found = claimed_files(&self.copy, &catalog);
            let lost = expected
                .iter()
                .find(|(path, file)| found.get(*path).is_none_or(|other| other.mode != file.mode));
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

    fn has_secret(&self) -> bool {
        let mut texts = self.compiled.keys().chain([&self.file.configuration]);
        texts.any(|text| text.contains("var.secret"))
    }

    fn search_secret(&mut self) -> Result<(), CommandError> {
        // An undo needs the old contents.
        let undo_logs = Path::new(STATE_DIRECTORY).join("undo");
        let is_named = |path: &Path| {
            path.starts_with(&undo_logs)
                || self.file.secret_paths.iter().any(|secret| path.starts_with(secret))
                || self.compiled.values().any(|step| is_claimed(&step.catalog, path))
        };
        let files = written::list(&self.copy.machine);
        let existing = files.iter().filter(|(_, file)| !file.is_deleted);
        let names: String = existing.map(|(path, _)| format!("{}\0", path.display())).collect();
        let found = self.copy.script(SEARCH_SCRIPT, &[&self.secret], &names)?.stdout;
        self.leaks.extend(
            found.lines().filter(|line| !is_named(Path::new(line))).map(|line| format!("`{line}`")),
        );
        Ok(())
    }

    fn secret_verdict(&self, is_complete: bool) -> Verdict {
        let leaks = imitate::list(self.leaks.iter().cloned());
        match self.description.attributes.iter().find(|attribute| attribute.sensitive) {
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
