//! `runtime lsp`.

use std::path::Path;

use lsp_server::Connection;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use runtime_controller::DraftChecker;
use serde_json::Value as Json;

use crate::cli::args::LanguageServerArgs;
use crate::cli::context;
use crate::language_server::serve;

pub(super) fn run(
    args: &LanguageServerArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let drafts =
        DraftChecker::new(context::inputs_request(Path::new(""), &args.inputs, environment)?)?;
    let (connection, threads) = Connection::stdio();
    let served = serve(&connection, drafts);
    // The threads end once the connection is closed.
    drop(connection);
    served.map_err(|error| usage(error.to_string(), "an editor starts this command"))?;
    threads
        .join()
        .map_err(|source| CommandError::Read { path: "standard input".into(), source })?;
    Ok(CommandResult::data(String::new(), Json::Null))
}
