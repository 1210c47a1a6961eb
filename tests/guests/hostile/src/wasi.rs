//! Imports that a definition must not have. They are declared here because no toolchain adds them
//! for this target.

#[allow(
    clippy::all,
    clippy::allow_attributes_without_reason,
    unused_qualifications,
    reason = "generated, and not ours to shape"
)]
mod bindings {
    wit_bindgen::generate!({
        inline: r#"
            package hostile:outside;

            world reads-what-is-outside {
                import wasi:clocks/monotonic-clock@0.2.6;
                import wasi:random/random@0.2.6;
                import wasi:cli/environment@0.2.6;
            }

            package wasi:clocks@0.2.6 {
                interface monotonic-clock {
                    use wasi:io/poll@0.2.6.{pollable};

                    type instant = u64;

                    now: func() -> instant;
                    subscribe-duration: func(nanoseconds: u64) -> pollable;
                }
            }

            package wasi:io@0.2.6 {
                interface poll {
                    resource pollable {
                        block: func();
                    }
                }
            }

            package wasi:random@0.2.6 {
                interface random {
                    get-random-u64: func() -> u64;
                }
            }

            package wasi:cli@0.2.6 {
                interface environment {
                    get-environment: func() -> list<tuple<string, string>>;
                }
            }
        "#,
        world: "reads-what-is-outside",
        generate_all,
    });
}

/// Returns nanoseconds since an unspecified time.
pub fn now() -> u64 {
    bindings::wasi::clocks::monotonic_clock::now()
}

/// Waits for ten minutes, in which no code of the guest runs.
pub fn sleep() {
    bindings::wasi::clocks::monotonic_clock::subscribe_duration(600_000_000_000).block();
}

pub fn random() -> u64 {
    bindings::wasi::random::random::get_random_u64()
}

/// Returns the environment variables.
pub fn environment() -> Vec<(String, String)> {
    bindings::wasi::cli::environment::get_environment()
}
