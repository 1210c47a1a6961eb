//! Modules that misbehave in every way that `tests/guests/hostile` supports. The host stops and
//! reports each attempt, and other resources are not affected.
#![allow(clippy::disallowed_methods, reason = "looks at what guests did to directories of its own")]

mod answers;
mod attempts;
mod calls;
mod compile_time;
mod conformance;
mod deferred;
mod definitions;
mod exports;
mod imports;
mod limits;
mod output;
mod permissions;
mod policy;
mod root;
mod secrets;
mod stage;
mod wit;
mod workers;
