//! Lists the values that a manifest passes to built-in roles.

use std::collections::BTreeMap;

use runtime_language::names::{local_of, parameter};
use runtime_language::value::{Value, ValueData};
use runtime_model::ids::ResourceId;
use runtime_model::instance_key;
use serde_json::Value as Json;

use super::{Evaluation, Exports};

/// A text, number or boolean in an argument of a role. It is not sensitive.
#[derive(Debug, Clone, PartialEq)]
pub struct RoleArgument {
    /// Such as `sites["example.org"].proxy`.
    pub path: String,
    /// The key below the variable, such as `example.org`.
    pub member: Option<String>,
    pub value: Json,
}

impl Evaluation {
    /// Returns the arguments of each instance of a built-in role. Call it once the manifest has no errors.
    pub fn builtin_role_arguments(
        &self,
        exports: &dyn Exports,
    ) -> BTreeMap<ResourceId, Vec<RoleArgument>> {
        let roles = self.state().builtin_roles.clone();
        let reported = self.state().diagnostics.len();

        let mut by_role = BTreeMap::new();
        for (role, variables) in roles {
            let mut arguments = Vec::new();
            for name in variables {
                // The value of the variable would also have the defaults of its type.
                let expression = self.manifest.locals.get(&local_of(&role, &parameter(&name)));
                if let Some(Ok(value)) = expression.map(|given| self.value(given, exports)) {
                    add_leaves(&mut arguments, name, None, &value);
                }
            }
            by_role.insert(role, arguments);
        }

        // The first evaluation has reported the same warnings.
        self.state().diagnostics.truncate(reported);
        by_role
    }
}

fn add_leaves(leaves: &mut Vec<RoleArgument>, path: String, member: Option<&str>, value: &Value) {
    if value.own_marks().is_sensitive() {
        return;
    }

    match value.data() {
        ValueData::Object(members) => {
            for (key, inner) in members.iter() {
                let path = if key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                    format!("{path}.{key}")
                } else {
                    format!("{path}[\"{}\"]", instance_key::escaped(key))
                };
                add_leaves(leaves, path, member.or(Some(key)), inner);
            }
        }
        ValueData::List(items) => {
            for (index, item) in items.iter().enumerate() {
                add_leaves(leaves, format!("{path}[{index}]"), member, item);
            }
        }
        ValueData::Text(_) | ValueData::Number(_) | ValueData::Bool(_) => {
            let member = member.map(str::to_owned);
            leaves.extend(value.json().map(|value| RoleArgument { path, member, value }));
        }
        _ => {}
    }
}
