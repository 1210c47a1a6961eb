//! JSON form of an expression.
//!
//! Each node is an array `[KIND, PLACE, MEMBER…]`. Lists of members are laid out flat, so that
//! JSON nests no deeper than the expression. `PLACE` is `LINE:COLUMN+LENGTH`. The root, and each
//! node from another file than its parent, has `FILE:` in front. Every expression has exactly one
//! such form.

use std::sync::Arc;

use host_access::text::truncate;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value as Json, json};

use super::{
    Expression, ExpressionKind, ForExpression, ForForm, MAX_EXPRESSION_DEPTH, Operator, SourceSpan,
    json_depth,
};

/// Error for JSON that is not an expression.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExpressionError {
    /// Nesting deeper than [`MAX_EXPRESSION_DEPTH`].
    #[error("the expression is nested deeper than {MAX_EXPRESSION_DEPTH} levels")]
    TooDeep,
    /// A node that is not `[KIND, PLACE, MEMBER…]`.
    #[error("a node of an expression must be `[KIND, PLACE, …]`")]
    NotANode,
    /// A kind that does not exist, or that is not allowed in a catalog.
    #[error("unknown kind of expression `{}`", _0.escape_debug())]
    UnknownKind(String),
    /// A node with the wrong members for its kind.
    #[error("invalid members in an expression of kind `{0}`")]
    Members(&'static str),
    /// An invalid source position.
    #[error("invalid position `{}`: expected `FILE:LINE:COLUMN+LENGTH`", _0.escape_debug())]
    SourceSpan(String),
}

impl Serialize for Expression {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut hidden = false;
        self.walk(&mut |part| hidden |= matches!(part.kind, ExpressionKind::Hidden(_)));
        if hidden {
            return Err(serde::ser::Error::custom(
                "cannot serialize an expression that contains a sensitive value",
            ));
        }
        encode(self, None).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Expression {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Json::deserialize(deserializer)?;
        decode(json, None, 1).map_err(D::Error::custom)
    }
}

fn encode(expression: &Expression, file: Option<&Arc<str>>) -> Json {
    let own = &expression.span.file;
    let below = |child: &Expression| encode(child, Some(own));
    let members: Vec<Json> = match &expression.kind {
        ExpressionKind::Literal(value) => vec![value.clone()],
        ExpressionKind::Variable(name)
        | ExpressionKind::Local(name)
        | ExpressionKind::Iterator(name) => vec![json!(name)],
        ExpressionKind::Fact(path) => path.iter().map(|step| json!(step)).collect(),
        ExpressionKind::Export { resource, attribute } => vec![json!(resource), json!(attribute)],
        ExpressionKind::Address(resource) | ExpressionKind::Group(resource) => {
            vec![json!(resource)]
        }
        ExpressionKind::Each(_) => Vec::new(),
        ExpressionKind::Get { of, name } => vec![below(of), json!(name)],
        ExpressionKind::Index { of, key } => vec![below(of), below(key)],
        ExpressionKind::Splat { of, name, each } => vec![below(of), json!(name), below(each)],
        ExpressionKind::Call { name, arguments, .. } => {
            std::iter::once(json!(name)).chain(arguments.iter().map(below)).collect()
        }
        ExpressionKind::If { condition, then, otherwise } => {
            vec![below(condition), below(then), below(otherwise)]
        }
        ExpressionKind::Not(of) | ExpressionKind::Negate(of) => vec![below(of)],
        ExpressionKind::Binary { left, right, .. } => vec![below(left), below(right)],
        ExpressionKind::Template(parts) | ExpressionKind::List(parts) => {
            parts.iter().map(below).collect()
        }
        ExpressionKind::Object(members) => {
            members.iter().flat_map(|(key, value)| [below(key), below(value)]).collect()
        }
        ExpressionKind::For(each) => encode_for(each, &below),
        ExpressionKind::Secret(slot) => vec![json!(slot)],
        // `serialize` already rejected these. Do not write the value.
        ExpressionKind::Hidden(_) => Vec::new(),
        ExpressionKind::Fail(message) => vec![json!(message)],
        ExpressionKind::Hole => Vec::new(),
    };
    let mut node = vec![json!(expression.kind.name()), json!(encode_span(&expression.span, file))];
    node.extend(members);
    Json::Array(node)
}

impl ExpressionKind {
    /// Returns the name in the JSON form. Names of kinds that a catalog cannot hold are rejected
    /// when read.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Literal(_) => "literal",
            Self::Template(_) => "template",
            Self::Variable(_) => "variable",
            Self::Local(_) => "local",
            Self::Fact(_) => "fact",
            Self::Export { .. } => "export",
            Self::Address(_) => "address",
            Self::Group(_) => "group",
            Self::Each(_) => "each",
            Self::Iterator(_) => "iterator",
            Self::Get { .. } => "get",
            Self::Index { .. } => "index",
            Self::Splat { .. } => "splat",
            Self::Call { expand: false, .. } => "call",
            Self::Call { expand: true, .. } => "call_expand",
            Self::If { .. } => "if",
            Self::Not(_) => "not",
            Self::Negate(_) => "negate",
            Self::Binary { operator, .. } => operator.symbol(),
            Self::List(_) => "list",
            Self::Object(_) => "object",
            Self::For(each) => match &each.form {
                ForForm::List => "for_list",
                ForForm::Text => "for_text",
                ForForm::Object { group: false, .. } => "for_object",
                ForForm::Object { group: true, .. } => "for_group",
            },
            Self::Secret(_) => "secret",
            Self::Hidden(_) => "hidden",
            Self::Fail(_) => "fail",
            Self::Hole => "hole",
        }
    }
}

fn encode_for(each: &ForExpression, below: &dyn Fn(&Expression) -> Json) -> Vec<Json> {
    let mut members = vec![json!(each.key), json!(each.value), below(&each.of)];
    members.push(each.condition.as_ref().map_or(Json::Null, below));
    if let ForForm::Object { key, .. } = &each.form {
        members.push(below(key));
    }
    members.push(below(&each.body));
    members
}

fn encode_span(span: &SourceSpan, parent: Option<&Arc<str>>) -> String {
    let position = format!("{}:{}+{}", span.line, span.column, span.length);
    match parent {
        Some(file) if *file == span.file => position,
        _ => format!("{}:{position}", span.file),
    }
}

fn decode(
    json: Json,
    file: Option<&Arc<str>>,
    depth: usize,
) -> Result<Expression, ExpressionError> {
    if depth > MAX_EXPRESSION_DEPTH {
        return Err(ExpressionError::TooDeep);
    }
    let Json::Array(node) = json else { return Err(ExpressionError::NotANode) };
    let mut node = node.into_iter();
    let (Some(Json::String(kind)), Some(Json::String(span))) = (node.next(), node.next()) else {
        return Err(ExpressionError::NotANode);
    };
    let span = decode_span(&span, file).ok_or(ExpressionError::SourceSpan(span))?;
    let members =
        NodeDecoder { kind: known_kind(&kind)?, rest: node, file: span.file.clone(), depth };
    Ok(Expression { kind: decode_kind(members)?, span })
}

fn decode_span(text: &str, parent: Option<&Arc<str>>) -> Option<SourceSpan> {
    let (rest, length) = text.rsplit_once('+')?;
    let (rest, column) =
        rest.rsplit_once(':').map_or((rest, None), |(rest, column)| (rest, Some(column)));
    let (file, line) =
        rest.rsplit_once(':').map_or((None, rest), |(file, line)| (Some(file), line));
    let file: Arc<str> = match (file, parent) {
        (None, Some(parent)) => parent.clone(),
        (Some(file), parent) if parent.is_none_or(|parent| **parent != *file) => file.into(),
        _ => return None,
    };
    let number = |text: &str| text.parse::<u32>().ok().filter(|number| number.to_string() == text);
    Some(SourceSpan {
        file,
        line: number(line)?,
        column: number(column?)?,
        length: number(length)?,
    })
}

const KINDS: [&str; 21] = [
    "literal",
    "template",
    "fact",
    "export",
    "iterator",
    "get",
    "index",
    "splat",
    "call",
    "call_expand",
    "if",
    "not",
    "negate",
    "list",
    "object",
    "for_list",
    "for_text",
    "for_object",
    "for_group",
    "secret",
    "fail",
];

fn known_kind(kind: &str) -> Result<&'static str, ExpressionError> {
    KINDS
        .into_iter()
        .chain(Operator::ALL.map(Operator::symbol))
        .find(|known| *known == kind)
        .ok_or_else(|| ExpressionError::UnknownKind(truncate(kind, 80)))
}

/// Remaining members of a node while it is decoded.
struct NodeDecoder {
    kind: &'static str,
    rest: std::vec::IntoIter<Json>,
    file: Arc<str>,
    depth: usize,
}

impl NodeDecoder {
    fn members_error(&self) -> ExpressionError {
        ExpressionError::Members(self.kind)
    }

    fn next(&mut self) -> Result<Json, ExpressionError> {
        self.rest.next().ok_or(ExpressionError::Members(self.kind))
    }

    fn text(&mut self) -> Result<String, ExpressionError> {
        match self.next()? {
            Json::String(text) => Ok(text),
            _ => Err(self.members_error()),
        }
    }

    fn expression(&mut self) -> Result<Expression, ExpressionError> {
        let json = self.next()?;
        decode(json, Some(&self.file), self.depth + 1)
    }

    fn boxed(&mut self) -> Result<Box<Expression>, ExpressionError> {
        self.expression().map(Box::new)
    }

    fn expressions(&mut self) -> Result<Vec<Expression>, ExpressionError> {
        (0..self.rest.len()).map(|_| self.expression()).collect()
    }

    fn optional<T>(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Result<T, ExpressionError>,
    ) -> Result<Option<T>, ExpressionError> {
        if self.rest.as_slice().first() == Some(&Json::Null) {
            self.rest.next();
            return Ok(None);
        }
        parse(self).map(Some)
    }

    fn literal(&mut self) -> Result<Json, ExpressionError> {
        let json = self.next()?;
        if self.depth + json_depth(&json) > MAX_EXPRESSION_DEPTH {
            return Err(ExpressionError::TooDeep);
        }
        Ok(json)
    }
}

fn decode_kind(mut members: NodeDecoder) -> Result<ExpressionKind, ExpressionError> {
    let m = &mut members;
    let kind = match m.kind {
        "literal" => ExpressionKind::Literal(m.literal()?),
        "template" => ExpressionKind::Template(m.expressions()?),
        "fact" if m.rest.len() > 0 => {
            ExpressionKind::Fact((0..m.rest.len()).map(|_| m.text()).collect::<Result<_, _>>()?)
        }
        "export" => {
            let resource = m.text()?.parse().map_err(|_| m.members_error())?;
            ExpressionKind::Export { resource, attribute: m.text()? }
        }
        "iterator" => ExpressionKind::Iterator(m.text()?),
        "get" => ExpressionKind::Get { of: m.boxed()?, name: m.text()? },
        "index" => ExpressionKind::Index { of: m.boxed()?, key: m.boxed()? },
        "splat" => ExpressionKind::Splat { of: m.boxed()?, name: m.text()?, each: m.boxed()? },
        "call" | "call_expand" => ExpressionKind::Call {
            name: m.text()?,
            expand: m.kind == "call_expand",
            arguments: m.expressions()?,
        },
        "if" => {
            ExpressionKind::If { condition: m.boxed()?, then: m.boxed()?, otherwise: m.boxed()? }
        }
        "not" => ExpressionKind::Not(m.boxed()?),
        "negate" => ExpressionKind::Negate(m.boxed()?),
        "list" => ExpressionKind::List(m.expressions()?),
        "object" => decode_object(m)?,
        "secret" => ExpressionKind::Secret(m.text()?.parse().map_err(|_| m.members_error())?),
        "fail" => ExpressionKind::Fail(m.text()?),
        "for_list" | "for_text" | "for_object" | "for_group" => {
            ExpressionKind::For(Box::new(decode_for(m)?))
        }
        symbol => {
            let operator = Operator::ALL
                .into_iter()
                .find(|operator| operator.symbol() == symbol)
                .ok_or_else(|| m.members_error())?;
            ExpressionKind::Binary { operator, left: m.boxed()?, right: m.boxed()? }
        }
    };
    if members.rest.len() > 0 { Err(members.members_error()) } else { Ok(kind) }
}

fn decode_object(members: &mut NodeDecoder) -> Result<ExpressionKind, ExpressionError> {
    let mut object = Vec::with_capacity(members.rest.len() / 2);
    while members.rest.len() > 0 {
        object.push((members.expression()?, members.expression()?));
    }
    Ok(ExpressionKind::Object(object))
}

fn decode_for(members: &mut NodeDecoder) -> Result<ForExpression, ExpressionError> {
    let key = members.optional(NodeDecoder::text)?;
    let value = members.text()?;
    let of = members.expression()?;
    let condition = members.optional(NodeDecoder::expression)?;
    let form = match members.kind {
        "for_list" => ForForm::List,
        "for_text" => ForForm::Text,
        kind => ForForm::Object { key: members.expression()?, group: kind == "for_group" },
    };
    Ok(ForExpression { key, value, of, condition, form, body: members.expression()? })
}

#[cfg(test)]
mod tests {
    use super::super::EachPart;
    use super::*;

    fn span(file: &str, line: u32) -> SourceSpan {
        SourceSpan { file: file.into(), line, column: 2, length: 3 }
    }

    fn at(kind: ExpressionKind) -> Expression {
        Expression::new(kind, &span("site.hcl", 1))
    }

    fn fact() -> Box<Expression> {
        Box::new(at(ExpressionKind::Fact(vec!["os".into(), "family".into()])))
    }

    /// Returns one expression of each kind that a catalog can hold.
    fn samples() -> Vec<Expression> {
        let each = |form, condition| {
            let key = Some("k".to_owned());
            let value = "v".to_owned();
            at(ExpressionKind::For(Box::new(ForExpression {
                key,
                value,
                of: *fact(),
                condition,
                form,
                body: at(ExpressionKind::Iterator("v".into())),
            })))
        };
        let mut samples = vec![
            at(ExpressionKind::Literal(json!({"a": [1, null, "x"]}))),
            at(ExpressionKind::Template(vec![
                at(ExpressionKind::Literal(json!("x"))),
                Expression { span: span("a:b.tpl", 9), ..*fact() },
            ])),
            *fact(),
            at(ExpressionKind::Export {
                resource: "file.a.b".parse().unwrap(),
                attribute: "path".into(),
            }),
            at(ExpressionKind::Get { of: fact(), name: "x".into() }),
            at(ExpressionKind::Index { of: fact(), key: fact() }),
            at(ExpressionKind::Splat { of: fact(), name: "*".into(), each: fact() }),
            at(ExpressionKind::Call {
                name: "upper".into(),
                arguments: vec![*fact()],
                expand: false,
            }),
            at(ExpressionKind::Call { name: "max".into(), arguments: vec![*fact()], expand: true }),
            at(ExpressionKind::If { condition: fact(), then: fact(), otherwise: fact() }),
            at(ExpressionKind::Not(fact())),
            at(ExpressionKind::Negate(fact())),
            at(ExpressionKind::List(vec![*fact(), *fact()])),
            at(ExpressionKind::Object(vec![(*fact(), *fact())])),
            at(ExpressionKind::Secret("file.a/content#0".parse().unwrap())),
            at(ExpressionKind::Fail("no".into())),
            each(ForForm::List, None),
            each(ForForm::Text, Some(*fact())),
            each(ForForm::Object { key: *fact(), group: false }, None),
            each(ForForm::Object { key: *fact(), group: true }, Some(*fact())),
        ];
        samples.extend(
            Operator::ALL.map(|operator| {
                at(ExpressionKind::Binary { operator, left: fact(), right: fact() })
            }),
        );
        samples
    }

    #[test]
    fn kinds_round_trip_with_exact_members() {
        for sample in samples() {
            let json = serde_json::to_value(&sample).unwrap();
            assert_eq!(serde_json::from_value::<Expression>(json.clone()).unwrap(), sample);
            let Json::Array(node) = json else { panic!("{json}") };
            let variadic = matches!(
                &sample.kind,
                ExpressionKind::Template(_)
                    | ExpressionKind::Fact(_)
                    | ExpressionKind::Call { .. }
                    | ExpressionKind::List(_)
                    | ExpressionKind::Object(_)
            );
            let longer = [node.clone(), vec![json!(0)]].concat();
            assert!(
                serde_json::from_value::<Expression>(Json::Array(longer)).is_err(),
                "{sample:?}"
            );
            let shorter = node[..node.len() - 1].to_vec();
            if !variadic {
                assert!(
                    serde_json::from_value::<Expression>(Json::Array(shorter)).is_err(),
                    "{sample:?}"
                );
            }
        }
    }

    #[test]
    fn file_appears_only_where_it_changes() {
        let text = serde_json::to_string(&samples()[1]).unwrap();
        assert_eq!(
            text,
            r#"["template","site.hcl:1:2+3",["literal","1:2+3","x"],["fact","a:b.tpl:9:2+3","os","family"]]"#
        );
        let named_again = text.replace(r#""1:2+3""#, r#""site.hcl:1:2+3""#);
        assert!(serde_json::from_str::<Expression>(&named_again).is_err());
        for bad in [
            "1:2+3",
            "site.hcl:01:2+3",
            "site.hcl:1:2+",
            "site.hcl",
            "site.hcl:1:2+-3",
            "site.hcl:1:+2+3",
        ] {
            assert!(serde_json::from_value::<Expression>(json!(["list", bad])).is_err(), "{bad}");
        }
    }

    #[test]
    fn controller_only_kinds_are_rejected() {
        let id = || "file.a".parse().unwrap();
        let named = [
            ExpressionKind::Variable("a".into()),
            ExpressionKind::Local("a".into()),
            ExpressionKind::Address(id()),
            ExpressionKind::Group(id()),
        ];
        for kind in
            named.into_iter().chain([ExpressionKind::Each(EachPart::Key), ExpressionKind::Hole])
        {
            let json = serde_json::to_value(at(kind)).unwrap();
            assert!(serde_json::from_value::<Expression>(json).is_err());
        }
    }

    #[test]
    fn sensitive_values_do_not_serialize() {
        let hidden = at(ExpressionKind::Hidden(crate::secret::SecretValue::of(&json!("hunter2"))));
        let within = at(ExpressionKind::Not(Box::new(hidden)));
        let error = serde_json::to_string(&within).unwrap_err().to_string();
        assert!(!format!("{error} {within:?}").contains("hunter2"), "{error}");
        assert!(serde_json::from_value::<Expression>(json!(["hidden", "a:1:1+1"])).is_err());
    }

    #[test]
    fn depth_counts_nodes_and_literals() {
        let nested = |levels: usize| {
            (1..levels).fold(*fact(), |inner, _| at(ExpressionKind::Not(Box::new(inner))))
        };
        let deepest = nested(MAX_EXPRESSION_DEPTH);
        assert_eq!(deepest.depth(), MAX_EXPRESSION_DEPTH);
        let text = serde_json::to_string(&deepest).unwrap();
        assert_eq!(serde_json::from_str::<Expression>(&text).unwrap(), deepest);
        let text = serde_json::to_string(&nested(MAX_EXPRESSION_DEPTH + 1)).unwrap();
        assert!(
            serde_json::from_str::<Expression>(&text)
                .unwrap_err()
                .to_string()
                .starts_with("the expression is nested deeper")
        );
        let literal = |levels: usize| {
            at(ExpressionKind::Literal((0..levels).fold(json!(1), |inner, _| json!([inner]))))
        };
        let read = |expression| {
            serde_json::from_value::<Expression>(
                serde_json::to_value::<Expression>(expression).unwrap(),
            )
        };
        assert!(read(literal(MAX_EXPRESSION_DEPTH - 1)).is_ok());
        assert!(read(literal(MAX_EXPRESSION_DEPTH)).is_err());
    }
}
