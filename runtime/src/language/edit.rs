//! Writes values as HCL, and changes an attribute in the text of a manifest. Each text is parsed again, because it may
//! come from a file of another user.

use std::ops::Range;

use hcl_edit::Span as _;
use hcl_edit::expr::Expression;
use hcl_edit::structure::Block;
use hcl_edit::template::Element;
use host_functions::text::needs_escape;
use serde_json::Value as Json;

use super::lower::Lowering;
use super::parse;
use super::source::Source;
use crate::model::expression::Kind;
use crate::model::ids::ResourceId;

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

/// Returns `text` with a new value for an attribute of a resource.
///
/// # Errors
/// If the block does not set the attribute, or sets it to an expression.
pub fn set_attribute(text: &str, resource: &ResourceId, name: &str, value: &Json) -> Result<String, EditError> {
    let no_block = || EditError::NoBlock(resource.clone());
    let body = hcl_edit::parser::parse_body(text).map_err(|_| no_block())?;
    let block = body.blocks().find(|block| declares(block, resource)).ok_or_else(no_block)?;
    let no_value = || EditError::NoValue { attribute: name.to_owned() };
    if value.is_null() || name.contains('.') || block.body.has_blocks(name) {
        return Err(no_value());
    }
    let line = |span: Range<usize>| text[..span.start].matches('\n').count() + 1;
    let Some(attribute) = block.body.get_attribute(name) else {
        let line = line(block.ident.span().ok_or_else(no_block)?);
        return Err(EditError::NotSet { attribute: name.to_owned(), line });
    };
    let span = attribute.value.span().ok_or_else(no_block)?;
    if !is_literal(&attribute.value) {
        return Err(EditError::Expression { attribute: name.to_owned(), line: line(span) });
    }
    Ok([&text[..span.start], &expression(value, indent(text, span.start)), &text[span.end..]].concat())
}

fn declares(block: &Block, resource: &ResourceId) -> bool {
    let labels: Vec<&str> = block.labels.iter().map(|label| label.as_str()).collect();
    block.ident.as_str() == "resource"
        && labels == [resource.type_name.as_str(), resource.name.as_str()]
        && !block.body.has_attribute("for_each")
}

fn is_literal(value: &Expression) -> bool {
    match value {
        Expression::Null(_) | Expression::Bool(_) | Expression::Number(_) | Expression::String(_) => true,
        Expression::HeredocTemplate(heredoc) => heredoc.template.iter().all(|element| matches!(element, Element::Literal(_))),
        _ => false,
    }
}

/// Returns the white space before the first word of the line at `offset`.
fn indent(text: &str, offset: usize) -> &str {
    let line = &text[text[..offset].rfind('\n').map_or(0, |at| at + 1)..offset];
    &line[..line.len() - line.trim_start().len()]
}

/// Returns a value as HCL: text of several lines as a heredoc, everything else on one line. `indent` is the
/// white space before the attribute.
pub fn expression(value: &Json, indent: &str) -> String {
    let is_lines = |text: &&str| text.trim_end_matches('\n').contains('\n') && text.ends_with('\n') && !has_controls(text);
    let heredoc = value.as_str().filter(is_lines).map(|text| heredoc(text, indent));
    heredoc.filter(|written| parse_constant(written).as_ref() == Some(value)).unwrap_or_else(|| on_one_line(value))
}

/// Returns the value that a manifest gets from `written`. `None` if that is anything but one constant.
fn parse_constant(written: &str) -> Option<Json> {
    let source = Source::new("", format!("value = {written}\n"));
    let body = parse::body(&source).ok().filter(|body| body.len() == 1)?;
    match Lowering::of_template(&source).root(&body.get_attribute("value")?.value).kind {
        Kind::Literal(value) => Some(value),
        _ => None,
    }
}

fn on_one_line(value: &Json) -> String {
    match value {
        Json::String(text) => quoted(text),
        Json::Array(items) => format!("[{}]", items.iter().map(on_one_line).collect::<Vec<_>>().join(", ")),
        Json::Object(fields) => {
            let fields: Vec<String> =
                fields.iter().map(|(name, value)| format!("{} = {}", quoted(name), on_one_line(value))).collect();
            format!("{{ {} }}", fields.join(", "))
        }
        other => other.to_string(),
    }
}

fn has_controls(text: &str) -> bool {
    text.chars().any(|c| c != '\n' && c != '\t' && needs_escape(c))
}

fn heredoc(text: &str, indent: &str) -> String {
    let mut end = "EOT".to_owned();
    // The parser also ends the text at a line that only begins with the word.
    for number in 1.. {
        if !text.contains(&end) {
            break;
        }
        end = format!("EOT{number}");
    }
    let text = without_templates(text);
    // `<<-` removes the indentation that all lines share, so the text must not have any of its own.
    let is_flush = text.lines().any(|line| !line.is_empty() && !line.starts_with([' ', '\t'])) && !text.contains('\t');
    if !is_flush {
        return format!("<<{end}\n{text}{end}");
    }
    let indented = |line: &str| if line.is_empty() { "\n".to_owned() } else { format!("{indent}  {line}\n") };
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
    let usual = Some(without_templates(&escaped(text, needs_escape))).filter(is_read_back);
    let strict = || Some(escaped(text, |c| !c.is_ascii_alphanumeric() && !matches!(c, ' ' | '/' | '.'))).filter(is_read_back);
    usual.or_else(strict).expect("an escape stands for its character")
}

fn escaped(text: &str, is_special: impl Fn(char) -> bool) -> String {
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
fn without_templates(text: &str) -> String {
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
        assert_eq!(edited("path", &json!("/etc/it")).unwrap(), SITE.replace("/etc/motd", "/etc/it"));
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
        assert_eq!(edited("owner", &json!("web")), Err(EditError::NotSet { attribute: "owner".into(), line: 2 }));
        assert_eq!(edited("mode", &json!("0600")), Err(EditError::Expression { attribute: "mode".into(), line: 9 }));
        assert!(set_attribute(SITE, &"file.other".parse().unwrap(), "mode", &json!("0600")).is_err());
        assert!(edited("mode", &Json::Null).is_err());
    }
}
