//! Marks what a host reports, so that it cannot select secrets and files.

use runtime_language::diagnostic::Diagnostic;
use runtime_language::evaluate::file_selection_error;
use runtime_language::slots::to_node_expression;
use runtime_language::value::{FileUse, Marks, Taint, Value, ValueData};
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use serde_json::Value as Json;

use super::Evaluation;

/// Facts that describe the system. Hosts of one kind share them, so they identify no host.
const SYSTEM_FACTS: [&str; 2] = ["os", "architecture"];

const ARCHITECTURES: [&str; 9] =
    ["x86_64", "aarch64", "amd64", "arm64", "armv7l", "i686", "ppc64le", "riscv64", "s390x"];

impl Evaluation {
    /// Returns the lowest taint that the fact at `path` can have. The empty path stands for any
    /// answer of the host.
    pub fn taint(&self, path: &[String]) -> Taint {
        match (&self.private_files, path.first()) {
            (None, _) => Taint::None,
            (Some(_), Some(first)) if SYSTEM_FACTS.contains(&first.as_str()) => Taint::System,
            (Some(_), _) => Taint::Host,
        }
    }

    /// Returns the value of the fact at `path` with its taint.
    pub(super) fn tainted_fact(&self, path: &[String], fact: &Value) -> Value {
        match self.taint(path) {
            Taint::System => taint_system_fact(fact),
            taint => fact.clone().marked(&Marks::tainted(taint)),
        }
    }

    /// Checks that a path with this taint may select the file.
    pub fn check_path(
        &self,
        path: &str,
        taint: Taint,
        span: &SourceSpan,
    ) -> Result<(), Box<Diagnostic>> {
        let name = path.rsplit('/').next().unwrap_or(path).to_lowercase();
        let is_private = || {
            let mut private_files = self.private_files.iter().flatten();
            name.rsplit('.').next() == Some("hcl")
                || private_files.any(|private| private.to_lowercase() == name)
        };
        match taint {
            Taint::Host => Err(Box::new(file_selection_error(span))),
            Taint::System if is_private() => Err(Box::new(
                file_selection_error(span)
                    .note("no fact may select a manifest, hosts or variables"),
            )),
            Taint::System | Taint::None => Ok(()),
        }
    }

    /// Returns an expression that gives `value` with all of its marks.
    pub(super) fn expression_keeping_marks(&self, value: &Value, span: &SourceSpan) -> Expression {
        let marks = value.marks();
        let member = |member: &Value| {
            self.expression_keeping_marks(&member.clone().marked(value.own_marks()), span)
        };
        let is_tracked = self.private_files.is_some()
            && (marks.taint() != Taint::None || marks.file() != FileUse::None);
        let kind = match value.data() {
            _ if !(is_tracked || value.is_known() && value.has_notation()) => {
                return to_node_expression(value, false, span);
            }
            _ if value.is_known() => {
                let carried = &mut self.state().carried;
                let name = format!("each.{}", carried.len());
                carried.insert(name.clone(), value.clone());
                ExpressionKind::Variable(name)
            }
            ValueData::List(items) => ExpressionKind::List(items.iter().map(member).collect()),
            ValueData::Object(members) => {
                let key = |name: &String| {
                    Expression::new(ExpressionKind::Literal(Json::String(name.clone())), span)
                };
                ExpressionKind::Object(
                    members.iter().map(|(name, value)| (key(name), member(value))).collect(),
                )
            }
            // A secret of the node gets its marks again. Behind a condition, it would count as chosen by the host.
            ValueData::Deferred(call)
                if !marks.is_selected()
                    && matches!(&call.kind, ExpressionKind::Call { name, .. } if matches!(name.as_str(), "secret" | "generated_secret")) =>
            {
                call.kind.clone()
            }
            // The marks of a condition pass to the result.
            _ => {
                let condition = self.expression_keeping_marks(
                    &Value::bool(true).marked(&Marks::tainted(marks.taint())),
                    span,
                );
                let [condition, then, otherwise] = [
                    condition,
                    to_node_expression(value, false, span),
                    Expression::new(ExpressionKind::Literal(Json::Null), span),
                ]
                .map(Box::new);
                ExpressionKind::If { condition, then, otherwise }
            }
        };
        Expression::new(kind, span)
    }
}

/// Returns true for a word, a version or the name of an architecture. Files for one host, such as
/// `db1.key`, have other names.
fn is_generic_system_value(text: &str) -> bool {
    let is_word =
        |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphabetic() || c == ' ');
    let is_version = text
        .split('.')
        .all(|number| !number.is_empty() && number.chars().all(|c| c.is_ascii_digit()));
    is_word(text.strip_prefix("opensuse-").unwrap_or(text))
        || is_version
        || ARCHITECTURES.contains(&text)
}

/// Taints a fact that describes the system. A text that is not plain counts as any other fact.
fn taint_system_fact(fact: &Value) -> Value {
    let plain = match fact.data() {
        ValueData::Null | ValueData::Bool(_) | ValueData::Number(_) => Some(fact.clone()),
        ValueData::Text(text) if is_generic_system_value(text) => Some(fact.clone()),
        ValueData::List(items) => Value::list(items.iter().map(taint_system_fact).collect()).ok(),
        ValueData::Object(members)
            if members.keys().all(|key| key.split('_').all(is_generic_system_value)) =>
        {
            Value::object(
                members
                    .iter()
                    .map(|(key, member)| (key.clone(), taint_system_fact(member)))
                    .collect(),
            )
            .ok()
        }
        _ => None,
    };
    plain.map_or_else(
        || fact.clone().marked(&Marks::tainted(Taint::Host)),
        |plain| plain.marked(&Marks::tainted(Taint::System)),
    )
}
