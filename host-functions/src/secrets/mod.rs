//! Work with sensitive values that a guest cannot read: the host hashes, compares and joins them.

mod host;
pub(crate) mod requests;
pub(crate) mod text;

use std::io::{self, Read};
use std::sync::Arc;

use host_access::digest::Digest;
use host_access::text::{escape, truncate};
use host_access::{AssetName, DERIVED_SLOT};
use host_base::assets::AssetSource;
use host_base::error::HostCallError;
use zeroize::Zeroizing;

use crate::shared::context::HostContext;

/// Maximum number of comparisons with a hash in one attempt. Each one tests a guess.
const MAX_COMPARISONS: usize = 4;

/// Maximum number of slots that the host derives in one attempt.
const MAX_DERIVED_SLOTS: usize = 16;

/// Maximum size of these values together, in bytes, for a module that is not built in.
const MAX_DERIVED_BYTES: usize = 4 << 20;

/// Uses of secrets in one attempt.
#[derive(Debug, Default)]
pub(crate) struct SecretUsage {
    comparisons: usize,
    derived_slots: usize,
    derived_bytes: usize,
    comparisons_of_variables: usize,
}

impl SecretUsage {
    /// Each comparison with the variables of a container tests a guess.
    pub(crate) fn count_comparison_of_variables(&mut self) -> Result<(), HostCallError> {
        count_use(&mut self.comparisons_of_variables, 16, "comparisons of variables")
    }
}

/// Assets with one more sensitive value.
struct WithDerivedSlot {
    others: Arc<dyn AssetSource>,
    slot: String,
    value: Zeroizing<Vec<u8>>,
}

impl AssetSource for WithDerivedSlot {
    fn size(&self, digest: &Digest) -> Option<u64> {
        self.others.size(digest)
    }

    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read + Send>> {
        self.others.open(digest)
    }

    fn secret(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        if slot == self.slot { Some(self.value.clone()) } else { self.others.secret(slot) }
    }
}

impl HostContext {
    /// Returns the value in a slot that the call is authorised for.
    pub(crate) fn secret_value(&self, slot: &str) -> Result<Zeroizing<Vec<u8>>, HostCallError> {
        self.assets().secret(slot).ok_or_else(|| {
            self.has_missed_secret.set(true);
            let slot = escape(&truncate(slot, 200));
            HostCallError::Other(format!(
                "neither the node nor a declared resource has the secret `{slot}`"
            ))
        })
    }

    /// Returns true if a built-in module must not get this answer of a server, because it has a secret of
    /// the run. Another module could have its guesses printed, and see which one is withheld.
    pub(crate) fn has_known_secret(&self, answer: &[u8]) -> bool {
        self.permissions().grant.builtin && self.node().known_secrets().occur_in(answer)
    }

    /// Stores the result of `derive` in a new slot. With `is_asset`, the guest can write it to a
    /// file.
    pub(crate) fn derive_slot(
        &mut self,
        is_asset: bool,
        derive: impl FnOnce(&Self) -> Result<Zeroizing<Vec<u8>>, HostCallError>,
    ) -> Result<String, HostCallError> {
        count_use(&mut self.secret_usage.derived_slots, MAX_DERIVED_SLOTS, "new slots")?;
        let prefix = &self.permissions().slot_prefix;
        let number = self.secret_usage.derived_slots;
        let slot = format!("{prefix}{DERIVED_SLOT}{number}");
        let value = derive(self)?;

        self.secret_usage.derived_bytes += value.len();
        if self.secret_usage.derived_bytes > MAX_DERIVED_BYTES && !self.permissions().grant.builtin
        {
            return Err(HostCallError::TooLarge(format!(
                "the new slots of an attempt have at most {MAX_DERIVED_BYTES} bytes together"
            )));
        }

        let assets = WithDerivedSlot { others: self.assets().clone(), slot: slot.clone(), value };
        self.extend_assets(Arc::new(assets), is_asset.then(|| AssetName::Secret(slot.clone())));
        Ok(slot)
    }
}

fn count_use(count: &mut usize, limit: usize, what: &str) -> Result<(), HostCallError> {
    if *count == limit {
        return Err(HostCallError::TooLarge(format!("an attempt has at most {limit} {what}")));
    }
    *count += 1;
    Ok(())
}
