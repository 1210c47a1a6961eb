//! Links built-in components, which run in the main process.

use std::sync::{Arc, OnceLock};

use host_functions::bindings::runtime::host::log;
use runtime_model::digest::ComponentDigest;
use wasmtime::component::{Component, HasSelf, InstancePre, Linker};

use super::bindings::runtime::module::{catalog_view, parameters};
use super::definition::DefinitionState;
use super::error::EngineError;
use super::interfaces::{ComponentOutline, ExportIndices, Interfaces, is_for_definitions};
#[cfg(target_os = "linux")]
use super::lifecycle::LifecycleState;
use super::purity;

/// Linkers with the functions that all components of an engine share. Each is built at its first
/// use.
#[derive(Default)]
pub(crate) struct Linkers {
    definition: OnceLock<Linker<DefinitionState>>,
    #[cfg(target_os = "linux")]
    lifecycle: OnceLock<Linker<LifecycleState>>,
}

/// A built-in component with all its imports.
pub(crate) struct BuiltinCode {
    pub(crate) interfaces: Interfaces,
    pub(crate) exports: ExportIndices,
    pub(crate) definition: InstancePre<DefinitionState>,
    /// Set at the first attempt, since most runs need none.
    #[cfg(target_os = "linux")]
    lifecycle: OnceLock<InstancePre<LifecycleState>>,
    linkers: Arc<Linkers>,
}

impl BuiltinCode {
    pub(crate) fn link(
        linkers: &Arc<Linkers>,
        digest: ComponentDigest,
        code: &Component,
    ) -> Result<Self, EngineError> {
        let interfaces = ComponentOutline::of(code).check(digest, false)?;
        let incompatible = |source| EngineError::IncompatibleWorld { digest, source };
        let definition = link_definition(linkers, code).map_err(incompatible)?;
        Ok(Self {
            interfaces,
            exports: ExportIndices::find(&definition).map_err(incompatible)?,
            definition,
            #[cfg(target_os = "linux")]
            lifecycle: OnceLock::new(),
            linkers: Arc::clone(linkers),
        })
    }

    /// Returns the component with the host functions of the node.
    #[cfg(target_os = "linux")]
    pub(crate) fn lifecycle(&self) -> wasmtime::Result<&InstancePre<LifecycleState>> {
        get_or_try_init(&self.lifecycle, || {
            let code = self.definition.component();
            let shared = get_or_try_init(&self.linkers.lifecycle, || {
                let mut linker = Linker::new(code.engine());
                host_functions::add_to_linker(&mut linker).map(|()| linker)
            });

            let mut linker = shared?.clone();
            purity::trap_other_imports(&mut linker, code, super::interfaces::is_for_lifecycle)?;
            linker.instantiate_pre(code)
        })
    }
}

fn link_definition(
    linkers: &Linkers,
    code: &Component,
) -> wasmtime::Result<InstancePre<DefinitionState>> {
    let shared = get_or_try_init(&linkers.definition, || {
        let mut linker = Linker::new(code.engine());
        parameters::add_to_linker::<_, HasSelf<DefinitionState>>(&mut linker, |state| state)?;
        catalog_view::add_to_linker::<_, HasSelf<DefinitionState>>(&mut linker, |state| state)?;
        log::add_to_linker::<_, HasSelf<DefinitionState>>(&mut linker, |state| state)
            .map(|()| linker)
    });

    let mut linker = shared?.clone();
    purity::trap_other_imports(&mut linker, code, is_for_definitions)?;
    linker.instantiate_pre(code)
}

/// Stands in for `OnceLock::get_or_try_init`, which is not stable. Several threads may call `init`.
pub(crate) fn get_or_try_init<T, E>(
    cell: &OnceLock<T>,
    init: impl FnOnce() -> Result<T, E>,
) -> Result<&T, E> {
    match cell.get() {
        Some(value) => Ok(value),
        None => init().map(|value| cell.get_or_init(|| value)),
    }
}
