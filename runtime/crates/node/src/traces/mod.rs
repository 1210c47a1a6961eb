//! Traces let a run skip work whose inputs have not changed (docs/design/speed.md).
//!
//! A `ResourceTrace` replaces the check of one resource. If every resource has one, a
//! [`RunTrace`] also replaces admission and resolution: the run then loads neither catalog nor
//! modules. Its [`ManifestTrace`] replaces the compilation of a manifest.

mod checks;
mod file;
mod repeat;
mod resource;
mod run;

pub use checks::Traces;
pub use file::TraceFile;
pub use repeat::{ReplayResult, TraceReplay};
pub use resource::{CheckTrace, arguments_digest};
pub use run::{ManifestTrace, RunInputs, RunTrace};
