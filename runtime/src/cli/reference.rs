//! Renders the command line reference as Markdown. A test compares it with the pages in
//! docs/reference.

use std::fmt::Write as _;

use runtime_command::exit::Exit;

use super::args::CommandLine;

/// Width of the help texts, in characters.
const HELP_WIDTH_CHARS: usize = 100;

/// Indentation of the description of an option in the long help.
const DESCRIPTION_INDENT: &str = "          ";

/// An option is described only once if at least this many commands have it, with the same text.
const MIN_COMMANDS_OF_COMMON_OPTION: usize = 4;

const GLOBAL_OPTIONS: &str = "Global options";

const INTRODUCTION: &str = "\
# Commands

Generated from `runtime COMMAND --help`. All commands have the [global options](#global-options) and the same
[exit codes](exit-codes.md).
";

/// Long help of a command.
struct CommandHelp {
    /// Full name, such as `runtime module check`.
    name: String,
    sections: Vec<HelpSection>,
}

/// A line without indentation, such as `Options:`, and the indented entries below it.
struct HelpSection {
    heading: String,
    entries: Vec<String>,
}

impl HelpSection {
    fn title(&self) -> &str {
        self.heading.trim_end().trim_end_matches(':')
    }
}

/// Renders docs/reference/cli.md: the long help of every command, with common options at the end.
pub fn commands() -> String {
    let mut program = <CommandLine as clap::CommandFactory>::command();
    program.build();
    let helps = collect_helps(program.get_name(), &program);
    let mut text = INTRODUCTION.to_owned();
    let mut common_options = OptionGroups::default();
    for help in &helps {
        let mut own_help = String::new();
        let mut references = OptionGroups::default();
        for section in &help.sections {
            let mut own_entries = String::new();
            for entry in &section.entries {
                let count =
                    helps.iter().filter(|other| other.has_entry(section.title(), entry)).count();
                match long_option(entry) {
                    Some(_) if count == helps.len() => common_options.add(GLOBAL_OPTIONS, entry),
                    Some(option) if count >= MIN_COMMANDS_OF_COMMON_OPTION => {
                        common_options.add(section.title(), entry);
                        references.add(section.title(), &format!("`{option}`"));
                    }
                    _ => own_entries.push_str(entry),
                }
            }
            if section.entries.is_empty() || !own_entries.is_empty() {
                own_help.push_str(&section.heading);
                own_help.push_str(&own_entries);
            }
        }
        let _ = write!(text, "\n## `{}`\n\n```text\n{}\n```\n", help.name, own_help.trim_end());
        if !references.0.is_empty() {
            text.push_str("\nCommon options:\n\n");
        }
        for (title, options) in &references.0 {
            let _ = writeln!(
                text,
                "- [{title}](#{}): {}",
                title.to_lowercase().replace(' ', "-"),
                options.join(", ")
            );
        }
    }
    text.push_str("\n## Common options\n");
    for (title, entries) in &common_options.0 {
        let _ = write!(text, "\n### {title}\n\n```text\n{}\n```\n", entries.join("\n\n"));
    }
    text
}

/// Options by the title of their section, in the order of their first occurrence.
#[derive(Default)]
struct OptionGroups(Vec<(String, Vec<String>)>);

impl OptionGroups {
    fn add(&mut self, title: &str, option: &str) {
        let option = option.trim_end().to_owned();
        match self.0.iter().position(|(existing, _)| existing == title) {
            Some(index) if self.0[index].1.contains(&option) => {}
            Some(index) => self.0[index].1.push(option),
            None => self.0.push((title.to_owned(), vec![option])),
        }
    }
}

impl CommandHelp {
    fn new(name: &str, command: &clap::Command) -> Self {
        let help = command.clone().term_width(HELP_WIDTH_CHARS).render_long_help().to_string();
        let mut sections: Vec<HelpSection> = Vec::new();
        for line in help.lines().map(|line| format!("{}\n", line.trim_end())) {
            let continues = line == "\n" || line.starts_with(DESCRIPTION_INDENT);
            if !continues && !line.starts_with(' ') {
                sections.push(HelpSection { heading: line, entries: Vec::new() });
            } else if let Some(section) = sections.last_mut() {
                if continues {
                    section.entries.last_mut().unwrap_or(&mut section.heading).push_str(&line);
                } else {
                    section.entries.push(line);
                }
            }
        }
        Self { name: name.to_owned(), sections }
    }

    fn has_entry(&self, title: &str, entry: &str) -> bool {
        let sections = self.sections.iter().filter(|section| section.title() == title);
        sections.flat_map(|section| &section.entries).any(|own| own.trim_end() == entry.trim_end())
    }
}

/// Returns the help of `command`, and of all commands below it that are not hidden.
fn collect_helps(name: &str, command: &clap::Command) -> Vec<CommandHelp> {
    let mut helps = vec![CommandHelp::new(name, command)];
    for child in command.get_subcommands().filter(|child| !child.is_hide_set()) {
        helps.extend(collect_helps(&format!("{name} {}", child.get_name()), child));
    }
    helps
}

/// Returns `--yes` for the entry of `-y, --yes`, and `None` for an entry that is no option.
fn long_option(entry: &str) -> Option<&str> {
    entry
        .split_whitespace()
        .take_while(|word| word.starts_with('-'))
        .find(|word| word.starts_with("--"))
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
