//! Loads components from bytes.

use std::sync::Arc;

use host_access::text::escape;
use runtime_language::declared_type::DeclaredType;
use runtime_model::description::declared_text;
use runtime_model::digest::ComponentDigest;
use runtime_signing::{ModuleMetadata, request_lines};
use wasmtime::component::Component;

#[cfg(target_os = "linux")]
use super::attached_code;
use super::definition::on_large_stack;
use super::error::EngineError;
use super::provider::Provider;
use super::resource_type::Module;
use super::start::Engine;
use super::version;

/// Maximum size of a component, in bytes. Rust modules have 0.5 MiB, those of Python and
/// JavaScript up to 20 MiB.
pub const MAX_COMPONENT_BYTES: usize = 64 << 20;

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
        match self.load_any(bytes)? {
            LoadedComponent::Type(module) => Ok(module),
            LoadedComponent::Provider(provider) => Err(EngineError::IsProvider {
                digest: provider.digest(),
                provider: provider.name().clone(),
                type_name: provider.type_name().clone(),
            }),
        }
    }

    /// Loads a component of either kind, or the text of a declared type.
    pub fn load_any(&self, bytes: &[u8]) -> Result<LoadedComponent, EngineError> {
        let digest = ComponentDigest::of(bytes);
        let metadata = ModuleMetadata::verified(bytes)
            .map_err(|source| EngineError::Signature { digest, source })?;
        let loaded = self.load_unchecked(digest, bytes)?;
        metadata.map_or(Ok(()), |metadata| loaded.check(&metadata))?;
        Ok(loaded)
    }

    fn load_unchecked(
        &self,
        digest: ComponentDigest,
        bytes: &[u8],
    ) -> Result<LoadedComponent, EngineError> {
        if let Some(text) = declared_text(bytes) {
            return self.load_declared(digest, text).map(LoadedComponent::Type);
        }
        let component = self.compile(digest, bytes)?;
        check_imports(&component, digest)?;
        version::check(&component, digest)?;
        let (deadline, is_builtin) = (self.definition_deadline, self.is_builtin(digest));
        Ok(if version::has_export(&component, PROVIDER_EXPORT) {
            LoadedComponent::Provider(Provider::load(
                digest, &component, deadline, is_builtin, None,
            )?)
        } else {
            LoadedComponent::Type(Module::load(digest, &component, deadline, is_builtin, None)?)
        })
    }

    fn load_declared(&self, digest: ComponentDigest, text: &str) -> Result<Module, EngineError> {
        let declared = on_large_stack(|| DeclaredType::parse("the type", text));
        let declared =
            Arc::new(declared.map_err(|errors| EngineError::Declared(errors.to_string()))?);
        let missing = || EngineError::Declared("this program has no interpreter".to_owned());
        let interpreter = self.builtins().interpreter().ok_or_else(missing)?;
        let code = self.compile(interpreter.digest, interpreter.bytes())?;
        Module::load(digest, &code, self.definition_deadline, false, Some(&declared))
    }

    fn is_builtin(&self, digest: ComponentDigest) -> bool {
        self.builtins().with_digest(&digest).is_some()
    }

    fn compile(&self, digest: ComponentDigest, bytes: &[u8]) -> Result<Component, EngineError> {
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
        #[cfg(target_os = "linux")]
        if let Some(component) = attached_code::load(&self.wasmtime, self.builtins(), digest) {
            return Ok(component);
        }
        if let Some(component) =
            self.cache.as_ref().and_then(|cache| cache.get(&self.wasmtime, digest))
        {
            return Ok(component);
        }
        let component =
            self.compiler.compile(&self.wasmtime, digest, bytes, self.is_builtin(digest))?;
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
