//! Attributes, outputs and capabilities that the module's `describe` returns.

use runtime_sdk::path::AbsolutePath;
use runtime_sdk::{AttributeType, Capability, Output, Presence, Principal};

use crate::name::{CommonName, Name};
use crate::openssl::OPENSSL;

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Absolute path of the certificate, in PEM format.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Absolute path of the private key, in PEM format. An existing key is used and never replaced.
    /// If there is none, a new key is created.
    #[attribute(identity, exported)]
    pub key: AbsolutePath,
    /// Presence of the certificate. A private key is removed only if this resource has created it.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// DNS names and IP addresses that the certificate is valid for.
    pub names: Option<Vec<Name>>,
    /// Name of the subject: at most 64 letters, digits, spaces and `.-_*()@:/`. If omitted, it is
    /// the first of `names`.
    pub common_name: Option<CommonName>,
    /// Validity of a new certificate in days. A change takes effect with the next renewal.
    #[attribute(default = 365)]
    pub days: u16,
    /// Number of days before the end of its validity at which the certificate is renewed. Must be
    /// less than `days`.
    #[attribute(default = 30)]
    pub renew_before: u16,
    /// Type of a new private key. An existing key stays.
    #[attribute(default = "ecdsa")]
    pub key_type: KeyType,
    /// If true, the certificate can sign others.
    #[attribute(default = false)]
    pub authority: bool,
    /// Absolute path of the certificate that signs this one. If omitted, it signs itself. Requires
    /// `issuer_key` and OpenSSL 3.
    #[attribute(identity, role = NeededPath)]
    pub issuer: Option<AbsolutePath>,
    /// Absolute path of the private key that belongs to `issuer`.
    #[attribute(role = NeededPath)]
    pub issuer_key: Option<AbsolutePath>,
    /// Owner of both files: a name or a numeric id.
    #[attribute(role = Owner)]
    pub owner: Option<Principal>,
    /// Group of both files: a name or a numeric id. It can read the private key.
    #[attribute(role = Group)]
    pub group: Option<Principal>,
}

/// Type of a private key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, AttributeType)]
pub enum KeyType {
    /// ECDSA with the curve P-256.
    Ecdsa,
    /// RSA with 3,072 bits, for old clients.
    Rsa,
}

pub fn outputs() -> Vec<Output> {
    vec![
        Output::string("fingerprint")
            .doc("SHA-256 fingerprint of the certificate, in lower-case hexadecimal digits. It changes with each renewal."),
        Output::string("not_after").doc("End of the validity in UTC: `2030-06-30T12:00:00Z`."),
        Output::boolean("created_key").doc("True if this resource has created the private key."),
    ]
}

pub fn capabilities() -> Vec<Capability> {
    vec![
        Capability::new(
            "files",
            "read",
            "/**",
            "to compare certificates and keys with their declaration",
        ),
        Capability::new("files", "write", "/**", "to write declared certificates and keys"),
        Capability::new("processes", "query", OPENSSL, "to read and create certificates"),
        Capability::new("accounts", "read", "*", "to look up owners and groups"),
    ]
}

#[cfg(test)]
mod tests {
    use crate::Certificate;

    #[test]
    fn description_is_valid() {
        runtime_sdk::testing::check_description::<Certificate>();
    }
}
