//! Reads a resource type that is declared in HCL, and evaluates its expressions.
//!
//! The component in `modules/types/declared` runs such a type in the sandbox. It gets the outline from here,
//! and asks for the value of each expression. docs/authors/declared-types.md is the manual.

mod attributes;
mod steps;

use std::sync::Arc;

use hcl_edit::structure::{Attribute, Block, Body};
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::{ResourceId, TypeName};
use serde_json::{Value as Json, json};

use crate::blocks::{AllowedNames, BlockContent, BlockReader};
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::evaluate::{
    Budget, EvaluationError, EvaluationResult, EvaluationScope, evaluate_with,
    reject_failed_members,
};
use crate::source::SourceText;
use crate::value::Value;
use crate::{Lowering, NodeExpressionError, node, parse, suggest};

/// Maximum size of the text, in bytes. The owner of a node must be able to read it.
pub const MAX_TEXT_BYTES: usize = 64 << 10;

/// Version of the syntax and the functions.
const EDITION: u64 = 1;

/// Budget of one evaluation.
const MAX_STEPS: u64 = 300_000;

/// A declared type without errors.
#[derive(Debug)]
pub struct DeclaredType {
    /// Everything but the expressions, for which it has their index. `modules/types/declared` has its form.
    pub outline: String,
    expressions: Vec<Expression>,
}

/// Collects the expressions and errors of one text.
struct TypeReader<'s> {
    blocks: BlockReader<'s>,
    /// Names of the type's attributes.
    attributes: Vec<String>,
    /// Names of the sensitive ones.
    secrets: Vec<String>,
    /// Names of the sensitive ones that are part of the object, and that a manifest may leave out.
    optional_secrets: Vec<String>,
    /// For each attribute with `beneath`, that directory.
    beneath: std::collections::BTreeMap<String, String>,
    expressions: Vec<Expression>,
}

impl DeclaredType {
    /// Parses `text`. Messages call it `name`.
    pub fn parse(name: &str, text: &str) -> Result<Self, Diagnostics> {
        if text.len() > MAX_TEXT_BYTES {
            let summary = format!("a declared type has at most {MAX_TEXT_BYTES} bytes");
            return Err(Diagnostics {
                list: vec![Diagnostic::general(summary)],
                ..Diagnostics::default()
            });
        }
        let source = Arc::new(SourceText::new(name, text.to_owned()));
        let (body, sources) = parse::file(&source)?;
        let mut blocks = BlockReader { source: &source, errors: Vec::new() };
        let is_hidden = |c: char| host_access::text::needs_escape(c) && !matches!(c, '\n' | '\t');
        if let Some(at) = text.replace("\r\n", " \n").find(is_hidden) {
            blocks
                .error(&source.span(at..at), "a control character could hide text from its reader");
        }
        let mut reader = TypeReader {
            blocks,
            attributes: Vec::new(),
            secrets: Vec::new(),
            optional_secrets: Vec::new(),
            beneath: Default::default(),
            expressions: Vec::new(),
        };
        match reader.file(&body).filter(|_| reader.blocks.errors.is_empty()) {
            Some(outline) => {
                Ok(Self { outline: outline.to_string(), expressions: reader.expressions })
            }
            None => {
                let mut errors = Diagnostics { list: reader.blocks.errors, sources };
                errors.sort();
                Err(errors)
            }
        }
    }

    /// Returns the value of an expression as JSON. `variables` is a JSON object with the names that
    /// it reads. Requires a large stack.
    pub fn evaluate(&self, index: usize, variables: &str) -> Result<String, String> {
        let expression = self.expressions.get(index).ok_or("there is no such expression")?;
        let variables: serde_json::Map<String, Json> =
            serde_json::from_str(variables).map_err(|error| error.to_string())?;
        let bound =
            variables.iter().map(|(name, value)| Ok((name.clone(), Value::from_json(value)?)));
        let bound = bound
            .collect::<Result<_, crate::value::ValueError>>()
            .map_err(|error| error.to_string())?;
        let value = evaluate_with(expression, &EmptyScope(Budget::new(MAX_STEPS)), 0, bound);
        match value.and_then(reject_failed_members).map(|value| value.json()) {
            Ok(Some(json)) => Ok(json.to_string()),
            Err(EvaluationError::Catchable(error) | EvaluationError::Fatal(error)) => {
                let line = error.span.as_ref().unwrap_or(&expression.span).line;
                Err(format!("line {line} of the type: {}", error.summary))
            }
            _ => Err(format!("line {} of the type cannot ask the node", expression.span.line)),
        }
    }
}

/// Scope without facts, resources and files.
struct EmptyScope(Budget);

impl EvaluationScope for EmptyScope {
    fn budget(&self) -> &Budget {
        &self.0
    }

    fn fact(&self, _: &[String], _: &SourceSpan) -> EvaluationResult {
        Err(EvaluationError::Reported)
    }

    fn export(&self, _: &ResourceId, _: &str, _: &SourceSpan, _: u32) -> EvaluationResult {
        Err(EvaluationError::Reported)
    }
}

impl TypeReader<'_> {
    fn file(&mut self, body: &Body) -> Option<Json> {
        let block = if body.len() == 1 { body.get_blocks("type").next() } else { None };
        let Some(block) = block else {
            let summary = "a declared type is one block: `type \"NAME\" { … }`";
            self.blocks.error(&self.blocks.span(None), summary);
            return None;
        };
        let [name] = self.blocks.labels(block)?;
        let header = self.blocks.header(block);
        if let Err(error) = name.as_str().parse::<TypeName>() {
            self.blocks.error(&header, error.to_string());
        }
        let kinds = ["attribute", "program", "http", "get", "create", "update", "delete"];
        let content = self.content(block, &["edition", "summary", "holds_data"], &kinds);
        self.require(block, &content, &["edition", "summary"]);
        let is_known = |edition: &Json| (edition.as_u64() == Some(EDITION)).then_some(());
        self.blocks.constant_as(
            &content,
            "edition",
            "1; a later one needs a newer program",
            is_known,
        );
        let summary = self.blocks.text(&content, "summary").map(|(text, _)| text);
        let attributes = self.attributes(block);
        let steps = self.steps(block);
        Some(json!({
            "name": name.as_str(),
            "summary": summary,
            "holds_data": self.flag(&content, "holds_data"),
            "attributes": attributes,
            "steps": steps?,
        }))
    }

    /// Returns the attributes of a block. Its child blocks may repeat, and have labels.
    fn content<'b>(
        &mut self,
        block: &'b Block,
        attributes: &[&str],
        blocks: &[&str],
    ) -> BlockContent<'b> {
        let description = format!("the block `{}`", block.ident.as_str());
        let allowed = AllowedNames { block: &description, attributes, blocks, later: &[] };
        let mut content = BlockContent::default();
        for attribute in block.body.attributes() {
            let name = attribute.key.as_str();
            content.attributes.insert(name, attribute);
            if !attributes.contains(&name) {
                let span = self.blocks.span(hcl_edit::Span::span(&attribute.key));
                self.blocks.unknown(&span, name, "attribute", &allowed);
            }
        }
        for child in block.body.blocks().filter(|child| !blocks.contains(&child.ident.as_str())) {
            self.blocks.unknown(
                &self.blocks.header(child),
                child.ident.as_str(),
                "block",
                &allowed,
            );
        }
        content
    }

    fn require(&mut self, block: &Block, content: &BlockContent<'_>, names: &[&str]) {
        for name in names.iter().filter(|name| !content.attributes.contains_key(*name)) {
            let summary = format!("the block `{}` needs `{name}`", block.ident.as_str());
            self.blocks.error(&self.blocks.header(block), summary);
        }
    }

    fn flag(&mut self, content: &BlockContent<'_>, name: &str) -> bool {
        self.blocks
            .constant_as(content, name, "true or false", Json::as_bool)
            .is_some_and(|(flag, _)| flag)
    }

    /// Converts an expression that may read `self` and the names in `bound`.
    fn lower(&mut self, attribute: &Attribute, bound: &[&str]) -> Expression {
        let mut lowering = Lowering::of_template(self.blocks.source);
        let expression = lowering.root(&attribute.value);
        self.blocks.errors.extend(lowering.into_errors());
        let mut names = [&["self"], bound].concat();
        if let Err(error) = node::check(&expression, &mut names) {
            let is_name = matches!(error, NodeExpressionError::Unbound(_));
            let known = format!("it can read `{}`", [&["self"], bound].concat().join("`, `"));
            self.blocks.error(&expression.span, error.to_string()).hint = is_name.then_some(known);
        }
        self.check_members(&expression);
        self.check_secrets(&expression, true);
        expression
    }

    /// Returns true for `self.NAME` of a sensitive attribute, and for `self` if it has one.
    fn is_secret(&self, expression: &Expression) -> bool {
        let is_self = |expression: &Expression| matches!(&expression.kind, ExpressionKind::Iterator(expression) if expression == "self");
        match &expression.kind {
            ExpressionKind::Get { of, name } => is_self(of) && self.secrets.contains(name),
            _ => is_self(expression) && !self.secrets.is_empty(),
        }
    }

    /// Reports a secret that anything computes with. That would only compute with its placeholder.
    /// `is_passed_on` is true if the value of `expression` reaches the step as it is.
    fn check_secrets(&mut self, expression: &Expression, is_passed_on: bool) {
        let is_null =
            |expression: &Expression| expression.kind == ExpressionKind::Literal(Json::Null);
        let passes_on = match &expression.kind {
            _ if self.is_secret(expression) && !is_passed_on => {
                let summary = "a sensitive value can only be part of a text, list or object, or be compared with null";
                self.blocks.error(&expression.span, summary);
                return;
            }
            ExpressionKind::Get { of, .. } if matches!(of.kind, ExpressionKind::Iterator(_)) => {
                return;
            }
            ExpressionKind::Binary { left, right, .. }
                if self.is_secret(left) && is_null(right) =>
            {
                return;
            }
            ExpressionKind::Call { name, .. } => {
                ["concat", "jsonencode", "merge"].contains(&name.as_str())
            }
            ExpressionKind::Template(_)
            | ExpressionKind::List(_)
            | ExpressionKind::Object(_)
            | ExpressionKind::If { .. } => true,
            _ => false,
        };
        for child in expression.children() {
            self.check_secrets(child, is_passed_on && passes_on);
        }
    }

    /// Returns true if a secret is anywhere in `expression`.
    fn has_secret(&self, expression: &Expression) -> bool {
        match &expression.kind {
            ExpressionKind::Get { of, .. } if matches!(of.kind, ExpressionKind::Iterator(_)) => {
                self.is_secret(expression)
            }
            _ => {
                self.is_secret(expression)
                    || expression.children().into_iter().any(|child| self.has_secret(child))
            }
        }
    }

    /// Reports an optional secret that the expressions from `start` on pass without a test for null. In an
    /// update, null would erase the secret that the object has.
    fn check_optional_secrets(&mut self, start: usize) {
        let member = |expression: &Expression| match &expression.kind {
            ExpressionKind::Get { name, .. } if self.is_secret(expression) => Some(name.clone()),
            _ => None,
        };
        let mut open: Vec<_> = self.expressions[start..].iter().collect();
        let mut used = Vec::new();
        let mut tested = Vec::new();
        while let Some(expression) = open.pop() {
            if let ExpressionKind::Binary { left, .. } = &expression.kind {
                tested.extend(member(left));
            }
            used.extend(member(expression).map(|name| (name, expression.span.clone())));
            open.extend(expression.children());
        }
        for (name, span) in used {
            if self.optional_secrets.contains(&name) && !tested.contains(&name) {
                let summary =
                    format!("without `{name}` in the manifest, this erases that of the object");
                self.blocks.error(&span, summary).hint = Some(format!(
                    "pass it only if `self.{name} != null`, in a conditional or in a step with `if`"
                ));
            }
        }
    }

    fn check_members(&mut self, expression: &Expression) {
        if let ExpressionKind::Get { of, name } = &expression.kind
            && matches!(&of.kind, ExpressionKind::Iterator(it) if it == "self")
            && !self.attributes.contains(name)
        {
            let hint = suggest::one_of(name, self.attributes.iter().map(String::as_str));
            self.blocks
                .error(&expression.span, format!("the type has no attribute `{name}`"))
                .hint = hint;
        }
        expression.children().into_iter().for_each(|child| self.check_members(child));
    }

    /// Stores an expression, and returns its index.
    fn add(&mut self, expression: Expression) -> usize {
        self.expressions.push(expression);
        self.expressions.len() - 1
    }

    /// Stores the expression of an attribute, if the block has it.
    fn add_attribute(
        &mut self,
        content: &BlockContent<'_>,
        name: &str,
        bound: &[&str],
    ) -> Option<usize> {
        let expression = self.lower(content.attributes.get(name)?, bound);
        Some(self.add(expression))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(body: &str) -> Result<DeclaredType, Diagnostics> {
        let head = "type \"t\" {\nedition = 1\nsummary = \"A thing.\"\nattribute \"name\" { identity = true } # Its name.";
        DeclaredType::parse("t.type.hcl", &format!("{head}\n{body}\n}}\n"))
    }

    const STEPS: &str =
        "get { found = stdout == \"\" ? null : { name = self.name } }\ncreate {}\ndelete {}";

    #[test]
    fn requests_follow_from_the_text() {
        let program = "program { command = [\"/bin/x\", \"-a\", \"n=${self.name}\", self.name] }";
        let declared = parse(&format!("{program}\n{STEPS}")).unwrap();
        let outline: Json = serde_json::from_str(&declared.outline).unwrap();
        let get = &outline["steps"][0];
        assert_eq!(get["program"]["line"], json!(["/bin/x", "-a", "n=*", "*"]));
        assert_eq!(outline["attributes"][0]["doc"], "Its name.");
        let found = get["found"].as_u64().unwrap() as usize;
        let value = declared.evaluate(found, r#"{"self": {"name": "a"}, "stdout": "x"}"#);
        assert_eq!(value.unwrap(), r#"{"name":"a"}"#);
    }

    #[test]
    fn mistakes_have_their_position() {
        for (body, position, words) in [
            ("program { command = [self.name] }", ":5:22", "must be a constant"),
            ("program { command = [\"x\"] }", ":5:21", "absolute path"),
            ("program {\ncommand = [\"/x\"]\nuser = self.name\n}", ":7:8", "must be a constant"),
            ("http { origin = \"http://${self.name}\" }", ":5:17", "must be a constant"),
            ("program { command = [\"/x\", self.nmae] }", ":5:28", "no attribute `nmae`"),
            ("program { command = [\"/x\", file(\"a\")] }", ":5:21", "not available"),
            ("program { command = [\"/x\", stdout] }", ":5:21", "`stdout` is not defined"),
            (
                "attribute \"key\" { as = \"plain\" } # Key.\nprogram { command = [\"/x\", md5(self.key)] }",
                ":6:32",
                "sensitive value",
            ),
            (
                "attribute \"key\" { as = \"plain\" } # Key.\nprogram { command = [\"/x\", self.key] }",
                ":7:1",
                "cannot pass a secret",
            ),
            (
                "attribute \"key\" { # Key.\nas = \"plain\"\ndefault = null\n}\nprogram { command = [\"/x\"] }\nupdate { stdin = jsonencode({ key = self.key }) }",
                ":10:37",
                "erases",
            ),
            (
                "program { command = [\"/x\"] }\ncreate { stdin = found.id }",
                ":6:18",
                "`found` is not defined",
            ),
            ("/* \u{1b}[8m */", ":5:4", "control character"),
            ("", ":1:1", "one block `program` or `http`"),
        ] {
            let errors = parse(&format!("{body}\n{STEPS}")).unwrap_err().to_string();
            assert!(
                errors.contains(&format!("t.type.hcl{position}")) && errors.contains(words),
                "{errors}"
            );
        }
    }
}
