//! Compiles foreign components to machine code.
//!
//! Some keep the code generator busy for hours or make it allocate all memory, and one may find a
//! fault in it. So each is compiled in a confined worker of its own, with kernel limits. Only the
//! workers of the same module run the result.

mod limits;
mod role;
mod subprocess;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

pub use limits::CompileLimits;
pub use role::{SubprocessJob, worker};
use runtime_model::digest::ComponentDigest;

use super::error::EngineError;

/// The executable that can run as a worker.
static WORKER_PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// Makes engines start their workers from `program`, which must have this version. A program whose
/// `main` begins with [`worker`] does not need this. A second call is ignored.
pub fn use_workers_of(program: PathBuf) {
    let _ = WORKER_PROGRAM.set(program);
}

/// Compiles foreign components, and knows the executable of their workers.
#[derive(Debug, Clone, Default)]
pub struct Compiler {
    /// Replaces the executable of [`use_workers_of`].
    program: Option<PathBuf>,
    limits: CompileLimits,
    /// Time that foreign components have taken. They share one time limit, so that a bundle with
    /// many of them cannot block the node.
    spent: Arc<Mutex<Duration>>,
}

impl Compiler {
    /// Uses the executable at `program`, which must have this version.
    pub fn in_subprocess(program: PathBuf, limits: CompileLimits) -> Self {
        Self { program: Some(program), limits, spent: Arc::default() }
    }

    /// Returns the executable of workers.
    pub(super) fn program(&self, digest: ComponentDigest) -> Result<&PathBuf, EngineError> {
        self.program.as_ref().or(WORKER_PROGRAM.get()).ok_or_else(|| {
            let source = std::io::Error::other("this executable cannot run as a worker");
            EngineError::Worker { digest, source }
        })
    }

    /// Returns the machine code of a component. The main process must never load it.
    pub(super) fn compile(
        &self,
        digest: ComponentDigest,
        bytes: &[u8],
    ) -> Result<Vec<u8>, EngineError> {
        let mut spent = self.spent.lock().unwrap_or_else(PoisonError::into_inner);
        let wall = self.limits.wall.saturating_sub(*spent);
        if wall.is_zero() {
            let limit = "the time for all components of a run".into();
            return Err(EngineError::CompileLimitExceeded { digest, limit });
        }

        let started = Instant::now();
        let limits = CompileLimits { wall, ..self.limits };
        let code = subprocess::run(self.program(digest)?, role::COMPILE, limits, bytes);
        *spent += started.elapsed();
        code.map_err(|failure| failure.of(digest))
    }
}
