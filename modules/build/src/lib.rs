//! Builds guest crates into WebAssembly components. The output bytes do not depend on the
//! directory.
//!
//! Callers are build scripts (for the built-in components and the guests of the tests),
//! `runtime module build` and `cargo xtask`. A caller wraps its variables in an
//! [`Environment`], finds a [`Toolchain`] with it, and calls [`build`]. This runs cargo once for
//! all guests and converts each core module to a component.
//!
//! This crate inspects only the imports and exports of a component. The engine checks if it
//! implements a resource type. Only [`prepare()`] installs software. The crate prints nothing
//! itself and does not read the variables of the process. Cargo's own messages go to the caller's
//! standard error.
#![allow(
    clippy::disallowed_methods,
    reason = "runs compilers and reads their output on a developer's machine, never on a node"
)]
#![cfg_attr(
    not(feature = "encoder"),
    allow(dead_code, reason = "only the encoder calls some methods of the toolchain")
)]

pub use environment::Environment;
pub use explain::explain;
pub use names::{Names, NamesError};
pub use prepare::{PrepareError, prepare};
pub use toolchain::{FORCE_VARIABLE, Target, Toolchain, ToolchainError, ToolchainOrigin};
#[cfg(feature = "encoder")]
pub use {
    embed::{EmbedError, embed, read_prebuilt},
    encode::{EncodeError, Interfaces, interfaces, to_component},
    guests::{BuildError, Component, Guests, build, build_crate},
    script::{BuildScript, ScriptError, build_in_workspace, nested_target_directory},
};

#[cfg(feature = "encoder")]
mod embed;
#[cfg(feature = "encoder")]
mod encode;
mod environment;
mod explain;
#[cfg(feature = "encoder")]
mod guests;
mod names;
mod prepare;
#[cfg(feature = "encoder")]
mod script;
mod toolchain;
