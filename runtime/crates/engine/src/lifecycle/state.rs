//! State of an instance that runs on the node, for resource types and providers.

use host_functions::{HostContext, HostView};

use crate::instance::HostState;
use crate::limits::Limiter;
use crate::worker::protocol::{InstanceKind, serve_lifecycle};
use crate::worker::wire::{Decoder, Encoder};

pub(crate) struct LifecycleState {
    host: HostContext,
    pub(super) limiter: Limiter,
    memory_bytes: usize,
}

impl LifecycleState {
    pub(crate) fn new(host: HostContext, memory_bytes: usize) -> Self {
        Self { host, limiter: Limiter::lenient(memory_bytes), memory_bytes }
    }
}

impl HostView for LifecycleState {
    fn host(&mut self) -> &mut HostContext {
        &mut self.host
    }
}

impl HostState for LifecycleState {
    fn kind(&self) -> InstanceKind {
        InstanceKind::Lifecycle(self.memory_bytes)
    }

    fn limiter(&mut self) -> &mut Limiter {
        &mut self.limiter
    }

    async fn serve(&mut self, number: usize, arguments: Decoder<'_>) -> wasmtime::Result<Encoder> {
        serve_lifecycle(&mut self.host, number, arguments).await
    }

    fn has_read_secret(&self) -> bool {
        self.host.has_read_secret()
    }
}
