//! Decrypts the format of `ansible-vault`: AES-256 in counter mode and HMAC-SHA256, with keys from PBKDF2.

use aes::cipher::{KeyIvInit as _, StreamCipher as _};
use hmac::{KeyInit as _, Mac as _};
use sha2::Sha256;
use zeroize::Zeroizing;

/// Start of an encrypted file or value.
pub(crate) const HEADER: &str = "$ANSIBLE_VAULT;";

const ROUNDS: u32 = 10_000;

/// Returns the plain text, or the reason why there is none.
pub(crate) fn decrypt(vault: &str, password: &[u8]) -> Result<String, &'static str> {
    const DAMAGED: &str = "the encrypted text is damaged";
    let (header, body) = vault.trim().split_once(char::is_whitespace).ok_or(DAMAGED)?;
    if !matches!(header.split(';').collect::<Vec<_>>()[..], [_, "1.1" | "1.2", "AES256", ..]) {
        return Err("its version or cipher is not known");
    }
    let body = hex::decode(body.split_whitespace().collect::<String>()).map_err(|_| DAMAGED)?;
    let parts = body.split(|byte| *byte == b'\n').map(hex::decode).collect::<Result<Vec<_>, _>>();
    let [salt, tag, mut text] =
        parts.ok().and_then(|parts| <[_; 3]>::try_from(parts).ok()).ok_or(DAMAGED)?;
    let mut keys = Zeroizing::new([0; 80]);
    pbkdf2::pbkdf2_hmac::<Sha256>(password, &salt, ROUNDS, &mut *keys);
    let mac = hmac::Hmac::<Sha256>::new_from_slice(&keys[32..64]).map_err(|_| DAMAGED)?;
    mac.chain_update(&text).verify_slice(&tag).map_err(|_| "the password is wrong")?;
    ctr::Ctr128BE::<aes::Aes256>::new_from_slices(&keys[..32], &keys[64..])
        .map_err(|_| DAMAGED)?
        .apply_keystream(&mut text);
    let padding = usize::from(*text.last().ok_or(DAMAGED)?);
    text.truncate(text.len().checked_sub(padding).ok_or(DAMAGED)?);
    String::from_utf8(text).map_err(|_| "the content is not text")
}
