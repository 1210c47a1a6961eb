//! A resource type that looks objects up by their id, and has required attributes and a sensitive
//! credential.
//!
//! The server is a directory. A bucket is a file in it with JSON, under any name. Each change first
//! runs `login` in that directory with the token, the operation and the prior observation, if there
//! is a token.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime_sdk::files::{self, Content, Detail, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::processes::{self, Command, Status, Text};
use runtime_sdk::{
    Action, Capability, Change, Compiled, Context, Definition, DefinitionResult, Diagnostic,
    Effect, Footprint, HostCall as _, InterruptedOperation, NodeResult, Outcome, Output,
    Parameters, Presence, Prior, Progress, Rules, Semantics, StateType, TestedState, Validation,
    Value, json, values,
};
use serde::{Deserialize, Serialize};
use text_files::{readers, text_file};

pub struct Bucket;

runtime_sdk::export_resource_type!(Bucket);

/// Attributes of a declaration, and its desired state.
#[derive(Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Name of the bucket. Case does not matter.
    #[attribute(identity)]
    name: String,
    /// Presence of the bucket.
    #[attribute(ensure, identity)]
    ensure: Presence,
    /// Size in GB. A bucket can grow, but not shrink.
    size: i64,
    /// Text that can change at any time.
    label: Option<String>,
    /// Origin of the content. The server does not tell it.
    parent: Option<String>,
    /// Tags. The server does not tell them.
    tags: Option<BTreeMap<String, String>>,
    /// Program that must succeed before a change.
    #[attribute(identity)]
    validate: Option<String>,
    /// Server of the bucket.
    #[attribute(block)]
    configuration: Configuration,
}

/// Access to the server.
#[derive(Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Configuration {
    /// Directory of the server.
    #[attribute(identity)]
    server: String,
    /// Credential.
    #[attribute(sensitive)]
    token: Option<Value>,
}

/// A bucket as the server stores it.
#[derive(Clone, Serialize, Deserialize)]
pub struct StoredBucket {
    id: String,
    size: i64,
    label: Option<String>,
}

impl StoredBucket {
    fn read(path: &str) -> NodeResult<Option<Self>> {
        Ok(text_file::read_text(path)?.and_then(|text| json::parse(&text).ok()))
    }

    fn outputs(&self) -> Value {
        Value::from_iter([
            ("id", self.id.clone()),
            ("shown", self.label.clone().unwrap_or_default()),
        ])
    }
}

fn path(server: &str, name: &str) -> String {
    format!("{server}/{}", name.to_lowercase())
}

fn footprint(server: &str, name: &str, validate: Option<&str>) -> Footprint {
    let effects = [
        Effect::write_path(path(server, name)),
        Effect::read_path(server),
        Effect::read_path(format!("{server}/**")),
        Effect::program(&format!("{server}/login"), &["run"]),
    ];
    effects
        .into_iter()
        .chain(validate.map(|program| Effect::program(program, &["query"])))
        .fold(Footprint::empty(), Footprint::effect)
}

impl Definition for Bucket {
    const TYPE: &'static str = "bucket";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A bucket on a storage server.";

    type Attributes = Desired;
    type Desired = Desired;

    fn outputs() -> Vec<Output> {
        vec![
            Output::string("id").doc("Id of the bucket."),
            Output::string("shown").doc("Label of the bucket."),
        ]
    }

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to read buckets"),
            Capability::new("files", "write", "/**", "to write them"),
            Capability::new("processes", "run", "*", "to log in"),
            Capability::new("processes", "query", "*", "to validate"),
        ]
    }

    fn rules() -> Rules {
        Rules::new()
            .stable_id("id")
            .equal("name", |left: &String, right: &String| left.eq_ignore_ascii_case(right))
            .equal("parent", |left: &String, right: &String| left.eq_ignore_ascii_case(right))
            .replace("name")
            .replace("parent")
            .replace("tags.zone")
            .replace_when("size", |prior: &i64, desired: &i64| desired < prior)
            .replace_on_configuration("server")
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let children = parameters.children("configuration")?;
        let Some(child) = children.first() else {
            return Err(parameters.at("configuration", "the server is missing").into());
        };
        Ok(footprint(
            &Configuration::server(&child.parameters())?,
            &Desired::name(parameters)?,
            Desired::validate(parameters)?.as_deref(),
        ))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Ok(Compiled::new(runtime_sdk::Attributes::read(parameters)?))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        let footprint =
            footprint(&desired.configuration.server, &desired.name, desired.validate.as_deref());
        Ok(Semantics::new(footprint, Duration::from_secs(60))
            .capability("files.read")
            .capability("files.write"))
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        TestedState::new(desired)
    }
}

impl StateType for Bucket {
    type State = Option<StoredBucket>;

    fn read(desired: &Desired, _context: &Context) -> NodeResult<Option<StoredBucket>> {
        StoredBucket::read(&path(&desired.configuration.server, &desired.name))
    }

    fn read_recorded(prior: &Prior, _context: &Context) -> NodeResult<Option<Value>> {
        assert!(prior.observed.is_none(), "a read gets no observation");
        let (recorded, outputs): (Desired, Value) =
            (json::parse(&prior.inputs)?, json::parse(prior.outputs.as_deref().unwrap_or("{}"))?);
        for path in readers::files_in(&recorded.configuration.server)? {
            if let Some(stored) =
                StoredBucket::read(&path)?.filter(|stored| outputs["id"] == stored.id)
            {
                return Ok(Some(stored.outputs()));
            }
        }
        Ok(None)
    }

    fn expected_changes(
        desired: &Desired,
        state: &Option<StoredBucket>,
    ) -> NodeResult<Vec<Change>> {
        let values = match (desired.ensure, state) {
            (Presence::Present, Some(stored)) => {
                vec![
                    ("size", stored.size.into(), desired.size.into()),
                    ("label", stored.label.clone().into(), desired.label.clone().into()),
                ]
            }
            (ensure, _) => {
                vec![(
                    "ensure",
                    Value::from(if state.is_some() { "present" } else { "absent" }),
                    json::value(&ensure)?,
                )]
            }
        };
        let differing = values.into_iter().filter(|(_, before, after)| before != after);
        differing
            .map(|(name, before, after)| Change::new(name, Some(before), Some(after), "it differs"))
            .collect()
    }

    fn action(desired: &Desired, state: &Option<StoredBucket>) -> Action {
        match (desired.ensure, state) {
            (Presence::Absent, _) => Action::Delete,
            (Presence::Present, None) => Action::Create,
            (Presence::Present, Some(_)) => Action::Update,
        }
    }

    fn validation(desired: &Desired, _state: &Option<StoredBucket>) -> Option<Validation> {
        let program = desired.validate.clone()?;
        if desired.ensure != Presence::Present {
            return None;
        }
        Some(Validation { attribute: "validate".into(), command: vec![program] })
    }

    fn current_outputs(
        _desired: &Desired,
        state: &Option<StoredBucket>,
    ) -> NodeResult<Option<Value>> {
        Ok(state.as_ref().map(StoredBucket::outputs))
    }

    fn apply(
        desired: &Desired,
        state: &Option<StoredBucket>,
        context: &Context,
    ) -> NodeResult<Outcome> {
        let (Configuration { server, token }, mut progress) =
            (&desired.configuration, Progress::new());
        if let Some(slot) = token.as_ref().and_then(values::secret_slot) {
            let observed = context
                .prior
                .as_ref()
                .and_then(|prior| prior.observed.as_deref())
                .unwrap_or("none");
            let login = Command::new(&format!("{server}/login"))
                .argument(Text::empty().secret(slot, runtime_sdk::Encoding::Raw));
            let login = login
                .argument(format!("{:?}", Self::action(desired, state)).as_str())
                .argument(observed);
            if processes::run(&login).before_change("log in")?.status != Status::Exited(0) {
                return Err(unchanged(Diagnostic::new("the server refuses the token")));
            }
        }
        let object = Object::open(path(server, &desired.name).as_bytes())
            .before_change("open the bucket")?;
        progress.harmless("look at the bucket", object.observe(Detail::empty()))?;
        if desired.ensure == Presence::Absent {
            progress.whole("delete the bucket", object.remove(false))?;
            return Ok(Outcome::changed());
        }
        if state.as_ref().is_some_and(|stored| stored.size > desired.size) {
            return Err(unchanged(Diagnostic::at("size", "a bucket cannot shrink")));
        }
        let id = state
            .as_ref()
            .map(|stored| stored.id.clone())
            .or(context.staging_name.clone())
            .unwrap_or_default();
        let stored = StoredBucket { id, size: desired.size, label: desired.label.clone() };
        let content = Content::Inline(json::canonical(&stored)?.into_bytes());
        let staged =
            object.stage(&content, files::Attributes { owner: None, group: None, mode: None });
        let staged = progress.harmless("stage the bucket", staged)?;
        progress.whole("write the bucket", staged.commit())?;
        Outcome::changed().outputs(&stored.outputs(), &progress)
    }

    fn recover(
        _desired: &Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        Ok(())
    }
}
