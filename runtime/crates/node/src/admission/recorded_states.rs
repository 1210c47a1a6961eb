//! Admits what a module answers about a state that no bundle contains: a recorded one, or that of a deletion.
//!
//! Other resources leave a claimed object alone, and the host derives more than permissions from effects.
//! So it is not enough to check each call: the answer of a foreign module must itself lie within its grant.

use std::collections::BTreeSet;

use host_access::Grant;
use runtime_engine::ValidatedState;
use runtime_model::catalog::{Footprint, OptionsSemantics};
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use runtime_policy::{RequiredAccess, refuse_outside_grant};
use serde_json::Value as Json;

use super::{AdmittedModule, AdmittedProvider, required_access};

impl AdmittedModule {
    /// Returns true for a foreign type that changes its objects through HTTP requests.
    pub(crate) fn is_for_api(&self) -> bool {
        let description = self.module.description();
        let mut needs = description.capabilities.iter();
        !self.grant.builtin
            && (description.server.is_some()
                || needs.any(|need| need.interface == "http" && need.action == "change"))
    }

    /// Validates a state that admission has not seen. Requires a large stack.
    ///
    /// # Errors
    /// If the module rejects the state, or requires more for it than its grant.
    pub(crate) fn validate(&self, state: &Json) -> Result<ValidatedState, String> {
        let validated = self.module.validate(state).map_err(|error| error.to_string())?;
        let Footprint { claims, effects, .. } = &validated.footprint;
        let required = required_access::of_answer(effects, claims, Some(&validated.semantics));
        check_grant(self.module.type_name(), self.module.digest(), &self.grant, required)?;
        Ok(validated)
    }
}

impl AdmittedProvider {
    /// Like [`AdmittedModule::validate`], for the options of a resource with the footprint `base`.
    pub(crate) fn validate(
        &self,
        options: &Json,
        base: &Footprint,
        state: &Json,
    ) -> Result<ValidatedState<OptionsSemantics>, String> {
        let Self { provider, grant, .. } = self;
        let validated =
            provider.validate(options, base, Some(state)).map_err(|error| error.to_string())?;

        let Footprint { claims, effects, .. } = &validated.footprint;
        let required = required_access::of_answer(&base.effects, &base.claims, None)
            .chain(required_access::from_effects_and_claims(effects, claims));
        check_grant(&provider.module_name(), provider.digest(), grant, required)?;
        Ok(validated)
    }
}

fn check_grant(
    name: &TypeName,
    digest: ComponentDigest,
    grant: &Grant,
    required: impl Iterator<Item = RequiredAccess>,
) -> Result<(), String> {
    // A built-in type must still find and recover its objects under a narrower policy.
    if grant.builtin {
        return Ok(());
    }
    let required: BTreeSet<_> = required.collect();
    refuse_outside_grant(name, digest, &required, grant)
        .map_or(Ok(()), |refusal| Err(refusal.reason))
}
