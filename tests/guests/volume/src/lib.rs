//! A resource type whose objects have ids and are replaced. README.md lists the files that control
//! it.

mod store;

use std::time::Duration;

use runtime_sdk::node::unchanged;
use runtime_sdk::{
    Action, Capability, Change, Compiled, Context, Definition, DefinitionResult, Diagnostic,
    Effect, Footprint, InterruptedOperation, NodeResult, Outcome, Output, Parameters, Presence,
    Prior, Progress, RecordedState, Rules, Semantics, StateType, TestedState, Value, json,
};
use serde::{Deserialize, Serialize};
use store::StoredVolume;

pub struct Volume;

/// Attributes of a declaration.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the volume.
    #[attribute(identity, exported)]
    pub name: String,
    /// Presence of the volume.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Size in GB. A volume can grow, but not shrink.
    #[attribute(exported)]
    pub size: Option<i64>,
    /// File system of the volume.
    pub filesystem: Option<String>,
    /// Text that can change at any time.
    pub label: Option<String>,
    /// Id of the volume that this one is a copy of.
    pub copy_of: Option<String>,
    /// Server of the volume.
    #[attribute(block)]
    pub configuration: Configuration,
}

/// Access to the server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Configuration {
    /// Directory of the server.
    #[attribute(identity)]
    pub server: String,
    /// User that logs in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub name: String,
    pub ensure: Presence,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filesystem: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy_of: Option<String>,
    pub configuration: Configuration,
}

impl Desired {
    /// Returns the path of the volume's file.
    fn path(&self) -> String {
        format!("{}/{}", self.configuration.server, self.name)
    }
}

fn footprint(path: &str) -> Footprint {
    let beside = ["broken", "other-id"].map(|suffix| Effect::read_path(format!("{path}.{suffix}")));
    beside.into_iter().fold(Footprint::empty().effect(Effect::write_path(path)), Footprint::effect)
}

impl Definition for Volume {
    const TYPE: &'static str = "volume";
    const SCHEMA_VERSION: u32 = 2;
    const SUMMARY: &'static str = "A volume on a storage server.";

    type Attributes = Attributes;
    type Desired = Desired;

    fn outputs() -> Vec<Output> {
        vec![
            Output::string("id").doc("Id of the volume."),
            Output::integer("restored").doc("Number of restored backups."),
        ]
    }

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to read volumes"),
            Capability::new("files", "write", "/**", "to write them"),
        ]
    }

    fn rules() -> Rules {
        Rules::new()
            .stable_id("id")
            .equal("filesystem", |left: &String, right: &String| left.eq_ignore_ascii_case(right))
            .replace("filesystem")
            .replace("copy_of")
            .replace_when("size", |prior: &i64, desired: &i64| desired < prior)
            .replace_on_configuration("server")
            .replace_on_drift("restored", |recorded: &i64, observed: &i64| observed > recorded)
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let children = parameters.children("configuration")?;
        let Some(child) = children.first() else {
            return Err(parameters.at("configuration", "the server is missing").into());
        };
        let server = Configuration::server(&child.parameters())?;
        Ok(footprint(&format!("{server}/{}", Attributes::name(parameters)?)))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        use runtime_sdk::Attributes as _;
        let Attributes { name, ensure, size, filesystem, label, copy_of, configuration } =
            Attributes::read(parameters)?;
        Ok(Compiled::new(Desired { name, ensure, size, filesystem, label, copy_of, configuration }))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let semantics = Semantics::new(footprint(&desired.path()), Duration::from_secs(60));
        Ok(semantics.capability("files.read").capability("files.write"))
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        TestedState::new(desired)
    }

    /// Version 1 called `filesystem` `format`.
    fn migrate(from_version: u32, recorded: RecordedState) -> DefinitionResult<RecordedState> {
        if from_version != 1 {
            return Err(Diagnostic::new("only version 1 can be migrated").into());
        }
        let mut inputs: Value = json::parse(&recorded.inputs)?;
        if let Some(fields) = inputs.as_object_mut()
            && let Some(format) = fields.remove("format")
        {
            fields.insert("filesystem".into(), format);
        }
        Ok(RecordedState { inputs: json::canonical(&inputs)?, ..recorded })
    }
}

impl StateType for Volume {
    type State = Option<StoredVolume>;

    fn read(desired: &Desired, _context: &Context) -> NodeResult<Option<StoredVolume>> {
        store::read(&desired.path())
    }

    fn read_recorded(prior: &Prior, _context: &Context) -> NodeResult<Option<Value>> {
        let recorded: Desired = json::parse_canonical(&prior.inputs)?;
        Ok(store::read(&recorded.path())?.map(|stored| stored.outputs()))
    }

    fn expected_changes(
        desired: &Desired,
        state: &Option<StoredVolume>,
    ) -> NodeResult<Vec<Change>> {
        if desired.label.as_deref() == Some("refused") {
            return Err(unchanged(Diagnostic::at("label", "the server refuses this label")));
        }
        let (should_exist, found) = (desired.ensure == Presence::Present, state.is_some());
        if should_exist != found {
            return Ok(vec![Change::new(
                "ensure",
                None,
                Some(json::value(&desired.ensure)?),
                "it must change",
            )?]);
        }
        let Some(stored) = state.as_ref() else { return Ok(Vec::new()) };
        if !should_exist {
            return Ok(Vec::new());
        }
        let mut changes = Vec::new();
        let mut compare = |name: &str, before: Value, after: Option<Value>| {
            if let Some(after) = after.filter(|after| *after != before) {
                changes.push(Change::new(name, Some(before), Some(after), "it differs")?);
            }
            NodeResult::Ok(())
        };
        compare("size", stored.size.into(), desired.size.map(Into::into))?;
        compare(
            "filesystem",
            stored.filesystem.clone().into(),
            desired.filesystem.clone().map(Into::into),
        )?;
        compare("label", stored.label.clone().into(), desired.label.clone().map(Into::into))?;
        Ok(changes)
    }

    fn action(desired: &Desired, state: &Option<StoredVolume>) -> Action {
        match (desired.ensure, state) {
            (Presence::Absent, _) => Action::Delete,
            (Presence::Present, None) => Action::Create,
            (Presence::Present, Some(_)) => Action::Update,
        }
    }

    fn current_outputs(
        _desired: &Desired,
        state: &Option<StoredVolume>,
    ) -> NodeResult<Option<Value>> {
        Ok(state.as_ref().map(StoredVolume::outputs))
    }

    fn apply(
        desired: &Desired,
        state: &Option<StoredVolume>,
        context: &Context,
    ) -> NodeResult<Outcome> {
        let mut progress = Progress::new();
        if desired.ensure == Presence::Absent {
            store::remove(&desired.path(), &mut progress)?;
            return Ok(Outcome::changed());
        }
        let new_id = || {
            context
                .staging_name
                .clone()
                .ok_or_else(|| unchanged(Diagnostic::new("no operation is open")))
        };
        let mut stored = match state {
            Some(stored) => stored.clone(),
            None => StoredVolume { id: new_id()?, ..StoredVolume::default() },
        };
        if store::is_there(&format!("{}.other-id", desired.path()))? {
            stored.id = new_id()?;
        }
        if let Some(size) = desired.size {
            if size < stored.size {
                return Err(unchanged(Diagnostic::at("size", "a volume cannot shrink")));
            }
            stored.size = size;
        }
        if let Some(filesystem) = &desired.filesystem {
            stored.filesystem.clone_from(filesystem);
        }
        if let Some(label) = &desired.label {
            stored.label.clone_from(label);
        }
        store::write(&desired.path(), &stored, &mut progress)?;
        Outcome::changed().outputs(&stored.outputs(), &progress)
    }

    /// No cleanup is needed, because a volume is written in one step.
    fn recover(
        _desired: &Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        Ok(())
    }
}

runtime_sdk::export_resource_type!(Volume);

#[cfg(test)]
mod tests {
    use runtime_sdk::testing;

    use super::*;

    #[test]
    fn description_is_valid() {
        testing::check_description::<Volume>();
    }
}
