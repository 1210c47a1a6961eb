//! The signed document of a release: which node runs which bundle, and until when.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::ids::OwnerName;
use runtime_signing::{PublicKey, Purpose, SignedDocument};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::DistributionError;
use crate::oci::Blob;

pub(crate) const ASSIGNMENT_VERSION: u32 = 1;

/// Returns the seconds since 1970.
pub fn unix_time() -> i64 {
    Timestamp::now().as_second()
}

/// Returns the milliseconds since 1970, or one more than `last` if its clock was ahead.
pub fn time_after(last: i64) -> i64 {
    Timestamp::now().as_millisecond().max(last.saturating_add(1))
}

/// A reader ignores unknown members, so that a later version of the program can add some.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Assignment {
    pub(crate) assignment_version: u32,
    /// Name of its place. A registry cannot give it to the nodes of another channel.
    pub channel: String,
    /// The name of the release for people. A renewal keeps it.
    pub number: u64,
    /// Time of the push, in milliseconds since 1970. It rises with each push, and a renewal keeps it.
    pub pushed_at: i64,
    /// Like `pushed_at`, but it also rises with each renewal.
    pub signed_at: i64,
    /// Seconds since 1970.
    pub expires: i64,
    pub signer: PublicKey,
    /// True if the nodes apply it as with `--allow-older`.
    pub allow_older: bool,
    /// True if the nodes apply it as with `--allow-removals`.
    pub allow_removals: bool,
    /// In the order in which a node applies them.
    pub bundles: Vec<AssignedBundle>,
    /// The parts of all bundles that lie outside their packs.
    pub(crate) parts: BTreeSet<Blob>,
    /// The components that are built into the program which has pushed the release.
    pub builtins: BTreeSet<ComponentDigest>,
    /// This release and the ones before it, the newest first.
    pub history: Vec<(ReleaseId, String)>,
    /// The nodes undo each release that was pushed between the two times of a pair.
    pub rolled_back: Vec<(i64, i64)>,
    /// Releases of removed operators whose changes a remaining operator has chosen to keep.
    #[serde(default)]
    pub trusted: BTreeSet<ReleaseId>,
    /// The assignment to which a rollback returns.
    pub(crate) previous: Option<Blob>,
    /// The signed list of the keys that a fleet trusts.
    pub keys: Option<String>,
    /// With this, a node takes the release only once a gate lets it pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<OpenRollout>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct OpenRollout {
    /// The last release that was for all nodes. A new node takes it until the gate lets it pass.
    pub earlier: Option<Box<Assignment>>,
}

/// Names a push, and all its renewals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReleaseId {
    pub number: u64,
    /// Milliseconds since 1970.
    pub pushed_at: i64,
}

/// A bundle, and the nodes that it is for. A node must meet all conditions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AssignedBundle {
    pub owner: OwnerName,
    pub digest: BundleDigest,
    /// The node is one of these members of a fleet. Empty for any node.
    pub hosts: BTreeSet<String>,
    /// The node has each of these as a label, or as its name.
    pub labels: BTreeSet<String>,
    /// The node has one of these names. Empty for any.
    pub audience: BTreeSet<String>,
    /// The node has these facts, by dotted path.
    pub facts: BTreeMap<String, Json>,
    /// All small parts.
    pub(crate) pack: Blob,
}

/// The labels and facts that a node claims. They select bundles, and protect nothing.
pub struct NodeIdentity<'n> {
    /// Its name in the inventory.
    pub host: Option<&'n String>,
    pub labels: &'n [String],
    /// Returns the fact with a dotted path, or null.
    pub fact: &'n dyn Fn(&str) -> Json,
}

impl AssignedBundle {
    fn is_for(&self, node: &NodeIdentity<'_>) -> bool {
        let is_name = |name: &String| {
            ["hostname", "fqdn"].into_iter().any(|path| (node.fact)(path) == **name)
        };
        let has_label = |label| {
            node.labels.contains(label)
                || node.host.map_or_else(|| is_name(label), |host| host == label)
        };
        self.labels.iter().all(has_label)
            && (self.hosts.is_empty() || node.host.is_some_and(|host| self.hosts.contains(host)))
            && (self.audience.is_empty() || self.audience.iter().any(is_name))
            && self.facts.iter().all(|(path, value)| (node.fact)(path) == *value)
    }

    /// Returns true if each node of this bundle is one of `other` too.
    pub(crate) fn is_within(&self, other: &Self) -> bool {
        self.hosts == other.hosts
            && self.labels.is_superset(&other.labels)
            && (other.audience.is_empty()
                || (!self.audience.is_empty() && self.audience.is_subset(&other.audience)))
            && other.facts.iter().all(|(path, value)| self.facts.get(path) == Some(value))
    }

    /// Describes its nodes: `web, os.id = "debian"`.
    pub fn nodes(&self) -> String {
        let audience =
            self.audience.union(&self.hosts).map(String::as_str).collect::<Vec<_>>().join(" or ");
        let facts = self.facts.iter().map(|(path, value)| format!("{path} = {value}"));
        let conditions = self.labels.iter().cloned().chain([audience]).chain(facts);
        match conditions.filter(|condition| !condition.is_empty()).collect::<Vec<_>>().join(", ") {
            text if text.is_empty() => "all".to_owned(),
            text => host_access::terminal::line(&host_access::text::truncate(text, 200)),
        }
    }
}

impl SignedDocument for Assignment {
    const PURPOSE: Purpose = Purpose::Assignment;

    fn signer(&self) -> &PublicKey {
        &self.signer
    }

    fn is_readable(&self) -> bool {
        self.assignment_version == ASSIGNMENT_VERSION
    }
}

impl Assignment {
    pub(crate) fn empty(channel: String, signer: PublicKey) -> Self {
        let (number, pushed_at, signed_at, expires, allow_older, allow_removals) =
            Default::default();
        let (bundles, parts, builtins, history, rolled_back, previous, keys, rollout) =
            Default::default();
        Self {
            assignment_version: ASSIGNMENT_VERSION,
            channel,
            number,
            pushed_at,
            signed_at,
            expires,
            signer,
            allow_older,
            allow_removals,
            bundles,
            parts,
            builtins,
            history,
            rolled_back,
            trusted: BTreeSet::new(),
            previous,
            keys,
            rollout,
        }
    }

    pub fn release(&self) -> ReleaseId {
        ReleaseId { number: self.number, pushed_at: self.pushed_at }
    }

    pub fn has_rolled_back(&self, release: ReleaseId) -> bool {
        self.rolled_back
            .iter()
            .any(|(from, to)| *from < release.pushed_at && release.pushed_at < *to)
    }

    /// Names it for messages: release 7 of `acme/site:stable`.
    pub fn title(&self) -> String {
        format!("release {} of `{}`", self.number, host_access::terminal::line(&self.channel))
    }

    /// Returns the end of its validity, in UTC.
    pub fn expiry(&self) -> String {
        let time = Timestamp::from_second(self.expires).unwrap_or(Timestamp::MAX);
        time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
    }

    pub fn check_expiry(&self) -> Result<(), DistributionError> {
        if unix_time() < self.expires {
            return Ok(());
        }
        let error = DistributionError::refused(format!(
            "{} has expired at {}",
            self.title(),
            self.expiry()
        ));
        Err(error.with_hint(
            "renew it with `runtime bundle renew`, or correct the clock of this machine",
        ))
    }

    /// Returns the bundles of a node: of each manifest, the one with the narrowest conditions.
    ///
    /// # Errors
    /// If none of several is the narrowest. One would undo the other.
    pub fn bundles_for(
        &self,
        node: &NodeIdentity<'_>,
    ) -> Result<Vec<&AssignedBundle>, DistributionError> {
        let mut selected: Vec<_> =
            self.bundles.iter().filter(|bundle| bundle.is_for(node)).collect();
        let all = selected.clone();
        selected.retain(|bundle| {
            !all.iter().any(|other| {
                other.owner == bundle.owner && other.is_within(bundle) && !bundle.is_within(other)
            })
        });
        for (index, first) in selected.iter().enumerate() {
            if let Some(second) =
                selected[index + 1..].iter().find(|bundle| bundle.owner == first.owner)
            {
                let title = self.title();
                let owner = &first.owner;
                let first = first.nodes();
                let second = second.nodes();
                let message = format!(
                    "{title} has two bundles of `{owner}` for this node: one for {first}, and one for {second}"
                );
                return Err(DistributionError::refused(message)
                    .with_hint("push a bundle for nodes that meet both: `web,db=BUNDLE`"));
            }
        }
        Ok(selected)
    }
}

#[cfg(test)]
mod tests {
    use runtime_bundle::PartDigest;
    use runtime_signing::SecretKey;

    use super::*;

    fn key() -> SecretKey {
        SecretKey::parse(&SecretKey::generate(None).unwrap().0, || None).unwrap()
    }

    /// Each bundle is `OWNER CONDITION…`. `debian` and `rocky` are facts, and other words are labels.
    fn assignment(key: &SecretKey, bundles: &[&str]) -> Assignment {
        let bundle = |text: &&str| {
            let (systems, labels): (Vec<_>, Vec<_>) =
                text.split(' ').skip(1).partition(|word| ["debian", "rocky"].contains(word));
            AssignedBundle {
                owner: text.split(' ').next().unwrap().parse().unwrap(),
                digest: BundleDigest::of(text.as_bytes()),
                labels: labels.into_iter().map(Into::into).collect(),
                audience: BTreeSet::new(),
                facts: systems.into_iter().map(|system| ("os.id".into(), system.into())).collect(),
                pack: Blob { digest: PartDigest::of(b""), size: 0 },
                hosts: BTreeSet::new(),
            }
        };
        Assignment {
            bundles: bundles.iter().map(bundle).collect(),
            ..Assignment::empty("site:stable".into(), key.public_key())
        }
    }

    #[test]
    fn node_gets_narrowest_bundle_of_each_manifest() {
        let all = assignment(
            &key(),
            &["base debian", "base rocky", "site", "site web", "site db", "site db web1"],
        );
        let selected = |labels: &[&str], hostname: &str| {
            let labels: Vec<_> = labels.iter().map(|&label| label.to_owned()).collect();
            let fact = |path: &str| if path == "os.id" { "rocky".into() } else { hostname.into() };
            let bundles =
                all.bundles_for(&NodeIdentity { host: None, labels: &labels, fact: &fact }).ok()?;
            Some(
                bundles
                    .iter()
                    .map(|bundle| format!("{}: {}", bundle.owner, bundle.nodes()))
                    .collect::<Vec<_>>()
                    .join("; "),
            )
        };
        assert_eq!(selected(&[], "a").unwrap(), r#"base: os.id = "rocky"; site: all"#);
        assert!(selected(&["web"], "a").unwrap().ends_with("; site: web"));
        assert!(selected(&["db"], "web1").unwrap().ends_with("; site: db, web1"));
        assert_eq!(selected(&["web", "db"], "a"), None);
    }

    #[test]
    fn no_changed_byte_keeps_a_signature() {
        let key = key();
        let signed = assignment(&key, &["site"]).sign(&key).into_bytes();
        assert_eq!(Assignment::verified(&signed), Ok(assignment(&key, &["site"])));
        for index in 0..signed.len() {
            let mut changed = signed.clone();
            changed[index] ^= 1;
            assert!(
                Assignment::verified(&changed).is_err()
                    && Assignment::verified(&signed[..index]).is_err(),
                "byte {index}"
            );
        }
    }
}
