//! The part of the program that runs on the managed node. It never reads manifests.

pub mod admission;
pub mod apply;
pub mod journal;
pub mod policy;
pub mod policy_needs;
pub mod resolve;
pub mod secrets;
pub mod state;
pub mod traces;
