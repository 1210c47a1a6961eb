//! Calls into the module under check. Each call is checked against the rules that apply to all
//! calls. A failed call is assigned to the rule that it breaks.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use runtime_engine::{
    CompiledDeclaration, DefinitionError, Fault, GuestCallError, Module, Parameters, TestedState,
    ValidatedState,
};
use runtime_model::asset::AssetRef;
use runtime_model::catalog::Footprint;
use runtime_model::description::Description;
use serde_json::Value as Json;

use super::parameters::{ReadNames, SampleParameters};
use super::report::Ledger;
use super::rule::ContractRule;
use super::sample::Sample;
use super::values;

/// Rules that apply to every call.
const RULES_FOR_EVERY_CALL: [ContractRule; 4] = [
    ContractRule::ImportsNone,
    ContractRule::LimitsKept,
    ContractRule::NeverTraps,
    ContractRule::AnswersForm,
];

/// An error that a definition function returned. The call itself succeeded.
#[derive(Debug, Clone)]
pub(super) struct DefinitionRefusal {
    /// Attribute that the error refers to.
    pub(super) attribute: Option<String>,
    /// Error message.
    pub(super) text: String,
    pub(super) case: RefusalKind,
}

/// The cases of `definition-error`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RefusalKind {
    Parameter,
    Invalid,
    Unsupported,
    Other,
}

/// Result of a call. `None` if the call failed, which is then already recorded.
pub(super) type ProbeResult<T> = Option<Result<T, DefinitionRefusal>>;

/// The module under check.
pub(super) struct Probe<'a> {
    pub(super) module: &'a Module,
    pub(super) ledger: &'a Ledger,
    /// Functions that exceeded a limit. They are not called again, because each call would take as
    /// long.
    exhausted: RefCell<BTreeSet<&'static str>>,
}

impl<'a> Probe<'a> {
    pub(super) fn new(module: &'a Module, ledger: &'a Ledger) -> Self {
        Self { module, ledger, exhausted: RefCell::default() }
    }

    pub(super) fn description(&self) -> &Description {
        self.module.description()
    }

    pub(super) fn identity(&self, sample: &Sample) -> ProbeResult<Footprint> {
        let (parameters, reads) = SampleParameters::new(sample, self.description(), &[]);
        let id = sample.id(self.description());
        let answer = self.call("identity", Some(sample), || {
            self.module.footprint(&id, parameters as Rc<dyn Parameters>)
        });
        self.ledger.check_reads("identity", sample, &reads);
        if answer.is_some() {
            self.ledger.tried(ContractRule::IdentityReads);
        }
        answer
    }

    pub(super) fn compile(&self, sample: &Sample) -> ProbeResult<CompiledDeclaration> {
        self.compile_waiting(sample, &[]).0
    }

    /// Compiles with deferred attributes. Also returns the names that were read.
    pub(super) fn compile_waiting(
        &self,
        sample: &Sample,
        waiting: &[&str],
    ) -> (ProbeResult<CompiledDeclaration>, Rc<ReadNames>) {
        let (parameters, reads) = SampleParameters::new(sample, self.description(), waiting);
        let id = sample.id(self.description());
        let answer = self.call("compile", Some(sample), || {
            self.module.compile(&id, parameters as Rc<dyn Parameters>)
        });
        self.ledger.check_reads("compile", sample, &reads);
        (answer, reads)
    }

    pub(super) fn export(
        &self,
        sample: &Sample,
        attribute: &str,
    ) -> (ProbeResult<Json>, Rc<ReadNames>) {
        let (parameters, reads) = SampleParameters::new(sample, self.description(), &[]);
        let id = sample.id(self.description());
        let answer = self.call("resolve-export", Some(sample), || {
            self.module.resolve_export(&id, attribute, parameters as Rc<dyn Parameters>)
        });
        self.ledger.check_reads("resolve-export", sample, &reads);
        (answer, reads)
    }

    pub(super) fn assign(
        &self,
        sample: &Sample,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> ProbeResult<Json> {
        self.call("assign-asset", Some(sample), || self.module.assign_asset(desired, slot, asset))
    }

    pub(super) fn validate(&self, sample: &Sample, desired: &Json) -> ProbeResult<ValidatedState> {
        let answer = self.call("validate", Some(sample), || self.module.validate(desired));
        if matches!(answer, Some(Ok(_))) {
            self.ledger.tried(ContractRule::ValidateSemantics);
        }
        answer
    }

    pub(super) fn view(&self, sample: &Sample, desired: &Json) -> ProbeResult<TestedState> {
        self.call("test-view", Some(sample), || self.module.test_view(desired))
    }

    /// Calls `function`, and records the call for the rules that apply to every call.
    pub(super) fn call<T>(
        &self,
        function: &'static str,
        sample: Option<&Sample>,
        call: impl FnOnce() -> Result<T, DefinitionError>,
    ) -> ProbeResult<T> {
        if self.exhausted.borrow().contains(function) {
            return None;
        }
        match call() {
            Err(DefinitionError::Call(error)) => {
                self.record_failed_call(&error, sample);
                None
            }
            answer => {
                self.ledger.count_call();
                Some(answer.map_err(|error| self.refusal(function, sample, error)))
            }
        }
    }

    /// Records a failed call.
    pub(super) fn record_failed_call(&self, error: &GuestCallError, sample: Option<&Sample>) {
        if broken_rule(error) == ContractRule::LimitsKept {
            self.exhausted.borrow_mut().insert(error.function);
        }
        self.ledger.fail_call(error, sample);
    }

    fn refusal(
        &self,
        function: &'static str,
        sample: Option<&Sample>,
        error: DefinitionError,
    ) -> DefinitionRefusal {
        let text = error.to_string();
        let mut quotes_value = values::quotes_mark(&text);
        let (attribute, case) = match error {
            DefinitionError::Invalid { first: message, .. } => {
                let all =
                    [message.attribute.as_deref(), Some(&message.message), message.hint.as_deref()];
                quotes_value = all.into_iter().flatten().any(values::quotes_mark);
                (message.attribute, RefusalKind::Invalid)
            }
            DefinitionError::Unsupported { .. } => (None, RefusalKind::Unsupported),
            DefinitionError::Parameter => (None, RefusalKind::Parameter),
            DefinitionError::Other(_) | DefinitionError::Call(_) => (None, RefusalKind::Other),
        };
        if quotes_value {
            let what = format!("an error message of `{function}` quotes a value");
            self.fail(ContractRule::MessagesSilent, sample, what);
        }
        self.ledger.tried(ContractRule::MessagesSilent);
        DefinitionRefusal { attribute, text, case }
    }

    /// Records that a rule is broken.
    pub(super) fn fail(
        &self,
        rule: ContractRule,
        sample: Option<&Sample>,
        what: impl Into<String>,
    ) {
        self.ledger.fail(rule, sample, what);
    }
}

impl Ledger {
    /// Counts a call that has returned, for the rules that apply to every call.
    pub(super) fn count_call(&self) {
        RULES_FOR_EVERY_CALL.iter().for_each(|rule| self.tried(*rule));
    }

    pub(super) fn fail_call(&self, error: &GuestCallError, sample: Option<&Sample>) {
        self.fail(broken_rule(error), sample, format!("`{}`: {}", error.function, error.fault));
    }

    pub(super) fn check_reads(&self, function: &str, sample: &Sample, reads: &ReadNames) {
        self.tried(ContractRule::ReadsDescribed);
        for name in reads.unknown.borrow().iter() {
            let what = format!("`{function}` reads `{name}`, which `describe` does not list");
            self.fail(ContractRule::ReadsDescribed, Some(sample), what);
        }
    }
}

/// Returns the rule that a failed call breaks.
pub(super) fn broken_rule(error: &GuestCallError) -> ContractRule {
    match (&error.fault, error.function) {
        (Fault::Impure { .. }, _) => ContractRule::ImportsNone,
        (Fault::Deadline { .. } | Fault::Memory { .. } | Fault::Table { .. } | Fault::Stack, _) => {
            ContractRule::LimitsKept
        }
        (Fault::AllAnswers { .. } | Fault::AllDefinitions { .. }, _) => ContractRule::LimitsKept,
        (Fault::NotIdentity { .. }, _) => ContractRule::IdentityReads,
        (Fault::Trap { .. } | Fault::Panic { .. }, _) => ContractRule::NeverTraps,
        (Fault::ContractViolation { .. }, "validate") => ContractRule::ValidateSemantics,
        (Fault::ContractViolation { .. }, "relationships") => ContractRule::RelationshipsOwn,
        (Fault::ContractViolation { .. }, _) => ContractRule::AnswersForm,
    }
}
