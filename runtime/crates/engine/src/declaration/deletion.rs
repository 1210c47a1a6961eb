//! Derives the state that deletes an object from the state that declared it.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use runtime_model::description::{ABSENT, Attribute, CONFIGURATION_BLOCK, Description};
use runtime_model::ids::ResourceId;
use serde_json::Value as Json;

use crate::{ChildBlock, DefinitionError, Module, ParameterError, Parameters, ValidatedState};

/// Returns the state with `ensure = "absent"` for the object of `recorded`. Requires a large stack.
///
/// Unless the type states it, it has as few attributes as the type accepts, since many have no meaning for an absent object,
/// and none that destroys other data.
///
/// # Errors
/// If the type accepts no such state.
pub fn absent_state(
    module: &Module,
    id: &ResourceId,
    recorded: &Json,
    lost_secrets: &[String],
) -> Result<(Json, ValidatedState), DefinitionError> {
    let description = module.description();
    let validated = |state: Json| module.validate(&state).map(|validated| (state, validated));
    match module.session("absent-state")?.absent_state(recorded, lost_secrets) {
        Err(DefinitionError::Unsupported { .. }) => {}
        stated => return validated(stated?),
    }
    let compiled = |is_included| {
        validated(
            module
                .compile(
                    id,
                    Rc::new(RecordedAttributes::absent(recorded, description, is_included)),
                )?
                .desired,
        )
    };
    let claims =
        module.validate(recorded).map(|recorded| recorded.footprint.claims).unwrap_or_default();
    let is_same_object = |(_, absent): &(Json, ValidatedState)| {
        claims.is_empty()
            || absent
                .footprint
                .claims
                .iter()
                .all(|claim| claims.iter().any(|other| other.covers(claim)))
    };
    match compiled(Attribute::names_object) {
        Ok(by_name) if is_same_object(&by_name) => Ok(by_name),
        // Some objects need more than their name, such as the format of a file, or a path that has
        // a default.
        by_name => {
            compiled(|attribute| attribute.identity && !attribute.destructive).or(by_name).or_else(
                |error| validated(recorded_as_absent(recorded, description)).map_err(|_| error),
            )
        }
    }
}

/// Returns the state for a type with required attributes.
fn recorded_as_absent(recorded: &Json, description: &Description) -> Json {
    let mut fields = recorded.as_object().cloned().unwrap_or_default();
    for attribute in description.attributes.iter().filter(|attribute| attribute.destructive) {
        if fields.remove(&attribute.name).is_some_and(|value| value.is_boolean()) {
            fields.insert(attribute.name.clone(), false.into());
        }
    }
    fields.insert("ensure".to_owned(), ABSENT.into());
    fields.into()
}

/// Returns `recorded` with the credentials of the `current` configuration. The recorded one still
/// says where the object is.
pub fn with_credentials(mut recorded: Json, current: &Json, description: &Description) -> Json {
    if let (Some(Json::Object(configuration)), Json::Object(current)) =
        (recorded.get_mut(CONFIGURATION_BLOCK), current)
    {
        configuration.retain(|name, _| description.is_location_attribute(name));
        configuration.extend(
            current
                .clone()
                .into_iter()
                .filter(|(name, _)| !description.is_location_attribute(name)),
        );
    }
    recorded
}

/// Recorded attributes of a declaration, or of its block `configuration`.
struct RecordedAttributes {
    attributes: BTreeMap<String, Json>,
    known: BTreeSet<String>,
    configuration: Option<Rc<RecordedAttributes>>,
}

impl RecordedAttributes {
    /// Returns the recorded values of the attributes with `is_included`, and `ensure = "absent"`.
    fn absent(
        inputs: &Json,
        description: &Description,
        is_included: fn(&Attribute) -> bool,
    ) -> Self {
        let included = description.attributes.iter().filter(|attribute| is_included(attribute));
        let named = included.filter_map(|attribute| {
            Some((attribute.name.clone(), inputs.get(&attribute.name)?.clone()))
        });
        let mut attributes: BTreeMap<String, Json> = named.collect();
        attributes.insert("ensure".to_owned(), Json::from(ABSENT));
        let configuration = inputs[CONFIGURATION_BLOCK].as_object().map(|recorded| {
            let known = names(description.attributes_of(Some(CONFIGURATION_BLOCK)));
            Rc::new(Self {
                attributes: recorded.clone().into_iter().collect(),
                known,
                configuration: None,
            })
        });
        Self { attributes, known: names(&description.attributes), configuration }
    }
}

fn names(attributes: &[Attribute]) -> BTreeSet<String> {
    attributes.iter().map(|attribute| attribute.name.clone()).collect()
}

impl Parameters for RecordedAttributes {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        match self.attributes.get(name) {
            None if !self.known.contains(name) => Err(ParameterError::Unknown),
            value => Ok(value.filter(|value| !value.is_null()).cloned()),
        }
    }

    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        let configuration = self.configuration.iter().filter(|_| block == CONFIGURATION_BLOCK);
        Ok(configuration
            .map(|attributes| ChildBlock {
                label: None,
                parameters: Rc::clone(attributes) as Rc<dyn Parameters>,
            })
            .collect())
    }
}
