//! Compiles manifests, on any computer. Nothing here depends on a node.

pub mod compile;
pub mod jinja;
pub mod manifest;
pub mod manifest_tests;
pub mod remote;
pub mod sources;
