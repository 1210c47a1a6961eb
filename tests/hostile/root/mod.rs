//! Tests that need root, or a tool that root installs.

mod races;
mod workers;
