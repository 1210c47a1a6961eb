//! Runs WebAssembly components with wasmtime, within limits of time and memory.
//!
//! [`Module`] is the component of a resource type, [`Provider`] that of a provider. Their
//! definition functions are called directly. On the node, an [`Attempt`] is one instance that
//! works on one resource. It calls the provider through [`selected_provider`].
//!
//! Built-in components run in this process. All others run in worker processes: see `worker`.

#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only nodes use it"))]
#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

#[cfg(target_os = "linux")]
mod attached_code;
mod bindings;
mod builtin_code;
mod cache;
mod clock;
mod compiler;
mod component;
mod configuration;
mod contract;
mod convert;
pub mod declaration;
mod definition;
mod error;
mod fake_host;
mod fault;
mod footprint;
mod foreign_types;
mod instance;
mod interfaces;
#[cfg(target_os = "linux")]
mod lifecycle;
mod limits;
mod load;
mod pool;
mod provider;
mod purity;
mod registration;
mod resource_type;
mod server;
mod start;
mod watch;
mod worker;

#[cfg(target_os = "linux")]
pub use attached_code::attach_code;
pub use compiler::{CompileLimits, Compiler, SubprocessJob, use_workers_of, worker};
pub use contract::{
    AssetRequest, ChildBlock, CompiledDeclaration, DerivedEdge, ParameterError, Parameters, Peer,
    RecordedState, RequestedContent, ReviewFacts, TestedState, ValidatedState,
};
pub use convert::canonical_json;
pub use definition::{
    DEFINITION_MEMORY_BYTES, OneInstance, Peers, map_on_large_stacks, on_large_stack,
};
pub use error::{DefinitionError, EngineError, Fault, GuestCallError, ModuleDiagnostic};
pub use fake_host::{FakeAnswer, FakeAnswers};
#[cfg(target_os = "linux")]
pub use lifecycle::{
    ApplyOutcome, Attempt, AttemptError, AttemptLimits, CheckResult, CompositionConflict,
    ContentChange, GuestChange, InSyncReading, InterruptedOperation, LifecycleContext,
    LifecycleError, NodeFootprint, OperationReason, PriorState, RequiredChanges, ValidationCommand,
    Verification, milliseconds_left,
};
pub use limits::MAX_COMPONENT_BYTES;
pub use load::{LoadedComponent, ModuleFilter};
pub use pool::MAX_ATTEMPTS;
pub use provider::Provider;
#[cfg(target_os = "linux")]
pub use provider::{ProviderSetup, selected_provider};
pub use resource_type::{Module, TypeSession};
pub use start::{Engine, EngineOptions, SharedEngine};
pub use watch::{MemoryWatch, watch_memories};
