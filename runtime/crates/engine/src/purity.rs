//! Makes imports that are not linked trap, with an error that names them (I4).

use std::collections::BTreeSet;

use host_functions::log::Panic;
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, Linker, ResourceType, Val};

use super::definition::{CatalogViewHandle, ParametersHandle};
use super::error::Fault;

/// Function that reports a panic. It is the only import that definitions may call besides those
/// that are linked.
const PANIC_IMPORT: (&str, &str) = ("runtime:host/log@0.1.0", "panic");

/// Placeholder for resources of interfaces that are not linked.
struct UnlinkedResource;

/// Makes every import of `component` trap with an error that names it, except for the interfaces
/// in `linked` (names with their version).
///
/// # Errors
/// If the linker already has such a name.
pub(super) fn trap_other_imports<T: 'static>(
    linker: &mut Linker<T>,
    component: &Component,
    linked: &BTreeSet<&str>,
) -> wasmtime::Result<()> {
    let engine = component.engine().clone();
    for (name, import) in component.component_type().imports(&engine) {
        if linked.contains(name) {
            continue;
        }
        match import.ty {
            ComponentItem::ComponentInstance(instance) => {
                let mut interface = linker.instance(name)?;
                for (item, export) in instance.exports(&engine) {
                    match export.ty {
                        ComponentItem::ComponentFunc(_) if (name, item) == PANIC_IMPORT => {
                            interface.func_new(item, |_, _, arguments, _| match arguments {
                                [Val::String(message)] => Err(Panic(message.clone()).into()),
                                _ => Err(wasmtime::Error::msg("a panic without a message")),
                            })?;
                        }
                        ComponentItem::ComponentFunc(_) => {
                            let fault = Fault::Impure { import: format!("{name}#{item}") };
                            interface.func_new(item, move |_, _, _, _| {
                                Err(wasmtime::Error::new(fault.clone()))
                            })?;
                        }
                        ComponentItem::Resource(_) => {
                            interface.resource(item, resource_type(name, item), |_, _| Ok(()))?;
                        }
                        _ => {}
                    }
                }
            }
            ComponentItem::ComponentFunc(_) => {
                let fault = Fault::Impure { import: name.to_owned() };
                linker
                    .root()
                    .func_new(name, move |_, _, _, _| Err(wasmtime::Error::new(fault.clone())))?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the host's type of a resource. wasmtime checks it for every export that takes one, even
/// if the export is never called.
fn resource_type(interface: &str, item: &str) -> ResourceType {
    match (interface.split('@').next(), item) {
        (Some("runtime:module/parameters"), "parameters") => {
            ResourceType::host::<ParametersHandle>()
        }
        (Some("runtime:module/catalog-view"), "catalog-view") => {
            ResourceType::host::<CatalogViewHandle>()
        }
        _ => ResourceType::host::<UnlinkedResource>(),
    }
}
