//! Converts core WebAssembly modules to components.

use std::error::Error;

use wit_component::{ComponentEncoder, DecodedWasm};
use wit_parser::{Resolve, WorldItem, WorldKey};

/// First four bytes of every WebAssembly file.
const WASM_MAGIC: &[u8; 4] = b"\0asm";

/// Next four bytes of a core module: version 1.
const CORE_MODULE_VERSION: &[u8; 4] = &[1, 0, 0, 0];

/// Next four bytes of a component: version 13, layer 1.
const COMPONENT_VERSION: &[u8; 4] = &[0x0d, 0, 1, 0];

/// Interface that modules of older WASI toolchains import.
const WASI_PREVIEW_1: &[u8] = b"wasi_snapshot_preview1";

/// Error of converting bytes to a component, or of reading a component.
#[derive(Debug, thiserror::Error)]
pub enum EncodeError {
    /// The bytes are not WebAssembly.
    #[error("the file is not WebAssembly")]
    NotWasm,
    /// The module calls WASI preview 1, which components do not support.
    #[error("the module imports `wasi_snapshot_preview1`, which components do not support")]
    WasiPreview1,
    /// The module contains no description of its interface, or does not match it.
    #[error("cannot convert the module to a component")]
    Invalid(#[source] Box<dyn Error + Send + Sync>),
    /// The component is not valid.
    #[error("cannot read the component")]
    Unreadable(#[source] Box<dyn Error + Send + Sync>),
}

impl EncodeError {
    /// Returns a suggestion for fixing the error, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::WasiPreview1 => Some("build for `wasm32-unknown-unknown`, or for `wasm32-wasip2`".to_owned()),
            Self::Invalid(_) => Some(
                "the crate must call `runtime_sdk::export_resource_type!`, or `generate!` and `export!` of `wit-bindgen`"
                    .to_owned(),
            ),
            Self::NotWasm | Self::Unreadable(_) => None,
        }
    }
}

/// Interfaces of a component, by full name (`runtime:module/definition@1.1.0`), sorted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interfaces {
    /// Imported interfaces and functions.
    pub imports: Vec<String>,
    /// Exported interfaces and functions.
    pub exports: Vec<String>,
}

/// Converts a core module to a component and validates it. Returns an existing component (the
/// output of `wasm32-wasip2`) unchanged.
///
/// # Errors
/// If the bytes are not WebAssembly, or the module does not match the interface that it describes.
pub fn to_component(bytes: &[u8]) -> Result<Vec<u8>, EncodeError> {
    match (bytes.get(..4), bytes.get(4..8)) {
        (Some(magic), Some(kind)) if magic == WASM_MAGIC && kind == COMPONENT_VERSION => {
            interfaces(bytes)?;
            Ok(bytes.to_vec())
        }
        (Some(magic), Some(kind)) if magic == WASM_MAGIC && kind == CORE_MODULE_VERSION => {
            encode(bytes)
        }
        _ => Err(EncodeError::NotWasm),
    }
}

fn encode(module: &[u8]) -> Result<Vec<u8>, EncodeError> {
    let mut encoder = ComponentEncoder::default();
    let encoded = encoder.validate(true).module(module).and_then(ComponentEncoder::encode);
    encoded.map_err(|source| {
        let old_wasi = module.windows(WASI_PREVIEW_1.len()).any(|window| window == WASI_PREVIEW_1);
        if old_wasi { EncodeError::WasiPreview1 } else { EncodeError::Invalid(source.into()) }
    })
}

/// Returns the imports and exports of a component.
pub fn interfaces(component: &[u8]) -> Result<Interfaces, EncodeError> {
    let decoded = wit_component::decode(component)
        .map_err(|source| EncodeError::Unreadable(source.into()))?;
    let DecodedWasm::Component(resolve, world) = decoded else {
        return Err(EncodeError::Unreadable("the file is a WIT package, not a component".into()));
    };
    let world = &resolve.worlds[world];
    Ok(Interfaces {
        imports: names(&resolve, &world.imports),
        exports: names(&resolve, &world.exports),
    })
}

fn names<'a>(
    resolve: &Resolve,
    items: impl IntoIterator<Item = (&'a WorldKey, &'a WorldItem)>,
) -> Vec<String> {
    let mut names: Vec<String> =
        items.into_iter().map(|(key, _)| resolve.name_world_key(key)).collect();
    names.sort();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn to_component_rejects_other_bytes() {
        for bytes in [&b""[..], b"\0as", b"\x7fELF\x02\x01\x01\0", b"\0asm\x02\0\0\0"] {
            assert!(matches!(to_component(bytes), Err(EncodeError::NotWasm)), "{bytes:?}");
        }
    }

    #[test]
    fn to_component_rejects_wasi_preview_1() {
        // (module (import "wasi_snapshot_preview1" "x" (func)))
        let mut module =
            b"\0asm\x01\0\0\0\x01\x04\x01\x60\0\0\x02\x1c\x01\x16wasi_snapshot_preview1\x01x\0\0"
                .to_vec();
        assert!(matches!(to_component(&module), Err(EncodeError::WasiPreview1)));
        module.truncate(module.len() - 1);
        assert!(to_component(&module).is_err(), "a module that is cut short");
    }

    #[test]
    fn to_component_rejects_truncated_component() {
        assert!(matches!(
            to_component(b"\0asm\x0d\0\x01\0\x07\xff"),
            Err(EncodeError::Unreadable(_))
        ));
    }
}
