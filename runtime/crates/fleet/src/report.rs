//! The short report that a node signs after each run. Diffs and values stay on the node.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use nkeys::KeyPair;
use runtime_distribution::ReleaseId;
use runtime_signing::PublicKey;
use serde::{Deserialize, Serialize};

use crate::secrets::{MAX_SECRETS, name_digest};
use crate::{Enrolment, NodeId, NodeStatus};

/// Limits of each text in bytes, and of each list. A report stays below the limit of the stream with them.
const MAX_TEXT_BYTES: usize = 300;
const MAX_ITEMS: usize = 10;

/// A report leaves larger facts out.
const MAX_FACTS_BYTES: usize = 24 << 10;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeReport {
    pub node: NodeId,
    /// It rises by one with each report of the node.
    pub count: u64,
    /// Seconds since 1970, by the clock of the node.
    pub time: i64,
    pub state: NodeState,
}

/// Number of keys whose last release a report lists.
const MAX_SIGNERS: usize = 20;

/// The state of a node, by its own account.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeState {
    /// True if its listener answers a roll call. That of version 0.2.0 does not.
    pub answers_roll_call: bool,
    /// Version of the program.
    pub version: String,
    /// Operating system and processor: `debian 12 x86_64`.
    pub system: String,
    /// The newest release that it has taken, whether or not that works.
    pub release: Option<ReleaseId>,
    /// For each key, the last release of that key which has changed the node, and is not rolled back.
    pub changed_by: BTreeMap<PublicKey, ReleaseId>,
    /// [`Gate::opened`](crate::Gate::opened) of the newest gate that has let it pass.
    pub answered_gate: Option<i64>,
    /// True if that release has brought it another bundle.
    pub is_affected: bool,
    /// Reasons why it is not in the state of that release.
    pub failures: Vec<String>,
    /// Other reasons why it needs a person, such as a source that it cannot read.
    pub warnings: Vec<String>,
    /// What its release has left in place, and each access that a rollback has made valid again.
    pub notes: Vec<String>,
    /// One line for each manifest.
    pub summaries: Vec<String>,
    /// Addresses of the resources that this run has changed.
    pub changes: Vec<String>,
    /// True if this run has found drift.
    pub has_drift: bool,
    /// [`KeyList::number`](crate::KeyList::number) of its list.
    pub key_list: u64,
    pub pause: Option<Pause>,
    /// Its facts as JSON. The text needs less memory than the values.
    #[serde(default, with = "json_text")]
    pub facts: Option<String>,
    /// Number of the last accepted change of each secret. The key is the first four bytes of the name's SHA-256.
    pub secrets: BTreeMap<u32, i64>,
    /// True if it only plans.
    pub is_report_only: bool,
}

/// Until its end, the agent changes nothing on the node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Pause {
    pub reason: String,
    /// Seconds since 1970.
    pub until: i64,
}

impl Pause {
    pub fn is_over(&self) -> bool {
        self.until <= runtime_distribution::unix_time()
    }

    pub fn message(&self) -> String {
        if self.is_over() {
            return "has not run since the end of its pause".to_owned();
        }
        printable(&format!("is paused until {}: {}", crate::utc(self.until), self.reason))
    }
}

/// Returns one short line that is safe to show.
pub(crate) fn printable(text: &str) -> String {
    let text = host_access::text::truncate(text, MAX_TEXT_BYTES).replace('\n', " ");
    host_access::text::truncate(host_access::terminal::line(&text), MAX_TEXT_BYTES)
}

impl NodeState {
    /// Returns the status at the time of the report.
    pub fn status(&self) -> NodeStatus {
        match (self.failures.is_empty(), self.warnings.is_empty()) {
            _ if self.pause.is_some() => NodeStatus::Paused,
            (false, _) => NodeStatus::Failed,
            (_, false) => NodeStatus::Warning,
            _ => NodeStatus::Ok,
        }
    }

    /// Returns true if the run has changed something, or has failed.
    pub(crate) fn is_eventful(&self) -> bool {
        self.pause.is_none() && !(self.changes.is_empty() && self.failures.is_empty())
    }

    /// Returns true if the node takes releases.
    pub(crate) fn applies(&self) -> bool {
        !self.is_report_only && self.pause.as_ref().is_none_or(Pause::is_over)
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
        let mut signers: Vec<_> = std::mem::take(&mut self.changed_by).into_iter().collect();
        signers.sort_by_key(|(_, release)| std::cmp::Reverse(release.pushed_at));
        self.changed_by = signers.into_iter().take(MAX_SIGNERS).collect();
        self.secrets = std::mem::take(&mut self.secrets).into_iter().take(MAX_SECRETS).collect();
        (self.version, self.system) = (printable(&self.version), printable(&self.system));
        self.facts.take_if(|facts| facts.len() > MAX_FACTS_BYTES);
        self.pause.iter_mut().for_each(|pause| pause.reason = printable(&pause.reason));
        for list in [
            &mut self.failures,
            &mut self.warnings,
            &mut self.notes,
            &mut self.summaries,
            &mut self.changes,
        ] {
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
        let report =
            if line.starts_with('{') { serde_json::from_str::<Self>(line).ok() } else { None };
        let mut report = report.filter(|report| report.node == *node)?;
        report.state.limit();
        Some(report)
    }

    /// Returns true if it is not a copy or a replay. A node from a snapshot repeats its counts.
    pub(crate) fn follows(&self, earlier: &Self) -> bool {
        self.count > earlier.count || self.time > earlier.time
    }
}

/// Keeps a JSON value as its text. The feature `raw_value` of serde_json would do that too, but it gives one key a
/// meaning in all JSON of this program, also in that of a module.
mod json_text {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};
    use serde_json::Value;

    pub fn serialize<S: Serializer>(text: &Option<String>, to: S) -> Result<S::Ok, S::Error> {
        text.as_deref().and_then(|text| serde_json::from_str::<Value>(text).ok()).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
        Ok(Option::<Value>::deserialize(from)?.map(|value| value.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_node_signs_its_report() {
        let own = KeyPair::new_user();
        let other = KeyPair::new_user();
        let node = NodeId::try_from(own.public_key()).unwrap();
        let texts = vec!["\u{1b}[2J\"\\".repeat(9_000); 999];
        let [failures, warnings, notes, summaries, changes] =
            std::array::from_fn(|_| texts.clone());
        let secrets = (0..999).map(|index| (u32::MAX - index, 9_999_999_999_999)).collect();
        let state = NodeState {
            failures,
            warnings,
            notes,
            facts: serde_json::to_string(&"a".repeat(MAX_FACTS_BYTES - 2)).ok(),
            summaries,
            changes,
            secrets,
            changed_by: (0..99)
                .map(|_| runtime_signing::SecretKey::generate(None).unwrap().1)
                .map(|key| (key, ReleaseId { number: u64::MAX, pushed_at: i64::MIN }))
                .collect(),
            ..NodeState::default()
        };
        let report = NodeReport { node: node.clone(), count: 1, time: 0, state };
        let signed = report.clone().sign(&own);
        assert!(signed.len() < crate::broker::MAX_REPORT_BYTES - 200);
        assert!(
            !NodeReport::verified(&signed, &node).unwrap().state.failures[0].contains('\u{1b}')
        );
        assert!(NodeReport::verified(&report.sign(&other), &node).is_none());
    }
}
