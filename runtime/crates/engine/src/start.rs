//! The engine: one configuration of wasmtime for all components.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use runtime_model::builtins::Builtins;
use runtime_model::digest::ComponentDigest;

use super::builtin_code::Linkers;
use super::cache::CodeCache;
use super::compiler::Compiler;
use super::configuration::configuration;
use super::error::EngineError;
use super::load::LoadedComponent;
use super::pool::SlotReset;
use super::{clock, pool, watch};

#[derive(Debug, Clone)]
pub struct EngineOptions {
    /// Trusted components. They are compiled in this process, and their instances are used again.
    pub builtins: Builtins,
    /// Directory for compiled code. `None` compiles components each time.
    pub cache: Option<PathBuf>,
    /// Maximum duration of a definition call. It ends guests that hang, and never decides a
    /// result.
    pub definition_deadline: Duration,
    /// Compiler of foreign components.
    pub compiler: Compiler,
    /// Maximum number of concurrent attempts, with those that wait for a package transaction.
    pub attempts: usize,
}

impl Default for EngineOptions {
    fn default() -> Self {
        Self {
            builtins: Builtins::default(),
            cache: None,
            definition_deadline: Duration::from_secs(10),
            compiler: Compiler::default(),
            attempts: 1,
        }
    }
}

/// An engine that starts at its first use. The requests of one command hold clones, so that the
/// compiler and the node load each module once.
#[derive(Clone, Default)]
pub struct SharedEngine(Arc<Mutex<Option<Engine>>>);

impl SharedEngine {
    /// Returns the running engine. Starts one with `options` if there is none, or if the running
    /// engine has slots for fewer attempts or trusts other modules. For the other options, the first
    /// caller decides.
    ///
    /// Each compilation and each run begins here, so this also renews the budgets of foreign modules.
    pub fn get_or_start(&self, options: EngineOptions) -> Result<Engine, EngineError> {
        let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*running {
            Some(engine)
                if engine.attempts >= options.attempts && engine.builtins == options.builtins =>
            {
                engine.renew_budgets();
                Ok(engine.clone())
            }
            _ => Ok(running.insert(Engine::new(options)?).clone()),
        }
    }
}

impl fmt::Debug for SharedEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedEngine")
    }
}

/// Loads components, and keeps them. Clones share the components.
#[derive(Clone)]
pub struct Engine {
    pub(super) wasmtime: wasmtime::Engine,
    builtins: Builtins,
    pub(super) cache: Option<Arc<CodeCache>>,
    pub(super) definition_deadline: Duration,
    pub(super) compiler: Compiler,
    attempts: usize,
    pub(super) linkers: Arc<Linkers>,
    pub(super) loaded: Arc<Mutex<BTreeMap<ComponentDigest, LoadedComponent>>>,
}

impl Engine {
    /// Starts the engine and its clock. Ignores a cache directory that other users can write to.
    pub fn new(options: EngineOptions) -> Result<Self, EngineError> {
        let wasmtime = start(options.attempts).map_err(EngineError::Start)?;
        clock::start_ticking(wasmtime.weak()).map_err(|error| EngineError::Start(error.into()))?;
        let cache = options
            .cache
            .as_deref()
            .and_then(|directory| CodeCache::open(directory, &wasmtime))
            .map(Arc::new);
        let EngineOptions { builtins, definition_deadline, compiler, attempts, .. } = options;
        tracing::debug!(attempts, "started an engine");
        Ok(Self {
            wasmtime,
            builtins,
            cache,
            definition_deadline,
            compiler,
            attempts,
            linkers: Arc::default(),
            loaded: Arc::default(),
        })
    }

    pub fn builtins(&self) -> Builtins {
        self.builtins
    }

    /// Returns true if instances use preallocated slots. Without enough address space they do not,
    /// which is slower but has no other effect.
    #[cfg(test)]
    pub(crate) fn has_slots(&self) -> bool {
        self.wasmtime.pooling_allocator_metrics().is_some()
    }
}

/// Starts wasmtime with preallocated slots, and without them if there is not enough address space.
/// Uses the fastest method of resetting slots that the kernel supports.
fn start(attempts: usize) -> wasmtime::Result<wasmtime::Engine> {
    let mut config = configuration();
    if watch::apply(&mut config) {
        return wasmtime::Engine::new(&config);
    }
    for reset in [SlotReset::Overwrite, SlotReset::DropPages] {
        pool::apply(&mut config, attempts, reset);
        match (wasmtime::Engine::new(&config), reset) {
            (Ok(engine), _) => return Ok(engine),
            (Err(error), SlotReset::Overwrite) => {
                tracing::debug!(%error, "the faster reset of instance slots is unavailable")
            }
            (Err(error), SlotReset::DropPages) => {
                tracing::warn!(%error, attempts, "cannot preallocate instance slots: the run is slower, with the same results");
            }
        }
    }
    wasmtime::Engine::new(&configuration())
}
