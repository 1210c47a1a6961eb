//! Rules about the assets that a declaration requests.
use std::collections::BTreeSet;

use host_access::text::escape;
use runtime_engine::{AssetRequest, RequestedContent};
use runtime_model::asset::AssetRef;
use runtime_model::attribute_path::AttributePath;
use runtime_model::description::Description;
use serde_json::Value as Json;

use crate::probe::Probe;
use crate::rule::ContractRule;
use crate::sample::Sample;
use crate::subject::{CompiledSample, asset_for, refusal_message};
use crate::values::{UNKNOWN_NAME, map_texts};

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let mut asked = false;
    for subject in subjects {
        asked |= !subject.compiled.assets.is_empty();
        subject
            .compiled
            .assets
            .iter()
            .for_each(|request| check_request_names(probe, &subject.sample, request));
        check_listed_assets(probe, subject);
        check_unknown_slot(probe, subject);
        check_sensitive_content(probe, subject);
    }
    if !asked {
        let reason = "no declaration requests an asset";
        probe.ledger.not_applicable(ContractRule::AssetsNamed, reason);
    }
}

/// Checks that a request names attributes of `describe`, and has a checksum if it is a URL.
fn check_request_names(probe: &Probe<'_>, sample: &Sample, request: &AssetRequest) {
    probe.ledger.tried(ContractRule::AssetsNamed);
    let slot = escape(&request.slot);
    let described = |path: &str| {
        path.parse().is_ok_and(|path: AttributePath| is_described(probe.description(), &path))
    };
    if !described(&request.attribute) {
        let what = format!(
            "errors about the asset `{slot}` refer to `{}`, which is not an attribute",
            request.attribute
        );
        probe.fail(ContractRule::AssetsNamed, Some(sample), what);
    }
    match &request.source {
        RequestedContent::Parameter(name) if !described(name) => {
            probe.fail(
                ContractRule::AssetsNamed,
                Some(sample),
                format!(
                    "the content of the asset `{slot}` comes from `{}`, which is not an attribute",
                    escape(name)
                ),
            );
        }
        RequestedContent::Url(_) if request.checksum.is_none() => {
            probe.fail(
                ContractRule::AssetsNamed,
                Some(sample),
                format!("the asset `{slot}` comes from a URL and has no checksum"),
            );
        }
        _ => {}
    }
}

/// Returns true if the path leads to an attribute or to a whole block.
fn is_described(description: &Description, path: &AttributePath) -> bool {
    let block = path.block.as_ref().map(|(name, _)| name.as_str());
    let is_block = block.is_none_or(|name| description.block(name).is_some());
    is_block
        && path
            .name
            .as_ref()
            .is_none_or(|name| description.attributes_of(block).iter().any(|a| a.name == *name))
}

/// Checks that `validate` lists exactly the assets that were requested and assigned.
fn check_listed_assets(probe: &Probe<'_>, subject: &CompiledSample) {
    let Some(validated) = &subject.validated else { return };
    if !subject.compiled.assets.is_empty() {
        probe.ledger.tried(ContractRule::AssignSlots);
    }
    let asked: BTreeSet<AssetRef> =
        subject.compiled.assets.iter().map(|request| asset_for(&request.slot)).collect();
    let listed: BTreeSet<AssetRef> = validated.semantics.assets.iter().cloned().collect();
    if asked != listed {
        let what = "`validate` lists other assets than `compile` requested";
        probe.fail(ContractRule::AssignSlots, Some(&subject.sample), what);
    }
}

fn check_unknown_slot(probe: &Probe<'_>, subject: &CompiledSample) {
    let Some(answer) = probe.assign(
        &subject.sample,
        &subject.compiled.desired,
        UNKNOWN_NAME,
        &asset_for(UNKNOWN_NAME),
    ) else {
        return;
    };
    probe.ledger.tried(ContractRule::AssignSlots);
    if answer.is_ok() {
        probe.fail(
            ContractRule::AssignSlots,
            Some(&subject.sample),
            "`assign-asset` accepts a slot that `compile` did not request",
        );
    }
}

/// Checks assets with sensitive content. Content from an attribute's value can be sensitive, and
/// the name of the asset is then that of a secret slot.
fn check_sensitive_content(probe: &Probe<'_>, subject: &CompiledSample) {
    let mut desired = subject.compiled.desired.clone();
    let mut assigned = BTreeSet::new();
    let mut names = Vec::new();
    for (index, request) in subject.compiled.assets.iter().enumerate() {
        let secret = format!("{}/{}#{index}", subject.sample.name, request.attribute);
        let asset = match (&request.source, secret.parse()) {
            (RequestedContent::Parameter(_) | RequestedContent::Inline(_), Ok(secret)) => {
                AssetRef::Secret(secret)
            }
            _ => asset_for(&request.slot),
        };
        match probe.assign(&subject.sample, &desired, &request.slot, &asset) {
            Some(Ok(next)) => desired = next,
            Some(Err(refusal)) => {
                let what = format!(
                    "the slot `{}` rejects a sensitive asset: {}",
                    escape(&request.slot),
                    refusal_message(&refusal)
                );
                return probe.fail(ContractRule::AssignSlots, Some(&subject.sample), what);
            }
            None => return,
        }
        names.push((asset.to_string(), asset_for(&request.slot).to_string()));
        assigned.insert(asset);
    }
    // The host compares the state with placeholders to the final state in the same way.
    if let Some(plain) = &subject.desired
        && with_renamed_assets(&desired, &names) != *plain
    {
        probe.fail(
            ContractRule::AssignSlots,
            Some(&subject.sample),
            "`assign-asset` changes more than the name of the asset",
        );
    }
    if subject.validated.is_none() || assigned.iter().all(|asset| asset.digest().is_some()) {
        return;
    }
    match probe.validate(&subject.sample, &desired) {
        Some(Ok(validated))
            if validated.semantics.assets.iter().cloned().collect::<BTreeSet<_>>() == assigned => {}
        Some(Ok(_)) => probe.fail(
            ContractRule::AssignSlots,
            Some(&subject.sample),
            "`validate` does not list a sensitive asset by its slot",
        ),
        Some(Err(refusal)) => {
            let what = format!(
                "`validate` rejects a state with a sensitive asset: {}",
                refusal_message(&refusal)
            );
            probe.fail(ContractRule::AssignSlots, Some(&subject.sample), what);
        }
        None => {}
    }
}

/// Returns a state with its assets renamed.
fn with_renamed_assets(state: &Json, names: &[(String, String)]) -> Json {
    map_texts(state, &|text| {
        let renamed = names.iter().find(|(name, _)| name == text);
        renamed.map_or_else(|| text.to_owned(), |(_, other)| other.clone())
    })
}
