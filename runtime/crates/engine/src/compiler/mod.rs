//! Compiles components to machine code.
//!
//! Components that are not built in are untrusted. Some keep the code generator busy for hours or
//! make it allocate all memory. They are therefore compiled in a subprocess with kernel limits,
//! which can be killed at any time. The subprocess runs this same executable, so its output is
//! trusted as machine code. A program that uses this library but cannot run as the compiler
//! compiles in its own process.

mod limits;
mod role;
mod subprocess;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

pub use limits::CompileLimits;
pub use role::{SubprocessJob, compiler};
use runtime_model::digest::ComponentDigest;
use wasmtime::Engine;
use wasmtime::component::Component;

use super::error::EngineError;

/// True if this executable can run as the compiler, because its `main` called `compiler`.
static SERVES_JOBS: AtomicBool = AtomicBool::new(false);

/// Compiles components. Those that are not built in are compiled in a subprocess.
#[derive(Debug, Clone)]
pub struct Compiler {
    /// Executable that compiles untrusted components. `None` compiles them in this process.
    program: Option<PathBuf>,
    limits: CompileLimits,
    /// Time that untrusted components have taken. They share one time limit, so that a bundle with
    /// many of them cannot block the node.
    spent: Arc<Mutex<Duration>>,
}

impl Default for Compiler {
    /// Uses this executable if its `main` begins with [`compiler`], and this process otherwise.
    fn default() -> Self {
        let program = SERVES_JOBS.load(Ordering::Relaxed).then(subprocess::this_program);
        Self { program, limits: CompileLimits::default(), spent: Arc::default() }
    }
}

impl Compiler {
    /// Uses the executable at `program`, which must have this version. Its output is trusted.
    pub fn in_subprocess(program: PathBuf, limits: CompileLimits) -> Self {
        Self { program: Some(program), limits, spent: Arc::default() }
    }

    pub(super) fn compile(
        &self,
        engine: &Engine,
        digest: ComponentDigest,
        bytes: &[u8],
        is_builtin: bool,
    ) -> Result<Component, EngineError> {
        let invalid = |source: wasmtime::Error| {
            // wasmtime has no type for this error.
            if source.chain().any(|cause| cause.to_string().contains("make memory executable")) {
                EngineError::ExecutableMemory
            } else {
                EngineError::Invalid { digest, source }
            }
        };
        match &self.program {
            Some(program) if !is_builtin => {
                let mut spent = self.spent.lock().unwrap_or_else(PoisonError::into_inner);
                let started = Instant::now();
                let wall = self.limits.wall.saturating_sub(*spent);
                if wall.is_zero() {
                    return Err(EngineError::CompileLimitExceeded {
                        digest,
                        limit: "the time for all components of a run".into(),
                    });
                }
                let code = subprocess::run(
                    program,
                    role::COMPILE,
                    CompileLimits { wall, ..self.limits },
                    bytes,
                );
                *spent += started.elapsed();
                drop(spent);
                let code = code.map_err(|failure| failure.of(digest))?;
                deserialize(engine, &code).map_err(invalid)
            }
            _ => Component::from_binary(engine, bytes).map_err(invalid),
        }
    }
}

#[expect(
    unsafe_code,
    reason = "bytes become machine code: they come over a pipe from a process of this very program"
)]
fn deserialize(engine: &Engine, code: &[u8]) -> wasmtime::Result<Component> {
    // SAFETY: `code` was made by `Engine::precompile_component` of this program with the same
    // configuration. It came through a pipe that only that process could write to. The process
    // exited successfully and sent its whole answer.
    unsafe { Component::deserialize(engine, code) }
}
