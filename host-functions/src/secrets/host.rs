//! Host functions of `secrets`. No trace repeats them.

use host_access::{HashScheme, SecretForm};
use host_base::error::HostCallError;
use host_drivers::hashes;

use super::text::GuestText;
use super::{MAX_COMPARISONS, count_use, requests};
use crate::shared::bindings::runtime::host::{secrets, types};
use crate::shared::context::HostContext;

/// Returns true for what PostgreSQL or MySQL store in place of a password.
fn is_database_hash(value: &[u8]) -> bool {
    let has_digits = |start: &[u8], count| {
        let digits = value.strip_prefix(start).unwrap_or_default();
        digits.len() == count && digits.iter().all(u8::is_ascii_hexdigit)
    };
    value.starts_with(b"SCRAM-SHA-256$") || has_digits(b"md5", 32) || has_digits(b"*", 40)
}

impl HostContext {
    /// For a foreign module, the refusal would tell something about the secret.
    fn refuse_database_hash(&self, password: &[u8]) -> Result<(), HostCallError> {
        if self.permissions().grant.builtin && is_database_hash(password) {
            return Err(HostCallError::invalid(
                "the password is already a hash, so nobody could log in with it; give it in plain text",
            ));
        }
        Ok(())
    }
}

impl secrets::Host for HostContext {
    fn matches(&mut self, slot: String, stored: Vec<u8>) -> Result<bool, HostCallError> {
        self.authorize(&requests::matches(&slot))?;
        count_use(&mut self.secret_usage.comparisons, MAX_COMPARISONS, "comparisons of a secret")?;
        // Only a deletion has a slot without a value, and its `check` must still find the object.
        let Some(password) = self.assets().secret(&slot) else { return Ok(false) };
        self.refuse_database_hash(&password)?;

        let is_allowed =
            |scheme: &HashScheme| self.permissions().allows_form(&slot, &SecretForm::Hash(*scheme));
        let scheme = hashes::scheme_of(&stored).filter(is_allowed);
        scheme.map_or(Ok(false), |scheme| hashes::matches(scheme, &password, &stored))
    }

    fn hash(&mut self, slot: String, scheme: String) -> Result<String, HostCallError> {
        let scheme = HashScheme::parse(&scheme)
            .ok_or_else(|| HostCallError::invalid("this program does not know the scheme"))?;
        self.authorize(&requests::hash(&slot, scheme))?;
        self.refuse_database_hash(&self.secret_value(&slot)?)?;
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
