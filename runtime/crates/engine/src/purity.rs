//! Makes imports that are not linked trap, with an error that names them (I4).

use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, Linker, ResourceType};

use super::error::Fault;
use super::interfaces::unversioned;

/// Placeholder for resources of interfaces that are not linked.
struct UnlinkedResource;

/// Makes every import of `component` trap with an error that names it, except for the interfaces
/// for which `is_linked` holds. It gets their names without the version.
///
/// # Errors
/// If the linker already has such a name.
pub(super) fn trap_other_imports<T: 'static>(
    linker: &mut Linker<T>,
    component: &Component,
    is_linked: impl Fn(&str) -> bool,
) -> wasmtime::Result<()> {
    let engine = component.engine().clone();
    for (name, import) in component.component_type().imports(&engine) {
        if is_linked(unversioned(name)) {
            continue;
        }
        match import.ty {
            ComponentItem::ComponentInstance(instance) => {
                let mut interface = linker.instance(name)?;
                for (item, export) in instance.exports(&engine) {
                    match export.ty {
                        ComponentItem::ComponentFunc(_) => {
                            let fault = Fault::Impure { import: format!("{name}#{item}") };
                            interface.func_new(item, move |_, _, _, _| {
                                Err(wasmtime::Error::new(fault.clone()))
                            })?;
                        }
                        ComponentItem::Resource(_) => {
                            interface.resource(
                                item,
                                ResourceType::host::<UnlinkedResource>(),
                                |_, _| Ok(()),
                            )?;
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
