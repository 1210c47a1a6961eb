//! Files of a new crate. Those of the contract and the SDK are the same that this program is built
//! from.

use include_dir::{Dir, include_dir};

/// Files with placeholders.
pub(super) const TEMPLATES: &[(&str, &str)] = &[
    ("Cargo.toml", include_str!("templates/Cargo.toml.in")),
    // Cargo keeps the versions that the SDK was tested with, and drops the other entries.
    ("Cargo.lock", include_str!("../../../../Cargo.lock")),
    ("README.md", include_str!("templates/README.md.in")),
    ("samples.hcl", include_str!("templates/samples.hcl.in")),
    ("try.hcl", include_str!("templates/try.hcl.in")),
    (".gitignore", include_str!("templates/gitignore.in")),
    ("src/lib.rs", include_str!("templates/lib.rs.in")),
    ("vendor/runtime-sdk/Cargo.toml", include_str!("templates/sdk.Cargo.toml.in")),
    ("vendor/runtime-sdk/derive/Cargo.toml", include_str!("templates/derive.Cargo.toml.in")),
];

/// The same for a type in Python.
pub(super) const PYTHON_TEMPLATES: &[(&str, &str)] = &[
    ("README.md", include_str!("python/README.md.in")),
    ("samples.hcl", include_str!("templates/samples.hcl.in")),
    ("try.hcl", include_str!("templates/try.hcl.in")),
    (".gitignore", "__pycache__/\n*.wasm\n/target\n"),
    ("main.py", include_str!("python/main.py.in")),
    ("test_main.py", include_str!("python/test_main.py.in")),
    ("runtime_sdk.py", include_str!("python/runtime_sdk.py")),
    (super::PYTHON_ENTRY, include_str!("python/runtime_component.py")),
    ("simple.wit", include_str!("../../../../wit/deps/simple/simple.wit")),
];

static SDK: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../modules/sdk/src");
static DERIVE: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../modules/sdk/derive/src");
static CONTRACT: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../wit");

/// Directories that are copied unchanged, with their path in the crate.
pub(super) const COPIED_DIRECTORIES: [(&str, &Dir<'_>); 3] = [
    ("vendor/runtime-sdk/src", &SDK),
    ("vendor/runtime-sdk/derive/src", &DERIVE),
    ("vendor/runtime-sdk/wit", &CONTRACT),
];
