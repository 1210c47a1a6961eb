//! Files that an attribute names by a path or a URL, such as the `source` of a file.

use crate::values::is_digest;
use crate::{AssetSource, Compiled, DefinitionResult, Diagnostic};

/// Prefix of a URL that can be downloaded.
const HTTPS_PREFIX: &str = "https://";

/// Returns the source of the file that `attribute` names: a path beneath the manifest's directory,
/// or a URL. Without a checksum, the host takes that of the lock file, for `https`.
///
/// # Errors
/// If the URL or the checksum is invalid.
pub fn source_file(
    attribute: &str,
    source: String,
    checksum: Option<&str>,
) -> Result<AssetSource, Diagnostic> {
    let is_sha512 = |checksum: &str| {
        let digits = checksum.strip_prefix("sha512:").unwrap_or_default();
        digits.len() == 128 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    };
    if checksum.is_some_and(|checksum| !is_digest(checksum) && !is_sha512(checksum)) {
        let hint = "write `sha256:` and 64 lower-case hex digits, or `sha512:` and 128";
        return Err(Diagnostic::at("checksum", "invalid checksum").hint(hint));
    }
    if !has_scheme(&source) {
        return Ok(AssetSource::Local(source));
    }
    if source.starts_with("s3://") && checksum.is_none() {
        return Err(Diagnostic::at(attribute, "a file from `s3://` needs a checksum")
            .hint("set `checksum` to `sha256:` and the 64 hex digits that `sha256sum` prints"));
    }
    let is_checked =
        ["http://", "s3://"].iter().any(|it| source.starts_with(it)) && checksum.is_some();
    if !source.starts_with(HTTPS_PREFIX) && !is_checked {
        return Err(Diagnostic::at(attribute, "the URL does not start with `https://`")
            .hint("use an `https` URL, an `http` URL with `checksum`, or a file beneath the manifest's directory"));
    }
    Ok(AssetSource::Url(source))
}

/// Returns true for a URL. Any text with a scheme counts as one, so a mistyped one is not taken for
/// a file.
fn has_scheme(source: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.');
    let is_scheme = |scheme: &str| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic()) && scheme.bytes().all(is_part)
    };
    source.split_once("://").is_some_and(|(scheme, _)| is_scheme(scheme))
}

impl<D> Compiled<D> {
    /// Requests the file that `attribute` names, in the asset slot of the same name.
    ///
    /// # Errors
    /// Same as [`source_file`].
    pub fn source_file(
        self,
        attribute: &str,
        source: String,
        checksum: Option<String>,
    ) -> DefinitionResult<Self> {
        let source = source_file(attribute, source, checksum.as_deref())?;
        let compiled = self.asset(attribute, source, attribute);
        Ok(match checksum {
            Some(_) => compiled
                .checksum(checksum)
                .checksum_error(&format!("checksum mismatch for `{attribute}`")),
            None => compiled,
        })
    }
}
