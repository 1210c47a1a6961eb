//! `runtime fetch`.

use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::{Decryption, FetchedModule, ModuleFetchOptions, Pins};
use runtime_distribution::DistributionError;
use serde_json::json;

use crate::cli::args::FetchArgs;
use crate::cli::context;

/// Maximum number of files that are listed for a repository.
const MAX_LISTED_FILES: usize = 10;

pub(super) fn run(
    args: &FetchArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let mut request = context::validate_request(&args.manifest, &args.options, environment)?;
    if args.locked {
        request.keys.decryption = Decryption::Refused;
    }

    let pins = if args.locked {
        Pins::Keep
    } else if args.update {
        Pins::Update
    } else {
        Pins::Add
    };
    let fetched = runtime_controller::fetch(&request, pins)?;
    let mut text = String::new();
    let mut roles = Vec::new();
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
    let client = environment.client(request.sources.ca_file.as_deref());
    let options = ModuleFetchOptions { client: &client, pins, accepted: &args.accepted };
    let modules = runtime_controller::fetch_modules(&request, &options)?;
    text.extend(modules.iter().map(|module| describe_module(module, options.refuses(module))));
    let refused: Vec<_> = modules.iter().filter(|module| options.refuses(module)).collect();
    if !refused.is_empty() {
        output.text(&text);
        let reasons = refused.iter().map(|change| {
            format!(
                "`{}` {} {}",
                change.name,
                change.locked.version,
                change.concerns().join(", and ")
            )
        });
        let options: String =
            refused.iter().map(|change| format!(" --accept {}", change.name)).collect();
        let error = DistributionError::refused(reasons.into_iter().collect::<Vec<_>>().join("\n"));
        return Err(error
            .with_hint(format!("no module is upgraded; to take it, add `{}`", options.trim()))
            .into());
    }
    let modules: Vec<_> = modules
        .iter()
        .map(|module| json!({ "name": module.name, "locked": module.locked, "new": module.is_new }))
        .collect();
    let mut downloads = Vec::new();
    for one in runtime_controller::pin(&request, pins, output.download_bar())? {
        let word = if one.is_new { "pinned   " } else { "unchanged" };
        text += &format!("{word}  {}  {}\n", line(&one.address), one.checksum.short());
        downloads
            .push(json!({ "address": one.address, "checksum": one.checksum, "new": one.is_new }));
    }
    if text.is_empty() {
        text =
            "the manifest has no roles from git, no modules from registries, and no downloads without a checksum\n".to_owned();
    }
    Ok(CommandResult::data(
        text,
        json!({ "roles": roles, "modules": modules, "downloads": downloads }),
    ))
}

fn describe_module(module: &FetchedModule, is_refused: bool) -> String {
    let FetchedModule { name, locked, earlier, is_new } = module;
    let word = match (is_refused, is_new) {
        (true, _) => "refused  ",
        (_, true) => "fetched  ",
        _ => "unchanged",
    };
    let version = &locked.version;
    let summary = match earlier {
        None => format!("{version}, signed by {}", locked.signer),
        Some(earlier) if earlier.digest == locked.digest => version.to_string(),
        Some(earlier) if earlier.signer == locked.signer => {
            format!("{} -> {version}, same signer", earlier.version)
        }
        Some(earlier) => format!(
            "{} -> {version}, signer {} -> {}",
            earlier.version, earlier.signer, locked.signer
        ),
    };
    let details = module
        .differences()
        .into_iter()
        .map(|difference| format!("           {}\n", line(&difference)));
    format!("{word}  {name}  {summary}\n{}", details.into_iter().collect::<String>())
}
