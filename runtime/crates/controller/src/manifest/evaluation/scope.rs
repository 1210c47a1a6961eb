//! Names that expressions of a manifest can read: variables, locals, facts, exports and files.

use std::sync::Arc;
use std::time::{Duration, Instant};

use runtime_language::diagnostic::Diagnostic;
use runtime_language::evaluate::{
    Budget, EvaluationError, EvaluationResult, EvaluationScope, evaluate, secret_selection_error,
};
use runtime_language::names::{host_member, local_of, output, parameter, split_local};
use runtime_language::source::SourceText;
use runtime_language::value::{Marks, Taint, Value, ValueData};
use runtime_language::{Lowering, jinja, parse, suggest};
use runtime_model::expression::{EachPart, Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::ResourceId;
use runtime_model::node_query::NodeQuery;
use serde_json::Value as Json;

use super::evaluation_stack::{EvaluationFrame, MAX_EXPORT_DEPTH};
use super::instances::each_key;
use super::{Evaluation, EvaluationStack, ExportReadError, ExportedValue, Exports};
use crate::manifest::git::split_copy;
use crate::manifest::{FileError, ManifestVariable, OtherFacts, Repetition};

/// Scope of one expression.
pub(super) struct ExpressionScope<'e> {
    pub(super) evaluation: &'e Evaluation,
    pub(super) exports: &'e dyn Exports,
    pub(super) stack: &'e EvaluationStack,
    /// Source of `each`.
    pub(super) repetition: &'e Repetition,
}

impl ExpressionScope<'_> {
    /// Returns an error if `frame` is already on the stack.
    pub(super) fn cycle(
        &self,
        frame: &EvaluationFrame,
        span: &SourceSpan,
    ) -> Option<EvaluationError> {
        let cycle = self.stack.cycle(frame)?;
        let message =
            Diagnostic::error(span, "circular reference").label("closes the cycle").note(cycle);
        Some(EvaluationError::Fatal(Box::new(message)))
    }

    /// Returns the path of a file relative to the manifest's directory.
    fn resolve_path(&self, path: &str, span: &SourceSpan) -> Result<String, EvaluationError> {
        self.evaluation
            .manifest
            .resolve_path(path, span)
            .map_err(|error| unreadable_file_error(path, &error, span))
    }

    fn parse_template(
        &self,
        source: SourceText,
        span: &SourceSpan,
    ) -> Result<Arc<Expression>, EvaluationError> {
        let source = Arc::new(source);
        self.evaluation.state().texts.add(source.clone());
        let parsed = parse::template(&source).map_err(|error| {
            EvaluationError::Fatal(Box::new((*error).related(span, "read here")))
        })?;
        let mut lowering = Lowering::of_template(&source);
        let template = Arc::new(lowering.template_file(&parsed));
        let mut errors = lowering.into_errors().into_iter();
        let Some(first) = errors.next() else { return Ok(template) };
        errors.for_each(|error| self.evaluation.add(error));
        Err(EvaluationError::Fatal(Box::new(first.related(span, "read here"))))
    }
}

impl EvaluationScope for ExpressionScope<'_> {
    fn budget(&self) -> &Budget {
        &self.evaluation.budget
    }

    fn variable(&self, name: &str, span: &SourceSpan, depth: u32) -> EvaluationResult {
        match self.evaluation.variables.get(name) {
            Some(value) => Ok(value.clone()),
            None if self
                .evaluation
                .manifest
                .variables
                .get(name)
                .is_some_and(|variable| variable.has_default) =>
            {
                self.local(&parameter(name), span, depth)
            }
            // The variable has no valid value. Its error is already reported.
            None if self.evaluation.manifest.variables.contains_key(name) => {
                Err(EvaluationError::Reported)
            }
            None if name.starts_with(&host_member("")) && self.evaluation.is_draft => {
                Err(EvaluationError::Reported)
            }
            None if name.starts_with(&host_member("")) => {
                let failure = EvaluationError::fatal(
                    span,
                    format!("`{name}` has no value, because no host is given"),
                );
                Err(failure
                    .map(|message| message.hint("pass `--on NAME` or `--host NAME`".to_owned())))
            }
            None => {
                let carried = self.evaluation.state().carried.get(name).cloned();
                carried.ok_or_else(|| {
                    EvaluationError::catchable(span, format!("unknown variable `{name}`"))
                })
            }
        }
    }

    fn taint(&self, path: &[String]) -> Taint {
        self.evaluation.taint(path)
    }

    fn check_path(
        &self,
        path: &str,
        taint: Taint,
        span: &SourceSpan,
    ) -> Result<(), EvaluationError> {
        self.evaluation.check_path(path, taint, span).map_err(EvaluationError::Fatal)
    }

    fn jinja(
        &self,
        request: &jinja::RenderRequest,
        span: &SourceSpan,
    ) -> Result<jinja::RenderOutput, EvaluationError> {
        let spent = self.evaluation.state().jinja_time;
        let started = Instant::now();
        let rendered = crate::jinja::render(request, spent);
        self.evaluation.state().jinja_time += started.elapsed();
        rendered.map_err(|reason| {
            EvaluationError::fatal(span, format!("cannot render the template: {reason}"))
        })
    }

    fn local(&self, name: &str, span: &SourceSpan, depth: u32) -> EvaluationResult {
        let frame = EvaluationFrame::Local(name.to_owned());
        if let Some(failure) = self.cycle(&frame, span) {
            return Err(failure);
        }
        if let Some(known) = self.evaluation.state().locals.get(name) {
            return known.clone();
        }
        let manifest = &self.evaluation.manifest;
        let expression = manifest
            .locals
            .get(name)
            .ok_or_else(|| unknown_local_error(self.evaluation, name, span))?;
        let stack = self.stack.within(frame, depth);
        let scope = ExpressionScope { stack: &stack, repetition: &Repetition::Single, ..*self };
        let value = evaluate(expression, &scope, depth);
        let value = match manifest.parameters.get(name) {
            Some(variable) => {
                value.and_then(|value| accept_variable_value(variable, value, &expression.span))
            }
            None => value,
        };
        self.evaluation.state().locals.insert(name.to_owned(), value.clone());
        value
    }

    fn fact(&self, path: &[String], span: &SourceSpan) -> EvaluationResult {
        let Some(facts) = &self.evaluation.facts else {
            let fact = Expression::new(ExpressionKind::Fact(path.to_vec()), span);
            return Value::deferred(fact, Marks::default())
                .map_err(|error| EvaluationError::fatal(span, error.to_string()));
        };
        let member = |value: &'_ Value, name: &String| {
            if let ValueData::Object(members) = value.data() {
                members.get(name).cloned()
            } else {
                None
            }
        };
        let mut above = None;
        let mut found = Some(facts.clone());
        for segment in path {
            let Some(value) = found else { break };
            found = member(&value, segment);
            above = Some(value);
        }
        let dotted = path.join(".");
        if !self.evaluation.state().facts_read.contains_key(path) {
            let json = found.as_ref().and_then(Value::json).unwrap_or(Json::Null);
            self.evaluation.state().facts_read.insert(path.to_vec(), json);
        }
        if let Some(fact) = found {
            // Each part of a fact about the system gets a mark of its own.
            let marked_bytes =
                if self.evaluation.taint(path) == Taint::System { fact.weight() } else { 0 };
            self.evaluation.spend((marked_bytes / 64) as usize, span)?;
            return Ok(self.evaluation.tainted_fact(path, &fact));
        }
        let siblings = above.as_ref().map(Value::ordered_members).unwrap_or_default();
        self.evaluation.spend(siblings.len(), span)?;
        let hint = suggest::did_you_mean(
            path.last().map_or("", String::as_str),
            siblings.iter().map(|(name, _)| name.as_str()),
        );
        Err(EvaluationError::catchable(span, format!("the target has no fact `{dotted}`"))
            .map(|message| message.hint(hint)))
    }

    fn host_facts(&self, name: &str, span: &SourceSpan) -> Result<Json, EvaluationError> {
        if split_copy(&span.file).is_some() {
            return Err(EvaluationError::fatal(span, "a role from git cannot call `host_facts`"));
        }
        let Some(hosts) = &self.evaluation.other_hosts else {
            return Err(EvaluationError::Reported);
        };
        let OtherFacts { facts, age } =
            hosts.facts(name).map_err(|reason| EvaluationError::fatal(span, reason))?;
        let (mut facts, warning) = crate::reported_facts::parse(name, facts);
        self.evaluation.state().diagnostics.extend(warning);
        if let Some(age) = age.filter(|age| age.as_secs() >= 3_600) {
            let summary = format!("the facts of `{name}` are {} old", rough_duration(age));
            let warning = Diagnostic::general(summary)
                .hint(format!("`runtime facts --on {name}` renews them"));
            self.evaluation.add(warning.into_warning());
        }
        facts["age_seconds"] = age.unwrap_or_default().as_secs().into();
        Ok(facts)
    }

    fn query(
        &self,
        query: NodeQuery,
        subject: &str,
        _span: &SourceSpan,
    ) -> Result<Option<Json>, EvaluationError> {
        Ok(self.evaluation.node_state.as_ref().map(|state| state.answer(query, subject)))
    }

    fn export(
        &self,
        resource: &ResourceId,
        attribute: &str,
        span: &SourceSpan,
        depth: u32,
    ) -> EvaluationResult {
        let canonical = self.exports.canonical(resource, attribute);
        let attribute = canonical.as_deref().unwrap_or(attribute);
        let frame = EvaluationFrame::Export(resource.clone(), attribute.to_owned());
        if let Some(failure) = self.cycle(&frame, span) {
            return Err(failure);
        }
        if self.stack.export_depth() >= MAX_EXPORT_DEPTH {
            return Err(EvaluationError::fatal(
                span,
                format!("more than {MAX_EXPORT_DEPTH} resources read each other in a chain"),
            ));
        }
        let stack = self.stack.within(frame, depth);
        match self.exports.export(resource, attribute, &stack) {
            Ok(ExportedValue::Known(value)) => Ok(value),
            Ok(ExportedValue::Deferred(marks)) => {
                let kind = ExpressionKind::Export {
                    resource: resource.clone(),
                    attribute: attribute.to_owned(),
                };
                Value::deferred(Expression::new(kind, span), marks)
                    .map_err(|error| EvaluationError::fatal(span, error.to_string()))
            }
            Err(ExportReadError::NotExported { exported }) => {
                let summary = format!(
                    "the resource type `{}` exports no attribute `{attribute}`",
                    resource.type_name
                );
                let hint = suggest::one_of(attribute, exported.iter().map(String::as_str));
                Err(EvaluationError::fatal(span, summary).map(|message| message.hint(hint)))
            }
            Err(ExportReadError::Refused(summary)) => Err(EvaluationError::fatal(span, summary)),
            Err(ExportReadError::Reported) => Err(EvaluationError::Reported),
        }
    }

    fn group(&self, group: &ResourceId, span: &SourceSpan, depth: u32) -> EvaluationResult {
        Ok(self.evaluation.instance_group(group, self, span, depth)?.addresses)
    }

    fn each(&self, part: EachPart, span: &SourceSpan, depth: u32) -> EvaluationResult {
        let Repetition::Instance { key, value } = self.repetition else {
            return Err(EvaluationError::fatal(span, "`each` is not available here"));
        };
        match part {
            EachPart::Key => Ok(each_key(key, value)),
            EachPart::Value if value.is_known() => Ok(value.clone()),
            // Exports of other resources can be read by now.
            EachPart::Value => {
                evaluate(&self.evaluation.expression_keeping_marks(value, span), self, depth)
            }
        }
    }

    fn file(&self, path: &str, span: &SourceSpan) -> Result<Arc<str>, EvaluationError> {
        let path = &self.resolve_path(path, span)?;
        if let Some(known) = self.evaluation.state().files.get(path) {
            return Ok(known.clone());
        }
        let bytes = self
            .evaluation
            .files
            .read(path)
            .map_err(|error| unreadable_file_error(path, &error, span))?;
        let text = String::from_utf8(bytes).map_err(|_| {
            let failure =
                EvaluationError::fatal(span, format!("the file `{path}` is not UTF-8 text"));
            failure.map(|message| {
                message
                    .hint("to copy the file, set its path as a source, without `file()`".to_owned())
            })
        })?;
        let text: Arc<str> = text.into();
        self.evaluation.state().files.insert(path.to_owned(), text.clone());
        Ok(text)
    }

    fn file_bytes(&self, path: &str, span: &SourceSpan) -> Result<Vec<u8>, EvaluationError> {
        let path = &self.resolve_path(path, span)?;
        self.evaluation.files.read(path).map_err(|error| unreadable_file_error(path, &error, span))
    }

    fn file_exists(&self, path: &str, span: &SourceSpan) -> Result<bool, EvaluationError> {
        let path = &self.resolve_path(path, span)?;
        self.evaluation
            .files
            .exists(path)
            .map_err(|error| unreadable_file_error(path, &error, span))
    }

    fn files(&self, directory: &str, span: &SourceSpan) -> Result<Vec<String>, EvaluationError> {
        let directory = &self.resolve_path(directory, span)?;
        self.evaluation
            .files
            .list(directory)
            .map_err(|error| unreadable_file_error(directory, &error, span))
    }

    fn template(&self, path: &str, span: &SourceSpan) -> Result<Arc<Expression>, EvaluationError> {
        let located = self.resolve_path(path, span)?;
        if let Some(known) = self.evaluation.state().templates.get(&located) {
            return Ok(known.clone());
        }
        let template = self
            .parse_template(SourceText::new(&located, self.file(path, span)?.to_string()), span)?;
        self.evaluation.state().templates.insert(located, template.clone());
        Ok(template)
    }

    fn template_string(
        &self,
        text: &str,
        is_sensitive: bool,
        span: &SourceSpan,
    ) -> Result<Arc<Expression>, EvaluationError> {
        let name = format!("{}({})", span.file, span.line);
        let text = text.to_owned();
        self.parse_template(
            if is_sensitive {
                SourceText::private(&name, text)
            } else {
                SourceText::new(&name, text)
            },
            span,
        )
    }
}

fn rough_duration(duration: Duration) -> String {
    match duration.as_secs() / 60 {
        minutes @ ..120 => format!("{minutes} min"),
        minutes @ ..2880 => format!("{} h", minutes / 60),
        minutes => format!("{} days", minutes / 1440),
    }
}

/// Returns the error for a local that does not exist. Only outputs of roles are not checked before.
fn unknown_local_error(evaluation: &Evaluation, name: &str, span: &SourceSpan) -> EvaluationError {
    let manifest = &evaluation.manifest;
    let Some((role, own)) = split_local(name) else {
        return EvaluationError::catchable(span, format!("unknown local `{name}`"));
    };
    if evaluation.state().skipped_roles.iter().any(|skipped| {
        role == *skipped || role.split_key().is_some_and(|(group, _)| group == *skipped)
    }) {
        let summary = format!("`{role}` is skipped on this host, so it has no outputs");
        let hint = "give what reads the output the same condition, or use `try(…, DEFAULT)`";
        return EvaluationError::catchable(span, summary).map(|error| error.hint(hint.to_owned()));
    }
    if !manifest.errors.is_empty() {
        // The role may have no outputs because of another error.
        return EvaluationError::Reported;
    }
    let prefix = local_of(&role, &output(""));
    let output_name = own.trim_start_matches(&output(""));
    let outputs: Vec<&str> =
        manifest.locals.keys().filter_map(|local| local.strip_prefix(&prefix)).collect();
    let failure = EvaluationError::fatal(span, format!("`{role}` has no output `{output_name}`"));
    failure.map(|message| message.hint(suggest::one_of(output_name, outputs.iter().copied())))
}

/// Returns the value of a variable from its default, or from a `role` block. `span` is the position
/// of the value.
fn accept_variable_value(
    variable: &ManifestVariable,
    value: Value,
    span: &SourceSpan,
) -> EvaluationResult {
    if variable.sensitive && !value.marks().is_sensitive() && value.marks().is_selected() {
        return Err(EvaluationError::Fatal(Box::new(secret_selection_error(span))));
    }
    variable.accept(value).map_err(|mismatch| {
        let failure = EvaluationError::fatal(
            span,
            format!(
                "the value does not match the type `{}` of the variable",
                variable.type_.abridged()
            ),
        );
        failure.map(|message| message.label(mismatch).related(&variable.span, "declared here"))
    })
}

fn unreadable_file_error(path: &str, error: &FileError, span: &SourceSpan) -> EvaluationError {
    EvaluationError::fatal(span, format!("cannot read the file `{path}`"))
        .map(|message| message.label(error.describe()))
}
