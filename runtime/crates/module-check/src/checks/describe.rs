//! Rules about the description of a type.
use std::collections::BTreeSet;

use host_access::text::escape;
use host_access::{CapabilityRequest, is_qualifier};
use runtime_model::description::{Capability, Description};

use crate::probe::Probe;
use crate::report::Ledger;
use crate::rule::ContractRule;
use crate::subject::CompiledSample;

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    check_documentation(probe.ledger, documentation_texts(probe.description()));
    check_capability_requests(probe);
    check_needed_capabilities(probe, subjects);
}

/// Checks that no text is empty. Each text follows the name of what it documents.
pub(crate) fn check_documentation(ledger: &Ledger, texts: Vec<(String, &str)>) {
    ledger.tried(ContractRule::DescribeDocumented);
    for (name, text) in texts {
        if text.trim().is_empty() {
            let what = format!("{name} has no documentation");
            ledger.fail(ContractRule::DescribeDocumented, None, what);
        }
    }
}

fn documentation_texts(description: &Description) -> Vec<(String, &str)> {
    let mut texts = vec![("the type".to_owned(), description.summary.as_str())];
    texts.extend(
        description
            .attributes
            .iter()
            .map(|a| (format!("the attribute `{}`", a.name), a.doc.as_str())),
    );
    for block in &description.blocks {
        texts.push((format!("the block `{}`", block.name), block.doc.as_str()));
        let of_block = |name: &str| format!("the attribute `{name}` of the block `{}`", block.name);
        texts.extend(block.attributes.iter().map(|a| (of_block(&a.name), a.doc.as_str())));
    }
    texts.extend(
        description
            .outputs
            .iter()
            .map(|output| (format!("the output `{}`", output.name), output.doc.as_str())),
    );
    let words = description.ensure.iter().flat_map(|ensure| &ensure.values);
    texts.extend(
        words.map(|(word, text)| (format!("the value `{word}` of `ensure`"), text.as_str())),
    );
    texts
}

fn check_capability_requests(probe: &Probe<'_>) {
    let capabilities = &probe.description().capabilities;
    if capabilities.is_empty() {
        probe
            .ledger
            .not_applicable(ContractRule::CapabilityAsks, "the type requests no permissions");
    }
    let mut unique_requests = BTreeSet::new();
    for capability in capabilities {
        let label = check_capability(probe.ledger, capability);
        let Capability { interface, action, scope, program, .. } = capability;
        if !unique_requests.insert((interface, action, scope, program)) {
            probe.fail(ContractRule::CapabilityAsks, None, format!("{label} is requested twice"));
        }
    }
}

/// Checks that a requested permission exists and has a reason. Returns its name for messages.
pub(crate) fn check_capability(ledger: &Ledger, capability: &Capability) -> String {
    let Capability { interface, action, scope, reason, .. } = capability;
    ledger.tried(ContractRule::CapabilityAsks);
    let label = format!("{interface}.{action} `{scope}`");
    if let Err(error) = CapabilityRequest::parse(interface, action, scope) {
        let what = format!("{label}: {}", escape(&error.to_string()));
        ledger.fail(ContractRule::CapabilityAsks, None, what);
    }
    if reason.trim().is_empty() {
        let what = format!("{label} is requested without a reason");
        ledger.fail(ContractRule::CapabilityAsks, None, what);
    }
    label
}

/// Checks that the type requests every capability that its resources need. Otherwise they could
/// never run.
fn check_needed_capabilities(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let requested: BTreeSet<String> = probe
        .description()
        .capabilities
        .iter()
        .map(|c| format!("{}.{}", c.interface, c.action))
        .collect();
    for subject in subjects {
        let needed =
            subject.validated.iter().flat_map(|validated| &validated.semantics.capabilities);
        for capability in needed
            .filter(|capability| !requested.contains(*capability) && !is_qualifier(capability))
        {
            let what = format!(
                "`validate` needs the permission `{}`, which `describe` does not request",
                escape(capability)
            );
            probe.fail(ContractRule::CapabilityAsks, Some(&subject.sample), what);
        }
    }
}
