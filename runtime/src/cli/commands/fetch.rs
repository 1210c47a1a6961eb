//! `runtime fetch`.

use std::sync::Arc;

use host_access::terminal::line;
use serde_json::json;

use crate::cli::args::FetchArgs;
use crate::cli::context::{self, Environment};
use crate::cli::error::CliError;
use crate::cli::observe::DownloadBar;
use crate::cli::output::{CommandOutput, CommandResult};

/// Maximum number of files that are listed for a repository.
const MAX_LISTED_FILES: usize = 10;

pub(super) fn run(
    args: &FetchArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    let request = context::validate_request(&args.manifest, &args.options, environment)?;
    let fetched = runtime_controller::fetch(&request, args.update)?;
    let (mut text, mut roles) = (String::new(), Vec::new());
    for one in &fetched {
        let commit: String = one.commit.chars().take(12).collect();
        let word = if one.is_new { "fetched  " } else { "unchanged" };
        text += &format!("{word}  {}  {commit}\n", line(&one.source));
        text.extend(
            one.left_out.iter().take(MAX_LISTED_FILES).map(|path| {
                format!("           left out: {}, a link or a submodule\n", line(path))
            }),
        );
        roles.push(json!({ "source": one.source, "commit": one.commit, "new": one.is_new, "left_out": one.left_out }));
    }
    let mut downloads = Vec::new();
    for one in runtime_controller::pin(
        &request,
        args.update,
        Arc::new(DownloadBar::new(output.options())),
    )? {
        let word = if one.is_new { "pinned   " } else { "unchanged" };
        text += &format!("{word}  {}  {}\n", line(&one.address), one.checksum.short());
        downloads
            .push(json!({ "address": one.address, "checksum": one.checksum, "new": one.is_new }));
    }
    if text.is_empty() {
        text =
            "the manifest has no roles from git, and no downloads without a checksum\n".to_owned();
    }
    Ok(CommandResult::data(text, json!({ "roles": roles, "downloads": downloads })))
}
