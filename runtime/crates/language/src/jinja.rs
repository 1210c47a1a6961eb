//! Jinja templates, rendered as ansible-core 2.19 renders them.
//!
//! `minijinja` parses a template. Its values and filters differ from Python's in many silent ways,
//! so the modules below evaluate the tree. Whatever they do not implement is an error.
//! docs/design/language.md has the reasons.

mod addresses;
mod documents;
mod expressions;
mod filters;
mod formats;
mod methods;
mod object;
mod operators;
mod patterns;
mod predicates;
mod sequences;
mod statements;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use minijinja::machinery::{self, Token, ast};
use minijinja::syntax::SyntaxConfig;
use serde::{Deserialize, Serialize};

use self::object::{JinjaResult, JinjaValue};
use self::statements::Interpreter;

/// Maximum number of steps of a template.
const MAX_FUEL: u64 = 2_000_000;

/// A template with its variables.
#[derive(Serialize, Deserialize)]
pub struct RenderRequest {
    pub template: String,
    /// Templates that it includes, imports or extends, by the names that it uses. `None` if the
    /// file does not exist.
    pub includes: BTreeMap<String, Option<String>>,
    /// A JSON object. It is text, because the order of its members counts.
    pub variables: String,
    /// True if an error may quote values.
    pub shows_values: bool,
}

/// Result of a template.
#[derive(Serialize, Deserialize)]
pub struct RenderOutput {
    pub text: Result<String, RenderError>,
    /// Steps that it took.
    pub fuel: u64,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenderError {
    Invalid(String),
    /// The template needs another one, which is not in [`RenderRequest::includes`].
    Needs(String),
}

/// A template after parsing.
struct ParsedTemplate<'t> {
    source: &'t str,
    tree: ast::Stmt<'t>,
}

/// Renders a template. Only its steps are limited, so it can take all memory or overflow the stack.
pub fn render(request: &RenderRequest) -> RenderOutput {
    let mut fuel = 0;
    let text = render_counting(request, &mut fuel);
    RenderOutput { text, fuel }
}

fn render_counting(request: &RenderRequest, fuel: &mut u64) -> Result<String, RenderError> {
    let invalid = |name: &str, line: usize, detail: &str| {
        let template =
            if name.is_empty() { "the template".to_owned() } else { format!("`{name}`") };
        let detail = if request.shows_values {
            detail
        } else {
            "the reason is hidden, because a variable is sensitive"
        };
        RenderError::Invalid(format!("line {line} of {template}: {detail}"))
    };
    if !request.template.starts_with("#jinja2:")
        && !["{{", "{%", "{#"].iter().any(|start| request.template.contains(start))
    {
        // Ansible copies such a file, with its line ends.
        return Ok(request.template.clone());
    }
    let (syntax, body) =
        read_header(&request.template).map_err(|detail| invalid("", 1, &detail))?;
    let header_lines = usize::from(body.len() < request.template.len());
    let included = request
        .includes
        .iter()
        .filter_map(|(name, source)| Some((name.as_str(), source.as_deref()?)));
    let sources: Vec<_> = included
        .chain([("", body)])
        .map(|(name, source)| (name, normalise_line_ends(source)))
        .collect();
    let mut templates: BTreeMap<&str, Option<ParsedTemplate<'_>>> =
        request.includes.keys().map(|name| (name.as_str(), None)).collect();
    let line_in_file =
        |name: &str, line: usize| if name.is_empty() { line + header_lines } else { line };
    for (name, source) in &sources {
        let tree = machinery::parse(source, name, syntax.clone()).map_err(|error| {
            let detail = format!("{}: {}", error.kind(), error.detail().unwrap_or_default());
            invalid(name, line_in_file(name, error.line().unwrap_or(1)), &detail)
        })?;
        templates.insert(name, Some(ParsedTemplate { source, tree }));
    }
    let variables = serde_json::from_str(&request.variables)
        .map_err(|error| invalid("", 1, &error.to_string()))?;
    let mut interpreter = Interpreter::new(&templates, variables);
    let result = interpreter.render().and_then(|output| finish(&output, body));
    *fuel = interpreter.steps;
    let (name, line) = interpreter.position;
    result.map_err(|detail| {
        interpreter
            .missing_template
            .map_or_else(|| invalid(name, line_in_file(name, line), &detail), RenderError::Needs)
    })
}

/// Returns the variables that the templates do more with than print them, each with the members
/// that follow its name.
pub fn inspected_variables(request: &RenderRequest) -> Vec<Vec<&str>> {
    const WHOLE_FILTERS: [&str; 9] = [
        "lower",
        "quote",
        "string",
        "to_json",
        "to_nice_json",
        "to_nice_yaml",
        "to_yaml",
        "trim",
        "upper",
    ];
    const CAPTURES: [&str; 7] =
        ["endcall", "endfilter", "endmacro", "endset", "recursive", "self", "super"];
    let Ok((syntax, body)) = read_header(&request.template) else { return Vec::new() };
    let sources = request.includes.values().flatten().map(String::as_str).chain([body]);
    let tokens = sources.flat_map(|source| {
        machinery::tokenize(source, false, syntax.clone()).map_while(Result::ok)
    });
    let tokens: Vec<Token<'_>> = tokens
        .map(|(token, _)| token)
        .filter(|token| !matches!(token, Token::TemplateData(_)))
        .collect();
    // Printed text can become a value again.
    let captures =
        tokens.iter().any(|token| matches!(token, Token::Ident(word) if CAPTURES.contains(word)));
    let only_prints = |tag: &[Token<'_>]| {
        let [Token::VariableStart, Token::Ident(_), steps @ ..] = tag else { return false };
        steps.chunks(2).all(|step| match step {
            [Token::Dot, Token::Ident(_)] => true,
            [Token::Pipe, Token::Ident(filter)] => WHOLE_FILTERS.contains(filter),
            _ => false,
        })
    };
    let mut paths: Vec<Vec<&str>> = Vec::new();
    for tag in tokens
        .split(|token| matches!(token, Token::VariableEnd | Token::BlockEnd))
        .filter(|tag| captures || !only_prints(tag))
    {
        for (index, token) in tag.iter().enumerate() {
            let Token::Ident(name) = token else { continue };
            match (&tag[..index], paths.last_mut(), tag.get(index + 1)) {
                // A method reads all of its object.
                ([.., Token::Dot], _, Some(Token::ParenOpen)) => {}
                ([.., Token::Ident(_), Token::Dot], Some(path), _) => path.push(name),
                _ => paths.push(vec![name]),
            }
        }
    }
    paths
}

/// Returns the text of the output. As in Ansible, it ends with as many line breaks as the template,
/// at least.
fn finish(output: &JinjaValue, template: &str) -> JinjaResult<String> {
    let final_breaks = |text: &str| text.len() - text.trim_end_matches('\n').len();
    match output {
        JinjaValue::None => Ok(String::new()),
        JinjaValue::Text(text) => Ok(format!(
            "{text}{}",
            "\n".repeat(final_breaks(template).saturating_sub(final_breaks(text)))
        )),
        other => other.printed(),
    }
}

/// Returns the source with Unix line ends.
fn normalise_line_ends(source: &str) -> String {
    source.replace("\r\n", "\n").replace('\r', "\n")
}

/// Returns the syntax that a first line such as `#jinja2: lstrip_blocks: True` selects, and the
/// text after that line.
fn read_header(template: &str) -> JinjaResult<(SyntaxConfig, &str)> {
    let (header, body) = match template.strip_prefix("#jinja2:") {
        Some(rest) => rest.split_once('\n').ok_or("the header has no line break")?,
        None => ("", template),
    };
    let mut syntax = SyntaxConfig::builder();
    syntax.trim_blocks(true);
    let mut delimiters = ["{%", "%}", "{{", "}}", "{#", "#}"];
    if !header.is_empty() {
        for option in header.split(',') {
            let (name, value) =
                option.split_once(':').ok_or("an option of the header has no `:`")?;
            let text = value
                .trim()
                .strip_prefix(['"', '\''])
                .and_then(|rest| rest.strip_suffix(['"', '\'']));
            let flag = || match (text, value.trim()) {
                (None, "True") => Ok(true),
                (None, "False") => Ok(false),
                // Older versions of Ansible read `"False"` as true, and newer ones refuse it.
                _ => Err(format!("`{}` must be `True` or `False`, without quotes", name.trim())),
            };
            let names = [
                "block_start",
                "block_end",
                "variable_start",
                "variable_end",
                "comment_start",
                "comment_end",
            ];
            let delimiter =
                names.iter().position(|known| name.trim().strip_suffix("_string") == Some(known));
            match (name.trim(), delimiter.zip(text)) {
                ("trim_blocks", _) => drop(syntax.trim_blocks(flag()?)),
                ("lstrip_blocks", _) => drop(syntax.lstrip_blocks(flag()?)),
                (_, Some((index, text))) if !text.contains('\\') => delimiters[index] = text,
                (name, _) => return Err(format!("the option `{name}` is not supported")),
            }
        }
    }
    let [block_start, block_end, variable_start, variable_end, comment_start, comment_end] =
        delimiters.map(str::to_owned);
    syntax
        .block_delimiters(block_start, block_end)
        .variable_delimiters(variable_start, variable_end);
    Ok((
        syntax
            .comment_delimiters(comment_start, comment_end)
            .build()
            .map_err(|error| error.to_string())?,
        body,
    ))
}
