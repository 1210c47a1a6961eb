//! Selects features of dependencies, and has no code. `Cargo.toml` says why.
