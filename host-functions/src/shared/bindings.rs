//! Rust types generated from the WIT of `runtime:host` and `runtime:unstable`. The other bindings of the program reuse
//! them through the `with` option of `bindgen!`.
#![allow(missing_docs, reason = "generated from the WIT, which has the documentation")]
#![allow(unused_qualifications, reason = "generated")]

macro_rules! bindings {
    ($($options:tt)*) => {
        wasmtime::component::bindgen!({
            inline: "
                package runtime:host-functions@1.0.0;

                world host {
                    import runtime:host/types@1.1.0;
                    import runtime:host/files@1.1.0;
                    import runtime:host/assets@1.1.0;
                    import runtime:host/accounts@1.1.0;
                    import runtime:host/processes@1.1.0;
                    import runtime:host/secrets@1.1.0;
                    import runtime:host/http@1.1.0;
                    import runtime:host/facts@1.1.0;
                    import runtime:host/systemd@1.1.0;
                    import runtime:host/packages@1.1.0;
                    import runtime:host/log@1.1.0;
                    import runtime:host/undo@1.1.0;
                    import runtime:host/providers@1.1.0;
                    include runtime:unstable/imports@0.1.0;
                }
            ",
            path: ["../wit/deps/host", "../wit/deps/unstable"],
            world: "runtime:host-functions/host",
            $($options)*
        });
    };
}

#[cfg(target_os = "linux")]
bindings! {
    // Host functions run on the attempt's thread and may block it. A refusal traps where the WIT
    // has no error type. Calls to a provider are async, because the provider is another guest.
    imports: { "runtime:host/providers": async | trappable, default: trappable },
    trappable_error_type: { "runtime:host/types.host-error" => host_base::error::HostCallError },
    with: {
        "runtime:host/files.object": host_base::files::object::FileHandle,
        "runtime:host/files.staged": crate::files::staged::Staged,
    },
}

// Controllers only need the types.
#[cfg(not(target_os = "linux"))]
bindings! { imports: { default: trappable } }
