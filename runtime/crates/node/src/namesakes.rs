//! Finds resources that may declare one object of an API, although their claims differ. One server can have two
//! names, and two types can manage the same objects.

use host_access::objects::http::parse_server;
use runtime_model::ids::OwnerName;
use runtime_state::{ClaimHolding, StateView, StoreError};
use serde_json::Value as Json;

/// Identity of an object of an API, as in its claim.
pub(crate) struct ApiObject {
    domain: String,
    pub(crate) server: String,
    /// The other attributes of the identity.
    pub(crate) names: Vec<Json>,
}

impl ApiObject {
    /// Returns `None` for a claim on any other object.
    pub(crate) fn claimed(domain: &str, key: &[u8]) -> Option<Self> {
        let mut names: Vec<Json> = serde_json::from_slice(key).ok()?;
        let position =
            names.iter().position(|name| name.as_str().and_then(parse_server).is_some())?;
        let server = names.remove(position).as_str()?.to_owned();
        Some(Self { domain: domain.to_owned(), server, names })
    }
}

/// The objects of APIs that other manifests of the node declare.
pub(crate) struct ObjectsOfOthers(Vec<HeldObject>);

struct HeldObject {
    object: ApiObject,
    owner: OwnerName,
    outputs: Option<Json>,
}

impl ObjectsOfOthers {
    pub(crate) fn read<'h>(
        view: &StateView,
        holdings: impl IntoIterator<Item = &'h ClaimHolding>,
    ) -> Result<Self, StoreError> {
        let mut objects = Vec::new();
        for ClaimHolding { owner, held } in holdings {
            if let Some(object) = ApiObject::claimed(&held.claim.domain, &held.claim.key.0) {
                let outputs = view.recorded(owner, &held.resource)?.and_then(|last| last.outputs);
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

        self.object.names == object.names
            && match (self.object.domain == object.domain, self.object.server == object.server) {
                (true, false) => !has_other_id,
                // The ids of two types cannot be compared.
                (false, true) => true,
                _ => false,
            }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn namesake_differs_in_server_or_type() {
        let object = |domain, server, name| {
            ApiObject::claimed(domain, json!([server, name]).to_string().as_bytes()).unwrap()
        };
        let own = object("label/object", "https://a", "bug");

        for (domain, server, name, id, is_namesake) in [
            ("label/object", "https://b", "bug", Some("1"), true),
            ("label/object", "https://b", "bug", None, true),
            ("label/object", "https://b", "bug", Some("2"), false),
            ("label/object", "https://b", "wish", Some("1"), false),
            ("tag/object", "https://a", "bug", Some("2"), true),
            ("tag/object", "https://b", "bug", Some("1"), false),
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
