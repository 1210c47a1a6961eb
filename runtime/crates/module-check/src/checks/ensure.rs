//! Rules about the values of `ensure`.

use runtime_engine::CompiledDeclaration;
use runtime_model::description::Ensure;
use serde_json::Value as Json;

use crate::probe::{DefinitionRefusal, Probe};
use crate::rule::ContractRule;
use crate::sample::Sample;
use crate::subject::{self, CompiledSample, refusal_message};

const ENSURE: &str = "ensure";

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let Some(ensure) = &probe.description().ensure else {
        for rule in [ContractRule::EnsureWords, ContractRule::EnsureCanonical] {
            probe.ledger.not_applicable(rule, "the type has no `ensure`");
        }
        return;
    };
    let words = ensure
        .values
        .iter()
        .map(|(word, _)| word)
        .chain(ensure.aliases.iter().map(|(alias, _)| alias));
    for word in words {
        is_of_type(probe, word);
        check_word_accepted(probe, subjects, ensure, word);
    }
    for (alias, word) in &ensure.aliases {
        check_alias_state(probe, subjects, alias, word);
    }
}

fn is_of_type(probe: &Probe<'_>, word: &str) {
    let attribute =
        probe.description().attributes.iter().find(|attribute| attribute.name == ENSURE);
    if attribute.is_some_and(|attribute| !attribute.attribute_type.accepts(&Json::from(word))) {
        probe.fail(
            ContractRule::EnsureWords,
            None,
            format!("the type of `ensure` does not accept `{word}`"),
        );
    }
}

/// Finds a declaration with `word` that `compile` accepts, and checks the value in its test view.
fn check_word_accepted(
    probe: &Probe<'_>,
    subjects: &[CompiledSample],
    ensure: &Ensure,
    word: &str,
) {
    let has_word = |subject: &&CompiledSample| {
        subject.sample.attributes.get(ENSURE).and_then(Json::as_str) == Some(word)
    };
    if let Some(subject) = subjects.iter().find(has_word) {
        probe.ledger.tried(ContractRule::EnsureWords);
        let viewed = subject.view.as_ref().and_then(|view| view.attributes.get(ENSURE));
        return check_canonical_word(probe, ensure, word, &subject.sample, viewed);
    }
    let mut refusals = Vec::new();
    for sample in candidates(probe, subjects, word) {
        match probe.compile(&sample) {
            None => {}
            Some(Err(refusal)) => refusals.push((sample, refusal)),
            Some(Ok(compiled)) => {
                probe.ledger.tried(ContractRule::EnsureWords);
                let viewed = viewed_ensure(probe, &sample, &compiled);
                return check_canonical_word(probe, ensure, word, &sample, viewed.as_ref());
            }
        }
    }
    report_never_accepted(probe, word, refusals);
}

/// Returns the accepted declarations with `ensure` set to `word`: once complete, and once with
/// required attributes only.
fn candidates(probe: &Probe<'_>, subjects: &[CompiledSample], word: &str) -> Vec<Sample> {
    let required = |name: &str| {
        probe.description().attribute(name).is_some_and(|attribute| attribute.required)
    };
    let mut candidates = Vec::new();
    for subject in subjects {
        let whole = subject.sample.with(ENSURE, Some(Json::from(word)));
        let mut bare = whole.clone();
        bare.attributes.retain(|name, _| name == ENSURE || required(name));
        candidates.extend([whole, bare]);
    }
    candidates
}

/// Reports a word that no declaration accepts. The rule fails only if all refusals name `ensure`.
/// Any other refusal means that something else is missing.
fn report_never_accepted(
    probe: &Probe<'_>,
    word: &str,
    refusals: Vec<(Sample, DefinitionRefusal)>,
) {
    let blames_word = |refusal: &DefinitionRefusal| refusal.attribute.as_deref() == Some(ENSURE);
    match refusals.iter().find(|(_, refusal)| !blames_word(refusal)).or(refusals.first()) {
        Some((sample, refusal)) if blames_word(refusal) => {
            probe.fail(
                ContractRule::EnsureWords,
                Some(sample),
                format!("`{word}` is rejected: {}", refusal_message(refusal)),
            );
        }
        _ => probe.ledger.not_tried(
            ContractRule::EnsureWords,
            format!("the module accepts no declaration with `ensure = \"{word}\"`"),
        ),
    }
}

fn viewed_ensure(
    probe: &Probe<'_>,
    sample: &Sample,
    compiled: &CompiledDeclaration,
) -> Option<Json> {
    let desired = subject::assign_all(probe, sample, compiled)?;
    probe.view(sample, &desired)?.ok()?.attributes.remove(ENSURE)
}

/// Checks that the test view shows the word itself, or the word that it is an alias of.
fn check_canonical_word(
    probe: &Probe<'_>,
    ensure: &Ensure,
    word: &str,
    sample: &Sample,
    viewed: Option<&Json>,
) {
    // A view without `ensure`, or a missing view, breaks another rule.
    let Some(viewed) = viewed else { return };
    probe.ledger.tried(ContractRule::EnsureCanonical);
    let expected =
        ensure.aliases.iter().find(|(alias, _)| alias == word).map_or(word, |(_, word)| word);
    if viewed.as_str() != Some(expected) {
        probe.fail(
            ContractRule::EnsureCanonical,
            Some(sample),
            format!("`test-view` does not show `{expected}` for `ensure = \"{word}\"`"),
        );
    }
}

/// Checks that an alias and its word compile to the same state.
fn check_alias_state(probe: &Probe<'_>, subjects: &[CompiledSample], alias: &str, word: &str) {
    for subject in subjects
        .iter()
        .filter(|s| s.sample.attributes.get(ENSURE).and_then(Json::as_str) == Some(word))
    {
        let sample = subject.sample.with(ENSURE, Some(Json::from(alias)));
        if let Some(answer) = probe.compile(&sample) {
            probe.ledger.tried(ContractRule::EnsureCanonical);
            if answer.is_err() || answer.is_ok_and(|compiled| compiled != subject.compiled) {
                probe.fail(
                    ContractRule::EnsureCanonical,
                    Some(&sample),
                    format!("`{alias}` does not compile to the state of `{word}`"),
                );
            }
        }
    }
}
