//! Converts the parser's tree to expressions. Resolves names, and collects all errors that are
//! found without evaluation.

use std::ops::Range;

use hcl_edit::Span;
use hcl_edit::expr::{self as hcl, BinaryOperator, UnaryOperator};
use runtime_model::expression::{
    Expression, ExpressionKind, ForExpression, ForForm, MAX_EXPRESSION_DEPTH, Operator, SourceSpan,
};
use runtime_model::ids::ResourceId;
use serde_json::{Map, Number, Value as Json};

use super::diagnostic::Diagnostic;
use super::names::DeclaredNames;
use super::source::SourceText;
use super::value::Value;
use super::{functions, number, suggest};

/// Maximum number of steps of a reference such as `a.b.c`.
pub(super) const MAX_REFERENCE_STEPS: usize = 32;

/// Converts the expressions of one source text and collects their errors.
pub struct Lowering<'s> {
    pub(super) source: &'s SourceText,
    /// Declared names. `None` in a template file, which receives its names when it is rendered.
    pub(super) names: Option<&'s DeclaredNames>,
    /// Names bound by enclosing `for` expressions.
    pub(super) bound: Vec<String>,
    /// Resource whose block is being read.
    pub(super) current_resource: Option<ResourceId>,
    /// True inside a resource with `for_each`.
    pub(super) each: bool,
    /// True in lists of a `meta` block, where a role is an address.
    pub(super) roles: bool,
    pub(super) errors: Vec<Diagnostic>,
}

impl<'s> Lowering<'s> {
    /// Creates a converter for the expressions of a manifest.
    pub fn new(source: &'s SourceText, names: &'s DeclaredNames) -> Self {
        Self { names: Some(names), ..Self::of_template(source) }
    }

    /// Creates a converter for a template file.
    pub fn of_template(source: &'s SourceText) -> Self {
        Self {
            source,
            names: None,
            bound: Vec::new(),
            current_resource: None,
            each: false,
            roles: false,
            errors: Vec::new(),
        }
    }

    /// Sets the resource that the following expressions belong to. They cannot read its
    /// attributes, and can use `each` only if it has `for_each`.
    pub fn within(&mut self, resource: &ResourceId) {
        self.each = self.names.is_some_and(|names| names.groups.contains(resource));
        self.current_resource = Some(resource.clone());
    }

    /// Accepts `each` from now on.
    pub fn accept_each(&mut self) {
        self.each = true;
    }

    /// Accepts roles as addresses from now on.
    pub fn accept_roles(&mut self) {
        self.roles = true;
    }

    /// Returns the errors found so far.
    pub fn into_errors(self) -> Vec<Diagnostic> {
        self.errors
    }

    /// Returns the source span of a syntax element.
    pub fn span(&self, range: Option<Range<usize>>) -> SourceSpan {
        self.source.span(range.unwrap_or(0..0))
    }

    /// Converts the value of a resource's attribute. It can be the address of another resource, or
    /// contain addresses.
    pub fn attribute(&mut self, expression: &hcl::Expression) -> Expression {
        if let (hcl::Expression::String(text), Some(names)) = (expression, self.names)
            && let Some(name) = jinja_names(text).find(|name| names.variables.contains(*name))
        {
            let error = Diagnostic::error(
                &self.span(expression.span()),
                "a manifest does not use Jinja's `{{ }}`",
            );
            self.errors.push(
                error.hint(format!("write `${{var.{name}}}`; to keep the braces, use a heredoc")),
            );
        }
        if let (hcl::Expression::String(text), Some(names)) = (expression, self.names)
            && text.strip_prefix("var.").is_some_and(|name| names.variables.contains(name))
        {
            let error = Diagnostic::error(
                &self.span(expression.span()),
                "in quotes, a variable is only text",
            );
            self.errors.push(error.hint(format!("write `{}` without quotes", text.as_str())));
        }
        let lowered = self.expression_with_addresses(expression);
        self.check_depth(lowered)
    }

    /// Converts an expression in which an address can be the value or a member. Operators and
    /// functions do not accept addresses.
    fn expression_with_addresses(&mut self, expression: &hcl::Expression) -> Expression {
        let span = self.span(expression.span());
        let kind = match expression {
            hcl::Expression::Parenthesis(inner) => {
                return self.expression_with_addresses(inner.inner());
            }
            hcl::Expression::Traversal(traversal) => match self.bare_address(traversal) {
                Some(address) => ExpressionKind::Address(address),
                None => return self.expression(expression),
            },
            hcl::Expression::Array(items) => ExpressionKind::List(
                items.iter().map(|item| self.expression_with_addresses(item)).collect(),
            ),
            hcl::Expression::Object(object) => self.object(object, Self::expression_with_addresses),
            hcl::Expression::Conditional(choice) => ExpressionKind::If {
                condition: self.boxed(&choice.cond_expr),
                then: Box::new(self.expression_with_addresses(&choice.true_expr)),
                otherwise: Box::new(self.expression_with_addresses(&choice.false_expr)),
            },
            _ => return self.expression(expression),
        };
        Expression { kind: literal_if_constant(kind), span }
    }

    /// Converts a whole expression, such as the value of an attribute.
    pub fn root(&mut self, expression: &hcl::Expression) -> Expression {
        let lowered = self.expression(expression);
        self.check_depth(lowered)
    }

    pub(super) fn check_depth(&mut self, lowered: Expression) -> Expression {
        if lowered.depth() > MAX_EXPRESSION_DEPTH {
            let summary =
                format!("the expression is nested deeper than {MAX_EXPRESSION_DEPTH} levels");
            let hint = "move parts of the expression to a `locals` block".to_owned();
            self.errors.push(Diagnostic::error(&lowered.span, summary).hint(hint));
            return Expression::new(ExpressionKind::Hole, &lowered.span);
        }
        lowered
    }

    /// Records an error, and returns a placeholder for the invalid expression.
    pub(super) fn fail(&mut self, error: Diagnostic) -> ExpressionKind {
        self.errors.push(error);
        ExpressionKind::Hole
    }

    pub(super) fn expression(&mut self, expression: &hcl::Expression) -> Expression {
        let span = self.span(expression.span());
        let kind = match expression {
            hcl::Expression::Null(_) => ExpressionKind::Literal(Json::Null),
            hcl::Expression::Bool(value) => ExpressionKind::Literal(Json::Bool(*value.value())),
            hcl::Expression::String(text) => {
                ExpressionKind::Literal(Json::String(text.value().clone()))
            }
            hcl::Expression::Number(value) => self.number(value, &span),
            hcl::Expression::Array(items) => {
                ExpressionKind::List(items.iter().map(|item| self.expression(item)).collect())
            }
            hcl::Expression::Object(object) => self.object(object, Self::expression),
            hcl::Expression::Parenthesis(inner) => return self.expression(inner.inner()),
            hcl::Expression::StringTemplate(template) => {
                return self.string_template(template, &span);
            }
            hcl::Expression::HeredocTemplate(heredoc) => return self.heredoc(heredoc, &span),
            hcl::Expression::Variable(_) => return self.reference(expression, &[], &span),
            hcl::Expression::Traversal(_)
                if self.names.is_some_and(|names| names.refers_to_invalid(expression)) =>
            {
                ExpressionKind::Hole
            }
            hcl::Expression::Traversal(traversal) => {
                return self.reference(&traversal.expr, &traversal.operators, &span);
            }
            hcl::Expression::FuncCall(call) => self.call(call, &span),
            hcl::Expression::Conditional(choice) => ExpressionKind::If {
                condition: self.boxed(&choice.cond_expr),
                then: self.boxed(&choice.true_expr),
                otherwise: self.boxed(&choice.false_expr),
            },
            hcl::Expression::UnaryOp(unary) => match unary.operator.value() {
                UnaryOperator::Not => ExpressionKind::Not(self.boxed(&unary.expr)),
                UnaryOperator::Neg => ExpressionKind::Negate(self.boxed(&unary.expr)),
            },
            hcl::Expression::BinaryOp(binary) => ExpressionKind::Binary {
                operator: operator(*binary.operator.value()),
                left: self.boxed(&binary.lhs_expr),
                right: self.boxed(&binary.rhs_expr),
            },
            hcl::Expression::ForExpr(each) => self.for_expression(each),
        };
        Expression { kind: literal_if_constant(kind), span }
    }

    pub(super) fn boxed(&mut self, expression: &hcl::Expression) -> Box<Expression> {
        Box::new(self.expression(expression))
    }

    fn number(
        &mut self,
        written: &hcl_edit::Formatted<hcl_edit::Number>,
        span: &SourceSpan,
    ) -> ExpressionKind {
        let value = written.value();
        let has_fraction = written
            .span()
            .and_then(|range| self.source.text().get(range))
            .is_some_and(|text| text.contains('.'));
        // Whole numbers are checked before they can be rounded.
        let exact = value.as_u64().map(Number::from).or_else(|| value.as_i64().map(Number::from));
        let exact = exact.or_else(|| value.as_f64().and_then(Number::from_f64));
        match exact.map(|exact| number::from_json(&exact).and_then(number::to_json)) {
            Some(Ok(json)) if has_fraction => ExpressionKind::Literal(json.as_f64().into()),
            Some(Ok(json)) => ExpressionKind::Literal(json),
            _ => self.fail(
                Diagnostic::error(span, number::TOO_LARGE)
                    .hint("write the number as a string".to_owned()),
            ),
        }
    }

    fn object(
        &mut self,
        object: &hcl::Object,
        of_member: fn(&mut Self, &hcl::Expression) -> Expression,
    ) -> ExpressionKind {
        let mut members = Vec::with_capacity(object.len());
        for (key, value) in object.iter() {
            let key = match key {
                hcl::ObjectKey::Ident(name) => {
                    let span = self.span(name.span());
                    Expression {
                        kind: ExpressionKind::Literal(Json::String(name.as_str().to_owned())),
                        span,
                    }
                }
                hcl::ObjectKey::Expression(expression) => self.object_key(expression),
            };
            members.push((key, of_member(self, value.expr())));
        }
        ExpressionKind::Object(members)
    }

    /// Converts an object key. As in HCL, `1 = "x"` and `true = "x"` have the string keys `1` and
    /// `true`.
    fn object_key(&mut self, expression: &hcl::Expression) -> Expression {
        let key = self.expression(expression);
        match &key.kind {
            ExpressionKind::Literal(Json::Number(number)) => Expression::new(
                ExpressionKind::Literal(Json::String(number.to_string())),
                &key.span,
            ),
            ExpressionKind::Literal(Json::Bool(flag)) => {
                Expression::new(ExpressionKind::Literal(Json::String(flag.to_string())), &key.span)
            }
            _ => key,
        }
    }

    fn call(&mut self, call: &hcl::FuncCall, span: &SourceSpan) -> ExpressionKind {
        let name = call.name.name.as_str().to_owned();
        let name_span = self.span(call.name.name.span());
        let arguments: Vec<Expression> =
            call.args.iter().map(|argument| self.expression(argument)).collect();
        if name == "sensitive" {
            // Messages must not quote literals that are passed to `sensitive`.
            let literals = call
                .args
                .iter()
                .zip(&arguments)
                .filter(|(_, argument)| Value::of_constant(argument).is_some());
            literals
                .filter_map(|(argument, _)| argument.span())
                .for_each(|range| self.source.hide(range));
        }
        let expand = call.args.expand_final();
        let function = if call.name.is_namespaced() { None } else { functions::find(&name) };
        let Some(function) = function else {
            let written: Vec<&str> = call
                .name
                .namespace
                .iter()
                .chain([&call.name.name])
                .map(|part| part.as_str())
                .collect();
            let name = written.join("::");
            let hint = suggest::did_you_mean(&name, functions::names())
                .unwrap_or_else(|| "`runtime help language` lists all functions".to_owned());
            return self.fail(
                Diagnostic::error(&name_span, format!("unknown function `{name}`")).hint(hint),
            );
        };
        if let Err(expected) = function.check_count(arguments.len(), expand) {
            let summary = format!("`{name}` expects {expected}, found {}", arguments.len());
            return self.fail(
                Diagnostic::error(span, summary).hint(format!("usage: `{}`", function.signature())),
            );
        }
        if name == "host_facts"
            && let Some(names) = self.names
        {
            let _ = names.reads_hosts.set(());
        }
        ExpressionKind::Call { name, arguments, expand }
    }

    fn for_expression(&mut self, each: &hcl::ForExpr) -> ExpressionKind {
        let intro = &each.intro;
        let of = self.expression(&intro.collection_expr);
        let value = intro.value_var.as_str().to_owned();
        let key = intro.key_var.as_ref().map(|key| key.as_str().to_owned());
        let span = self.span(intro.value_var.span());
        let depth = self.bind(key.as_deref(), &value, &span);
        let form = each
            .key_expr
            .as_ref()
            .map(|key| ForForm::Object { key: self.expression(key), group: each.grouping });
        let body = self.expression(&each.value_expr);
        let condition = each.cond.as_ref().map(|condition| self.expression(&condition.expr));
        self.bound.truncate(depth);
        ExpressionKind::For(Box::new(ForExpression {
            key,
            value,
            of,
            condition,
            form: form.unwrap_or(ForForm::List),
            body,
        }))
    }

    /// Binds the names of a `for`. Returns the length to which the caller truncates `bound`
    /// afterwards.
    pub(super) fn bind(&mut self, key: Option<&str>, value: &str, span: &SourceSpan) -> usize {
        let depth = self.bound.len();
        if key == Some(value) {
            self.errors
                .push(Diagnostic::error(span, format!("duplicate name `{value}` in a `for`")));
        }
        for name in key.into_iter().chain([value]) {
            if matches!(name, "var" | "local" | "facts") {
                let hint = "choose another name".to_owned();
                self.errors.push(
                    Diagnostic::error(span, format!("the name `{name}` is reserved")).hint(hint),
                );
            }
            self.bound.push(name.to_owned());
        }
        depth
    }
}

/// Returns advice for a resource that is used as a value.
pub fn address_hint(id: &ResourceId) -> String {
    format!(
        "write `{id}.ATTRIBUTE` to read an attribute, or `meta {{ require = [{id}] }}` to order resources"
    )
}

/// Returns the text within each `{{ }}`.
fn jinja_names(text: &str) -> impl Iterator<Item = &str> {
    text.split("{{").skip(1).filter_map(|rest| Some(rest.split_once("}}")?.0.trim()))
}

fn operator(operator: BinaryOperator) -> Operator {
    match operator {
        BinaryOperator::Eq => Operator::Equal,
        BinaryOperator::NotEq => Operator::NotEqual,
        BinaryOperator::Less => Operator::Less,
        BinaryOperator::LessEq => Operator::LessOrEqual,
        BinaryOperator::Greater => Operator::Greater,
        BinaryOperator::GreaterEq => Operator::GreaterOrEqual,
        BinaryOperator::Plus => Operator::Add,
        BinaryOperator::Minus => Operator::Subtract,
        BinaryOperator::Mul => Operator::Multiply,
        BinaryOperator::Div => Operator::Divide,
        BinaryOperator::Mod => Operator::Remainder,
        BinaryOperator::And => Operator::And,
        BinaryOperator::Or => Operator::Or,
    }
}

/// Converts lists and objects of literals to literals, so that large constants are evaluated in
/// one step.
fn literal_if_constant(kind: ExpressionKind) -> ExpressionKind {
    match &kind {
        ExpressionKind::List(items) if items.iter().all(is_literal) => ExpressionKind::Literal(
            Json::Array(items.iter().filter_map(literal).cloned().collect()),
        ),
        ExpressionKind::Object(members)
            if members.iter().all(|(key, value)| is_text(key) && is_literal(value)) =>
        {
            let pairs = members.iter().filter_map(|(key, value)| {
                Some((literal(key)?.as_str()?.to_owned(), literal(value)?.clone()))
            });
            let object: Map<String, Json> = pairs.collect();
            // A literal would lose the order of the members.
            let is_sorted =
                members.iter().map(|(key, _)| literal(key).and_then(Json::as_str)).is_sorted();
            if object.len() == members.len() && is_sorted {
                ExpressionKind::Literal(Json::Object(object))
            } else {
                kind
            }
        }
        _ => kind,
    }
}

fn literal(expression: &Expression) -> Option<&Json> {
    match &expression.kind {
        ExpressionKind::Literal(json) => Some(json),
        _ => None,
    }
}

fn is_literal(expression: &Expression) -> bool {
    literal(expression).is_some()
}

fn is_text(expression: &Expression) -> bool {
    literal(expression).is_some_and(Json::is_string)
}
