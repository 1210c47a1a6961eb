//! Tests that need root, or a tool that root installs.

mod faults;
mod killed_at_steps;
mod killed_undos;
mod power_cut;
