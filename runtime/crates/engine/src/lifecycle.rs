//! Work on one resource: an instance that lives from `check` until the result is recorded. It is
//! dropped earlier if it traps.
//!
//! An attempt knows its phase and its deadline. host-functions decides what each phase may do.

mod answers;
mod outcome;
mod state;
mod translate;

use std::time::{Duration, Instant};

pub use answers::{
    ApplyOutcome, AttemptError, AttemptLimits, CheckResult, CompositionConflict, ContentChange,
    GuestChange, InSyncReading, InterruptedOperation, LifecycleContext, LifecycleError,
    NodeFootprint, OperationReason, PriorState, RequiredChanges, ValidationCommand, Verification,
};
use host_access::Phase;
use host_functions::HostContext;
use host_functions::contract::Extensible;
use runtime_model::canonical::CanonicalJson;
use runtime_model::ids::ResourceId;
pub(crate) use state::LifecycleState;
use wasmtime::component::ResourceAny;

use super::bindings::exports::runtime::module::{lifecycle as wit, recovery, safety};
use super::bindings::runtime::module::types::Footprint;
use super::convert;
use super::error::{Fault, GuestCallError};
use super::instance::GuestInstance;
use super::resource_type::Module;
use super::worker::TimeLimit;
use super::worker::protocol::{Export, exports};

/// Maximum number of changes or conflicts in one answer.
const MAX_LIST_ITEMS: usize = 4_096;

/// Converts the remaining time of an attempt for its module, in milliseconds. Rounds down to whole
/// seconds, so that equal checks have equal arguments.
pub fn milliseconds_left(remaining: Duration) -> u64 {
    let whole =
        if remaining.as_secs() > 0 { Duration::from_secs(remaining.as_secs()) } else { remaining };
    u64::try_from(whole.as_millis()).unwrap_or(u64::MAX)
}

/// An instance of a component that works on one resource.
pub struct Attempt {
    module: Module,
    guest: GuestInstance<LifecycleState>,
    work: Option<ResourceAny>,
    /// True if `work` deletes the object.
    deletes: bool,
    started: Instant,
    limit: Duration,
    /// Remaining time in the context of the last call, in milliseconds.
    last_remaining_ms: u64,
    has_failed: bool,
}

impl Attempt {
    /// Creates an instance of `module`. Its deadline starts now, and replaces that of `host`.
    pub async fn start(
        module: &Module,
        mut host: HostContext,
        limits: AttemptLimits,
    ) -> Result<Self, GuestCallError> {
        let started = Instant::now();
        // With an earlier deadline, a host call could time out and the guest still return an answer.
        host.set_deadline(started + limits.deadline);
        Self::resume(module, host, limits, started).await
    }

    /// Creates an instance for an attempt whose deadline started at `started`. The previous
    /// instance was dropped after a shared action.
    pub async fn resume(
        module: &Module,
        mut host: HostContext,
        limits: AttemptLimits,
        started: Instant,
    ) -> Result<Self, GuestCallError> {
        host.time_limit = limits.deadline;
        let state = LifecycleState::new(host, limits.memory_bytes);
        let deadline = TimeLimit::Deadline(started + limits.deadline);
        let mut guest = GuestInstance::new(module.code(), state, deadline);
        if let Err(error) = guest.instantiate().await {
            let fault = guest.classify(&error, started, limits.deadline);
            return Err(module.call_error("instantiate", fault));
        }

        Ok(Self {
            module: module.clone(),
            guest,
            work: None,
            deletes: false,
            started,
            limit: limits.deadline,
            last_remaining_ms: 0,
            has_failed: false,
        })
    }

    /// Returns the host's state: audit trail, log, denials and text differences.
    pub fn host(&mut self) -> &mut HostContext {
        self.guest.host()
    }

    /// Returns the memory of the instance, in bytes. Memories never shrink, so this is also the
    /// peak.
    pub fn memory_used(&self) -> usize {
        self.guest.state().limiter.memory_used()
    }

    /// Returns the remaining time in the context of the last call, in milliseconds.
    pub fn last_remaining_ms(&self) -> u64 {
        self.last_remaining_ms
    }

    /// Returns the time until the deadline.
    pub fn remaining(&self) -> Duration {
        self.limit.saturating_sub(self.started.elapsed())
    }

    /// Returns the capabilities of the type that this node supports. Empty if the type reports
    /// none.
    pub async fn capabilities(&mut self) -> Result<Vec<String>, AttemptError> {
        const FUNCTION: &str = "capabilities";
        self.prepare(FUNCTION, Phase::Inspect, None, &LifecycleContext::default())?;
        if !self.module.interfaces().exports(exports::safety::CAPABILITIES) {
            return Ok(Vec::new());
        }
        let answer = self.guest.call(exports::safety::CAPABILITIES, ()).await;
        let offered = self.convert_answer(FUNCTION, answer.map(Ok))?;
        self.check_count(FUNCTION, "capabilities", offered.len())?;
        Ok(offered.iter().map(|word| convert::message(word)).collect())
    }

    /// Returns the claims and paths that depend on the node.
    pub async fn inspect_safety(
        &mut self,
        desired: &CanonicalJson,
        reason: &LifecycleContext,
    ) -> Result<NodeFootprint, AttemptError> {
        const FUNCTION: &str = "inspect-safety";
        let (desired, context) = self.prepare(FUNCTION, Phase::Inspect, Some(desired), reason)?;
        self.require(FUNCTION, exports::safety::INSPECT_SAFETY)?;
        let answer = self.guest.call(exports::safety::INSPECT_SAFETY, (desired, context)).await;
        let safety = self.convert_answer(FUNCTION, answer)?;
        let safety::Safety { claims, affected_paths } = safety;
        let claims = convert::footprint(
            self.module.type_name(),
            Footprint { claims, effects: Vec::new(), affected_paths },
        );
        let footprint = claims.map_err(|message| self.contract_violation(FUNCTION, message))?;
        Ok(NodeFootprint { claims: footprint.claims, affected_paths: footprint.affected_paths })
    }

    /// Returns the start of the attempt's own deadline. Calls of
    /// [`composition_conflicts`](Self::composition_conflicts) do not count towards it.
    pub fn started(&self) -> Instant {
        self.started
    }

    /// Returns the conflicts among all resources of this type. The call can take as long as
    /// `within`. It does not count towards the attempt's own deadline, because it is not about
    /// this resource alone.
    pub async fn composition_conflicts(
        &mut self,
        group: &[(ResourceId, CanonicalJson)],
        within: Duration,
        reason: &LifecycleContext,
    ) -> Result<Vec<CompositionConflict>, AttemptError> {
        let own_start = self.started;
        let own_limit = self.limit;
        self.set_deadline(Instant::now(), within);
        let answer = self.ask_for_conflicts(group, reason).await;
        let elapsed = self.started.elapsed();
        self.set_deadline(own_start + elapsed, own_limit);
        self.host().extend_provider_deadline(elapsed);
        answer
    }

    fn set_deadline(&mut self, started: Instant, limit: Duration) {
        self.started = started;
        self.limit = limit;
        self.guest.set_time_limit(TimeLimit::Deadline(started + limit));
        self.host().set_deadline(started + limit);
    }

    async fn ask_for_conflicts(
        &mut self,
        group: &[(ResourceId, CanonicalJson)],
        reason: &LifecycleContext,
    ) -> Result<Vec<CompositionConflict>, AttemptError> {
        const FUNCTION: &str = "composition-conflicts";
        let (_, context) = self.prepare(FUNCTION, Phase::Inspect, None, reason)?;
        let mut declared = Vec::with_capacity(group.len());
        for (id, desired) in group {
            declared.push(safety::Declared {
                id: convert::resource_id(id),
                desired: desired.text().to_owned(),
            });
        }
        self.require(FUNCTION, exports::safety::COMPOSITION_CONFLICTS)?;
        let answer =
            self.guest.call(exports::safety::COMPOSITION_CONFLICTS, (declared, context)).await;
        let conflicts = self.convert_answer(FUNCTION, answer)?;
        let conflicts: Result<Vec<CompositionConflict>, String> =
            conflicts.into_iter().take(MAX_LIST_ITEMS).map(translate::conflict).collect();
        conflicts.map_err(|message| self.contract_violation(FUNCTION, message).into())
    }

    /// Compares the desired state with the node. Keeps the returned work for `apply`.
    pub async fn check(
        &mut self,
        desired: &CanonicalJson,
        reason: &LifecycleContext,
    ) -> Result<CheckResult, AttemptError> {
        const FUNCTION: &str = "check";
        let (desired, context) = self.prepare(FUNCTION, Phase::Check, Some(desired), reason)?;
        let answer = self.guest.call(exports::lifecycle::CHECK, (desired, context)).await;
        let answer = self.convert_answer(FUNCTION, answer)?;
        let exposed_secret = self.host().exposed_secret.take();
        match answer {
            wit::CheckResult::InSync(_) if let Some(message) = exposed_secret => {
                Err(LifecycleError::exposed(message).into())
            }
            wit::CheckResult::InSync(reading) => Ok(CheckResult::InSync(InSyncReading {
                observed: self.observed_state(FUNCTION, reading.observed)?,
                outputs: self.outputs(FUNCTION, reading.outputs)?,
                refreshable: reading.refreshable,
                validation: reading.validation.map(translate::validation),
            })),
            wit::CheckResult::Skipped(reason) => {
                Ok(CheckResult::Skipped(convert::message(&reason)))
            }
            wit::CheckResult::CannotPlan(reason) => {
                Ok(CheckResult::CannotPlan(convert::message(&reason)))
            }
            wit::CheckResult::NeedsApply(needed) => {
                self.work = Some(needed.work);
                self.deletes = needed.action == wit::Action::Delete;
                self.check_count(FUNCTION, "planned objects", needed.planned.len())?;
                let observed = self.observed_state(FUNCTION, needed.observed)?;
                let requests = convert::check_count("requests", needed.requests.len())
                    .and_then(|()| needed.requests.into_iter().map(convert::capability).collect())
                    .map_err(|message| self.contract_violation(FUNCTION, message))?;
                let planned: Result<_, String> =
                    needed.planned.into_iter().map(translate::planned_object).collect();
                Ok(CheckResult::NeedsApply(RequiredChanges {
                    action: translate::action(needed.action),
                    changes: self.changes(FUNCTION, needed.changes)?,
                    incomplete_preview: needed
                        .incomplete_preview
                        .map(|text| convert::message(&text)),
                    prerequisite: needed.prerequisite.map(|text| convert::message(&text)),
                    handles_refresh: needed.handles_refresh,
                    planned: planned
                        .map_err(|message| self.contract_violation(FUNCTION, message))?,
                    validation: needed.validation.map(translate::validation),
                    stable_id: if self.module.description().selectors.stable_id.is_some() {
                        needed.stable_id
                    } else {
                        None
                    },
                    observed,
                    requests,
                    needs_reboot: needed.needs_reboot,
                    irreversible: needed.irreversible.map(|text| convert::message(&text)),
                }))
            }
        }
    }

    /// Applies the changes that the last check found.
    ///
    /// # Errors
    /// See [`AttemptError`]. If the call does not return, its outcome is unknown.
    pub async fn apply(&mut self, reason: &LifecycleContext) -> Result<ApplyOutcome, AttemptError> {
        const FUNCTION: &str = "work.apply";
        let work = self.work(FUNCTION)?;
        let (_, context) = self.prepare(FUNCTION, Phase::Apply, None, reason)?;
        let answer = self.guest.call(exports::lifecycle::APPLY, (work, context)).await;
        let outcome = self.convert_answer(FUNCTION, answer)?;
        let requires_outputs = !self.deletes;
        self.outcome(FUNCTION, outcome, requires_outputs)
    }

    /// Compares the desired state with the node again, after `apply`.
    pub async fn verify(
        &mut self,
        reason: &LifecycleContext,
    ) -> Result<Verification, AttemptError> {
        const FUNCTION: &str = "work.verify";
        let work = self.work(FUNCTION)?;
        let (_, context) = self.prepare(FUNCTION, Phase::Verify, None, reason)?;
        let answer = self.guest.call(exports::lifecycle::VERIFY, (work, context)).await;
        match self.convert_answer(FUNCTION, answer)? {
            wit::Verification::Converged(observed) => {
                Ok(Verification::Converged(self.observed_state(FUNCTION, observed)?))
            }
            wit::Verification::NotConverged(changes) => {
                Ok(Verification::NotConverged(self.changes(FUNCTION, changes)?))
            }
        }
    }

    /// Cleans up after an interrupted operation, so that the next one can start.
    pub async fn recover(
        &mut self,
        desired: &CanonicalJson,
        operation: &InterruptedOperation,
        reason: &LifecycleContext,
    ) -> Result<(), AttemptError> {
        const FUNCTION: &str = "recover-interrupted";
        let (desired, context) = self.prepare(FUNCTION, Phase::Recover, Some(desired), reason)?;
        let operation = recovery::InterruptedOperation {
            staging_name: operation.staging_name.clone(),
            reason: translate::operation_reason(operation.reason),
        };
        self.require(FUNCTION, exports::recovery::RECOVER_INTERRUPTED)?;
        let answer = self
            .guest
            .call(exports::recovery::RECOVER_INTERRUPTED, (desired, operation, context))
            .await;
        self.convert_answer(FUNCTION, answer)
    }

    /// Reacts to a change of a resource that this one subscribes to.
    ///
    /// # Errors
    /// See [`AttemptError`]. If the call does not return, its outcome is unknown.
    pub async fn refresh(
        &mut self,
        desired: &CanonicalJson,
        reason: &LifecycleContext,
    ) -> Result<ApplyOutcome, AttemptError> {
        const FUNCTION: &str = "refresh";
        let (desired, context) = self.prepare(FUNCTION, Phase::Apply, Some(desired), reason)?;
        self.require(FUNCTION, exports::refresh::REFRESH)?;
        let answer = self.guest.call(exports::refresh::REFRESH, (desired, context)).await;
        let outcome = self.convert_answer(FUNCTION, answer)?;
        self.outcome(FUNCTION, outcome, false)
    }

    /// Runs a shared action that the check requested.
    pub async fn perform(
        &mut self,
        action: &str,
        desired: &CanonicalJson,
        reason: &LifecycleContext,
    ) -> Result<ApplyOutcome, AttemptError> {
        const FUNCTION: &str = "perform";
        let (desired, context) = self.prepare(FUNCTION, Phase::Perform, Some(desired), reason)?;
        self.require(FUNCTION, exports::actions::PERFORM)?;
        let answer =
            self.guest.call(exports::actions::PERFORM, (action.to_owned(), desired, context)).await;
        let outcome = self.convert_answer(FUNCTION, answer)?;
        self.outcome(FUNCTION, wit::Outcome { outputs: None, ..outcome }, false)
    }

    /// Returns the outputs of the object that `prior` describes, or `None` if it no longer exists.
    pub async fn read(
        &mut self,
        prior: &PriorState,
    ) -> Result<Option<serde_json::Value>, AttemptError> {
        const FUNCTION: &str = "read";
        let (_, context) =
            self.prepare(FUNCTION, Phase::Check, None, &LifecycleContext::default())?;
        let prior = translate::prior(prior)
            .map_err(|message| self.contract_violation(FUNCTION, message))?;
        self.require(FUNCTION, exports::records::READ)?;
        let answer = self.guest.call(exports::records::READ, (prior, context)).await;
        let outputs = self.convert_answer(FUNCTION, answer)?;
        Ok(self.outputs(FUNCTION, outputs)?)
    }

    /// Returns the JSON of the object with this name, or of all objects of the type.
    pub async fn discover(&mut self, name: Option<&str>) -> Result<String, GuestCallError> {
        const FUNCTION: &str = "discover";
        self.host().set_phase(Phase::Display);
        let answer = self.guest.discover(name).await.map_err(|error| {
            self.module.call_error(FUNCTION, self.guest.classify(&error, self.started, self.limit))
        })?;
        answer.map_err(|message| self.contract_violation(FUNCTION, message))
    }

    /// Fails as unsupported unless the module exports the optional interface with this function.
    fn require<P, R>(&self, function: &str, export: Export<P, R>) -> Result<(), AttemptError> {
        if self.module.interfaces().exports(export) {
            return Ok(());
        }
        let message = format!("`{}` does not export `{function}`", self.module.type_name());
        Err(LifecycleError::unsupported(message).into())
    }

    fn work(&self, function: &'static str) -> Result<ResourceAny, GuestCallError> {
        self.work.ok_or_else(|| {
            let message = "the last check found nothing to apply".into();
            self.module.call_error(function, Fault::ContractViolation { message })
        })
    }

    /// Enters `phase` and converts the arguments of a call.
    fn prepare(
        &mut self,
        function: &'static str,
        phase: Phase,
        desired: Option<&CanonicalJson>,
        reason: &LifecycleContext,
    ) -> Result<(String, wit::Context), GuestCallError> {
        if self.has_failed {
            return Err(self.contract_violation(
                function,
                "the instance failed before and cannot be used again".into(),
            ));
        }
        self.last_remaining_ms = milliseconds_left(self.remaining());
        let live = !self.host().node().is_image();
        let context = translate::context(self.last_remaining_ms, live, reason)
            .map_err(|message| self.contract_violation(function, message))?;
        self.host().set_phase(phase);
        Ok((desired.map(|desired| desired.text().to_owned()).unwrap_or_default(), context))
    }

    fn convert_answer<R: Extensible>(
        &mut self,
        function: &'static str,
        answer: wasmtime::Result<Result<R, wit::LifecycleError>>,
    ) -> Result<R, AttemptError> {
        match answer {
            Ok(Ok(answer)) if let Err(message) = answer.check_keys() => {
                Err(self.contract_violation(function, message).into())
            }
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error)) => Err(self.without_secrets(translate::lifecycle_error(error)).into()),
            Err(error) => {
                self.has_failed = true;
                if let Some(of_provider) = error.downcast_ref::<GuestCallError>() {
                    return Err(of_provider.clone().into());
                }
                let fault = self.guest.classify(&error, self.started, self.limit);
                Err(self.module.call_error(function, fault).into())
            }
        }
    }

    /// Withholds the module's own words from an error, if the module has read a secret.
    fn without_secrets(&mut self, mut error: LifecycleError) -> LifecycleError {
        let host = self.host();
        if !host.has_read_secret() {
            return error;
        }

        let diagnostic = &mut error.diagnostic;
        let of_host = host.last_error.take().filter(|last| diagnostic.message.contains(last));
        let attribute = if of_host.is_none() && host.adds_secret {
            diagnostic.attribute.as_ref()
        } else {
            None
        };
        diagnostic.hint = attribute.map(|name| {
            format!(
                "it is about `{name}`: the reference of the type says what its values may contain"
            )
        });
        diagnostic.message =
            of_host.unwrap_or_else(|| host_functions::log::WITHHELD_MESSAGE.to_owned());
        error
    }

    /// Ends the attempt like a trap, because an answer violates the contract.
    fn contract_violation(&mut self, function: &'static str, message: String) -> GuestCallError {
        self.has_failed = true;
        self.module.call_error(function, Fault::ContractViolation { message })
    }

    /// Ends the attempt if an answer has a list of more than [`MAX_LIST_ITEMS`].
    fn check_count(
        &mut self,
        function: &'static str,
        what: &str,
        count: usize,
    ) -> Result<(), GuestCallError> {
        if count > MAX_LIST_ITEMS {
            let message = format!("{count} {what} exceed the limit of {MAX_LIST_ITEMS}");
            return Err(self.contract_violation(function, message));
        }
        Ok(())
    }

    /// Checks state that the module wants to keep for the next run.
    fn observed_state(
        &mut self,
        function: &'static str,
        text: Option<String>,
    ) -> Result<Option<CanonicalJson>, GuestCallError> {
        text.map(convert::parse_canonical_json)
            .transpose()
            .map_err(|message| self.contract_violation(function, message))
    }

    fn changes(
        &mut self,
        function: &'static str,
        from: Vec<wit::Change>,
    ) -> Result<Vec<GuestChange>, GuestCallError> {
        self.check_count(function, "changes", from.len())?;
        let changes: Result<Vec<GuestChange>, String> =
            from.into_iter().map(translate::change).collect();
        changes.map_err(|message| self.contract_violation(function, message))
    }
}
