//! An instance of a component: in this process if the component is built in, and else in a worker.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use wasmtime::Store;
use wasmtime::component::{ComponentNamedList, Instance};

use super::builtin_code::BuiltinCode;
use super::clock;
use super::definition::DefinitionState;
use super::interfaces::Interfaces;
#[cfg(target_os = "linux")]
use super::lifecycle::LifecycleState;
use super::limits::{Limiter, limit_calls};
use super::worker::protocol::{Export, InstanceKind, Value};
use super::worker::wire::{Decoder, Encoder};
use super::worker::{ForeignCode, TimeLimit, WorkerInstance};

/// The code of a loaded component.
pub(crate) enum Code {
    Builtin(Arc<BuiltinCode>),
    Foreign(Arc<ForeignCode>),
}

impl Code {
    pub(crate) fn interfaces(&self) -> &Interfaces {
        match self {
            Self::Builtin(code) => &code.interfaces,
            Self::Foreign(code) => &code.interfaces,
        }
    }
}

/// The state of the host functions that one instance can call.
pub(crate) trait HostState: 'static {
    fn kind(&self) -> InstanceKind;

    fn limiter(&mut self) -> &mut Limiter;

    /// Calls the host function with this number for a worker, and returns its answer.
    async fn serve(&mut self, number: usize, arguments: Decoder<'_>) -> wasmtime::Result<Encoder>;

    /// Returns the time of host functions that does not count as the module's processor time.
    fn excused_time(&self) -> Duration {
        Duration::ZERO
    }

    fn has_read_secret(&self) -> bool {
        false
    }
}

/// An instance, with the state of its host functions. It is unusable after a failed call.
pub(crate) enum GuestInstance<S: HostState> {
    Builtin { code: Arc<BuiltinCode>, store: Store<S>, instance: Option<Instance> },
    Foreign(Box<WorkerInstance<S>>),
}

impl<S: HostState> GuestInstance<S> {
    /// Prepares an instance. No code of the component runs before `instantiate`.
    pub(crate) fn new(code: &Code, state: S, time_limit: TimeLimit) -> Self {
        let mut guest = match code {
            Code::Builtin(code) => {
                let mut store = Store::new(code.definition.engine(), state);
                store.limiter(|state| state.limiter());
                limit_calls(&mut store);
                Self::Builtin { code: Arc::clone(code), store, instance: None }
            }
            Code::Foreign(code) => {
                Self::Foreign(Box::new(WorkerInstance::new(Arc::clone(code), state, time_limit)))
            }
        };
        guest.set_time_limit(time_limit);
        guest
    }

    pub(crate) fn state(&self) -> &S {
        match self {
            Self::Builtin { store, .. } => store.data(),
            Self::Foreign(worker) => &worker.state,
        }
    }

    pub(crate) fn state_mut(&mut self) -> &mut S {
        match self {
            Self::Builtin { store, .. } => store.data_mut(),
            Self::Foreign(worker) => &mut worker.state,
        }
    }

    /// Sets the limit of the next calls. A call that exceeds it ends with `Trap::Interrupt`.
    pub(crate) fn set_time_limit(&mut self, limit: TimeLimit) {
        match (self, limit) {
            (Self::Builtin { store, .. }, TimeLimit::Deadline(deadline)) => {
                clock::set_deadline(store, deadline);
            }
            (Self::Builtin { store, .. }, TimeLimit::ProcessorTime(limit)) => {
                clock::limit_processor_time(store, limit, S::excused_time);
            }
            (Self::Foreign(worker), limit) => worker.time_limit = limit,
        }
    }

    /// Returns the fault that ended a call, which began at `started` with a time limit of `limit`.
    pub(crate) fn classify(
        &mut self,
        error: &wasmtime::Error,
        started: Instant,
        limit: Duration,
    ) -> super::error::Fault {
        super::fault::classify(error, self.state_mut().limiter().exceeded(), started, limit)
    }
}

impl GuestInstance<DefinitionState> {
    pub(crate) fn instantiate(&mut self) -> wasmtime::Result<()> {
        match self {
            Self::Builtin { code, store, instance } => {
                *instance = Some(code.definition.instantiate(store)?);
                Ok(())
            }
            Self::Foreign(worker) => complete(worker.instantiate()),
        }
    }

    pub(crate) fn call<P: Value + ComponentNamedList, R: Value>(
        &mut self,
        export: Export<P, R>,
        arguments: P,
    ) -> wasmtime::Result<R> {
        match self {
            Self::Builtin { code, store, instance } => {
                let function = code.exports.function(&mut *store, *instance, export)?;
                Ok(function.call(store, arguments)?.0)
            }
            Self::Foreign(worker) => complete(worker.call(export, arguments)),
        }
    }
}

/// Returns the result of a call whose imports are not async, so that it never has to wait.
pub(crate) fn complete<R>(call: impl Future<Output = R>) -> R {
    match pin!(call).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("these imports are not async"),
    }
}

#[cfg(target_os = "linux")]
impl GuestInstance<LifecycleState> {
    pub(crate) fn host(&mut self) -> &mut host_functions::HostContext {
        host_functions::HostView::host(self.state_mut())
    }

    pub(crate) async fn instantiate(&mut self) -> wasmtime::Result<()> {
        match self {
            Self::Builtin { code, store, instance } => {
                *instance = Some(code.lifecycle()?.instantiate_async(store).await?);
                Ok(())
            }
            Self::Foreign(worker) => worker.instantiate().await,
        }
    }

    pub(crate) async fn call<P: Value + ComponentNamedList, R: Value>(
        &mut self,
        export: Export<P, R>,
        arguments: P,
    ) -> wasmtime::Result<R> {
        match self {
            Self::Builtin { code, store, instance } => {
                let function = code.exports.function(&mut *store, *instance, export)?;
                Ok(function.call_async(store, arguments).await?.0)
            }
            Self::Foreign(worker) => worker.call(export, arguments).await,
        }
    }

    /// Calls `discover`, which is no part of the contract.
    pub(crate) async fn discover(
        &mut self,
        name: Option<&str>,
    ) -> wasmtime::Result<Result<String, String>> {
        let Self::Builtin { store, instance: Some(instance), .. } = self else {
            wasmtime::bail!("only built-in types can list their objects");
        };
        let function = instance.get_typed_func(&mut *store, "discover")?;
        let (answer,) = function.call_async(store, (name,)).await?;
        Ok(answer)
    }
}
