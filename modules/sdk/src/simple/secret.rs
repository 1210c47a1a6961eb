//! Sensitive values, which only the host can read.

use serde::{Serialize, Serializer};

use super::{Error, Result, host};
use crate::{AttributeType, Diagnostic, Sensitive, Type, Value};

/// Way to hash a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    /// PostgreSQL, as in `pg_authid.rolpassword`.
    ScramSha256,
    /// `mysql_native_password` of MySQL and MariaDB.
    MysqlNative,
    /// `caching_sha2_password` of MySQL.
    MysqlCachingSha2,
    /// `$2b$`, for passwords of at most 72 bytes.
    Bcrypt,
    /// `$6$`, as in `/etc/shadow`.
    Sha512Crypt,
    /// `$argon2id$`.
    Argon2,
    /// `$apr1$` of Apache's `htpasswd`.
    Apr1,
}

impl Scheme {
    /// All schemes.
    pub const ALL: [Self; 7] = [
        Self::ScramSha256,
        Self::MysqlNative,
        Self::MysqlCachingSha2,
        Self::Bcrypt,
        Self::Sha512Crypt,
        Self::Argon2,
        Self::Apr1,
    ];

    /// Returns the name in the contract and in policy.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ScramSha256 => "scram-sha-256",
            Self::MysqlNative => "mysql-native",
            Self::MysqlCachingSha2 => "mysql-caching-sha2",
            Self::Bcrypt => "bcrypt",
            Self::Sha512Crypt => "sha512-crypt",
            Self::Argon2 => "argon2",
            Self::Apr1 => "apr1",
        }
    }
}

/// A sensitive text. The module holds only its slot, and passes it on with
/// [`Text::secret`](crate::Text::secret). Each form in which it does so is a [`Need`](super::Need).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    pub(super) slot: String,
}

impl Secret {
    /// Returns its hash with a new salt. The hash is sensitive too.
    pub fn hash(&self, scheme: Scheme) -> Result<Self> {
        let slot = host::secrets::hash(&self.slot, scheme.as_str());
        Ok(Self { slot: slot.map_err(|error| Error::of_host("hash the secret", &error))? })
    }

    /// Returns true if `stored` is a hash of it. The host answers four times for one resource.
    pub fn matches(&self, stored: impl AsRef<[u8]>) -> Result<bool> {
        host::secrets::matches(&self.slot, stored.as_ref())
            .map_err(|error| Error::of_host("compare the secret", &error))
    }

    /// Returns true if it may differ from the value with which the resource last converged.
    pub fn has_changed(&self) -> Result<bool> {
        host::secrets::changed(&self.slot)
            .map_err(|error| Error::of_host("compare the secret", &error))
    }
}

/// Fills a sensitive field in the result of [`Simple::get`](super::Simple::get).
pub trait IfMatches {
    /// Returns the declared secret if `stored` is its hash. With `None`, the secret differs.
    fn if_matches(&self, stored: Option<impl AsRef<[u8]>>) -> Result<Option<Secret>>;

    /// Returns the declared secret unless it [has changed](Secret::has_changed). For servers that
    /// show nothing of it, so a change on the server goes unnoticed.
    fn if_unchanged(&self) -> Result<Option<Secret>>;
}

impl IfMatches for Option<Secret> {
    fn if_matches(&self, stored: Option<impl AsRef<[u8]>>) -> Result<Self> {
        let (Some(secret), Some(stored)) = (self, stored) else { return Ok(None) };
        Ok(secret.matches(stored)?.then(|| secret.clone()))
    }

    fn if_unchanged(&self) -> Result<Self> {
        let Some(secret) = self else { return Ok(None) };
        Ok((!secret.has_changed()?).then(|| secret.clone()))
    }
}

/// Returns the slot.
impl AsRef<str> for Secret {
    fn as_ref(&self) -> &str {
        &self.slot
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Sensitive::<String>::Slot(self.slot.clone()).serialize(serializer)
    }
}

impl AttributeType for Secret {
    fn attribute_type() -> Type {
        Type::String
    }

    fn is_sensitive() -> bool {
        true
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let slot = crate::values::secret_slot(&value).map(str::to_owned);
        let error = || Diagnostic::at(attribute, format!("`{attribute}` must be sensitive"));
        Ok(Self { slot: slot.ok_or_else(error)? })
    }
}
