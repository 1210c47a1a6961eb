//! `runtime undo` and `runtime confirm`.

use std::sync::Arc;

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::question;
use runtime_command::signals::Interruptions;
use runtime_model::report::{Report, RunMode};
use runtime_node::{NodeError, NodeRequest, UndoCause, UndoRequest};
use serde_json::json;

use super::context;
use crate::cli::args::{ConfirmArgs, UndoArgs};

pub(super) fn run(
    args: &UndoArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let mode = if args.noop { RunMode::Noop } else { RunMode::Apply };
    let mut request = context::node_request(None, &args.node, mode, environment)?;
    request.revealed = args.reveal.then(Default::default);
    request.provenance.author = Some(
        args.author.clone().unwrap_or_else(|| crate::cli::context::author_of_undo(environment)),
    );
    if args.forget {
        let runs = runtime_node::forget_old_contents(&request)?;
        return Ok(CommandResult::data(
            format!("undo: erased the old contents of {runs} runs\n"),
            json!({ "runs": runs }),
        ));
    }
    let answer = |report: &Report| {
        request.revealed.iter().for_each(|revealed| output.remark(&revealed.take()));
        report.resources.iter().for_each(|resource| output.record_resource(resource));
        CommandResult {
            exit: Exit::of_report(report, false),
            ..CommandResult::data(
                runtime_report::render(report, &output.report_style()),
                runtime_report::conclusion(report),
            )
        }
    };
    if args.unconfirmed && args.run.is_none() {
        // With another exit code, its unit would start it again.
        let undone = runtime_node::undo_unconfirmed(&request)?
            .map(|report| CommandResult { exit: Exit::Done, ..answer(&report) });
        return Ok(undone.unwrap_or_else(|| CommandResult::data(String::new(), json!({}))));
    }
    let mut undo = UndoRequest {
        run: args.run.clone(),
        packages: args.packages,
        cause: if args.unconfirmed { UndoCause::LockOut } else { UndoCause::Operator },
        reason: None,
    };
    if undo.run.is_none() {
        let directory = crate::cli::context::working_directory(args);
        let newest = runtime_node::newest_run(&request, &directory, args.owner.as_ref())?;
        undo.run = newest.map(|run| run.to_string());
    }
    if !args.noop && !args.yes && question::can_ask(environment, output) {
        let (run, plan) =
            runtime_node::undo_run(&NodeRequest { mode: RunMode::Noop, ..request.clone() }, &undo)?;
        let plan = runtime_report::render(&plan, &output.report_style());
        question::ask(&plan, "Roll this run back?")?;
        output.note_approval();
        undo.run = Some(run.to_string());
    }
    // A closed terminal must not leave the undo halfway.
    let _signals = Interruptions::forward_to(&Arc::default()).map_err(NodeError::Thread)?;
    Ok(answer(&runtime_node::undo_run(&request, &undo)?.1))
}

pub(super) fn confirm(
    args: &ConfirmArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let confirmed = runtime_node::confirm_run(
        &context::node_request(None, &args.node, RunMode::Apply, environment)?,
        &args.run,
    )?;
    let text = confirmed.as_ref().map_or("no run awaits a confirmation\n".to_owned(), |run| {
        format!("run {run} is confirmed\n")
    });
    Ok(CommandResult::data(text, json!({ "confirmed": confirmed })))
}
