//! `runtime module try`: builds and checks a module, and has a Linux machine take it through `try.hcl`.

use std::path::{Path, PathBuf};

use host_access::terminal::{block, line, paragraph};
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::files;
use runtime_command::output::{CommandOutput, CommandResult};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{build, check};
use crate::cli::args::{ModuleCheckArgs, ModuleTryArgs};
use crate::cli::commands::hosts;
use crate::cli::stdin;

/// Input for the machine that runs the trial.
#[derive(Serialize, Deserialize)]
pub(in crate::cli) struct TrialInput {
    pub(in crate::cli) component: Vec<u8>,
    /// Path and content of `try.hcl`.
    pub(in crate::cli) path: PathBuf,
    pub(in crate::cli) text: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "status", content = "reason")]
pub(in crate::cli) enum Verdict {
    Passed,
    Failed(String),
    NotTried(String),
}

#[derive(Debug, Serialize, Deserialize)]
struct RuleResult {
    /// Empty for a rule about all steps.
    step: String,
    rule: String,
    #[serde(flatten)]
    verdict: Verdict,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::cli) struct TrialReport {
    rules: Vec<RuleResult>,
    /// Requests of the module that no call has needed.
    pub(in crate::cli) unused: Vec<String>,
    /// The policy rule under which the module has run.
    rule: String,
}

impl TrialReport {
    #[cfg(target_os = "linux")]
    pub(in crate::cli) fn with_rule(rule: String) -> Self {
        Self { rule, ..Self::default() }
    }

    #[cfg(target_os = "linux")]
    pub(in crate::cli) fn add(&mut self, step: &str, rule: &str, verdict: Verdict) {
        self.rules.push(RuleResult { step: step.to_owned(), rule: rule.to_owned(), verdict });
    }

    fn answer(&self) -> CommandResult {
        let mut lines = Vec::new();
        let mut counts = [0; 3];
        for rules in self.rules.chunk_by(|one, other| one.step == other.step) {
            lines.push(match rules[0].step.as_str() {
                "" => "all steps".to_owned(),
                step => format!("step \"{}\"", line(step)),
            });
            for RuleResult { rule, verdict, .. } in rules {
                let (index, word, reason) = match verdict {
                    Verdict::Passed => (0, "passed", None),
                    Verdict::Failed(reason) => (1, "FAILED", Some(reason)),
                    Verdict::NotTried(reason) => (2, "not tried", Some(reason)),
                };
                counts[index] += 1;
                lines.push(format!("  {word:9}  {}", line(rule)));
                lines.extend(reason.iter().flat_map(|reason| paragraph("     ", reason, "      ")));
            }
        }
        lines.push(String::new());
        lines.extend(
            self.unused
                .iter()
                .map(|need| format!("warning: no step has needed the request `{}`", line(need))),
        );
        lines.extend(block(&format!(
            "the module has run under this rule:\n{}",
            self.rule.trim_end()
        )));
        let [passed, failed, not_tried] = counts;
        lines.push(format!("\n{passed} passed, {failed} failed, {not_tried} not tried\n"));
        let exit = match (failed, not_tried) {
            (1.., _) => Exit::Failed,
            (_, 1..) => Exit::NotConverged,
            _ => Exit::Done,
        };
        CommandResult { exit, ..CommandResult::data(lines.join("\n"), json!(self)) }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "looks at the crate of a module, and makes an empty directory"
)]
pub(in crate::cli) fn run(
    args: &ModuleTryArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    if args.received {
        let input = serde_json::from_str(&stdin::text()?)
            .map_err(|error| CommandError::Refused(error.to_string()))?;
        // The directory of the module is not here, and a `source` must not find another one.
        let empty = tempfile::tempdir().map_err(CommandError::Output)?;
        let input = TrialInput { path: empty.path().join("try.hcl"), ..input };
        let report = json!(try_here(&input, args, environment, output)?);
        return Ok(CommandResult::data(report.to_string(), report));
    }
    let path = args.directory.join("try.hcl");
    let text = runtime_controller::read_text(&path)?;
    let component = match args.component.clone().or_else(|| declared_type(&args.directory)) {
        Some(component) => component,
        None => build::into_target(&args.directory, environment)?,
    };
    let samples = args.directory.join("samples.hcl");
    if samples.exists() {
        let check_args = ModuleCheckArgs {
            subject: component.clone(),
            declarations: vec![samples],
            ..Default::default()
        };
        let checked = check::run(&check_args, environment, output)?;
        if checked.exit == Exit::Failed {
            return Ok(checked);
        }
        output.text(&format!(
            "module check: {}\n\n",
            checked.text.lines().last().unwrap_or_default()
        ));
    } else {
        output.remark("warning: `module check` is left out, because there is no `samples.hcl`\n");
    }
    let input = TrialInput { component: files::read_component(&component)?, path, text };
    let report = match &args.on {
        Some(host) => hosts::module_try::run(host, &input, args, environment, output)?,
        None => try_here(&input, args, environment, output)?,
    };
    Ok(report.answer())
}

/// Returns the file of a directory that has one declared type, and no crate.
#[expect(clippy::disallowed_methods, reason = "lists the directory of the module")]
fn declared_type(directory: &Path) -> Option<PathBuf> {
    let paths = directory.read_dir().ok()?.flatten().map(|entry| entry.path());
    let types: Vec<_> =
        paths.filter(|path| path.to_string_lossy().ends_with(".type.hcl")).collect();
    let [path] = types.try_into().ok()?;
    (!directory.join("Cargo.toml").exists()).then_some(path)
}

#[cfg(target_os = "linux")]
use crate::cli::node::module_try::run as try_here;

#[cfg(not(target_os = "linux"))]
fn try_here(
    _: &TrialInput,
    _: &ModuleTryArgs,
    _: &Environment,
    _: &CommandOutput,
) -> Result<TrialReport, CommandError> {
    Err(CommandError::Usage {
        message: "throwaway machines need Linux".to_owned(),
        hint: "add `--on HOST`".to_owned(),
    })
}
