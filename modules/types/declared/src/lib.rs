//! Runs a resource type that is declared in HCL, as a [`Simple`] one.
//!
//! The host has parsed the text, and evaluates its expressions. Everything that touches the node
//! happens here, under the policy rule of that text.

mod outline;
mod step;

use std::collections::BTreeMap;

use runtime_sdk::bindings::exports::runtime::module::definition::Description;
use runtime_sdk::simple::*;
use runtime_sdk::values::secret_slot;
use runtime_sdk::{Action, Attribute, Attributes, DefinitionResult, Parameters, Type};
use serde_json::json;

use self::outline::{DeclaredAttribute, DeclaredStep, evaluate, outline};
use self::step::SECRET_MARK;

#[cfg(target_family = "wasm")]
runtime_sdk::export_resource_type!(SimpleType<Declared>);

/// The value of each attribute, or null.
pub struct Declared(BTreeMap<&'static str, Value>);

impl Attributes for Declared {
    fn attributes() -> Vec<Attribute> {
        outline().attributes.iter().map(DeclaredAttribute::descriptor).collect()
    }

    fn read(parameters: &Parameters<'_>) -> DefinitionResult<Self> {
        let read = |attribute: &'static DeclaredAttribute| {
            Ok((&*attribute.name, Self::export(&attribute.name, parameters)?))
        };
        outline().attributes.iter().map(read).collect::<DefinitionResult<_>>().map(Self)
    }

    fn export(name: &str, parameters: &Parameters<'_>) -> DefinitionResult<Value> {
        let attribute =
            outline().attribute(name).ok_or_else(|| runtime_sdk::attributes::not_exported(name))?;
        let value = parameters.value(name)?.or(attribute.default.clone()).unwrap_or_default();
        let text = value.to_string();
        let is_deletion =
            || parameters.value("ensure").is_ok_and(|ensure| ensure == Some("absent".into()));
        let is_optional =
            !attribute.is_required || (attribute.is_only_for_presence() && is_deletion());
        require(!value.is_null() || is_optional, name, "is missing")?;
        require(
            value.is_null() || attribute.descriptor().kind().accepts(&value),
            name,
            "has another type",
        )?;
        require(!text.contains(SECRET_MARK), name, "has the reserved character U+E000")?;
        if *attribute.descriptor().kind() == Type::Origin {
            return Ok(Origin::from_value(name, value)?.as_str().into());
        }
        match attribute.form {
            Some(_) => require(
                value.is_null() || secret_slot(&value).is_some(),
                name,
                "must be sensitive",
            )?,
            None => require(
                !text.contains("\"$secret\":"),
                name,
                "cannot be sensitive, since it has no `as`",
            )?,
        }
        Ok(value)
    }
}

impl Resource for Declared {
    const TYPE: &'static str = "declared";
    const SUMMARY: &'static str = "";
    const HOLDS_DATA: bool = false;

    fn values(&self) -> DefinitionResult<Vec<(&'static str, Value)>> {
        Ok(self.0.clone().into_iter().collect())
    }
}

impl Declared {
    /// Returns the attributes as expressions see them. A secret is its name between two marks.
    fn visible(&self) -> Value {
        let visible = |(name, value): (&&str, &Value)| {
            let marked =
                secret_slot(value).map(|_| format!("{SECRET_MARK}{name}{SECRET_MARK}").into());
            ((*name).to_owned(), marked.unwrap_or_else(|| value.clone()))
        };
        self.0.iter().map(visible).collect()
    }

    fn secret(&self, name: &str) -> Option<Secret> {
        Secret::from_value(name, self.0.get(name)?.clone()).ok()
    }

    /// Returns the members of `found` from the first `count` blocks `get`. The first block decides whether
    /// the object exists.
    fn find(&self, count: usize) -> Result<Value> {
        let mut all = Value::Null;
        for step in outline().steps("get").take(count) {
            let known = json!({ "self": self.visible(), "found": all });
            if !step.applies(&known)? {
                continue;
            }
            let mut variables = step.query(self, &known)?;
            variables["self"] = self.visible();
            variables["found"] = all.clone();
            let found = evaluate(step.found.unwrap_or_default(), &variables)?;

            match found {
                Value::Null if all.is_null() => break,
                Value::Object(members) if all.is_null() => all = members.into(),
                Value::Object(members) => {
                    members.into_iter().for_each(|(name, value)| all[name] = value)
                }
                _ => {
                    return Err(Error::new(
                        "`found` must be an object; in the first `get`, null says that there is no object",
                    ));
                }
            }
        }
        Ok(all)
    }

    fn variables(&self, found: &Value) -> Value {
        let mut variables = json!({ "self": self.visible(), "found": found });
        // An attribute that the manifest leaves out keeps its value.
        for attribute in outline()
            .attributes
            .iter()
            .filter(|attribute| attribute.form.is_none() && self.0[&*attribute.name].is_null())
        {
            variables["self"][&attribute.name] = found[&attribute.name].clone();
        }
        variables
    }

    fn change(&self, action: Action, found: &Value) -> Result<()> {
        let variables = self.variables(found);
        for step in outline().steps(verb(action)) {
            if step.applies(&variables)? {
                step.run(self, &variables)?;
            }
        }
        Ok(())
    }
}

fn verb(action: Action) -> &'static str {
    match action {
        Action::Create => "create",
        Action::Update | Action::Replace => "update",
        Action::Delete => "delete",
    }
}

fn inverse(action: Action) -> Action {
    match action {
        Action::Create => Action::Delete,
        Action::Delete => Action::Create,
        update => update,
    }
}

impl Simple for Declared {
    const NEEDS: &[Need] = &[];
    const DERIVES_UNDO: bool = true;
    const IS_DECLARED: bool = true;

    fn holds_data() -> bool {
        outline().holds_data
    }

    fn needs() -> &'static [Need] {
        let forms = outline().attributes.iter().flat_map(DeclaredAttribute::needs);
        outline().steps.iter().flat_map(DeclaredStep::needs).chain(forms).collect::<Vec<_>>().leak()
    }

    fn needs_of(action: Action) -> Vec<Need> {
        outline().steps(verb(action)).flat_map(DeclaredStep::needs).collect()
    }

    fn why_no_undo(&self, action: Action) -> Option<String> {
        let inverse = verb(inverse(action));
        // A credential is the same before and after the change. Of any other secret, only the new value is known.
        let is_part_of_object = |name: &&String| {
            outline()
                .attribute(name)
                .is_some_and(|attribute| attribute.form.as_deref() != Some("header"))
        };
        match outline().steps(inverse).flat_map(|step| &step.secrets).find(is_part_of_object) {
            Some(name) if action != Action::Create => {
                Some(format!("nothing records the earlier `{name}`"))
            }
            _ => outline()
                .steps(inverse)
                .next()
                .is_none()
                .then(|| format!("the type has no `{inverse}`")),
        }
    }

    fn amend(description: &mut Description) {
        description.type_name.clone_from(&outline().name);
        description.summary.clone_from(&outline().summary);
    }

    fn normalize(attribute: &str, mut value: Value) -> Value {
        if let Some(items) = value.as_array_mut()
            && outline().attribute(attribute).is_some_and(|described| described.is_set)
        {
            items.sort_by_key(Value::to_string);
            items.dedup();
        }
        value
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let variables = json!({ "self": self.visible() });
        for attribute in
            outline().attributes.iter().filter(|attribute| !self.0[&*attribute.name].is_null())
        {
            for (condition, message) in &attribute.validations {
                if evaluate(*condition, &variables) != Ok(Value::Bool(true)) {
                    return Err(Diagnostic::at(&attribute.name, message));
                }
            }
        }
        Ok(())
    }

    fn exists(&self) -> Result<bool> {
        Ok(!self.find(1)?.is_null())
    }

    fn get(&self) -> Result<Option<Self>> {
        let Value::Object(mut found) = self.find(usize::MAX)? else { return Ok(None) };
        let mut values = self.0.clone();
        for attribute in outline().attributes.iter().filter(|attribute| !attribute.identity) {
            let name = &*attribute.name;
            let secret = self.secret(&attribute.name);
            let is_same = match (&attribute.form, found.remove(name)) {
                (None, Some(value))
                    if !value.is_null() && !attribute.descriptor().kind().accepts(&value) =>
                {
                    return Err(Error::new(format!(
                        "`found` of the type gives `{name}` a value that is not of its `type`; `tonumber`, `tobool` and `tostring` convert"
                    )));
                }
                (None, Some(value)) => {
                    values.insert(name, value);
                    continue;
                }
                // An attribute that nothing compares would be "unchanged" for ever.
                (None, None) => {
                    let hint =
                        format!("if the system cannot show it, write `{name} = self.{name}`");
                    return Err(Diagnostic::new(format!("`found` of the type lacks `{name}`"))
                        .hint(hint)
                        .into());
                }
                // The type has tried the secret, for example with a login.
                (Some(_), Some(Value::Bool(is_accepted))) => is_accepted,
                (Some(_), Some(hash)) if attribute.scheme().is_some() => {
                    secret.if_matches(hash.as_str())?.is_some()
                }
                // A credential is no part of the object.
                (Some(form), _) if form == "header" => true,
                (Some(_), _) => {
                    runtime_sdk::log::info(&format!(
                        "`{name}` is compared with the last run, and not with the system: a change there goes unnoticed"
                    ));
                    secret.if_unchanged()?.is_some()
                }
            };
            if !is_same {
                values.insert(name, Value::Null);
            }
        }
        Ok(Some(Self(values)))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        match found {
            None => self.change(Action::Create, &Value::Null),
            Some(_) if outline().steps("update").next().is_none() => {
                Err(Error::new("the object differs, and its type has no `update`"))
            }
            Some(_) => self.change(Action::Update, &self.find(usize::MAX)?),
        }
    }

    fn delete(&self) -> Result<()> {
        self.change(Action::Delete, &self.find(1)?)
    }
}
