//! The settings of wasmtime. The engine and the compiler must agree on them.

use super::limits::WASM_STACK_BYTES;

/// Stack size of a fiber, in bytes. The guest and the host functions that it calls share it.
const ASYNC_STACK_BYTES: usize = 2 << 20;

/// Returns the configuration for definition and lifecycle calls. With it, definitions return the
/// same bytes on every machine.
pub(super) fn configuration() -> wasmtime::Config {
    let mut config = wasmtime::Config::new();
    config
        .epoch_interruption(true)
        .concurrency_support(false)
        .cranelift_nan_canonicalization(true)
        .wasm_relaxed_simd(false)
        .wasm_memory64(false)
        .max_wasm_stack(WASM_STACK_BYTES)
        .async_stack_size(ASYNC_STACK_BYTES)
        // Only for backtraces and profilers. They would be a sixth of the compiled code.
        .generate_address_map(false)
        .debug_symbols(false)
        // Only for debuggers, but Windows requires it. In a static program, its registration takes
        // quadratic time.
        .native_unwind_info(cfg!(windows));
    // With an explicit target, wasmtime uses no feature that this processor has and others lack. So the attached code
    // runs everywhere, and a cache stays valid if its virtual machine moves.
    // wasmtime runs code only if the target is exactly that of this program.
    #[cfg(all(
        target_os = "linux",
        target_vendor = "unknown",
        any(target_arch = "x86_64", target_arch = "aarch64")
    ))]
    {
        let library = if cfg!(target_env = "musl") { "musl" } else { "gnu" };
        config
            .target(&format!("{}-unknown-linux-{library}", std::env::consts::ARCH))
            .expect("it is a valid target");
    }
    config
}
