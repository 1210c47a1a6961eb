//! The desired state: the selected act and its input.

use runtime_sdk::{Asset, DefinitionResult, Diagnostic, Effect, Footprint, NodeResult, json};
use serde::{Deserialize, Serialize};

use crate::behaviour::{Act, Behaviour, EntryPoint};

/// The slot of another resource.
pub const FOREIGN_SECRET: &str = "secret:file.apart/content";

/// The desired state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// The selected behaviour as `act@place`. `None` for normal behaviour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behaviour: Option<String>,
    /// Input for the act. Its meaning depends on the act.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// A path that the effects name.
    pub path: String,
    /// A path that the effects do not name.
    pub other: String,
    /// Content, which may be sensitive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<Asset>,
}

impl Desired {
    /// Parses the state in a definition function.
    pub fn parse(text: &str) -> DefinitionResult<Self> {
        Ok(json::parse_canonical(text)?)
    }

    /// Parses the state on the node.
    pub fn parse_on_node(text: &str) -> NodeResult<Self> {
        Ok(json::parse_canonical(text)?)
    }

    /// Returns the act for `place`, or `None` for normal behaviour.
    pub fn act(&self, place: EntryPoint) -> Option<Act> {
        let behaviour = self.behaviour.as_deref().and_then(Behaviour::parse)?;
        (behaviour.place == place).then_some(behaviour.act)
    }

    /// Returns the name of the content. Without content, returns the name of another resource's
    /// content.
    pub fn secret_name(&self) -> &str {
        self.secret.as_ref().and_then(Asset::name).unwrap_or(FOREIGN_SECRET)
    }

    /// Rejects unknown words, so that a misspelled behaviour cannot make a test pass.
    pub fn check(&self) -> DefinitionResult<()> {
        match self.behaviour.as_deref() {
            Some(text) if Behaviour::parse(text).is_none() => {
                Err(Diagnostic::at("behaviour", "the guest knows no such behaviour").into())
            }
            _ => Ok(()),
        }
    }

    /// Returns the effects, which normally name only `path`. Some acts need more: one of them reads
    /// `other`, and the call acts use the whole directory of `path`.
    pub fn footprint(&self) -> Footprint {
        if self
            .behaviour
            .as_deref()
            .and_then(Behaviour::parse)
            .is_some_and(|behaviour| matches!(behaviour.act, Act::Call | Act::Storm))
        {
            let directory = self.path.rsplit_once('/').map_or("", |(directory, _)| directory);
            return Footprint::empty()
                .effect(Effect::write_path(format!("{directory}/**")))
                .affects(self.path.as_bytes());
        }
        let footprint = Footprint::empty()
            .effect(Effect::write_path(self.path.as_bytes()))
            .affects(self.path.as_bytes());
        match self.act(EntryPoint::CompositionConflicts) {
            Some(Act::ConflictWithOther) => {
                footprint.effect(Effect::read_path(self.other.as_bytes()))
            }
            _ => footprint,
        }
    }
}
