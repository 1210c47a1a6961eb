//! Machine code of the built-in components at the end of the program's own file.
//!
//! Compiling them takes seconds, which each new node would spend on its first run. `cargo xtask
//! package` therefore attaches the code to the program that people install. A program without it
//! compiles them, and keeps the result in the code cache.
//!
//! Most of each component is the same SDK. So the code of the first one is stored as it is, and
//! serves as the zstd dictionary of all others, which shrinks them to a seventh.
//!
//! The file ends with an index: an [`IndexEntry`] for each component, their number as 8 bytes, and
//! [`MAGIC`]. All numbers are little endian.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Mutex, OnceLock};

use runtime_model::builtins::{Builtin, Builtins};
use runtime_model::digest::ComponentDigest;
use wasmtime::Engine;
use wasmtime::component::Component;

use super::cache::{MAX_FILE_BYTES, deserialize};
use crate::configuration::configuration;

/// First argument that selects this role. The control character keeps it apart from all commands.
const ROLE_ARGUMENT: &str = "\u{1}attach-code";

/// Last bytes of a program with attached code.
const MAGIC: &[u8; 16] = b"runtime-code-002";

/// This program's file, also after an upgrade has replaced it.
const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// Level of zstd. Higher ones take much longer and gain little.
const COMPRESSION_LEVEL: i32 = 15;

/// Position of one component's code in the file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct IndexEntry {
    digest: ComponentDigest,
    offset: u64,
    length: u64,
}

/// Size of an [`IndexEntry`] in the file, in bytes.
const ENTRY_BYTES: usize = 48;

/// Writes a copy of this program with attached code and returns the exit code, if `arguments` are
/// `OWN_EXECUTABLE ROLE_ARGUMENT OUTPUT`.
pub fn attach_code(arguments: &[OsString], builtins: Builtins) -> Option<ExitCode> {
    let [_, role, output] = arguments else { return None };
    if role != ROLE_ARGUMENT {
        return None;
    }
    match attach(Path::new(output), builtins.0) {
        Ok(()) => Some(ExitCode::SUCCESS),
        Err(error) => {
            eprintln!("cannot attach the code of the built-in components: {error}");
            Some(ExitCode::FAILURE)
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "writes a program for the package, not on a node")]
fn attach(output: &Path, builtins: &[Builtin]) -> io::Result<()> {
    let mut file = File::create(output)?;
    let mut offset = io::copy(&mut File::open(OWN_EXECUTABLE)?, &mut file)?;
    let engine = Engine::new(&configuration()).map_err(io::Error::other)?;
    let mut index = Vec::new();
    let mut dictionary: Option<Vec<u8>> = None;
    for builtin in builtins {
        let code = engine.precompile_component(builtin.bytes()).map_err(io::Error::other)?;
        let stored = match &dictionary {
            Some(dictionary) => &compress(&code, dictionary)?,
            None => &*dictionary.insert(code),
        };
        file.write_all(stored)?;
        let length = stored.len() as u64;
        index.extend(
            [builtin.digest.bytes().as_slice(), &offset.to_le_bytes(), &length.to_le_bytes()]
                .concat(),
        );
        offset += length;
    }
    index.extend((builtins.len() as u64).to_le_bytes());
    index.extend(MAGIC);
    file.write_all(&index)
}

fn compress(code: &[u8], dictionary: &[u8]) -> io::Result<Vec<u8>> {
    let mut frame = Vec::with_capacity(zstd_safe::compress_bound(code.len()));
    zstd_safe::CCtx::create()
        .compress_using_dict(&mut frame, code, dictionary, COMPRESSION_LEVEL)
        .map_err(zstd_error)?;
    Ok(frame)
}

fn zstd_error(code: zstd_safe::ErrorCode) -> io::Error {
    io::Error::other(zstd_safe::get_error_name(code))
}

/// Returns the built-in component with this digest, if its code is attached and fits this
/// processor.
pub(super) fn load(
    engine: &Engine,
    builtins: Builtins,
    digest: ComponentDigest,
) -> Option<Component> {
    static ATTACHED: OnceLock<Option<Mutex<AttachedCode>>> = OnceLock::new();
    let open =
        || AttachedCode::open(Path::new(OWN_EXECUTABLE), builtins.0.len()).ok().map(Mutex::new);
    builtins.with_digest(&digest)?;
    let mut attached = ATTACHED.get_or_init(open).as_ref()?.lock().ok()?;
    let position = attached.index.iter().position(|entry| entry.digest == digest)?;
    match attached.code(position).map_err(Into::into).and_then(|code| deserialize(engine, code)) {
        Ok(component) => Some(component),
        Err(error) => {
            tracing::debug!(%digest, %error, "the attached code is not used");
            None
        }
    }
}

/// An open program file with attached code.
struct AttachedCode {
    program: File,
    index: Vec<IndexEntry>,
    /// The dictionary, then the code that was decompressed last. If the two are apart, zstd calls
    /// `memmove` for each match, which is slow in musl.
    buffer: Vec<u8>,
}

impl AttachedCode {
    /// Opens a program. Fails unless it has the code of `count` components.
    #[expect(clippy::disallowed_methods, reason = "the program reads its own file")]
    fn open(path: &Path, count: usize) -> io::Result<Self> {
        let program = File::open(path)?;
        let index = read_index(&program, program.metadata()?.len(), count)?;
        let dictionary = index.first().ok_or(io::ErrorKind::InvalidData)?;
        // With this capacity, the code of most components fits without a copy of the dictionary.
        let mut buffer = Vec::with_capacity(3 * dictionary.length as usize);
        read_entry(&program, dictionary, &mut buffer)?;
        Ok(Self { program, index, buffer })
    }

    /// Returns the code of the entry at this position of the index.
    fn code(&mut self, position: usize) -> io::Result<&[u8]> {
        let dictionary_size = self.index[0].length as usize;
        if position == 0 {
            return Ok(&self.buffer[..dictionary_size]);
        }
        let mut frame = Vec::new();
        read_entry(&self.program, &self.index[position], &mut frame)?;
        let size = zstd_safe::get_frame_content_size(&frame)
            .ok()
            .flatten()
            .filter(|&size| size <= MAX_FILE_BYTES);
        self.buffer.resize(dictionary_size + size.ok_or(io::ErrorKind::InvalidData)? as usize, 0);
        let (dictionary, code) = self.buffer.split_at_mut(dictionary_size);
        zstd_safe::DCtx::create()
            .decompress_using_dict(code, &frame, dictionary)
            .map_err(zstd_error)?;
        Ok(code)
    }
}

fn read_entry(program: &File, entry: &IndexEntry, bytes: &mut Vec<u8>) -> io::Result<()> {
    bytes.resize(entry.length as usize, 0);
    program.read_exact_at(bytes, entry.offset)
}

/// Reads the index of a program file of `size` bytes. Fails unless it has `count` entries.
fn read_index(program: &File, size: u64, count: usize) -> io::Result<Vec<IndexEntry>> {
    let invalid = || io::Error::from(io::ErrorKind::InvalidData);
    let mut end = [0; 8 + MAGIC.len()];
    let end_offset = size.checked_sub(end.len() as u64).ok_or_else(invalid)?;
    program.read_exact_at(&mut end, end_offset)?;
    if end != [&(count as u64).to_le_bytes()[..], MAGIC].concat()[..] {
        return Err(invalid());
    }
    let mut bytes = vec![0; count * ENTRY_BYTES];
    let offset = end_offset.checked_sub(bytes.len() as u64).ok_or_else(invalid)?;
    program.read_exact_at(&mut bytes, offset)?;
    let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("8 bytes"));
    let entries = bytes.as_chunks::<ENTRY_BYTES>().0.iter().map(|entry| IndexEntry {
        digest: ComponentDigest::from_bytes(entry[..32].try_into().expect("32 bytes")),
        offset: number(&entry[32..40]),
        length: number(&entry[40..]),
    });
    let entries: Vec<IndexEntry> = entries.collect();
    let is_inside = |entry: &IndexEntry| {
        entry.offset.checked_add(entry.length).is_some_and(|end| end <= offset)
    };
    if entries.iter().all(is_inside) { Ok(entries) } else { Err(invalid()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "tests create files")]
    fn attached_code_is_found_by_digest() {
        let directory = tempfile::tempdir().unwrap();
        let output = directory.path().join("program");
        // Empty components, of which the second has a custom section.
        let read = |name: &str| -> &'static [u8] {
            if name == "first" { b"\0asm\x0d\0\x01\0" } else { b"\0asm\x0d\0\x01\0\0\x02\x01a" }
        };
        let builtins = &["first", "second"].map(|name| Builtin {
            name,
            read,
            digest: ComponentDigest::of(read(name)),
            size: read(name).len(),
            samples: "",
        });
        attach(&output, builtins).unwrap();
        let mut attached = AttachedCode::open(&output, 2).unwrap();
        // An engine that uses all features of this processor accepts code without them.
        let engine = Engine::new(&configuration()).unwrap();
        for position in [1, 0, 1] {
            assert_eq!(attached.index[position].digest, builtins[position].digest);
            deserialize(&engine, attached.code(position).unwrap()).unwrap();
        }
        assert!(
            attached.index[1].length < attached.index[0].length / 4,
            "the dictionary is not used: {:?}",
            attached.index
        );
        let size = attached.program.metadata().unwrap().len();
        assert!(read_index(&attached.program, size - 1, 2).is_err(), "a truncated file");
        assert!(
            AttachedCode::open(Path::new(OWN_EXECUTABLE), 2).is_err(),
            "this test has no attached code"
        );
    }
}
