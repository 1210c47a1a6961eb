//! Embeds components in a program.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

use crate::encode::{EncodeError, to_component};
use crate::guests::Component;
use crate::names::Names;

/// Name of the generated file that lists the embedded components.
const GENERATED_FILE_NAME: &str = "components.rs";

/// Level of zstd. Higher ones slow down each build and gain little.
const COMPRESSION_LEVEL: i32 = 9;

/// Error of reading prebuilt components or embedding components.
#[derive(Debug, thiserror::Error)]
pub enum EmbedError {
    /// The directory with prebuilt components is relative. A build script runs in another directory
    /// than its caller, so the path must be absolute.
    #[error("`{}` is not an absolute path", directory.display())]
    Relative { directory: PathBuf },
    /// A prebuilt component cannot be read.
    #[error("cannot read the prebuilt component `{}`", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A prebuilt file is not a component.
    #[error("`{}` is not a component", path.display())]
    NotAComponent {
        path: PathBuf,
        #[source]
        source: EncodeError,
    },
    /// A generated file cannot be written.
    #[error("cannot write `{}`", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// Reads prebuilt components: `DIRECTORY/NAME.wasm` for each name.
///
/// # Errors
/// If the directory is relative, or a file is missing or is not a component.
pub fn read_prebuilt(directory: &Path, names: &Names) -> Result<Vec<Component>, EmbedError> {
    if directory.is_relative() {
        return Err(EmbedError::Relative { directory: directory.to_owned() });
    }
    let take = |name: &str| {
        let path = directory.join(format!("{name}.wasm"));
        let bytes = std::fs::read(&path)
            .map_err(|source| EmbedError::Read { path: path.clone(), source })?;
        let bytes = to_component(&bytes)
            .map_err(|source| EmbedError::NotAComponent { path: path.clone(), source })?;
        Ok(Component::new(name, bytes, vec![path]))
    };
    names.iter().map(take).collect()
}

/// Replaces the bytes of all components but the first with a zstd frame. Most of each is the same
/// SDK, so the first is their dictionary.
pub(crate) fn compress(components: &mut [Component]) {
    let Some((first, others)) = components.split_first_mut() else { return };
    let dictionary = zstd_safe::CDict::create(&first.bytes, COMPRESSION_LEVEL);
    let mut context = zstd_safe::CCtx::create();
    for component in others {
        let mut frame = Vec::with_capacity(zstd_safe::compress_bound(component.bytes.len()));
        context
            .compress_using_cdict(&mut frame, &component.bytes, &dictionary)
            .expect("the frame has room for any input");
        component.bytes = frame;
    }
}

/// Writes the components and `components.rs` into a build script's output directory.
/// `components.rs` contains an expression for `include!`. Its type is
/// `&[(&str, &[u8], [u8; 32], usize)]`: name, bytes, SHA-256 digest and size of each component.
pub fn embed(out_directory: &Path, components: &[Component]) -> Result<(), EmbedError> {
    let mut code = String::from("&[\n");
    for component in components {
        let extension = if component.bytes.starts_with(b"\0asm") { "wasm" } else { "wasm.zst" };
        let path = out_directory.join(format!("{}.{extension}", component.name));
        write_if_changed(&path, &component.bytes)?;
        let Component { name, digest, size, .. } = component;
        // Writing to a string cannot fail.
        let _ = writeln!(code, "    ({name:?}, include_bytes!({path:?}), {digest:?}, {size}),");
    }
    code.push_str("]\n");
    write_if_changed(&out_directory.join(GENERATED_FILE_NAME), code.as_bytes())
}

/// Keeps the modification time of an unchanged file, so that cargo does not recompile the code
/// that includes it.
fn write_if_changed(path: &Path, bytes: &[u8]) -> Result<(), EmbedError> {
    if std::fs::read(path).is_ok_and(|present| present == bytes) {
        return Ok(());
    }
    std::fs::write(path, bytes)
        .map_err(|source| EmbedError::Write { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prebuilt_files_must_be_components() {
        let directory = tempfile::tempdir().unwrap();
        let names = Names::parse("file").unwrap();
        assert!(matches!(
            read_prebuilt(Path::new("out"), &names),
            Err(EmbedError::Relative { .. })
        ));
        assert!(matches!(read_prebuilt(directory.path(), &names), Err(EmbedError::Read { .. })));
        std::fs::write(directory.path().join("file.wasm"), "text").unwrap();
        assert!(matches!(
            read_prebuilt(directory.path(), &names),
            Err(EmbedError::NotAComponent { .. })
        ));
        // The smallest component: only a header.
        std::fs::write(directory.path().join("file.wasm"), b"\0asm\x0d\0\x01\0").unwrap();
        assert_eq!(read_prebuilt(directory.path(), &names).unwrap()[0].bytes, b"\0asm\x0d\0\x01\0");
    }

    #[test]
    fn generated_code_lists_component_digests() {
        let directory = tempfile::tempdir().unwrap();
        let component = Component {
            name: "file".to_owned(),
            bytes: b"\0asm".to_vec(),
            digest: [7; 32],
            size: 4,
            compiled: true,
            sources: Vec::new(),
        };
        embed(directory.path(), &[component]).unwrap();
        let code = std::fs::read_to_string(directory.path().join("components.rs")).unwrap();
        let path = directory.path().join("file.wasm");
        assert_eq!(
            code,
            format!("&[\n    (\"file\", include_bytes!({path:?}), {:?}, 4),\n]\n", [7; 32])
        );
        assert_eq!(std::fs::read(path).unwrap(), b"\0asm");
    }
}
