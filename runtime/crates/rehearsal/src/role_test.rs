//! The part of `runtime test` that needs a machine: converges an image twice, and checks it with commands.

use std::io;
use std::path::Path;

use runtime_bundle::Bundle;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandOutput;
use runtime_command::progress::RunProgress;
use runtime_controller::manifest_tests::{CommandCheck, MachineTest, TestRun};
use runtime_controller::{TestFile, TestResult};
use runtime_model::catalog::Catalog;
use runtime_model::expression::SourceSpan;
use runtime_model::report::{Note, Outcome};
use runtime_node::NodeError;

use crate::copy::{COMMAND_TIMEOUT, CopyOptions, CopyRequest, NodeCopy};
use crate::secrecy::{Secrecy, note_on_withheld};
use crate::survey::Survey;
use crate::{image, imitate, repositories, unsettled};

pub fn run(
    (file, run, test): (&TestFile, &TestRun, &MachineTest),
    image: &Path,
    reveal: bool,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<TestResult, CommandError> {
    let options = CopyOptions { network: test.has_network, ..CopyOptions::default() };
    let image = Some(image::directory(image, environment)?);
    let copy =
        NodeCopy::start(&CopyRequest { image, ..CopyRequest::plain(options, environment)? })?;
    let (mut result, bundle) = file.run(run, Some(&copy.facts()?))?;
    if let Some(bundle) = bundle
        && result.failures.is_empty()
    {
        let bundle = Bundle::from_file(bundle).map_err(NodeError::from)?;
        let catalog = bundle.catalog().map_err(NodeError::from)?;
        let secrecy = Secrecy::of(&copy, &bundle, &catalog, Path::new(""), reveal)?;
        result.failures = match converge(&copy, (&bundle, &catalog), test, &secrecy, output) {
            Ok(failures) if failures.is_empty() => check_all(&copy, &test.checks, &secrecy)?,
            Ok(failures) => {
                failures.into_iter().map(|failure| (run.span.clone(), failure)).collect()
            }
            Err(error @ CommandError::InCopy { .. }) => vec![(run.span.clone(), error.to_string())],
            Err(error) => return Err(error),
        };
        if !result.failures.is_empty() {
            let withheld = note_on_withheld(result.failures.iter().map(|(_, message)| message));
            let text = |note: Note| format!("{}; {}", note.message, note.hint.unwrap_or_default());
            result.failures.extend(withheld.map(|note| (run.span.clone(), text(note))));
        }
        result.failures.iter_mut().for_each(|(_, message)| secrecy.secrets.mask(message));
    }
    Ok(result)
}

/// Returns what is wrong. A resource that cannot run in the machine has not passed.
fn converge(
    copy: &NodeCopy,
    (bundle, catalog): (&Bundle, &Catalog),
    test: &MachineTest,
    secrecy: &Secrecy<'_>,
    output: &CommandOutput,
) -> Result<Vec<String>, CommandError> {
    repositories::open(copy)?;
    imitate::prepare(copy, catalog, Default::default())?;
    if let Some(failure) = copy.first_failure(&test.setup)? {
        return Ok(vec![format!("`setup`: {failure}")]);
    }
    let before = Survey::of(copy)?;
    let progress = || RunProgress::new(output, "test").without_records();
    let mut arguments =
        Vec::from_iter(test.skip.iter().map(|selector| format!("--skip={selector}")));
    let first = copy.converge("apply", &arguments, bundle, &progress())?;
    let failed = first.resources.iter().filter(|resource| {
        !resource.outcome.meets_requirement() && resource.outcome != Outcome::Unmet
    });
    let describe = |resource| {
        format!(
            "{}: {}",
            runtime_report::outcome_sentence(resource),
            runtime_report::failure_text(resource).replace('\n', " ")
        )
    };
    let failures = Vec::from_iter(failed.map(describe));
    if !failures.is_empty() {
        return Ok(failures);
    }
    arguments.push("--full".to_owned());
    let mut findings = unsettled(&copy.converge("apply", &arguments, bundle, &progress())?);
    findings.extend(Survey::of(copy)?.changes_since(&before, copy, catalog, secrecy, false));
    let problems = findings.iter().filter(|finding| finding.kind.is_problem());
    Ok(problems.map(|finding| format!("`{}` {}", finding.subject, finding.message)).collect())
}

fn check_all(
    copy: &NodeCopy,
    checks: &[CommandCheck],
    secrecy: &Secrecy<'_>,
) -> Result<Vec<(SourceSpan, String)>, CommandError> {
    let mut failures = Vec::new();
    for check in checks {
        let end =
            copy.run(&["/bin/sh", "-ec", &check.command], io::empty(), COMMAND_TIMEOUT, |_| {})?;
        let mut found = if end.status.code() == Some(check.exit_code) {
            check.mismatches(&end.stdout)
        } else {
            vec![format!("expected exit code {}, found {}", check.exit_code, end.failure())]
        };
        if !found.is_empty() && secrecy.withholds {
            let message =
                "the check fails. Its output may contain a sensitive value: `--reveal` shows it";
            found = vec![message.to_owned()];
        }
        failures.extend(
            found
                .into_iter()
                .map(|failure| (check.span.clone(), format!("`{}`: {failure}", check.name))),
        );
    }
    Ok(failures)
}
