//! Evaluates calls of functions, such as `upper("a")`.

use std::collections::BTreeMap;

use globset::GlobBuilder;
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::{NameError, SecretName};
use runtime_model::node_query::NodeQuery;
use serde_json::Value as Json;

use super::selection::{
    check_arguments, check_digest, check_jinja, check_part, check_selection, secret_selection_error,
};
use super::{EvaluationError, EvaluationResult, Evaluator, reject_failed_members};
use crate::functions::{Function, FunctionBody, SLOW_STEPS, SpecialFunction};
use crate::notation::WithNotation;
use crate::value::{FileUse, Marks, Taint, Value, ValueData};
use crate::{functions, jinja};

/// Bytes of a file that one step reads or hashes.
const FILE_BYTES_PER_STEP: u64 = 512;

/// Bytes of a template that one step parses.
const PARSED_BYTES_PER_STEP: u64 = 4;

/// Maximum length of a pattern of `fileset`, in bytes, and the steps that compiling each byte
/// costs.
const MAX_GLOB_BYTES: usize = 1024;
const STEPS_PER_GLOB_BYTE: usize = 20;

/// Steps that starting a Jinja template costs.
const JINJA_START_STEPS: u64 = 200;

/// Returns the mark of a file whose path has this taint.
fn file_use(taint: Taint) -> Marks {
    Marks::of_file(if taint == Taint::None { FileUse::Read } else { FileUse::Selected })
}

/// Returns the marks of a file's content.
fn file_marks(path: &Value) -> Marks {
    let mut marks = file_use(path.marks().taint());
    marks.join(&path.marks());
    marks
}

impl Evaluator<'_> {
    pub(super) fn call(
        &mut self,
        name: &str,
        arguments: &[Expression],
        expand: bool,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let function = functions::find(name).ok_or_else(|| {
            EvaluationError::catchable(span, format!("unknown function `{name}`"))
        })?;
        let (bytes_per_step, steps) = match function.run {
            FunctionBody::Special(SpecialFunction::Try) if !expand => {
                return self.try_each(arguments, span);
            }
            FunctionBody::Special(SpecialFunction::Can) if !expand => {
                return self.can(arguments, span);
            }
            FunctionBody::Special(special) => {
                let values = self.arguments(function, arguments, expand, span)?;
                return match values {
                    Ok(values) => self.special(special, &values, arguments, span),
                    Err(left_over) => Ok(left_over),
                };
            }
            FunctionBody::Pure(_) => (64, 0),
            FunctionBody::Pattern(_) => (1, 0),
            FunctionBody::Slow(_) => (64, SLOW_STEPS),
        };
        let values = match self.arguments(function, arguments, expand, span)? {
            Ok(values) => values,
            Err(left_over) => return Ok(left_over),
        };
        check_digest(name, &values, self.scope.taint(&[]), span)?;
        let picked = check_arguments(name, &values, span)?;
        let mut marks = picked.clone();
        values.iter().for_each(|value| marks.join(&value.marks()));
        if let Some(inspected) = functions::inspected_parts(name, &values) {
            // The other parts pass through with their own marks.
            let result_marks = if functions::compares_members(name) {
                marks.without_sensitivity()
            } else {
                marks.only_resources()
            };
            marks = picked.without_sensitivity();
            marks.join(&result_marks);
            inspected.iter().for_each(|part| marks.join(part.own_marks()));
        } else if let Some(error) =
            values.iter().find_map(|value| value.failures().first().copied())
            && !(functions::may_skip_members(name) && values.iter().any(Value::has_deferred))
        {
            return Err(EvaluationError::Catchable(Box::new(error.clone())));
        } else if values.iter().any(|value| !value.is_known()) {
            self.check_deferred_size(&values, span)?;
            let written =
                |index: usize| arguments.get(index).map_or(span, |argument| &argument.span);
            let arguments = values
                .iter()
                .enumerate()
                .map(|(index, value)| value.to_expression(written(index)))
                .collect();
            return self.deferred_call(name, arguments, span, marks);
        }
        let weight: u64 = values.iter().map(Value::weight).sum();
        self.spend(weight / bytes_per_step + steps, span)?;
        let value = match function.run {
            FunctionBody::Pattern(_) => self.run_timed(span, || function.apply(&values))?,
            _ => function.apply(&values),
        };
        let value = value
            .map_err(|message| EvaluationError::catchable(span, format!("`{name}`: {message}")))?;
        self.spend(value.weight() / 64, span)?;
        Ok(value.marked(&marks))
    }

    fn deferred_call(
        &self,
        name: &str,
        arguments: Vec<Expression>,
        span: &SourceSpan,
        marks: Marks,
    ) -> EvaluationResult {
        let kind = ExpressionKind::Call { name: name.to_owned(), arguments, expand: false };
        self.deferred(kind, span, marks)
    }

    fn run_timed<T>(
        &self,
        span: &SourceSpan,
        work: impl FnOnce() -> T,
    ) -> Result<T, EvaluationError> {
        self.scope.budget().time(work).map_err(|limit| EvaluationError::fatal(span, limit))
    }

    /// Evaluates the arguments, and expands the last one for `...`. If that one is deferred,
    /// returns the whole call as a deferred value in `Err`.
    fn arguments(
        &mut self,
        function: &'static Function,
        arguments: &[Expression],
        expand: bool,
        span: &SourceSpan,
    ) -> Result<Result<Vec<Value>, Value>, EvaluationError> {
        let mut values =
            arguments.iter().map(|argument| self.value(argument)).collect::<Result<Vec<_>, _>>()?;
        if expand && let Some(last) = values.pop() {
            match last.data() {
                ValueData::List(items) => {
                    values.extend(items.iter().map(|item| item.clone().marked(last.own_marks())))
                }
                ValueData::Deferred(_) => {
                    values.push(last);
                    return self.deferred_expansion(function, &values, arguments, span).map(Err);
                }
                _ => {
                    let at = arguments.last().map_or(span, |argument| &argument.span);
                    return Err(EvaluationError::catchable(
                        at,
                        format!("`...` expects a list, found {}", last.type_name()),
                    ));
                }
            }
        }
        if let Err(expected) = function.check_count(values.len(), false) {
            return Err(EvaluationError::catchable(
                span,
                format!("`{}` expects {expected}, found {}", function.name, values.len()),
            ));
        }
        Ok(Ok(values))
    }

    fn deferred_expansion(
        &self,
        function: &Function,
        values: &[Value],
        written: &[Expression],
        span: &SourceSpan,
    ) -> EvaluationResult {
        let mut marks = Marks::default();
        values.iter().for_each(|value| marks.join(&value.marks()));
        self.check_deferred_size(values, span)?;
        check_digest(function.name, values, self.scope.taint(&[]), span)?;
        marks.join(&check_arguments(function.name, values, span)?);
        let arguments = values
            .iter()
            .zip(written)
            .map(|(value, written)| value.to_expression(&written.span))
            .collect();
        self.deferred(
            ExpressionKind::Call { name: function.name.to_owned(), arguments, expand: true },
            span,
            marks,
        )
    }

    /// Evaluates an argument of `try` or `can`.
    fn evaluate_catchable(&mut self, argument: &Expression) -> EvaluationResult {
        let outer = std::mem::replace(&mut self.in_try, true);
        let value = self.value(argument).and_then(reject_failed_members);
        self.in_try = outer;
        value
    }

    fn try_each(&mut self, arguments: &[Expression], span: &SourceSpan) -> EvaluationResult {
        let mut last =
            EvaluationError::catchable(span, "`try` expects at least 1 argument, found 0");
        let mut taint = Taint::None;
        for (index, argument) in arguments.iter().enumerate() {
            match self.evaluate_catchable(argument) {
                Ok(value) if value.is_known() => {
                    // With another answer, the host could have made this argument fail.
                    if index + 1 < arguments.len() {
                        check_part(&value, value.own_marks().taint(), span)?;
                    }
                    return Ok(check_selection(value, taint, span)?.marked(&Marks::tainted(taint)));
                }
                Ok(value) => {
                    let rest = &arguments[index + 1..];
                    let deciding = self.taint_of_deferred(&value);
                    // The host decides whether this argument fails.
                    if deciding != Taint::None {
                        for fallback in rest.iter() {
                            self.value(fallback)
                                .map_or(Ok(()), |fallback| check_part(&fallback, deciding, span))?;
                        }
                    }
                    return check_selection(
                        self.deferred_try(value, argument, rest, span)?,
                        taint,
                        span,
                    );
                }
                Err(failure @ EvaluationError::Catchable(_)) => {
                    taint = taint.max(self.taint_of_failed(argument));
                    last = failure;
                }
                Err(failure) => return Err(failure),
            }
        }
        Err(last)
    }

    fn deferred_try(
        &mut self,
        value: Value,
        written: &Expression,
        rest: &[Expression],
        span: &SourceSpan,
    ) -> EvaluationResult {
        let mut marks = value.marks();
        let mut arguments = vec![value.to_expression(&written.span)];
        for argument in rest {
            arguments.push(self.speculate(argument, &mut marks)?);
        }
        self.deferred_call("try", arguments, span, marks)
    }

    fn can(&mut self, arguments: &[Expression], span: &SourceSpan) -> EvaluationResult {
        let Some(argument) = arguments.first() else {
            return Err(EvaluationError::catchable(span, "`can` expects 1 argument, found 0"));
        };
        match self.evaluate_catchable(argument) {
            Ok(value) if value.is_known() => Ok(Value::bool(true).marked(&value.marks())),
            Ok(value) => {
                let arguments = vec![value.to_expression(&argument.span)];
                self.deferred_call("can", arguments, span, value.marks())
            }
            Err(EvaluationError::Catchable(_)) => {
                Ok(Value::bool(false).marked(&Marks::tainted(self.taint_of_failed(argument))))
            }
            Err(failure) => Err(failure),
        }
    }

    fn special(
        &mut self,
        special: SpecialFunction,
        values: &[Value],
        written: &[Expression],
        span: &SourceSpan,
    ) -> EvaluationResult {
        let value = |index: usize| {
            values.get(index).ok_or_else(|| EvaluationError::catchable(span, "missing argument"))
        };
        let at = |index: usize| written.get(index).map_or(span, |argument| &argument.span);
        let first = value(0)?;
        match special {
            SpecialFunction::Try | SpecialFunction::Can => {
                Err(EvaluationError::catchable(span, "`try` and `can` do not support `...`"))
            }
            SpecialFunction::Sensitive => self.sensitive(first, at(0), span),
            SpecialFunction::Nonsensitive => self.nonsensitive(first, at(0), span),
            SpecialFunction::IsSensitive => Ok(Value::bool(first.marks().is_sensitive())),
            SpecialFunction::IsGenerated => {
                let expression = first.to_expression(span);
                let mut reads = runtime_model::secret::SecretReads::default();
                reads.add(&expression);
                Ok(Value::bool(!reads.generated.is_empty()))
            }
            SpecialFunction::Secret(function) => self.secret(function, first, at(0), span),
            SpecialFunction::Query(query) => self.query(query, first, at(0), span),
            SpecialFunction::File => {
                let text = self.scope.file(&self.file_path(first, at(0))?, at(0))?;
                Ok(self.charge(Value::text(text), span)?.marked(&file_marks(first)))
            }
            SpecialFunction::FileForm(form) => {
                let bytes = self.scope.file_bytes(&self.file_path(first, at(0))?, at(0))?;
                self.spend(bytes.len() as u64 / FILE_BYTES_PER_STEP, span)?;
                Ok(self.charge(Value::text(form.of(&bytes)), span)?.marked(&file_marks(first)))
            }
            SpecialFunction::FileExists => {
                let exists = self.scope.file_exists(&self.path(first, at(0))?, at(0))?;
                Ok(Value::bool(exists).marked(first.own_marks()))
            }
            SpecialFunction::HostFacts => match first.data() {
                ValueData::Text(name)
                    if !first.marks().is_sensitive() && first.marks().taint() == Taint::None =>
                {
                    let facts = self.scope.host_facts(name, at(0))?;
                    Ok(self
                        .charge(Value::from_json(&facts), span)?
                        .marked(&Marks::tainted(Taint::Host)))
                }
                _ => Err(EvaluationError::fatal(
                    at(0),
                    "the name of a host must be a string that is neither sensitive nor from facts",
                )),
            },
            SpecialFunction::FileSet => self.file_set((first, at(0)), (value(1)?, at(1)), span),
            SpecialFunction::TemplateFile => {
                let template = self.scope.template(&self.file_path(first, at(0))?, at(0))?;
                self.render(&template, &file_marks(first), (value(1)?, at(1)), span)
            }
            SpecialFunction::TemplateString => {
                let text = match first.data() {
                    ValueData::Text(text) => text,
                    ValueData::Deferred(_) => {
                        return Err(EvaluationError::fatal(
                            at(0),
                            "the template must be known on the controller",
                        ));
                    }
                    _ => {
                        return Err(EvaluationError::catchable(
                            at(0),
                            format!("the template must be a string, not {}", first.type_name()),
                        ));
                    }
                };
                if first.marks().taint() == Taint::Host {
                    let failure = EvaluationError::fatal(
                        at(0),
                        "a fact of the host is part of a template, which can read files",
                    );
                    return Err(failure.hint("pass the fact as a variable of the template"));
                }
                check_selection(value(1)?.clone(), first.marks().taint(), at(0))?;
                self.spend(text.len() as u64 / PARSED_BYTES_PER_STEP, span)?;
                let is_sensitive = first.marks().is_sensitive();
                let template = self.scope.template_string(text, is_sensitive, at(0));
                let rendered = template.and_then(|template| {
                    self.render(&template, &first.marks(), (value(1)?, at(1)), span)
                });
                // Names in the template are part of its text.
                rendered.map_err(|failure| {
                    if is_sensitive {
                        EvaluationError::catchable(at(0), "cannot render the sensitive template")
                    } else {
                        failure
                    }
                })
            }
            SpecialFunction::JinjaFile => self.jinja_file((first, at(0)), (value(1)?, at(1)), span),
        }
    }

    /// Marks a value as sensitive. The node marks a deferred value again.
    fn sensitive(
        &mut self,
        value: &Value,
        written: &SourceSpan,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let value = &reject_failed_members(value.clone())?;
        if value.marks().is_selected() {
            return Err(EvaluationError::Fatal(Box::new(secret_selection_error(written))));
        }
        if value.is_known() {
            return Ok(value.clone().marked(&Marks::sensitive_at(span)));
        }
        let mut marks = value.marks();
        marks.join(&Marks::sensitive_at(span));
        let arguments = vec![value.to_expression(written)];
        self.deferred_call("sensitive", arguments, span, marks)
    }

    /// Removes the sensitive mark. For a deferred value, the node removes it.
    fn nonsensitive(
        &mut self,
        value: &Value,
        written: &SourceSpan,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let revealed = value.revealed();
        if value.is_known() || !value.marks().is_sensitive() {
            return Ok(revealed);
        }
        let value = &reject_failed_members(value.clone())?;
        let arguments = vec![value.to_expression(written)];
        self.deferred_call("nonsensitive", arguments, span, revealed.marks())
    }

    fn secret(
        &mut self,
        function: &str,
        name: &Value,
        written: &SourceSpan,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let constant = match name.data() {
            ValueData::Text(text) if !name.marks().is_sensitive() => text,
            ValueData::Text(_) | ValueData::Deferred(_) => {
                let failure = EvaluationError::fatal(
                    written,
                    "the name of a secret must be known on the controller, and cannot be sensitive",
                );
                return Err(
                    failure.hint("write the name as a constant, such as `secret(\"db_password\")`")
                );
            }
            _ => {
                return Err(EvaluationError::fatal(
                    written,
                    format!("the name of a secret must be a string, not {}", name.type_name()),
                ));
            }
        };
        let name: SecretName = constant
            .parse()
            .map_err(|error: NameError| EvaluationError::fatal(written, error.to_string()))?;
        Ok(self
            .scope
            .secret(function, &name, span)?
            .marked(&Marks::sensitive())
            .marked(&Marks::tainted(self.scope.taint(&[]))))
    }

    fn query(
        &self,
        query: NodeQuery,
        subject: &Value,
        written: &SourceSpan,
        span: &SourceSpan,
    ) -> EvaluationResult {
        let name = query.as_str();
        let subject = match subject.data() {
            ValueData::Text(text) if !subject.marks().is_sensitive() => text,
            ValueData::Text(_) | ValueData::Deferred(_) => {
                let summary = format!(
                    "the argument of `{name}` must be known on the controller, and cannot be sensitive"
                );
                return Err(EvaluationError::fatal(written, summary)
                    .hint("use a constant, or pass the node's facts with `--target`"));
            }
            _ => {
                return Err(EvaluationError::fatal(
                    written,
                    format!("`{name}` expects a string, not {}", subject.type_name()),
                ));
            }
        };
        query
            .check(subject)
            .map_err(|message| EvaluationError::fatal(written, format!("`{name}`: {message}")))?;
        if let Some(answer) = self.scope.query(query, subject, span)? {
            return self.charge(Value::from_json(&answer), span);
        }
        let subject =
            Expression::new(ExpressionKind::Literal(Json::String(subject.to_string())), written);
        self.deferred_call(name, vec![subject], span, Marks::tainted(self.scope.taint(&[])))
    }

    fn path(&self, value: &Value, span: &SourceSpan) -> Result<String, EvaluationError> {
        if value.marks().is_sensitive() {
            let failure = EvaluationError::fatal(span, "the path of a file cannot be sensitive");
            return Err(failure.map(|message| value.marks().explain(message)));
        }
        match value.data() {
            ValueData::Text(path) => {
                self.scope.check_path(path, value.marks().taint(), span).map(|()| path.to_string())
            }
            ValueData::Deferred(_) => {
                let failure = EvaluationError::fatal(
                    span,
                    "the path of a file must be known on the controller",
                );
                Err(failure.hint("call the function in each branch of a conditional, or pass the node's facts with `--target`"))
            }
            _ => Err(EvaluationError::catchable(
                span,
                format!("the path of a file must be a string, not {}", value.type_name()),
            )),
        }
    }

    /// Returns the path of a file that must exist.
    fn file_path(&self, value: &Value, span: &SourceSpan) -> Result<String, EvaluationError> {
        let path = self.path(value, span)?;
        if self.in_try && !self.scope.file_exists(&path, span)? {
            return Err(EvaluationError::catchable(
                span,
                format!("the file `{path}` does not exist"),
            ));
        }
        Ok(path)
    }

    fn file_set(
        &mut self,
        (directory, directory_at): (&Value, &SourceSpan),
        (pattern, pattern_at): (&Value, &SourceSpan),
        span: &SourceSpan,
    ) -> EvaluationResult {
        let path = self.path(directory, directory_at)?;
        let text = self.path(pattern, pattern_at)?;
        if text.len() > MAX_GLOB_BYTES {
            return Err(EvaluationError::catchable(
                pattern_at,
                format!("the pattern exceeds {MAX_GLOB_BYTES} bytes"),
            ));
        }
        self.spend((STEPS_PER_GLOB_BYTE * text.len()) as u64, span)?;
        let glob = GlobBuilder::new(&text).literal_separator(true).build();
        let glob = glob
            .map_err(|error| {
                EvaluationError::catchable(pattern_at, format!("invalid pattern: {}", error.kind()))
            })?
            .compile_matcher();
        let files = self.run_timed(span, || self.scope.files(&path, directory_at))??;
        self.spend(files.len() as u64, span)?;
        let files = files
            .into_iter()
            .filter(|file| glob.is_match(file))
            .map(Value::text)
            .collect::<Result<_, _>>();
        let files = self.charge(files.and_then(Value::list), span)?;
        Ok(files.marked(directory.own_marks()).marked(pattern.own_marks()))
    }

    fn jinja_file(
        &mut self,
        (path, path_at): (&Value, &SourceSpan),
        (argument, argument_span): (&Value, &SourceSpan),
        span: &SourceSpan,
    ) -> EvaluationResult {
        let located = self.file_path(path, path_at)?;
        let template = self.scope.file(&located, path_at)?.to_string();
        let variables =
            serde_json::to_string(&WithNotation(&reject_failed_members(argument.clone())?))
                .ok()
                .filter(|json| json.starts_with('{'));
        let Some(variables) = variables else {
            let failure = EvaluationError::fatal(
                argument_span,
                "the variables of a Jinja template must be an object that the controller knows",
            );
            return Err(
                failure.hint("pass the node's facts with `--target`, or use `templatefile`")
            );
        };
        let mut marks = file_marks(path);
        marks.join(&argument.marks());
        let mut bytes = template.len() as u64 + argument.weight();
        let mut request = jinja::RenderRequest {
            template,
            includes: BTreeMap::new(),
            variables,
            shows_values: !marks.is_sensitive(),
        };
        loop {
            self.spend(JINJA_START_STEPS + bytes / FILE_BYTES_PER_STEP, span)?;
            let taint = check_jinja(&request, argument, argument_span)?;
            let jinja::RenderOutput { text, fuel } = self.scope.jinja(&request, path_at)?;
            self.spend(fuel, span)?;
            let name = match text {
                Ok(text) => return Ok(self.charge(Value::text(text), span)?.marked(&marks)),
                Err(jinja::RenderError::Invalid(message)) => {
                    return Err(EvaluationError::catchable(path_at, message));
                }
                Err(jinja::RenderError::Needs(name)) => name,
            };
            // Messages quote the name, so it must not come from a sensitive variable.
            let is_written = request
                .includes
                .values()
                .flatten()
                .chain([&request.template])
                .any(|source| source.contains(&name));
            if !is_written && !request.shows_values {
                return Err(EvaluationError::fatal(
                    path_at,
                    "a template with sensitive variables must name other templates by constants",
                ));
            }
            let source = self.included_template(&located, &name, taint, path_at)?;
            marks.join(&file_use(taint));
            bytes += source.as_ref().map_or(0, String::len) as u64;
            request.includes.insert(name, source);
        }
    }

    /// Returns the text of a Jinja template that the one at `path` names. Looks where Ansible does.
    fn included_template(
        &self,
        path: &str,
        name: &str,
        taint: Taint,
        span: &SourceSpan,
    ) -> Result<Option<String>, EvaluationError> {
        let beside = path.rsplit_once('/').map(|(directory, _)| format!("{directory}/{name}"));
        for candidate in [format!("templates/{name}"), name.to_owned()].into_iter().chain(beside) {
            self.scope.check_path(&candidate, taint, span)?;
            if self.scope.file_exists(&candidate, span)? {
                return Ok(Some(self.scope.file(&candidate, span)?.to_string()));
            }
        }
        Ok(None)
    }

    /// Renders a template with the variables in `argument`. `marks` are those of the template.
    fn render(
        &mut self,
        template: &Expression,
        marks: &Marks,
        (argument, argument_span): (&Value, &SourceSpan),
        span: &SourceSpan,
    ) -> EvaluationResult {
        let members = match argument.data() {
            ValueData::Object(members) => members,
            ValueData::Deferred(_) => {
                return Err(EvaluationError::fatal(
                    argument_span,
                    "the names of template variables must be known on the controller",
                ));
            }
            _ => {
                return Err(EvaluationError::catchable(
                    argument_span,
                    format!("the variables must be an object, not {}", argument.type_name()),
                ));
            }
        };
        let mut marks = marks.clone();
        marks.join(argument.own_marks());
        let taint = Marks::tainted(argument.own_marks().taint());
        let bound = members
            .iter()
            .map(|(name, value)| (name.clone(), value.clone().marked(&taint)))
            .collect();
        let depth = self.depth;
        let deferred_loop_depth = self.deferred_loop_depth;
        let mut inner = Evaluator {
            scope: self.scope,
            bound,
            in_template: !argument.own_marks().is_sensitive(),
            in_try: self.in_try,
            depth,
            deferred_loop_depth,
        };
        let rendered = inner.value(template);
        let rendered = rendered
            .map_err(|failure| failure.map(|message| message.related(span, "rendered here")))?;
        Ok(rendered.marked(&marks))
    }
}
