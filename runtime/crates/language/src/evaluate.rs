//! Evaluates expressions: on the controller from a manifest, and on the node from a catalog.
//!
//! The same evaluator does both. For a value that is not known yet, the [`EvaluationScope`] returns
//! a deferred value. Everything computed from it becomes an expression again, with the known parts
//! filled in. If the scope knows all values, nothing is deferred.
//!
//! Evaluating the remaining expression later gives the same value or error as evaluating the whole
//! expression there. A part that may not be needed must therefore not fail early:
//!
//! - A branch with a deferred condition becomes `ExpressionKind::Fail` with its error.
//! - A failed member of a list or object becomes `ValueData::Failed`. It is an error only where it
//!   is used.
//!
//! Limits, cycles and unreadable files fail at once.

mod calls;
mod limits;
mod loops;
mod operators;
mod selection;

use std::sync::Arc;

use host_access::text::{escape, truncate};
use runtime_model::expression::{EachPart, Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::{ResourceId, SecretName, SecretSlot};
use runtime_model::node_query::NodeQuery;
use runtime_model::secret::SecretValue;
use serde_json::Value as Json;

pub use self::limits::Budget;
use self::selection::{check_part, check_selection};
pub use self::selection::{
    file_selection_error, has_controller_secret, may_drop_secret, secret_selection_error,
};
use super::diagnostic::Diagnostic;
use super::value::{Marks, Taint, Value, ValueData, ValueError, check_deferred_weight};
use super::{jinja, suggest};

/// Maximum depth of evaluation, counted through expressions, locals, templates and exports
/// together.
pub const MAX_EVALUATION_DEPTH: u32 = 512;

/// Reason why an expression has no value.
#[derive(Debug, Clone)]
pub enum EvaluationError {
    /// The expression is invalid for its values. `try` and `can` catch this.
    Catchable(Box<Diagnostic>),
    /// Evaluation cannot continue because of a limit, a cycle or a file.
    Fatal(Box<Diagnostic>),
    /// A value that it reads failed, and the error was reported there.
    Reported,
}

impl EvaluationError {
    /// Creates an error that `try` catches.
    pub fn catchable(span: &SourceSpan, summary: impl Into<String>) -> Self {
        Self::Catchable(Box::new(Diagnostic::error(span, summary)))
    }

    /// Creates an error that `try` does not catch.
    pub fn fatal(span: &SourceSpan, summary: impl Into<String>) -> Self {
        Self::Fatal(Box::new(Diagnostic::error(span, summary)))
    }

    fn from_value_error(span: &SourceSpan, error: ValueError) -> Self {
        match error {
            ValueError::Number => Self::catchable(span, error.to_string()),
            _ => Self::fatal(span, error.to_string()),
        }
    }

    /// Applies `change` to the message.
    #[must_use]
    pub fn map(self, change: impl FnOnce(Diagnostic) -> Diagnostic) -> Self {
        match self {
            Self::Catchable(message) => Self::Catchable(Box::new(change(*message))),
            Self::Fatal(message) => Self::Fatal(Box::new(change(*message))),
            Self::Reported => Self::Reported,
        }
    }

    fn hint(self, hint: impl Into<String>) -> Self {
        self.map(|message| message.hint(hint.into()))
    }
}

pub type EvaluationResult = Result<Value, EvaluationError>;

/// Values that expressions can read.
pub trait EvaluationScope {
    /// Returns the budget that all evaluation in this scope shares.
    fn budget(&self) -> &Budget;

    /// Returns `facts.PATH`.
    fn fact(&self, path: &[String], span: &SourceSpan) -> EvaluationResult;

    /// Returns the lowest taint that the fact at `path` can have. The empty path stands for any
    /// answer of the node.
    fn taint(&self, path: &[String]) -> Taint {
        let _ = path;
        Taint::None
    }

    /// Checks that a path with this taint may select the file.
    fn check_path(
        &self,
        path: &str,
        taint: Taint,
        span: &SourceSpan,
    ) -> Result<(), EvaluationError> {
        let _ = (path, taint, span);
        Ok(())
    }

    /// Renders a Jinja template.
    fn jinja(
        &self,
        request: &jinja::RenderRequest,
        span: &SourceSpan,
    ) -> Result<jinja::RenderOutput, EvaluationError> {
        let _ = request;
        Err(EvaluationError::catchable(span, "only the controller can read templates"))
    }

    /// Returns an attribute of another resource. `depth` is the current depth of evaluation.
    fn export(
        &self,
        resource: &ResourceId,
        attribute: &str,
        span: &SourceSpan,
        depth: u32,
    ) -> EvaluationResult;

    /// Returns `secret(NAME)`. Only the node knows its value, so the default implementation defers
    /// it.
    fn secret(&self, function: &str, name: &SecretName, span: &SourceSpan) -> EvaluationResult {
        let name = Expression::new(ExpressionKind::Literal(Json::String(name.to_string())), span);
        let kind = ExpressionKind::Call {
            name: function.to_owned(),
            arguments: vec![name],
            expand: false,
        };
        let deferred = Value::deferred(Expression::new(kind, span), Marks::sensitive_at(span));
        deferred.map_err(|error| EvaluationError::from_value_error(span, error))
    }

    /// Returns the answer to a question about the node. `None` defers it to the node.
    fn query(
        &self,
        query: NodeQuery,
        subject: &str,
        span: &SourceSpan,
    ) -> Result<Option<Json>, EvaluationError> {
        let _ = (query, subject, span);
        Ok(None)
    }

    /// Returns a value from the bundle's secrets layer.
    fn slot(&self, slot: &SecretSlot, span: &SourceSpan) -> EvaluationResult {
        Err(EvaluationError::catchable(
            span,
            format!("the sensitive value `{slot}` is not available here"),
        ))
    }

    /// Returns `var.NAME`. `depth` is the current depth of evaluation.
    fn variable(&self, name: &str, span: &SourceSpan, depth: u32) -> EvaluationResult {
        let _ = depth;
        Err(EvaluationError::catchable(
            span,
            format!("the variable `{name}` is not available here"),
        ))
    }

    /// Returns `local.NAME`. `depth` is the current depth of evaluation.
    fn local(&self, name: &str, span: &SourceSpan, depth: u32) -> EvaluationResult {
        let _ = depth;
        Err(EvaluationError::catchable(span, format!("the local `{name}` is not available here")))
    }

    /// Returns the instances of a resource with `for_each`, by key. `depth` is the current depth
    /// of evaluation.
    fn group(&self, group: &ResourceId, span: &SourceSpan, depth: u32) -> EvaluationResult {
        let _ = depth;
        Err(EvaluationError::catchable(
            span,
            format!("the instances of `{group}` are not available here"),
        ))
    }

    /// Returns `each.key` or `each.value`. `depth` is the current depth of evaluation.
    fn each(&self, part: EachPart, span: &SourceSpan, depth: u32) -> EvaluationResult {
        let _ = (part, depth);
        Err(EvaluationError::catchable(span, "`each` is not available here"))
    }

    /// Returns the facts of a host in the inventory.
    fn host_facts(&self, name: &str, span: &SourceSpan) -> Result<Json, EvaluationError> {
        let _ = name;
        Err(EvaluationError::catchable(span, "only the controller knows other hosts"))
    }

    /// Returns the text of a file below the manifest's directory.
    fn file(&self, path: &str, span: &SourceSpan) -> Result<Arc<str>, EvaluationError> {
        let _ = path;
        Err(EvaluationError::catchable(span, "only the controller can read files"))
    }

    /// Returns the bytes of a file below the manifest's directory.
    fn file_bytes(&self, path: &str, span: &SourceSpan) -> Result<Vec<u8>, EvaluationError> {
        let _ = path;
        Err(EvaluationError::catchable(span, "only the controller can read files"))
    }

    /// Returns true if the file exists below the manifest's directory.
    fn file_exists(&self, path: &str, span: &SourceSpan) -> Result<bool, EvaluationError> {
        let _ = path;
        Err(EvaluationError::catchable(span, "only the controller can read files"))
    }

    /// Returns the paths of all files beneath a directory in the manifest's directory, relative to
    /// it.
    fn files(&self, directory: &str, span: &SourceSpan) -> Result<Vec<String>, EvaluationError> {
        let _ = directory;
        Err(EvaluationError::catchable(span, "only the controller can read files"))
    }

    /// Returns a template file below the manifest's directory.
    fn template(&self, path: &str, span: &SourceSpan) -> Result<Arc<Expression>, EvaluationError> {
        let _ = path;
        Err(EvaluationError::catchable(span, "only the controller can read files"))
    }

    /// Returns a template from a string.
    fn template_string(
        &self,
        text: &str,
        is_sensitive: bool,
        span: &SourceSpan,
    ) -> Result<Arc<Expression>, EvaluationError> {
        let _ = (text, is_sensitive);
        Err(EvaluationError::catchable(span, "only the controller can read templates"))
    }
}

/// Evaluates an expression. `depth` is the depth of the surrounding evaluation, 0 at the top.
///
/// The value can have members that failed: see [`Value::failures`].
pub fn evaluate(
    expression: &Expression,
    scope: &dyn EvaluationScope,
    depth: u32,
) -> EvaluationResult {
    evaluate_with(expression, scope, depth, Vec::new())
}

/// Like [`evaluate`], for an expression that reads the names in `bound`.
pub(crate) fn evaluate_with(
    expression: &Expression,
    scope: &dyn EvaluationScope,
    depth: u32,
    bound: Vec<(String, Value)>,
) -> EvaluationResult {
    Evaluator { scope, bound, in_template: false, in_try: false, depth, deferred_loop_depth: 0 }
        .value(expression)
}

/// Returns the value if none of its members failed.
pub fn reject_failed_members(value: Value) -> EvaluationResult {
    match value.failures().first() {
        Some(error) => Err(EvaluationError::Catchable(Box::new((*error).clone()))),
        None => Ok(value),
    }
}

struct Evaluator<'s> {
    scope: &'s dyn EvaluationScope,
    /// Names bound by `for` expressions and templates, innermost last.
    bound: Vec<(String, Value)>,
    in_template: bool,
    /// True in an argument of `try` or `can`, which catch a missing file.
    in_try: bool,
    depth: u32,
    /// Number of deferred loops around this point. It is part of their variable names, so that an
    /// inner loop does not shadow an outer one.
    deferred_loop_depth: u32,
}

impl Evaluator<'_> {
    fn value(&mut self, expression: &Expression) -> EvaluationResult {
        if self.depth >= MAX_EVALUATION_DEPTH {
            return Err(EvaluationError::fatal(
                &expression.span,
                format!("evaluation exceeds {MAX_EVALUATION_DEPTH} levels"),
            ));
        }
        self.spend(1, &expression.span)?;
        self.depth += 1;
        let value = self.kind(&expression.kind, &expression.span);
        self.depth -= 1;
        match value {
            Ok(value) if matches!(value.data(), ValueData::Failed(_)) => {
                reject_failed_members(value)
            }
            value => value,
        }
    }

    /// Evaluates a member of a list or object. A failure is stored in the member, and is an error
    /// only where the member is used.
    fn member(&mut self, expression: &Expression) -> EvaluationResult {
        match self.value(expression) {
            Err(EvaluationError::Catchable(message)) => Ok(Value::failed(*message)),
            value => value,
        }
    }

    fn kind(&mut self, kind: &ExpressionKind, span: &SourceSpan) -> EvaluationResult {
        match kind {
            ExpressionKind::Literal(json) => self.literal(json, span),
            ExpressionKind::Template(parts) => self.template(parts, span),
            ExpressionKind::Variable(name) => self.scope.variable(name, span, self.depth),
            ExpressionKind::Local(name) => self.scope.local(name, span, self.depth),
            ExpressionKind::Fact(path) => self.scope.fact(path, span),
            ExpressionKind::Export { resource, attribute } => {
                self.export(resource, attribute, span)
            }
            ExpressionKind::Address(resource) => Ok(Value::resource(resource)),
            ExpressionKind::Group(group) => self.scope.group(group, span, self.depth),
            ExpressionKind::Each(part) => self.scope.each(*part, span, self.depth),
            ExpressionKind::Iterator(name) => self.iterator(name, span),
            ExpressionKind::Get { of, name } => self.get(of, name, span),
            ExpressionKind::Index { of, key } => self.index(of, key, span),
            ExpressionKind::Splat { of, name, each } => self.splat(of, name, each, span),
            ExpressionKind::Call { name, arguments, expand } => {
                self.call(name, arguments, *expand, span)
            }
            ExpressionKind::If { condition, then, otherwise } => {
                self.conditional(condition, then, otherwise, span)
            }
            ExpressionKind::Not(of) => self.not(of, span),
            ExpressionKind::Negate(of) => self.negate(of, span),
            ExpressionKind::Binary { operator, left, right } => {
                self.binary(*operator, left, right, span)
            }
            ExpressionKind::List(items) => self.list(items, span),
            ExpressionKind::Object(members) => self.object(members, span),
            ExpressionKind::For(each) => self.evaluate_for(each, span),
            ExpressionKind::Hidden(value) => self.secret_value(value, span),
            ExpressionKind::Secret(slot) => self.slot(slot, span),
            ExpressionKind::Fail(message) => {
                Err(EvaluationError::catchable(span, message.as_str()))
            }
            ExpressionKind::Hole => Err(EvaluationError::Reported),
        }
    }

    fn spend(&self, steps: u64, span: &SourceSpan) -> Result<(), EvaluationError> {
        self.scope.budget().spend(steps).map_err(|limit| EvaluationError::fatal(span, limit))
    }

    /// Checks a new value, and charges its size to the budget.
    fn charge(&self, value: Result<Value, ValueError>, span: &SourceSpan) -> EvaluationResult {
        let value = value.map_err(|error| EvaluationError::from_value_error(span, error))?;
        self.spend(value.weight() / 64, span)?;
        Ok(value)
    }

    /// Checks the size of the parts of a deferred expression before they are copied into it.
    fn check_deferred_size<'v>(
        &self,
        parts: impl IntoIterator<Item = &'v Value>,
        span: &SourceSpan,
    ) -> Result<(), EvaluationError> {
        let weight = parts.into_iter().map(Value::weight).fold(0, u64::saturating_add);
        check_deferred_weight(weight)
            .map_err(|error| EvaluationError::from_value_error(span, error))
    }

    /// Returns a value that the node computes by an expression of `kind`.
    fn deferred(&self, kind: ExpressionKind, span: &SourceSpan, marks: Marks) -> EvaluationResult {
        self.charge(Value::deferred(Expression::new(kind, span), marks), span)
    }

    /// Evaluates a part that may not be needed. An error becomes part of the returned expression.
    fn speculate(
        &mut self,
        expression: &Expression,
        marks: &mut Marks,
    ) -> Result<Expression, EvaluationError> {
        match self.value(expression) {
            Ok(value) => {
                marks.join(&value.marks());
                Ok(value.to_expression(&expression.span))
            }
            Err(EvaluationError::Catchable(message)) => {
                let span = message.span.as_ref().unwrap_or(&expression.span);
                Ok(Expression::new(ExpressionKind::Fail(message.summary.clone()), span))
            }
            Err(failure) => Err(failure),
        }
    }

    fn literal(&mut self, json: &Json, span: &SourceSpan) -> EvaluationResult {
        self.charge(Value::from_json(json), span)
    }

    fn secret_value(&mut self, value: &SecretValue, span: &SourceSpan) -> EvaluationResult {
        Ok(self.literal(&value.json(), span)?.marked(&Marks::sensitive()))
    }

    fn slot(&mut self, slot: &SecretSlot, span: &SourceSpan) -> EvaluationResult {
        Ok(self.scope.slot(slot, span)?.marked(&Marks::sensitive()))
    }

    fn export(
        &mut self,
        resource: &ResourceId,
        attribute: &str,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let value = self.scope.export(resource, attribute, span, self.depth)?;
        Ok(value.marked(&Marks::resource(resource)))
    }

    fn iterator(&mut self, name: &str, span: &SourceSpan) -> EvaluationResult {
        if let Some((_, value)) = self.bound.iter().rev().find(|(bound, _)| bound == name) {
            return Ok(value.clone());
        }
        let failure = EvaluationError::catchable(span, format!("unknown name `{name}`"));
        if !self.in_template {
            return Err(failure);
        }
        let names = self.bound.iter().map(|(bound, _)| bound.as_str());
        let hint = suggest::one_of(name, names)
            .unwrap_or_else(|| "this template receives no variables".to_owned());
        Err(failure.map(|message| message.label("not passed to this template").hint(hint)))
    }

    fn get(&mut self, of: &Expression, name: &str, span: &SourceSpan) -> EvaluationResult {
        let of = self.value(of)?;
        match of.data() {
            ValueData::Object(members) => match members.get(name) {
                Some(member) => Ok(member.clone().marked(of.own_marks())),
                None => Err(self.missing_member_error(&of, name, span)),
            },
            ValueData::Resource(resource) => {
                Ok(self.export(resource, name, span)?.marked(of.own_marks()))
            }
            ValueData::Deferred(_) => {
                check_part(&of, self.taint_of_deferred(&of), span)?;
                let kind = ExpressionKind::Get {
                    of: Box::new(of.to_expression(span)),
                    name: name.to_owned(),
                };
                self.deferred(kind, span, of.marks())
            }
            _ => Err(EvaluationError::catchable(
                span,
                format!("cannot read `{name}`: {} has no members", of.type_name()),
            )),
        }
    }

    fn index(
        &mut self,
        written: &Expression,
        key: &Expression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let of = self.value(written)?;
        let at = self.value(key)?;
        let mut marks = of.own_marks().clone();
        marks.join(&at.marks());
        if of.own_marks().taint() == Taint::None {
            marks.join(&Marks::picked(at.marks().taint()));
        }
        match of.data() {
            ValueData::List(_) => check_part(&of, of.own_marks().taint(), span)?,
            ValueData::Deferred(_) => check_part(&of, self.taint_of_deferred(&of), span)?,
            _ => {}
        }
        let found = match (of.data(), at.data()) {
            (ValueData::Deferred(_), _) | (_, ValueData::Deferred(_)) => {
                marks.join(&of.marks());
                let kind = ExpressionKind::Index {
                    of: Box::new(of.to_expression(span)),
                    key: Box::new(at.to_expression(&key.span)),
                };
                check_selection(of, at.marks().taint(), span)?;
                return self.deferred(kind, span, marks);
            }
            (ValueData::List(items), ValueData::Number(number)) => {
                let position =
                    (number.fract() == 0.0 && *number >= 0.0).then_some(*number as usize);
                position
                    .and_then(|position| items.get(position))
                    .ok_or("the list has no element at this index")
            }
            (ValueData::Object(members), ValueData::Text(key)) => {
                members.get(key.as_ref()).ok_or("the object has no member with this key")
            }
            (ValueData::List(_), _) => Err("the index of a list must be a number"),
            (ValueData::Object(_), _) => Err("the key of an object must be a string"),
            _ => {
                return Err(EvaluationError::catchable(
                    span,
                    format!("cannot use an index on {}", of.type_name()),
                ));
            }
        };
        match (found, of.data()) {
            (Ok(value), _) => {
                Ok(check_selection(value.clone().marked(of.own_marks()), at.marks().taint(), span)?
                    .marked(&marks))
            }
            (Err(_), ValueData::Object(members))
                if let ExpressionKind::Group(group) = &written.kind =>
            {
                Err(missing_instance_error(group, members.keys(), &at, &key.span))
            }
            (Err(_), ValueData::Object(_))
                if let ValueData::Text(name) = at.data()
                    && !at.marks().is_sensitive() =>
            {
                Err(self.missing_member_error(&of, name, &key.span))
            }
            (Err(message), _) => Err(EvaluationError::catchable(&key.span, message)),
        }
    }

    /// Returns the error for a missing member. Suggests a similar key, unless the keys are
    /// sensitive or nobody sees the error.
    fn missing_member_error(
        &self,
        object: &Value,
        name: &str,
        span: &SourceSpan,
    ) -> EvaluationError {
        /// Steps that the comparison with one key costs.
        const STEPS_PER_KEY: u64 = 16;
        let failure = EvaluationError::catchable(
            span,
            format!("the object has no member `{}`", escape(&truncate(name, 200))),
        );
        if self.in_try || object.own_marks().is_sensitive() {
            return failure;
        }
        let members = object.ordered_members();
        if let Err(limit) = self.spend(STEPS_PER_KEY * members.len() as u64, span) {
            return limit;
        }
        failure.map(|message| {
            message.hint(suggest::did_you_mean(name, members.iter().map(|(key, _)| key.as_str())))
        })
    }

    fn list(&mut self, items: &[Expression], span: &SourceSpan) -> EvaluationResult {
        let items = items.iter().map(|item| self.member(item)).collect::<Result<_, _>>()?;
        self.charge(Value::list(items), span)
    }
}

/// Returns the error for a key without an instance. Suggests similar keys only if the requested
/// key is not sensitive.
fn missing_instance_error<'k>(
    group: &ResourceId,
    keys: impl Iterator<Item = &'k String> + Clone,
    at: &Value,
    span: &SourceSpan,
) -> EvaluationError {
    let key = match at.data() {
        ValueData::Text(key) if !at.marks().is_sensitive() => key,
        _ => "",
    };
    let failure =
        EvaluationError::catchable(span, format!("`{group}` has no instance with this key"));
    failure.hint(
        suggest::one_of(key, keys.map(String::as_str))
            .unwrap_or_else(|| "`for_each` is empty".to_owned()),
    )
}
