//! Runs a module of the small world `runtime:simple`, as a [`Simple`] type.
//!
//! This component runs in the worker of that module, and has only the module's rights.

mod description;
mod module;
mod node;

use std::collections::BTreeMap;

use runtime_sdk::bindings::exports::runtime::module::definition::Description;
use runtime_sdk::simple::*;
use runtime_sdk::values::secret_slot;
use runtime_sdk::{Attribute, Attributes, DefinitionResult, Parameters};

use self::description::{Field, description, fields};
use self::module::{Kind, Options};

#[cfg(target_family = "wasm")]
runtime_sdk::export_resource_type!(SimpleType<Object>);

/// The value of each field, or null.
pub struct Object(BTreeMap<&'static str, Value>);

impl Attributes for Object {
    fn attributes() -> Vec<Attribute> {
        fields().iter().map(|field| field.descriptor.clone()).collect()
    }

    fn read(parameters: &Parameters<'_>) -> DefinitionResult<Self> {
        let mut values = BTreeMap::new();
        for field in fields() {
            values.insert(field.name(), field.read(parameters)?);
        }
        Ok(Self(values))
    }

    fn export(name: &str, parameters: &Parameters<'_>) -> DefinitionResult<Value> {
        let field =
            Field::named(name).ok_or_else(|| runtime_sdk::attributes::not_exported(name))?;
        field.read(parameters)
    }
}

impl Resource for Object {
    const TYPE: &'static str = "small_world";
    const SUMMARY: &'static str = "";
    const HOLDS_DATA: bool = false;

    fn values(&self) -> DefinitionResult<Vec<(&'static str, Value)>> {
        Ok(self.0.clone().into_iter().collect())
    }
}

impl Object {
    /// Returns the values as the module sees them: without the server and its credentials.
    fn visible(&self) -> String {
        let described = description().attributes.iter().map(|attribute| &*attribute.name);
        let values = described.map(|name| (name, self.0[name].clone()));
        values.filter(|(_, value)| !value.is_null()).collect::<Value>().to_string()
    }

    fn secret(&self, name: &str) -> Option<Secret> {
        Secret::from_value(name, self.0.get(name)?.clone()).ok()
    }

    /// Returns the value of a field in the object for which `get` has returned `answer`.
    fn found_value(&self, field: &Field, answer: &Value) -> Result<Value> {
        let name = field.name();
        let declared = self.0[name].clone();
        if field.options.intersects(Options::IDENTITY | Options::CONFIGURATION) {
            return Ok(declared);
        }
        if field.kind == Kind::Secret {
            let is_same = self.secret(name).if_unchanged()?.is_some();
            return Ok(if is_same { declared } else { Value::Null });
        }

        let value = match &answer[name] {
            // A number beyond 64 bits is rounded, so that two ids could look the same.
            Value::Number(id) if field.is_stable_id() && !id.is_f64() => id.to_string().into(),
            value => value.clone(),
        };
        if value.is_null() && field.is_stable_id() {
            return Err(Error::new(format!("the result of `get` lacks the stable id `{name}`")));
        }
        if !value.is_null() && !field.accepts(&value) {
            return Err(Error::new(format!("the result of `get` has another kind of `{name}`")));
        }
        Ok(value)
    }
}

impl Simple for Object {
    const NEEDS: &[Need] = &[];
    const DERIVES_UNDO: bool = true;

    fn needs() -> &'static [Need] {
        description::needs()
    }

    fn holds_data() -> bool {
        description().holds_data
    }

    fn amend(amended: &mut Description) {
        amended.type_name.clone_from(&description().name);
        amended.summary.clone_from(&description().summary);
        amended.schema_version = description().version;
    }

    fn rules() -> Rules {
        fields().iter().fold(Rules::new(), |rules, field| field.add_rules(rules))
    }

    fn migrate(from_version: u32, attributes: Value) -> Result<Value> {
        let is_older = (1..description().version).contains(&from_version);
        let migrated = is_older.then(|| module::migrate(from_version, attributes.to_string()));
        let migrated = migrated.flatten().ok_or_else(|| {
            let name = &description().name;
            Error::new(format!("`{name}` cannot migrate state from schema version {from_version}"))
        })?;
        parse_object("migrate", &migrated)
    }

    fn normalize(attribute: &str, mut value: Value) -> Value {
        if let Some(items) = value.as_array_mut()
            && Field::named(attribute).is_some_and(|field| field.kind == Kind::TextSet)
        {
            items.sort_by_key(Value::to_string);
            items.dedup();
        }
        value
    }

    fn get(&self) -> Result<Option<Self>> {
        let Some(answer) = module::get(self)? else { return Ok(None) };
        let answer = parse_object("get", &answer)?;

        let mut values = BTreeMap::new();
        for field in fields() {
            values.insert(field.name(), self.found_value(field, &answer)?);
        }
        Ok(Some(Self(values)))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        module::set(self, found)
    }

    fn delete(&self) -> Result<()> {
        module::delete(self)
    }
}

fn parse_object(function: &str, text: &str) -> Result<Value> {
    let object = serde_json::from_str(text).ok().filter(Value::is_object);
    object.ok_or_else(|| Error::new(format!("the result of `{function}` is no JSON object")))
}

/// Returns true if a part of `value` stands for a secret.
fn has_secret(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_secret),
        Value::Object(members) => secret_slot(value).is_some() || members.values().any(has_secret),
        _ => false,
    }
}
