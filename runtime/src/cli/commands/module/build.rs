//! `runtime module build`.

use std::path::{Path, PathBuf};

use component_build::{Component, Target, Toolchain};
use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::files;
use runtime_command::output::CommandResult;
use runtime_model::digest::ComponentDigest;
use runtime_report::size;
use serde_json::json;

use crate::cli::args::ModuleBuildArgs;
use crate::cli::context;

pub(in crate::cli) fn run(
    args: &ModuleBuildArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let (component, _) = build(&args.directory, environment)?;
    let output =
        args.output.clone().unwrap_or_else(|| PathBuf::from(format!("{}.wasm", component.name)));
    files::write(&output, &component.bytes)?;
    let digest = ComponentDigest::from_bytes(component.digest);
    let bytes = component.bytes.len() as u64;
    let display_path = line(&output.display().to_string());
    let fields = json!({ "package": component.name, "output": display_path, "digest": digest, "size": bytes });
    let remark =
        format!("built `{}` to `{display_path}`, {}\n", line(&component.name), size(bytes));
    Ok(CommandResult { remark, ..CommandResult::data(format!("{digest}\n"), fields) })
}

/// Builds the crate in `directory`, and returns the path of its component in the target directory.
pub(in crate::cli) fn into_target(
    directory: &Path,
    environment: &Environment,
) -> Result<PathBuf, CommandError> {
    let (component, target) = build(directory, environment)?;
    let path = target.join(format!("{}.wasm", component.name));
    files::write(&path, &component.bytes).map(|()| path)
}

/// Also returns the target directory.
fn build(
    directory: &Path,
    environment: &Environment,
) -> Result<(Component, PathBuf), CommandError> {
    let variables = component_build::Environment::new(environment.variables.iter().cloned());
    let toolchain = Toolchain::find(&variables, Target::Bare)?;
    let directory = context::absolute(directory)?;
    let target = variables.path("CARGO_TARGET_DIR").unwrap_or_else(|| directory.join("target"));
    // Another cargo process locks the target directory. A separate subdirectory avoids waiting for
    // it.
    let target = context::absolute(&target)?.join("runtime");
    Ok((component_build::build_crate(&toolchain, &directory, &target)?, target))
}
