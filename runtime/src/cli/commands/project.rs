//! `runtime init` and `runtime role`.

use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};

use host_access::terminal::line;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use runtime_controller::manifest::BuiltinRole;
use serde_json::json;

use crate::cli::args::{InitArgs, RoleCopyArgs};
use crate::cli::scaffold;

const IGNORE_FILE: &str = ".gitignore";
const IGNORED: &str = include_str!("../scaffold/project/gitignore.in");

const PROJECT: [(&str, &str); 6] = [
    ("site.hcl", include_str!("../scaffold/project/site.hcl")),
    ("hosts.hcl", include_str!("../scaffold/project/hosts.hcl")),
    ("runtime.hcl", include_str!("../scaffold/project/runtime.hcl")),
    ("roles/motd/main.hcl", include_str!("../scaffold/project/roles/motd/main.hcl")),
    ("roles/motd/main.test.hcl", include_str!("../scaffold/project/roles/motd/main.test.hcl")),
    (IGNORE_FILE, IGNORED),
];

pub(super) fn init(args: &InitArgs) -> Result<CommandResult, CommandError> {
    // A new repository often has this file already.
    let keeps_ignore_file = exists(&args.directory.join(IGNORE_FILE));
    let files = PROJECT.iter().filter(|(name, _)| !(keeps_ignore_file && *name == IGNORE_FILE));
    let mut files: Vec<_> = files.copied().collect();
    let manifest =
        files[0].1.replace("\"site\"", &format!("\"{}\"", project_name(&args.directory)));
    files[0].1 = &manifest;
    let paths = write_new(&args.directory, &files)?;
    let mut text: String = paths.iter().map(|path| format!("wrote {path}\n")).collect();
    if keeps_ignore_file {
        let patterns: Vec<_> = IGNORED.lines().filter(|line| !line.starts_with('#')).collect();
        text += &format!("kept .gitignore; add these patterns to it: {}\n", patterns.join(" "));
    }
    text += "next: put the address of your server into hosts.hcl, and run `runtime plan --on all` in that directory\n";
    Ok(CommandResult::remark(text, json!({ "files": paths })))
}

/// Returns a name that no other project has. Many directories are called `deploy`, so the name ends with random digits.
#[allow(clippy::disallowed_methods, reason = "names the user's project, never a node")]
pub(super) fn project_name(directory: &Path) -> String {
    let directory = std::path::absolute(directory).unwrap_or_default();
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    let words = name
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| (1..=30).contains(&word.len()));
    let digits = format!("{:06x}", RandomState::new().hash_one(()) >> 40);
    words.take(3).chain([digits.as_str()]).collect::<Vec<_>>().join("-")
}

pub(super) fn list_roles() -> CommandResult {
    let summary = |role: BuiltinRole| role.documentation().next().unwrap_or_default();
    let lines = BuiltinRole::ALL.map(|role| format!("{:15}{}\n", role.name, summary(role)));
    let roles = BuiltinRole::ALL.map(|role| json!({ "name": role.name, "summary": summary(role) }));
    CommandResult::data(lines.concat(), json!({ "roles": roles }))
}

pub(super) fn copy_role(args: &RoleCopyArgs) -> Result<CommandResult, CommandError> {
    let BuiltinRole { name, text } = args.role;
    let directory =
        args.directory.clone().unwrap_or_else(|| PathBuf::from(format!("roles/{name}")));
    let paths = write_new(&directory, &[("main.hcl", text)])?;
    let source = line(&directory.display().to_string());
    let prefix = if source.starts_with(['.', '/']) { "" } else { "./" };
    let text = format!(
        "wrote {}\nnext: add `source = \"{prefix}{source}\"` to the block `role \"{name}\"`\n",
        paths.concat()
    );
    Ok(CommandResult::remark(text, json!({ "files": paths })))
}

/// Writes the files, or none if one of them exists. Returns their paths.
fn write_new(directory: &Path, files: &[(&str, &str)]) -> Result<Vec<String>, CommandError> {
    let shown = |name: &str| {
        let path = directory.join(name);
        line(&path.strip_prefix(".").unwrap_or(&path).display().to_string())
    };
    if let Some((name, _)) = files.iter().find(|(name, _)| exists(&directory.join(name))) {
        return Err(usage(
            format!("`{}` already exists, so nothing was written", shown(name)),
            "name another directory as the last argument",
        ));
    }
    for (name, text) in files {
        scaffold::write_file(&directory.join(name), text)?;
    }
    Ok(files.iter().map(|(name, _)| shown(name)).collect())
}

#[allow(clippy::disallowed_methods, reason = "looks into the user's project, never at a node")]
fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}
