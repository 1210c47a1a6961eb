//! `rollout` blocks: commands that the controller runs before and after it changes a host.

use hcl_edit::structure::Block;
use runtime_language::Lowering;
use runtime_language::blocks::AllowedNames;
use runtime_language::names::DeclaredNames;
use runtime_model::expression::{Expression, SourceSpan};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::reader::ManifestReader;

pub(super) const ROLLOUT_BLOCK: &str = "rollout";

pub(super) const ROLLOUT_NAMES: AllowedNames = AllowedNames {
    block: "a `rollout` block",
    attributes: &["batch"],
    blocks: &["before", "after"],
    later: &[],
};

pub(super) const STEP_NAMES: AllowedNames = AllowedNames {
    block: "a step",
    attributes: &["command", "stdin", "on", "tries", "sleep", "timeout"],
    blocks: &[],
    later: &[],
};

const DEFAULT_TIMEOUT_MS: u64 = 300_000;
const DEFAULT_SLEEP_MS: u64 = 1_000;

/// A `rollout` block.
#[derive(Debug, Clone)]
pub struct RolloutBlock {
    /// Hosts for which it holds, as in `--on`.
    pub selector: String,
    pub span: SourceSpan,
    /// Number of its hosts that may be between their steps at once.
    pub batch: usize,
    pub steps: Vec<StepBlock>,
}

/// A `before` or `after` block.
#[derive(Debug, Clone)]
pub struct StepBlock {
    pub settings: StepSettings,
    pub command: Expression,
    pub stdin: Option<Expression>,
    pub on: Option<Expression>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepPhase {
    Before,
    After,
}

/// The constants of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepSettings {
    pub phase: StepPhase,
    pub name: String,
    pub tries: u32,
    /// Delay between tries.
    pub sleep_ms: u64,
    /// Limit of one try.
    pub timeout_ms: u64,
}

/// A step with the values for one host.
#[derive(Clone, PartialEq, Eq)]
pub struct HostStep {
    pub settings: StepSettings,
    pub command: Vec<String>,
    pub stdin: Option<String>,
    /// True if `stdin`, and so the output, must not be shown.
    pub is_sensitive: bool,
    /// Hosts that run the command, as in `--on`. `None` for the controller.
    pub on: Option<String>,
    /// Position of its `rollout` block.
    pub span: SourceSpan,
}

impl ManifestReader<'_> {
    /// Parses a `rollout` block. `None` if its header is invalid.
    pub(super) fn rollout(&mut self, block: &Block, names: &DeclaredNames) -> Option<RolloutBlock> {
        let [label] = self.labels::<1>(block)?;
        // `content` accepts no labels.
        let mut without_steps = block.body.clone();
        ROLLOUT_NAMES.blocks.iter().for_each(|name| drop(without_steps.remove_blocks(name)));
        let found = self.content(&without_steps, &ROLLOUT_NAMES);
        let batch = self.constant_as(&found, "batch", "a whole number from 1", positive);
        let steps = block.body.blocks().filter_map(|step| self.step(step, names)).collect();
        Some(RolloutBlock {
            selector: label.as_str().to_owned(),
            span: self.header(block),
            batch: batch.map_or(1, |(batch, _)| batch as usize),
            steps,
        })
    }

    fn step(&mut self, block: &Block, names: &DeclaredNames) -> Option<StepBlock> {
        let phase = match block.ident.as_str() {
            "before" => StepPhase::Before,
            "after" => StepPhase::After,
            _ => return None,
        };
        let [name] = self.labels::<1>(block)?;
        let found = self.content(&block.body, &STEP_NAMES);
        let tries = self.constant_as(&found, "tries", "a whole number from 1", positive);
        let settings = StepSettings {
            phase,
            name: name.as_str().to_owned(),
            tries: tries.map_or(1, |(tries, _)| tries),
            sleep_ms: self.duration(&found, "sleep").unwrap_or(DEFAULT_SLEEP_MS),
            timeout_ms: self.duration(&found, "timeout").unwrap_or(DEFAULT_TIMEOUT_MS),
        };
        let mut lowering = Lowering::new(self.source, names);
        let [command, stdin, on] = ["command", "stdin", "on"].map(|name| {
            found.attributes.get(name).map(|attribute| lowering.root(&attribute.value))
        });
        self.errors.extend(lowering.into_errors());
        if command.is_none() {
            let span = self.header(block);
            self.error(&span, "a step needs `command`");
        }
        Some(StepBlock { settings, command: command?, stdin, on })
    }
}

fn positive(json: &Json) -> Option<u32> {
    u32::try_from(json.as_u64()?).ok().filter(|number| *number > 0)
}
