//! Loaded components. Those of resource types and those of providers are described and called in
//! the same way.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

use super::definition::{Session, on_large_stack};
use super::error::{EngineError, Fault, GuestCallError};
use super::instance::Code;
use super::interfaces::Interfaces;
use super::start::Engine;

/// Kind of component, defined by a world in `wit/`.
pub trait ComponentWorld: Sized + 'static {
    type Description: Send + Sync;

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

/// A component that fits the contract and has described itself. Cheap to clone.
pub struct Component<K: ComponentWorld>(Arc<ComponentInner<K>>);

struct ComponentInner<K: ComponentWorld> {
    digest: ComponentDigest,
    code: Code,
    is_declared: bool,
    definition_deadline: Duration,
    /// Set during loading, once the component has described itself.
    description: OnceLock<K::Description>,
}

impl<K: ComponentWorld> Component<K> {
    /// Has a component describe itself, without host functions. With `is_declared`, the code is the
    /// interpreter, and the digest that of the text.
    pub(super) fn load(
        engine: &Engine,
        digest: ComponentDigest,
        code: Code,
        is_declared: bool,
    ) -> Result<Self, EngineError> {
        let loaded = Self(Arc::new(ComponentInner {
            digest,
            code,
            is_declared,
            definition_deadline: engine.definition_deadline,
            description: OnceLock::new(),
        }));

        let described = on_large_stack(|| loaded.session("describe")?.describe());
        let described = described.map_err(|source| EngineError::Describe { digest, source })?;
        let description =
            described.map_err(|reason| EngineError::Description { digest, reason })?;
        loaded.0.description.get_or_init(|| description);
        Ok(loaded)
    }

    pub fn is_builtin(&self) -> bool {
        matches!(self.0.code, Code::Builtin(_))
    }

    /// Returns true for a type that is declared in HCL.
    pub fn is_declared(&self) -> bool {
        self.0.is_declared
    }

    /// Returns the interfaces of `runtime:unstable` through which an upgrade of the program can break the module.
    pub fn unstable_imports(&self) -> Vec<&'static str> {
        if self.is_builtin() || self.0.is_declared {
            return Vec::new();
        }
        self.interfaces().unstable_imports().collect()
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
        self.interfaces().is_repeatable
    }

    pub(super) fn code(&self) -> &Code {
        &self.0.code
    }

    pub(super) fn interfaces(&self) -> &Interfaces {
        self.0.code.interfaces()
    }

    pub(super) fn definition_deadline(&self) -> Duration {
        self.0.definition_deadline
    }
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
