//! Tests of the whole pipeline in the test process, on scratch nodes.
#![allow(clippy::disallowed_methods, reason = "makes and looks at directories of its own")]

mod admission;
mod all_types;
mod backups;
mod blocks;
mod builtins;
mod claims;
mod converge;
mod deferred;
mod downloads;
mod drift;
mod inspection;
mod instances;
mod linked_paths;
mod links;
mod manifest_tests;
mod many_hosts;
mod noop;
mod objects;
mod order;
mod outputs;
mod parents;
mod prerequisites;
mod provenance;
mod providers;
mod refresh;
mod removals;
mod root;
mod sources;
mod suggested_policies;
