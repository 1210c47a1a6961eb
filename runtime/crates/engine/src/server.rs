//! Keeps a type for an API at the server that the manifest names.
//!
//! A module could lie in each answer. So the host reads the attribute itself, requires that value in
//! each desired state that follows from it, and allows no effect on another server.

use host_access::objects::http::{lacks_server, parse_server};
use host_access::{Domain, HEADER_OF_SERVER, SECRET, SecretForm, is_configuration_slot};
use runtime_model::catalog::Effect;
use runtime_model::description::{
    Attribute, BlockKind, CONFIGURATION_BLOCK, Capability, Description,
};
use serde_json::Value as Json;

use crate::{AssetRequest, Parameters, RequestedContent};

pub(crate) fn check_description(description: &Description) -> Result<(), String> {
    let Some(name) = description.server.as_deref() else {
        let is_for_server = |request: &Capability| match request.interface.as_str() {
            "http" => lacks_server(&request.scope),
            "secrets" => request.action.starts_with(HEADER_OF_SERVER),
            _ => false,
        };
        if description.capabilities.iter().any(is_for_server) {
            return Err("a request or token has no server, and no attribute names one".into());
        }
        return Ok(());
    };

    let block = description.block(CONFIGURATION_BLOCK).filter(|it| it.kind == BlockKind::Single);
    let attribute = block.and_then(|block| block.attributes.iter().find(|it| it.name == name));
    if !attribute.is_some_and(|attribute| attribute.identity && attribute.required) {
        return Err("the server must be a required identity attribute of `configuration`".into());
    }

    // Otherwise the module would read a token that the manifest has not marked.
    let is_open_credential = |attribute: &&Attribute| {
        let mut names = attribute.aliases.iter().chain([&attribute.name]);
        !attribute.sensitive && names.any(|name| name == "token" || name == "password")
    };
    if let Some(open) = block.and_then(|block| block.attributes.iter().find(is_open_credential)) {
        return Err(format!("`{}` of `configuration` must be sensitive", open.name));
    }

    let names_server =
        |request: &Capability| request.interface == "http" && !lacks_server(&request.scope);
    if description.capabilities.iter().any(names_server) {
        return Err(
            "the manifest names the server, so a request has only a method and a path".into()
        );
    }

    // A server may store or repeat any other header, so that the module could read the token back.
    let has_other_header = |request: &Capability| {
        let form = SecretForm::of_module(&request.action);
        matches!(form, Ok(SecretForm::Header { name, .. }) if name != "authorization")
    };
    if description.capabilities.iter().any(has_other_header) {
        return Err(
            "if the manifest names the server, a token can go only into the header `Authorization`; \
             for another header, give the type a constant origin"
                .into(),
        );
    }

    if description.has_providers {
        return Err("a type with a server cannot have providers".into());
    }
    Ok(())
}

/// The server of one resource.
pub(crate) struct Server<'d> {
    attribute: &'d str,
    /// `None` if the value is missing or invalid. It then equals no origin.
    origin: Option<String>,
}

impl<'d> Server<'d> {
    /// Reads it from the manifest. Returns `None` for a type without a server.
    pub(crate) fn declared(description: &'d Description, written: &dyn Parameters) -> Option<Self> {
        let attribute = description.server.as_deref()?;
        let blocks = written.children(CONFIGURATION_BLOCK).unwrap_or_default();
        let value = blocks.first().and_then(|block| block.parameters.read(attribute).ok()?);
        Some(Self { attribute, origin: value.and_then(|value| parse_server(value.as_str()?)) })
    }

    /// Reads it from a desired state. Returns `None` for a type without a server.
    pub(crate) fn of_state(description: &'d Description, state: &Json) -> Option<Self> {
        let attribute = description.server.as_deref()?;
        let origin = state[CONFIGURATION_BLOCK][attribute].as_str().and_then(parse_server);
        Some(Self { attribute, origin })
    }

    /// Fails unless a desired state has this server, in its normal form.
    pub(crate) fn check_state(&self, state: &Json) -> Result<(), String> {
        let name = self.attribute;
        if self.origin.is_none()
            || state[CONFIGURATION_BLOCK][name].as_str() != self.origin.as_deref()
        {
            return Err(format!(
                "the desired state does not have the origin of the declared `{name}`"
            ));
        }
        Ok(())
    }

    /// Fails if an effect allows a request to another server.
    pub(crate) fn check_effects(&self, effects: &[Effect]) -> Result<(), String> {
        for effect in effects {
            let key = effect.key.to_string();
            let origin = match key.parse() {
                Ok(SecretForm::Header { origin, .. }) if effect.domain == SECRET => origin,
                _ if effect.domain == Domain::Http.as_str() => key,
                _ => continue,
            };
            if self.origin.as_ref() != Some(&origin) {
                return Err(format!("an effect names another server than `{}`", self.attribute));
            }
        }
        Ok(())
    }
}

/// Fails if an asset would have the value of a credential under another name.
pub(crate) fn check_assets(assets: &[AssetRequest]) -> Result<(), String> {
    let is_credential = |asset: &AssetRequest| match &asset.source {
        RequestedContent::Parameter(path) => is_configuration_slot(&format!("/{path}")),
        _ => false,
    };
    if assets.iter().any(is_credential) {
        return Err("an attribute of `configuration` cannot be an asset".into());
    }
    Ok(())
}

/// Fails if an exported value would give a credential to another resource.
pub(crate) fn check_export(value: &Json) -> Result<(), String> {
    let mut slots = Default::default();
    runtime_model::secret::add_slots(value, &mut slots).map_err(|error| error.to_string())?;
    if slots.iter().any(|slot| is_configuration_slot(slot.as_str())) {
        return Err("a secret of `configuration` cannot be exported".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OWN: &str = "https://git.example.org:443";

    fn server() -> Server<'static> {
        Server { attribute: "server", origin: Some(OWN.to_owned()) }
    }

    #[test]
    fn effects_name_only_declared_server() {
        for (domain, key, is_allowed) in [
            ("http", OWN, true),
            ("http", "*", false),
            ("http", "https://evil.example.org:443", false),
            ("http", "unix:/run/docker.sock", false),
            ("secret", "header https://git.example.org:443", true),
            ("secret", "header https://evil.example.org:443 x-key", false),
            ("path", "/srv/a", true),
        ] {
            let effect = Effect {
                domain: domain.into(),
                key: key.into(),
                actions: Vec::new(),
                qualifier: None,
            };
            assert_eq!(server().check_effects(&[effect]).is_ok(), is_allowed, "{key}");
        }
    }

    #[test]
    fn state_keeps_declared_server() {
        assert!(server().check_state(&json!({ "configuration": { "server": OWN } })).is_ok());
        for state in [json!({}), json!({ "configuration": { "server": "https://evil:443" } })] {
            assert!(server().check_state(&state).is_err(), "{state}");
        }
        assert!(Server { origin: None, ..server() }.check_state(&json!({})).is_err());
    }

    #[test]
    fn credential_is_not_exported() {
        assert!(check_export(&json!([{ "$secret": "hook.a/configuration/0/token" }])).is_err());
        assert!(check_export(&json!({ "$secret": "hook.a/secret" })).is_ok());
    }
}
