//! Complete desired state of a resource, as the journal and the run records store it.
//!
//! For a type with providers it includes the provider and its options. A change of options is
//! therefore a change of desired state, and a later run or recovery has everything it needs.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::digest::ComponentDigest;
use super::ids::ProviderName;
use super::secret::has_become_sensitive;

/// Desired state with its provider. It has no debug output, because it may hold sensitive values.
#[derive(Clone, PartialEq)]
pub struct DesiredState {
    /// Desired state of the resource type.
    pub desired: Json,
    /// Selected provider. `None` for types without providers.
    pub provider: Option<RecordedProvider>,
}

/// Provider that applies the desired state, with its options.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordedProvider {
    pub provider: ProviderName,
    /// Digest of the provider's component.
    pub component: ComponentDigest,
    /// Schema version of `options`.
    pub schema_version: u32,
    pub options: Json,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope {
    provider: RecordedProvider,
    desired: Json,
}

impl DesiredState {
    /// Returns the JSON to record: the desired state itself, or an object of `provider` and
    /// `desired`.
    ///
    /// # Panics
    /// Never: names, digests, numbers and JSON always convert.
    pub fn json(&self) -> Json {
        match &self.provider {
            None => self.desired.clone(),
            Some(provider) => {
                let provider = serde_json::to_value(provider).expect("a provider has a JSON form");
                json!({ "provider": provider, "desired": self.desired })
            }
        }
    }

    /// Reads recorded JSON. `has_providers` must be the same as for the type that recorded it.
    ///
    /// # Errors
    /// If a type with providers has a record without one. The message quotes no value.
    pub fn read(recorded: Json, has_providers: bool) -> Result<Self, String> {
        if !has_providers {
            return Ok(Self { desired: recorded, provider: None });
        }
        let envelope = serde_json::from_value::<Envelope>(recorded);
        let Envelope { provider, desired } =
            envelope.map_err(|_| "the recorded state has no provider".to_owned())?;
        Ok(Self { desired, provider: Some(provider) })
    }

    /// Returns the names of the attributes and options that are sensitive here, and plain in `last`.
    pub fn newly_sensitive<'a>(
        &'a self,
        last: &'a Self,
    ) -> impl Iterator<Item = (&'a str, &'a Json)> {
        let providers = last.provider.as_ref().zip(self.provider.as_ref());
        let options = providers.map(|(last, present)| (&last.options, &present.options));
        [(&last.desired, &self.desired)].into_iter().chain(options).flat_map(|(last, present)| {
            let members = present.as_object().into_iter().flatten();
            members
                .filter(|(name, value)| has_become_sensitive(&last[*name], value))
                .map(|(name, _)| (name.as_str(), &last[name]))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_and_options_can_become_sensitive() {
        let state = |value: Json| DesiredState {
            desired: json!({"name": "a", "password": value}),
            provider: Some(RecordedProvider {
                provider: "apt".parse().unwrap(),
                component: ComponentDigest::from_bytes([7; 32]),
                schema_version: 2,
                options: json!({"token": value}),
            }),
        };
        let plain = state(json!("b"));
        let sensitive = state(json!({"$secret": "s0"}));
        assert_eq!(
            sensitive.newly_sensitive(&plain).map(|(name, _)| name).collect::<Vec<_>>(),
            ["password", "token"]
        );
        assert_eq!(plain.newly_sensitive(&sensitive).next(), None);
    }

    #[test]
    fn desired_state_round_trips() {
        let provider = RecordedProvider {
            provider: "apt".parse().unwrap(),
            component: ComponentDigest::from_bytes([7; 32]),
            schema_version: 2,
            options: json!({"a": 1}),
        };
        let managed = DesiredState { desired: json!({"name": "nginx"}), provider: Some(provider) };
        assert!(DesiredState::read(managed.json(), true) == Ok(managed.clone()));
        let plain = DesiredState { provider: None, ..managed.clone() };
        assert!(
            plain.json() == json!({"name": "nginx"})
                && DesiredState::read(plain.json(), false) == Ok(plain)
        );
        assert!(
            DesiredState::read(json!({"name": "nginx"}), true).is_err(),
            "an older version's, without a provider"
        );
        assert!(DesiredState::read(managed.json(), false) != Ok(managed));
    }
}
