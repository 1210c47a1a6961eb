//! Keys, and the signature at the end of a file.

use std::fmt;
use std::io::Cursor;
use std::str::FromStr;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// Characters of a public key.
const PUBLIC_KEY_LENGTH: usize = 56;

#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// It does not repeat the text, which may be a secret key.
    #[error(
        "expected a public key: 56 characters that start with `RW`, as `runtime key show` prints"
    )]
    NotPublic,
    #[error("it is not a secret key of minisign")]
    NotSecret,
    #[error("it needs a password")]
    NoPassword,
    #[error("the password is wrong")]
    WrongPassword,
    #[error("cannot make a key: {0}")]
    Generate(String),
}

/// Reason why the signature of a file does not hold.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    #[error("it has no signature")]
    Missing,
    #[error("its signature does not match its content: a byte was changed")]
    Mismatch,
    #[error("this version of `runtime` cannot read what is signed, or a byte was changed")]
    Unreadable,
}

/// The kind of file that is signed. A signature for a module is never valid for an assignment.
#[derive(Debug, Clone, Copy)]
pub enum Purpose {
    Module,
    Assignment,
    Gate,
    Secret,
    KeyList,
    HoldLift,
}

impl Purpose {
    /// Returns the text of both comments of the signature.
    fn comment(self) -> &'static str {
        match self {
            Self::Module => "runtime module",
            Self::Assignment => "runtime assignment",
            Self::Gate => "runtime gate",
            Self::Secret => "runtime secret",
            Self::KeyList => "runtime key list",
            Self::HoldLift => "runtime hold lift",
        }
    }

    /// Returns the four lines of a signature, from the two that differ between signatures.
    fn signature(self, of_content: &str, of_comment: &str) -> String {
        let comment = self.comment();
        format!(
            "untrusted comment: {comment}\n{of_content}\ntrusted comment: {comment}\n{of_comment}\n"
        )
    }

    /// Returns the size of a signature in bytes, which is always the same.
    pub fn signature_size(self) -> usize {
        self.signature(&" ".repeat(100), &" ".repeat(88)).len()
    }
}

/// A public key, in its one text form: `RW…`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct PublicKey(String);

impl FromStr for PublicKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let is_key = text.len() == PUBLIC_KEY_LENGTH
            && BASE64_STANDARD
                .decode(text)
                .is_ok_and(|bytes| bytes.len() == 42 && bytes.starts_with(b"Ed"));
        if is_key { Ok(Self(text.to_owned())) } else { Err(KeyError::NotPublic) }
    }
}

impl TryFrom<String> for PublicKey {
    type Error = KeyError;

    fn try_from(text: String) -> Result<Self, KeyError> {
        text.parse()
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl PublicKey {
    /// Returns the content of a file `NAME.pub`.
    pub fn to_file(&self) -> String {
        format!("untrusted comment: public key for runtime\n{self}\n")
    }

    /// Checks that this key has made `signature` for `content`.
    pub fn verify(
        &self,
        purpose: Purpose,
        content: &[u8],
        signature: &str,
    ) -> Result<(), SignatureError> {
        let verify = || {
            let [_, of_content, _, of_comment] = signature.lines().collect::<Vec<_>>()[..] else {
                return None;
            };
            // The library accepts other spellings, so that a changed file would still be valid.
            let has_size =
                |line, size| BASE64_STANDARD.decode(line).is_ok_and(|bytes| bytes.len() == size);
            let is_canonical = has_size(of_content, 74)
                && has_size(of_comment, 64)
                && signature == purpose.signature(of_content, of_comment);
            let signature = minisign::SignatureBox::from_string(signature).ok()?;
            if !is_canonical {
                return None;
            }
            let key = minisign::PublicKey::from_base64(&self.0).ok()?;
            minisign::verify(&key, &signature, Cursor::new(content), true, false, false).ok()
        };
        verify().ok_or(SignatureError::Mismatch)
    }
}

/// The only algorithm that every released version can verify.
const ALGORITHM: minisign::KeyAlgorithm = minisign::KeyAlgorithm::Ed25519;

/// A key that signs.
pub struct SecretKey(minisign::SecretKey);

impl SecretKey {
    /// Returns the content of a new key file, and its public key.
    pub fn generate(password: Option<String>) -> Result<(Zeroizing<String>, PublicKey), KeyError> {
        let failed = |error: minisign::PError| KeyError::Generate(error.to_string());
        let pair = match password {
            Some(_) => minisign::KeyPair::generate_encrypted_keypair(ALGORITHM, password),
            None => minisign::KeyPair::generate_unencrypted_keypair(ALGORITHM),
        };
        let pair = pair.map_err(failed)?;
        let file = pair.sk.to_box(Some("secret key for runtime")).map_err(failed)?;
        Ok((Zeroizing::new(file.into_string()), PublicKey(pair.pk.to_base64())))
    }

    /// Reads the content of a key file. Calls `password` if the key has one.
    pub fn parse(file: &str, password: impl FnOnce() -> Option<String>) -> Result<Self, KeyError> {
        let bytes = file.lines().nth(1).and_then(|line| BASE64_STANDARD.decode(line.trim()).ok());
        let bytes = Zeroizing::new(bytes.unwrap_or_default());
        let key = minisign::SecretKey::from_bytes(&bytes).map_err(|_| KeyError::NotSecret)?;
        if key.algorithm() != ALGORITHM {
            return Err(KeyError::NotSecret);
        }

        if !key.is_encrypted() {
            let key = Self(key);
            // minisign writes no checksum for a key without a password.
            let signature = key.sign(Purpose::Module, b"");
            let is_intact = key.public_key().verify(Purpose::Module, b"", &signature).is_ok();
            return if is_intact { Ok(key) } else { Err(KeyError::NotSecret) };
        }
        let key = minisign::SecretKeyBox::from(file.to_owned())
            .into_secret_key(Some(password().ok_or(KeyError::NoPassword)?));
        Ok(Self(key.map_err(|_| KeyError::WrongPassword)?))
    }

    pub fn public_key(&self) -> PublicKey {
        let key = minisign::PublicKey::from_secret_key(&self.0).expect("the key is decrypted");
        PublicKey(key.to_base64())
    }

    /// Returns the four lines of a signature.
    ///
    /// # Panics
    /// If the system provides no random bytes.
    pub fn sign(&self, purpose: Purpose, content: &[u8]) -> String {
        let comment = Some(purpose.comment());
        let signature = minisign::sign(None, &self.0, content, comment, comment);
        signature.expect("the system provides random bytes").into_string()
    }

    #[cfg(test)]
    pub(crate) fn for_tests() -> Self {
        Self(minisign::KeyPair::generate_unencrypted_keypair(ALGORITHM).unwrap().sk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_holds_for_one_key_and_purpose() {
        let (file, public) = SecretKey::generate(None).unwrap();
        let key = SecretKey::parse(&file, || None).unwrap();
        let signature = key.sign(Purpose::Module, b"a");
        assert_eq!(signature.len(), Purpose::Module.signature_size());
        assert_eq!(public.verify(Purpose::Module, b"a", &signature), Ok(()));
        let relabelled = signature.replace("module", "assignment");
        assert!(public.verify(Purpose::Assignment, b"a", &relabelled).is_err());
        let other = SecretKey::for_tests().public_key();
        assert!(other.verify(Purpose::Module, b"a", &signature).is_err());
    }

    #[test]
    fn keys_of_the_other_kind_are_rejected() {
        let (file, public) = SecretKey::generate(None).unwrap();
        assert!(file.lines().nth(1).unwrap().parse::<PublicKey>().is_err());
        let parsed = SecretKey::parse(&public.to_file(), || None);
        assert!(matches!(parsed, Err(KeyError::NotSecret)));
    }
}
