//! `runtime module new`.

use std::path::PathBuf;

use host_access::terminal::line;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use serde_json::json;

use crate::cli::args::ModuleNewArgs;
use crate::cli::scaffold;

pub(in crate::cli) fn run(args: &ModuleNewArgs) -> Result<CommandResult, CommandError> {
    if crate::builtins::ALL.named(args.name.as_str()).is_some() {
        return Err(CommandError::Usage {
            message: format!("`{}` is the name of a built-in module", args.name),
            hint: format!("choose another one, such as `acme_{}`", args.name),
        });
    }
    let directory = args.directory.clone().unwrap_or_else(|| PathBuf::from(args.name.as_str()));
    let count = scaffold::write(&args.name, &directory)?;
    let display_path = line(&directory.display().to_string());
    let name = &args.name;
    let text = format!(
        "wrote a crate for `{name}` to `{display_path}`, {count} files\n\
         next: edit `src/lib.rs`, then run\n  cargo test --lib --manifest-path {display_path}/Cargo.toml\n  runtime module build {display_path} -o {name}.wasm\n"
    );
    Ok(CommandResult::remark(
        text,
        json!({ "name": args.name, "directory": display_path, "files": count }),
    ))
}
