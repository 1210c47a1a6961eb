//! `runtime module build`.

use std::path::{Path, PathBuf};

use component_build::{Target, Toolchain};
use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::files;
use runtime_command::output::CommandResult;
use runtime_model::digest::ComponentDigest;
use runtime_report::size;
use serde_json::json;

use crate::cli::args::ModuleBuildArgs;
use crate::cli::context;
use crate::cli::scaffold::PYTHON_ENTRY;

struct Component {
    /// Name of the package, or of the directory.
    name: String,
    bytes: Vec<u8>,
}

pub(in crate::cli) fn run(
    args: &ModuleBuildArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let (component, _) = build(&args.directory, environment)?;
    let output =
        args.output.clone().unwrap_or_else(|| PathBuf::from(format!("{}.wasm", component.name)));
    files::write(&output, &component.bytes)?;
    let digest = ComponentDigest::of(&component.bytes);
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
#[expect(clippy::disallowed_methods, reason = "looks at the directory of an author")]
fn build(
    directory: &Path,
    environment: &Environment,
) -> Result<(Component, PathBuf), CommandError> {
    let variables = component_build::Environment::new(environment.variables.iter().cloned());
    let directory = context::absolute(directory)?;
    let target = variables.path("CARGO_TARGET_DIR").unwrap_or_else(|| directory.join("target"));
    // Another cargo process locks the target directory. A separate subdirectory avoids waiting for
    // it.
    let target = context::absolute(&target)?.join("runtime");
    if directory.join(PYTHON_ENTRY).exists() {
        return Ok((build_python(&directory, &target)?, target));
    }

    let toolchain = Toolchain::find(&variables, Target::Bare)?;
    let built = component_build::build_crate(&toolchain, &directory, &target)?;
    Ok((Component { name: built.name, bytes: built.bytes }, target))
}

#[expect(clippy::disallowed_methods, reason = "runs a compiler on the computer of an author")]
fn build_python(directory: &Path, target: &Path) -> Result<Component, CommandError> {
    std::fs::create_dir_all(target)
        .map_err(|source| CommandError::Write { path: target.to_owned(), source })?;
    let output = target.join("python.wasm");
    let entry = PYTHON_ENTRY.trim_end_matches(".py");

    let status = std::process::Command::new("componentize-py")
        .args([
            "--quiet",
            "--wit-path=simple.wit",
            "--world=simple-with-rules",
            "componentize",
            entry,
            "-o",
        ])
        .arg(&output)
        .current_dir(directory)
        .env("RUST_BACKTRACE", "0")
        .stdout(std::io::stderr())
        .status()
        .map_err(|error| {
            let hint =
                "install it with `pip install componentize-py==0.26.0`, so that `PATH` has it";
            usage(format!("cannot run `componentize-py`: {}", error.kind()), hint)
        })?;
    if !status.success() {
        let reason = "`componentize-py` has failed, and says why above".to_owned();
        return Err(CommandError::InvalidFile { path: directory.join("main.py"), reason });
    }

    let name =
        directory.canonicalize().ok().and_then(|it| Some(it.file_name()?.to_str()?.to_owned()));
    Ok(Component {
        name: name.unwrap_or_else(|| entry.to_owned()),
        bytes: files::read_component(&output)?,
    })
}
