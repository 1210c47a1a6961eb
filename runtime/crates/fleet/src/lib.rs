//! Fleets on NATS JetStream: reports of nodes, rollouts in waves, and sealed secrets (docs/jobs/fleet.md).
//!
//! The broker is not believed. A node signs its reports, an operator signs gates and secrets, and the
//! root key signs who is an operator. The [`FleetDirectory`] of the operators says who is a member.

mod accounts;
mod broker;
mod directory;
mod files;
mod gate;
mod hold;
mod keys;
mod member;
pub mod page;
mod report;
pub mod rollout;
mod secrets;
mod servers;
mod view;

pub use broker::{Broker, Login};
pub use directory::{Enrolment, FleetDirectory, FleetSettings};
pub use gate::{Gate, RolloutSettings};
pub use hold::Hold;
pub use keys::KeyList;
pub use member::{Member, Membership, NodeId, NodeKeys};
pub use report::{NodeReport, NodeState, Pause};
use runtime_distribution::DistributionError;
pub use secrets::{SealedSecret, SecretUpdate};
pub use servers::ServerAddress;
pub use view::{Cause, FleetView, NodeStatus, NodeView, age, utc};

pub type Result<T> = std::result::Result<T, DistributionError>;

/// Runs `work` on this thread. No thread exists before or after.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(DistributionError::io("start the client of NATS"))?;
    let result = runtime.block_on(work);
    // A lookup of a name may hang.
    runtime.shutdown_background();
    result
}

fn random_u64() -> u64 {
    getrandom::u64().expect("the system provides random bytes")
}
