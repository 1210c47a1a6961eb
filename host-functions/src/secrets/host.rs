//! Host functions of `secrets`. No trace repeats them.

use host_access::{HashScheme, SecretForm};
use host_base::error::HostCallError;
use host_drivers::hashes;

use super::text::GuestText;
use super::{MAX_COMPARISONS, count_use, requests};
use crate::shared::bindings::runtime::host::{secrets, types};
use crate::shared::context::HostContext;

impl secrets::Host for HostContext {
    fn matches(&mut self, slot: String, stored: Vec<u8>) -> Result<bool, HostCallError> {
        self.authorize(&requests::matches(&slot))?;
        count_use(&mut self.secret_usage.comparisons, MAX_COMPARISONS, "comparisons of a secret")?;
        // Only a deletion has a slot without a value, and its `check` must still find the object.
        let Some(password) = self.assets().secret(&slot) else { return Ok(false) };
        let is_allowed =
            |scheme: &HashScheme| self.permissions().allows_form(&slot, &SecretForm::Hash(*scheme));
        let scheme = hashes::scheme_of(&stored).filter(is_allowed);
        scheme.map_or(Ok(false), |scheme| hashes::matches(scheme, &password, &stored))
    }

    fn hash(&mut self, slot: String, scheme: String) -> Result<String, HostCallError> {
        let scheme = HashScheme::parse(&scheme)
            .ok_or_else(|| HostCallError::invalid("this program does not know the scheme"))?;
        self.authorize(&requests::hash(&slot, scheme))?;
        self.derive_slot(false, |host| hashes::hash(scheme, &host.secret_value(&slot)?))
    }

    fn join(&mut self, text: types::Text) -> Result<String, HostCallError> {
        let text = GuestText::try_from(text)?;
        self.authorize(&requests::join(&text))?;
        self.derive_slot(true, |host| host.resolve_text(&text))
    }

    fn changed(&mut self, slot: String) -> Result<bool, HostCallError> {
        self.authorize(&requests::changed(&slot))?;
        Ok(self.has_new_secrets)
    }
}
