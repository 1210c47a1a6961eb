//! Runs foreign modules in worker processes (docs/design/sandbox.md).
//!
//! A worker is this program, started again without privileges. It runs the machine code of one
//! module, and passes each import to the main process. There, the host functions authorise the call
//! as they do for a built-in module. The main process trusts nothing that a worker sends.
//!
//! `serve` and `confine` run in the worker. `process`, `monitor` and `budget` run in the main process.

mod budget;
pub(crate) mod confine;
mod monitor;
mod process;
pub(crate) mod protocol;
pub(crate) mod serve;
mod small_world;
mod wasi;
pub(crate) mod wire;

pub(crate) use monitor::{ForeignCode, TimeLimit, WorkerInstance};
