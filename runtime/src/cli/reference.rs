//! Renders the command line reference as Markdown. A test compares it with the pages in
//! docs/reference.

use std::fmt::Write as _;

use super::args::CommandLine;
use super::exit::Exit;

/// Width of the help texts, in characters.
const WIDTH: usize = 100;

/// Returns all commands that are not hidden, each with its full name as words. The program itself
/// is the first.
pub(super) fn pages(program: clap::Command) -> Vec<(Vec<String>, clap::Command)> {
    let mut built = program;
    built.build();
    let mut found = Vec::new();
    collect(vec![built.get_name().to_owned()], &built, &mut found);
    found
}

fn collect(words: Vec<String>, command: &clap::Command, found: &mut Vec<(Vec<String>, clap::Command)>) {
    found.push((words.clone(), command.clone()));
    for child in command.get_subcommands().filter(|child| !child.is_hide_set() && child.get_name() != "help") {
        let words = words.iter().cloned().chain([child.get_name().to_owned()]).collect();
        collect(words, child, found);
    }
}

/// Renders docs/reference/cli.md: the long help of every command.
pub fn commands() -> String {
    let mut text = "# Commands\n\nGenerated from `runtime COMMAND --help`.\n".to_owned();
    for (words, command) in pages(CommandLine::described()) {
        let help = command.term_width(WIDTH).render_long_help().to_string();
        let help: Vec<&str> = help.lines().map(str::trim_end).collect();
        let _ = write!(text, "\n## `{}`\n\n```text\n{}\n```\n", words.join(" "), help.join("\n").trim_end());
    }
    text
}

/// Renders docs/reference/exit-codes.md: the table of exit codes.
pub fn exit_codes() -> String {
    let mut text =
        "# Exit codes\n\nGenerated from the program. If several rows apply, the first one determines the exit code.\n\n\
                    | code | word in records | meaning |\n|---|---|---|\n"
            .to_owned();
    for exit in Exit::ALL {
        let _ = writeln!(text, "| {} | `{}` | {} |", exit.code(), exit.as_str(), exit.meaning());
    }
    text += "\nA resource that its `control` block skips counts as converged. The summary shows how many were skipped.\n";
    text
}
