//! `runtime man`.

use host_access::terminal::line;
use runtime_command::error::CommandError;
use runtime_command::files;
use runtime_command::output::CommandResult;
use serde_json::json;

use crate::cli::args::{CommandLine, ManArgs};

pub(super) fn run(args: &ManArgs) -> Result<CommandResult, CommandError> {
    files::make_directory(&args.directory)?;
    clap_mangen::generate_to(CommandLine::described(), &args.directory)
        .map_err(|source| CommandError::Write { path: args.directory.clone(), source })?;
    let directory = line(&args.directory.display().to_string());
    Ok(CommandResult::remark(
        format!("wrote the man pages to `{directory}`\n"),
        json!({ "directory": directory }),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn man_pages_omit_hidden_commands() {
        let directory = tempfile::tempdir().unwrap();
        let pages = directory.path().join("man1");
        let answer = run(&ManArgs { directory: pages.clone() }).unwrap();
        assert_eq!(answer.data["directory"], pages.to_str().unwrap());
        for page in ["runtime.1", "runtime-apply.1", "runtime-module-new.1"] {
            let text = std::fs::read_to_string(pages.join(page)).unwrap();
            assert!(text.contains(".TH"), "{page}");
        }
        assert!(!pages.join("runtime-man.1").exists());
    }
}
