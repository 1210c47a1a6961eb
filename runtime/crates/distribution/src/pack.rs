//! Splits a bundle into few blobs, and builds the same file from them again.
//!
//! A registry needs minutes for thousands of small blobs. So only components and large parts are blobs
//! of their own, which a node may have already. All others lie in one *pack*: a gzip stream with the size
//! of the bundle's OCI manifest, that manifest, and the parts in the order of their digests.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use runtime_bundle::limits::{MAX_BUNDLE_BYTES, MAX_MANIFEST_BYTES};
use runtime_bundle::{Bundle, PartDigest, PartList, PartSource};
use runtime_model::builtins::Builtins;
use runtime_model::digest::ComponentDigest;

use crate::oci::Blob;
use crate::{AssignedBundle, Assignment, BundleUpload, DistributionError, Registry};

/// Size from which an asset is a blob of its own, in bytes.
const MIN_BLOB_BYTES: u64 = 1 << 20;

impl Registry {
    /// Stores the parts of a bundle, and returns its pack. Adds its other blobs to those that are `stored`.
    pub(crate) fn put_bundle(
        &self,
        BundleUpload { parts, components, .. }: &BundleUpload,
        stored: &mut BTreeSet<Blob>,
    ) -> Result<Blob, DistributionError> {
        let mut manifest = Vec::new();
        parts
            .copy(&parts.digest(), &mut manifest)
            .map_err(DistributionError::io("read the bundle"))?;
        let sizes = PartList::parse(&manifest)?
            .sizes
            .into_iter()
            .filter(|(digest, _)| *digest != parts.digest());
        let (separate, packed): (Vec<_>, Vec<_>) = sizes.partition(|(digest, size)| {
            *size >= MIN_BLOB_BYTES
                || components.contains(&ComponentDigest::from_bytes(*digest.bytes()))
        });
        let pack = self.put_blob(|file| {
            let mut pack = GzEncoder::new(file, Compression::default());
            pack.write_all(&(manifest.len() as u64).to_be_bytes())?;
            pack.write_all(&manifest)?;
            packed.iter().try_for_each(|(digest, _)| parts.copy(digest, &mut pack))?;
            pack.try_finish()
        })?;
        for (digest, size) in separate {
            if stored.insert(Blob { digest, size }) {
                self.put_blob(|file| parts.copy(&digest, file))?;
            }
        }
        Ok(pack)
    }

    /// Writes an assigned bundle to `path`, once it is complete and verified. Downloads no part that is
    /// built in, or that an `earlier` bundle has.
    pub fn pull_bundle(
        &self,
        release: &Assignment,
        assigned: &AssignedBundle,
        path: &Path,
        builtins: Builtins,
        earlier: &[PartSource],
    ) -> Result<(), DistributionError> {
        let subject = format!("a part of `{}`", assigned.owner);
        let not_signed = || {
            DistributionError::refused(format!(
                "the bundle of `{}` is not the one that its release describes",
                assigned.owner
            ))
        };
        let write_failed = || DistributionError::io(format!("write `{}`", path.display()));
        let directory =
            path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let mut pack = tempfile::tempfile_in(directory).map_err(write_failed())?;
        self.copy_blob(&assigned.pack, &subject, &mut pack)?;
        pack.rewind().map_err(write_failed())?;
        let mut pack = GzDecoder::new(pack);
        let manifest = read_manifest(&mut pack)
            .ok()
            .filter(|bytes| PartDigest::of(bytes).bytes() == assigned.digest.bytes());
        let manifest = manifest.ok_or_else(not_signed)?;
        let list = PartList::parse(&manifest)?;
        if list.secrets.is_some()
            || list.sizes.values().fold(0, |sum: u64, size| sum.saturating_add(*size))
                > MAX_BUNDLE_BYTES
        {
            return Err(not_signed());
        }
        let staged = tempfile::Builder::new()
            .prefix(".runtime-")
            .tempfile_in(directory)
            .map_err(write_failed())?;
        let mut output = BufWriter::new(staged.as_file());
        let written = list.write_archive(&mut output, |digest, size, output| {
            let blob = Blob { digest: *digest, size };
            if digest.bytes() == assigned.digest.bytes() {
                output.write_all(&manifest)
            } else if !release.parts.contains(&blob) {
                io::copy(&mut (&mut pack).take(size), output).map(drop)
            } else if let Some(builtin) =
                builtins.with_digest(&ComponentDigest::from_bytes(*digest.bytes()))
            {
                output.write_all(builtin.bytes())
            } else if let Some(source) =
                earlier.iter().find(|source| source.size(digest) == Some(size))
            {
                source.copy(digest, output)
            } else {
                self.copy_blob(&blob, &subject, output).map_err(io::Error::other)
            }
        });
        let written = written.and_then(|()| output.into_inner()?.sync_all());
        written.map_err(|error| error.downcast().unwrap_or_else(write_failed()))?;
        // The policy has allowed the key for the owner in the assignment, and for no other.
        let bundle = Bundle::open(staged.path())?;
        if bundle.digest() != assigned.digest || bundle.catalog()?.owner != assigned.owner {
            return Err(not_signed());
        }
        staged.persist(path).map(drop).map_err(|error| write_failed()(error.error))
    }
}

fn read_manifest(pack: &mut GzDecoder<File>) -> io::Result<Vec<u8>> {
    let mut size = [0; 8];
    let mut manifest = Vec::new();
    pack.read_exact(&mut size)?;
    pack.take(u64::from_be_bytes(size).min(MAX_MANIFEST_BYTES)).read_to_end(&mut manifest)?;
    Ok(manifest)
}
