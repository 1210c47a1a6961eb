//! Templates in quotes, in heredocs and in files.
//!
//! A template is first converted to a flat list of pieces. Strip markers (`~`) and the indentation
//! of `<<-` heredocs need this, because they work across directives. As in Terraform, both work on
//! lines: a marker strips to the end of its line, and blank lines do not affect the indentation.
//! Unlike in Terraform, indentation is removed first, so a line after `~}` loses it too.
//!
//! Literal text of heredocs and files comes from the source, because the parser can lose text when
//! it removes indentation.

use hcl_edit::Span;
use hcl_edit::template::{
    Directive, Element, ForDirective, HeredocTemplate, IfDirective, Strip, Template,
};
use runtime_model::expression::{Expression, ExpressionKind, ForExpression, ForForm, SourceSpan};
use serde_json::json;

use super::lower::Lowering;

/// One piece of a template. Directives and expressions can strip the text before and after them.
enum TemplatePiece {
    Text(String, SourceSpan),
    Value(Expression, Strip),
    If(Expression, Strip),
    Else(Strip),
    EndIf(Strip),
    For { key: Option<String>, value: String, of: Expression, strip: Strip },
    EndFor(Strip),
}

impl TemplatePiece {
    fn strip(&self) -> Strip {
        match self {
            Self::Text(..) => Strip::None,
            Self::Value(_, strip) | Self::If(_, strip) | Self::Else(strip) | Self::EndIf(strip) => {
                *strip
            }
            Self::For { strip, .. } | Self::EndFor(strip) => *strip,
        }
    }
}

/// Source of literal text.
#[derive(Clone, Copy)]
enum Text {
    /// In quotes: the text that the parser unescaped.
    Quoted,
    /// In heredocs and files: the lines of the source.
    Lines,
}

impl Lowering<'_> {
    /// Converts a template in quotes.
    pub(super) fn string_template(&mut self, template: &Template, span: &SourceSpan) -> Expression {
        let mut pieces = Vec::new();
        self.collect_pieces(template, Text::Quoted, span, &mut pieces);
        strip(&mut pieces);
        build(pieces, span)
    }

    /// Converts a heredoc. `<<-` removes the indentation that its lines share.
    pub(super) fn heredoc(&mut self, heredoc: &HeredocTemplate, span: &SourceSpan) -> Expression {
        let mut pieces = Vec::new();
        self.collect_pieces(&heredoc.template, Text::Lines, span, &mut pieces);
        let start = heredoc.span().map_or(0, |range| range.start);
        if self.source.text().get(start..).is_some_and(|text| text.starts_with("<<-")) {
            dedent(&mut pieces);
        }
        strip(&mut pieces);
        build(pieces, span)
    }

    /// Converts a template file to one expression. Its free names are iterators.
    pub fn template_file(&mut self, template: &Template) -> Expression {
        let span = self.span(None);
        let mut pieces = Vec::new();
        self.collect_pieces(template, Text::Lines, &span, &mut pieces);
        strip(&mut pieces);
        let whole = build(pieces, &span);
        self.check_depth(whole)
    }

    fn collect_pieces(
        &mut self,
        template: &Template,
        text: Text,
        span: &SourceSpan,
        pieces: &mut Vec<TemplatePiece>,
    ) {
        for element in template.iter() {
            match element {
                Element::Literal(literal) => match (text, literal.span()) {
                    (Text::Lines, Some(range)) => self.lines(range, pieces),
                    (_, range) => {
                        let span =
                            range.map_or_else(|| span.clone(), |range| self.source.span(range));
                        pieces.push(TemplatePiece::Text(literal.value().clone(), span));
                    }
                },
                Element::Interpolation(inner) => {
                    pieces.push(TemplatePiece::Value(self.expression(&inner.expr), inner.strip))
                }
                Element::Directive(directive) => match directive.as_ref() {
                    Directive::If(directive) => {
                        self.collect_if_pieces(directive, text, span, pieces)
                    }
                    Directive::For(directive) => {
                        self.collect_for_pieces(directive, text, span, pieces)
                    }
                },
            }
        }
    }

    fn lines(&self, range: std::ops::Range<usize>, pieces: &mut Vec<TemplatePiece>) {
        let mut start = range.start;
        for line in self.source.text()[range].split_inclusive('\n') {
            let span = self.source.span(start..start + line.len());
            start += line.len();
            pieces.push(TemplatePiece::Text(line.replace("$${", "${").replace("%%{", "%{"), span));
        }
    }

    fn collect_if_pieces(
        &mut self,
        directive: &IfDirective,
        text: Text,
        span: &SourceSpan,
        pieces: &mut Vec<TemplatePiece>,
    ) {
        let condition = self.expression(&directive.if_expr.cond_expr);
        pieces.push(TemplatePiece::If(condition, directive.if_expr.strip));
        self.collect_pieces(&directive.if_expr.template, text, span, pieces);
        if let Some(otherwise) = &directive.else_expr {
            pieces.push(TemplatePiece::Else(otherwise.strip));
            self.collect_pieces(&otherwise.template, text, span, pieces);
        }
        pieces.push(TemplatePiece::EndIf(directive.endif_expr.strip));
    }

    fn collect_for_pieces(
        &mut self,
        directive: &ForDirective,
        text: Text,
        span: &SourceSpan,
        pieces: &mut Vec<TemplatePiece>,
    ) {
        let intro = &directive.for_expr;
        let of = self.expression(&intro.collection_expr);
        let value = intro.value_var.as_str().to_owned();
        let key = intro.key_var.as_ref().map(|key| key.as_str().to_owned());
        let value_span = self.span(intro.value_var.span());
        let depth = self.bind(key.as_deref(), &value, &value_span);
        pieces.push(TemplatePiece::For { key, value, of, strip: intro.strip });
        self.collect_pieces(&intro.template, text, span, pieces);
        self.bound.truncate(depth);
        pieces.push(TemplatePiece::EndFor(directive.endfor_expr.strip));
    }
}

/// Applies strip markers to the text pieces next to them.
fn strip(pieces: &mut [TemplatePiece]) {
    for index in 0..pieces.len() {
        let marker = pieces[index].strip();
        if marker.strip_start()
            && let Some(TemplatePiece::Text(text, _)) =
                index.checked_sub(1).map(|before| &mut pieces[before])
        {
            text.truncate(text.trim_end().len());
        }
        if marker.strip_end()
            && let Some(TemplatePiece::Text(text, _)) = pieces.get_mut(index + 1)
        {
            *text = text.trim_start().to_owned();
        }
    }
}

/// Removes the whitespace that all lines begin with. Ignores blank lines and leaves them
/// unchanged.
fn dedent(pieces: &mut [TemplatePiece]) {
    let mut shared = usize::MAX;
    let mut starts = Vec::new();
    let mut at_start = true;
    for (index, piece) in pieces.iter().enumerate() {
        let TemplatePiece::Text(text, _) = piece else {
            if at_start {
                shared = 0;
            }
            at_start = false;
            continue;
        };
        let blank = text.trim().is_empty() && text.ends_with('\n');
        if at_start && !blank {
            shared = shared.min(text.chars().take_while(|c| c.is_whitespace()).count());
            starts.push(index);
        }
        at_start = text.ends_with('\n');
    }
    for index in starts {
        if let TemplatePiece::Text(text, _) = &mut pieces[index] {
            *text = text.chars().skip(shared).collect();
        }
    }
}

/// A directive that is still open.
enum OpenDirective {
    If { condition: Expression, then: Option<Vec<Expression>> },
    For { key: Option<String>, value: String, of: Expression },
}

/// Converts the pieces to an expression. The parser guarantees that directives are balanced.
fn build(pieces: Vec<TemplatePiece>, span: &SourceSpan) -> Expression {
    let mut parts: Vec<Expression> = Vec::new();
    let mut open: Vec<(OpenDirective, Vec<Expression>)> = Vec::new();
    let single = matches!(pieces.as_slice(), [TemplatePiece::Value(..)]);
    for piece in pieces {
        match piece {
            TemplatePiece::Text(text, span) => push_text(&mut parts, text, &span),
            TemplatePiece::Value(value, _) => parts.push(value),
            TemplatePiece::If(condition, _) => {
                open.push((OpenDirective::If { condition, then: None }, std::mem::take(&mut parts)))
            }
            TemplatePiece::For { key, value, of, .. } => {
                open.push((OpenDirective::For { key, value, of }, std::mem::take(&mut parts)))
            }
            TemplatePiece::Else(_) => {
                if let Some((OpenDirective::If { then, .. }, _)) = open.last_mut() {
                    *then = Some(std::mem::take(&mut parts));
                }
            }
            TemplatePiece::EndIf(_) | TemplatePiece::EndFor(_) => {
                if let Some((directive, before)) = open.pop() {
                    let inner = std::mem::replace(&mut parts, before);
                    parts.push(close(directive, inner));
                }
            }
        }
    }
    // A template that is a single interpolation has the value of that interpolation, of any type.
    match (single, parts.pop()) {
        (true, Some(value)) => value,
        (_, last) => {
            parts.extend(last);
            join_parts(parts, span)
        }
    }
}

fn push_text(parts: &mut Vec<Expression>, text: String, span: &SourceSpan) {
    if let Some(Expression {
        kind: ExpressionKind::Literal(serde_json::Value::String(before)),
        ..
    }) = parts.last_mut()
    {
        before.push_str(&text);
    } else if !text.is_empty() {
        parts.push(Expression::new(ExpressionKind::Literal(json!(text)), span));
    }
}

fn close(directive: OpenDirective, inner: Vec<Expression>) -> Expression {
    match directive {
        OpenDirective::If { condition, then } => {
            let span = condition.span.clone();
            let (then, otherwise) = match then {
                Some(then) => (then, inner),
                None => (inner, Vec::new()),
            };
            let then = Box::new(join_parts(then, &span));
            let otherwise = Box::new(join_parts(otherwise, &span));
            Expression {
                kind: ExpressionKind::If { condition: Box::new(condition), then, otherwise },
                span,
            }
        }
        OpenDirective::For { key, value, of } => {
            let span = of.span.clone();
            let body = join_parts(inner, &span);
            Expression {
                kind: ExpressionKind::For(Box::new(ForExpression {
                    key,
                    value,
                    of,
                    condition: None,
                    form: ForForm::Text,
                    body,
                })),
                span,
            }
        }
    }
}

/// Returns one expression that joins the parts to a text.
fn join_parts(mut parts: Vec<Expression>, span: &SourceSpan) -> Expression {
    let literal = |part: &Expression| {
        matches!(&part.kind, ExpressionKind::Literal(serde_json::Value::String(_)))
    };
    if parts.len() == 1 && literal(&parts[0]) {
        return parts.remove(0);
    }
    let kind = if parts.is_empty() {
        ExpressionKind::Literal(json!(""))
    } else {
        ExpressionKind::Template(parts)
    };
    Expression::new(kind, span)
}
