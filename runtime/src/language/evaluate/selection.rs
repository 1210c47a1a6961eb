//! Keeps a host from choosing the secrets and files that it gets.
//!
//! What a host reports has a [`Taint`]. It may become part of any value, but it must not decide *which* sensitive
//! value or file is taken: as a key, a condition, or an argument of a function that picks.

use super::{Evaluated, Evaluator, Failure};
use crate::language::diagnostic::Diagnostic;
use crate::language::value::{Data, FileUse, Marks, Taint, Value};
use crate::model::expression::{Expression, Kind, SourceSpan};

/// Functions whose result contains all of the arguments, or none, whatever their values are.
const COMBINING: [&str; 12] = [
    "bcrypt",
    "concat",
    "format",
    "formatlist",
    "indent",
    "join",
    "jsonencode",
    "merge",
    "replace",
    "setunion",
    "uuidv5",
    "yamlencode",
];

/// Returns the error for a fact that selects a sensitive value.
pub fn selects_secret(span: &SourceSpan) -> Diagnostic {
    Diagnostic::error(span, "a fact of the host selects a sensitive value")
        .label("a host could lie, and get the secret of another")
        .hint("select by the file of hosts: `var.keys[host.name]`, or `contains(host.labels, \"db\")`".to_owned())
}

/// Returns the error for a fact that selects a file.
pub fn selects_file(span: &SourceSpan) -> Diagnostic {
    Diagnostic::error(span, "a fact of the host selects a file")
        .label("a host could lie, and get another file")
        .note("only `facts.os` and `facts.architecture` may select files, if their value is one plain name")
        .hint("select by the file of hosts: `\"conf/${host.name}\"`".to_owned())
}

/// Returns true if the value contains a secret of the controller. Those of the node do not count.
pub fn has_controller_secret(value: &Value, span: &SourceSpan) -> bool {
    let mut is_found = false;
    if value.marks().is_sensitive() {
        value.to_expression(span).walk(&mut |part| is_found |= matches!(part.kind, Kind::Hidden(_)));
    }
    is_found
}

/// Returns `value`, unless something with this `taint` must not select it.
pub(super) fn selected(value: Value, taint: Taint, span: &SourceSpan) -> Evaluated {
    if taint == Taint::None {
        return Ok(value);
    }
    if has_controller_secret(&value, span) {
        return Err(Failure::Fatal(Box::new(selects_secret(span))));
    }
    match (value.marks().file(), taint) {
        (FileUse::None, _) => Ok(value),
        (_, Taint::Host) => Err(Failure::Fatal(Box::new(selects_file(span)))),
        _ => Ok(value.marked(&Marks::of_file(FileUse::Selected))),
    }
}

/// Checks that no tainted argument of the function picks from another one. Returns marks for the result.
pub(super) fn check_arguments(name: &str, arguments: &[Value], span: &SourceSpan) -> Result<Marks, Failure> {
    let can_pick = |index: usize| match name {
        "format" | "formatlist" => index == 0,
        "replace" => index == 1,
        _ => !COMBINING.contains(&name),
    };
    let mut marks = Marks::default();
    for (index, selector) in arguments.iter().enumerate().filter(|(index, _)| can_pick(*index)) {
        let taint = selector.marks().taint();
        for (_, other) in arguments.iter().enumerate().filter(|(other, _)| *other != index && taint != Taint::None) {
            marks.join(&selected(other.clone(), taint, span)?.marks());
        }
    }
    Ok(marks)
}

/// Checks that a Jinja template only prints its tainted variables, if it gets a secret or a file too. Its
/// expressions are not tracked.
pub(super) fn check_jinja(template: &str, variables: &Value, span: &SourceSpan) -> Result<(), Failure> {
    let Data::Object(members) = variables.data() else { return Ok(()) };
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    let tags = template.match_indices('{').filter_map(|(start, _)| match template[start..].split_at_checked(2)? {
        ("{{", rest) => {
            rest.split("}}").next().filter(|tag| !tag.trim_matches([' ', '-']).chars().all(|c| is_name(c) || c == '.'))
        }
        ("{%", rest) => rest.split("%}").next(),
        _ => None,
    });
    let taint_of = |word: &str| members.get(word).map(|member| member.marks().taint().max(variables.own_marks().taint()));
    let taint = tags.flat_map(|tag| tag.split(|c| !is_name(c))).filter_map(taint_of).max().unwrap_or_default();
    let note = "the template gets both, and does more with the fact than print it";
    selected(variables.clone(), taint, span).map(drop).map_err(|failure| failure.map(|message| message.note(note)))
}

impl Evaluator<'_> {
    /// Returns the taint of all that a failed expression reads. A host can make it fail by leaving out a fact.
    pub(super) fn taint_of_failed(&mut self, expression: &Expression) -> Taint {
        let highest = self.scope.taint(&[]);
        if highest == Taint::None {
            return highest;
        }
        let mut taint = Taint::None;
        expression.walk(&mut |part| {
            taint = taint.max(match &part.kind {
                Kind::Fact(path) => self.scope.taint(path),
                Kind::Local(_) => self.value(part).map_or(highest, |value| value.marks().taint()),
                Kind::Iterator(_) | Kind::Each(_) | Kind::Variable(_) | Kind::Export { .. } => {
                    self.value(part).map_or(Taint::None, |value| value.marks().taint())
                }
                _ => Taint::None,
            });
        });
        taint
    }
}
