//! Matches the interfaces of a component with those of this program, by their major version.

use host_access::text::escape;
use host_functions::contract::CONTRACT_VERSION;
use runtime_model::digest::ComponentDigest;
use wasmtime::component::Component;

use super::error::EngineError;

/// Maximum number of missing functions that an error names.
#[cfg(target_os = "linux")]
const MAX_NAMED_FUNCTIONS: usize = 8;

/// Returns the name of an interface without its version: `runtime:host/log`.
pub(super) fn unversioned(interface: &str) -> &str {
    interface.split_once('@').map_or(interface, |(name, _)| name)
}

/// Returns true if `component` exports this interface, in any version.
pub(super) fn has_export(component: &Component, interface: &str) -> bool {
    let ty = component.component_type();
    ty.exports(component.engine()).any(|(name, _)| unversioned(name) == interface)
}

/// Returns the major and minor version of an interface of the contract.
fn contract_version(interface: &str) -> Option<(u32, u32)> {
    let name = ["runtime:host/", "runtime:module/"]
        .iter()
        .find_map(|prefix| interface.strip_prefix(prefix))?;
    let mut numbers = name.split_once('@')?.1.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// Fails if `component` was built for another major version of the contract, or imports functions
/// of a later minor version.
pub(super) fn check(component: &Component, digest: ComponentDigest) -> Result<(), EngineError> {
    let ty = component.component_type();
    let engine = component.engine();
    let names = ty.imports(engine).chain(ty.exports(engine)).map(|(name, _)| name);
    let versions: Vec<(u32, u32)> = names.filter_map(contract_version).collect();
    if let Some(&(major, minor)) = versions.iter().find(|(major, _)| *major != CONTRACT_VERSION.0) {
        return Err(EngineError::OtherContract { digest, major, minor });
    }
    let Some((major, minor)) =
        versions.into_iter().max().filter(|version| *version > CONTRACT_VERSION)
    else {
        return Ok(());
    };
    let missing = missing_functions(component).map_err(EngineError::Start)?;
    if missing.is_empty() {
        return Ok(());
    }
    let functions = escape(&missing.join("`, `"));
    Err(EngineError::LaterContract { digest, functions, major, minor })
}

/// Returns the imports of the contract that this program lacks, such as `http.read`.
#[cfg(target_os = "linux")]
fn missing_functions(component: &Component) -> wasmtime::Result<Vec<String>> {
    use wasmtime::component::Linker;
    use wasmtime::component::types::ComponentItem;

    let engine = component.engine();
    let mut of_node = Linker::<super::store::LifecycleState>::new(engine);
    host_functions::add_to_linker(&mut of_node)?;
    let mut of_definition = super::component::definition_linker(engine)?;
    let ty = component.component_type();
    let (major, minor) = CONTRACT_VERSION;
    let mut missing = Vec::new();
    for (name, import) in ty.imports(engine).filter(|(name, _)| contract_version(name).is_some()) {
        let ComponentItem::ComponentInstance(instance) = import.ty else { continue };
        let own_name = format!("{}@{major}.{minor}.0", unversioned(name));
        let interface = unversioned(name).rsplit('/').next().unwrap_or_default();
        for (function, export) in instance.exports(engine) {
            // A linker has no lookup, but it refuses to define a name twice.
            let is_missing = matches!(export.ty, ComponentItem::ComponentFunc(_))
                && of_node.instance(&own_name)?.func_new(function, |_, _, _, _| Ok(())).is_ok()
                && of_definition
                    .instance(&own_name)?
                    .func_new(function, |_, _, _, _| Ok(()))
                    .is_ok();
            if is_missing && missing.len() < MAX_NAMED_FUNCTIONS {
                missing.push(host_access::text::truncate(format!("{interface}.{function}"), 80));
            }
        }
    }
    Ok(missing)
}

/// A controller on another system has no host functions to compare with. The node checks them.
#[cfg(not(target_os = "linux"))]
fn missing_functions(_: &Component) -> wasmtime::Result<Vec<String>> {
    Ok(Vec::new())
}
