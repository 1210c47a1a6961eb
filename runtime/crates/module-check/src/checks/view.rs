//! Rules about the test view and the exports of a compiled resource.
use std::collections::BTreeSet;

use host_access::text::escape;
use runtime_engine::TestedState;
use runtime_model::description::{ABSENT, Attribute};
use serde_json::Value as Json;

use crate::probe::Probe;
use crate::report::FindingSeverity;
use crate::rule::ContractRule;
use crate::subject::{CompiledSample, asset_attributes, asset_for, refusal_message};

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let in_assets = asset_attributes(probe, subjects);
    for subject in subjects {
        if let Some(view) = &subject.view {
            probe.ledger.tried(ContractRule::ViewDeclared);
            view_of(probe, subject, view, &in_assets);
        }
    }
    if !probe.description().attributes.iter().any(|attribute| attribute.exported) {
        for rule in [ContractRule::ExportEquals, ContractRule::ExportReads] {
            probe.ledger.not_applicable(rule, "the type exports nothing");
        }
    }
    for attribute in probe.description().attributes.iter().filter(|attribute| attribute.exported) {
        subjects.iter().for_each(|subject| check_exported_value(probe, subject, attribute));
    }
}

fn view_of(
    probe: &Probe<'_>,
    subject: &CompiledSample,
    view: &TestedState,
    in_assets: &BTreeSet<String>,
) {
    let fail = |what: String| probe.fail(ContractRule::ViewDeclared, Some(&subject.sample), what);
    let description = probe.description();
    for name in view.attributes.keys() {
        let is_declared = description.attributes.iter().any(|a| a.name == *name)
            || description.block(name).is_some();
        if !is_declared {
            let alias = description
                .attribute(name)
                .map(|a| format!(", but an alias of `{}`", a.name))
                .unwrap_or_default();
            fail(format!("`test-view` shows `{}`, which is not an attribute{alias}", escape(name)));
        }
    }
    // The other attributes have no effect on an object that must not exist.
    let is_absent = view.attributes.get("ensure").is_some_and(|ensure| ensure == ABSENT);
    for attribute in &description.attributes {
        match view.attributes.get(&attribute.name) {
            None if in_assets.contains(&attribute.name) => {}
            None => fail(format!("`test-view` does not show `{}`", attribute.name)),
            Some(Json::Null) => {
                let is_set = subject.sample.attributes.contains_key(&attribute.name);
                if is_set && !is_absent && !in_assets.contains(&attribute.name) {
                    fail(format!("`test-view` shows null for `{}`, which is set", attribute.name));
                }
            }
            Some(value) if !attribute.attribute_type.accepts(value) => {
                fail(format!(
                    "`test-view` shows a value of the wrong type for `{}`",
                    attribute.name
                ));
            }
            // The value can depend on other attributes. A constant value should be the described
            // default.
            Some(_) if is_unmanaged(probe, subject, attribute) => {
                let what = format!(
                    "`test-view` shows a value for `{}`, which is omitted and has no default",
                    attribute.name
                );
                probe.ledger.record(
                    ContractRule::ViewDeclared,
                    FindingSeverity::Warning,
                    Some(&subject.sample),
                    what,
                    None,
                );
            }
            Some(_) => {}
        }
    }
    let mut assigned = subject.compiled.assets.iter().map(|request| asset_for(&request.slot));
    if view.content.as_ref().is_some_and(|content| assigned.all(|asset| asset != *content)) {
        fail("`test-view` shows content that is not an asset of the resource".to_owned());
    }
}

/// Returns true if an attribute is nullable, omitted and without a default.
fn is_unmanaged(probe: &Probe<'_>, subject: &CompiledSample, attribute: &Attribute) -> bool {
    let has_word = attribute.name == "ensure"
        && probe.description().ensure.as_ref().is_some_and(|ensure| ensure.default.is_some());
    let is_set = subject.sample.attributes.contains_key(&attribute.name);
    attribute.nullable && attribute.default.is_none() && !has_word && !is_set
}

/// Checks that the exported value equals the compiled one. An attribute that is not managed may
/// have no value. Reports other attributes that the export reads.
fn check_exported_value(probe: &Probe<'_>, subject: &CompiledSample, attribute: &Attribute) {
    let (answer, reads) = probe.export(&subject.sample, &attribute.name);
    let Some(answer) = answer else { return };
    let name = &attribute.name;
    let viewed = subject.view.as_ref().and_then(|view| view.attributes.get(name));
    if let Some(viewed) = viewed {
        probe.ledger.tried(ContractRule::ExportEquals);
        match &answer {
            Ok(value) if value != viewed => {
                probe.fail(
                    ContractRule::ExportEquals,
                    Some(&subject.sample),
                    format!("the exported value of `{name}` differs from the compiled one"),
                );
            }
            Err(refusal) if !viewed.is_null() => {
                let what = format!(
                    "`{name}` has a compiled value, but cannot be exported: {}",
                    refusal_message(refusal)
                );
                probe.fail(ContractRule::ExportEquals, Some(&subject.sample), what);
            }
            _ => {}
        }
    }
    probe.ledger.tried(ContractRule::ExportReads);
    let others: Vec<String> =
        reads.known.borrow().iter().filter(|read| *read != name).cloned().collect();
    for other in &others {
        let described = probe.description().attributes.iter().find(|a| a.name == *other);
        if described.is_some_and(|other| (other.sensitive && !attribute.sensitive) || other.source)
        {
            let what =
                format!("the export of `{name}` reads `{other}`, which is sensitive or a source");
            probe.fail(ContractRule::ExportReads, Some(&subject.sample), what);
        }
    }
    if !others.is_empty() {
        let list = others.iter().map(|other| format!("`{other}`")).collect::<Vec<_>>().join(", ");
        probe.ledger.record(
            ContractRule::ExportReads,
            FindingSeverity::Note,
            None,
            format!("the export of `{name}` also reads {list}"),
            Some(Json::Null),
        );
    }
}
