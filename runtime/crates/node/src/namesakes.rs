//! Finds resources that may declare one object of an API, although their claims differ. One server can have two
//! names, and two types can manage the same objects.

use host_access::objects::http::parse_server;
use runtime_model::description::ABSENT;
use runtime_model::ids::OwnerName;
use runtime_state::{ClaimHolding, StateView, StoreError};
use serde_json::Value as Json;

use crate::context::RunContext;

/// Identity of an object of an API, as in its claim.
pub(crate) struct ApiObject {
    domain: String,
    /// `None` for a type with a constant `origin`, which the claim does not name.
    pub(crate) server: Option<String>,
    /// The other attributes of the identity.
    pub(crate) names: Vec<Json>,
}

impl ApiObject {
    /// Returns `None` unless the domain is that of a module.
    pub(crate) fn claimed(domain: &str, key: &[u8]) -> Option<Self> {
        if !domain.contains('/') {
            return None;
        }

        // The key of a single name is no list.
        let mut names: Vec<Json> = serde_json::from_slice(key)
            .unwrap_or_else(|_| vec![String::from_utf8_lossy(key).into()]);
        let position = names.iter().position(|name| name.as_str().and_then(parse_server).is_some());
        let server = position.and_then(|position| names.remove(position).as_str().map(Into::into));
        Some(Self { domain: domain.to_owned(), server, names })
    }
}

/// The objects of APIs that other resources of the node declare.
pub(crate) struct ObjectsOfOthers(Vec<HeldObject>);

struct HeldObject {
    object: ApiObject,
    owner: OwnerName,
    outputs: Option<Json>,
}

impl ObjectsOfOthers {
    pub(crate) fn read<'h>(
        view: &StateView,
        context: &RunContext,
        holdings: impl IntoIterator<Item = &'h ClaimHolding>,
    ) -> Result<Self, StoreError> {
        let is_builtin =
            |name: &str| context.engine.builtins().iter().any(|builtin| builtin.name == name);

        let mut objects = Vec::new();
        for ClaimHolding { owner, held } in holdings {
            if let Some(object) = ApiObject::claimed(&held.claim.domain, &held.claim.key.0)
                && (object.server.is_some() || !is_builtin(held.resource.type_name.as_str()))
                && let last = view.recorded(owner, &held.resource)?
                && last.as_ref().is_none_or(|last| last.inputs.json()["ensure"] != ABSENT)
            {
                let outputs = last.and_then(|last| last.outputs);
                objects.push(HeldObject { object, owner: owner.clone(), outputs });
            }
        }
        Ok(Self(objects))
    }

    /// Returns a manifest that declares the names of `object` at another server, or with another type.
    pub(crate) fn namesake(
        &self,
        object: &ApiObject,
        stable_id: Option<&str>,
    ) -> Option<&OwnerName> {
        let namesake = self.0.iter().find(|other| other.may_be(object, stable_id))?;
        Some(&namesake.owner)
    }
}

impl HeldObject {
    fn may_be(&self, object: &ApiObject, stable_id: Option<&str>) -> bool {
        let outputs = self.outputs.as_ref().and_then(Json::as_object);
        let has_other_id = stable_id
            .zip(outputs)
            .is_some_and(|(id, outputs)| outputs.values().all(|value| value != id));

        let own = &self.object;
        if own.names != object.names {
            false
        } else if own.domain == object.domain {
            own.server != object.server && !has_other_id
        } else {
            // The ids of two types cannot be compared.
            own.server == object.server || own.server.is_none() || object.server.is_none()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn namesake_differs_in_server_or_type() {
        let object = |domain, server: &str, name: &str| {
            let list = json!([server, name]).to_string();
            ApiObject::claimed(domain, if server.is_empty() { name } else { &list }.as_bytes())
                .unwrap()
        };
        let own = object("label/object", "https://a", "bug");

        for (domain, server, name, id, is_namesake) in [
            ("label/object", "https://b", "bug", Some("1"), true),
            ("label/object", "https://b", "bug", None, true),
            ("label/object", "https://b", "bug", Some("2"), false),
            ("label/object", "https://b", "wish", Some("1"), false),
            ("tag/object", "https://a", "bug", Some("2"), true),
            ("tag/object", "https://b", "bug", Some("1"), false),
            ("tag/object", "", "bug", Some("2"), true),
        ] {
            let other = HeldObject {
                object: object(domain, server, name),
                owner: "other".parse().unwrap(),
                outputs: id.map(|id| json!({ "id": id })),
            };
            assert_eq!(
                other.may_be(&own, Some("1")),
                is_namesake,
                "{domain} {server} {name} {id:?}"
            );
        }
    }
}
