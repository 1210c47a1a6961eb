//! Reads files of the running kernel, which are the same for every root.

use std::io::Read as _;

/// Reads at most `cap` bytes of a file under `/proc` or `/sys`, as text. Returns `None` if the
/// file cannot be read.
#[allow(clippy::disallowed_methods, reason = "reads public files of the kernel, with a size limit")]
pub fn read(path: &str, cap: u64) -> Option<String> {
    let mut content = Vec::new();
    std::fs::File::open(path).ok()?.take(cap).read_to_end(&mut content).ok()?;
    Some(String::from_utf8_lossy(&content).into_owned())
}
