//! Types of variables.

use std::collections::BTreeMap;
use std::fmt;

use hcl_edit::Span;
use hcl_edit::expr::{Expression, FuncCall, Object, ObjectKey};
use runtime_language::diagnostic::Diagnostic;
use runtime_language::names::DeclaredNames;
use runtime_language::source::SourceText;
use runtime_language::value::{Value, ValueData, ValueError};
use runtime_language::{Lowering, suggest};

const SIMPLE_TYPES: [&str; 5] = ["string", "number", "integer", "bool", "any"];
const COMPOSITE_TYPES: [&str; 3] = ["list", "map", "object"];

/// Type of a variable. Values are checked against it and never converted.
#[derive(Debug, Clone, PartialEq)]
pub enum VariableType {
    Any,
    String,
    Number,
    Integer,
    Bool,
    /// `list(T)`.
    List(Box<VariableType>),
    /// `map(T)`: an object with any keys.
    Map(Box<VariableType>),
    /// `object({a = T})`: an object with exactly these keys.
    Object(BTreeMap<String, VariableType>),
    /// `optional(T, DEFAULT)`: a member of an object that can be missing or null.
    Optional(Box<VariableType>, Value),
}

/// Mismatch between a value and its type. It does not contain the value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}{}, found {found}", path_phrase(path))]
pub struct TypeMismatch {
    /// Path of the wrong part, for example `.a[0]`. Empty for the whole value.
    pub path: String,
    /// Expected type, with its article.
    pub expected: String,
    /// Actual type, with its article.
    pub found: String,
}

fn path_phrase(path: &str) -> String {
    if path.is_empty() { String::new() } else { format!(" at `{path}`") }
}

impl fmt::Display for VariableType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any"),
            Self::String => f.write_str("string"),
            Self::Number => f.write_str("number"),
            Self::Integer => f.write_str("integer"),
            Self::Bool => f.write_str("bool"),
            Self::List(of) => write!(f, "list({of})"),
            Self::Map(of) => write!(f, "map({of})"),
            Self::Object(members) => {
                let members: Vec<String> =
                    members.iter().map(|(name, of)| format!("{name} = {of}")).collect();
                write!(f, "object({{ {} }})", members.join(", "))
            }
            Self::Optional(of, default) if *default.data() == ValueData::Null => {
                write!(f, "optional({of})")
            }
            Self::Optional(of, default) => {
                write!(f, "optional({of}, {})", default.json().unwrap_or_default())
            }
        }
    }
}

impl VariableType {
    /// Parses a type expression such as `list(string)`.
    pub fn parse(source: &SourceText, expression: &Expression) -> Result<Self, Box<Diagnostic>> {
        let span = source.span(expression.span().unwrap_or(0..0));
        match expression {
            Expression::Variable(name) => match name.as_str() {
                "any" => Ok(Self::Any),
                "string" => Ok(Self::String),
                "number" => Ok(Self::Number),
                "integer" => Ok(Self::Integer),
                "bool" => Ok(Self::Bool),
                name if COMPOSITE_TYPES.contains(&name) => {
                    let error =
                        Diagnostic::error(&span, format!("the type `{name}` is incomplete"));
                    Err(Box::new(error.hint(example())))
                }
                name => {
                    let known = SIMPLE_TYPES.into_iter().chain(COMPOSITE_TYPES);
                    Err(Box::new(
                        Diagnostic::error(&span, format!("unknown type `{name}`"))
                            .hint(suggest::one_of(name, known)),
                    ))
                }
            },
            Expression::FuncCall(call) => Self::composite(source, call, &span),
            Expression::String(name) if SIMPLE_TYPES.contains(&name.as_str()) => {
                let error = Diagnostic::error(&span, "a type cannot be in quotes");
                Err(Box::new(error.hint(format!("write `{}`", name.as_str()))))
            }
            _ => Err(Box::new(Diagnostic::error(&span, "invalid type").hint(example()))),
        }
    }

    fn composite(
        source: &SourceText,
        call: &FuncCall,
        span: &runtime_model::expression::SourceSpan,
    ) -> Result<Self, Box<Diagnostic>> {
        let name = call.name.name.as_str();
        let mut arguments = call.args.iter();
        let first = arguments.next();
        let more = arguments.next();
        match (name, first, more) {
            ("list", Some(of), None) => Ok(Self::List(Box::new(Self::parse(source, of)?))),
            ("map", Some(of), None) => Ok(Self::Map(Box::new(Self::parse(source, of)?))),
            ("object", Some(Expression::Object(members)), None) => Self::members(source, members),
            _ => {
                let error = Diagnostic::error(span, "invalid type");
                let similar = if first.is_some() {
                    suggest::did_you_mean(name, COMPOSITE_TYPES)
                } else {
                    None
                };
                Err(Box::new(error.hint(similar.or_else(|| Some(example())))))
            }
        }
    }

    fn members(source: &SourceText, members: &Object) -> Result<Self, Box<Diagnostic>> {
        let mut types = BTreeMap::new();
        for (key, value) in members.iter() {
            let ObjectKey::Ident(name) = key else {
                let span = source.span(key.span().unwrap_or(0..0));
                return Err(Box::new(Diagnostic::error(
                    &span,
                    "the members of an object type must be plain names",
                )));
            };
            types.insert(name.as_str().to_owned(), Self::member(source, value.expr())?);
        }
        Ok(Self::Object(types))
    }

    /// Parses the type of an object's member.
    fn member(source: &SourceText, expression: &Expression) -> Result<Self, Box<Diagnostic>> {
        let Expression::FuncCall(call) = expression else { return Self::parse(source, expression) };
        if call.name.name.as_str() != "optional" {
            return Self::parse(source, expression);
        }
        let span = source.span(expression.span().unwrap_or(0..0));
        let wrong = |summary: String| {
            Box::new(
                Diagnostic::error(&span, summary)
                    .hint("write `optional(TYPE)` or `optional(TYPE, DEFAULT)`".to_owned()),
            )
        };
        let mut arguments = call.args.iter();
        let (Some(of), default, None) = (arguments.next(), arguments.next(), arguments.next())
        else {
            return Err(wrong("`optional` needs a type, and can have a default".to_owned()));
        };
        let of = Self::parse(source, of)?;
        let names = DeclaredNames::default();
        let default = default.map(|default| Lowering::new(source, &names).root(default));
        let default = match default {
            None => Value::null(),
            Some(default) => Value::of_constant(&default)
                .ok_or_else(|| wrong("the default of a member must be a constant".to_owned()))?,
        };
        if *default.data() != ValueData::Null
            && let Err(error) = of.check(&default)
        {
            return Err(wrong(format!("the default does not match its type: {error}")));
        }
        Ok(Self::Optional(Box::new(of), default))
    }

    /// Returns a value of this type with the defaults of missing members. All parts keep their
    /// marks.
    ///
    /// # Errors
    /// If the result is too large.
    pub fn fill_defaults(&self, value: &Value) -> Result<Value, ValueError> {
        let members = value.ordered_members().into_iter();
        let completed = match (self, value.data()) {
            (Self::Optional(of, default), ValueData::Null) => of.fill_defaults(default)?,
            (Self::Optional(of, _), _) => of.fill_defaults(value)?,
            (Self::List(of), ValueData::List(items)) => Value::list(
                items.iter().map(|item| of.fill_defaults(item)).collect::<Result<_, _>>()?,
            )?,
            (Self::Map(of), ValueData::Object(_)) => {
                let members =
                    members.map(|(key, member)| Ok((key.clone(), of.fill_defaults(member)?)));
                Value::ordered_object(members.collect::<Result<Vec<_>, ValueError>>()?)?
            }
            (Self::Object(types), ValueData::Object(present)) => {
                let null = Value::null();
                let missing = types
                    .keys()
                    .filter(|name| !present.contains_key(*name))
                    .map(|name| (name, &null));
                let members = members.chain(missing).map(|(name, member)| {
                    Ok((name.clone(), types.get(name).unwrap_or(&Self::Any).fill_defaults(member)?))
                });
                Value::ordered_object(members.collect::<Result<Vec<_>, ValueError>>()?)?
            }
            _ => value.clone(),
        };
        Ok(completed.marked(value.own_marks()))
    }

    /// Returns some value of this type.
    pub(super) fn placeholder(&self) -> serde_json::Value {
        match self {
            Self::Any | Self::String => "encrypted".into(),
            Self::Number | Self::Integer => 1.into(),
            Self::Bool => false.into(),
            Self::List(_) => serde_json::json!([]),
            Self::Map(_) => serde_json::json!({}),
            Self::Object(members) => {
                members.iter().map(|(name, of)| (name.clone(), of.placeholder())).collect()
            }
            Self::Optional(..) => serde_json::Value::Null,
        }
    }

    /// Returns the type as text, without its inner types if they are long.
    pub(super) fn abridged(&self) -> String {
        const MAX_BYTES: usize = 50;
        let text = self.to_string();
        match text.split_once('(') {
            Some((outer, _)) if text.len() > MAX_BYTES => format!("{outer}(…)"),
            _ => text,
        }
    }

    /// Checks that the known parts of `value` have this type.
    ///
    /// # Errors
    /// Returns the first mismatch.
    pub fn check(&self, value: &Value) -> Result<(), TypeMismatch> {
        self.check_at(value, "", false)
    }

    /// `is_sensitive` is true inside a sensitive value. The error then names no key of the value.
    fn check_at(&self, value: &Value, path: &str, is_sensitive: bool) -> Result<(), TypeMismatch> {
        let is_sensitive = is_sensitive || value.own_marks().is_sensitive();
        match (self, value.data()) {
            (Self::Any, _)
            | (_, ValueData::Deferred(_) | ValueData::Failed(_) | ValueData::Resource(_))
            | (Self::Optional(..), ValueData::Null) => Ok(()),
            (Self::String, ValueData::Text(_))
            | (Self::Number, ValueData::Number(_))
            | (Self::Bool, ValueData::Bool(_)) => Ok(()),
            (Self::Integer, ValueData::Number(found)) if found.fract() == 0.0 => Ok(()),
            (Self::List(of), ValueData::List(items)) => {
                items.iter().enumerate().try_for_each(|(index, item)| {
                    of.check_at(item, &format!("{path}[{index}]"), is_sensitive)
                })
            }
            (Self::Map(of), ValueData::Object(members)) => {
                members.iter().try_for_each(|(key, member)| {
                    let key = if is_sensitive { "…".to_owned() } else { format!("{key:?}") };
                    of.check_at(member, &format!("{path}[{key}]"), is_sensitive)
                })
            }
            (Self::Object(types), ValueData::Object(members)) => {
                self.check_members(types, members, path, is_sensitive)
            }
            (Self::Optional(of, _), _) => of.check_at(value, path, is_sensitive),
            _ => Err(TypeMismatch {
                path: path.to_owned(),
                expected: self.with_article(),
                found: value.type_name().to_owned(),
            }),
        }
    }

    fn check_members(
        &self,
        types: &BTreeMap<String, VariableType>,
        members: &BTreeMap<String, Value>,
        path: &str,
        is_sensitive: bool,
    ) -> Result<(), TypeMismatch> {
        if let Some(unknown) = members.keys().find(|name| !types.contains_key(*name)) {
            let hint = suggest::one_of(unknown, types.keys().map(String::as_str))
                .map(|hint| format!(" ({hint})"));
            let found = if is_sensitive {
                "an object with other members".to_owned()
            } else {
                format!(
                    "the unknown member `{}`{}",
                    unknown.escape_debug(),
                    hint.unwrap_or_default()
                )
            };
            return Err(TypeMismatch {
                path: path.to_owned(),
                expected: self.with_article(),
                found,
            });
        }
        types.iter().try_for_each(|(name, of)| {
            match (members.get(name), format!("{path}.{name}")) {
                (Some(value), path) => of.check_at(value, &path, is_sensitive),
                (None, _) if matches!(of, VariableType::Optional(..)) => Ok(()),
                (None, path) => Err(TypeMismatch {
                    path,
                    expected: of.with_article(),
                    found: "nothing".to_owned(),
                }),
            }
        })
    }

    fn with_article(&self) -> String {
        match self {
            Self::Any => "anything".to_owned(),
            Self::String => "a string".to_owned(),
            Self::Number => "a number".to_owned(),
            Self::Integer => "a whole number".to_owned(),
            Self::Bool => "a boolean".to_owned(),
            Self::List(_) | Self::Map(_) => format!("a `{}`", self.abridged()),
            Self::Object(_) => format!("an `{}`", self.abridged()),
            Self::Optional(of, _) => of.with_article(),
        }
    }
}

fn example() -> String {
    "valid types: `string`, `number`, `integer`, `bool`, `any`, `list(T)`, `map(T)` and `object({ name = T })`".to_owned()
}

#[cfg(test)]
mod tests {
    use runtime_language::value::Marks;
    use serde_json::{Value as Json, json};

    use super::*;

    fn value(json: Json) -> Value {
        Value::from_json(&json).unwrap()
    }

    fn parse(text: &str) -> Result<VariableType, Box<Diagnostic>> {
        VariableType::parse(&SourceText::new("a", text.to_owned()), &text.parse().unwrap())
    }

    #[test]
    fn types_parse_and_print() {
        for text in [
            "any",
            "list(string)",
            "map(list(integer))",
            "object({ a = bool, b = object({ c = number }) })",
        ] {
            assert_eq!(parse(text).unwrap().to_string(), text);
        }
        assert_eq!(parse("strng").unwrap_err().hint, Some("did you mean `string`?".into()));
        assert_eq!(parse("\"string\"").unwrap_err().hint, Some("write `string`".into()));
        for bad in ["list", "list()", "list(string, string)", "object(string)", "1", "set(string)"]
        {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn missing_members_get_defaults() {
        let text = "list(object({ a = string, b = optional(integer, 80), c = optional(object({ d = optional(bool, true) }), {}) }))";
        let of = parse(text).unwrap();
        assert_eq!(parse(&of.to_string()).unwrap(), of);
        let input = value(json!([{"a": "x"}, {"a": "y", "b": 1, "c": null}]));
        assert_eq!(of.check(&input), Ok(()));
        assert_eq!(
            of.fill_defaults(&input).unwrap().json().unwrap(),
            json!([{"a": "x", "b": 80, "c": {"d": true}}, {"a": "y", "b": 1, "c": {"d": true}}])
        );
        assert!(of.check(&value(json!([{"a": "x", "b": "1"}]))).is_err());
        for bad in [
            "optional(string)",
            "object({ a = optional() })",
            "object({ a = optional(string, 1) })",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn type_errors_do_not_quote_values() {
        let of = |text: &str, json: Json| {
            parse(text)
                .unwrap()
                .check(&value(json).marked(&Marks::sensitive()))
                .map_err(|error| error.to_string())
        };
        assert_eq!(of("list(string)", json!(["a"])), Ok(()));
        assert_eq!(of("integer", json!(1)), Ok(()));
        assert_eq!(
            of("integer", json!(1.5)),
            Err("expected a whole number, found a number".into())
        );
        assert_eq!(
            of("list(string)", json!(["a", 1])),
            Err("expected a string at `[1]`, found a number".into())
        );
        assert_eq!(
            of("map(bool)", json!({"secret": 1})),
            Err("expected a boolean at `[…]`, found a number".into())
        );
        assert_eq!(
            of("object({ a = string })", json!({})),
            Err("expected a string at `.a`, found nothing".into())
        );
        let more = of("object({ a = string })", json!({"a": "x", "secret": 1})).unwrap_err();
        assert_eq!(
            more,
            "expected an `object({ a = string })`, found an object with other members"
        );
        let misspelt = parse("object({ name = string })")
            .unwrap()
            .check(&value(json!({"nmae": "x"})))
            .unwrap_err();
        assert_eq!(misspelt.found, "the unknown member `nmae` (did you mean `name`?)");
        assert_eq!(of("string", Json::Null), Err("expected a string, found null".into()));
    }
}
