//! Tests programs on the running system: their inputs, their end, and their confinement. The tests
//! run as root.

#![allow(
    clippy::disallowed_methods,
    reason = "tests make the files and processes that they are about"
)]

mod confine;
mod end;
mod facts;
mod host;
mod inputs;
mod support;
