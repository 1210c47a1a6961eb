//! `runtime help`: the pages for users, as text for a terminal.

use clap::builder::styling::Style;
use include_dir::{Dir, include_dir};
use runtime_command::error::{CommandError, usage};
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::wrap::fill;
use runtime_language::suggest;
use serde_json::json;

use crate::cli::args::{CommandLine, HelpArgs};

/// Longer lines are hard to read, also on a wide terminal.
const MAX_WIDTH: usize = 100;

static TYPES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../docs/reference/types");
static ROLES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../docs/reference/roles");

macro_rules! pages {
    ($($directory:literal: $($name:literal)*);*) => {
        &[$($(($name, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../", $directory, "/", $name, ".md")))),*),*]
    };
}

const GUIDES: &[(&str, &str)] = pages!(
    "docs/start": "install" "tutorial" "guide" "from-ansible" "glossary";
    "docs/jobs": "web-application" "rebuild" "people" "updates" "rolling-deploy" "secrets" "plans" "ci" "images" "guards" "bad-change"
        "rehearsal" "troubleshooting" "agent" "fleet" "editors";
    "docs/reference": "undo";
    "docs": "upgrades";
    "docs/security": "security";
    "docs/authors": "declared-types" "full-lifecycle" "module-authoring" "module-try" "publishing" "simple-types");
const REFERENCE: &[(&str, &str)] = pages!("docs/reference":
    "language" "hosts" "settings" "systems" "ansible" "facts" "jinja" "tests" "policy" "exit-codes");

/// Pages by their name.
type Pages = Vec<(&'static str, &'static str)>;

/// Returns each group of pages, with its heading and the word that selects it.
fn groups() -> [(&'static str, &'static str, Pages); 4] {
    let of_directory = |directory: &'static Dir<'_>| {
        let page = |file: &'static include_dir::File<'_>| {
            Some((file.path().file_stem()?.to_str()?, file.contents_utf8()?))
        };
        directory.files().filter_map(page).filter(|(name, _)| *name != "README").collect::<Vec<_>>()
    };
    [
        ("Guides", "guide", GUIDES.to_vec()),
        ("Roles", "role", of_directory(&ROLES)),
        ("Resource types", "type", of_directory(&TYPES)),
        ("Reference", "reference", REFERENCE.to_vec()),
    ]
}

pub(super) fn run(args: &HelpArgs, output: &CommandOutput) -> Result<CommandResult, CommandError> {
    let width = output.options().stdout_width.unwrap_or(80).min(MAX_WIDTH);
    let strong = output.palette().strong;
    let text = match args.topic.split_last() {
        None => index(width, strong),
        Some((name, group)) => match page(name, group.first(), width, strong) {
            Some(text) => text,
            None => command_help(&args.topic).ok_or_else(|| unknown_page(name))?,
        },
    };
    Ok(CommandResult::data(text.clone(), json!({ "text": text })))
}

fn index(width: usize, strong: Style) -> String {
    let mut text =
        "`runtime help NAME` shows a page. `runtime --help` lists the commands.\n".to_owned();
    for (heading, _, pages) in groups() {
        let names = pages.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
        text += &format!(
            "\n{strong}{heading}:{strong:#}\n{}\n",
            fill(&format!("  {names}"), width, "  ")
        );
    }
    text
}

fn page(name: &str, group: Option<&String>, width: usize, strong: Style) -> Option<String> {
    let mut found = groups().into_iter().filter_map(|(_, word, pages)| {
        let (_, markdown) = pages.into_iter().find(|(other, _)| *other == name)?;
        group.is_none_or(|group| group == word).then_some((word, markdown))
    });
    let mut text = render(found.next()?.1, width, strong);
    for (word, _) in found {
        text += &format!("\nSee also `runtime help {word} {name}`.\n");
    }
    if CommandLine::described().find_subcommand(name).is_some() {
        text += &format!("\n`runtime {name} --help` lists the options.\n");
    }
    Some(text)
}

fn command_help(words: &[String]) -> Option<String> {
    let mut program = CommandLine::described();
    program.build();
    let command =
        words.iter().try_fold(&mut program, |parent, word| parent.find_subcommand_mut(word))?;
    Some(command.render_long_help().to_string())
}

fn unknown_page(name: &str) -> CommandError {
    let names = groups().into_iter().flat_map(|(_, _, pages)| pages).map(|(name, _)| name);
    let hint = runtime_controller::advice_for_type(name)
        .or_else(|| suggest::did_you_mean(name, names))
        .unwrap_or_else(|| "`runtime help` lists the pages".to_owned());
    usage(format!("there is no page `{name}`"), hint)
}

/// Turns the Markdown of our pages into text. Each row of a table becomes a paragraph below its first cell.
fn render(markdown: &str, width: usize, strong: Style) -> String {
    let mut blocks = Vec::<String>::new();
    let mut is_in_code = false;
    let mut continues = false;
    let mut lines = markdown.lines().filter(|line| !line.starts_with("<!--")).peekable();
    while let Some(line) = lines.next() {
        let is_prose = !is_in_code
            && !line.is_empty()
            && !line.starts_with(['#', '|'])
            && !line.starts_with("```");
        if line.starts_with("```") {
            is_in_code = !is_in_code;
        } else if is_in_code {
            blocks.push(format!("        {line}"));
        } else if line.starts_with('#') {
            blocks.push(format!("{strong}{}{strong:#}", line.trim_start_matches(['#', ' '])));
        } else if line.starts_with('|') {
            if lines.next_if(|next| next.starts_with("|--")).is_none() {
                let row = line.replace("\\|", "\0");
                let mut cells = row
                    .split('|')
                    .map(str::trim)
                    .filter(|cell| !cell.is_empty())
                    .map(|cell| cell.replace('\0', "|"));
                blocks.extend(cells.next().map(|cell| format!("  {strong}{cell}{strong:#}")));
                blocks.extend(cells.map(|cell| format!("      {cell}")));
            }
        } else if let Some(last) = blocks.last_mut()
            && continues
            && is_prose
            && !line.trim_start().starts_with("- ")
            && line.split_once(". ").is_none_or(|(number, _)| number.parse::<u8>().is_err())
        {
            *last += &format!(" {}", line.trim_start());
        } else {
            blocks.push(line.to_owned());
        }
        continues = is_prose;
    }
    let fill_block = |block: &String| {
        let content = block.trim_start();
        match block.len() - content.len() {
            8.. => format!("{}\n", &block[4..]),
            indent => {
                let hanging = " ".repeat(indent + if content.starts_with("- ") { 2 } else { 0 });
                fill(&without_links(block).replace("**", ""), width, &hanging) + "\n"
            }
        }
    };
    blocks.iter().map(fill_block).collect()
}

/// Replaces `[text](target)` with its text, and the name of its page if the text lacks that name.
fn without_links(line: &str) -> String {
    let link = line.find("](").and_then(|middle| {
        let start = line[..middle].rfind('[')?;
        let end = middle + line[middle..].find(')')?;
        Some((&line[..start], &line[start + 1..middle], &line[middle + 2..end], &line[end + 1..]))
    });
    let Some((before, text, target, after)) = link else { return line.to_owned() };
    let file = target.rsplit('/').next().unwrap_or_default();
    let is_page = |name: &&str| GUIDES.iter().chain(REFERENCE).any(|(page, _)| page == name);
    let note = match file.split_once(".md").map(|(name, _)| name).filter(is_page) {
        Some(name) => format!(" (`runtime help {name}`)"),
        None if target.starts_with("http") => format!(" ({target})"),
        None => String::new(),
    };
    format!("{}{text}{note}{}", before.trim_end_matches('!'), without_links(after))
}
