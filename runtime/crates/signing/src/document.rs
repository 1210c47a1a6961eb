//! Signed documents: one line of JSON, and the four lines of its signature.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{PublicKey, Purpose, SecretKey, SignatureError};

pub trait SignedDocument: Serialize + DeserializeOwned {
    const PURPOSE: Purpose;

    fn signer(&self) -> &PublicKey;

    /// Returns false for a document of another version of the program.
    fn is_readable(&self) -> bool {
        true
    }

    fn sign(&self, key: &SecretKey) -> String {
        let line = serde_json::to_string(self).expect("a document has a JSON form") + "\n";
        format!("{line}{}", key.sign(Self::PURPOSE, line.as_bytes()))
    }

    /// Returns the document, if the key that it names has signed it. The caller decides whether that key counts.
    fn verified(bytes: &[u8]) -> Result<Self, SignatureError> {
        let size = bytes.len().checked_sub(Self::PURPOSE.signature_size());
        let (line, signature) = bytes.split_at(size.ok_or(SignatureError::Missing)?);
        let document = serde_json::from_slice(line).ok().filter(Self::is_readable);
        let document = document.ok_or(SignatureError::Unreadable)?;
        document.signer().verify(Self::PURPOSE, line, &String::from_utf8_lossy(signature))?;
        Ok(document)
    }
}
