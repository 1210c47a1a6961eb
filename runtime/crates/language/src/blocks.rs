//! Common parsing of blocks: allowed names, duplicates and constants.

use std::collections::BTreeMap;
use std::ops::Range;

use hcl_edit::Span;
use hcl_edit::expr::Expression as Hcl;
use hcl_edit::structure::{Attribute, Block, BlockLabel, Body, Structure};
use hcl_edit::template::Element;
use runtime_model::expression::SourceSpan;
use serde_json::Value as Json;

use crate::diagnostic::Diagnostic;
use crate::names::DeclaredNames;
use crate::source::SourceText;
use crate::value::Value;
use crate::{Lowering, suggest};

/// Blocks that can occur several times. [`BlockReader::content`] returns only the last one.
const REPEATABLE_BLOCKS: [&str; 3] = ["validation", "precondition", "health"];

/// Parser for the blocks of one text. It collects errors and continues.
pub struct BlockReader<'s> {
    pub source: &'s SourceText,
    pub errors: Vec<Diagnostic>,
}

/// Names that are allowed in a block.
pub struct AllowedNames<'a> {
    /// Description of the block for messages: "a `variable` block".
    pub block: &'a str,
    pub attributes: &'a [&'a str],
    pub blocks: &'a [&'a str],
    /// Names that are reserved for later versions.
    pub later: &'a [&'a str],
}

/// Content of a block.
#[derive(Default)]
pub struct BlockContent<'b> {
    pub attributes: BTreeMap<&'b str, &'b Attribute>,
    pub blocks: BTreeMap<&'b str, &'b Block>,
}

impl BlockReader<'_> {
    pub fn span(&self, range: Option<Range<usize>>) -> SourceSpan {
        self.source.span(range.unwrap_or(0..0))
    }

    pub fn error(&mut self, span: &SourceSpan, summary: impl Into<String>) -> &mut Diagnostic {
        self.errors.push(Diagnostic::error(span, summary));
        let last = self.errors.len() - 1;
        &mut self.errors[last]
    }

    /// Returns the position of a block's header: its name and labels.
    pub fn header(&self, block: &Block) -> SourceSpan {
        let start = block.ident.span().unwrap_or(0..0);
        let end = block.labels.last().and_then(Span::span).map_or(start.end, |label| label.end);
        self.source.span(start.start..end)
    }

    /// Collects the content of a block. Reports unknown names and duplicate blocks.
    pub fn content<'b>(&mut self, body: &'b Body, allowed: &AllowedNames) -> BlockContent<'b> {
        let mut found = BlockContent::default();
        for structure in body.iter() {
            match structure {
                Structure::Attribute(attribute) => {
                    let name = attribute.key.as_str();
                    if allowed.attributes.contains(&name) {
                        found.attributes.insert(name, attribute);
                    } else {
                        let span = self.span(attribute.key.span());
                        self.unknown(&span, name, "attribute", allowed);
                    }
                }
                Structure::Block(block) => {
                    let name = block.ident.as_str();
                    let span = self.header(block);
                    if !allowed.blocks.contains(&name) {
                        self.unknown(&span, name, "block", allowed);
                    } else if let Some(first) = found.blocks.insert(name, block)
                        && !REPEATABLE_BLOCKS.contains(&name)
                    {
                        let first = self.header(first);
                        let error = Diagnostic::error(
                            &span,
                            format!("duplicate block `{name}` in {}", allowed.block),
                        );
                        self.errors.push(error.related(&first, "first defined here"));
                    } else {
                        self.labels::<0>(block);
                    }
                }
            }
        }
        found
    }

    pub fn unknown(&mut self, span: &SourceSpan, name: &str, kind: &str, allowed: &AllowedNames) {
        if allowed.later.contains(&name) {
            self.error(
                span,
                format!("`{name}` in {} is not supported by this version", allowed.block),
            );
            return;
        }
        let other = match kind {
            "block" if allowed.attributes.contains(&name) => {
                Some(format!("`{name}` is an attribute: write `{name} = …`"))
            }
            "attribute" if allowed.blocks.contains(&name) => {
                Some(format!("`{name}` is a block: write `{name} {{ … }}`"))
            }
            "block" if ["provider", "connection"].contains(&name) => {
                Some("list your servers in `hosts.hcl`, and select them with `--on`".to_owned())
            }
            "block" if name == "data" => {
                Some("to read something on the node, write a `query` block".to_owned())
            }
            "attribute" if name == "hosts" && allowed.attributes.contains(&"labels") => Some(
                "give each `host` the name of the group as a label: `labels = [\"NAME\"]`"
                    .to_owned(),
            ),
            "attribute"
                if allowed.attributes.contains(&"address")
                    && ["ansible_host", "ansible_user", "ansible_port", "user", "port", "ip"]
                        .contains(&name) =>
            {
                Some("write `address = \"USER@HOST\"`, or `\"USER@HOST:PORT\"`".to_owned())
            }
            "attribute"
                if allowed.attributes.contains(&"address") && name.starts_with("ansible_") =>
            {
                Some("put keys and other options of `ssh` into `~/.ssh/config`".to_owned())
            }
            _ => None,
        };
        let [first, second] = if kind == "block" {
            [allowed.blocks, allowed.attributes]
        } else {
            [allowed.attributes, allowed.blocks]
        };
        let known = first.iter().chain(second).copied();
        let hint = other.or_else(|| suggest::one_of(name, known));
        let summary = format!("unknown {kind} `{name}` in {}", allowed.block);
        self.errors.push(Diagnostic::error(span, summary).hint(hint));
    }

    /// Returns the labels of a block. Reports an error unless there are exactly `N`.
    pub fn labels<'b, const N: usize>(&mut self, block: &'b Block) -> Option<[&'b BlockLabel; N]> {
        let labels: Vec<&BlockLabel> = block.labels.iter().collect();
        let count = labels.len();
        if let Ok(labels) = <[&BlockLabel; N]>::try_from(labels) {
            return Some(labels);
        }
        let span = self.header(block);
        let name = block.ident.as_str();
        let example: String = ["TYPE", "NAME"]
            .iter()
            .skip(2 - N.min(2))
            .map(|label| format!(" \"{label}\""))
            .collect();
        let word = if N == 1 { "label" } else { "labels" };
        let error =
            self.error(&span, format!("the block `{name}` needs {N} {word}, found {count}"));
        error.hint = Some(format!("write `{name}{example} {{ … }}`"));
        None
    }

    /// Returns the value of an attribute that must be a constant.
    pub fn constant(&mut self, attribute: &Attribute) -> Option<(Json, SourceSpan)> {
        self.constant_value(attribute).and_then(|(value, span)| Some((value.json()?, span)))
    }

    /// Like [`Self::constant`], with the notation of the value.
    pub fn constant_value(&mut self, attribute: &Attribute) -> Option<(Value, SourceSpan)> {
        let names = DeclaredNames::default();
        let span = self.span(attribute.value.span());
        let mut lowering = Lowering::new(self.source, &names);
        let value = if has_reference(&attribute.value) {
            None
        } else {
            Some(lowering.root(&attribute.value))
        };
        let errors = lowering.into_errors();
        if !errors.is_empty() {
            self.errors.extend(errors);
            return None;
        }
        if let Some(value) = value.as_ref().and_then(Value::of_constant) {
            return Some((value, span));
        }
        let name = attribute.key.as_str();
        let error = self.error(
            &span,
            format!("`{name}` must be a constant, without references, functions or templates"),
        );
        error.label = "not a constant".to_owned();
        error.hint = Some("if the value is text, write it in double quotes".to_owned());
        None
    }

    /// Returns a constant, converted by `take`. `expected` describes the expected value for
    /// messages.
    pub fn constant_as<T>(
        &mut self,
        found: &BlockContent<'_>,
        name: &str,
        expected: &str,
        take: impl FnOnce(&Json) -> Option<T>,
    ) -> Option<(T, SourceSpan)> {
        let attribute = found.attributes.get(name)?;
        let (json, span) = self.constant(attribute)?;
        let taken = take(&json);
        if taken.is_none() {
            self.error(&span, format!("`{name}` must be {expected}"));
        }
        Some((taken?, span))
    }

    /// Returns a constant string.
    pub fn text(&mut self, found: &BlockContent<'_>, name: &str) -> Option<(String, SourceSpan)> {
        self.constant_as(found, name, "a string", |json| json.as_str().map(str::to_owned))
    }
}

/// Returns true if the expression is clearly not a constant. The caller then does not lower it,
/// because that would also report unknown names.
fn has_reference(expression: &Hcl) -> bool {
    match expression {
        Hcl::Variable(_) | Hcl::Traversal(_) | Hcl::FuncCall(_) | Hcl::ForExpr(_) => true,
        Hcl::BinaryOp(it) => has_reference(&it.lhs_expr) || has_reference(&it.rhs_expr),
        Hcl::UnaryOp(it) => has_reference(&it.expr),
        Hcl::Parenthesis(it) => has_reference(it.inner()),
        Hcl::Conditional(it) => {
            [&it.cond_expr, &it.true_expr, &it.false_expr].into_iter().any(has_reference)
        }
        Hcl::Array(items) => items.iter().any(has_reference),
        Hcl::StringTemplate(template) => {
            template.iter().any(|element| !matches!(element, Element::Literal(_)))
        }
        _ => false,
    }
}
