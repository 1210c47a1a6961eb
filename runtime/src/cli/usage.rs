//! Writes what clap returns instead of arguments: the help, the version, or a usage error.

use clap::error::{ContextKind, ErrorKind};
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

/// Replaces the tips for an unknown option or command that other tools have.
fn with_ansible_tip(error: &clap::Error, text: String) -> String {
    let word = match error.kind() {
        ErrorKind::UnknownArgument => error.get(ContextKind::InvalidArg),
        ErrorKind::InvalidSubcommand => error.get(ContextKind::InvalidSubcommand),
        _ => None,
    };
    let Some(tip) =
        word.and_then(|word| runtime_controller::advice_for_argument(&word.to_string()))
    else {
        return text;
    };
    let paragraphs =
        text.split_inclusive("\n\n").filter(|paragraph| !paragraph.starts_with("  tip:"));
    paragraphs.into_iter().collect::<String>().replacen("\n\n", &format!("\n\n  tip: {tip}\n\n"), 1)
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
