//! Loads components from bytes, each of them once.

use std::sync::{Arc, PoisonError};

use host_access::text::escape;
use runtime_language::declared_type::DeclaredType;
use runtime_model::builtins::Builtin;
use runtime_model::description::declared_text;
use runtime_model::digest::ComponentDigest;
use runtime_signing::{ModuleMetadata, request_lines};
use wasmtime::component::Component;

#[cfg(target_os = "linux")]
use super::attached_code;
use super::component::get_or_try_init;
use super::definition::on_large_stack;
use super::error::EngineError;
use super::limits::MAX_COMPONENT_BYTES;
use super::provider::Provider;
use super::resource_type::Module;
use super::start::Engine;
use super::version;

/// Namespaces from which a component may import. Toolchains add WASI imports even if a module does
/// not use them.
const KNOWN_NAMESPACES: [&str; 8] = [
    "runtime:module/",
    "runtime:host/",
    "runtime:unstable/",
    "wasi:cli/",
    "wasi:clocks/",
    "wasi:filesystem/",
    "wasi:io/",
    "wasi:random/",
];

/// Interfaces of `runtime:unstable` that no foreign module may import.
const BUILTIN_INTERFACES: [&str; 3] = ["archives", "containers", "user-units"];

/// Decides about a foreign module before it is loaded. It gets the name and the bytes, and returns the reason for a refusal.
pub type ModuleFilter = Arc<dyn Fn(&str, &[u8]) -> Result<(), String> + Send + Sync>;

/// Export that only providers have.
const PROVIDER_EXPORT: &str = "runtime:module/provider-lifecycle";

#[derive(Debug, Clone)]
pub enum LoadedComponent {
    /// Component of a resource type.
    Type(Module),
    /// Component of a provider.
    Provider(Provider),
}

impl LoadedComponent {
    /// Returns the resource type, or `TYPE_PROVIDER`.
    pub fn name(&self) -> runtime_model::ids::TypeName {
        match self {
            Self::Type(module) => module.type_name().clone(),
            Self::Provider(provider) => provider.module_name(),
        }
    }

    /// Returns the resource type. Fails for a provider.
    pub fn into_type(self) -> Result<Module, EngineError> {
        match self {
            Self::Type(module) => Ok(module),
            Self::Provider(provider) => Err(EngineError::IsProvider {
                digest: provider.digest(),
                provider: provider.name().clone(),
                type_name: provider.type_name().clone(),
            }),
        }
    }

    fn refuse_builtin_imports(&self) -> Result<(), EngineError> {
        let imports = match self {
            Self::Type(module) => module.unstable_imports(),
            Self::Provider(provider) => provider.unstable_imports(),
        };
        match BUILTIN_INTERFACES.into_iter().find(|name| imports.iter().any(|own| own == name)) {
            Some(interface) => Err(EngineError::BuiltinImport { name: self.name(), interface }),
            None => Ok(()),
        }
    }

    /// Fails unless the signed metadata agrees with the description.
    fn check(&self, metadata: &ModuleMetadata) -> Result<(), EngineError> {
        let requests = request_lines(match self {
            Self::Type(module) => &module.description().capabilities,
            Self::Provider(provider) => &provider.description().capabilities,
        });
        let difference = if self.name() != metadata.name {
            format!("it calls the module `{}`", metadata.name)
        } else if let Some(hidden) = requests.difference(&metadata.requests).next() {
            format!("it leaves out the request `{hidden}`")
        } else if requests != metadata.requests {
            "it has requests that the module does not make".to_owned()
        } else {
            return Ok(());
        };
        Err(EngineError::FalseMetadata { name: self.name(), difference })
    }
}

impl Engine {
    /// Loads the component of a resource type. Compiles it or reads it from the cache, checks it
    /// against the contract, and calls `describe`. No other function of the component runs.
    pub fn load(&self, bytes: &[u8]) -> Result<Module, EngineError> {
        self.load_any(bytes)?.into_type()
    }

    /// Loads a component of either kind, or the text of a declared type.
    pub fn load_any(&self, bytes: &[u8]) -> Result<LoadedComponent, EngineError> {
        let loaded = self.load_released(bytes)?;
        if self.builtins().with_digest(&ComponentDigest::of(bytes)).is_none() {
            loaded.refuse_builtin_imports()?;
        }
        Ok(loaded)
    }

    /// Loads a built-in module of any version of this program. Unlike a foreign module, it may import every interface.
    pub fn load_released(&self, bytes: &[u8]) -> Result<LoadedComponent, EngineError> {
        let digest = ComponentDigest::of(bytes);
        match self.builtins().with_digest(&digest) {
            Some(builtin) => self.load_builtin(builtin),
            None => self.load_once(digest, || self.load_foreign(digest, bytes)),
        }
    }

    /// Loads a built-in component. Reads its bytes only if it has to be compiled.
    pub fn load_builtin(&self, builtin: &Builtin) -> Result<LoadedComponent, EngineError> {
        self.load_once(builtin.digest, || self.link(builtin.digest, &self.builtin_code(builtin)?))
    }

    /// Drops the foreign modules, so that a process with a long life does not collect each version.
    pub fn forget_foreign_modules(&self) {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        loaded.retain(|digest, _| self.is_builtin(*digest));
    }

    fn load_once(
        &self,
        digest: ComponentDigest,
        load: impl FnOnce() -> Result<LoadedComponent, EngineError>,
    ) -> Result<LoadedComponent, EngineError> {
        // The lock is not held during a load, which can take minutes.
        let loaded = || self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(component) = loaded().get(&digest) {
            return Ok(component.clone());
        }
        let component = load()?;
        tracing::debug!(module = %component.name(), "loaded a module");
        Ok(loaded().entry(digest).or_insert(component).clone())
    }

    fn load_foreign(
        &self,
        digest: ComponentDigest,
        bytes: &[u8],
    ) -> Result<LoadedComponent, EngineError> {
        let metadata = ModuleMetadata::verified(bytes)
            .map_err(|source| EngineError::Signature { digest, source })?;
        let loaded = match declared_text(bytes) {
            Some(text) => LoadedComponent::Type(self.load_declared(digest, text)?),
            None => self.link(digest, &self.foreign_code(digest, bytes)?)?,
        };
        metadata.map_or(Ok(()), |metadata| loaded.check(&metadata))?;
        Ok(loaded)
    }

    fn link(
        &self,
        digest: ComponentDigest,
        code: &Component,
    ) -> Result<LoadedComponent, EngineError> {
        check_imports(code, digest)?;
        version::check(code, digest)?;
        Ok(if version::has_export(code, PROVIDER_EXPORT) {
            LoadedComponent::Provider(Provider::load(self, digest, code, None)?)
        } else {
            LoadedComponent::Type(Module::load(self, digest, code, None)?)
        })
    }

    fn load_declared(&self, digest: ComponentDigest, text: &str) -> Result<Module, EngineError> {
        let declared = on_large_stack(|| DeclaredType::parse("the type", text));
        let declared =
            Arc::new(declared.map_err(|errors| EngineError::Declared(errors.to_string()))?);
        let missing = || EngineError::Declared("this program has no interpreter".to_owned());
        let interpreter = self.builtins().interpreter().ok_or_else(missing)?;
        let code = get_or_try_init(&self.interpreter, || self.builtin_code(interpreter))?;
        Module::load(self, digest, code, Some(&declared))
    }

    pub(super) fn is_builtin(&self, digest: ComponentDigest) -> bool {
        self.builtins().with_digest(&digest).is_some()
    }

    fn builtin_code(&self, builtin: &Builtin) -> Result<Component, EngineError> {
        if builtin.is_left_out() {
            return Err(EngineError::LeftOut { name: builtin.name });
        }
        #[cfg(target_os = "linux")]
        if let Some(code) = attached_code::load(&self.wasmtime, self.builtins(), builtin.digest) {
            return Ok(code);
        }
        self.cached_code(builtin.digest, || builtin.bytes())
    }

    fn foreign_code(
        &self,
        digest: ComponentDigest,
        bytes: &[u8],
    ) -> Result<Component, EngineError> {
        if bytes.len() > MAX_COMPONENT_BYTES {
            return Err(EngineError::TooLarge {
                digest,
                size: bytes.len(),
                cap: MAX_COMPONENT_BYTES,
            });
        }
        if wasmtime::Engine::detect_precompiled(bytes).is_some() {
            return Err(EngineError::Precompiled { digest });
        }
        // The checks above come first, so that no cache can bypass them.
        self.cached_code(digest, || bytes)
    }

    /// Returns the code from the cache, or else compiles the component and stores its code.
    fn cached_code<'b>(
        &self,
        digest: ComponentDigest,
        read: impl FnOnce() -> &'b [u8],
    ) -> Result<Component, EngineError> {
        if let Some(component) =
            self.cache.as_ref().and_then(|cache| cache.get(&self.wasmtime, digest))
        {
            return Ok(component);
        }
        let component =
            self.compiler.compile(&self.wasmtime, digest, read(), self.is_builtin(digest))?;
        if let Some(cache) = &self.cache {
            cache.put(digest, &component);
        }
        Ok(component)
    }
}

/// Rejects imports from unknown namespaces, before the component is linked.
fn check_imports(component: &Component, digest: ComponentDigest) -> Result<(), EngineError> {
    let ty = component.component_type();
    let engine = component.engine();
    let unknown = ty
        .imports(engine)
        .find(|(name, _)| !KNOWN_NAMESPACES.iter().any(|known| name.starts_with(known)));
    match unknown {
        Some((name, _)) => Err(EngineError::UnknownImport { digest, import: escape(name) }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn left_out_module_names_command_that_builds_it() {
        let digest = ComponentDigest::of(b"user");
        let user = Builtin { name: "user", read: |_| b"user", digest, size: 4, samples: "" };
        let error = Engine::new(Default::default()).unwrap().load_builtin(&user).unwrap_err();
        assert!(error.to_string().contains("without the module `user`: `cargo build`"), "{error}");
    }
}
