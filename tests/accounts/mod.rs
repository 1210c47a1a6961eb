//! Tests of the resource types `user` and `group` with real account tools, each in its own root
//! directory.
#![allow(
    clippy::disallowed_methods,
    reason = "makes and looks at directories of its own, and runs account tools in them"
)]

mod alpine;
mod contradictions;
mod converge;
mod directory;
mod homes;
mod interrupted;
#[allow(dead_code, reason = "recovery's own tests use the rest of it")]
#[path = "../recovery/lost_run.rs"]
mod lost_run;
mod node;
mod rights;
