//! Writes values as HCL. Each text is parsed again, because it may come from a file of another
//! user.

use hcl_edit::expr::Expression;
use host_access::text::needs_escape;
use runtime_model::expression::ExpressionKind;
use serde_json::Value as Json;

use super::lower::Lowering;
use super::parse;
use super::source::SourceText;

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

    #[test]
    fn template_markers_are_escaped() {
        let lines = expression(&json!("one\n\n${three}\n"), "  ");
        assert_eq!(lines, "<<-EOT\n    one\n\n    $${three}\n  EOT");
        assert_eq!(expression(&json!(["${a}", { "b": 1 }]), ""), r#"["$${a}", { "b" = 1 }]"#);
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
}
