//! Reads the records of earlier runs, in the schema versions of the bundle's modules.

use std::collections::BTreeMap;

use runtime_engine::{DefinitionError, Module, RecordedState, canonical_json, on_large_stack};
use runtime_model::description::Selectors;
use runtime_model::desired_state::DesiredState;
use runtime_model::ids::ResourceId;
use runtime_state::journal::ResourceRecord;

use crate::admission::AdmittedBundle;

/// Migrates the records that an older version of their module wrote, and returns why it cannot read others. The state
/// keeps the old form until the next change of the resource.
pub(crate) fn migrate_all(
    recorded: &mut BTreeMap<ResourceId, ResourceRecord>,
    admitted: &AdmittedBundle,
) -> Vec<(ResourceId, String)> {
    recorded
        .iter_mut()
        .filter_map(|(id, record)| {
            let why = migrate(&admitted.modules.get(&id.type_name)?.module, record).err()?;
            Some((id.clone(), why))
        })
        .collect()
}

/// Converts a record to the schema version of `module`. A type without rules for its objects does
/// not need the record, so it may stay in an unknown version.
fn migrate(module: &Module, record: &mut ResourceRecord) -> Result<(), String> {
    let description = module.description();
    let from = record.schema_version;
    let to = description.schema_version;
    if from == to {
        return Ok(());
    }
    match migrated_record(module, record) {
        Ok(migrated) => {
            *record = migrated;
            Ok(())
        }
        Err(_) if description.selectors == Selectors::default() => Ok(()),
        Err(why) => Err(format!(
            "schema version {from} of `{}` is on record, and this module has version {to}: {why}",
            description.type_name
        )),
    }
}

fn migrated_record(module: &Module, record: &ResourceRecord) -> Result<ResourceRecord, String> {
    let to = module.description().schema_version;
    if record.schema_version > to {
        return Err("use a bundle with the newer module".to_owned());
    }

    let desired_state =
        DesiredState::read(record.inputs.json(), module.description().has_providers)?;
    let state = RecordedState { inputs: desired_state.desired, outputs: record.outputs.clone() };
    let migrate = || module.session("migrate")?.migrate(record.schema_version, &state);
    let state = on_large_stack(migrate).map_err(|error: DefinitionError| error.to_string())?;

    let inputs = canonical_json(
        &DesiredState { desired: state.inputs, provider: desired_state.provider }.json(),
    )?;
    Ok(ResourceRecord {
        schema_version: to,
        inputs,
        outputs: state.outputs,
        observed: None,
        ..record.clone()
    })
}
