//! Inputs shared by the benches.

use std::path::{Path, PathBuf};

use crate::Failure;
use crate::arguments::Arguments;

pub(crate) struct BenchContext {
    /// Absolute path of the program to measure.
    pub(crate) runtime: PathBuf,
    /// Absolute path of the working directory.
    pub(crate) scratch: PathBuf,
    pub(crate) rounds: usize,
}

impl BenchContext {
    pub(crate) fn new(arguments: &Arguments) -> Result<Self, Failure> {
        let absolute = |path: &Path| {
            std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()))
        };
        Ok(Self {
            runtime: absolute(&arguments.runtime)?,
            scratch: absolute(&arguments.scratch)?,
            rounds: arguments.rounds,
        })
    }
}
