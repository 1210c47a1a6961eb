//! Operators, conditionals, templates and objects.

use indexmap::IndexMap;
use runtime_model::expression::{Expression, ExpressionKind, Operator, SourceSpan};
use serde_json::Value as Json;

use super::{EvaluationError, EvaluationResult, Evaluator, check_selection, reject_failed_members};
use crate::functions::{BoundedText, scalar_text};
use crate::value::{Marks, Value, ValueData, check_deferred_weight};

/// Adjacent known parts of a template, either all sensitive or all not.
#[derive(Default)]
struct KnownText {
    text: BoundedText,
    sensitive: bool,
}

impl Evaluator<'_> {
    /// Returns the boolean, or `None` if the value is deferred.
    pub(super) fn known_boolean(
        &self,
        value: &Value,
        what: &str,
        span: &SourceSpan,
    ) -> Result<Option<bool>, EvaluationError> {
        match value.data() {
            ValueData::Bool(flag) => Ok(Some(*flag)),
            ValueData::Deferred(_) => Ok(None),
            _ => Err(EvaluationError::catchable(
                span,
                format!("{what} must be a boolean, not {}", value.type_name()),
            )),
        }
    }

    pub(super) fn conditional(
        &mut self,
        test: &Expression,
        then: &Expression,
        otherwise: &Expression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let condition = self.value(test)?;
        let mut marks = condition.marks();
        let taint = marks.taint();
        let chosen = match self.known_boolean(&condition, "the condition", &test.span)? {
            Some(true) => self.value(then)?,
            Some(false) => self.value(otherwise)?,
            None => {
                let then = Box::new(self.speculate(then, &mut marks)?);
                let otherwise = Box::new(self.speculate(otherwise, &mut marks)?);
                let condition = Box::new(condition.to_expression(&test.span));
                return check_selection(
                    self.deferred(ExpressionKind::If { condition, then, otherwise }, span, marks)?,
                    taint,
                    &test.span,
                );
            }
        };
        if !self.in_template {
            marks.join(&Marks::picked(taint));
        }
        Ok(check_selection(chosen, taint, &test.span)?.marked(&marks))
    }

    pub(super) fn not(&mut self, of: &Expression, span: &SourceSpan) -> EvaluationResult {
        let value = self.value(of)?;
        match self.known_boolean(&value, "the operand of `!`", &of.span)? {
            Some(flag) => Ok(Value::bool(!flag).marked(value.own_marks())),
            None => self.deferred(
                ExpressionKind::Not(Box::new(value.to_expression(&of.span))),
                span,
                value.marks(),
            ),
        }
    }

    pub(super) fn negate(&mut self, of: &Expression, span: &SourceSpan) -> EvaluationResult {
        let value = self.value(of)?;
        match value.data() {
            ValueData::Number(number) => {
                Ok(self.charge(Value::number(-number), span)?.marked(value.own_marks()))
            }
            ValueData::Deferred(_) => self.deferred(
                ExpressionKind::Negate(Box::new(value.to_expression(&of.span))),
                span,
                value.marks(),
            ),
            _ => Err(EvaluationError::catchable(
                &of.span,
                format!("the operand of `-` must be a number, not {}", value.type_name()),
            )),
        }
    }

    pub(super) fn binary(
        &mut self,
        operator: Operator,
        left: &Expression,
        right: &Expression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        if matches!(operator, Operator::And | Operator::Or) {
            return self.logical(operator, left, right, span);
        }
        let a = self.value(left)?;
        let b = self.value(right)?;
        let equality = matches!(operator, Operator::Equal | Operator::NotEqual);
        // Whether a value is null depends on none of its members, and reveals no secret.
        let tests_null = equality && (*a.data() == ValueData::Null || *b.data() == ValueData::Null);
        let (a, b) = if tests_null {
            (a, b)
        } else {
            (reject_failed_members(a)?, reject_failed_members(b)?)
        };
        let mut marks = a.marks();
        marks.join(&b.marks());
        if tests_null {
            marks = marks.without_sensitivity();
        }
        let deferred = |value: &Value| {
            matches!(value.data(), ValueData::Deferred(_))
                || equality && !tests_null && !value.is_known()
        };
        if !equality {
            self.operand(operator, &a, &left.span)?;
            self.operand(operator, &b, &right.span)?;
        }
        if deferred(&a) || deferred(&b) {
            let left = Box::new(a.to_expression(&left.span));
            let right = Box::new(b.to_expression(&right.span));
            return self.deferred(ExpressionKind::Binary { operator, left, right }, span, marks);
        }
        let value = match (a.data(), b.data()) {
            (ValueData::Number(a), ValueData::Number(b)) if !equality => {
                self.arithmetic(operator, *a, *b, span)?
            }
            _ => {
                self.spend(a.weight().min(b.weight()) / 64, span)?;
                Value::bool(a.same(&b) == (operator == Operator::Equal))
            }
        };
        Ok(value.marked(&marks))
    }

    fn operand(
        &self,
        operator: Operator,
        value: &Value,
        span: &SourceSpan,
    ) -> Result<(), EvaluationError> {
        match value.data() {
            ValueData::Number(_) | ValueData::Deferred(_) => Ok(()),
            _ => {
                let summary = format!(
                    "an operand of `{}` must be a number, not {}",
                    operator.symbol(),
                    value.type_name()
                );
                let failure = EvaluationError::catchable(span, summary);
                Err(if operator == Operator::Add {
                    failure.hint("join strings in a template: `\"${a}${b}\"`")
                } else {
                    failure
                })
            }
        }
    }

    fn arithmetic(
        &self,
        operator: Operator,
        a: f64,
        b: f64,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let number = match operator {
            Operator::Less => return Ok(Value::bool(a < b)),
            Operator::LessOrEqual => return Ok(Value::bool(a <= b)),
            Operator::Greater => return Ok(Value::bool(a > b)),
            Operator::GreaterOrEqual => return Ok(Value::bool(a >= b)),
            Operator::Divide | Operator::Remainder if b == 0.0 => {
                return Err(EvaluationError::catchable(span, "division by zero"));
            }
            Operator::Add => a + b,
            Operator::Subtract => a - b,
            Operator::Multiply => a * b,
            Operator::Divide => a / b,
            Operator::Remainder => a % b,
            // These operators accept other types and are handled before.
            Operator::Equal | Operator::NotEqual | Operator::And | Operator::Or => {
                return Err(EvaluationError::catchable(
                    span,
                    format!("`{}` does not accept numbers", operator.symbol()),
                ));
            }
        };
        self.charge(Value::number(number), span)
    }

    fn logical(
        &mut self,
        operator: Operator,
        left: &Expression,
        right: &Expression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let what = format!("an operand of `{}`", operator.symbol());
        let a = self.value(left)?;
        let mut marks = a.marks();
        match self.known_boolean(&a, &what, &left.span)? {
            Some(flag) if flag == (operator == Operator::Or) => {
                Ok(Value::bool(flag).marked(&marks))
            }
            Some(_) => {
                let b = self.value(right)?;
                self.known_boolean(&b, &what, &right.span)?;
                self.right_operand_result(b.marked(&marks), operator, left, span)
            }
            None => {
                let right = Box::new(self.speculate(right, &mut marks)?);
                let left = Box::new(a.to_expression(&left.span));
                self.deferred(ExpressionKind::Binary { operator, left, right }, span, marks)
            }
        }
    }

    /// Returns the right operand as the result. A deferred one keeps its operator, so that the
    /// node checks its type.
    fn right_operand_result(
        &mut self,
        value: Value,
        operator: Operator,
        left: &Expression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        if !matches!(value.data(), ValueData::Deferred(_)) {
            return Ok(value);
        }
        let neutral = Expression::new(
            ExpressionKind::Literal((operator == Operator::And).into()),
            &left.span,
        );
        let left = Box::new(neutral);
        let right = Box::new(value.to_expression(span));
        self.deferred(ExpressionKind::Binary { operator, left, right }, span, value.marks())
    }

    pub(super) fn template(&mut self, parts: &[Expression], span: &SourceSpan) -> EvaluationResult {
        let mut marks = Marks::default();
        let mut text = KnownText::default();
        let mut written: Vec<Expression> = Vec::new();
        let mut weight = 0_u64;
        for part in parts {
            let value = self.value(part)?;
            marks.join(&value.marks());
            if !value.is_known() {
                weight = weight.saturating_add(value.weight());
                check_deferred_weight(weight)
                    .map_err(|error| EvaluationError::from_value_error(span, error))?;
            }
            match (scalar_text(&value), value.data()) {
                (Some(scalar), _) => {
                    let sensitive = value.own_marks().is_sensitive();
                    if sensitive != text.sensitive {
                        self.flush(&mut text, &mut written, span)?;
                        text.sensitive = sensitive;
                    }
                    text.text
                        .push(&scalar)
                        .map_err(|error| EvaluationError::from_value_error(span, error))?;
                }
                (None, ValueData::Deferred(_)) => {
                    self.flush(&mut text, &mut written, span)?;
                    written.push(value.to_expression(&part.span));
                }
                _ => {
                    let summary = format!("a template cannot contain {}", value.type_name());
                    let hint = match value.data() {
                        ValueData::Null => "set a default: `coalesce(x, \"\")`",
                        _ => "convert the value to a string: `join(\", \", x)` or `jsonencode(x)`",
                    };
                    return Err(EvaluationError::catchable(&part.span, summary).hint(hint));
                }
            }
        }
        self.flush(&mut text, &mut written, span)?;
        let known = |part: &Expression| {
            matches!(part.kind, ExpressionKind::Literal(_) | ExpressionKind::Hidden(_))
        };
        if !written.iter().all(known) {
            return self.deferred(ExpressionKind::Template(written), span, marks);
        }
        let mut whole = BoundedText::default();
        for part in &written {
            let piece = match &part.kind {
                ExpressionKind::Literal(Json::String(piece)) => whole.push(piece),
                ExpressionKind::Hidden(piece) => {
                    piece.json().as_str().map_or(Ok(()), |piece| whole.push(piece))
                }
                _ => Ok(()),
            };
            piece.map_err(|error| EvaluationError::from_value_error(span, error))?;
        }
        Ok(self.charge(whole.value(), span)?.marked(&marks))
    }

    /// Moves the collected text to the parts of a template.
    fn flush(
        &self,
        known: &mut KnownText,
        written: &mut Vec<Expression>,
        span: &SourceSpan,
    ) -> Result<(), EvaluationError> {
        let text = self.charge(std::mem::take(&mut known.text).value(), span)?;
        if !matches!(text.data(), ValueData::Text(text) if text.is_empty()) {
            let marks = if known.sensitive { Marks::sensitive() } else { Marks::default() };
            written.push(text.marked(&marks).to_expression(span));
        }
        Ok(())
    }

    pub(super) fn object(
        &mut self,
        members: &[(Expression, Expression)],
        span: &SourceSpan,
    ) -> EvaluationResult {
        let mut evaluated = Vec::with_capacity(members.len());
        for (key, value) in members {
            let name = self.value(key)?;
            let value = check_selection(self.member(value)?, name.marks().taint(), &key.span)?;
            evaluated.push((name, value));
        }
        let mut marks = Marks::default();
        let mut object = IndexMap::new();
        for ((key, value), (written, _)) in evaluated.iter().zip(members) {
            marks.join(&key.marks());
            match key.data() {
                ValueData::Text(name) => {
                    if object.insert(name.to_string(), value.clone()).is_some() {
                        return Err(EvaluationError::catchable(
                            &written.span,
                            "duplicate key in an object",
                        ));
                    }
                }
                ValueData::Deferred(_) => return self.defer_object(&evaluated, members, span),
                _ => {
                    return Err(EvaluationError::catchable(
                        &written.span,
                        format!("a key must be a string, not {}", key.type_name()),
                    ));
                }
            }
        }
        Ok(self.charge(Value::ordered_object(object), span)?.marked(&marks))
    }

    fn defer_object(
        &self,
        evaluated: &[(Value, Value)],
        members: &[(Expression, Expression)],
        span: &SourceSpan,
    ) -> EvaluationResult {
        let mut marks = Marks::default();
        self.check_deferred_size(evaluated.iter().flat_map(|(key, value)| [key, value]), span)?;
        let mut left_over = Vec::with_capacity(members.len());
        for ((key, value), (written_key, written)) in evaluated.iter().zip(members) {
            marks.join(&key.marks());
            marks.join(&value.marks());
            left_over
                .push((key.to_expression(&written_key.span), value.to_expression(&written.span)));
        }
        self.deferred(ExpressionKind::Object(left_over), span, marks)
    }
}
