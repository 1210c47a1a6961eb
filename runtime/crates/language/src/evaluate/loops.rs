//! `for` and splat expressions.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use runtime_model::expression::{Expression, ExpressionKind, For, ForForm, SourceSpan};

use super::{Evaluated, EvaluationError, Evaluator, selected};
use crate::functions::BoundedText;
use crate::value::{Data, FileUse, Marks, Taint, Value};

/// Results collected so far from the elements of a known collection.
enum Made {
    List(Vec<Value>),
    Object(IndexMap<String, Value>),
    Groups(BTreeMap<String, Vec<Value>>),
}

/// A key or condition is deferred, and therefore the whole loop is.
struct NotKnown;

impl Evaluator<'_> {
    pub(super) fn each(&mut self, each: &For, span: &SourceSpan) -> Evaluated {
        let of = self.value(&each.of)?;
        let elements: Vec<(Value, Value)> = match of.data() {
            Data::Deferred(_) => return self.left_over_for(each, &of, span),
            Data::List(items) => items.iter().enumerate().map(|(index, item)| (Value::count(index), item.clone())).collect(),
            Data::Object(members) => {
                let pair = |(key, value): (&String, &Value)| Ok((Value::text(key.as_str())?, value.clone()));
                members.iter().map(pair).collect::<Result<_, _>>().map_err(|error| EvaluationError::of_value(span, error))?
            }
            _ => {
                let summary = format!("a `for` expects a list or an object, found {}", of.type_name());
                return Err(EvaluationError::wrong(&each.of.span, summary));
            }
        };
        let mut marks = of.own_marks().clone();
        let mut made = match &each.form {
            ForForm::List | ForForm::Text => Made::List(Vec::new()),
            ForForm::Object { group: false, .. } => Made::Object(IndexMap::new()),
            ForForm::Object { group: true, .. } => Made::Groups(BTreeMap::new()),
        };
        // A list that only combines facts and secrets does not let the host choose among them.
        let is_combined = marks.is_sensitive() || marks.file() != FileUse::None;
        let taint = if is_combined { Taint::None } else { marks.taint() };
        for (key, value) in elements {
            let depth = self.bound.len();
            self.bound.extend(each.key.iter().map(|name| (name.clone(), key.clone().marked(of.own_marks()))));
            self.bound.push((each.value.clone(), value.marked(of.own_marks())));
            let done = self.element(each, taint, &mut made, &mut marks);
            self.bound.truncate(depth);
            if let Err(NotKnown) = done? {
                return self.left_over_for(each, &of, span);
            }
        }
        Ok(self.finish(each, made, span)?.marked(&marks))
    }

    /// Evaluates one element. Its names are already bound. `taint` is that of the collection.
    fn element(
        &mut self,
        each: &For,
        mut taint: Taint,
        made: &mut Made,
        marks: &mut Marks,
    ) -> Result<Result<(), NotKnown>, EvaluationError> {
        if let Some(condition) = &each.condition {
            let wanted = self.value(condition)?;
            marks.join(&wanted.marks());
            taint = taint.max(wanted.marks().taint());
            match self.truth(&wanted, "the condition", &condition.span)? {
                Some(true) => {}
                Some(false) => return Ok(Ok(())),
                None => return Ok(Err(NotKnown)),
            }
        }
        let ForForm::Object { key: written, .. } = &each.form else {
            // A text uses all of its bodies, so a failed body is an error here.
            let text = matches!(each.form, ForForm::Text);
            let value = if text { self.value(&each.body)? } else { self.member(&each.body)? };
            if let Made::List(items) = made {
                items.push(selected(value, taint, &each.of.span)?);
            }
            return Ok(Ok(()));
        };
        let key = self.value(written)?;
        marks.join(&key.marks());
        let name = match key.data() {
            Data::Text(name) => name.to_string(),
            Data::Deferred(_) => return Ok(Err(NotKnown)),
            _ => return Err(EvaluationError::wrong(&written.span, format!("a key must be a string, not {}", key.type_name()))),
        };
        let value = selected(self.member(&each.body)?, taint.max(key.marks().taint()), &each.of.span)?;
        match made {
            Made::Groups(groups) => groups.entry(name).or_default().push(value),
            Made::Object(members) => {
                if members.insert(name, value).is_some() {
                    let failure = EvaluationError::wrong(&written.span, "duplicate key in the result of a `for`");
                    return Err(failure.hint("to collect the values of each key in a list, write `...` after the value"));
                }
            }
            Made::List(_) => {}
        }
        Ok(Ok(()))
    }

    fn finish(&mut self, each: &For, made: Made, span: &SourceSpan) -> Evaluated {
        match made {
            Made::List(items) if matches!(each.form, ForForm::Text) => self.join(items, each, span),
            Made::List(items) => self.made(Value::list(items), span),
            Made::Object(members) => self.made(Value::ordered_object(members), span),
            Made::Groups(groups) => {
                let lists = groups.into_iter().map(|(key, items)| Ok((key, self.made(Value::list(items), span)?)));
                let lists = lists.collect::<Result<_, EvaluationError>>()?;
                self.made(Value::object(lists), span)
            }
        }
    }

    /// Joins the bodies of a `%{ for }`.
    fn join(&self, items: Vec<Value>, each: &For, span: &SourceSpan) -> Evaluated {
        let mut marks = Marks::default();
        items.iter().for_each(|item| marks.join(&item.marks()));
        if items.iter().any(|item| !item.is_known()) {
            self.check_parts(&items, span)?;
            let parts = items.iter().map(|item| item.to_expression(&each.body.span)).collect();
            return self.deferred(ExpressionKind::Template(parts), span, marks);
        }
        let mut text = BoundedText::default();
        for item in &items {
            match item.data() {
                Data::Text(part) => text.push(part).map_err(|error| EvaluationError::of_value(span, error))?,
                _ => {
                    return Err(EvaluationError::wrong(
                        &each.body.span,
                        format!("a template cannot contain {}", item.type_name()),
                    ));
                }
            }
        }
        Ok(self.made(text.value(), span)?.marked(&marks))
    }

    /// Defers the whole loop to the node.
    fn left_over_for(&mut self, each: &For, of: &Value, span: &SourceSpan) -> Evaluated {
        let mut marks = of.marks();
        let fresh = |name: &String| format!("{name}#{}", self.binders);
        let (key, value) = (each.key.as_ref().map(fresh), fresh(&each.value));
        let names = each.key.iter().zip(&key).chain([(&each.value, &value)]);
        let names: Vec<(String, String)> = names.map(|(name, fresh)| (name.clone(), fresh.clone())).collect();
        let (condition, form, body) = self.under_binder(&names, of, span, |evaluator| {
            let condition = each.condition.as_ref().map(|condition| evaluator.speculate(condition, &mut marks)).transpose()?;
            let form = match &each.form {
                ForForm::Object { key, group } => ForForm::Object { key: evaluator.speculate(key, &mut marks)?, group: *group },
                other => other.clone(),
            };
            Ok((condition, form, evaluator.speculate(&each.body, &mut marks)?))
        })?;
        let of = of.to_expression(&each.of.span);
        let taint = marks.taint();
        selected(
            self.deferred(ExpressionKind::For(Box::new(For { key, value, of, condition, form, body })), span, marks)?,
            taint,
            span,
        )
    }

    /// Evaluates with `names` bound to the fresh names that the node will bind.
    fn under_binder<T>(
        &mut self,
        names: &[(String, String)],
        of: &Value,
        span: &SourceSpan,
        evaluate: impl FnOnce(&mut Self) -> Result<T, EvaluationError>,
    ) -> Result<T, EvaluationError> {
        let depth = self.bound.len();
        for (name, fresh) in names {
            let element = self.deferred(ExpressionKind::Iterator(fresh.clone()), span, of.marks())?;
            self.bound.push((name.clone(), element));
        }
        self.binders += 1;
        let result = evaluate(self);
        self.binders -= 1;
        self.bound.truncate(depth);
        result
    }

    pub(super) fn splat(&mut self, of: &Expression, name: &str, each: &Expression, span: &SourceSpan) -> Evaluated {
        let collection = self.value(of)?;
        let elements = match collection.data() {
            Data::Deferred(_) => return self.left_over_splat(&collection, of, name, each, span),
            Data::Null => Vec::new(),
            Data::List(items) => items.to_vec(),
            _ => vec![collection.clone()],
        };
        let mut items = Vec::with_capacity(elements.len());
        for element in elements {
            self.bound.push((name.to_owned(), element));
            let item = self.member(each);
            self.bound.pop();
            items.push(item?);
        }
        Ok(self.made(Value::list(items), span)?.marked(collection.own_marks()))
    }

    fn left_over_splat(
        &mut self,
        of: &Value,
        written: &Expression,
        name: &str,
        each: &Expression,
        span: &SourceSpan,
    ) -> Evaluated {
        let mut marks = of.marks();
        let fresh = format!("{name}#{}", self.binders);
        let names = [(name.to_owned(), fresh.clone())];
        let each = self.under_binder(&names, of, span, |evaluator| evaluator.speculate(each, &mut marks))?;
        let kind = ExpressionKind::Splat { of: Box::new(of.to_expression(&written.span)), name: fresh, each: Box::new(each) };
        self.deferred(kind, span, marks)
    }
}
