//! Assets of one run: those in the bundle, those that were compiled on this node from deferred
//! values, and sensitive ones.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read};
use std::sync::{Arc, PoisonError, RwLock};

use host_access::digest::Digest;
use host_base::assets::AssetSource;
use runtime_bundle::Bundle;
use runtime_model::digest::AssetDigest;
use zeroize::Zeroizing;

use super::secrets::RunSecrets;

/// Source of assets for host functions.
pub struct RunAssets {
    bundle: Bundle,
    node_assets: RwLock<NodeAssets>,
    secrets: Arc<RunSecrets>,
}

/// Assets that were compiled on this node, by digest.
pub(super) type NodeAssets = BTreeMap<AssetDigest, Arc<[u8]>>;

impl RunAssets {
    pub(super) fn new(bundle: Bundle, node_assets: NodeAssets, secrets: Arc<RunSecrets>) -> Self {
        Self { bundle, node_assets: RwLock::new(node_assets), secrets }
    }

    /// Adds the assets of a resource that was resolved during the run.
    pub(super) fn add(&self, node_assets: NodeAssets) {
        self.node_assets.write().unwrap_or_else(PoisonError::into_inner).extend(node_assets);
    }

    /// Returns the sensitive values of the run.
    pub fn secrets(&self) -> &Arc<RunSecrets> {
        &self.secrets
    }

    fn node_asset(&self, digest: AssetDigest) -> Option<Arc<[u8]>> {
        self.node_assets.read().unwrap_or_else(PoisonError::into_inner).get(&digest).cloned()
    }
}

fn to_asset_digest(digest: &Digest) -> AssetDigest {
    AssetDigest::from_bytes(digest.0)
}

impl AssetSource for RunAssets {
    fn size(&self, digest: &Digest) -> Option<u64> {
        match self.node_asset(to_asset_digest(digest)) {
            Some(bytes) => Some(bytes.len() as u64),
            None => self.bundle.asset_size(to_asset_digest(digest)).ok(),
        }
    }

    fn secret(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        self.secrets.content(slot)
    }

    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read + Send>> {
        if let Some(bytes) = self.node_asset(to_asset_digest(digest)) {
            return Ok(Box::new(Cursor::new(bytes)));
        }
        let reader = self
            .bundle
            .asset_reader(to_asset_digest(digest))
            .map_err(|error| io::Error::new(io::ErrorKind::NotFound, error))?;
        Ok(Box::new(reader))
    }
}
