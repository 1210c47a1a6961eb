//! `runtime fmt`.
#![allow(clippy::disallowed_methods, reason = "formats files where the user works")]

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host_access::terminal::line;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::files;
use runtime_command::output::CommandResult;
use runtime_controller::ControllerError;
use runtime_language::diagnostic::Diagnostics;
use runtime_language::format::format;
use runtime_language::parse;
use runtime_language::source::{SourceText, SourceTexts};
use serde_json::json;
use similar::TextDiff;

use crate::cli::args::FormatArgs;

/// Path that stands for standard input.
const STANDARD_INPUT: &str = "-";

/// Maximum depth of directories.
const MAX_DIRECTORY_DEPTH: usize = 32;

pub(super) fn run(args: &FormatArgs) -> Result<CommandResult, CommandError> {
    if args.paths.len() > 1 && args.paths.iter().any(|path| is_standard_input(path)) {
        return Err(usage(
            "`-` cannot be combined with files",
            "format the standard input alone: `runtime fmt -`",
        ));
    }
    let mut paths = Vec::new();
    for path in &args.paths {
        runtime_controller::Project::around(Path::new(".")).check_named(path)?;
        collect_manifests(path, 0, &mut paths)?;
    }
    let mut changed = Vec::new();
    let mut errors = Vec::new();
    let mut sources = SourceTexts::default();
    for path in paths {
        let text = read(&path)?;
        let source = Arc::new(SourceText::new(&path.display().to_string(), text.clone()));
        match parse::file(&source) {
            Ok(_) => changed.push((path, format(&text), text)),
            Err(invalid) => {
                errors.extend(invalid.list);
                sources = sources.joined(&invalid.sources);
            }
        }
    }
    if !errors.is_empty() {
        return Err(ControllerError::Manifest(Diagnostics { list: errors, sources }).into());
    }
    if let [(path, formatted, before)] = changed.as_slice()
        && is_standard_input(path)
        && !args.check
    {
        return Ok(CommandResult::data(
            formatted.clone(),
            json!({ "changed": formatted != before }),
        ));
    }
    changed.retain(|(_, formatted, before)| formatted != before);
    let names: Vec<String> = changed.iter().map(|(path, ..)| path.display().to_string()).collect();
    if !args.check {
        changed.iter().try_for_each(|(path, formatted, _)| files::replace(path, formatted))?;
        let text = names.iter().map(|name| format!("{}\n", line(name))).collect();
        return Ok(CommandResult::data(text, json!({ "files": names })));
    }
    let diff = |(path, formatted, before): &(PathBuf, String, String)| {
        let name = line(&path.display().to_string());
        TextDiff::from_lines(before, formatted).unified_diff().header(&name, &name).to_string()
    };
    let exit = if changed.is_empty() { Exit::Done } else { Exit::Failed };
    Ok(CommandResult {
        exit,
        ..CommandResult::data(changed.iter().map(diff).collect(), json!({ "files": names }))
    })
}

fn is_standard_input(path: &Path) -> bool {
    path.as_os_str() == STANDARD_INPUT
}

fn read(path: &Path) -> Result<String, CommandError> {
    if !is_standard_input(path) {
        return files::read_manifest(path);
    }
    let mut text = String::new();
    let read = std::io::stdin().read_to_string(&mut text);
    read.map_err(|source| CommandError::Read { path: path.to_owned(), source })?;
    Ok(text)
}

/// Adds a file, or the manifests in a directory and its subdirectories. Leaves out hidden ones and
/// links.
fn collect_manifests(
    path: &Path,
    depth: usize,
    into: &mut Vec<PathBuf>,
) -> Result<(), CommandError> {
    if !path.is_dir() {
        into.push(path.to_owned());
        return Ok(());
    }
    for name in files::names(path)?.iter().filter(|name| !name.starts_with('.')) {
        let inner = files::within(path, name);
        let is_directory = inner.is_dir() && depth < MAX_DIRECTORY_DEPTH;
        if !inner.is_symlink() && (is_directory || inner.is_file() && name.ends_with(".hcl")) {
            collect_manifests(&inner, depth + 1, into)?;
        }
    }
    Ok(())
}
