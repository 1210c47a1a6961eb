//! A test machine on which the laws are tried.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::rc::Rc;

use runtime_bundle::Bundle;
use runtime_command::error::CommandError;
use runtime_controller::manifest_tests::TryFile;
use runtime_model::catalog::Catalog;
use runtime_model::report::Report;
use runtime_rehearsal::CommandEnd;
use runtime_rehearsal::laws::{RunResult, STATE_DIRECTORY, Testbed, run_result};
use testkit::machine::Machine;

use super::completeness::{WITH_TRAIL, omissions};

pub(super) struct LawMachine {
    /// `None` inside a virtual machine, which is itself the testbed.
    machine: Option<Machine>,
    setup: String,
    /// The path of the bundle and the catalog of each manifest.
    compiled: BTreeMap<String, (String, Rc<Catalog>)>,
    /// The last command, if it was a plan, with its manifest.
    last_plan: Option<(String, Report)>,
    /// What an apply has done, and the plan before it has not announced.
    pub(super) omissions: BTreeSet<String>,
    /// True once the trail of an apply has had a change, so that it can judge a plan.
    pub(super) has_seen_change: bool,
}

impl LawMachine {
    pub(super) fn new(machine: Option<Machine>, file: &TryFile) -> Self {
        assert!(
            !file.reset.is_empty(),
            "one machine serves all sequences, so the file needs `reset`"
        );
        Self {
            machine,
            setup: file.setup.join("\n"),
            compiled: BTreeMap::new(),
            last_plan: None,
            omissions: BTreeSet::new(),
            has_seen_change: false,
        }
    }

    fn require(&mut self, script: &str) -> Result<(), CommandError> {
        let end = self.script(script)?;
        if end.status.success() { Ok(()) } else { Err(CommandError::Refused(end.stderr)) }
    }

    fn run(&mut self, variable: &str, arguments: &str) -> Result<CommandEnd, CommandError> {
        self.script(&format!(
            "{variable} exec runtime --json {arguments} --state-dir={STATE_DIRECTORY}"
        ))
    }
}

impl Testbed for LawMachine {
    fn start(&mut self) -> Result<(), CommandError> {
        let setup = std::mem::take(&mut self.setup);
        self.require(&format!("mkdir -p /root/site; cd /root/site\n{setup}"))
    }

    fn script(&mut self, script: &str) -> Result<CommandEnd, CommandError> {
        // An apply for a reference follows a reset, and not its own plan.
        if script.starts_with("rm -rf") {
            self.last_plan = None;
        }

        let mut shell = self
            .machine
            .as_ref()
            .map_or_else(|| Command::new("sh"), |machine| machine.command(&["sh"]));
        let output = shell
            .args(["-ec", &format!("{}\n{script}", include_str!("functions.sh"))])
            .output()
            .unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr]
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        Ok(CommandEnd { status: output.status, stdout, stderr })
    }

    fn compile(&mut self, manifest: &str) -> Result<Rc<Catalog>, CommandError> {
        if !self.compiled.contains_key(manifest) {
            let bundle = format!("/root/{}.wasm.tar", self.compiled.len());
            self.require(&format!("cd /root/site; cat > site.hcl << 'END'\n{manifest}END\nruntime compile site.hcl --var secret=s3cret-word -o {bundle}"))?;
            let path = self
                .machine
                .as_ref()
                .map_or_else(|| bundle.clone().into(), |machine| machine.path(&bundle));
            let catalog = Bundle::open(&path).unwrap().catalog().unwrap();
            self.compiled.insert(manifest.to_owned(), (bundle, catalog.into()));
        }
        Ok(Rc::clone(&self.compiled[manifest].1))
    }

    fn converge(&mut self, command: &str, manifest: &str) -> Result<RunResult, CommandError> {
        let bundle = &self.compiled[manifest].0;
        let arguments = format!("{command} {bundle} --again --allow-older --allow-removals");
        let plan =
            self.last_plan.take().filter(|(planned, _)| command == "apply" && planned == manifest);

        let Some((_, plan)) = plan else {
            let result = run_result(&self.run("", &arguments)?);
            if command == "plan" {
                self.last_plan = result.clone().ok().map(|plan| (manifest.to_owned(), plan));
            }
            return Ok(result);
        };

        let end = self.run(&format!("export {WITH_TRAIL};"), &arguments)?;
        self.has_seen_change |= end.stderr.contains("host call changes an object");
        let omitted = omissions(&plan, &end.stderr).into_iter();
        self.omissions.extend(omitted.map(|omission| format!("{omission} in {manifest}")));
        Ok(run_result(&end))
    }

    fn undo(&mut self) -> Result<RunResult, CommandError> {
        self.last_plan = None;
        Ok(run_result(&self.run("", "undo --yes --packages")?))
    }

    fn watched_paths(&self) -> Vec<String> {
        ["/etc", "/home", "/mnt", "/opt", "/srv"].map(str::to_owned).into()
    }
}
