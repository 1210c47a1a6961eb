//! End-to-end tests of the resource type `package`: the program applies manifests on real
//! machines, each with its own repository.

#![allow(
    clippy::disallowed_methods,
    reason = "tests make files and run programs, in machines of their own"
)]

mod conflicts;
mod converge;
mod first_run;
pub(crate) mod fixture;
mod interrupted;
mod killed;
mod reads;
mod rogue;
mod upgrades;
