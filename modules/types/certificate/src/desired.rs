//! Desired state of a certificate: compilation, validation and semantics.

use std::time::Duration;

use runtime_sdk::path::AbsolutePath;
use runtime_sdk::{
    Compiled, DefinitionResult, Diagnostic, Effect, Footprint, Parameters, Presence, Principal,
    Semantics, TestedState,
};
use serde::{Deserialize, Serialize};

use crate::attributes::{Attributes, KeyType};
use crate::name::{CommonName, Name};
use crate::openssl::{self, OPENSSL};

/// Time limit. Large RSA keys take seconds on small machines.
const TIMEOUT: Duration = Duration::from_secs(2 * 60);

/// Desired state of a certificate. `None` keeps the value on the node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub path: String,
    pub key: String,
    pub ensure: Presence,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub names: Option<Vec<Name>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub common_name: Option<CommonName>,
    pub days: u16,
    pub renew_before: u16,
    pub key_type: KeyType,
    pub authority: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<Issuer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
}

impl Desired {
    /// Returns the common name of the certificate: the declared one, or else the first name.
    pub fn subject(&self) -> Option<CommonName> {
        let first = || self.names.iter().flatten().next().map(|name| CommonName(name.0.clone()));
        self.common_name.clone().or_else(first)
    }
}

/// Certificate that signs another one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issuer {
    pub path: String,
    pub key: String,
}

pub fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
    let issuer = Attributes::issuer(parameters)?;
    let written = [Attributes::path(parameters)?, Attributes::key(parameters)?]
        .map(|path| Effect::write_path(path.0));
    let effects = written.into_iter().chain(issuer.map(|path| Effect::read_path(path.0)));
    Ok(effects
        .fold(Footprint::empty(), Footprint::effect)
        .effect(Effect::program(OPENSSL, &["query"])))
}

pub fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
    let path = |path: Option<AbsolutePath>| path.map(|path| path.0);
    let issuer =
        match (path(Attributes::issuer(parameters)?), path(Attributes::issuer_key(parameters)?)) {
            (Some(path), Some(key)) => Some(Issuer { path, key }),
            (None, None) => None,
            (Some(_), None) => {
                return Err(Diagnostic::at("issuer", "`issuer` needs `issuer_key`").into());
            }
            (None, Some(_)) => {
                return Err(Diagnostic::at("issuer_key", "`issuer_key` needs `issuer`").into());
            }
        };
    let desired = Desired {
        path: Attributes::path(parameters)?.0,
        key: Attributes::key(parameters)?.0,
        ensure: Attributes::ensure(parameters)?,
        names: Attributes::names(parameters)?,
        common_name: Attributes::common_name(parameters)?,
        days: Attributes::days(parameters)?,
        renew_before: Attributes::renew_before(parameters)?,
        key_type: Attributes::key_type(parameters)?,
        authority: Attributes::authority(parameters)?,
        issuer,
        owner: Attributes::owner(parameters)?,
        group: Attributes::group(parameters)?,
    };
    check(&desired)?;
    Ok(Compiled::new(desired))
}

fn check(desired: &Desired) -> DefinitionResult<()> {
    let Desired { path, key, ensure, names, days, renew_before, .. } = desired;
    if path == key {
        return Err(Diagnostic::at("key", "`key` and `path` are the same file").into());
    }
    let names: Vec<&Name> = names.iter().flatten().collect();
    if (1..names.len()).any(|index| names[..index].contains(&names[index])) {
        return Err(Diagnostic::at("names", "`names` contains a name twice").into());
    }
    match desired.subject() {
        None if *ensure == Presence::Present => {
            return Err(
                Diagnostic::at("names", "the certificate needs `names` or `common_name`").into()
            );
        }
        Some(name) if !name.is_valid() => {
            let message = "the first name has more than 64 characters, so the certificate also needs a `common_name`";
            return Err(Diagnostic::at("names", message).into());
        }
        _ => {}
    }
    if renew_before >= days {
        let message =
            "`renew_before` must be less than `days`, or every run renews the certificate";
        return Err(Diagnostic::at("renew_before", message).into());
    }
    Ok(())
}

pub fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
    let semantics = Semantics::of::<crate::Certificate>(desired, TIMEOUT)?;
    let semantics =
        ["accounts.read", "files.read", "files.write", "files.secrets", "processes.query"]
            .into_iter()
            .fold(semantics, Semantics::capability)
            .file_attributes(desired.owner.as_ref(), desired.group.as_ref(), None);
    Ok(openssl::all_commands(desired).into_iter().fold(semantics, Semantics::query))
}

pub fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
    let issuer = desired
        .issuer
        .clone()
        .map(|Issuer { path, key }| [("issuer", path.into()), ("issuer_key", key.into())]);
    TestedState::of::<crate::Certificate>(desired, issuer.into_iter().flatten())
}

#[cfg(test)]
mod tests {
    use runtime_sdk::DefinitionError;
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;
    use crate::Certificate;

    fn certificate() -> Declaration {
        Declaration::new()
            .set("path", "/etc/ssl/web.pem")
            .set("key", "/etc/ssl/web.key")
            .set("names", json!(["Example.org"]))
    }

    #[test]
    fn definition_functions_agree() {
        let absent = Declaration::new().set("path", "/a").set("key", "/b").set("ensure", "absent");
        let signed = certificate()
            .set("issuer", "/ca.pem")
            .set("issuer_key", "/ca.key")
            .set("owner", "postgres");
        for declaration in [certificate(), absent, signed] {
            testing::agree::<Certificate>(&declaration);
        }
        let compiled =
            testing::compile::<Certificate>(&certificate(), testing::any_digest).unwrap();
        assert_eq!(compiled.subject(), Some(CommonName("example.org".into())));
    }

    #[test]
    fn compile_error_names_attribute() {
        let invalid = [
            (certificate().set("names", json!(["a b"])), "names"),
            (certificate().set("names", json!([])), "names"),
            (certificate().set("names", json!(["a", "A"])), "names"),
            (certificate().set("names", vec![["a"; 33].join(".")]), "names"),
            (certificate().set("key", "/etc/ssl/web.pem"), "key"),
            (certificate().set("days", 30), "renew_before"),
            (certificate().set("issuer", "/ca.pem"), "issuer"),
            (certificate().set("issuer_key", "/ca.key"), "issuer_key"),
            (certificate().set("common_name", "a=b"), "common_name"),
        ];
        for (declaration, attribute) in invalid {
            match testing::compile::<Certificate>(&declaration, testing::any_digest) {
                Err(DefinitionError::Invalid(diagnostic)) => {
                    assert_eq!(diagnostic[0].attribute.as_deref(), Some(attribute))
                }
                other => panic!("{attribute}: {other:?}"),
            }
        }
    }
}
