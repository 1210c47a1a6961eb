//! Checks a file, and converts its errors for the editor.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lsp_server::Notification;
use lsp_types::notification::{Notification as _, PublishDiagnostics};
use lsp_types::{
    Diagnostic as LspDiagnostic, DiagnosticSeverity as LspSeverity, Position,
    PublishDiagnosticsParams, Range,
};
use runtime_controller::{DraftChecker, manifest, manifest_tests};
use runtime_language::diagnostic::{Diagnostic, DiagnosticSeverity, Diagnostics};
use runtime_language::parse;
use runtime_language::source::SourceText;
use runtime_model::expression::SourceSpan;

use super::documents::{Documents, manifest_of, uri_of};

/// Checks a file. Returns the messages for the editor: one for each file with errors, and for each
/// that no longer has any.
pub(super) fn of(
    path: &Path,
    documents: &mut Documents,
    drafts: &mut DraftChecker,
) -> Vec<Notification> {
    let manifest = manifest_of(path);
    let directory =
        if manifest == path { path.parent().unwrap_or(path).to_owned() } else { manifest.clone() };
    let mut by_file: BTreeMap<PathBuf, Vec<LspDiagnostic>> = BTreeMap::new();
    if documents.open().contains_key(path) {
        for error in check(path, &manifest, documents, drafts).list {
            let file = error
                .span
                .as_ref()
                .map_or_else(|| path.to_owned(), |span| directory.join(&*span.file));
            let text = documents.text(&file).unwrap_or_default();
            by_file.entry(file).or_default().push(to_lsp(&error, &text));
        }
    }
    let with_errors: BTreeSet<PathBuf> = by_file.keys().cloned().collect();
    let earlier = documents.reported.insert(manifest, with_errors).unwrap_or_default();
    by_file.entry(path.to_owned()).or_default();
    for file in earlier {
        by_file.entry(file).or_default();
    }
    let message = |(file, diagnostics): (PathBuf, Vec<LspDiagnostic>)| {
        let parameters =
            PublishDiagnosticsParams { uri: uri_of(&file)?, diagnostics, version: None };
        Some(Notification::new(PublishDiagnostics::METHOD.to_owned(), parameters))
    };
    by_file.into_iter().filter_map(message).collect()
}

/// Blocks that only a policy has.
const POLICY_BLOCKS: [&str; 5] = ["secret", "provider", "health", "builtins", "deny"];

/// Returns the errors in a file. The kind of the file follows from its name and content.
fn check(
    path: &Path,
    manifest: &Path,
    documents: &Documents,
    drafts: &mut DraftChecker,
) -> Diagnostics {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let text = documents.text(path).unwrap_or_default();
    if name.ends_with(".test.hcl") {
        return manifest_tests::read(&name, text).err().unwrap_or_default();
    }
    if name == "runtime.hcl" {
        return manifest::read_variables(&name, "hcl", text).err().unwrap_or_default();
    }
    if name == "hosts.hcl" {
        return manifest::read_hosts(&name, text).err().unwrap_or_default();
    }
    let body = match parse::file(&Arc::new(SourceText::new(&name, text))) {
        Ok((body, _)) => body,
        Err(errors) => return errors,
    };
    let is_of_policy = body.blocks().any(|block| {
        POLICY_BLOCKS.contains(&block.ident.as_str())
            || (block.has_ident("module") && !block.body.has_attribute(manifest::SOURCE_ATTRIBUTE))
    });
    let has_variables = body.blocks().next().is_none();
    if !name.ends_with(".hcl") || is_of_policy || has_variables {
        return Diagnostics::default();
    }
    let mut check = |manifest: &Path| {
        let checked = drafts.check(manifest, documents.open());
        checked.unwrap_or_else(|error| Diagnostics {
            list: vec![Diagnostic::general(error.to_string())],
            ..Diagnostics::default()
        })
    };
    let errors = check(manifest);
    // The file may be a part of the manifest in its directory.
    let directory = if errors.has_errors() && manifest == path { path.parent() } else { None };
    match directory.map(check) {
        Some(of_directory) if of_directory.list.len() < errors.list.len() => of_directory,
        _ => errors,
    }
}

fn to_lsp(error: &Diagnostic, text: &str) -> LspDiagnostic {
    let severity = match error.severity {
        DiagnosticSeverity::Error => LspSeverity::ERROR,
        DiagnosticSeverity::Warning => LspSeverity::WARNING,
    };
    let label =
        Some(&error.label).filter(|label| !label.is_empty()).map(|label| format!(": {label}"));
    let more = error.hint.iter().chain(&error.notes).map(|line| format!("\n{line}"));
    let message = error.summary.clone() + &label.unwrap_or_default() + &more.collect::<String>();
    let range = error.span.as_ref().map(|span| range(span, text)).unwrap_or_default();
    LspDiagnostic {
        range,
        severity: Some(severity),
        source: Some("runtime".to_owned()),
        message,
        ..LspDiagnostic::default()
    }
}

/// Returns the range of a span, whose columns are characters.
fn range(span: &SourceSpan, text: &str) -> Range {
    let line = text.lines().nth(span.line.saturating_sub(1) as usize).unwrap_or_default();
    let units = |characters: u32| {
        line.chars().take(characters as usize).map(char::len_utf16).sum::<usize>()
    };
    let at = |characters| Position {
        line: span.line.saturating_sub(1),
        character: u32::try_from(units(characters)).unwrap_or_default(),
    };
    let start = span.column.saturating_sub(1);
    Range { start: at(start), end: at(start.saturating_add(span.length)) }
}
