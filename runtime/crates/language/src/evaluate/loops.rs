//! `for` and splat expressions.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use runtime_model::expression::{Expression, ExpressionKind, ForExpression, ForForm, SourceSpan};

use super::{EvaluationError, EvaluationResult, Evaluator, check_selection};
use crate::functions::BoundedText;
use crate::value::{FileUse, Marks, Taint, Value, ValueData};

/// Results collected so far from the elements of a known collection.
enum LoopAccumulator {
    List(Vec<Value>),
    Object(IndexMap<String, Value>),
    Groups(BTreeMap<String, Vec<Value>>),
}

/// A key or condition is deferred, and therefore the whole loop is.
struct DeferredLoop;

impl Evaluator<'_> {
    pub(super) fn evaluate_for(
        &mut self,
        each: &ForExpression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let of = self.value(&each.of)?;
        let elements: Vec<(Value, Value)> = match of.data() {
            ValueData::Deferred(_) => return self.defer_loop(each, &of, span),
            ValueData::List(items) => items
                .iter()
                .enumerate()
                .map(|(index, item)| (Value::count(index), item.clone()))
                .collect(),
            ValueData::Object(members) => {
                let pair = |(key, value): (&String, &Value)| {
                    Ok((Value::text(key.as_str())?, value.clone()))
                };
                members
                    .iter()
                    .map(pair)
                    .collect::<Result<_, _>>()
                    .map_err(|error| EvaluationError::from_value_error(span, error))?
            }
            _ => {
                let summary =
                    format!("a `for` expects a list or an object, found {}", of.type_name());
                return Err(EvaluationError::catchable(&each.of.span, summary));
            }
        };
        let mut marks = of.own_marks().clone();
        let mut accumulator = match &each.form {
            ForForm::List | ForForm::Text => LoopAccumulator::List(Vec::new()),
            ForForm::Object { group: false, .. } => LoopAccumulator::Object(IndexMap::new()),
            ForForm::Object { group: true, .. } => LoopAccumulator::Groups(BTreeMap::new()),
        };
        // A list that only combines facts and secrets does not let the host choose among them.
        let is_combined = marks.is_sensitive() || marks.file() != FileUse::None;
        let taint = if is_combined { Taint::None } else { marks.taint() };
        for (key, value) in elements {
            let depth = self.bound.len();
            self.bound.extend(
                each.key.iter().map(|name| (name.clone(), key.clone().marked(of.own_marks()))),
            );
            self.bound.push((each.value.clone(), value.marked(of.own_marks())));
            let done = self.accumulate_element(each, taint, &mut accumulator, &mut marks);
            self.bound.truncate(depth);
            if let Err(DeferredLoop) = done? {
                return self.defer_loop(each, &of, span);
            }
        }
        Ok(self.finish(each, accumulator, span)?.marked(&marks))
    }

    /// Evaluates one element. Its names are already bound. `taint` is that of the collection.
    fn accumulate_element(
        &mut self,
        each: &ForExpression,
        mut taint: Taint,
        accumulator: &mut LoopAccumulator,
        marks: &mut Marks,
    ) -> Result<Result<(), DeferredLoop>, EvaluationError> {
        if let Some(condition) = &each.condition {
            let condition_value = self.value(condition)?;
            marks.join(&condition_value.marks());
            taint = taint.max(condition_value.marks().taint());
            match self.known_boolean(&condition_value, "the condition", &condition.span)? {
                Some(true) => {}
                Some(false) => return Ok(Ok(())),
                None => return Ok(Err(DeferredLoop)),
            }
        }
        let ForForm::Object { key: written, .. } = &each.form else {
            // A text uses all of its bodies, so a failed body is an error here.
            let text = matches!(each.form, ForForm::Text);
            let value = if text { self.value(&each.body)? } else { self.member(&each.body)? };
            if let LoopAccumulator::List(items) = accumulator {
                items.push(check_selection(value, taint, &each.of.span)?);
            }
            return Ok(Ok(()));
        };
        let key = self.value(written)?;
        marks.join(&key.marks());
        let name = match key.data() {
            ValueData::Text(name) => name.to_string(),
            ValueData::Deferred(_) => return Ok(Err(DeferredLoop)),
            _ => {
                return Err(EvaluationError::catchable(
                    &written.span,
                    format!("a key must be a string, not {}", key.type_name()),
                ));
            }
        };
        let value = check_selection(
            self.member(&each.body)?,
            taint.max(key.marks().taint()),
            &each.of.span,
        )?;
        match accumulator {
            LoopAccumulator::Groups(groups) => groups.entry(name).or_default().push(value),
            LoopAccumulator::Object(members) => {
                if members.insert(name, value).is_some() {
                    let failure = EvaluationError::catchable(
                        &written.span,
                        "duplicate key in the result of a `for`",
                    );
                    return Err(failure.hint(
                        "to collect the values of each key in a list, write `...` after the value",
                    ));
                }
            }
            LoopAccumulator::List(_) => {}
        }
        Ok(Ok(()))
    }

    fn finish(
        &mut self,
        each: &ForExpression,
        accumulator: LoopAccumulator,
        span: &SourceSpan,
    ) -> EvaluationResult {
        match accumulator {
            LoopAccumulator::List(items) if matches!(each.form, ForForm::Text) => {
                self.join_template_bodies(items, each, span)
            }
            LoopAccumulator::List(items) => self.charge(Value::list(items), span),
            LoopAccumulator::Object(members) => self.charge(Value::ordered_object(members), span),
            LoopAccumulator::Groups(groups) => {
                let lists = groups
                    .into_iter()
                    .map(|(key, items)| Ok((key, self.charge(Value::list(items), span)?)));
                let lists = lists.collect::<Result<_, EvaluationError>>()?;
                self.charge(Value::object(lists), span)
            }
        }
    }

    /// Joins the bodies of a `%{ for }`.
    fn join_template_bodies(
        &self,
        items: Vec<Value>,
        each: &ForExpression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let mut marks = Marks::default();
        items.iter().for_each(|item| marks.join(&item.marks()));
        if items.iter().any(|item| !item.is_known()) {
            self.check_deferred_size(&items, span)?;
            let parts = items.iter().map(|item| item.to_expression(&each.body.span)).collect();
            return self.deferred(ExpressionKind::Template(parts), span, marks);
        }
        let mut text = BoundedText::default();
        for item in &items {
            match item.data() {
                ValueData::Text(part) => text
                    .push(part)
                    .map_err(|error| EvaluationError::from_value_error(span, error))?,
                _ => {
                    return Err(EvaluationError::catchable(
                        &each.body.span,
                        format!("a template cannot contain {}", item.type_name()),
                    ));
                }
            }
        }
        Ok(self.charge(text.value(), span)?.marked(&marks))
    }

    /// Defers the whole loop to the node.
    fn defer_loop(
        &mut self,
        each: &ForExpression,
        of: &Value,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let mut marks = of.marks();
        let fresh = |name: &String| format!("{name}#{}", self.deferred_loop_depth);
        let key = each.key.as_ref().map(fresh);
        let value = fresh(&each.value);
        let names = each.key.iter().zip(&key).chain([(&each.value, &value)]);
        let names: Vec<(String, String)> =
            names.map(|(name, fresh)| (name.clone(), fresh.clone())).collect();
        let (condition, form, body) =
            self.with_deferred_bindings(&names, of, span, |evaluator| {
                let condition = each
                    .condition
                    .as_ref()
                    .map(|condition| evaluator.speculate(condition, &mut marks))
                    .transpose()?;
                let form = match &each.form {
                    ForForm::Object { key, group } => ForForm::Object {
                        key: evaluator.speculate(key, &mut marks)?,
                        group: *group,
                    },
                    other => other.clone(),
                };
                Ok((condition, form, evaluator.speculate(&each.body, &mut marks)?))
            })?;
        let of = of.to_expression(&each.of.span);
        let taint = marks.taint();
        check_selection(
            self.deferred(
                ExpressionKind::For(Box::new(ForExpression {
                    key,
                    value,
                    of,
                    condition,
                    form,
                    body,
                })),
                span,
                marks,
            )?,
            taint,
            span,
        )
    }

    /// Evaluates with `names` bound to the fresh names that the node will bind.
    fn with_deferred_bindings<T>(
        &mut self,
        names: &[(String, String)],
        of: &Value,
        span: &SourceSpan,
        evaluate: impl FnOnce(&mut Self) -> Result<T, EvaluationError>,
    ) -> Result<T, EvaluationError> {
        let depth = self.bound.len();
        for (name, fresh) in names {
            let element =
                self.deferred(ExpressionKind::Iterator(fresh.clone()), span, of.marks())?;
            self.bound.push((name.clone(), element));
        }
        self.deferred_loop_depth += 1;
        let result = evaluate(self);
        self.deferred_loop_depth -= 1;
        self.bound.truncate(depth);
        result
    }

    pub(super) fn splat(
        &mut self,
        of: &Expression,
        name: &str,
        each: &Expression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let collection = self.value(of)?;
        let elements = match collection.data() {
            ValueData::Deferred(_) => return self.defer_splat(&collection, of, name, each, span),
            ValueData::Null => Vec::new(),
            ValueData::List(items) => items.to_vec(),
            _ => vec![collection.clone()],
        };
        let mut items = Vec::with_capacity(elements.len());
        for element in elements {
            self.bound.push((name.to_owned(), element));
            let item = self.member(each);
            self.bound.pop();
            items.push(item?);
        }
        Ok(self.charge(Value::list(items), span)?.marked(collection.own_marks()))
    }

    fn defer_splat(
        &mut self,
        of: &Value,
        written: &Expression,
        name: &str,
        each: &Expression,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let mut marks = of.marks();
        let fresh = format!("{name}#{}", self.deferred_loop_depth);
        let names = [(name.to_owned(), fresh.clone())];
        let each = self.with_deferred_bindings(&names, of, span, |evaluator| {
            evaluator.speculate(each, &mut marks)
        })?;
        let kind = ExpressionKind::Splat {
            of: Box::new(of.to_expression(&written.span)),
            name: fresh,
            each: Box::new(each),
        };
        self.deferred(kind, span, marks)
    }
}
