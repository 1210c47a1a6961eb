//! `runtime completions`.

use clap_complete::generate;
use runtime_command::output::CommandResult;
use serde_json::json;

use crate::cli::args::{CommandLine, CompletionsArgs};

pub(super) fn run(args: &CompletionsArgs) -> CommandResult {
    let mut script = Vec::new();
    generate(args.shell, &mut CommandLine::described(), "runtime", &mut script);
    let text = String::from_utf8_lossy(&script).into_owned();
    CommandResult::data(text.clone(), json!({ "script": text }))
}

#[cfg(test)]
mod tests {
    use clap_complete::Shell;

    use super::*;

    #[test]
    fn every_shell_has_completions() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish, Shell::PowerShell, Shell::Elvish] {
            let text = run(&CompletionsArgs { shell }).text;
            assert!(text.contains("detailed-exitcode") && text.contains("recover"), "{shell}");
        }
    }
}
