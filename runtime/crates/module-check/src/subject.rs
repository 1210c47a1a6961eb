//! Declarations that the module accepts, with the results of its functions. Most rules are checked
//! with these.

use std::collections::BTreeSet;

use runtime_engine::{
    AssetRequest, CompiledDeclaration, RequestedContent, TestedState, ValidatedState,
};
use runtime_model::asset::AssetRef;
use runtime_model::catalog::Footprint;
use runtime_model::digest::AssetDigest;
use serde_json::Value as Json;

use super::generate;
use super::probe::{DefinitionRefusal, Probe, RefusalKind};
use super::rule::ContractRule;
use super::sample::{Sample, free_name};

/// Maximum number of generated declarations that are checked.
const MAX_GENERATED: usize = 32;

/// A declaration that `compile` accepts.
pub(super) struct CompiledSample {
    pub(super) sample: Sample,
    /// Result of `compile`.
    pub(super) compiled: CompiledDeclaration,
    /// Desired state with all assets assigned. `None` if a slot refused its asset.
    pub(super) desired: Option<Json>,
    pub(super) footprint: Option<Footprint>,
    pub(super) validated: Option<ValidatedState>,
    pub(super) view: Option<TestedState>,
}

/// Returns the asset that is assigned to a slot.
pub(super) fn asset_for(slot: &str) -> AssetRef {
    AssetRef::Plain(AssetDigest::of(slot.as_bytes()))
}

/// Collects the accepted declarations, from the author and from the description.
pub(super) fn gather(probe: &Probe<'_>, samples: &[Sample]) -> Vec<CompiledSample> {
    let mut collector = SampleCollector {
        probe,
        subjects: samples
            .iter()
            .filter_map(|sample| probe_authored_sample(probe, sample))
            .collect(),
        generated: 0,
    };
    let description = probe.description();
    let mut bases: Vec<Sample> =
        collector.subjects.iter().map(|subject| subject.sample.clone()).collect();
    bases.extend(generate::bases(description).into_iter().filter(|base| collector.add(base)));
    // The author's declarations come first, because the module accepts their values.
    for base in &bases {
        for sample in generate::variations(description, base) {
            collector.add(&sample);
        }
    }
    collector.subjects
}

/// Declarations collected so far.
struct SampleCollector<'a> {
    probe: &'a Probe<'a>,
    subjects: Vec<CompiledSample>,
    generated: usize,
}

impl SampleCollector<'_> {
    /// Adds a generated declaration, and returns true if the module accepts it. Ignores
    /// duplicates, and further declarations once the maximum is reached.
    fn add(&mut self, sample: &Sample) -> bool {
        let name =
            free_name("made", self.subjects.iter().map(|subject| subject.sample.name.as_str()));
        let named = Sample { name, is_authored: false, ..sample.clone() };
        let Ok(canonical) = named.canonical(self.probe.description()) else { return false };
        let is_known = |known: &CompiledSample| {
            known.sample.attributes == canonical.attributes
                && known.sample.blocks == canonical.blocks
        };
        if self.generated >= MAX_GENERATED || self.subjects.iter().any(is_known) {
            return false;
        }
        let Some(Ok(compiled)) = self.probe.compile(&canonical) else { return false };
        self.generated += 1;
        self.subjects.push(probe_sample(self.probe, canonical, compiled));
        true
    }
}

fn probe_authored_sample(probe: &Probe<'_>, sample: &Sample) -> Option<CompiledSample> {
    let canonical = match sample.canonical(probe.description()) {
        Ok(canonical) => canonical,
        Err(why) => {
            probe.fail(ContractRule::SamplesAccepted, Some(sample), why);
            return None;
        }
    };
    match probe.compile(&canonical)? {
        Ok(compiled) => {
            probe.ledger.tried(ContractRule::SamplesAccepted);
            Some(probe_sample(probe, canonical, compiled))
        }
        Err(refusal) => {
            probe.fail(
                ContractRule::SamplesAccepted,
                Some(&canonical),
                format!("`compile` returns an error: {}", refusal_message(&refusal)),
            );
            None
        }
    }
}

/// Returns the message of a refusal, with the attribute that it refers to.
pub(super) fn refusal_message(refusal: &DefinitionRefusal) -> String {
    match (&refusal.attribute, refusal.case) {
        (Some(attribute), _) => format!("`{attribute}`: {}", refusal.text),
        (None, RefusalKind::Parameter) => {
            "it reports an unreadable parameter, but all parameters are readable".to_owned()
        }
        (None, _) => refusal.text.clone(),
    }
}

fn probe_sample(
    probe: &Probe<'_>,
    sample: Sample,
    compiled: CompiledDeclaration,
) -> CompiledSample {
    let footprint = match probe.identity(&sample) {
        Some(Ok(footprint)) => Some(footprint),
        Some(Err(refusal)) => {
            let what = format!(
                "`identity` rejects a declaration that `compile` accepts: {}",
                refusal_message(&refusal)
            );
            probe.fail(ContractRule::IdentityFootprint, Some(&sample), what);
            None
        }
        None => None,
    };
    let desired = assign_all(probe, &sample, &compiled);
    let validated = desired.as_ref().and_then(|desired| validate(probe, &sample, desired));
    let valid = if validated.is_some() { desired.as_ref() } else { None };
    let view = match valid.and_then(|desired| probe.view(&sample, desired)) {
        Some(Ok(view)) => Some(view),
        Some(Err(refusal)) => {
            let what = format!(
                "`test-view` rejects a state that `validate` accepts: {}",
                refusal_message(&refusal)
            );
            probe.fail(ContractRule::ViewDeclared, Some(&sample), what);
            None
        }
        None => None,
    };
    CompiledSample { sample, compiled, desired, footprint, validated, view }
}

/// Returns the desired state with all assets assigned.
pub(super) fn assign_all(
    probe: &Probe<'_>,
    sample: &Sample,
    compiled: &CompiledDeclaration,
) -> Option<Json> {
    let mut desired = compiled.desired.clone();
    for request in &compiled.assets {
        match probe.assign(sample, &desired, &request.slot, &asset_for(&request.slot))? {
            Ok(assigned) => desired = assigned,
            Err(refusal) => {
                let slot = host_access::text::escape(&request.slot);
                probe.fail(
                    ContractRule::AssignSlots,
                    Some(sample),
                    format!("the slot `{slot}` is rejected: {}", refusal_message(&refusal)),
                );
                return None;
            }
        }
    }
    Some(desired)
}

fn validate(probe: &Probe<'_>, sample: &Sample, desired: &Json) -> Option<ValidatedState> {
    match probe.validate(sample, desired)? {
        Ok(validated) => {
            probe.ledger.tried(ContractRule::ValidateAccepts);
            Some(validated)
        }
        Err(refusal) => {
            probe.fail(ContractRule::ValidateAccepts, Some(sample), refusal_message(&refusal));
            None
        }
    }
}

/// Returns the attribute that provides the content of an asset, as far as the request names it.
fn origin(request: &AssetRequest) -> &str {
    match &request.source {
        RequestedContent::Parameter(name) => name,
        RequestedContent::Inline(_) | RequestedContent::Local(_) | RequestedContent::Url(_) => {
            &request.attribute
        }
    }
}

/// Returns the attributes that provide the content of assets or name its source. A test view has
/// no values for them.
pub(super) fn asset_attributes(probe: &Probe<'_>, subjects: &[CompiledSample]) -> BTreeSet<String> {
    let sources = probe
        .description()
        .attributes
        .iter()
        .filter(|a| a.source || a.checksum_of.is_some())
        .map(|a| a.name.clone());
    let requests = subjects.iter().flat_map(|subject| &subject.compiled.assets);
    sources.chain(requests.map(|request| origin(request).to_owned())).collect()
}
