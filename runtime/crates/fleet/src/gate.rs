//! The gate says how far a rollout is open. Each node finds by itself whether that includes it.

use std::collections::BTreeSet;

use runtime_distribution::{ReleaseId, unix_time};
use runtime_signing::{PublicKey, Purpose, SecretKey, SignedDocument};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::broker::ROLLOUT;
use crate::{Broker, NodeId, NodeState, Result};

/// Label of the nodes that take a release first.
pub(crate) const CANARY_LABEL: &str = "canary";

pub(crate) const GATE_KEY: &str = "gate";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RolloutSettings {
    /// Share of all nodes that each wave reaches, in percent. It rises to 100. 0 has only the canaries.
    pub waves: Vec<u8>,
    /// Seconds for which a complete wave must stay good.
    pub soak: u64,
    /// Seconds after which a node without a report counts as failed.
    pub timeout: u64,
    /// Share of the changed nodes that may fail, in percent.
    pub max_failed: u8,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Gate {
    pub channel: String,
    pub release: ReleaseId,
    pub signer: PublicKey,
    pub settings: RolloutSettings,
    /// Index of the open wave.
    pub wave: usize,
    /// Positions of the canaries.
    pub canaries: BTreeSet<u32>,
    /// The canaries pass, and the nodes whose position is below this.
    pub threshold: u64,
    /// Positions of one node of each kind. They pass in the first wave after the canaries.
    pub first: BTreeSet<u32>,
    /// Seconds over which the nodes of this wave spread their start.
    pub spread: u64,
    /// Failures that an operator has accepted: the position of each node, and whether it had taken the release.
    pub accepted_failures: BTreeSet<(u32, bool)>,
    /// Number of the reached nodes that were silent before the release.
    pub excused: usize,
    /// Seconds since 1970. It rises with each gate.
    pub opened: i64,
    /// Each reached node must answer a gate that was opened at this time or later. So no old report counts.
    pub roll_call: i64,
    pub expires: i64,
    /// True once the release holds for all nodes, without a gate.
    pub is_complete: bool,
    /// The reason why the rollout has halted. No node passes then.
    pub halted: Option<String>,
    /// Positions of the nodes that had not reported when the rollout has ended.
    pub timed_out: BTreeSet<u32>,
    /// Revision of the last hold, which was lifted. No node passes after a later one.
    pub hold_revision: u64,
}

impl SignedDocument for Gate {
    const PURPOSE: Purpose = Purpose::Gate;

    fn signer(&self) -> &PublicKey {
        &self.signer
    }
}

impl Gate {
    /// Returns a gate that lets nobody pass.
    pub fn closed(
        channel: String,
        release: ReleaseId,
        signer: PublicKey,
        settings: RolloutSettings,
    ) -> Self {
        Self {
            channel,
            release,
            signer,
            settings,
            wave: 0,
            canaries: BTreeSet::new(),
            threshold: 0,
            first: BTreeSet::new(),
            spread: 0,
            accepted_failures: BTreeSet::new(),
            excused: 0,
            opened: 0,
            roll_call: 0,
            expires: 0,
            is_complete: false,
            halted: None,
            timed_out: BTreeSet::new(),
            hold_revision: 0,
        }
    }

    /// Returns the place of a node in this rollout. Each release has another order.
    pub(crate) fn position(&self, node: &NodeId) -> u32 {
        let hash = Sha256::digest(format!("{} {}", node.as_str(), self.release.pushed_at));
        u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
    }

    pub fn reaches(&self, node: &NodeId) -> bool {
        let position = self.position(node);
        self.canaries.contains(&position)
            || u64::from(position) < self.threshold
            || (self.percent() > 0 && self.first.contains(&position))
    }

    /// Returns true if a node with this state has answered the last roll call.
    pub(crate) fn is_answered_by(&self, state: &NodeState) -> bool {
        state.release == Some(self.release) && state.answered_gate >= Some(self.roll_call)
    }

    pub fn has_expired(&self) -> bool {
        unix_time() >= self.expires
    }

    pub(crate) fn percent(&self) -> u8 {
        self.settings.waves.get(self.wave).copied().unwrap_or_default()
    }

    /// Describes the open wave: `wave 2 of 4 (10 %)`.
    pub fn wave_title(&self) -> String {
        let count = self.settings.waves.len();
        format!("wave {} of {count} ({})", self.wave.saturating_add(1), wave_name(self.percent()))
    }
}

pub(crate) fn wave_name(percent: u8) -> String {
    if percent == 0 { "canaries".to_owned() } else { format!("{percent} %") }
}

impl Broker {
    /// Writes the gate, and returns its revision. `None` if somebody else has written one after `expected`.
    pub async fn set_gate(
        &self,
        gate: &Gate,
        key: &SecretKey,
        expected: Option<u64>,
    ) -> Result<Option<u64>> {
        self.put(&ROLLOUT.subject(GATE_KEY), gate.sign(key).as_bytes(), expected).await
    }
}
