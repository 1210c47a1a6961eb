//! Makes imports that are not linked trap, with an error that names them (I4).

use host_access::text::{escape, truncate};
use host_functions::log::{MAX_MESSAGE_BYTES, Panic};
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, Linker, ResourceType, Val};

use super::error::Fault;
use super::version::unversioned;

/// The only interface that definitions may call besides those that are linked.
const LOG: &str = "runtime:host/log";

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
                        ComponentItem::ComponentFunc(_)
                            if (unversioned(name), item) == (LOG, "write") =>
                        {
                            interface.func_new(item, |_, _, arguments, _| {
                                if let [_, Val::String(message)] = arguments {
                                    let text = || escape(&truncate(message, MAX_MESSAGE_BYTES));
                                    tracing::debug!(target: "guest", "{}", text());
                                }
                                Ok(())
                            })?;
                        }
                        ComponentItem::ComponentFunc(_)
                            if (unversioned(name), item) == (LOG, "panic") =>
                        {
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
