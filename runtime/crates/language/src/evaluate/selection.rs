//! Keeps a host from choosing the secrets and files that it gets.
//!
//! What a host reports has a [`Taint`]. It may become part of any value, but it must not decide
//! *which* sensitive value or file is taken: as a key, a condition, or an argument of a function
//! that picks. A value that combines both cannot be taken apart again, since the host could move
//! the parts.

use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};

use super::{EvaluationError, EvaluationResult, Evaluator, reject_failed_members};
use crate::diagnostic::Diagnostic;
use crate::value::{FileUse, Marks, Taint, Value, ValueData};
use crate::{functions, jinja};

/// Functions whose result contains all of the arguments, or none, whatever their values are.
const COMBINING_FUNCTIONS: [&str; 11] = [
    "concat",
    "deepmerge",
    "format",
    "formatlist",
    "indent",
    "join",
    "jsonencode",
    "merge",
    "replace",
    "setunion",
    "yamlencode",
];

/// Other functions that take no part of a value by its position or content.
const PRESERVING_FUNCTIONS: [&str; 32] = [
    "base64encode",
    "base64gzip",
    "chomp",
    "coalesce",
    "coalescelist",
    "compact",
    "contains",
    "distinct",
    "endswith",
    "flatten",
    "keys",
    "length",
    "lookup",
    "lower",
    "reverse",
    "sort",
    "startswith",
    "strcontains",
    "textencodebase64",
    "title",
    "tolist",
    "tomap",
    "toset",
    "tostring",
    "trim",
    "trimprefix",
    "trimspace",
    "trimsuffix",
    "upper",
    "urlencode",
    "values",
    "zipmap",
];

/// Functions that derive a new secret from one that the host must not get.
const DIGEST_FUNCTIONS: [&str; 8] =
    ["base64sha256", "base64sha512", "bcrypt", "md5", "sha1", "sha256", "sha512", "uuidv5"];

/// Checks that no host has a part in a digest of a secret. It would choose whose password it gets,
/// or get the secret to compute the digest itself. `highest` is the taint of a value that only the
/// host knows.
pub(super) fn check_digest(
    name: &str,
    arguments: &[Value],
    highest: Taint,
    span: &SourceSpan,
) -> Result<(), EvaluationError> {
    let is_tainted = |value: &Value| if value.is_known() { value.marks().taint() } else { highest } != Taint::None;
    if DIGEST_FUNCTIONS.contains(&name)
        && arguments.iter().any(is_tainted)
        && arguments.iter().any(|value| has_controller_secret(value, span))
    {
        let note =
            format!("`{name}` derives a secret from a sensitive value and an answer of the host");
        return Err(EvaluationError::Fatal(Box::new(secret_selection_error(span).note(note))));
    }
    Ok(())
}

/// Returns the error for a fact that selects a sensitive value.
pub fn secret_selection_error(span: &SourceSpan) -> Diagnostic {
    Diagnostic::error(span, "a fact of the host selects a sensitive value")
        .label("a host could lie, and get the secret of another")
        .hint(
            "select by the inventory: `var.keys[host.name]`, or `contains(host.labels, \"db\")`"
                .to_owned(),
        )
}

/// Returns the error for a fact that selects a file.
pub fn file_selection_error(span: &SourceSpan) -> Diagnostic {
    Diagnostic::error(span, "a fact of the host selects a file")
        .label("a host could lie, and get another file")
        .note("only `facts.os` and `facts.architecture` may select files, if their value is a word or a version")
        .hint("select by the inventory: `\"conf/${host.name}\"`".to_owned())
}

/// Returns true if the value contains a secret of the controller. Those of the node do not count.
pub fn has_controller_secret(value: &Value, span: &SourceSpan) -> bool {
    let mut is_found = false;
    if value.marks().is_sensitive() || !value.is_known() {
        value
            .to_expression(span)
            .walk(&mut |part| is_found |= matches!(part.kind, ExpressionKind::Hidden(_)));
    }
    is_found
}

/// Returns true if an expression of a catalog has a secret of the controller that its value may
/// lack.
pub fn may_drop_secret(expression: &Expression) -> bool {
    let mut is_found = false;
    expression.walk(&mut |part| {
        let picks = match &part.kind {
            ExpressionKind::Call { name, arguments, .. } => {
                let reads_fact = || {
                    let mut is_fact = false;
                    arguments.iter().take(1).for_each(|subject| {
                        subject.walk(&mut |inner| {
                            is_fact |= matches!(inner.kind, ExpressionKind::Fact(_))
                        })
                    });
                    is_fact
                };
                let keeps_all = COMBINING_FUNCTIONS.contains(&name.as_str())
                    || PRESERVING_FUNCTIONS.contains(&name.as_str())
                    || name.ends_with("sensitive");
                !keeps_all
                    || matches!(name.as_str(), "lookup" | "formatlist")
                    || (name == "replace" && reads_fact())
                    || name.starts_with("coalesce")
            }
            kind => matches!(
                kind,
                ExpressionKind::Get { .. }
                    | ExpressionKind::Index { .. }
                    | ExpressionKind::If { .. }
                    | ExpressionKind::For(_)
                    | ExpressionKind::Splat { .. }
            ),
        };
        if picks && !is_found {
            part.walk(&mut |inner| is_found |= matches!(inner.kind, ExpressionKind::Secret(_)));
        }
    });
    is_found
}

/// Returns `value`, unless something with this `taint` must not select it.
pub(super) fn check_selection(value: Value, taint: Taint, span: &SourceSpan) -> EvaluationResult {
    if taint == Taint::None {
        return Ok(value);
    }
    if has_controller_secret(&value, span) {
        return Err(EvaluationError::Fatal(Box::new(secret_selection_error(span))));
    }
    match (value.marks().file(), taint) {
        _ if matches!(value.data(), ValueData::Number(_) | ValueData::Bool(_)) => Ok(value),
        (FileUse::None, _) => Ok(value),
        (_, Taint::Host) => Err(EvaluationError::Fatal(Box::new(file_selection_error(span)))),
        _ => Ok(value.marked(&Marks::of_file(FileUse::Selected))),
    }
}

/// Checks that a part of `whole` may be taken. A host with this `taint` has a say in where its
/// parts are.
pub(super) fn check_part(
    whole: &Value,
    taint: Taint,
    span: &SourceSpan,
) -> Result<(), EvaluationError> {
    if taint == Taint::None || !has_controller_secret(whole, span) {
        return Ok(());
    }
    let note = "this takes a part of a value that has both a secret and an answer of the host: take the part before combining them";
    Err(EvaluationError::Fatal(Box::new(secret_selection_error(span).note(note))))
}

/// Checks that the function does not take apart a text with both a file and a fact. The fact could
/// change how the rest is read.
fn check_part_of_file(name: &str, text: &Value, span: &SourceSpan) -> Result<(), EvaluationError> {
    let is_mixed = matches!(text.data(), ValueData::Text(_))
        && text.marks().taint() == Taint::Host
        && text.marks().file() != FileUse::None;
    if !is_mixed || DIGEST_FUNCTIONS.contains(&name) || name.ends_with("sensitive") {
        return Ok(());
    }
    let note = format!(
        "`{name}` takes apart a text that has both a file and a fact: call it on the file alone, then add the fact"
    );
    Err(EvaluationError::Fatal(Box::new(file_selection_error(span).note(note))))
}

fn may_be_empty_list(value: &Value) -> bool {
    match value.data() {
        ValueData::List(items) => items.is_empty(),
        _ => !value.is_known(),
    }
}

/// Returns true if `replace` with these arguments certainly inserts its replacement. A manifest that keeps a secret from some
/// hosts by not inserting it fails for each such host that is honest.
fn finds_text(arguments: &[Value]) -> bool {
    let [subject, search, ..] = arguments else { return false };
    matches!((subject.data(), search.data()), (ValueData::Text(subject), ValueData::Text(search)) if subject.contains(&**search))
}

/// Checks that no tainted argument of the function picks from another one, or from itself. Returns
/// marks for the result.
pub(super) fn check_arguments(
    name: &str,
    arguments: &[Value],
    span: &SourceSpan,
) -> Result<Marks, EvaluationError> {
    let is_pattern =
        |value: &Value| !matches!(value.data(), ValueData::Text(text) if !text.starts_with('/'));
    let replaces_pattern = name == "replace" && arguments.get(1).is_some_and(is_pattern);
    let can_pick = |selector: usize, other: usize| match name {
        "format" => selector == 0,
        "formatlist" => selector == 0 || may_be_empty_list(&arguments[selector]),
        "replace" => {
            selector == 1
                || (replaces_pattern && other == 0)
                || (selector == 0 && !finds_text(arguments))
        }
        "join" => other == 0,
        "lookup" => selector < 2,
        "coalesce" | "coalescelist" => selector < other,
        _ => !COMBINING_FUNCTIONS.contains(&name),
    };
    let keeps_members =
        functions::inspected_parts(name, arguments).is_some() && !functions::compares_members(name);
    let mut marks = Marks::default();
    for (index, selector) in arguments.iter().enumerate() {
        let taint = if keeps_members && name != "zipmap" {
            selector.own_marks().taint()
        } else {
            selector.marks().taint()
        };
        if taint == Taint::None {
            continue;
        }
        if replaces_pattern
            || !(COMBINING_FUNCTIONS.contains(&name) || PRESERVING_FUNCTIONS.contains(&name))
            || (name == "lookup" && !keeps_members)
        {
            check_part(selector, taint, span)?;
            check_part_of_file(name, selector, span)?;
        }
        for (_, other) in arguments
            .iter()
            .enumerate()
            .filter(|(other, _)| *other != index && can_pick(index, *other))
        {
            marks.join(&check_selection(other.clone(), taint, span)?.marks());
        }
        if index == 1 && matches!(name, "lookup" | "element") {
            marks.join(&Marks::picked(taint));
        }
    }
    Ok(marks)
}

/// Checks that Jinja templates only print their tainted variables, if they get a secret too. Their
/// expressions are not tracked. Returns the taint of the variables that they do more with.
pub(super) fn check_jinja(
    request: &jinja::RenderRequest,
    variables: &Value,
    span: &SourceSpan,
) -> Result<Taint, EvaluationError> {
    if variables.marks().taint() == Taint::None {
        return Ok(Taint::None);
    }
    let taint_at = |path: Vec<&str>| {
        let mut value = variables;
        let mut taint = variables.own_marks().taint();
        for (depth, name) in path.into_iter().enumerate() {
            match value.data() {
                ValueData::Object(members) if let Some(member) = members.get(name) => {
                    value = member
                }
                _ if depth == 0 => return taint,
                _ => break,
            }
            taint = taint.max(value.own_marks().taint());
        }
        taint.max(value.marks().taint())
    };
    let taint =
        jinja::inspected_variables(request).into_iter().map(taint_at).max().unwrap_or_default();
    let note = "the template gets both, and does more with the fact than print it";
    let hint = "give the template only the fact, and add the other value outside: `\"${jinjafile(…)}${file(…)}\"`";
    check_selection(variables.clone(), taint, span)
        .map(|_| taint)
        .map_err(|failure| failure.map(|message| message.note(note).hint(hint.to_owned())))
}

impl Evaluator<'_> {
    /// Returns the taint of a value that only the node knows. A foreign module taints it even if the host is trusted.
    pub(super) fn taint_of_deferred(&self, value: &Value) -> Taint {
        self.scope.taint(&[]).max(value.marks().taint())
    }

    /// Returns the taint of all that a failed expression reads. A host can make it fail by leaving
    /// out a fact.
    pub(super) fn taint_of_failed(&mut self, expression: &Expression) -> Taint {
        let highest = self.scope.taint(&[]);
        let mut taint = Taint::None;
        expression.walk(&mut |part| {
            taint = taint.max(match &part.kind {
                ExpressionKind::Fact(path) => self.scope.taint(path),
                // The expression itself binds this name, to a part of something else that it reads.
                ExpressionKind::Iterator(name)
                    if self.bound.iter().all(|(bound, _)| bound != name) =>
                {
                    Taint::None
                }
                ExpressionKind::Local(_)
                | ExpressionKind::Variable(_)
                | ExpressionKind::Iterator(_)
                | ExpressionKind::Each(_)
                | ExpressionKind::Export { .. }
                | ExpressionKind::Group(_) => self
                    .value(part)
                    .and_then(reject_failed_members)
                    .map_or(highest, |value| value.marks().taint()),
                _ => Taint::None,
            });
        });
        taint
    }
}
