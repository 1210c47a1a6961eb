//! Secrets that are sealed to one node with age, and signed by an operator.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use runtime_distribution::DistributionError;
use runtime_model::digest::BundleDigest;
use runtime_model::ids::SecretName;
use runtime_signing::{PublicKey, Purpose, SecretKey, SignedDocument};
use serde::{Deserialize, Serialize};

use crate::broker::{GET_SECRETS, PARALLEL_REQUESTS, SECRETS};
use crate::files::{self, PRIVATE};
use crate::{Broker, Enrolment, KeyList, Member, NodeId, Result};

/// Limit of all sealed secrets of a node, in bytes. A message of NATS has at most 1 MiB.
const MAX_SEALED_BYTES: usize = 1_000_000;

/// Number of names that the secrets of a node may have, removed ones included. Its report lists them all.
pub(crate) const MAX_SECRETS: usize = 256;

const ACCEPTED_FILE: &str = "secrets.json";

/// Number of writes that may meet one of another operator.
const MAX_WRITES: usize = 10;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SealedSecret {
    pub node: NodeId,
    pub name: SecretName,
    /// It rises with each value: the time in milliseconds, or one more than the last.
    pub number: i64,
    /// A file of age, in Base64. `None` takes the secret away.
    pub sealed: Option<String>,
    pub signer: PublicKey,
}

impl SignedDocument for SealedSecret {
    const PURPOSE: Purpose = Purpose::Secret;

    fn signer(&self) -> &PublicKey {
        &self.signer
    }
}

/// The signed text of each secret of a node.
type SignedSecrets = BTreeMap<SecretName, String>;

/// The secrets that a member has accepted, still sealed.
#[derive(Default, Clone, PartialEq, Serialize, Deserialize)]
struct AcceptedSecrets {
    secrets: SignedSecrets,
    /// The last number of each name, by key.
    numbers: BTreeMap<SecretName, BTreeMap<PublicKey, i64>>,
}

/// Returns the short form of a name, with which all names of a node fit into its report.
pub(crate) fn name_digest(name: &SecretName) -> u32 {
    let digest = BundleDigest::of(name.as_str().as_bytes()).short();
    u32::from_str_radix(&digest[..8], 16).expect("it is hexadecimal")
}

/// Returns why a report cannot tell `name` and the other `names` of a node apart.
fn unreportable(name: &SecretName, names: &BTreeSet<&SecretName>) -> Option<String> {
    if names.len() > MAX_SECRETS {
        return Some(format!("its secrets would have more than {MAX_SECRETS} names"));
    }
    let twin =
        names.iter().find(|known| **known != name && name_digest(known) == name_digest(name))?;
    Some(format!("its reports would confuse `{name}` with `{twin}`; choose another name"))
}

fn has_value(signed: &str) -> bool {
    SealedSecret::verified(signed.as_bytes()).is_ok_and(|secret| secret.sealed.is_some())
}

fn unknown_signer(secret: &SealedSecret) -> String {
    format!("is signed by {}, which the node does not trust; put the secret again", secret.signer)
}

fn unusable(error: &dyn std::error::Error) -> String {
    format!("cannot be installed: {}", host_access::text::error_chain(error))
}

pub struct SecretUpdate<'a> {
    pub name: &'a SecretName,
    /// `None` takes the secret away.
    pub value: Option<&'a [u8]>,
    pub key: &'a SecretKey,
    /// Keys whose earlier values this one follows.
    pub signers: &'a [PublicKey],
}

impl Broker {
    /// Seals a value to a node, and stores it beside the other secrets of that node. Returns its number.
    pub async fn put_secret(&self, node: &Enrolment, update: &SecretUpdate<'_>) -> Result<i64> {
        let refused =
            |reason: &str| DistributionError::refused(format!("`{}`: {reason}", node.name));
        let seal = |value| {
            let recipient: age::pq::Recipient = node.keys.recipient.parse().ok()?;
            Some(BASE64_STANDARD.encode(age::encrypt(&recipient, value).ok()?))
        };
        let sealed = update
            .value
            .map(|value| seal(value).ok_or_else(|| refused("its key for age is invalid")));
        let sealed = sealed.transpose()?;
        let id = node.id().as_str();
        for _ in 0..MAX_WRITES {
            let entry = self.get(&SECRETS.get_subject(id)).await?;
            let mut secrets: SignedSecrets =
                serde_json::from_slice(&entry.value).unwrap_or_default();
            let last = secrets
                .get(update.name)
                .and_then(|text| SealedSecret::verified(text.as_bytes()).ok());
            let last = last
                .filter(|secret| update.signers.contains(&secret.signer))
                .map_or(0, |last| last.number);
            let secret = SealedSecret {
                node: node.id().clone(),
                name: update.name.clone(),
                number: runtime_distribution::time_after(last),
                sealed: sealed.clone(),
                signer: update.key.public_key(),
            };
            secrets.insert(update.name.clone(), secret.sign(update.key));
            let value = serde_json::to_vec(&secrets).expect("it is plain data");
            if value.len() > MAX_SEALED_BYTES {
                return Err(refused("its sealed secrets would exceed 1 MB"));
            }
            let names = secrets.keys().chain(node.secrets.keys()).collect();
            if let Some(reason) = unreportable(update.name, &names) {
                return Err(refused(&reason));
            }
            if self.put(&SECRETS.subject(id), &value, Some(entry.revision)).await?.is_some() {
                return Ok(secret.number);
            }
        }
        Err(DistributionError::transfer(format!(
            "others keep changing the secrets of `{}`",
            node.name
        )))
    }

    async fn stored_secrets(&self, node: &NodeId) -> Result<SignedSecrets> {
        Ok(serde_json::from_slice(&self.get(&SECRETS.get_subject(node.as_str())).await?.value)
            .unwrap_or_default())
    }

    /// Adds the changes of secrets that a colleague has made, and that this checkout lacks.
    pub(crate) async fn add_secret_numbers(
        &self,
        nodes: &mut [Enrolment],
        keys: &KeyList,
    ) -> Result<()> {
        let ids: Vec<_> = nodes.iter().map(|node| node.id().clone()).collect();
        let requests: Vec<_> = ids.iter().map(|id| self.stored_secrets(id)).collect();
        let mut answers = stream::iter(requests).buffered(PARALLEL_REQUESTS);
        for node in nodes {
            for signed in answers.try_next().await?.unwrap_or_default().into_values() {
                if let Ok(secret) = SealedSecret::verified(signed.as_bytes())
                    && secret.node == *node.id()
                    && keys.name_of(&secret.signer).is_some()
                {
                    let number = node.secrets.entry(secret.name).or_default();
                    *number = secret.number.max(*number);
                }
            }
        }
        Ok(())
    }

    /// Returns the names of those nodes for which the broker has a value of a secret.
    pub async fn holders<'n>(
        &self,
        name: &SecretName,
        nodes: &'n [Enrolment],
    ) -> Result<BTreeSet<&'n str>> {
        let holder = |node: &'n Enrolment| async move {
            Ok(self
                .stored_secrets(node.id())
                .await?
                .get(name)
                .filter(|text| has_value(text))
                .map(|_| node.name.as_str()))
        };
        let holders = stream::iter(nodes).map(holder).buffered(PARALLEL_REQUESTS);
        holders.try_filter_map(|holder| std::future::ready(Ok(holder))).try_collect().await
    }

    /// Deletes the sealed secrets of a node from the broker. The node keeps what it has.
    pub async fn forget_secrets(&self, node: &NodeId) -> Result<()> {
        self.put(&SECRETS.subject(node.as_str()), b"{}", None).await.map(drop)
    }
}

impl Member {
    /// Returns what the broker has for [`Self::install_secrets`].
    pub async fn fetch_secrets(&self, broker: &Broker) -> Result<Vec<u8>> {
        Ok(broker.get(&format!("{GET_SECRETS}.{}", self.id().as_str())).await?.value)
    }

    fn accepted_secrets(&self) -> AcceptedSecrets {
        files::read_json(&self.path(ACCEPTED_FILE)).ok().flatten().unwrap_or_default()
    }

    /// Returns [`NodeState::secrets`](crate::NodeState::secrets).
    pub fn secret_numbers(&self) -> BTreeMap<u32, i64> {
        let accepted = self.accepted_secrets().secrets.into_values();
        let secrets = accepted.filter_map(|text| SealedSecret::verified(text.as_bytes()).ok());
        secrets.map(|secret| (name_digest(&secret.name), secret.number)).collect()
    }

    /// Returns true if `fetched` has a secret that this node has not accepted.
    pub fn has_other_secrets(&self, fetched: &[u8]) -> bool {
        let accepted = self.accepted_secrets();
        let offered: SignedSecrets = serde_json::from_slice(fetched).unwrap_or_default();
        offered.iter().any(|(name, signed)| accepted.secrets.get(name) != Some(signed))
    }

    /// Accepts the newer secrets in `fetched`, and makes the files in `directory` equal to all accepted ones.
    /// Returns an error for each secret that it refuses. `may_sign` asks the policy.
    pub fn install_secrets(
        &self,
        fetched: &[u8],
        directory: &Path,
        may_sign: impl Fn(&PublicKey) -> bool,
    ) -> Result<Vec<DistributionError>> {
        let record = self.path(ACCEPTED_FILE);
        let mut accepted: AcceptedSecrets = files::read_json(&record)?.unwrap_or_default();
        let offered = match fetched {
            [] => None,
            _ => Some(
                serde_json::from_slice::<SignedSecrets>(fetched)
                    .ok()
                    .filter(|_| fetched.len() <= MAX_SEALED_BYTES),
            ),
        };
        let mut errors = Vec::new();
        errors.extend(
            matches!(offered, Some(None))
                .then(|| DistributionError::refused("the broker has no valid list of secrets")),
        );
        let before = accepted.clone();
        let mut refuse = |name: &SecretName, reason: String| {
            errors.push(DistributionError::refused(format!("the secret `{name}` {reason}")));
        };
        for (name, signed) in offered.flatten().unwrap_or_default() {
            if before.secrets.get(&name) == Some(&signed) {
                continue;
            }
            match self.accept_secret(&name, &signed, &before, directory, &may_sign) {
                Ok(SealedSecret { signer, number, .. }) => {
                    accepted.numbers.entry(name.clone()).or_default().insert(signer, number);
                    accepted.secrets.insert(name, signed);
                }
                Err(reason) => refuse(&name, reason),
            }
        }
        // The record comes first, so that a killed run leaves no file of unknown origin.
        if accepted != before {
            files::write_json(&record, &accepted, PRIVATE)?;
        }
        for (name, signed) in &accepted.secrets {
            self.write_secret(signed, directory, &may_sign)
                .unwrap_or_else(|reason| refuse(name, reason));
        }
        Ok(errors)
    }

    /// Checks a new value, or carries out a removal. Returns the reason if it cannot.
    fn accept_secret(
        &self,
        name: &SecretName,
        signed: &str,
        accepted: &AcceptedSecrets,
        directory: &Path,
        may_sign: impl Fn(&PublicKey) -> bool,
    ) -> std::result::Result<SealedSecret, String> {
        let secret = SealedSecret::verified(signed.as_bytes())
            .map_err(|error| format!("is forged: {error}"))?;
        // The number of a key that has lost its rule shuts out no other.
        let mut numbers =
            accepted.numbers.get(name).into_iter().flatten().filter(|(key, _)| may_sign(key));
        if !may_sign(&secret.signer) {
            return Err(unknown_signer(&secret));
        } else if secret.node != *self.id() || secret.name != *name {
            return Err("is signed for another node or name".to_owned());
        } else if numbers.any(|(_, number)| *number >= secret.number) {
            return Err("is older than the one that this node has accepted".to_owned());
        }
        let value = self.unseal(&secret)?;
        let path = directory.join(name.as_str());
        let existing = files::read(&path).map_err(|error| unusable(&error))?;
        let is_own = accepted.secrets.get(name).is_some_and(|text| has_value(text));
        if !is_own && existing.is_some() && existing != value {
            return Err(format!(
                "differs from `{}`, which somebody else has put there; delete that file",
                path.display()
            ));
        }
        if value.is_none() {
            files::remove(&path).map_err(|error| unusable(&error))?;
        }
        Ok(secret)
    }

    /// Makes the file of an accepted secret equal to its value, and private.
    fn write_secret(
        &self,
        signed: &str,
        directory: &Path,
        may_sign: impl Fn(&PublicKey) -> bool,
    ) -> std::result::Result<(), String> {
        let secret = SealedSecret::verified(signed.as_bytes()).map_err(|error| unusable(&error))?;
        let (Some(value), path) = (self.unseal(&secret)?, directory.join(secret.name.as_str()))
        else {
            return Ok(());
        };
        if !may_sign(&secret.signer) {
            return Err(unknown_signer(&secret));
        }
        private_directory::create_private(directory).map_err(|error| unusable(&error))?;
        let existing = files::read(&path).map_err(|error| unusable(&error))?;
        if existing.as_ref() != Some(&value) || !files::is_private(&path) {
            files::write(&path, &value, PRIVATE).map_err(|error| unusable(&error))?;
        }
        Ok(())
    }

    fn unseal(
        &self,
        secret: &SealedSecret,
    ) -> std::result::Result<Option<zeroize::Zeroizing<Vec<u8>>>, String> {
        let unseal = |sealed: &String| {
            age::decrypt(&self.identity, &BASE64_STANDARD.decode(sealed).ok()?).ok()
        };
        let value =
            secret.sealed.as_ref().map(|sealed| unseal(sealed).ok_or("is not sealed to this node"));
        Ok(value.transpose()?.map(Into::into))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(numbers: impl Iterator<Item = usize>) -> Option<String> {
        let names: Vec<_> = numbers.map(|number| format!("key{number}").parse().unwrap()).collect();
        unreportable(&names[0], &names.iter().collect())
    }

    #[test]
    fn report_must_tell_all_names_apart() {
        assert_eq!(refusal(0..MAX_SECRETS), None);
        assert!(refusal(0..=MAX_SECRETS).unwrap().contains("more than 256 names"));
        let same_digest = [29_902, 140_299].into_iter();
        assert!(refusal(same_digest).unwrap().contains("confuse `key29902` with `key140299`"));
    }
}
