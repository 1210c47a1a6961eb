//! Reports a panic of the component to the host, with its message, file and line.
//!
//! A component cannot print. Without this hook a panic is a trap without a reason.

/// Installs a panic hook that ends the call with the panic's message.
#[doc(hidden)]
pub extern "C" fn report_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let message = panic.payload_as_str().unwrap_or("no message");
        let location =
            panic.location().map(|location| format!(" at {location}")).unwrap_or_default();
        crate::bindings::runtime::host::log::panic(&format!("{message}{location}"));
    }));
}
