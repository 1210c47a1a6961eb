//! Laws that hold for the whole life of a resource, and the search for a sequence of events that breaks one.
//!
//! `runtime module try` and the tests of the built-in types both use this. `docs/authors/module-try.md` states the laws.

mod life;
mod observation;
mod sequence;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use proptest::test_runner::{Config, RngSeed, TestCaseError, TestRunner};
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_controller::manifest_tests::TryFile;
use runtime_controller::remote::RunRecords;
use runtime_model::catalog::Catalog;
use runtime_model::report::Report;

use self::life::{Declaration, Life};
pub use self::life::{describe, fault};
use self::observation::{Facts, Observation};
pub use self::sequence::{Event, Sequence};
use crate::CommandEnd;

/// The report of a run, or the error with which it has ended early.
pub type RunResult = Result<Report, String>;

/// Reads the output of a command that has run with `--json`.
pub fn run_result(end: &CommandEnd) -> RunResult {
    let mut records = RunRecords::default();
    end.stdout.lines().for_each(|line| records.add(line.as_bytes()));
    records.result.ok_or_else(|| end.failure())?.map_err(|error| error.to_string())
}

/// A throwaway machine with the program.
pub trait Testbed {
    /// Replaces the machine with a new one, on which `setup` has run.
    fn start(&mut self) -> Result<(), CommandError>;

    /// Runs a script with `sh -e`, as root.
    fn script(&mut self, script: &str) -> Result<CommandEnd, CommandError>;

    fn compile(&mut self, manifest: &str) -> Result<Rc<Catalog>, CommandError>;

    /// Runs `plan` or `apply`, with `--again`, `--allow-older` and `--allow-removals`, on a manifest that is compiled.
    fn converge(&mut self, command: &str, manifest: &str) -> Result<RunResult, CommandError>;

    /// Runs `undo` with `--packages`.
    fn undo(&mut self) -> Result<RunResult, CommandError>;

    /// Returns the files and directories in which to look for changes.
    fn watched_paths(&self) -> Vec<String>;
}

/// The state directory for all runs. That of the node may have claims on the same objects.
pub const STATE_DIRECTORY: &str = "/var/lib/runtime-try";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Law {
    PlanChangesNothing,
    Converges,
    PlanWasTrue,
    SecondRunIdle,
    KeepsToEffects,
    Repairs,
    Undoes,
    Deletes,
    WayDoesNotMatter,
    BystandersSurvive,
    BlamesNobody,
    Cures,
}

impl Law {
    /// Each law with its name in the docs.
    pub const ALL: [(Self, &str); 12] = [
        (Self::PlanChangesNothing, "plan-changes-nothing"),
        (Self::Converges, "converges"),
        (Self::PlanWasTrue, "plan-was-true"),
        (Self::SecondRunIdle, "second-run-idle"),
        (Self::KeepsToEffects, "keeps-to-effects"),
        (Self::Repairs, "repairs"),
        (Self::Undoes, "undoes"),
        (Self::Deletes, "deletes"),
        (Self::WayDoesNotMatter, "way-does-not-matter"),
        (Self::BystandersSurvive, "bystanders-survive"),
        (Self::BlamesNobody, "blames-nobody"),
        (Self::Cures, "cures"),
    ];
}

#[derive(Debug)]
pub enum LawError {
    /// The message ends with the manifests and commands that break the law.
    Broken { law: Law, message: String },
    /// The laws could not be tried.
    Testbed(CommandError),
}

impl From<CommandError> for LawError {
    fn from(error: CommandError) -> Self {
        Self::Testbed(error)
    }
}

/// Returns a manifest with these `resource` blocks. With `deletes`, it has `removed = "delete"`.
pub fn manifest(declarations: &str, deletes: bool) -> String {
    let removed = if deletes { "delete" } else { "keep" };
    format!(
        "{declarations}\nmanifest {{\n  name = \"module-try\"\n  removed = \"{removed}\"\n}}\nvariable \"secret\" {{ sensitive = true }}\n"
    )
}

/// Tries the laws on the declarations of one file.
pub struct Laws<'t> {
    file: &'t TryFile,
    testbed: &'t mut dyn Testbed,
    /// The facts before any run.
    initial: Option<Facts>,
    /// The facts after a declaration alone. `None` if that run is refused.
    references: BTreeMap<Declaration, Option<Facts>>,
    /// Number of applies that have changed something. Without any, nothing was tried.
    pub changing_runs: usize,
}

impl<'t> Laws<'t> {
    pub fn new(file: &'t TryFile, testbed: &'t mut dyn Testbed) -> Self {
        Self { file, testbed, initial: None, references: BTreeMap::new(), changing_runs: 0 }
    }

    /// Tries one sequence.
    ///
    /// # Errors
    /// At the first event that breaks a law.
    pub fn check(&mut self, sequence: &Sequence) -> Result<(), LawError> {
        let mut declaration = Declaration::default();

        // An apply at the start of the sequence is its own reference.
        let first = match sequence.events.first() {
            Some(event @ Event::Declare(_)) => Some(declaration.after(*event, self.file)),
            _ => None,
        };
        for event in &sequence.events {
            declaration = declaration.after(*event, self.file);
            if first.as_ref() != Some(&declaration) {
                self.add_reference(&declaration)?;
            }
        }

        let start = self.reset()?;
        Life::new(self, start, sequence.deletes).run(&sequence.events)
    }

    /// Tries `count` sequences, which depend only on `seed`.
    ///
    /// # Errors
    /// With the shortest form of the first sequence that breaks a law.
    pub fn search(&mut self, count: u32, seed: u64) -> Result<(), LawError> {
        let config = Config {
            cases: count,
            rng_seed: RngSeed::Fixed(seed),
            failure_persistence: None,
            ..Config::default()
        };
        let laws = RefCell::new(self);
        let shortest = RefCell::new(None);
        let result = TestRunner::new(config).run(&Sequence::strategy(), |sequence| {
            laws.borrow_mut().check(&sequence).map_err(|error| {
                shortest.replace(Some(error));
                TestCaseError::fail("a law is broken")
            })
        });
        // The runner also catches a panic.
        result.map_err(|error| shortest.into_inner().unwrap_or_else(|| unusable(error.to_string())))
    }

    fn add_reference(&mut self, declaration: &Declaration) -> Result<(), LawError> {
        if self.file.read.is_empty() || self.references.contains_key(declaration) {
            return Ok(());
        }

        self.reset()?;
        for command in &declaration.outside {
            run_script(self.testbed, "outside", command)?;
        }

        let text = manifest(&declaration.text(self.file, false, None), true);
        self.testbed.compile(&text)?;
        let has_converged = fault(&self.testbed.converge("apply", &text)?).is_none();
        let facts = Observation::take(self.testbed, self.file)?.facts;
        self.references.insert(declaration.clone(), has_converged.then_some(facts));
        Ok(())
    }

    /// Gives the machine its first state, and returns that.
    fn reset(&mut self) -> Result<Observation, LawError> {
        if self.initial.is_none() || self.file.reset.is_empty() {
            self.testbed.start()?;
        }
        run_script(
            self.testbed,
            "reset",
            &format!("rm -rf {STATE_DIRECTORY}\n{}", self.file.reset.join("\n")),
        )?;
        let start = Observation::take(self.testbed, self.file)?;
        if start.bystanders.is_empty()
            && self.file.bystanders.as_ref().is_some_and(|commands| !commands.is_empty())
        {
            return Err(unusable("`bystanders` prints nothing before the first run".to_owned()));
        }
        match self
            .initial
            .get_or_insert_with(|| start.facts.clone())
            .symmetric_difference(&start.facts)
            .next()
        {
            Some(fact) => {
                Err(unusable(format!("`read` prints `{fact}` at the start of only some sequences")))
            }
            None => Ok(start),
        }
    }
}

/// Returns the output of the commands in this `attribute` of the file.
fn run_script(
    testbed: &mut dyn Testbed,
    attribute: &str,
    script: &str,
) -> Result<String, LawError> {
    let end = testbed.script(script)?;
    if end.status.success() {
        Ok(end.stdout)
    } else {
        Err(unusable(format!("`{attribute}` ends with {}", end.failure())))
    }
}

fn unusable(message: String) -> LawError {
    CommandError::InCopy {
        exit: Exit::Failed,
        message,
        hint: Some("correct the commands in `try.hcl`".to_owned()),
    }
    .into()
}
