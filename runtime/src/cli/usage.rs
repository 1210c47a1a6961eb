//! Writes what clap returns instead of arguments: the help, the version, or a usage error.

use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult, OutputOptions};
use serde_json::json;

/// Help and version are data, and anything else is a usage error.
pub(super) fn write(message: &clap::Error, options: OutputOptions) -> Exit {
    let output = CommandOutput::of_process(options);
    let styled = message.render();
    let text = |colour: bool| if colour { styled.ansi().to_string() } else { styled.to_string() };
    if !message.use_stderr() {
        let answer = CommandResult {
            exit: Exit::Done,
            text: text(options.stdout_colour),
            remark: String::new(),
            data: json!({ "text": styled.to_string() }),
        };
        return output.finish("help", Ok(answer));
    }
    // The message contains the user's arguments. The version without colours is used, because their escape sequences
    // would become visible.
    output.usage_error(
        &first_paragraph(&styled.to_string()),
        &with_ansible_tip(message, styled.to_string()),
    );
    Exit::Usage
}

/// Replaces the tips for an unknown option that Ansible has.
fn with_ansible_tip(error: &clap::Error, text: String) -> String {
    let option = error.get(clap::error::ContextKind::InvalidArg).map(ToString::to_string);
    let tip =
        match option.as_deref().filter(|_| error.kind() == clap::error::ErrorKind::UnknownArgument)
        {
            Some("--limit" | "-l") => "`--on` selects hosts: `--on web1`, or `--on 'web,!web3'`",
            Some("--check" | "-C" | "--diff" | "-D") => {
                "`runtime plan` changes nothing, and shows all differences"
            }
            Some("--extra-vars" | "-e") => "write `--var NAME=VALUE`, or `--var-file FILE`",
            Some("--inventory" | "-i") => "write `--hosts FILE`",
            _ => return text,
        };
    let paragraphs = text.split_inclusive("\n\n").filter(|it| !it.starts_with("  tip:"));
    String::from_iter(paragraphs).replacen("\n\n", &format!("\n\n  tip: {tip}\n\n"), 1)
}

/// Returns the error on one line, without the usage text that follows it.
fn first_paragraph(text: &str) -> String {
    let lines = text
        .trim_start_matches("error: ")
        .lines()
        .map(str::trim)
        .take_while(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ")
}
