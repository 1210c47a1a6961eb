//! Forms in which a module may use a secret.

use std::fmt;
use std::str::FromStr;

use crate::objects::ANY;
use crate::objects::http::parse_origin;
use crate::text::{escape, truncate};

/// Domain of the effects in which a resource names the forms of its secrets.
pub const SECRET: &str = "secret";

/// Way to hash a password.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum HashScheme {
    /// PostgreSQL's SCRAM-SHA-256.
    ScramSha256,
    /// `mysql_native_password`.
    MysqlNative,
    /// MySQL's `caching_sha2_password`.
    MysqlCachingSha2,
    /// `$2b$` and its relatives.
    Bcrypt,
    /// `$6$`.
    Sha512Crypt,
    /// `$argon2id$` and its relatives.
    Argon2,
    /// Apache's `$apr1$`.
    Apr1,
}

impl HashScheme {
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

    /// Returns the name used in the contract and in policy.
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

    /// Returns the scheme with this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scheme| scheme.as_str() == name)
    }
}

/// Form in which a secret leaves the host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum SecretForm {
    /// The value itself, to any place that the module may use. It includes all other forms.
    Plain,
    /// A hash of the value.
    Hash(HashScheme),
    /// The value in one header of HTTP requests.
    Header {
        /// The server that gets the requests.
        origin: String,
        /// Name of the header, in lower case.
        name: String,
    },
}

/// Start of the form in which a module requests a header for the server of its manifest.
pub const HEADER_OF_SERVER: &str = "header *";

/// The header of a form that names none.
const DEFAULT_HEADER: &str = "authorization";

impl SecretForm {
    /// Returns the form of a secret in the header `name` of a request to `origin`.
    pub fn header(origin: String, name: &str) -> Self {
        Self::Header { origin, name: name.to_ascii_lowercase() }
    }

    /// Parses the request of a module. The origin of a header may be `*`, for the server that the
    /// manifest names.
    pub fn of_module(text: &str) -> Result<Self, SecretFormError> {
        let Some(rest) = text.strip_prefix(HEADER_OF_SERVER) else { return text.parse() };
        match format!("header http://server:80{rest}").parse()? {
            Self::Header { name, .. } => Ok(Self::Header { origin: ANY.to_owned(), name }),
            other => Ok(other),
        }
    }

    /// Parses `ORIGIN` or `ORIGIN NAME`.
    fn parse_header(text: &str) -> Option<Self> {
        let (origin, name) = text.split_once(' ').unwrap_or((text, DEFAULT_HEADER));
        let origin = parse_origin(origin).filter(|origin| !origin.contains('*'))?;
        let is_name = !name.is_empty()
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        is_name.then(|| Self::header(origin, name))
    }
}

/// Error for text that names no form.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is no form of a secret: expected `plain`, `header ORIGIN [NAME]` or one of `{schemes}`",
    schemes = HashScheme::ALL.map(HashScheme::as_str).join("`, `")
)]
pub struct SecretFormError(String);

impl FromStr for SecretForm {
    type Err = SecretFormError;

    fn from_str(text: &str) -> Result<Self, SecretFormError> {
        let form = match text.strip_prefix("header ") {
            Some(header) => Self::parse_header(header),
            None if text == "plain" => Some(Self::Plain),
            None => HashScheme::parse(text).map(Self::Hash),
        };
        form.ok_or_else(|| SecretFormError(escape(&truncate(text, 200))))
    }
}

impl fmt::Display for SecretForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain => f.write_str("plain"),
            Self::Hash(scheme) => f.write_str(scheme.as_str()),
            Self::Header { origin, name } if name == DEFAULT_HEADER => write!(f, "header {origin}"),
            Self::Header { origin, name } => write!(f, "header {origin} {name}"),
        }
    }
}

/// Forms that the rules of policy allow for one secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct AllowedForms {
    /// Forms in `as`.
    pub listed: Vec<SecretForm>,
    /// True if a rule has no `as`. It allows all forms to built-in modules, and none to others.
    pub has_open_rule: bool,
}

impl AllowedForms {
    /// Returns true if these rules allow a module each form that the `earlier` rules did.
    pub fn covers(&self, earlier: &Self, is_builtin: bool) -> bool {
        if earlier.allows(&SecretForm::Plain, is_builtin) {
            return self.allows(&SecretForm::Plain, is_builtin);
        }
        earlier.listed.iter().all(|form| self.allows(form, is_builtin))
    }

    /// Returns true if a module may use the secret in this form.
    pub fn allows(&self, form: &SecretForm, is_builtin: bool) -> bool {
        (is_builtin && self.has_open_rule)
            || self.listed.iter().any(|listed| listed == form || *listed == SecretForm::Plain)
    }
}
