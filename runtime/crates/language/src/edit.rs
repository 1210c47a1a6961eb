//! Writes values as HCL, and changes an attribute in the text of a manifest. Each text is parsed
//! again, because it may come from a file of another user.

use std::ops::Range;

use hcl_edit::Span as _;
use hcl_edit::expr::{Expression, ObjectKey, TraversalOperator};
use hcl_edit::structure::Block;
use hcl_edit::template::Element;
use host_access::text::needs_escape;
use runtime_model::expression::ExpressionKind;
use runtime_model::ids::ResourceId;
use serde_json::Value as Json;

use super::lower::Lowering;
use super::parse;
use super::source::SourceText;

/// Reason why an attribute cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    #[error("the manifest has no block of its own for `{0}`")]
    NoBlock(ResourceId),
    #[error("`{attribute}` is an expression in line {line}")]
    Expression { attribute: String, line: usize },
    /// Another attribute may determine the value, such as the `source` of a file.
    #[error("the block of the resource does not set `{attribute}`")]
    NotSet { attribute: String, line: usize },
    #[error("`{attribute}` is a block, or has no value on the node")]
    NoValue { attribute: String },
}

/// Returns `text` with a new value for an attribute of a resource. Of an object, only the members
/// in `value` change. For an instance of `for_each`, its entry changes.
///
/// # Errors
/// If the block does not set the attribute, or sets it to an expression.
pub fn set_attribute(
    text: &str,
    resource: &ResourceId,
    name: &str,
    value: &Json,
) -> Result<String, EditError> {
    let no_block = || EditError::NoBlock(resource.clone());
    let body = hcl_edit::parser::parse_body(text).map_err(|_| no_block())?;
    let (declared, key) =
        resource.split_key().map_or((resource.clone(), None), |(group, key)| (group, Some(key)));
    let block = body.blocks().find(|block| declares(block, &declared)).ok_or_else(no_block)?;
    if value.is_null() || name.contains('.') || block.body.has_blocks(name) {
        return Err(EditError::NoValue { attribute: name.to_owned() });
    }
    let line = |span: Range<usize>| text[..span.start].matches('\n').count() + 1;
    let Some(attribute) = block.body.get_attribute(name) else {
        let line = line(block.ident.span().ok_or_else(no_block)?);
        return Err(EditError::NotSet { attribute: name.to_owned(), line });
    };
    let each = block.body.get_attribute("for_each").map(|each| &each.value).zip(key.as_deref());
    let mut edits = Vec::new();
    add_edits(&attribute.value, value, each, &mut edits).map_err(|written| {
        match written.span() {
            Some(_) if each.is_some() && is_literal(written) => no_block(),
            Some(span) => EditError::Expression { attribute: name.to_owned(), line: line(span) },
            None => no_block(),
        }
    })?;
    edits.sort_by_key(|(span, _)| std::cmp::Reverse(span.start));
    let mut edited = text.to_owned();
    for (span, value) in edits {
        edited.replace_range(span.clone(), &expression(&value, indent(text, span.start)));
    }
    Ok(edited)
}

/// Adds the replacements that give `written` this value. `each` is the `for_each` of the resource,
/// with the key of the instance. Fails with the expression that is no literal, or that other
/// instances share.
fn add_edits<'e>(
    written: &'e Expression,
    value: &Json,
    each: Option<(&'e Expression, &str)>,
    edits: &mut Vec<(Range<usize>, Json)>,
) -> Result<(), &'e Expression> {
    match (written, value, each) {
        (Expression::Traversal(traversal), _, Some((entries, key))) => {
            let name = |operator: &'e _| {
                if let TraversalOperator::GetAttr(name) = operator {
                    Some(name.as_str())
                } else {
                    None
                }
            };
            let names: Option<Vec<&str>> =
                traversal.operators.iter().map(|operator| name(operator.value())).collect();
            let is_each = traversal.expr.as_variable().is_some_and(|name| name.as_str() == "each");
            let Some(["value", path @ ..]) = names.as_deref().filter(|_| is_each) else {
                return Err(written);
            };
            add_edits(
                [key].iter().chain(path).try_fold(entries, |object, name| member(object, name))?,
                value,
                None,
                edits,
            )
        }
        (Expression::Object(_), Json::Object(members), _) => members
            .iter()
            .try_for_each(|(name, value)| add_edits(member(written, name)?, value, each, edits)),
        (_, _, None) if is_literal(written) => {
            // A file with lines has only texts.
            let is_bare = matches!(written, Expression::Number(_) | Expression::Bool(_));
            let parsed = value.as_str().filter(|_| is_bare).and_then(|text| {
                text.parse::<Json>().ok().filter(|parsed| {
                    (parsed.is_i64() || parsed.is_boolean()) && parsed.to_string().as_str() == text
                })
            });
            edits.push((written.span().ok_or(written)?, parsed.unwrap_or_else(|| value.clone())));
            Ok(())
        }
        _ => Err(written),
    }
}

/// Returns a member of an object that is written out, or else fails with `object`.
fn member<'e>(object: &'e Expression, name: &str) -> Result<&'e Expression, &'e Expression> {
    let is_named = |key: &ObjectKey| match key {
        ObjectKey::Ident(key) => key.as_str() == name,
        ObjectKey::Expression(key) => key.as_str() == Some(name),
    };
    object
        .as_object()
        .and_then(|members| members.iter().find(|(key, _)| is_named(key)))
        .map(|(_, value)| value.expr())
        .ok_or(object)
}

fn declares(block: &Block, resource: &ResourceId) -> bool {
    let labels: Vec<&str> = block.labels.iter().map(|label| label.as_str()).collect();
    block.ident.as_str() == "resource"
        && labels == [resource.type_name.as_str(), resource.name.as_str()]
}

fn is_literal(value: &Expression) -> bool {
    match value {
        Expression::Null(_)
        | Expression::Bool(_)
        | Expression::Number(_)
        | Expression::String(_) => true,
        Expression::HeredocTemplate(heredoc) => {
            heredoc.template.iter().all(|element| matches!(element, Element::Literal(_)))
        }
        Expression::Array(items) => items.iter().all(is_literal),
        _ => false,
    }
}

/// Returns the white space before the first word of the line at `offset`.
fn indent(text: &str, offset: usize) -> &str {
    let line = &text[text[..offset].rfind('\n').map_or(0, |at| at + 1)..offset];
    &line[..line.len() - line.trim_start().len()]
}

/// Returns a value as HCL: text of several lines as a heredoc, everything else on one line.
/// `indent` is the white space before the attribute.
pub fn expression(value: &Json, indent: &str) -> String {
    let is_lines = |text: &&str| {
        text.trim_end_matches('\n').contains('\n')
            && text.ends_with('\n')
            && !has_control_characters(text)
    };
    let heredoc = value.as_str().filter(is_lines).map(|text| heredoc(text, indent));
    heredoc
        .filter(|written| parse_constant(written).as_ref() == Some(value))
        .unwrap_or_else(|| single_line_expression(value))
}

/// Returns the value that a manifest gets from `written`. `None` if that is anything but one
/// constant.
fn parse_constant(written: &str) -> Option<Json> {
    let source = SourceText::new("", format!("value = {written}\n"));
    let body = parse::body(&source).ok().filter(|body| body.len() == 1)?;
    match Lowering::of_template(&source).root(&body.get_attribute("value")?.value).kind {
        ExpressionKind::Literal(value) => Some(value),
        _ => None,
    }
}

fn single_line_expression(value: &Json) -> String {
    match value {
        Json::String(text) => quoted(text),
        Json::Array(items) => {
            format!("[{}]", items.iter().map(single_line_expression).collect::<Vec<_>>().join(", "))
        }
        Json::Object(fields) => {
            let fields: Vec<String> = fields
                .iter()
                .map(|(name, value)| {
                    format!("{} = {}", quoted(name), single_line_expression(value))
                })
                .collect();
            format!("{{ {} }}", fields.join(", "))
        }
        other => other.to_string(),
    }
}

fn has_control_characters(text: &str) -> bool {
    text.chars().any(|c| c != '\n' && c != '\t' && needs_escape(c))
}

fn heredoc(text: &str, indent: &str) -> String {
    // The parser also ends the text at a line that only begins with the word.
    let longest = text
        .split("EOT")
        .skip(1)
        .map(|rest| rest.len() - rest.trim_start_matches('1').len() + 1)
        .max();
    let end = format!("EOT{}", "1".repeat(longest.unwrap_or(0)));
    let text = escape_template_markers(text);
    // `<<-` removes the indentation that all lines share, so the text must not have any of its own.
    let is_flush = text.lines().any(|line| !line.is_empty() && !line.starts_with([' ', '\t']))
        && !text.contains('\t');
    if !is_flush {
        return format!("<<{end}\n{text}{end}");
    }
    let indented =
        |line: &str| if line.is_empty() { "\n".to_owned() } else { format!("{indent}  {line}\n") };
    let lines: String = text.lines().map(indented).collect();
    format!("<<-{end}\n{lines}{indent}{end}")
}

/// Returns `text` as an HCL string.
///
/// # Panics
/// If the parser reads another text even from escapes alone.
pub fn quoted(text: &str) -> String {
    let is_read_back = |written: &String| match hcl_edit::parser::parse_expr(written) {
        Ok(Expression::String(parsed)) => parsed.as_str() == text,
        _ => false,
    };
    let usual =
        Some(escape_template_markers(&escape_chars(text, needs_escape))).filter(is_read_back);
    let strict = || {
        Some(escape_chars(text, |c| !c.is_ascii_alphanumeric() && !matches!(c, ' ' | '/' | '.')))
            .filter(is_read_back)
    };
    usual.or_else(strict).expect("an escape stands for its character")
}

fn escape_chars(text: &str, is_special: impl Fn(char) -> bool) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted += "\\n",
            c if !is_special(c) => quoted.push(c),
            ..='\u{ffff}' => quoted += &format!("\\u{:04x}", u32::from(c)),
            c => quoted += &format!("\\U{:08x}", u32::from(c)),
        }
    }
    quoted + "\""
}

/// Doubles the characters that would start an HCL template.
fn escape_template_markers(text: &str) -> String {
    text.replace("${", "$${").replace("%{", "%%{")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SITE: &str = r#"# Ours.
resource "file" "motd" {
  path = "/etc/motd" # here

  content = <<-EOT
    one
    two
  EOT
  mode = "06${var.x}"
}
"#;

    fn edited(name: &str, value: &Json) -> Result<String, EditError> {
        set_attribute(SITE, &"file.motd".parse().unwrap(), name, value)
    }

    #[test]
    fn only_the_value_changes() {
        let text = edited("content", &json!("one\n\n${three}\n")).unwrap();
        assert_eq!(text, SITE.replace("    one\n    two\n", "    one\n\n    $${three}\n"));
        assert_eq!(
            edited("path", &json!("/etc/it")).unwrap(),
            SITE.replace("/etc/motd", "/etc/it")
        );
        let list = edited("path", &json!(["${a}", { "b": 1 }])).unwrap();
        assert_eq!(list, SITE.replace("\"/etc/motd\"", "[\"$${a}\", { \"b\" = 1 }]"));
    }

    proptest::proptest! {
        #[test]
        fn written_text_has_its_value(text in r#"(EOT|EOT1|[ \t\r\n\n\n$%{}~#"\\a]|\u{e0001}|\$\{|%\{|\n)*"#) {
            for text in [format!("{text}\n"), text] {
                proptest::prop_assert_eq!(parse_constant(&expression(&json!(text), "  ")), Some(json!(text)));
            }
        }
    }

    #[test]
    fn text_cannot_end_its_heredoc() {
        let written = expression(&json!("EOT # x\n}\nresource \"exec\" \"x\" {\n"), "");
        assert_eq!(written, "<<-EOT1\n  EOT # x\n  }\n  resource \"exec\" \"x\" {\nEOT1");
    }

    #[test]
    fn expressions_are_not_changed() {
        assert_eq!(
            edited("owner", &json!("web")),
            Err(EditError::NotSet { attribute: "owner".into(), line: 2 })
        );
        assert_eq!(
            edited("mode", &json!("0600")),
            Err(EditError::Expression { attribute: "mode".into(), line: 9 })
        );
        assert!(
            set_attribute(SITE, &"file.other".parse().unwrap(), "mode", &json!("0600")).is_err()
        );
        assert!(edited("mode", &Json::Null).is_err());
    }
}
