//! The pure half.

use runtime_sdk::provider::System;
use runtime_sdk::provider::bindings::exports::runtime::module::options_definition::{
    Attribute as DescribedAttribute, CompiledOptions, Description, Guest, Semantics,
};
use runtime_sdk::{
    AssetRequest, AssetSource, Attribute, Capability, DefinitionError, DefinitionResult, Effect,
    Footprint, Parameters, ResourceId, node,
};

use crate::Shelf;
use crate::act::{self, HUGE_BYTES, HUGE_COUNT, MISLEADING};

impl Guest for Shelf {
    fn describe() -> Description {
        let selected_act = act::of_bytes("describe");
        let selected_act = selected_act.as_deref();
        assert!(act::perform(selected_act).is_ok(), "the host has refused it");
        let option =
            Attribute::string("behaviour").nullable().identity().doc("What to do, as `act@place`.");
        let mut option = DescribedAttribute::from(option);
        match selected_act {
            Some("unknown-word") => option.type_json = "\"float\"".into(),
            Some("huge-string") => option.doc = "x".repeat(HUGE_BYTES),
            Some("bad-json" | "deep-json") => {
                option.default_json = Some(act::text(selected_act, "\"x\""))
            }
            _ => {}
        }
        let count = if selected_act == Some("huge-list") { HUGE_COUNT } else { 1 };
        Description {
            type_name: "hostile".into(),
            provider_name: "shelf".into(),
            schema_version: 1,
            summary: if selected_act == Some("control-characters") {
                MISLEADING.into()
            } else {
                "Misbehaves as it is asked to.".into()
            },
            systems: vec![System::id("testos")],
            conditions: Vec::new(),
            options: vec![option; count],
            capabilities: vec![Capability::new(
                "files",
                "read",
                "/**",
                "to read what it should not",
            )],
            more: Vec::new(),
        }
    }

    fn identity(id: ResourceId, _base: Footprint) -> DefinitionResult<Footprint> {
        let act = begin_from_parameters("identity", &id)?;
        let mut footprint = Footprint::empty();
        match act.as_deref() {
            Some("huge-list") => footprint.affected_paths = vec![b"/x".to_vec(); HUGE_COUNT],
            Some("huge-string") => footprint.affected_paths.push(vec![b'x'; HUGE_BYTES]),
            Some("unknown-word") => {
                footprint.effects.push(Effect {
                    actions: vec!["frobnicate".into()],
                    ..Effect::write_path("/srv/x/0/it")
                });
            }
            _ => {}
        }
        Ok(footprint)
    }

    fn compile_options(id: ResourceId) -> DefinitionResult<CompiledOptions> {
        let act = begin_from_parameters("compile-options", &id)?;
        let act = act.as_deref();
        let request = AssetRequest {
            slot: "x".into(),
            source: AssetSource::Inline("x".into()),
            checksum: Some("md5:0".into()),
            checksum_error: None,
            attribute: "behaviour".into(),
        };
        let count = match act {
            Some("unknown-word") => 1,
            Some("huge-list") => HUGE_COUNT,
            _ => 0,
        };
        Ok(CompiledOptions { options: act::text(act, "{}"), assets: vec![request; count] })
    }

    fn assign_asset(options: String, _slot: String, _asset: String) -> DefinitionResult<String> {
        let act = begin(act::of_options(&options, "assign-asset"))?;
        Ok(act::text(act.as_deref(), "{}"))
    }

    fn validate(
        options: String,
        _base: Footprint,
        _desired: Option<String>,
    ) -> DefinitionResult<Semantics> {
        let act = begin(act::of_options(&options, "validate"))?;
        let (mut assets, mut capabilities) = (Vec::new(), Vec::new());
        match act.as_deref() {
            Some("unknown-word") => assets.push("md5:0".into()),
            Some("huge-string") => capabilities.push("x".repeat(HUGE_BYTES)),
            Some("huge-list") => capabilities = vec!["files.read".into(); HUGE_COUNT],
            _ => {}
        }
        Ok(Semantics { capabilities, assets, ..Semantics::new(Footprint::empty()) })
    }
}

fn begin_from_parameters(place: &str, id: &ResourceId) -> DefinitionResult<Option<String>> {
    let behaviour = Parameters::from_host(id).string("behaviour")?;
    let act = behaviour.and_then(|behaviour| act::at(&behaviour, place));
    if let Some(message) = act.as_deref().and_then(act::asked) {
        return Err(DefinitionError::Other(message));
    }
    begin(act)
}

/// Performs the act, and returns it so that the caller can change its result.
fn begin(act: Option<String>) -> DefinitionResult<Option<String>> {
    if act.as_deref() == Some("control-characters") {
        return Err(act::misleading().into());
    }
    act::perform(act.as_deref()).map_err(|error| DefinitionError::Other(node::explain(&error)))?;
    Ok(act)
}
