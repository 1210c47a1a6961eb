//! A resource type with three independent assets: two from files or addresses, and one from text.
//! README.md lists its contract violations.

mod definition;
mod lifecycle;

use runtime_sdk::Asset;
use serde::{Deserialize, Serialize};

pub struct MultiAsset;

/// Names of the assets. Each is also the name of an attribute and a slot, and the suffix of a
/// file.
pub const SLOTS: [&str; 3] = ["first", "second", "note"];

/// The desired state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Common prefix of the file paths.
    pub path: String,
    /// Content from a file or an address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first: Option<Asset>,
    /// Content from a file or an address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub second: Option<Asset>,
    /// Content from text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Asset>,
    /// Selected contract violation, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slip: Option<ContractViolation>,
}

/// A violation of the contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ContractViolation {
    /// `validate` does not name `second`.
    Forgets,
    /// `validate` returns a timeout that depends on asset names.
    Times,
    /// `relationships` returns reasons that depend on asset names.
    Orders,
}

impl Desired {
    /// Returns the asset in a slot, if it is set.
    pub fn asset(&self, slot: &str) -> Option<&Asset> {
        match slot {
            "first" => self.first.as_ref(),
            "second" => self.second.as_ref(),
            _ => self.note.as_ref(),
        }
    }

    /// Returns the path of a slot's file.
    pub fn file(&self, slot: &str) -> String {
        format!("{}.{slot}", self.path)
    }
}

runtime_sdk::export_resource_type!(MultiAsset);
