//! `runtime run`.
#![allow(clippy::disallowed_methods, reason = "finds and runs the program that the user named")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use host_access::terminal::{block, paragraph};
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::interrupts::Interrupts;
use runtime_command::manifest::LocalManifest;
use runtime_command::output::{CommandOutput, CommandResult, OutputOptions};
use runtime_command::program::{self, ProgramEnd};
use runtime_command::progress::RunProgress;
use runtime_command::signals::Interruptions;
use runtime_model::report::RunMode;
use runtime_node::NodeError;
use serde_json::json;

use super::context;
use crate::cli::args::{CommandArgs, RunArgs};
use crate::cli::context::author;
use crate::cli::stdin;

const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The command as a resource.
const MANIFEST: &str = r#"
manifest { name = "runtime-run" }
variable "command" {}
variable "stdin" {}
variable "seconds" {}
variable "sensitive" {}
resource "exec" "command" {
  command     = jsondecode(var.command)
  stdin       = var.stdin == "" ? null : var.sensitive == "true" ? sensitive(var.stdin) : var.stdin
  timeout     = tonumber(var.seconds)
  sensitive   = var.sensitive == "true"
  always      = true
  show_output = var.sensitive == "true" ? "never" : "always"
  changed_if  = false
}
"#;

pub(super) fn run(
    args: &CommandArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let input = args.stdin.then(stdin::text).transpose()?;
    let command = [&[find_program(&args.command[0])?], &args.command[1..]].concat();
    let has_policy = args.node.policy.is_some() || environment.policy.is_some();
    let streams = !(args.collect || args.sensitive || output.options().json);
    let mut end = if has_policy || args.node.state.root.is_some() {
        run_as_resource(args, &command, input, streams, environment)?
    } else {
        // This needs no lock and no space on a disk.
        let mut program = Command::new(&command[0]);
        program.args(&command[1..]).env("PATH", SEARCH_PATH).current_dir("/");
        rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
        let run = if streams { program::stream } else { program::run };
        run(program, input, args.timeout, &Interrupts::watch(""))
    };
    if end.is_cut && !args.sensitive {
        end.failure.get_or_insert_with(|| {
            "the output is cut; to get all of it, run the command on one host, without `--json`"
                .to_owned()
        });
    }
    let output = if args.sensitive { String::new() } else { end.output };
    let lines = |lines: Vec<String>| lines.into_iter().map(|line| line + "\n").collect::<String>();
    let remark = end.failure.iter().flat_map(|reason| paragraph("error:", reason, "  "));
    let shown = lines(block(&output.replace('\t', "    ")));
    // Standard output of a stream belongs to the command alone.
    let (text, log) = if streams { (String::new(), shown) } else { (shown, String::new()) };
    Ok(CommandResult {
        exit: if end.failure.is_some() { Exit::Failed } else { Exit::Done },
        text,
        remark: log + &lines(remark.collect()),
        data: json!({ "output": output, "failure": end.failure }),
    })
}

fn find_program(name: &str) -> Result<String, CommandError> {
    let mut paths = SEARCH_PATH.split(':').map(|directory| Path::new(directory).join(name));
    let found = if name.starts_with('/') {
        Some(PathBuf::from(name))
    } else {
        paths.find(|path| path.is_file())
    };
    found.map(|path| path.to_string_lossy().into_owned()).ok_or_else(|| {
        usage(
            format!("there is no program `{name}`"),
            "name it by its absolute path; for pipes and variables, write `-- sh -c '…'`",
        )
    })
}

fn run_as_resource(
    args: &CommandArgs,
    command: &[String],
    input: Option<String>,
    streams: bool,
    environment: &Environment,
) -> Result<ProgramEnd, CommandError> {
    let subject = PathBuf::from("/runtime-run.hcl");
    let mut run =
        RunArgs { subject: subject.clone(), node: args.node.clone(), ..RunArgs::default() };
    let variables = [
        ("command", json!(command).to_string()),
        ("stdin", input.unwrap_or_default()),
        ("seconds", args.timeout.as_secs().max(1).to_string()),
        ("sensitive", args.sensitive.to_string()),
    ];
    run.inputs.variables = variables.map(|(name, value)| (name.to_owned(), value)).into();
    run.author = Some(author(&subject, environment));
    let mut manifest = context::compile_here_request(&run, environment)?;
    manifest.unsaved = Arc::new([(subject, MANIFEST.to_owned())].into());
    let mut request = context::run_request(&run, RunMode::Apply, environment)?;
    request.bundle = None;
    request.passes_stdout = streams;
    request.manifest = Some(Arc::new(LocalManifest::new(manifest, OutputOptions::default())));
    let _signals = Interruptions::forward_to(&request.interrupt).map_err(NodeError::Thread)?;
    let silent = CommandOutput::of_process(OutputOptions::default());
    let report = runtime_node::apply(&request, &RunProgress::new(&silent, "run"), None)?;
    let failure = runtime_report::cause(&report).map(|cause| match cause.hint {
        Some(hint) => format!("{}\nhint: {hint}", cause.message),
        None => cause.message,
    });
    let log = report.resources.into_iter().flat_map(|resource| resource.log);
    Ok(ProgramEnd {
        output: log.map(String::from).collect::<Vec<_>>().join("\n"),
        is_cut: false,
        failure,
    })
}
