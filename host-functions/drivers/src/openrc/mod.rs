//! OpenRC services: read from OpenRC's own records, changed with its own tools.
//!
//! The tools receive a checked name and nothing else from a guest. They do not run through
//! `processes`, which kills all processes that a program leaves behind. An init script leaves the
//! service behind.

mod name;
mod state;
mod tool;

use std::path::{Path, PathBuf};
use std::time::Instant;

pub use name::{ServiceName, ServiceNameError};
pub use state::{OpenrcState, Service};

/// Error of an OpenRC operation.
#[derive(Debug, thiserror::Error)]
pub enum OpenrcError {
    /// The node does not run OpenRC.
    #[error("{0}")]
    Unsupported(&'static str),
    /// A tool could not be run, or a record could not be read.
    #[error("{failed_step}: {source}")]
    System {
        /// Failed step.
        failed_step: &'static str,
        /// Error of the operating system.
        #[source]
        source: std::io::Error,
    },
    /// The deadline has passed.
    #[error("the deadline has passed")]
    Deadline,
}

/// Change that OpenRC's tools can make to a service.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "named after the commands of rc-service and rc-update")]
pub enum OpenrcChange {
    Start,
    Stop,
    Restart,
    Reload,
    Zap,
    Add(ServiceName),
    Remove(ServiceName),
}

/// OpenRC on one node.
#[derive(Debug)]
pub struct Openrc {
    /// Path of the node's `/` in this process. `None` if the root is not that of the running
    /// system.
    base: Option<PathBuf>,
}

const RC_SERVICE: &str = "/sbin/rc-service";
const RC_UPDATE: &str = "/sbin/rc-update";

/// File that exists only if OpenRC booted the system.
const BOOT_MARKER: &str = "run/openrc/softlevel";

impl Openrc {
    /// Creates a client for the system whose `/` is at `base` in this process. `None` means a root
    /// without a running system.
    pub fn new(base: Option<&Path>) -> Self {
        Self { base: base.map(Path::to_owned) }
    }

    /// Returns true if OpenRC is the init system of the node.
    pub fn is_init(&self) -> bool {
        self.base.as_ref().is_some_and(|base| rustix::fs::stat(base.join(BOOT_MARKER)).is_ok())
    }

    fn require_init(&self) -> Result<&Path, OpenrcError> {
        let base = self.base.as_deref();
        let base = base.ok_or(OpenrcError::Unsupported(
            "services are supported only on the running system, not with `--root`",
        ))?;
        if self.is_init() {
            Ok(base)
        } else {
            Err(OpenrcError::Unsupported("OpenRC is not the init system of this node"))
        }
    }

    /// Returns the state of a service, or `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the node does not run OpenRC or its records cannot be read.
    pub fn service(&self, name: &ServiceName) -> Result<Option<Service>, OpenrcError> {
        state::read(self.require_init()?, name)
    }

    /// Makes a change and waits for it. Returns `None` on success, or the end of the tool's error
    /// output.
    ///
    /// # Errors
    /// Fails if the tool cannot be run. Kills the tool at the deadline and fails, but processes
    /// that it started may continue.
    pub fn change(
        &self,
        change: &OpenrcChange,
        name: &ServiceName,
        deadline: Instant,
    ) -> Result<Option<String>, OpenrcError> {
        self.require_init()?;
        let name = name.as_str();
        let (program, arguments): (&str, &[&str]) = match change {
            OpenrcChange::Start => (RC_SERVICE, &[name, "start"]),
            OpenrcChange::Stop => (RC_SERVICE, &[name, "stop"]),
            OpenrcChange::Restart => (RC_SERVICE, &[name, "restart"]),
            OpenrcChange::Reload => (RC_SERVICE, &[name, "reload"]),
            OpenrcChange::Zap => (RC_SERVICE, &[name, "zap"]),
            OpenrcChange::Add(runlevel) => (RC_UPDATE, &["add", name, runlevel.as_str()]),
            OpenrcChange::Remove(runlevel) => (RC_UPDATE, &["del", name, runlevel.as_str()]),
        };
        tool::run(program, &[&["--nocolor", "--quiet"], arguments].concat(), deadline)
    }
}
