//! Errors of machines.

use std::fmt::Display;
use std::io;

use serde::{Deserialize, Serialize};

/// Reason why a machine does not start, or has ended.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct MachineError {
    pub message: String,
    /// Set if this computer lacks something that a safe machine needs. Says how to get it.
    pub missing: Option<String>,
}

impl MachineError {
    pub fn new(message: impl Display) -> Self {
        Self { message: message.to_string(), missing: None }
    }

    pub(crate) fn needs(self, missing: &str) -> Self {
        Self { missing: Some(missing.to_owned()), ..self }
    }
}

/// Names the step that has failed.
pub(crate) trait StepContext<T> {
    fn step(self, action: impl Display) -> Result<T, MachineError>;
}

impl<T, E: Into<io::Error>> StepContext<T> for Result<T, E> {
    fn step(self, action: impl Display) -> Result<T, MachineError> {
        self.map_err(|error| MachineError::new(format!("cannot {action}: {}", error.into())))
    }
}
