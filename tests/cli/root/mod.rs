//! Tests that need root, or a tool that root installs.

mod after_failure;
pub(crate) mod fetch;
mod hostile_roles;
mod notations;
mod other_users;
mod permissions;
pub(crate) mod programs;
mod progress;
mod retries;
mod review;
mod revoked_access;
mod servers;
