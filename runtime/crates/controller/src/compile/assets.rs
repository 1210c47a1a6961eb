//! Acquires the assets of a catalog, once the manifest has no other errors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use runtime_engine::declaration::compile::AssetNames;
use runtime_language::diagnostic::Diagnostic;
use runtime_model::asset::AssetRef;
use runtime_model::digest::{AssetDigest, Checksum};
use runtime_model::expression::SourceSpan;
use runtime_model::ids::ResourceId;
use runtime_model::ids::SecretSlot;

use super::Compiler;
use crate::sources::{AcquireError, AcquiredSource, StoredSource};

/// Content of an asset, with its properties.
#[derive(Debug, Clone)]
pub struct CompiledAsset {
    /// Size in bytes.
    pub size: u64,
    /// True if a resource that needs it is sensitive.
    pub sensitive: bool,
    pub content: AssetLocation,
}

/// Location of an asset's bytes.
#[derive(Debug, Clone)]
pub enum AssetLocation {
    /// In memory.
    Bytes(Arc<[u8]>),
    /// In a file.
    Stored(StoredSource),
}

/// Asset that a draft needs.
#[derive(Debug, Clone)]
pub(super) struct PendingAsset {
    /// Slot of the request. For a deferred resource, the attribute flagged `source`.
    pub(super) name: String,
    pub(super) origin: AssetOrigin,
    /// Expected digest.
    pub(super) checksum: Option<Checksum>,
    /// Error message of the module for a wrong checksum.
    pub(super) checksum_error: Option<String>,
    /// Position for error messages.
    pub(super) span: SourceSpan,
}

impl PendingAsset {
    /// Returns the reference to use until the asset is acquired. For text it is final.
    pub(super) fn placeholder(&self) -> AssetRef {
        match &self.origin {
            AssetOrigin::Secret(slot) => AssetRef::Secret(slot.clone()),
            AssetOrigin::Text(bytes) => AssetRef::Plain(AssetDigest::of(bytes)),
            AssetOrigin::Local(_) | AssetOrigin::Directory(_) | AssetOrigin::Url(_) => {
                AssetRef::placeholder(&self.name)
            }
        }
    }

    /// Returns true if the asset is read later, so that the draft has a placeholder for it.
    pub(super) fn needs_acquiring(&self) -> bool {
        matches!(
            self.origin,
            AssetOrigin::Local(_) | AssetOrigin::Directory(_) | AssetOrigin::Url(_)
        )
    }
}

/// Source of an asset's bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum AssetOrigin {
    /// Text in the manifest.
    Text(Arc<[u8]>),
    /// File, relative to the manifest's directory.
    Local(String),
    /// File or directory, relative to the manifest's directory. A directory becomes a tar archive.
    Directory(String),
    /// An `https` address.
    Url(String),
    /// Sensitive text, by its slot.
    Secret(SecretSlot),
}

/// Assets collected so far, without duplicates.
#[derive(Debug, Default)]
pub(super) struct CollectedAssets(Mutex<BTreeMap<AssetDigest, CompiledAsset>>);

impl CollectedAssets {
    /// Adds an asset. It is sensitive if any of its uses is.
    fn add(&self, digest: AssetDigest, asset: CompiledAsset) {
        let sensitive = asset.sensitive;
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(digest)
            .or_insert(asset)
            .sensitive |= sensitive;
    }

    pub(super) fn into_map(self) -> BTreeMap<AssetDigest, CompiledAsset> {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Compiler {
    /// Acquires all assets that a draft needs. Returns `None` if one fails. The error is reported.
    pub(super) fn acquire(
        &self,
        pending: &[PendingAsset],
        sensitive: bool,
        assets: &CollectedAssets,
    ) -> Option<AssetNames> {
        // Try all sources, so that all errors are reported at once.
        let acquired: Vec<Option<(String, AssetRef)>> = pending
            .iter()
            .map(|pending| {
                if let AssetOrigin::Secret(slot) = &pending.origin {
                    return Some((pending.name.clone(), AssetRef::Secret(slot.clone())));
                }
                let (digest, size, content) = self.acquire_one(pending)?;
                assets.add(digest, CompiledAsset { size, sensitive, content });
                Some((pending.name.clone(), AssetRef::Plain(digest)))
            })
            .collect();
        acquired.into_iter().collect()
    }

    fn acquire_one(&self, pending: &PendingAsset) -> Option<(AssetDigest, u64, AssetLocation)> {
        let stored = |source: AcquiredSource| {
            (source.digest, source.size, AssetLocation::Stored(source.stored))
        };
        let acquired = match (&pending.origin, self.checksum_of(pending)) {
            (AssetOrigin::Directory(path), _) => self.acquire.directory(path).map(stored),
            (AssetOrigin::Text(bytes), _) => Ok((
                AssetDigest::of(bytes),
                bytes.len() as u64,
                AssetLocation::Bytes(Arc::clone(bytes)),
            )),
            (AssetOrigin::Local(path), _) => self.acquire.local(path).map(stored),
            (AssetOrigin::Url(address), Some(checksum)) => {
                self.acquire.fetch(address, checksum).map(stored)
            }
            (AssetOrigin::Url(_), None) => {
                self.evaluation.add(missing_checksum_error(&pending.span));
                return None;
            }
            // Sensitive text is stored in the secrets layer instead.
            (AssetOrigin::Secret(_), _) => return None,
        };
        let acquired = acquired.and_then(|(found, size, content)| {
            if let Some(expected) = pending.checksum {
                let open = || match &content {
                    AssetLocation::Stored(stored) => (stored.open)(),
                    AssetLocation::Bytes(bytes) => {
                        Ok(Box::new(std::io::Cursor::new(Arc::clone(bytes))) as _)
                    }
                };
                let found = expected.of_asset(found, open).map_err(AcquireError::Unreadable)?;
                if found != expected {
                    return Err(AcquireError::Mismatch { found });
                }
            }
            Ok((found, size, content))
        });
        acquired.inspect_err(|error| self.evaluation.add(acquire_diagnostic(pending, error))).ok()
    }

    /// Returns the checksum from the manifest, or else from the lock file.
    fn checksum_of(&self, pending: &PendingAsset) -> Option<Checksum> {
        pending.checksum.or_else(|| {
            // Without TLS, anybody on the way could choose what gets pinned.
            if let AssetOrigin::Url(address) = &pending.origin
                && address.starts_with("https:")
            {
                self.acquire.pinned(address).map(Checksum::Sha256)
            } else {
                None
            }
        })
    }

    /// Checks a source before anything is acquired: the address must be allowed and have a
    /// checksum.
    pub(super) fn check_pending(&self, id: &ResourceId, pending: &PendingAsset) -> Option<()> {
        let AssetOrigin::Url(address) = &pending.origin else { return Some(()) };
        let checksum = self.checksum_of(pending);
        let permitted = if is_s3(address) && self.evaluation.is_in_role_from_git(id) {
            Err(AcquireError::S3Refused { user: "a role from git" })
        } else {
            self.acquire.permits(address)
        };

        let refusal = match permitted {
            Err(error) => acquire_diagnostic(pending, &error),
            Ok(()) if checksum.is_none() => missing_checksum_error(&pending.span),
            Ok(()) => return Some(()),
        };
        self.evaluation.add(refusal);
        None
    }
}

fn missing_checksum_error(span: &SourceSpan) -> Diagnostic {
    Diagnostic::error(span, "a file from a URL needs a checksum").label("missing checksum").hint(
        "run `runtime fetch` to pin it in `runtime.lock`, or add `sha256:` and the 64 hex digits that `sha256sum` prints"
            .to_owned(),
    )
}

fn acquire_diagnostic(pending: &PendingAsset, error: &AcquireError) -> Diagnostic {
    let span = &pending.span;
    if let AcquireError::Mismatch { found } = error {
        let summary = pending.checksum_error.clone().unwrap_or_else(|| error.to_string());
        let hint = pending
            .checksum
            .is_none()
            .then(|| "if the change is expected, run `runtime fetch --update`".to_owned());
        return Diagnostic::error(span, summary)
            .note(format!("the actual checksum is {found}"))
            .hint(hint);
    }
    let summary = match &pending.origin {
        AssetOrigin::Text(_) | AssetOrigin::Secret(_) => "cannot read the content".to_owned(),
        AssetOrigin::Local(path) | AssetOrigin::Directory(path) => {
            format!("cannot read the file `{path}`")
        }
        AssetOrigin::Url(address) => format!("cannot download `{}`", without_credentials(address)),
    };
    let hint = match (&pending.origin, error) {
        (AssetOrigin::Url(address), AcquireError::Status { status: 300..404 })
            if is_s3(address) =>
        {
            Some("check `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_REGION`".to_owned())
        }
        _ => error.hint(),
    };
    Diagnostic::error(span, summary).label(error.to_string()).hint(hint)
}

fn is_s3(address: &str) -> bool {
    address.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("s3:"))
}

/// Returns an address without its login, and without its query, which may contain a token.
fn without_credentials(address: &str) -> String {
    let has_no_login = |url: url::Url| url.username().is_empty() && url.password().is_none();
    let mut shown = address.to_owned();
    // A password with `/` or `?` makes the address invalid, so no parser finds its end.
    if !url::Url::parse(address).is_ok_and(has_no_login)
        && let Some((start, end)) = address.find("//").zip(address.rfind('@'))
        && start < end
    {
        shown.replace_range(start + 2..end, "…");
    }
    shown.split(['?', '#']).next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asset(sensitive: bool) -> CompiledAsset {
        CompiledAsset { size: 1, sensitive, content: AssetLocation::Bytes(Arc::from(*b"x")) }
    }

    #[test]
    fn shared_asset_keeps_highest_sensitivity() {
        let assets = CollectedAssets::default();
        let one = AssetDigest::of(b"x");
        let other = AssetDigest::of(b"y");
        for (digest, sensitive) in [(one, false), (one, true), (one, false), (other, false)] {
            assets.add(digest, asset(sensitive));
        }
        let found: Vec<_> = assets
            .into_map()
            .into_iter()
            .map(|(digest, asset)| (digest, asset.sensitive))
            .collect();
        assert_eq!(found.len(), 2);
        assert!(found.contains(&(one, true)) && found.contains(&(other, false)));
    }

    #[test]
    fn address_is_shown_without_credentials() {
        for (address, shown) in [
            ("https://a/@scope/b?token=c", "https://a/@scope/b"),
            ("https://ann:secret@a/b", "https://…@a/b"),
            ("https://ann:se/c?r@et@a/b?c", "https://…@a/b"),
        ] {
            assert_eq!(without_credentials(address), shown);
        }
    }
}
