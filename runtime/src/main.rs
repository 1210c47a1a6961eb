//! The program `runtime`: see [`runtime::cli`]. A hidden first argument makes it the helper that
//! runs one program of the node, that of a throwaway machine, the worker of a foreign module, the renderer of one template, or
//! the tool that attaches compiled components to the program.

use std::process::ExitCode;

/// The allocator of musl makes a run several times slower.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[expect(clippy::disallowed_methods, reason = "the arguments of the command line")]
fn main() -> ExitCode {
    #[cfg(target_env = "musl")]
    return_free_memory_early();
    let arguments: Vec<_> = std::env::args_os().collect();
    #[cfg(target_os = "linux")]
    if let Some(code) = host_base::native::helper(&arguments) {
        return code;
    }
    #[cfg(target_os = "linux")]
    if let Some(code) = runtime_machine::helper(&arguments) {
        return code;
    }
    if let Some(code) = runtime_engine::worker(&arguments) {
        return code;
    }
    if let Some(code) = runtime_controller::jinja::renderer(&arguments) {
        return code;
    }
    #[cfg(target_os = "linux")]
    if let Some(code) = runtime_engine::attach_code(&arguments, runtime::builtins::ALL) {
        return code;
    }
    runtime::cli::main(&arguments).into()
}

/// Makes the allocator return free memory after 200 ms instead of a second. A large run then needs a
/// fifth less, because each of its steps frees what the step before has built.
#[cfg(target_env = "musl")]
#[expect(unsafe_code, reason = "the allocator's crate does not export its options")]
fn return_free_memory_early() {
    use std::ffi::{c_int, c_long};
    /// `mi_option_purge_delay` of `mimalloc.h`.
    const PURGE_DELAY: c_int = 15;
    unsafe extern "C" {
        safe fn mi_option_set_default(option: c_int, value: c_long);
    }
    mi_option_set_default(PURGE_DELAY, 200);
}
