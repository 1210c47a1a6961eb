//! Files that earlier runs have unpacked.

use std::collections::BTreeSet;

use runtime_sdk::{Context, json};
use serde::{Deserialize, Serialize};

use crate::Desired;

/// Observed state. The host records it after each run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// Files of the archive, and the directories that runs have created. Only these are ever
    /// removed.
    pub own: Vec<String>,
    /// Files in `own` that existed before. They stay if the resource is absent.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub adopted: BTreeSet<String>,
    /// Directories that existed before.
    pub existing: Vec<String>,
    /// Fingerprint of both.
    pub fingerprint: String,
    /// Numeric owner and group, which the names had in the last run.
    pub owner: Option<u32>,
    pub group: Option<u32>,
}

impl Record {
    /// Returns the record of the last run, if it was about the same directory. The flag is true if
    /// the declaration is still the same.
    pub fn of_last_run(desired: &Desired, context: &Context) -> Option<(Self, bool)> {
        let prior = context.prior.as_ref()?;
        let inputs: Desired = json::parse(&prior.inputs).ok()?;
        let record = json::parse(prior.observed.as_ref()?).ok()?;
        (inputs.path == desired.path).then(|| (record, inputs == *desired))
    }

    /// Returns all members.
    pub fn members(&self) -> Vec<String> {
        [self.own.as_slice(), &self.existing].concat()
    }
}
