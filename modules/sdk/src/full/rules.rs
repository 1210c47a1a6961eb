//! Rules for replacing objects that cannot be changed in place.

use serde::de::{DeserializeOwned, Error as _, Visitor, value};
use serde_json::Value;

use crate::{Change, DefinitionError, DefinitionResult, RecordSelectors, json};

/// Compares two values, which are JSON null if an attribute is not set. `None` if they have another
/// type.
type Predicate = Box<dyn Fn(&Value, &Value) -> Option<bool>>;

/// Rules for replacing an object: the host deletes it with `ensure = "absent"`, then creates it
/// again. [`Definition::rules`](crate::Definition::rules) returns them.
///
/// Each attribute must be a field of the desired state with the same name, and cannot be sensitive.
/// `tags.zone` selects a key of a map, or an attribute of a single block.
///
/// An attribute that is not set has the value null. A function gets null only if it takes an
/// `Option`; otherwise it counts as false.
///
/// ```
/// use runtime_sdk::Rules;
///
/// let rules = Rules::new()
///     .stable_id("uuid")
///     .equal("encoding", |a: &String, b: &String| a.eq_ignore_ascii_case(b))
///     .replace("encoding")
///     .replace_when("size", |prior: &u64, desired: &u64| desired < prior);
/// ```
#[derive(Default)]
#[must_use = "rules have no effect until `rules` returns them"]
pub struct Rules {
    equality: Vec<(String, Predicate)>,
    replace: Vec<String>,
    replace_when: Vec<(String, Predicate)>,
    configuration: Vec<String>,
    drift: Vec<(String, Predicate)>,
    pub(crate) stable_id: Option<String>,
}

impl Rules {
    /// Creates an empty list: the type changes all its objects in place.
    pub fn new() -> Self {
        Self::default()
    }

    /// Treats two values of an attribute as the same if `same` returns true. Another spelling then
    /// neither changes nor replaces the object.
    pub fn equal<T: DeserializeOwned + 'static>(
        mut self,
        attribute: &str,
        same: impl Fn(&T, &T) -> bool + 'static,
    ) -> Self {
        self.equality.push((attribute.into(), predicate(same)));
        self
    }

    /// Replaces the object if this attribute changes.
    pub fn replace(mut self, attribute: &str) -> Self {
        self.replace.push(attribute.into());
        self
    }

    /// Replaces the object if this attribute changes and `must_replace` returns true for its prior
    /// and its desired value.
    pub fn replace_when<T: DeserializeOwned + 'static>(
        mut self,
        attribute: &str,
        must_replace: impl Fn(&T, &T) -> bool + 'static,
    ) -> Self {
        self.replace_when.push((attribute.into(), predicate(must_replace)));
        self
    }

    /// Replaces the object if this attribute of the block `configuration` changes.
    pub fn replace_on_configuration(mut self, attribute: &str) -> Self {
        self.configuration.push(attribute.into());
        self
    }

    /// Replaces the object if this output has changed on the node, and `must_replace` returns true
    /// for its recorded and its observed value. Requires [`stable_id`](Self::stable_id).
    pub fn replace_on_drift<T: DeserializeOwned + 'static>(
        mut self,
        output: &str,
        must_replace: impl Fn(&T, &T) -> bool + 'static,
    ) -> Self {
        self.drift.push((output.into(), predicate(must_replace)));
        self
    }

    /// Names the output with the id of the object. An object keeps its id, and no other object ever
    /// gets it, even under the same name. The host then never replaces or deletes an object with
    /// another id than the recorded one. A type that is not simple must then implement
    /// [`ResourceType::read`](crate::ResourceType::read).
    pub fn stable_id(mut self, output: &str) -> Self {
        self.stable_id = Some(output.into());
        self
    }

    pub(crate) fn selectors(self) -> RecordSelectors {
        let names =
            |rules: Vec<(String, Predicate)>| rules.into_iter().map(|(name, _)| name).collect();
        RecordSelectors {
            equality: names(self.equality),
            replace: self.replace,
            replace_when: names(self.replace_when),
            configuration: self.configuration,
            drift: names(self.drift),
            stable_id: self.stable_id,
        }
    }

    pub(crate) fn can_replace(&self) -> bool {
        !(self.replace.is_empty()
            && self.replace_when.is_empty()
            && self.configuration.is_empty()
            && self.drift.is_empty())
    }

    /// Returns true if a change of an attribute from `prior` to `desired` replaces the object.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn replaces(&self, attribute: &str, prior: &Value, desired: &Value) -> bool {
        self.replace.iter().any(|name| name == attribute)
            || self.must_replace(attribute, prior, desired).unwrap_or(false)
    }

    /// Returns a selected field that the struct `D` lacks.
    pub(crate) fn missing_field<D: DeserializeOwned>(&self) -> Option<String> {
        let with_predicate = self.equality.iter().chain(&self.replace_when).map(|(name, _)| name);
        let selectors =
            with_predicate.chain(&self.replace).filter_map(|selector| selector.split('.').next());
        let mut selected =
            selectors.chain(self.configuration.first().map(|_| "configuration")).peekable();
        selected.peek()?;
        let mut fields = None;
        let _ = D::deserialize(FieldNames(&mut fields));
        selected.find(|name| fields.is_some_and(|fields| !fields.contains(name))).map(str::to_owned)
    }

    pub(crate) fn is_equal(
        &self,
        attribute: &str,
        left: &Value,
        right: &Value,
    ) -> DefinitionResult<bool> {
        ask(&self.equality, "equality", attribute, left, right)
    }

    pub(crate) fn must_replace(
        &self,
        attribute: &str,
        prior: &Value,
        desired: &Value,
    ) -> DefinitionResult<bool> {
        ask(&self.replace_when, "replacement", attribute, prior, desired)
    }

    pub(crate) fn must_replace_on_drift(
        &self,
        output: &str,
        recorded: &Value,
        observed: &Value,
    ) -> DefinitionResult<bool> {
        ask(&self.drift, "drift", output, recorded, observed)
    }

    /// Removes the changes whose old and new value are equivalent.
    pub(crate) fn drop_equal(&self, changes: &mut Vec<Change>) {
        let value = |text: &Option<String>| {
            text.as_deref().and_then(|text| json::parse::<Value>(text).ok()).unwrap_or_default()
        };
        changes.retain(|Change { attribute, before, after, .. }| {
            let before = value(before);
            let after = value(after);
            let is_equal =
                |name: &str, before, after| self.is_equal(name, before, after).unwrap_or(false);
            let mut keys = before
                .as_object()
                .into_iter()
                .chain(after.as_object())
                .flat_map(|members| members.keys());
            let has_equal_keys = before.is_object()
                && after.is_object()
                && before != after
                && keys.all(|key| {
                    before.get(key) == after.get(key)
                        || is_equal(&format!("{attribute}.{key}"), &before[key], &after[key])
                });
            !is_equal(attribute, &before, &after) && !has_equal_keys
        });
    }
}

/// Notes the names of the fields that a struct asks for.
struct FieldNames<'f>(&'f mut Option<&'static [&'static str]>);

impl<'de> serde::Deserializer<'de> for FieldNames<'_> {
    type Error = value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(value::Error::custom("there are no values"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = Some(fields);
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq
        tuple tuple_struct map enum identifier ignored_any
    }
}

fn predicate<T: DeserializeOwned + 'static>(ask: impl Fn(&T, &T) -> bool + 'static) -> Predicate {
    Box::new(move |left, right| {
        let decode = |value: &Value| match serde_json::from_value::<T>(value.clone()) {
            Err(_) if value.is_null() => Some(None),
            decoded => decoded.ok().map(Some),
        };
        Some(decode(left)?.zip(decode(right)?).is_some_and(|(left, right)| ask(&left, &right)))
    })
}

fn ask(
    rules: &[(String, Predicate)],
    kind: &str,
    name: &str,
    left: &Value,
    right: &Value,
) -> DefinitionResult<bool> {
    match rules.iter().find(|(known, _)| known == name) {
        Some((_, ask)) => ask(left, right).ok_or_else(|| {
            DefinitionError::Other(format!("the rule for `{name}` compares values of another type"))
        }),
        None => {
            Err(DefinitionError::Unsupported(format!("the type has no {kind} rule for `{name}`")))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn rules() -> Rules {
        Rules::new()
            .equal("encoding", |a: &String, b: &String| a.eq_ignore_ascii_case(b))
            .replace_when("size", |prior: &u64, desired: &u64| desired < prior)
    }

    #[test]
    fn predicates_get_typed_values() {
        assert!(rules().is_equal("encoding", &json!("utf8"), &json!("UTF8")).unwrap());
        assert!(rules().must_replace("size", &json!(2), &json!(1)).unwrap());
        assert!(!rules().must_replace("size", &json!(1), &json!(2)).unwrap());
        assert!(matches!(
            rules().must_replace("size", &json!("a"), &json!(2)),
            Err(DefinitionError::Other(_))
        ));
        assert!(matches!(
            rules().is_equal("size", &json!(1), &json!(1)),
            Err(DefinitionError::Unsupported(_))
        ));
    }

    #[test]
    fn null_reaches_only_predicates_that_take_it() {
        assert!(!rules().must_replace("size", &json!(2), &Value::Null).unwrap());
        let optional =
            Rules::new().replace_when("size", |_: &Option<u64>, desired| desired.is_none());
        assert!(optional.must_replace("size", &json!(2), &Value::Null).unwrap());
    }

    #[test]
    fn selector_needs_its_field() {
        #[derive(serde::Deserialize)]
        struct Desired {
            #[serde(rename = "encoding")]
            _encoding: String,
        }
        assert_eq!(Rules::new().replace("encoding.part").missing_field::<Desired>(), None);
        assert_eq!(rules().missing_field::<Desired>().as_deref(), Some("size"));
    }

    #[test]
    fn equivalent_values_are_no_change() {
        let change = |attribute: &str, before: &str, after: &str| {
            Change::new(attribute, Some(before.into()), Some(after.into()), "").unwrap()
        };
        let mut changes = vec![
            change("encoding", "utf8", "UTF8"),
            change("name", "a", "A"),
            change("encoding", "a", "b"),
        ];
        rules().drop_equal(&mut changes);
        assert_eq!(
            changes.iter().map(|change| change.attribute.as_str()).collect::<Vec<_>>(),
            ["name", "encoding"]
        );
    }
}
