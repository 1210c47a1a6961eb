//! Formats the errors of commands as text, and as fields of JSON records.

use std::error::Error;

use host_access::terminal::{block, paragraph};
use runtime_controller::ControllerError;
use runtime_language::diagnostic::{Diagnostic, DiagnosticSeverity, Diagnostics, PolicyProblem};
#[cfg(target_os = "linux")]
use runtime_node::NodeError;
use runtime_report::Palette;
use serde_json::{Value as Json, json};

use crate::error::CommandError;
use crate::exit::Exit;

/// Returns the error as text: heading and message, then its causes, then a hint.
pub fn render(error: &CommandError, palette: &Palette) -> String {
    if let CommandError::Controller(ControllerError::Manifest(diagnostics)) = error {
        return manifest(diagnostics, palette);
    }
    let heading = match error.exit() {
        Exit::Usage => "usage error:",
        Exit::Refused => "refused:",
        _ => "error:",
    };
    let mut lines = paragraph(
        &format!("{}{heading}{:#}", palette.error, palette.error),
        &error.to_string(),
        "  ",
    );
    for problem in policy_problems(error) {
        lines.extend(paragraph(" ", &problem.to_string(), "    "));
        lines.extend(
            problem
                .hint
                .iter()
                .flat_map(|hint| paragraph(&hint_label("    ", palette), hint, "      ")),
        );
    }
    for cause in causes(error) {
        lines.extend(paragraph(
            &format!("  {}caused by:{:#}", palette.strong, palette.strong),
            &cause.to_string(),
            "    ",
        ));
    }
    if let Some(hint) = error.hint() {
        lines.extend(paragraph(&hint_label("", palette), &hint, "  "));
    }
    lines.join("\n") + "\n"
}

/// Returns the errors of a manifest as text. It already contains headings, positions and hints,
/// and is only escaped and coloured here.
fn manifest(diagnostics: &Diagnostics, palette: &Palette) -> String {
    let styled = |line: String| {
        let headings = [("error:", palette.error), ("warning:", palette.warning)];
        let found =
            headings.iter().find_map(|(word, style)| Some((word, style, line.strip_prefix(word)?)));
        match found {
            Some((word, style, rest)) => format!("{style}{word}{style:#}{rest}"),
            None => line,
        }
    };
    block(&diagnostics.to_string()).into_iter().map(|line| styled(line) + "\n").collect()
}

/// Returns the error as the fields of a record.
pub fn fields(error: &CommandError) -> Json {
    if let CommandError::Controller(ControllerError::Manifest(diagnostics)) = error {
        let list: Vec<Json> = diagnostics.list.iter().map(diagnostic_fields).collect();
        return json!({ "message": "the manifest is invalid", "causes": [], "hint": null, "diagnostics": list });
    }
    let causes: Vec<String> = causes(error).map(ToString::to_string).collect();
    let mut fields =
        json!({ "message": error.to_string(), "causes": causes, "hint": error.hint() });
    let problems = policy_problems(error);
    if !problems.is_empty() {
        fields["problems"] = problems.iter().map(problem_fields).collect();
    }
    fields
}

fn diagnostic_fields(diagnostic: &Diagnostic) -> Json {
    let severity = match diagnostic.severity {
        DiagnosticSeverity::Error => "error",
        DiagnosticSeverity::Warning => "warning",
    };
    let span = diagnostic
        .span
        .as_ref()
        .map(|span| json!({ "file": &*span.file, "line": span.line, "column": span.column, "length": span.length }));
    json!({
        "severity": severity,
        "message": diagnostic.summary,
        "span": span,
        "label": diagnostic.label,
        "notes": diagnostic.notes,
        "hint": diagnostic.hint,
    })
}

fn hint_label(indent: &str, palette: &Palette) -> String {
    format!("{indent}{}hint:{:#}", palette.hint, palette.hint)
}

/// Returns the errors in the text of a policy.
fn policy_problems(error: &CommandError) -> &[PolicyProblem] {
    match error {
        #[cfg(target_os = "linux")]
        CommandError::Node(NodeError::Policy(policy)) => policy.problems(),
        _ => &[],
    }
}

fn problem_fields(problem: &PolicyProblem) -> Json {
    json!({ "line": problem.line, "column": problem.column, "message": problem.message, "hint": problem.hint })
}

fn causes(error: &CommandError) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |&cause| cause.source())
}

#[cfg(test)]
mod tests {
    use std::io;

    use insta::assert_snapshot;

    use super::*;

    fn read_error(path: &str) -> CommandError {
        CommandError::Read { path: path.into(), source: io::Error::from(io::ErrorKind::NotFound) }
    }

    #[test]
    fn message_cause_and_hint_are_separate() {
        assert_snapshot!(render(&read_error("a.wasm"), &Palette::plain()), @r"
        error: cannot read `a.wasm`
          caused by: entity not found
        ");
        let usage = CommandError::Usage {
            message: "it cannot be\nboth".to_owned(),
            hint: "choose one".to_owned(),
        };
        assert_snapshot!(render(&usage, &Palette::plain()), @r"
        usage error: it cannot be
          both
        hint: choose one
        ");
    }

    #[test]
    fn file_names_are_escaped_once() {
        let text = render(&read_error("a\u{1b}[2J\u{202e}"), &Palette::plain());
        assert_eq!(text.lines().next(), Some("error: cannot read `a\\u{1b}[2J\\u{202e}`"));
    }

    #[test]
    fn colours_leave_text_unchanged() {
        let text = render(&read_error("a\u{1b}[2J"), &Palette::coloured());
        assert_eq!(
            anstream::adapter::strip_str(&text).to_string(),
            render(&read_error("a\u{1b}[2J"), &Palette::plain())
        );
        assert!(text.starts_with('\u{1b}'));
    }
}
