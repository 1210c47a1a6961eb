//! Loads components from bytes, each of them once.

use std::sync::{Arc, PoisonError};

use runtime_model::builtins::Builtin;
use runtime_model::description::declared_text;
use runtime_model::digest::ComponentDigest;
use runtime_signing::{ModuleMetadata, request_lines};
use wasmtime::component::Component;

#[cfg(target_os = "linux")]
use super::attached_code;
use super::builtin_code::BuiltinCode;
use super::cache::{self, CodeOrigin};
use super::error::EngineError;
use super::instance::Code;
use super::limits::MAX_COMPONENT_BYTES;
use super::provider::Provider;
use super::resource_type::Module;
use super::start::Engine;
use super::worker::ForeignCode;
use super::worker::protocol::WorkerProgram;

/// Interfaces of `runtime:unstable` that no foreign module may import.
const BUILTIN_INTERFACES: [&str; 3] = ["archives", "containers", "user-units"];

/// Decides about a foreign module before it is loaded. It gets the name and the bytes, and returns the reason for a refusal.
pub type ModuleFilter = Arc<dyn Fn(&str, &[u8]) -> Result<(), String> + Send + Sync>;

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
        let interfaces = match self {
            Self::Type(module) => module.interfaces(),
            Self::Provider(provider) => provider.interfaces(),
        };
        match interfaces.unstable_imports().find(|name| BUILTIN_INTERFACES.contains(name)) {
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
        self.load_once(builtin.digest, || {
            let code =
                BuiltinCode::link(&self.linkers, builtin.digest, &self.builtin_code(builtin)?)?;
            self.describe(builtin.digest, Code::Builtin(Arc::new(code)), false)
        })
    }

    /// Drops the foreign modules, so that a process with a long life does not collect each version.
    pub fn forget_foreign_modules(&self) {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        loaded.retain(|digest, _| self.is_builtin(*digest));
    }

    /// Begins the next run: each foreign module gets its whole budget of time and answers again.
    pub fn renew_budgets(&self) {
        let loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        for component in loaded.values() {
            let code = match component {
                LoadedComponent::Type(module) => module.code(),
                LoadedComponent::Provider(provider) => provider.code(),
            };
            if let Code::Foreign(code) = code {
                code.renew_budget();
            }
        }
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
        let declared = declared_text(bytes);
        if declared.is_none() {
            // These checks come first, so that no cache can bypass them.
            check_size_and_kind(digest, bytes)?;
        }

        let code = ForeignCode::load(self, digest, || {
            let code = match declared {
                Some(_) => self.shared_code(self.builtins().interpreter())?,
                None => self.foreign_code(digest, bytes)?,
            };
            Ok(WorkerProgram { code, declared: declared.map(str::to_owned), adapter: None })
        })?;

        let loaded = self.describe(digest, Code::Foreign(Arc::new(code)), declared.is_some())?;
        metadata.map_or(Ok(()), |metadata| loaded.check(&metadata))?;
        Ok(loaded)
    }

    fn describe(
        &self,
        digest: ComponentDigest,
        code: Code,
        is_declared: bool,
    ) -> Result<LoadedComponent, EngineError> {
        Ok(if code.interfaces().is_provider() && !is_declared {
            LoadedComponent::Provider(Provider::load(self, digest, code, false)?)
        } else {
            LoadedComponent::Type(Module::load(self, digest, code, is_declared)?)
        })
    }

    pub(super) fn is_builtin(&self, digest: ComponentDigest) -> bool {
        self.builtins().with_digest(&digest).is_some()
    }

    /// Returns the code of a component that serves many modules. It never comes from a worker.
    pub(super) fn shared_code(&self, builtin: Option<&Builtin>) -> Result<Vec<u8>, EngineError> {
        let missing = || EngineError::Declared("this program has no interpreter".to_owned());
        self.builtin_code(builtin.ok_or_else(missing)?)?.serialize().map_err(EngineError::Start)
    }

    /// Returns the code from this program's file or from the cache, or else compiles it.
    fn builtin_code(&self, builtin: &Builtin) -> Result<Component, EngineError> {
        let digest = builtin.digest;
        if builtin.is_left_out() {
            return Err(EngineError::LeftOut { name: builtin.name });
        }
        #[cfg(target_os = "linux")]
        if let Some(code) = attached_code::load(&self.wasmtime, self.builtins(), digest) {
            return Ok(code);
        }

        let cached =
            self.cache.as_ref().and_then(|cache| cache.get(digest, CodeOrigin::MainProcess));
        match cached.map(|code| cache::deserialize(&self.wasmtime, &code)) {
            Some(Ok(component)) => return Ok(component),
            Some(Err(error)) => {
                tracing::warn!(%digest, %error, "ignored an invalid file in the code cache");
            }
            None => {}
        }

        let component = Component::from_binary(&self.wasmtime, builtin.bytes())
            .map_err(|source| EngineError::invalid(digest, source))?;
        if let Some(cache) = &self.cache {
            let code = component.serialize().map_err(EngineError::Start)?;
            cache.put(digest, CodeOrigin::MainProcess, &code);
        }
        Ok(component)
    }

    /// Returns the code from the cache, or else has a worker compile it.
    fn foreign_code(&self, digest: ComponentDigest, bytes: &[u8]) -> Result<Vec<u8>, EngineError> {
        let cache = self.cache.as_ref();
        if let Some(code) = cache.and_then(|cache| cache.get(digest, CodeOrigin::Worker)) {
            return Ok(code);
        }

        let code = self.compiler.compile(digest, bytes)?;
        if let Some(cache) = cache {
            cache.put(digest, CodeOrigin::Worker, &code);
        }
        Ok(code)
    }
}

fn check_size_and_kind(digest: ComponentDigest, bytes: &[u8]) -> Result<(), EngineError> {
    if bytes.len() > MAX_COMPONENT_BYTES {
        return Err(EngineError::TooLarge { digest, size: bytes.len(), cap: MAX_COMPONENT_BYTES });
    }
    // wasmtime's own test would parse the file.
    if bytes.starts_with(b"\x7fELF") {
        return Err(EngineError::Precompiled { digest });
    }
    Ok(())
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
