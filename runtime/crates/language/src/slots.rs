//! Replaces sensitive values with slots before a module sees them (I7).
//!
//! [`conceal`] splits a known value into JSON for a module and sensitive values by slot.
//! [`reveal`] puts the sensitive values back into the module's answer. Other code stores and
//! transports them.

use std::collections::BTreeMap;

use runtime_model::attribute_path::AttributePath;
use runtime_model::expression::{Expression, ExpressionKind, SourceSpan};
use runtime_model::ids::{NameError, ResourceId, SecretSlot, slot_text};
use runtime_model::secret;
use runtime_model::secret::{ReservedKey, SecretReads, Secrets, is_secret_function};
use serde_json::{Map, Value as Json};

use super::value::{Marks, Value, ValueData, ValueError};

/// Sensitive values by slot.
pub type SlotValues = BTreeMap<SecretSlot, Value>;

/// Path of a value in a catalog: an attribute of a resource, or a part of one.
#[derive(Debug, Clone)]
pub struct SlotPath(String);

impl SlotPath {
    /// Returns the path of an attribute of a resource or of its child block, such as
    /// `file.motd/content` or `site.www/vhost/0/page`.
    pub fn attribute(resource: &ResourceId, path: &AttributePath) -> Self {
        let own = Self(resource.slot_path());
        let part = match &path.block {
            None => own,
            Some((block, span)) => own.member(block).member(&span.to_string()),
        };
        path.name.as_deref().map_or(part.clone(), |name| part.member(name))
    }

    /// Returns the path of a member. Characters that a slot cannot contain become `:` and two hex
    /// digits for each byte.
    #[must_use]
    pub fn member(&self, name: &str) -> Self {
        Self(format!("{}/{}", self.0, slot_text(name)))
    }

    /// Returns the path of a part of the expression that the node evaluates there. `number` starts
    /// at 0.
    #[must_use]
    pub fn part(&self, number: usize) -> Self {
        Self(format!("{}#{number}", self.0))
    }

    /// Returns the slot for this path.
    ///
    /// # Errors
    /// If the name is too long.
    pub fn slot(&self) -> Result<SecretSlot, NameError> {
        self.0.parse()
    }
}

/// Returns `value` as a module can see it, or `None` if a part of it is not known. Adds the
/// sensitive parts to the given slots.
///
/// `sensitive` makes the whole value sensitive, regardless of its marks. A sensitive null stays
/// null.
///
/// # Errors
/// If the name of a slot is too long.
pub fn conceal(
    value: &Value,
    sensitive: bool,
    path: &SlotPath,
    slot_values: &mut SlotValues,
) -> Result<Option<Json>, NameError> {
    if !value.is_known() {
        return Ok(None);
    }
    if !sensitive && !value.marks().is_sensitive() {
        return Ok(value.json());
    }
    match value.data() {
        ValueData::Null => Ok(Some(Json::Null)),
        _ if sensitive || value.own_marks().is_sensitive() => {
            let slot = path.slot()?;
            let json = secret::placeholder(&slot);
            slot_values.insert(slot, value.clone().marked(&Marks::sensitive()));
            Ok(Some(json))
        }
        ValueData::List(items) => {
            let items = items
                .iter()
                .enumerate()
                .map(|(at, item)| conceal(item, false, &path.member(&at.to_string()), slot_values));
            Ok(items.collect::<Result<Option<Vec<_>>, _>>()?.map(Json::Array))
        }
        ValueData::Object(members) => {
            let mut concealed = Map::new();
            for (name, member) in members.iter() {
                let Some(json) = conceal(member, false, &path.member(name), slot_values)? else {
                    return Ok(None);
                };
                concealed.insert(name.clone(), json);
            }
            Ok(Some(Json::Object(concealed)))
        }
        _ => Ok(value.json()),
    }
}

/// Returns an expression that gives `value` on the node, with the same sensitive parts.
/// `sensitive` makes the whole value sensitive.
///
/// A mark can come from something that is no longer in the expression, such as a condition. The
/// expression therefore repeats it.
pub fn to_node_expression(value: &Value, sensitive: bool, span: &SourceSpan) -> Expression {
    let sensitive = sensitive || value.own_marks().is_sensitive();
    match value.data() {
        _ if value.is_known() => value.to_expression_within(span, sensitive),
        _ if sensitive => wrap_in_sensitive(value.to_expression_within(span, true), span),
        ValueData::List(items) => {
            let items = items.iter().map(|item| to_node_expression(item, false, span)).collect();
            Expression::new(ExpressionKind::List(items), span)
        }
        ValueData::Object(members) => {
            let key = |name: &String| {
                Expression::new(ExpressionKind::Literal(Json::String(name.clone())), span)
            };
            let members = members
                .iter()
                .map(|(name, member)| (key(name), to_node_expression(member, false, span)));
            Expression::new(ExpressionKind::Object(members.collect()), span)
        }
        _ => value.to_expression_within(span, false),
    }
}

/// Returns the value of an expression from [`to_node_expression`] with a slot for each sensitive part.
/// `None` if another part is known only on the node. Claims can follow from such a value, because
/// they depend on no secret.
pub fn outline(expression: &Expression) -> Option<Json> {
    let sensitive = || Some(serde_json::json!({ secret::SECRET_KEY: "sensitive" }));
    match &expression.kind {
        ExpressionKind::Literal(json) => Some(json.clone()),
        ExpressionKind::Hidden(_) | ExpressionKind::Secret(_) => sensitive(),
        ExpressionKind::Call { name, .. } if name == "sensitive" || is_secret_function(name) => {
            sensitive()
        }
        ExpressionKind::List(items) => items.iter().map(outline).collect(),
        ExpressionKind::Object(members) => {
            let member = |(name, value): &(Expression, Expression)| {
                Some((outline(name)?.as_str()?.to_owned(), outline(value)?))
            };
            members.iter().map(member).collect::<Option<Map<_, _>>>().map(Json::Object)
        }
        _ => None,
    }
}

fn wrap_in_sensitive(expression: Expression, span: &SourceSpan) -> Expression {
    match &expression.kind {
        ExpressionKind::Call { name, .. } if name == "sensitive" || is_secret_function(name) => {
            expression
        }
        _ => {
            let kind = ExpressionKind::Call {
                name: "sensitive".to_owned(),
                arguments: vec![expression],
                expand: false,
            };
            Expression::new(kind, span)
        }
    }
}

/// Replaces each known sensitive value in `expression` with a slot, and adds the value to
/// `secrets`.
///
/// # Errors
/// If the name of a slot is too long.
pub fn extract(
    expression: Expression,
    path: &SlotPath,
    secrets: &mut Secrets,
) -> Result<Expression, NameError> {
    let mut number = 0;
    let mut failed = None;
    let extracted = expression.map_leaves(&mut |leaf| match leaf {
        ExpressionKind::Hidden(value) => match path.part(number).slot() {
            Ok(slot) => {
                number += 1;
                secrets.insert(slot.clone(), value);
                ExpressionKind::Secret(slot)
            }
            Err(error) => {
                failed = Some(error);
                ExpressionKind::Hidden(value)
            }
        },
        leaf => leaf,
    });
    failed.map_or(Ok(extracted), Err)
}

/// Returns true if an expression contains a sensitive value or reads a secret.
pub fn holds_secret(expression: &Expression) -> bool {
    let mut reads = SecretReads::default();
    reads.add(expression);
    let mut hidden = false;
    expression.walk(&mut |part| hidden |= matches!(part.kind, ExpressionKind::Hidden(_)));
    hidden || !reads.is_empty()
}

/// Reason why an answer of a module is not a valid value. Quotes no value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RevealError {
    /// The module did not receive this slot.
    #[error("the module uses the slot `{0}`, which it did not receive")]
    MissingSlot(SecretSlot),
    /// Invalid use of the reserved key.
    #[error(transparent)]
    Reserved(#[from] ReservedKey),
    /// The value exceeds a limit.
    #[error(transparent)]
    Value(#[from] ValueError),
}

/// Converts an answer of a module to a value. Replaces the slots that it received with their
/// sensitive values.
pub fn reveal(json: &Json, slot_values: &SlotValues) -> Result<Value, RevealError> {
    if let Some(slot) = secret::slot_of(json)? {
        return slot_values.get(&slot).cloned().ok_or(RevealError::MissingSlot(slot));
    }
    match json {
        Json::Array(items) => Ok(Value::list(
            items.iter().map(|item| reveal(item, slot_values)).collect::<Result<_, _>>()?,
        )?),
        Json::Object(members) => {
            let members = members
                .iter()
                .map(|(name, member)| Ok((name.clone(), reveal(member, slot_values)?)));
            Ok(Value::object(members.collect::<Result<_, RevealError>>()?)?)
        }
        scalar => Ok(Value::from_json(scalar)?),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn text(text: &str) -> Value {
        Value::text(text).unwrap()
    }

    fn hidden(value: Value) -> Value {
        value.marked(&Marks::sensitive())
    }

    fn path() -> SlotPath {
        SlotPath::attribute(&"file.motd".parse().unwrap(), &"content".parse().unwrap())
    }

    fn object(members: &[(&str, Value)]) -> Value {
        Value::object(
            members.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect(),
        )
        .unwrap()
    }

    #[test]
    fn sensitive_parts_become_slots() {
        let value = object(&[
            ("plain", text("p")),
            ("a key", hidden(text("hunter2"))),
            ("null", hidden(Value::null())),
            (
                "list",
                Value::list(vec![text("q"), hidden(object(&[("in", text("hunter3"))]))]).unwrap(),
            ),
        ]);
        let mut slot_values = SlotValues::new();
        let json = conceal(&value, false, &path(), &mut slot_values).unwrap().unwrap();
        let expected = json!({
            "plain": "p", "a key": {"$secret": "file.motd/content/a:20key"}, "null": null,
            "list": ["q", {"$secret": "file.motd/content/list/1"}],
        });
        assert_eq!(json, expected);
        assert_eq!(reveal(&json, &slot_values).unwrap().json(), value.json());
        assert!(reveal(&json, &slot_values).unwrap().marks().is_sensitive());
        let json = conceal(&text("p"), true, &path(), &mut slot_values).unwrap().unwrap();
        assert_eq!(
            json,
            json!({"$secret": "file.motd/content"}),
            "a sensitive attribute hides whatever is given"
        );
        assert_eq!(
            conceal(&Value::null(), true, &path(), &mut slot_values).unwrap(),
            Some(Json::Null)
        );
    }

    #[test]
    fn module_cannot_use_unknown_slots() {
        let error = reveal(&json!(["x", {"$secret": "file.other/content"}]), &SlotValues::new())
            .unwrap_err();
        assert_eq!(error, RevealError::MissingSlot("file.other/content".parse().unwrap()));
        assert!(matches!(
            reveal(&json!({"$secret": 1}), &SlotValues::new()),
            Err(RevealError::Reserved(_))
        ));
    }

    #[test]
    fn deferred_values_keep_sensitive_marks() {
        let span = SourceSpan { file: "site.hcl".into(), line: 1, column: 1, length: 1 };
        let fact = Expression::new(ExpressionKind::Fact(vec!["hostname".into()]), &span);
        let deferred = |marks| Value::deferred(fact.clone(), marks).unwrap();
        let value = Value::list(vec![
            deferred(Marks::sensitive()),
            hidden(text("hunter2")),
            deferred(Marks::default()),
        ])
        .unwrap();
        let mut secrets = Secrets::new();
        let expression =
            extract(to_node_expression(&value, false, &span), &path(), &mut secrets).unwrap();
        let expected = json!([
            "list",
            "site.hcl:1:1+1",
            ["call", "1:1+1", "sensitive", ["fact", "1:1+1", "hostname"]],
            ["secret", "1:1+1", "file.motd/content#0"],
            ["fact", "1:1+1", "hostname"],
        ]);
        assert_eq!(serde_json::to_value(&expression).unwrap(), expected);
        assert_eq!(secrets[&"file.motd/content#0".parse().unwrap()].json(), json!("hunter2"));
        let whole =
            extract(to_node_expression(&value, true, &span), &path(), &mut secrets).unwrap();
        assert!(matches!(&whole.kind, ExpressionKind::Call { name, .. } if name == "sensitive"));
        let within =
            hidden(Value::list(vec![text("hunter3"), deferred(Marks::default())]).unwrap());
        let whole =
            extract(to_node_expression(&within, false, &span), &path(), &mut secrets).unwrap();
        assert!(
            !serde_json::to_string(&whole).unwrap().contains("hunter3"),
            "what holds it makes it sensitive"
        );
    }

    #[test]
    fn block_slot_contains_block_index() {
        let path =
            SlotPath::attribute(&"site.www".parse().unwrap(), &"vhost[1].page".parse().unwrap());
        assert_eq!(path.slot().unwrap().as_str(), "site.www/vhost/1/page");
    }

    #[test]
    fn overlong_slot_name_is_refused() {
        let value = object(&[("k".repeat(600).as_str(), hidden(text("hunter2")))]);
        assert!(conceal(&value, false, &path(), &mut SlotValues::new()).is_err());
    }
}
