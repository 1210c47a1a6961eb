//! Stops a resource of an API whose credentials have changed. They may belong to another account, which has its own
//! objects under the same names.

use std::collections::BTreeSet;

use runtime_engine::{AttemptError, CheckResult};
use runtime_model::description::{ABSENT, CONFIGURATION_BLOCK};
use runtime_model::ids::SecretSlot;
use runtime_model::report::Action;
use runtime_model::secret::has_slot;
use serde_json::Value as Json;

use super::ResourceTurn;
use super::identity::RecordedObject;
use crate::api_objects::object_of;
use crate::apply::verdict::FailureVerdict;
use crate::removals::disown_command;
use crate::resolve::is_configuration_slot;

impl ResourceTurn<'_> {
    /// Refuses new credentials, unless they find the recorded id, or the manifest has just got `adopt` for an object
    /// without an id. It also refuses an object that needs no change, since its record would vouch for them.
    pub(super) fn login_refusal(
        &self,
        object: &RecordedObject,
        result: &Result<CheckResult, AttemptError>,
    ) -> Option<FailureVerdict> {
        let finds_object = match result {
            Ok(CheckResult::InSync(_)) => !self.is_absent(),
            Ok(CheckResult::NeedsApply(needed)) => needed.action != Action::Create,
            _ => return None,
        };
        // The check that has decided on the replacement has passed this rule.
        if self.is_replacement || self.replaced.is_some() {
            return None;
        }

        // A move to another place has rules of its own.
        let is_unread_move = matches!(object, RecordedObject::Unknown)
            && self.recorded().is_some_and(|recorded| self.has_other_location(recorded));
        let has_same_id = matches!(object, RecordedObject::Same(_));
        // The object of an absent record is gone, so only a further deletion could hit the wrong account.
        let doubts_record = self.has_new_login()
            && (!self.was_absent() || (finds_object && self.is_absent()))
            && !has_same_id
            && !is_unread_move;
        let doubts_list =
            self.is_listed_with_other_login() && !(has_same_id && self.own_record().is_some());
        if !doubts_record && !doubts_list {
            return None;
        }

        // The hint must not make a run the owner of an object that was there before.
        let may_adopt = finds_object
            && self.recorded_id().is_none()
            && self.has_recorded_identity()
            && self
                .recorded()
                .is_some_and(|last| last.removal.is_created && !last.removal.has_adopt);
        if may_adopt && self.resolved.resource().adopts {
            return None;
        }

        let way_out = if may_adopt {
            "if both belong to the same account, add `meta { adopt = true }` for one run".to_owned()
        } else {
            let recorded = self.recorded().and_then(|record| record.removal.api_object.as_deref());
            let object = if doubts_record { recorded.cloned() } else { None };
            let object = object.or_else(|| object_of(self.resolved));
            let claim = object.as_ref().map(|object| &object.claim);
            format!(
                "if the new ones are right, give the object up with `{}`",
                disown_command(self.resolved.id(), &self.run.owner, claim)
            )
        };
        let message = "the credentials have changed, and may belong to another account: nothing shows that they find the object of the last run";
        let hint = format!("use the earlier credentials; {way_out}");
        Some(self.refusal(message.to_owned(), &hint))
    }

    /// Returns true if no id could show that the object is the recorded one.
    pub(super) fn may_see_other_account(&self) -> bool {
        self.selectors().stable_id.is_none() && !self.was_absent() && self.has_new_login()
    }

    fn was_absent(&self) -> bool {
        self.recorded().is_some_and(|recorded| {
            self.recorded_desired_state(recorded).json()["ensure"] == ABSENT
        })
    }

    fn has_new_login(&self) -> bool {
        let Some(recorded) = self.recorded() else { return false };
        if !self.resolved.admitted().is_for_api() {
            return false;
        }

        let settings = self.plain_settings(&self.recorded_desired_state(recorded).json());
        let origins = &recorded.removal.secret_origins;
        // Version 0.3.0 has recorded the credentials only with `removed = "delete"`.
        if !recorded.removal.deletes && origins.is_empty() {
            return self.plain_settings(&self.resolved.desired.json()) != settings;
        }

        let secrets = origins
            .iter()
            .filter_map(|(slot, origin)| Some(describe_secret(slot, origin.fingerprint()?)));
        !self.login().is_subset(&settings.into_iter().chain(secrets).collect())
    }

    /// Returns true if the resource has other credentials than the run that may have created its object.
    pub(super) fn is_listed_with_other_login(&self) -> bool {
        let entry = object_of(self.resolved).and_then(|object| self.listed(&object));
        !self.resolved.is_removal()
            && entry.is_some_and(|entry| !self.login().is_subset(&entry.login))
    }

    /// Returns `NAME=VALUE` for each setting, and `NAME=FINGERPRINT` for each secret that may log in.
    pub(super) fn login(&self) -> BTreeSet<String> {
        let fingerprints = &self.run.fingerprints;
        let secrets = self
            .login_slots()
            .into_iter()
            .filter(|slot| fingerprints.secrets.slot(slot).is_some())
            .filter_map(|slot| Some(describe_secret(slot, &fingerprints.of_value(slot)?)));
        self.plain_settings(&self.resolved.desired.json()).into_iter().chain(secrets).collect()
    }

    /// Returns the secrets of the block `configuration`, and those attributes that the type sends in a header. If there is
    /// neither, any secret may be the token.
    fn login_slots(&self) -> Vec<&SecretSlot> {
        let effects = self.resolved.resource().effects.iter();
        let headers = effects.filter(|effect| effect.key.0.starts_with(b"header "));
        let attributes: Vec<&str> =
            headers.filter_map(|effect| effect.qualifier.as_deref()).collect();
        let is_login = |slot: &&SecretSlot| {
            is_configuration_slot(slot)
                || slot.as_str().split('/').nth(1).is_some_and(|name| attributes.contains(&name))
        };

        let logins: Vec<_> = self.resolved.secrets.iter().filter(is_login).collect();
        if logins.is_empty() { self.resolved.secrets.iter().collect() } else { logins }
    }

    /// Returns `NAME=VALUE` for each setting of `state` that is no secret. One that is omitted has the value null.
    fn plain_settings(&self, state: &Json) -> BTreeSet<String> {
        let described =
            self.resolved.module().description().attributes_of(Some(CONFIGURATION_BLOCK));
        described
            .iter()
            .map(|setting| (&setting.name, &state[CONFIGURATION_BLOCK][&setting.name]))
            .filter(|(_, value)| !has_slot(value))
            .map(|(name, value)| format!("{name}={value}"))
            .collect()
    }
}

/// Leaves the address of the resource out, since it may change.
fn describe_secret(slot: &SecretSlot, fingerprint: &str) -> String {
    let attribute = slot.as_str().split_once('/').map_or("", |(_, attribute)| attribute);
    format!("{attribute}={fingerprint}")
}
