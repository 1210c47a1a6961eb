//! The list that says who is an operator, and whose login has ended. Only the root key signs it.

use std::collections::{BTreeMap, BTreeSet};

use runtime_signing::{PublicKey, Purpose, SignedDocument};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct KeyList {
    /// It rises with each change of the operators.
    pub number: u64,
    /// Milliseconds since 1970. It rises with each change.
    pub signed_at: i64,
    pub operators: BTreeMap<String, Operator>,
    /// The users of NATS that belonged to removed operators and nodes.
    pub revoked: BTreeSet<String>,
    pub signer: PublicKey,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Operator {
    /// Signs releases, gates and secrets.
    pub key: PublicKey,
    /// The user of NATS.
    pub(crate) login: String,
}

impl SignedDocument for KeyList {
    const PURPOSE: Purpose = Purpose::KeyList;

    fn signer(&self) -> &PublicKey {
        &self.signer
    }
}

impl KeyList {
    pub fn keys(&self) -> impl Iterator<Item = &PublicKey> {
        self.operators.values().map(|operator| &operator.key)
    }

    /// Returns the name of the operator with this key.
    pub fn name_of(&self, key: &PublicKey) -> Option<&str> {
        self.operators
            .iter()
            .find(|(_, operator)| operator.key == *key)
            .map(|(name, _)| name.as_str())
    }
}
