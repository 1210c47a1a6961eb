//! Loaded components. Those of resource types and those of providers are linked, described and
//! called in the same way.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use runtime_language::declared_type::DeclaredType;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use wasmtime::component::{Component as Code, HasSelf, Instance, InstancePre, Linker};
use wasmtime::{AsContextMut, Store};

use super::bindings::runtime::module::{catalog_view, parameters};
use super::declared::{self, SOURCE_IMPORT};
use super::definition::{DefinitionState, Session, on_large_stack};
use super::error::{EngineError, Fault, GuestCallError};
use super::purity;
use super::start::Engine;
#[cfg(target_os = "linux")]
use super::store::LifecycleState;

#[cfg(not(target_os = "linux"))]
type LifecycleState = ();

/// Imports that definition functions can call. All other imports trap.
const DEFINITION_IMPORTS: [&str; 2] = ["runtime:module/parameters", "runtime:module/catalog-view"];

/// Kind of component, defined by a world in `wit/`.
pub trait ComponentWorld: Sized + 'static {
    type Description: Send + Sync;
    /// Interface with the definition functions, which are pure.
    type Definition: ExportedInterface;
    /// Interface with the functions that run on the node.
    type Lifecycle: ExportedInterface;
    /// Interfaces that a component may leave out.
    type Optional: Send + Sync;

    /// Looks up the optional interfaces.
    fn find_optional<T>(instance: &InstancePre<T>) -> wasmtime::Result<Self::Optional>;

    /// Returns the resource type that the component implements or is a provider for.
    fn type_name(description: &Self::Description) -> &TypeName;

    /// Returns the name used in policy rules and messages.
    fn module_name(description: &Self::Description) -> TypeName;

    /// Asks a component to describe itself. The inner error says why the host cannot use the
    /// description.
    fn describe(
        session: &mut Session<Self>,
    ) -> Result<Result<Self::Description, String>, GuestCallError>;
}

/// An exported interface. Its functions are looked up once for all instances.
pub trait ExportedInterface: Send + Sync + Sized {
    /// Functions of one instance.
    type Guest;

    /// Looks up the functions.
    fn find<T>(instance: &InstancePre<T>) -> wasmtime::Result<Self>;

    /// Loads the functions of `instance`.
    fn load(&self, store: impl AsContextMut, instance: &Instance) -> wasmtime::Result<Self::Guest>;
}

/// Implements [`ExportedInterface`] for a module of generated bindings.
macro_rules! interface {
    ($interface:ident) => {
        impl $crate::component::ExportedInterface for $interface::GuestIndices {
            type Guest = $interface::Guest;

            fn find<T>(instance: &wasmtime::component::InstancePre<T>) -> wasmtime::Result<Self> {
                Self::new(instance)
            }

            fn load(
                &self,
                store: impl wasmtime::AsContextMut,
                instance: &wasmtime::component::Instance,
            ) -> wasmtime::Result<$interface::Guest> {
                Self::load(self, store, instance)
            }
        }
    };
}
pub(super) use interface;

/// A component that fits the contract and has described itself. Cheap to clone.
pub struct Component<K: ComponentWorld>(Arc<ComponentInner<K>>);

struct ComponentInner<K: ComponentWorld> {
    wasmtime: wasmtime::Engine,
    digest: ComponentDigest,
    definition_deadline: Duration,
    /// Set during loading, once the component has described itself.
    description: OnceLock<K::Description>,
    is_repeatable: bool,
    is_builtin: bool,
    is_declared: bool,
    unstable_imports: Vec<String>,
    definition: LinkedInterface<DefinitionState, K::Definition>,
    /// Set during loading. For a built-in component, set at its first attempt, since most runs need none.
    lifecycle: OnceLock<LinkedInterface<LifecycleState, K::Lifecycle>>,
    linkers: Arc<Linkers>,
    optional: K::Optional,
}

/// A component with all its imports, linked for one of its two interfaces.
struct LinkedInterface<State: 'static, I> {
    instance: InstancePre<State>,
    interface: I,
}

impl<State: 'static, I: ExportedInterface> LinkedInterface<State, I> {
    fn new(linker: &Linker<State>, code: &Code) -> wasmtime::Result<Self> {
        let instance = linker.instantiate_pre(code)?;
        Ok(Self { interface: I::find(&instance)?, instance })
    }
}

/// Linkers with the functions that all components of an engine share. Each is built at its first
/// use.
#[derive(Default)]
pub(super) struct Linkers {
    definition: OnceLock<Linker<DefinitionState>>,
    lifecycle: OnceLock<Linker<LifecycleState>>,
}

/// Stands in for `OnceLock::get_or_try_init`, which is not stable. Several threads may call `init`.
pub(super) fn get_or_try_init<T, E>(
    cell: &OnceLock<T>,
    init: impl FnOnce() -> Result<T, E>,
) -> Result<&T, E> {
    match cell.get() {
        Some(value) => Ok(value),
        None => init().map(|value| cell.get_or_init(|| value)),
    }
}

/// Returns a linker with the imports that definition functions can call.
pub(super) fn definition_linker(
    engine: &wasmtime::Engine,
) -> wasmtime::Result<Linker<DefinitionState>> {
    let mut linker = Linker::new(engine);
    parameters::add_to_linker::<_, HasSelf<_>>(&mut linker, |state: &mut DefinitionState| state)?;
    catalog_view::add_to_linker::<_, HasSelf<_>>(&mut linker, |state: &mut DefinitionState| state)?;
    Ok(linker)
}

fn link_definition<I: ExportedInterface>(
    linkers: &Linkers,
    code: &Code,
    declared: Option<&Arc<DeclaredType>>,
) -> wasmtime::Result<LinkedInterface<DefinitionState, I>> {
    let mut linker =
        get_or_try_init(&linkers.definition, || definition_linker(code.engine()))?.clone();
    declared::add_to_linker(&mut linker, declared)?;
    let is_linked = |name: &str| DEFINITION_IMPORTS.contains(&name) || name == SOURCE_IMPORT;
    purity::trap_other_imports(&mut linker, code, is_linked)?;
    LinkedInterface::new(&linker, code)
}

#[cfg(target_os = "linux")]
fn link_lifecycle<I: ExportedInterface>(
    linkers: &Linkers,
    code: &Code,
    declared: Option<&Arc<DeclaredType>>,
) -> wasmtime::Result<LinkedInterface<LifecycleState, I>> {
    let shared = get_or_try_init(&linkers.lifecycle, || {
        let mut linker = Linker::new(code.engine());
        host_functions::add_to_linker(&mut linker)?;
        wasmtime_wasi::p2::add_to_linker_async(&mut linker).map(|()| linker)
    });
    let mut linker = shared?.clone();
    declared::add_to_linker(&mut linker, declared)?;
    purity::trap_other_imports(&mut linker, code, |name| !DEFINITION_IMPORTS.contains(&name))?;
    LinkedInterface::new(&linker, code)
}

/// Only checks that the functions for the node exist. Controllers on other systems never call them.
#[cfg(not(target_os = "linux"))]
fn link_lifecycle<I: ExportedInterface>(
    _linkers: &Linkers,
    code: &Code,
    _declared: Option<&Arc<DeclaredType>>,
) -> wasmtime::Result<LinkedInterface<LifecycleState, I>> {
    let mut linker = Linker::new(code.engine());
    purity::trap_other_imports(&mut linker, code, |_| false)?;
    LinkedInterface::new(&linker, code)
}

impl<K: ComponentWorld> Component<K> {
    /// Links a compiled component and has it describe itself, without host functions. With
    /// `declared`, the code is the interpreter, and the digest that of the text.
    pub(super) fn load(
        engine: &Engine,
        digest: ComponentDigest,
        code: &Code,
        declared: Option<&Arc<DeclaredType>>,
    ) -> Result<Self, EngineError> {
        let world = |source| EngineError::IncompatibleWorld { digest, source };
        let linkers = Arc::clone(&engine.linkers);
        let is_builtin = engine.is_builtin(digest);
        let definition = link_definition(&linkers, code, declared).map_err(world)?;
        let loaded = Self(Arc::new(ComponentInner {
            wasmtime: code.engine().clone(),
            digest,
            definition_deadline: engine.definition_deadline,
            is_builtin,
            is_declared: declared.is_some(),
            unstable_imports: code
                .component_type()
                .imports(code.engine())
                .filter_map(|(name, _)| {
                    Some(name.strip_prefix("runtime:unstable/")?.split('@').next()?.to_owned())
                })
                .collect(),
            description: OnceLock::new(),
            is_repeatable: !code
                .component_type()
                .imports(code.engine())
                .any(|(name, _)| is_nondeterministic(name)),
            optional: K::find_optional(&definition.instance).map_err(world)?,
            definition,
            lifecycle: if is_builtin {
                OnceLock::new()
            } else {
                link_lifecycle(&linkers, code, declared).map_err(world)?.into()
            },
            linkers,
        }));
        let described = on_large_stack(|| loaded.session("describe")?.describe());
        let described = described.map_err(|source| EngineError::Describe { digest, source })?;
        let description =
            described.map_err(|reason| EngineError::Description { digest, reason })?;
        loaded.0.description.get_or_init(|| description);
        Ok(loaded)
    }

    pub fn is_builtin(&self) -> bool {
        self.0.is_builtin
    }

    /// Returns true for a type that is declared in HCL.
    pub fn is_declared(&self) -> bool {
        self.0.is_declared
    }

    /// Returns the interfaces of `runtime:unstable` through which an upgrade of the program can break the module.
    pub fn unstable_imports(&self) -> &[String] {
        if self.0.is_builtin || self.0.is_declared { &[] } else { &self.0.unstable_imports }
    }

    pub fn digest(&self) -> ComponentDigest {
        self.0.digest
    }

    /// Returns true if `other` is a clone of this component.
    pub(super) fn is_clone_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Returns the description, which every loaded component has.
    pub fn description(&self) -> &K::Description {
        self.0.description.get().expect("a loaded component has a description")
    }

    /// Returns the resource type that the component implements or is a provider for.
    pub fn type_name(&self) -> &TypeName {
        K::type_name(self.description())
    }

    /// Returns the name used in policy rules and messages. It is `undescribed` until `describe` has
    /// returned.
    pub fn module_name(&self) -> TypeName {
        let undescribed = || "undescribed".parse().expect("a valid name");
        self.0.description.get().map_or_else(undescribed, K::module_name)
    }

    pub(super) fn call_error(&self, function: &'static str, fault: Fault) -> GuestCallError {
        GuestCallError { module: self.module_name().to_string(), function, fault }
    }

    /// Returns true if the component imports no clock and no random numbers.
    pub fn is_repeatable(&self) -> bool {
        self.0.is_repeatable
    }

    pub(super) fn optional_exports(&self) -> &K::Optional {
        &self.0.optional
    }

    pub(super) fn wasmtime(&self) -> &wasmtime::Engine {
        &self.0.wasmtime
    }

    pub(super) fn definition_deadline(&self) -> Duration {
        self.0.definition_deadline
    }

    /// Creates an instance for calls of definition functions.
    pub(super) fn instantiate_definition(
        &self,
        store: &mut Store<DefinitionState>,
    ) -> wasmtime::Result<(Instance, <K::Definition as ExportedInterface>::Guest)> {
        let instance = self.0.definition.instance.instantiate(&mut *store)?;
        Ok((instance, self.0.definition.interface.load(store, &instance)?))
    }

    /// Creates an instance that runs on the node.
    #[cfg(target_os = "linux")]
    pub(super) async fn instantiate(
        &self,
        store: &mut Store<LifecycleState>,
    ) -> wasmtime::Result<(Instance, <K::Lifecycle as ExportedInterface>::Guest)> {
        let code = self.0.definition.instance.component();
        let linked =
            get_or_try_init(&self.0.lifecycle, || link_lifecycle(&self.0.linkers, code, None))?;
        let instance = linked.instance.instantiate_async(&mut *store).await?;
        Ok((instance, linked.interface.load(store, &instance)?))
    }
}

/// Returns true if functions of this interface give another answer each time.
fn is_nondeterministic(interface: &str) -> bool {
    interface.starts_with("wasi:clocks/") || interface.starts_with("wasi:random/")
}

impl<K: ComponentWorld> Clone for Component<K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<K: ComponentWorld> fmt::Debug for Component<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Component({}, {})", self.module_name(), self.digest())
    }
}
