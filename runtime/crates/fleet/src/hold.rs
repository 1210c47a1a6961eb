//! A person stops all rollouts with a hold, and only a signature lifts it.
//!
//! The hold itself has no signature, so that anybody with a login can stop a release. Each write to its key is a new
//! hold, and a lift names the one write that it ends. So neither an empty value nor an old lift ends a hold.

use runtime_distribution::{DistributionError, unix_time};
use runtime_model::digest::BundleDigest;
use runtime_signing::{PublicKey, Purpose, SecretKey, SignedDocument};
use serde::{Deserialize, Serialize};

use crate::broker::ROLLOUT;
use crate::report::printable;
use crate::{Broker, KeyList, Result, utc};

pub(crate) const HOLD_KEY: &str = "hold";
const LIFT_KEY: &str = "lift";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Hold {
    /// The name that the writer has given.
    pub by: String,
    pub reason: String,
    /// Seconds since 1970.
    pub since: i64,
}

#[derive(Serialize, Deserialize)]
struct HoldLift {
    revision: u64,
    digest: BundleDigest,
    signer: PublicKey,
}

impl SignedDocument for HoldLift {
    const PURPOSE: Purpose = Purpose::HoldLift;

    fn signer(&self) -> &PublicKey {
        &self.signer
    }
}

impl Hold {
    pub fn message(&self) -> String {
        printable(&format!(
            "{} has put the fleet on hold at {}: {}",
            self.by,
            utc(self.since),
            self.reason
        ))
    }

    /// Returns the error of a command that the hold stops.
    pub fn refusal(&self) -> DistributionError {
        DistributionError::refused(self.message())
            .with_hint("when that reason is gone, run `runtime fleet lift`")
    }
}

impl Broker {
    pub async fn set_hold(&self, by: &str, reason: &str) -> Result<Hold> {
        let hold = Hold { by: by.to_owned(), reason: reason.to_owned(), since: unix_time() };
        let value = serde_json::to_vec(&hold).expect("it is plain data");
        self.put(&ROLLOUT.subject(HOLD_KEY), &value, None).await.map(|_| hold)
    }

    /// Returns the revision of the last hold, its digest, and the hold unless it is lifted.
    pub(crate) async fn hold(&self, keys: &KeyList) -> Result<(u64, BundleDigest, Option<Hold>)> {
        let entry = self.last(ROLLOUT, HOLD_KEY).await?.unwrap_or_default();
        let digest = BundleDigest::of(&entry.value);
        if entry.revision == 0 {
            return Ok((0, digest, None));
        }
        let lift = HoldLift::verified(&self.get(&ROLLOUT.get_subject(LIFT_KEY)).await?.value);
        let is_lifted = lift.is_ok_and(|lift| {
            (lift.revision, lift.digest) == (entry.revision, digest)
                && keys.name_of(&lift.signer).is_some()
        });
        let unreadable = |_| Hold {
            by: "somebody".to_owned(),
            reason: "it has no readable reason".to_owned(),
            since: 0,
        };
        Ok((
            entry.revision,
            digest,
            (!is_lifted).then(|| serde_json::from_slice(&entry.value).unwrap_or_else(unreadable)),
        ))
    }

    /// Returns the hold that this has lifted.
    pub async fn lift_hold(&self, keys: &KeyList, key: &SecretKey) -> Result<Option<Hold>> {
        let (revision, digest, hold) = self.hold(keys).await?;
        if hold.is_some() {
            let lift = HoldLift { revision, digest, signer: key.public_key() }.sign(key);
            self.put(&ROLLOUT.subject(LIFT_KEY), lift.as_bytes(), None).await?;
        }
        Ok(hold)
    }
}
