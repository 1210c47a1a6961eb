//! `runtime module check`. Runs this program again in another process and another environment, to
//! compare the results.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_module_check::{CheckReport, CheckRequest, OtherProcess, Transcript};
use serde_json::json;

use super::subject;
use crate::cli::args::ModuleCheckArgs;
use crate::cli::context;
use crate::cli::render::conformance::{self, ReproduceArgs};

/// Environment of the second process: another time zone, number format and home directory. Results
/// must not depend on them.
const OTHER_ENVIRONMENT: [(&str, &str); 3] =
    [("TZ", "Pacific/Kiritimati"), ("LC_ALL", "de_DE.UTF-8"), ("HOME", "/nonexistent")];

pub(in crate::cli) fn run(
    args: &ModuleCheckArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let request = request(args, environment)?;
    if args.transcript {
        let transcript = runtime_module_check::transcribe_module(&request)?;
        let text = serde_json::to_string(&transcript).expect("texts in maps have a JSON form");
        return Ok(CommandResult::data(text, json!(transcript)));
    }
    let transcriber = ChildTranscriber { args, environment, cache: request.cache.clone() };
    let mut report = runtime_module_check::check_module(&request, Some(&transcriber))?;
    if !args.rules.is_empty() {
        report.rules.retain(|rule| args.rules.contains(&rule.rule));
    }
    let reproduce_args = ReproduceArgs { subject: &args.subject, declarations: &args.declarations };
    for rule in &report.rules {
        output.record("rule", || conformance::record(rule, &reproduce_args));
    }
    let mut text = conformance::render(&report, &reproduce_args, &output.palette());
    if !report.unstable_imports.is_empty() {
        text += &format!(
            "note: the module uses `runtime:unstable` ({}), so a later version of `runtime` may not load it\n",
            report.unstable_imports.join(", ")
        );
    }
    Ok(CommandResult {
        exit: exit(&report),
        ..CommandResult::data(text, conformance::summary(&report))
    })
}

fn exit(report: &CheckReport) -> Exit {
    match (report.count("failed"), report.count("not-tried")) {
        (1.., _) => Exit::Failed,
        (0, 1..) => Exit::NotConverged,
        (0, 0) => Exit::Done,
    }
}

fn request(
    args: &ModuleCheckArgs,
    environment: &Environment,
) -> Result<CheckRequest, CommandError> {
    let own = subject::builtin(&args.subject).map(|builtin| {
        runtime_module_check::read_samples("samples.hcl", builtin.samples.to_owned())
    });
    Ok(CheckRequest {
        builtins: crate::builtins::ALL,
        component: subject::component(&args.subject)?.into_owned(),
        samples: own.transpose()?.unwrap_or_default(),
        declarations: args.declarations.clone(),
        cache: context::cache(args.cache_dir.as_deref(), environment),
    })
}

/// Runs this program in a second process.
struct ChildTranscriber<'a> {
    args: &'a ModuleCheckArgs,
    environment: &'a Environment,
    cache: Option<PathBuf>,
}

impl OtherProcess for ChildTranscriber<'_> {
    fn transcript(&self) -> Result<Transcript, String> {
        let output =
            self.command()?.output().map_err(|error| format!("cannot start `runtime`: {error}"))?;
        if !output.status.success() {
            return Err(format!("`runtime` failed: {}", output.status));
        }
        serde_json::from_slice(&output.stdout)
            .map_err(|error| format!("invalid output of `runtime`: {error}"))
    }
}

impl ChildTranscriber<'_> {
    #[expect(
        clippy::disallowed_methods,
        reason = "starts this program again, to compare the results of another process"
    )]
    fn command(&self) -> Result<Command, String> {
        let program =
            self.environment.program.as_ref().ok_or("cannot find the executable of `runtime`")?;
        let mut command = Command::new(program);
        command
            .args(["module", "check", "--transcript"])
            .args(self.cache.iter().flat_map(|cache| ["--cache-dir".as_ref(), cache.as_os_str()]));
        for declaration in &self.args.declarations {
            command.arg("--declaration").arg(declaration);
        }
        command.arg("--").arg(&self.args.subject);
        command.env_clear().envs(OTHER_ENVIRONMENT).stdin(Stdio::null()).stderr(Stdio::null());
        Ok(command)
    }
}
