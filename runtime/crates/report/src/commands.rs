//! Formats the commands of a resource. A command is never shortened, because its last line may be the harmful one.

use host_access::terminal::{block, line, paragraph};
use runtime_model::report::{Outcome, ResourceReport};
use runtime_model::review::{CommandPurpose, ReportedCommand};

use super::palette::paint;
use super::text::ReportStyle;

const INDENT: &str = "        ";

/// Returns true if a reviewer must see the command. Each apply repeats the old guards and checks, so they are no news.
pub(super) fn is_news(command: &ReportedCommand, resource: &ResourceReport) -> bool {
    match command.purpose {
        CommandPurpose::Change => true,
        CommandPurpose::Guard => command.is_new || resource.outcome != Outcome::Unchanged,
        CommandPurpose::HealthCheck | CommandPurpose::Later => {
            command.is_new && resource.role_arguments.is_none()
        }
        CommandPurpose::Undo => command.is_new,
        // The summary has them once for each type.
        CommandPurpose::Query | CommandPurpose::Requested => false,
    }
}

pub(super) fn lines(resource: &ResourceReport, view: &ReportStyle) -> Vec<String> {
    let mut commands: Vec<_> = resource.commands.iter().collect();
    commands.retain(|command| view.details || is_news(command, resource));
    commands.sort_by_key(|command| command.purpose != CommandPurpose::Change);

    let mut lines = Vec::new();
    for command in commands {
        let label = format!("{} {}:", purpose(command), place(command));
        let label = format!("      {}", paint(view.palette.strong, &label));
        lines.extend(paragraph(&label, &text(command), INDENT));

        if let Some(input) = &command.input {
            lines.push(format!("      {}", paint(view.palette.strong, "with the input:")));
            lines.extend(block(input).iter().map(|text| format!("{INDENT}{text}")));
        }
    }
    lines
}

pub(super) fn purpose(command: &ReportedCommand) -> &'static str {
    match command.purpose {
        CommandPurpose::Change => "command",
        CommandPurpose::Later => "later command",
        CommandPurpose::Guard => "guard",
        CommandPurpose::HealthCheck => "health check",
        CommandPurpose::Undo => "undo",
        CommandPurpose::Query => "query",
        CommandPurpose::Requested => "may run",
    }
}

/// Returns the user and the directory: `as root in /srv`.
pub(super) fn place(command: &ReportedCommand) -> String {
    let user = if command.user == "*" { "any user" } else { &command.user };
    let directory = command.directory.as_ref().map(|directory| format!(" in {directory}"));
    line(&format!("as {user}{}", directory.unwrap_or_default()))
}

/// Returns the variables and the line of a command, as a shell would read them. The text is not escaped.
pub(super) fn text(command: &ReportedCommand) -> String {
    let is_pattern = command.purpose == CommandPurpose::Requested;
    let word = |word: &Option<String>| match word {
        Some(text) if is_pattern && text.chars().all(|c| c == '*') && !text.is_empty() => {
            text.clone()
        }
        Some(text) => quoted(text),
        None => "(sensitive)".to_owned(),
    };

    let variables =
        command.environment.iter().map(|(name, value)| format!("{name}={}", word(value)));
    variables.chain(command.line.iter().map(word)).collect::<Vec<_>>().join(" ")
}

fn quoted(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-=:,@%+".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        word.to_owned()
    } else if word.contains('\'') && !word.contains(['"', '$', '`', '\\', '!']) {
        format!("\"{word}\"")
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_keep_their_boundaries() {
        for (word, expected) in [
            ("/srv/x", "/srv/x"),
            ("", "''"),
            ("/srv /x", "'/srv /x'"),
            ("it's", "\"it's\""),
            ("'$a", r"''\''$a'"),
        ] {
            assert_eq!(quoted(word), expected);
        }
    }
}
