//! The imports and exports of a component, and whether they fit the contract of this program.

use std::collections::BTreeSet;

use host_access::text::{escape, truncate};
use host_functions::contract::CONTRACT_VERSION;
use runtime_model::digest::ComponentDigest;
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{
    Component, ComponentExportIndex, ComponentNamedList, Instance, InstancePre, TypedFunc,
};
use wasmtime::error::Context as _;
use wasmtime::{AsContextMut, bail};

use super::error::EngineError;
use super::fault::guest_text;
use super::worker::protocol::{EXPORTS, Export, IMPORTS, Value, check_signature};
use super::worker::serve::SOURCE_IMPORT;

/// Namespaces from which a component may import. Toolchains add WASI imports even if a module does
/// not use them.
const KNOWN_NAMESPACES: [&str; 9] = [
    "runtime:module/",
    "runtime:host/",
    "runtime:unstable/",
    "wasi:cli/",
    "wasi:clocks/",
    "wasi:filesystem/",
    "wasi:io/",
    "wasi:random/",
    "wasi:sockets/",
];

/// Imports that only definition functions can call.
const DEFINITION_IMPORTS: [&str; 2] = ["runtime:module/parameters", "runtime:module/catalog-view"];

/// Exports that each resource type has.
const TYPE_EXPORTS: [&str; 2] = ["runtime:module/definition", "runtime:module/lifecycle"];

/// Exports that each provider has. Only a provider exports `provider-lifecycle`.
const PROVIDER_EXPORTS: [&str; 2] =
    ["runtime:module/options-definition", "runtime:module/provider-lifecycle"];

/// Maximum number of missing functions that an error names.
const MAX_NAMED_FUNCTIONS: usize = 8;

/// Returns the name of an interface without its version: `runtime:host/log`.
pub(crate) fn unversioned(interface: &str) -> &str {
    interface.split_once('@').map_or(interface, |(name, _)| name)
}

/// Returns true if definition functions can call this interface. All other imports trap.
pub(crate) fn is_for_definitions(interface: &str) -> bool {
    !is_for_lifecycle(interface) || unversioned(interface) == "runtime:host/log"
}

/// Returns true if the functions for the node can call this interface.
pub(crate) fn is_for_lifecycle(interface: &str) -> bool {
    !DEFINITION_IMPORTS.contains(&unversioned(interface))
}

/// The names in a component's type. Those of a foreign module come from its worker.
pub(crate) struct ComponentOutline {
    /// Each imported interface, with its functions.
    pub(crate) imports: Vec<(String, Vec<String>)>,
    pub(crate) exports: Vec<String>,
}

impl ComponentOutline {
    pub(crate) fn of(code: &Component) -> Self {
        let ty = code.component_type();
        let engine = code.engine();
        let functions = |import: ComponentItem| {
            let ComponentItem::ComponentInstance(instance) = import else { return Vec::new() };
            instance
                .exports(engine)
                .filter(|(_, export)| matches!(export.ty, ComponentItem::ComponentFunc(_)))
                .map(|(name, _)| name.to_owned())
                .collect()
        };

        // Toolchains leave imports behind that have only types. They give a module nothing.
        let is_leftover = |name: &str, import: &ComponentItem| {
            let ComponentItem::ComponentInstance(instance) = import else { return false };
            !name.starts_with("runtime:")
                && instance.exports(engine).all(|(_, it)| matches!(it.ty, ComponentItem::Type(_)))
        };

        let imports = ty.imports(engine).filter(|(name, import)| !is_leftover(name, &import.ty));
        let imports = imports.map(|(name, import)| (name.to_owned(), functions(import.ty)));
        let exports = ty.exports(engine).map(|(name, _)| name.to_owned());
        Self { imports: imports.collect(), exports: exports.collect() }
    }

    /// Returns the interfaces of the contract that the component has.
    ///
    /// # Errors
    /// If it imports from an unknown namespace, or needs another version of the contract.
    pub(crate) fn check(
        &self,
        digest: ComponentDigest,
        is_interpreter: bool,
    ) -> Result<Interfaces, EngineError> {
        let is_known = |name: &&str| {
            KNOWN_NAMESPACES.iter().any(|known| name.starts_with(known))
                || (is_interpreter && *name == SOURCE_IMPORT)
        };
        if let Some(name) = self.imported().find(|name| !is_known(name)) {
            return Err(EngineError::UnknownImport { digest, import: guest_text(name) });
        }
        self.check_version(digest)?;

        let is_nondeterministic =
            |name: &str| name.starts_with("wasi:clocks/") || name.starts_with("wasi:random/");
        Ok(Interfaces {
            imports: among(IMPORTS, self.imported()),
            exports: among(EXPORTS, self.exports.iter().map(String::as_str)),
            is_repeatable: !self.imported().any(is_nondeterministic),
        })
    }

    fn imported(&self) -> impl Iterator<Item = &str> {
        self.imports.iter().map(|(name, _)| name.as_str())
    }

    /// Fails if the component was built for another major version of the contract, or imports
    /// functions of a later minor version.
    fn check_version(&self, digest: ComponentDigest) -> Result<(), EngineError> {
        let names = self.imported().chain(self.exports.iter().map(String::as_str));
        let versions: Vec<(u32, u32)> = names.filter_map(contract_version).collect();
        if let Some(&(major, minor)) =
            versions.iter().find(|(major, _)| *major != CONTRACT_VERSION.0)
        {
            return Err(EngineError::OtherContract { digest, major, minor });
        }

        let newest = versions.into_iter().max().filter(|version| *version > CONTRACT_VERSION);
        let Some((major, minor)) = newest else { return Ok(()) };
        let missing: Vec<_> = self.missing_functions().take(MAX_NAMED_FUNCTIONS).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let functions = escape(&missing.join("`, `"));
        Err(EngineError::LaterContract { digest, functions, major, minor })
    }

    /// Returns the imports of the contract that this program lacks, such as `http.read`.
    fn missing_functions(&self) -> impl Iterator<Item = String> {
        let of_contract = self.imports.iter().filter(|(name, _)| contract_version(name).is_some());
        of_contract.flat_map(|(name, functions)| {
            let interface = unversioned(name);
            let is_missing = move |function: &&String| {
                !IMPORTS
                    .iter()
                    .any(|(own, known)| known == function && unversioned(own) == interface)
            };
            let short_name = truncate(interface.rsplit('/').next().unwrap_or_default(), 80);
            let shown = move |function| truncate(format!("{short_name}.{function}"), 80);
            functions.iter().filter(is_missing).map(shown)
        })
    }
}

/// Returns the interfaces of `table` that are among `names`, without their versions.
fn among<'n>(
    table: &[(&'static str, &str)],
    names: impl Iterator<Item = &'n str>,
) -> BTreeSet<&'static str> {
    let known: BTreeSet<_> = table.iter().map(|(interface, _)| unversioned(interface)).collect();
    names.filter_map(|name| known.get(unversioned(name)).copied()).collect()
}

/// Returns the major and minor version of an interface of the contract.
fn contract_version(interface: &str) -> Option<(u32, u32)> {
    let name = ["runtime:host/", "runtime:module/"]
        .iter()
        .find_map(|prefix| interface.strip_prefix(prefix))?;
    let mut numbers = name.split_once('@')?.1.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// The interfaces of the contract that a component has, without their versions.
pub(crate) struct Interfaces {
    imports: BTreeSet<&'static str>,
    exports: BTreeSet<&'static str>,
    /// True if the component imports no clock and no random numbers.
    pub(crate) is_repeatable: bool,
}

impl Interfaces {
    pub(crate) fn imports(&self, interface: &str) -> bool {
        self.imports.contains(unversioned(interface))
    }

    /// Returns the short names of the imports from `runtime:unstable`.
    pub(crate) fn unstable_imports(&self) -> impl Iterator<Item = &'static str> {
        self.imports.iter().filter_map(|name| name.strip_prefix("runtime:unstable/"))
    }

    /// Returns true if the component exports the interface that has this function.
    pub(crate) fn exports<P, R>(&self, function: Export<P, R>) -> bool {
        self.exports.contains(unversioned(EXPORTS[function.number].0))
    }

    pub(crate) fn is_provider(&self) -> bool {
        self.exports.contains(PROVIDER_EXPORTS[1])
    }
}

/// The exported functions of a component, by their number. They are looked up once for all instances.
pub(crate) struct ExportIndices(Vec<Option<ComponentExportIndex>>);

impl ExportIndices {
    /// Looks up the functions.
    ///
    /// # Errors
    /// If a required interface is missing, or an interface differs from the contract.
    pub(crate) fn find<T>(linked: &InstancePre<T>) -> wasmtime::Result<Self> {
        let code = linked.component();
        let ty = code.component_type();
        let exported = among(EXPORTS, ty.exports(code.engine()).map(|(name, _)| name));
        let is_provider = exported.contains(PROVIDER_EXPORTS[1]);
        let required = if is_provider { PROVIDER_EXPORTS } else { TYPE_EXPORTS };

        let mut indices = Vec::new();
        for (number, &(interface, name)) in EXPORTS.iter().enumerate() {
            let short_name = unversioned(interface);
            if !required.contains(&short_name) && !exported.contains(short_name) {
                indices.push(None);
                continue;
            }

            let Some(instance) = code.get_export_index(None, interface) else {
                bail!("no exported instance named `{interface}`");
            };
            let Some((ComponentItem::ComponentFunc(function), index)) =
                code.get_export(Some(&instance), name)
            else {
                bail!("instance export `{interface}` does not have export `{name}`");
            };
            check_signature(number, &function, linked)
                .with_context(|| format!("`{name}` of `{interface}` has another signature"))?;
            indices.push(Some(index));
        }
        Ok(Self(indices))
    }

    /// Returns the function `export` of an instance.
    pub(crate) fn function<P: Value + ComponentNamedList, R: Value>(
        &self,
        store: impl AsContextMut,
        instance: Option<Instance>,
        export: Export<P, R>,
    ) -> wasmtime::Result<TypedFunc<P, (R,)>> {
        match instance.zip(self.0[export.number]) {
            Some((instance, index)) => instance.get_typed_func(store, index),
            None => bail!("the instance has no function `{}`", EXPORTS[export.number].1),
        }
    }
}
