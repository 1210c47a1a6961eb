//! Tests that need root, or a tool that root installs.

mod kinds;
mod mounted;
mod parts;
mod traces;
