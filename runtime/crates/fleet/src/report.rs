//! The short report that a node signs after each pass. Diffs and values stay on the node.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use nkeys::KeyPair;
use runtime_distribution::ReleaseId;
use runtime_model::digest::BundleDigest;
use serde::{Deserialize, Serialize};

use crate::secrets::{MAX_SECRETS, name_digest};
use crate::{Enrolment, NodeId, NodeStatus};

/// Limits of each text in bytes, and of each list. A report stays below the limit of the stream with them.
const MAX_TEXT_BYTES: usize = 300;
const MAX_ITEMS: usize = 10;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeReport {
    pub node: NodeId,
    /// It rises by one with each report of the node.
    pub count: u64,
    /// Seconds since 1970, by the clock of the node.
    pub time: i64,
    pub state: NodeState,
}

/// The state of a node, by its own account.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeState {
    /// Version of the program.
    pub version: String,
    /// Operating system and processor: `debian 12 x86_64`.
    pub system: String,
    /// The newest release that it has taken, whether or not that works.
    pub release: Option<ReleaseId>,
    /// [`Gate::opened`](crate::Gate::opened) of the newest gate that has let it pass.
    pub answered_gate: Option<i64>,
    /// True if that release has brought it another bundle.
    pub is_affected: bool,
    /// Reasons why it is not in the state of that release.
    pub failures: Vec<String>,
    /// Reasons why it may miss a newer release or secret.
    pub source_errors: Vec<String>,
    /// One line for each manifest.
    pub summaries: Vec<String>,
    /// Addresses of the resources that this pass has changed.
    pub changes: Vec<String>,
    /// True if this pass has found drift.
    pub has_drift: bool,
    /// [`labels_digest`] of the labels with which it selects bundles.
    pub labels_digest: Option<BundleDigest>,
    /// Number of the last accepted change of each secret. The key is the first four bytes of the name's SHA-256.
    pub secrets: BTreeMap<u32, i64>,
    /// True if it only plans.
    pub is_report_only: bool,
}

pub fn labels_digest(labels: &BTreeSet<String>) -> BundleDigest {
    BundleDigest::of(&serde_json::to_vec(labels).expect("it is plain data"))
}

/// Returns one short line that is safe to show.
pub(crate) fn printable(text: &str) -> String {
    let text = host_access::text::truncate(text, MAX_TEXT_BYTES);
    host_access::text::truncate(host_access::terminal::line(&text), MAX_TEXT_BYTES)
}

impl NodeState {
    /// Returns the status at the time of the report.
    pub fn status(&self) -> NodeStatus {
        match (self.failures.is_empty(), self.source_errors.is_empty()) {
            (false, _) => NodeStatus::Failed,
            (_, false) => NodeStatus::Stale,
            _ => NodeStatus::Ok,
        }
    }

    /// Returns a cause for each secret whose last value or removal the node has not accepted.
    pub(crate) fn missed_secrets(&self, enrolment: &Enrolment) -> Vec<String> {
        let numbers = enrolment.secrets.iter();
        let missed =
            numbers.filter(|(name, last)| self.secrets.get(&name_digest(name)) < Some(last));
        missed
            .map(|(name, _)| format!("has not taken the last change of the secret `{name}`"))
            .collect()
    }

    fn limit(&mut self) {
        self.secrets = std::mem::take(&mut self.secrets).into_iter().take(MAX_SECRETS).collect();
        (self.version, self.system) = (printable(&self.version), printable(&self.system));
        for list in
            [&mut self.failures, &mut self.source_errors, &mut self.summaries, &mut self.changes]
        {
            let more = list.len().saturating_sub(MAX_ITEMS - 1);
            if more > 1 {
                list.truncate(MAX_ITEMS - 1);
                list.push(format!("and {more} more"));
            }
            list.iter_mut().for_each(|text| *text = printable(text));
        }
    }
}

impl NodeReport {
    /// Returns one line of JSON, and one with its signature.
    pub(crate) fn sign(mut self, key: &KeyPair) -> Vec<u8> {
        self.state.limit();
        let line = serde_json::to_string(&self).expect("it is plain data");
        let signature = key.sign(line.as_bytes()).expect("the node has its seed");
        format!("{line}\n{}", BASE64_STANDARD.encode(signature)).into_bytes()
    }

    /// Returns the report, if `node` has signed it. Its texts are safe to show.
    pub(crate) fn verified(signed: &[u8], node: &NodeId) -> Option<Self> {
        let (line, signature) = std::str::from_utf8(signed).ok()?.split_once('\n')?;
        let key = KeyPair::from_public_key(node.as_str()).ok()?;
        key.verify(line.as_bytes(), &BASE64_STANDARD.decode(signature).ok()?).ok()?;
        // The key also signs the nonces of servers, none of which starts like this.
        let report = serde_json::from_str::<Self>(line).ok().filter(|_| line.starts_with('{'));
        let mut report = report.filter(|it| it.node == *node)?;
        report.state.limit();
        Some(report)
    }

    /// Returns true if it is not a copy or a replay. A node from a snapshot repeats its counts.
    pub(crate) fn follows(&self, earlier: &Self) -> bool {
        self.count > earlier.count || self.time > earlier.time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_node_signs_its_report() {
        let (own, other) = (KeyPair::new_user(), KeyPair::new_user());
        let node = NodeId::try_from(own.public_key()).unwrap();
        let texts = vec!["\u{1b}[2J\"\\".repeat(9_000); 999];
        let [failures, source_errors, summaries, changes] = std::array::from_fn(|_| texts.clone());
        let secrets = (0..999).map(|it| (u32::MAX - it, 9_999_999_999_999)).collect();
        let state = NodeState {
            failures,
            source_errors,
            summaries,
            changes,
            secrets,
            ..NodeState::default()
        };
        let report = NodeReport { node: node.clone(), count: 1, time: 0, state };
        let signed = report.clone().sign(&own);
        assert!(signed.len() < crate::broker::MAX_REPORT_BYTES - 200);
        assert!(
            !NodeReport::verified(&signed, &node).unwrap().state.failures[0].contains('\u{1b}')
        );
        assert_eq!(NodeReport::verified(&report.sign(&other), &node), None);
    }
}
