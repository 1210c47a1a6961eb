//! Digests of texts and files, and values derived from digests.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest as _, Sha256, Sha512};
use uuid::Uuid;

use super::function::{Function, FunctionResult};
use crate::value::Value;

/// A text that represents bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DigestFormat {
    Base64,
    Md5,
    Sha1,
    Sha256,
    Sha512,
    Base64Sha256,
    Base64Sha512,
}

impl DigestFormat {
    /// Returns the text for these bytes. Digests are in hex, unless the name says otherwise.
    pub fn of(self, bytes: &[u8]) -> String {
        match self {
            Self::Base64 => STANDARD.encode(bytes),
            Self::Md5 => hex::encode(Md5::digest(bytes)),
            Self::Sha1 => hex::encode(Sha1::digest(bytes)),
            Self::Sha256 => hex::encode(Sha256::digest(bytes)),
            Self::Sha512 => hex::encode(Sha512::digest(bytes)),
            Self::Base64Sha256 => STANDARD.encode(Sha256::digest(bytes)),
            Self::Base64Sha512 => STANDARD.encode(Sha512::digest(bytes)),
        }
    }

    fn text(self, text: &str) -> FunctionResult {
        Ok(Value::text(self.of(text.as_bytes()))?)
    }
}

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new(
        "sha256",
        &["string"],
        "Returns the SHA-256 digest of the string's UTF-8 bytes, in hex.",
        |a| DigestFormat::Sha256.text(a.text(0)?),
    ),
    Function::new("sha512", &["string"], "Returns the SHA-512 digest, in hex.", |a| {
        DigestFormat::Sha512.text(a.text(0)?)
    }),
    Function::new(
        "sha1",
        &["string"],
        "Returns the SHA-1 digest, in hex. It is not safe against forgery.",
        |a| DigestFormat::Sha1.text(a.text(0)?),
    ),
    Function::new(
        "md5",
        &["string"],
        "Returns the MD5 digest, in hex. It is not safe against forgery.",
        |a| DigestFormat::Md5.text(a.text(0)?),
    ),
    Function::new("base64sha256", &["string"], "Returns the SHA-256 digest, as Base64.", |a| {
        DigestFormat::Base64Sha256.text(a.text(0)?)
    }),
    Function::new("base64sha512", &["string"], "Returns the SHA-512 digest, as Base64.", |a| {
        DigestFormat::Base64Sha512.text(a.text(0)?)
    }),
    Function::new(
        "uuidv5",
        &["namespace", "name"],
        "Returns the UUID of a name. `namespace` is `dns`, `url`, `oid`, `x500` or a UUID.",
        |a| {
            let namespace = match a.text(0)? {
                "dns" => Uuid::NAMESPACE_DNS,
                "url" => Uuid::NAMESPACE_URL,
                "oid" => Uuid::NAMESPACE_OID,
                "x500" => Uuid::NAMESPACE_X500,
                uuid => Uuid::parse_str(uuid)
                    .map_err(|_| "`namespace` must be `dns`, `url`, `oid`, `x500` or a UUID")?,
            };
            Ok(Value::text(Uuid::new_v5(&namespace, a.text(1)?.as_bytes()).to_string())?)
        },
    ),
    Function::slow(
        "bcrypt",
        &["password", "salt"],
        "Returns the bcrypt hash of a password, with the cost 10. The same salt gives the same hash, so use another text for each \
         password: `bcrypt(var.password, \"alice@web1\")`.",
        |a| {
            let password = a.text(0)?;
            if password.len() > MAX_PASSWORD_BYTES || password.contains('\0') {
                return Err(format!(
                    "`password` must have at most {MAX_PASSWORD_BYTES} bytes, and no NUL character"
                ));
            }
            let mut salt = [0; 16];
            salt.copy_from_slice(&Sha256::digest(a.text(1)?)[..16]);
            let hash = bcrypt::hash_with_salt(password, BCRYPT_COST, salt)
                .map_err(|error| error.to_string())?;
            Ok(Value::text(hash.format_for_version(bcrypt::Version::TwoB))?)
        },
    ),
];

const BCRYPT_COST: u32 = 10;

/// Maximum length of a password, in bytes. The algorithm ignores what follows.
const MAX_PASSWORD_BYTES: usize = 72;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::call;

    #[test]
    fn digests_are_known_values() {
        for (name, arguments, expected) in [
            (
                "sha256",
                json!([""]),
                "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
            ),
            ("sha1", json!(["test"]), "a94a8fe5ccb19ba61c4c0873d391e987982fbbd3"),
            ("md5", json!(["tada"]), "ce47d07243bb6eaf5e1322c81baf9bbf"),
            ("base64sha256", json!(["test"]), "n4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg="),
            ("uuidv5", json!(["dns", "tada"]), "faa898db-9b9d-5b75-86a9-149e7bb8e3b8"),
            (
                "uuidv5",
                json!(["6ba7b810-9dad-11d1-80b4-00c04fd430c8", "tada"]),
                "faa898db-9b9d-5b75-86a9-149e7bb8e3b8",
            ),
        ] {
            assert_eq!(call(name, arguments.as_array().unwrap()), Ok(json!(expected)), "{name}");
        }
        assert!(call("uuidv5", &[json!("x"), json!("y")]).is_err());
    }

    #[test]
    fn bcrypt_depends_on_salt() {
        let hash = |salt: &str| {
            call("bcrypt", &[json!("secret"), json!(salt)]).unwrap().as_str().unwrap().to_owned()
        };
        let first = hash("a");
        assert!(first.starts_with("$2b$10$") && bcrypt::verify("secret", &first).unwrap());
        assert_eq!(first, hash("a"));
        assert_ne!(first, hash("b"));
        assert!(call("bcrypt", &[json!("x".repeat(73)), json!("a")]).is_err());
    }
}
