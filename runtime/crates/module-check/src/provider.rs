//! Checks a provider against the rules that apply to it: those about its description and its
//! options.
//!
//! The author's declarations are of the resource type that the provider serves, and only their
//! options block is used. Further options are generated from the description. The footprint of the
//! resource type is not known here, so the provider receives an empty one.
use std::rc::Rc;

use host_access::text::escape;
use runtime_engine::{CompiledDeclaration, DefinitionError, Parameters, Provider, ValidatedState};
use runtime_model::catalog::{Footprint, OptionsSemantics};
use runtime_model::description::Description;
use serde_json::{Value as Json, json};

use super::checks::describe::{check_capability, check_documentation};
use super::mutate::MutationKind;
use super::parameters::{ReadNames, SampleParameters};
use super::report::{CheckReport, Ledger};
use super::rule::ContractRule;
use super::sample::Sample;
use super::subject::asset_for;
use super::to_json::{ToJson as _, request};
use super::transcript::{OtherProcess, Transcript};
use super::{generate, mutate};

/// Maximum number of generated declarations that are checked.
const MAX_GENERATED: usize = 32;

/// Rules that do not apply to providers, or are checked for resource types only.
const RESOURCE_TYPE_RULES: [ContractRule; 15] = [
    ContractRule::DefaultOmitted,
    ContractRule::DeferredPassedOn,
    ContractRule::EnsureWords,
    ContractRule::EnsureCanonical,
    ContractRule::AssetsNamed,
    ContractRule::ValidateSemantics,
    ContractRule::ValidateTypes,
    ContractRule::ValidateStrict,
    ContractRule::ViewDeclared,
    ContractRule::ExportEquals,
    ContractRule::ExportReads,
    ContractRule::RelationshipsOwn,
    ContractRule::RelationshipsActions,
    ContractRule::SelectorsTotal,
    ContractRule::MessagesSilent,
];

/// Checks a provider with the author's declarations.
pub(super) fn check(
    provider: &Provider,
    samples: &[Sample],
    other_process: Option<&(dyn OtherProcess + Sync)>,
) -> CheckReport {
    let ledger = Ledger::default();
    let probe = ProviderProbe::new(provider, &ledger);
    ledger.tried(ContractRule::DescribeTotal);
    ledger.tried(ContractRule::DescribeValid);
    probe.description();
    let (authored, generated) = probe.samples(samples);
    let own: Vec<Sample> = authored.iter().chain(&generated).cloned().collect();
    own.iter().for_each(|sample| probe.check_sample(sample));
    probe.check_repeatability(&own, other_process);
    for rule in RESOURCE_TYPE_RULES {
        ledger.not_applicable(rule, "checked only for resource types");
    }
    CheckReport {
        unstable_imports: provider.unstable_imports(),
        component: provider.digest(),
        type_name: Some(provider.module_name()),
        authored: authored.len(),
        generated: generated.len(),
        rules: ledger.conclude("no options reached this check"),
    }
}

/// Returns the provider's results, for comparison with those in another process.
pub(super) fn transcribe(provider: &Provider, samples: &[Sample]) -> Transcript {
    let ledger = Ledger::default();
    let probe = ProviderProbe::new(provider, &ledger);
    let (authored, generated) = probe.samples(samples);
    let all: Vec<Sample> = authored.into_iter().chain(generated).collect();
    // Reversed, so that the calls happen in another order, too.
    probe.transcript(all.iter().rev())
}

struct ProviderProbe<'a> {
    provider: &'a Provider,
    ledger: &'a Ledger,
    /// The provider's options, described as a resource type.
    described: Description,
}

impl<'a> ProviderProbe<'a> {
    fn new(provider: &'a Provider, ledger: &'a Ledger) -> Self {
        Self { provider, ledger, described: provider.description().options_as_type() }
    }

    fn description(&self) {
        let description = self.provider.description();
        let mut texts = vec![("the provider".to_owned(), description.summary.as_str())];
        for option in &description.options {
            texts.push((format!("the option `{}`", option.name), option.doc.as_str()));
        }
        check_documentation(self.ledger, texts);
        if description.capabilities.is_empty() {
            self.ledger.not_applicable(
                ContractRule::CapabilityAsks,
                "the provider requests no permissions",
            );
        }
        for capability in &description.capabilities {
            check_capability(self.ledger, capability);
        }
        match self.provider.session("describe").and_then(|mut session| session.describe()) {
            Ok(Ok(again)) if again == *description => {
                self.ledger.tried(ContractRule::DescribeStable)
            }
            Ok(_) => self.ledger.fail(
                ContractRule::DescribeStable,
                None,
                "`describe` returns another result the second time",
            ),
            Err(error) => self.ledger.fail_call(&error, None),
        }
    }

    /// Returns the author's options and the generated ones, all with canonical names.
    fn samples(&self, samples: &[Sample]) -> (Vec<Sample>, Vec<Sample>) {
        let mut authored = Vec::new();
        for sample in samples {
            match self.options_of(sample).and_then(|options| options.canonical(&self.described)) {
                Ok(options) => authored.push(options),
                Err(why) => self.ledger.fail(ContractRule::SamplesAccepted, Some(sample), why),
            }
        }
        if authored.is_empty() {
            self.ledger.not_tried(
                ContractRule::SamplesAccepted,
                "no declaration: pass a file with `--declaration`",
            );
        }
        let mut generated: Vec<Sample> = Vec::new();
        for base in authored.iter().cloned().chain(generate::bases(&self.described)) {
            let variations = generate::variations(&self.described, &base);
            for sample in std::iter::once(base).chain(variations) {
                let Ok(canonical) = sample.canonical(&self.described) else { continue };
                let is_known = authored
                    .iter()
                    .chain(&generated)
                    .any(|known| known.attributes == canonical.attributes);
                if generated.len() < MAX_GENERATED
                    && !is_known
                    && self.compile_sample(&canonical).is_some_and(|answer| answer.is_ok())
                {
                    generated.push(Sample {
                        name: format!("made:{}", generated.len()),
                        is_authored: false,
                        ..canonical
                    });
                }
            }
        }
        (authored, generated)
    }

    /// Returns the options block of a declaration as a separate declaration.
    fn options_of(&self, sample: &Sample) -> Result<Sample, String> {
        let description = self.provider.description();
        if sample.type_name != description.type_name {
            return Err(format!(
                "expected a declaration of `{}`, found `{}`",
                description.type_name, sample.type_name
            ));
        }
        let block = sample.blocks.iter().find(|block| block.name == description.name.as_str());
        let attributes = block.map(|block| block.attributes.clone()).unwrap_or_default();
        Ok(Sample {
            type_name: self.described.type_name.clone(),
            attributes,
            blocks: Vec::new(),
            ..sample.clone()
        })
    }

    /// Passes options through all functions of the provider, and checks the results.
    fn check_sample(&self, sample: &Sample) {
        let Some(answer) = self.compile_sample(sample) else { return };
        let compiled = match answer {
            Ok(compiled) => compiled,
            Err(error) if sample.is_authored => {
                return self.ledger.fail(
                    ContractRule::SamplesAccepted,
                    Some(sample),
                    format!("`compile-options` returns an error: {error}"),
                );
            }
            Err(_) => return,
        };
        self.ledger.tried(ContractRule::SamplesAccepted);
        let (parameters, reads) = self.parameters(sample);
        let id = sample.id(&self.described);
        let footprint = self
            .call(Some(sample), || self.provider.footprint(&id, &Footprint::default(), parameters));
        self.ledger.check_reads("identity", sample, &reads);
        self.ledger.tried(ContractRule::IdentityReads);
        let Some(options) = self.assign_assets(sample, &compiled) else { return };
        let Some(validated) = self
            .call(Some(sample), || self.provider.validate(&options, &Footprint::default(), None))
        else {
            return;
        };
        let validated = match validated {
            Ok(validated) => validated,
            Err(error) => {
                return self.ledger.fail(
                    ContractRule::ValidateAccepts,
                    Some(sample),
                    error.to_string(),
                );
            }
        };
        self.ledger.tried(ContractRule::ValidateAccepts);
        match footprint {
            Some(Ok(footprint)) => {
                self.ledger.tried(ContractRule::IdentityFootprint);
                if footprint != validated.footprint {
                    let what =
                        "`identity` and `validate` return different claims, effects or paths";
                    self.ledger.fail(ContractRule::IdentityFootprint, Some(sample), what);
                }
            }
            Some(Err(error)) => {
                let what = format!(
                    "`identity` rejects a declaration that `compile-options` accepts: {error}"
                );
                self.ledger.fail(ContractRule::IdentityFootprint, Some(sample), what);
            }
            None => {}
        }
        self.check_unknown_fields(sample, &options);
    }

    /// Checks that `validate` refuses unknown fields at each level.
    fn check_unknown_fields(&self, sample: &Sample, options: &Json) {
        for mutation in mutate::all(options)
            .into_iter()
            .filter(|mutation| mutation.kind == MutationKind::Unknown)
        {
            let answer = self.call(Some(sample), || {
                self.provider.validate(&mutation.state, &Footprint::default(), None)
            });
            let Some(answer) = answer else { continue };
            self.ledger.tried(ContractRule::ValidateUnknown);
            if answer.is_ok() {
                self.ledger.fail(
                    ContractRule::ValidateUnknown,
                    Some(sample),
                    format!("`validate` accepts options in which {}", mutation.what),
                );
            }
        }
    }

    fn assign_assets(&self, sample: &Sample, compiled: &CompiledDeclaration) -> Option<Json> {
        let mut options = compiled.desired.clone();
        if compiled.assets.is_empty() {
            self.ledger.not_applicable(ContractRule::AssignSlots, "no options request an asset");
        }
        for asset in &compiled.assets {
            let assigned = self.call(Some(sample), || {
                self.provider.assign_asset(&options, &asset.slot, &asset_for(&asset.slot))
            })?;
            match assigned {
                Ok(assigned) => options = assigned,
                Err(error) => {
                    let what = format!("the slot `{}` is rejected: {error}", escape(&asset.slot));
                    self.ledger.fail(ContractRule::AssignSlots, Some(sample), what);
                    return None;
                }
            }
            self.ledger.tried(ContractRule::AssignSlots);
        }
        Some(options)
    }

    /// Checks that results are the same in another instance and in another process.
    fn check_repeatability(
        &self,
        samples: &[Sample],
        other_process: Option<&(dyn OtherProcess + Sync)>,
    ) {
        let own = self.transcript(samples.iter());
        let again = self.transcript(samples.iter().rev());
        let other_process = other_process.map_or_else(
            || Err("no other process was started".to_owned()),
            |other| other.transcript(),
        );
        for (where_, other) in
            [("when called again", Ok(again)), ("in another process", other_process)]
        {
            let other = match other {
                Ok(other) => other,
                Err(why) => {
                    self.ledger.not_tried(ContractRule::CompilePure, why.clone());
                    self.ledger.not_tried(ContractRule::AnswersRepeat, why);
                    continue;
                }
            };
            self.ledger.tried(ContractRule::CompilePure);
            self.ledger.tried(ContractRule::AnswersRepeat);
            for (function, sample) in own.differences(&other) {
                let rule = if function == "compile-options" {
                    ContractRule::CompilePure
                } else {
                    ContractRule::AnswersRepeat
                };
                self.ledger.fail(
                    rule,
                    None,
                    format!(
                        "`{function}` returns another result for `{}` {where_}",
                        escape(&sample)
                    ),
                );
            }
        }
    }

    fn transcript<'s>(&self, samples: impl Iterator<Item = &'s Sample>) -> Transcript {
        let mut transcript = Transcript::empty(self.provider.digest());
        if let Ok(description) =
            self.provider.session("describe").and_then(|mut session| session.describe())
        {
            transcript.add("describe", "", &json!(description.ok()));
        }
        for sample in samples {
            let Some(answer) = self.compile_sample(sample) else { continue };
            let result = answer
                .as_ref()
                .map_or_else(|error| json!({ "refused": error.to_string() }), options_json);
            transcript.add("compile-options", &sample.name, &result);
            let Some(options) =
                answer.ok().and_then(|compiled| self.assign_assets(sample, &compiled))
            else {
                continue;
            };
            let validated =
                self.call(None, || self.provider.validate(&options, &Footprint::default(), None));
            let result = validated.map(|answer| {
                answer.map_or_else(|error| json!({ "refused": error.to_string() }), validated_json)
            });
            transcript.add("validate", &sample.name, &json!(result));
        }
        transcript
    }

    fn compile_sample(
        &self,
        sample: &Sample,
    ) -> Option<Result<CompiledDeclaration, DefinitionError>> {
        let (parameters, reads) = self.parameters(sample);
        let id = sample.id(&self.described);
        let answer = self.call(Some(sample), || self.provider.compile_options(&id, parameters));
        self.ledger.check_reads("compile-options", sample, &reads);
        answer
    }

    fn parameters(&self, sample: &Sample) -> (Rc<dyn Parameters>, Rc<ReadNames>) {
        let (parameters, reads) = SampleParameters::new(sample, &self.described, &[]);
        (parameters, reads)
    }

    fn call<T>(
        &self,
        sample: Option<&Sample>,
        call: impl FnOnce() -> Result<T, DefinitionError>,
    ) -> Option<Result<T, DefinitionError>> {
        match call() {
            Err(DefinitionError::Call(error)) => {
                self.ledger.fail_call(&error, sample);
                None
            }
            answer => {
                self.ledger.count_call();
                Some(answer)
            }
        }
    }
}

fn options_json(compiled: &CompiledDeclaration) -> Json {
    json!({ "options": compiled.desired, "assets": compiled.assets.iter().map(request).collect::<Vec<_>>() })
}

fn validated_json(validated: ValidatedState<OptionsSemantics>) -> Json {
    json!([validated.footprint.to_json(), validated.semantics])
}
