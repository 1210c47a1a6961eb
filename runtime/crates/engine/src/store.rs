//! Store of an instance that runs on the node, for resource types and providers.

use host_functions::{HostContext, HostView};
use wasmtime::Store;
use wasmtime::component::ResourceTable;
use wasmtime_wasi::{WasiCtx, WasiCtxView, WasiView};

use super::error::Fault;
use super::limits::{HOSTCALL_BYTES, Limiter};

/// Maximum number of handles that a component can hold.
const MAX_HANDLES: usize = 1_000;

/// State of the store of one attempt.
pub(super) struct LifecycleState {
    host: HostContext,
    limiter: Limiter,
    wasi: WasiCtx,
    wasi_table: ResourceTable,
}

impl LifecycleState {
    pub(super) fn host_mut(&mut self) -> &mut HostContext {
        &mut self.host
    }

    /// Returns the size of the instance's memories, in bytes.
    pub(super) fn memory_used(&self) -> usize {
        self.limiter.memory_used()
    }

    /// Returns the exceeded limit, if any.
    pub(super) fn exceeded(&self) -> Option<Fault> {
        self.limiter.exceeded().cloned()
    }
}

/// Creates a store for an instance that runs on the node. The store has no deadline yet.
pub(super) fn new_store(
    engine: &wasmtime::Engine,
    host: HostContext,
    memory_bytes: usize,
) -> Store<LifecycleState> {
    let mut wasi_table = ResourceTable::new();
    wasi_table.set_max_capacity(MAX_HANDLES);
    let state = LifecycleState {
        host,
        limiter: Limiter::lenient(memory_bytes),
        wasi: WasiCtx::builder().max_random_size(1 << 20).build(),
        wasi_table,
    };
    let mut store = Store::new(engine, state);
    store.limiter(|state| &mut state.limiter);
    store.set_hostcall_fuel(HOSTCALL_BYTES);
    store.set_max_component_handles(MAX_HANDLES);
    store
}

impl HostView for LifecycleState {
    fn host(&mut self) -> &mut HostContext {
        &mut self.host
    }
}

impl WasiView for LifecycleState {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.wasi, table: &mut self.wasi_table }
    }
}
