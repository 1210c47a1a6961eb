//! `runtime module new` and `runtime module update-sdk`.

use std::path::{Path, PathBuf};

use host_access::terminal::line;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use serde_json::json;

use crate::cli::args::ModuleNewArgs;
use crate::cli::scaffold;

pub(in crate::cli) fn run(args: &ModuleNewArgs) -> Result<CommandResult, CommandError> {
    if crate::builtins::ALL.named(args.name.as_str()).is_some() {
        return Err(usage(
            format!("`{}` is the name of a built-in module", args.name),
            format!("choose another one, such as `acme_{}`", args.name),
        ));
    }
    let directory = args.directory.clone().unwrap_or_else(|| PathBuf::from(args.name.as_str()));
    let count = scaffold::write(&args.name, args.language, &directory)?;
    let display_path = line(&directory.display().to_string());
    let name = &args.name;
    let (what, source, test) = match args.language {
        scaffold::Language::Rust => ("a crate", "src/lib.rs", "cargo test --lib"),
        scaffold::Language::Python => ("a module", "main.py", "python3 -m unittest"),
    };
    let text = format!(
        "wrote {what} for `{name}` to `{display_path}`, {count} files\n\
         next: edit `{source}` in that directory, and run there\n  {test}\n  runtime module build -o {name}.wasm\n"
    );
    Ok(CommandResult::remark(
        text,
        json!({ "name": args.name, "directory": display_path, "files": count }),
    ))
}

#[allow(clippy::disallowed_methods, reason = "looks at the crate of an author")]
pub(in crate::cli) fn update_sdk(directory: &Path) -> Result<CommandResult, CommandError> {
    let display_path = line(&directory.join(scaffold::SDK_DIRECTORY).display().to_string());
    // The copy itself is missing in a clone that ignores `vendor`.
    let manifest = std::fs::read_to_string(directory.join("Cargo.toml")).unwrap_or_default();
    if !manifest.contains(scaffold::SDK_DIRECTORY) {
        return Err(usage(
            format!("no `Cargo.toml` depends on `{display_path}`"),
            "run this in a crate that `runtime module new` has created",
        ));
    }
    scaffold::update_sdk(directory)?;
    let version = env!("CARGO_PKG_VERSION");
    let text = format!(
        "wrote version {version} of the SDK to `{display_path}`\n\
         next: check that `Cargo.toml` asks for this version of `runtime-sdk`, and build the module again\n"
    );
    Ok(CommandResult::remark(text, json!({ "version": version })))
}
