//! Provider instance for one attempt at one resource. Host functions of the attempt call it.
//!
//! The first call creates the instance, which lives as long as the attempt. A trap or an exceeded
//! limit ends the whole attempt, and the error names the provider.

use std::pin::Pin;
use std::time::{Duration, Instant};

use host_functions::HostContext;
use host_functions::contract::Extensible as _;
use host_functions::providers::{
    AttemptState, MAX_STATE_BYTES, ProviderAnswer, ProviderCall, ProviderReply, ProviderSelection,
    SelectedProvider,
};

use super::Provider;
use crate::bindings::exports::runtime::module::provider_lifecycle::Context;
use crate::error::Fault;
use crate::instance::GuestInstance;
use crate::lifecycle::{AttemptLimits, LifecycleState, milliseconds_left};
use crate::worker::TimeLimit;
use crate::worker::protocol::exports::provider_lifecycle as lifecycle;

/// A provider with everything it needs for one resource.
pub struct ProviderSetup {
    pub provider: Provider,
    /// Options as canonical JSON.
    pub options: String,
    /// Host context for the provider's calls, with its own permissions.
    pub host: HostContext,
    /// Memory limit and maximum duration.
    pub limits: AttemptLimits,
}

/// Returns the provider for the host functions of an attempt. It does not run before the first
/// call.
pub fn selected_provider(setup: ProviderSetup) -> Box<dyn SelectedProvider> {
    let ProviderSetup { provider, options, host, limits } = setup;
    Box::new(ProviderInstance {
        provider,
        options,
        limits,
        state: InstanceState::New(Box::new(host)),
    })
}

struct ProviderInstance {
    provider: Provider,
    options: String,
    limits: AttemptLimits,
    state: InstanceState,
}

/// State of the provider's instance.
enum InstanceState {
    New(Box<HostContext>),
    Running(Box<RunningInstance>),
    /// The instance could not be created.
    Failed,
}

struct RunningInstance {
    guest: GuestInstance<LifecycleState>,
    started: Instant,
    limit: Duration,
    has_failed: bool,
}

impl SelectedProvider for ProviderInstance {
    fn selected(&self) -> ProviderSelection {
        let description = self.provider.description();
        ProviderSelection {
            name: description.name.to_string(),
            schema_version: description.schema_version,
        }
    }

    fn call<'a>(
        &'a mut self,
        call: ProviderCall,
        attempt_state: AttemptState,
    ) -> Pin<Box<dyn Future<Output = ProviderAnswer> + Send + 'a>> {
        Box::pin(self.answer(call, attempt_state))
    }

    fn context(&mut self) -> Option<&mut HostContext> {
        match &mut self.state {
            InstanceState::New(host) => Some(host),
            InstanceState::Running(running) => Some(running.guest.host()),
            InstanceState::Failed => None,
        }
    }

    fn extend_deadline(&mut self, by: Duration) {
        if let Some(host) = self.context() {
            host.set_deadline(host.deadline() + by);
        }
        if let InstanceState::Running(running) = &mut self.state {
            running.started += by;
            let deadline = running.guest.host().deadline();
            running.guest.set_time_limit(TimeLimit::Deadline(deadline));
        }
    }
}

impl ProviderInstance {
    async fn answer(&mut self, call: ProviderCall, attempt_state: AttemptState) -> ProviderAnswer {
        let function = function_name(&call);
        self.start(function, &attempt_state).await?;
        let InstanceState::Running(running) = &mut self.state else {
            return Err(self.attempt_error(function, unusable_instance()));
        };
        if running.has_failed {
            return Err(self.attempt_error(function, unusable_instance()));
        }
        let left = attempt_state.deadline.saturating_duration_since(Instant::now());
        let context = Context {
            remaining_ms: milliseconds_left(left),
            staging_name: attempt_state.staging.as_ref().map(|name| name.as_str().to_owned()),
            live: !running.guest.host().node().is_image(),
            more: Vec::new(),
        };
        running.guest.host().set_attempt_state(attempt_state);
        let answer = running.call(call, self.options.clone(), context).await;
        let fault = match answer {
            Ok(Ok(ProviderReply::State(text))) if text.len() > MAX_STATE_BYTES => {
                Fault::ContractViolation {
                    message: format!(
                        "the state has {} bytes, which exceeds the limit of {MAX_STATE_BYTES}",
                        text.len()
                    ),
                }
            }
            Ok(Ok(ProviderReply::Outcome(outcome))) if let Err(message) = outcome.check_keys() => {
                Fault::ContractViolation { message }
            }
            Ok(reply) => return Ok(reply),
            Err(error) => running.guest.classify(&error, running.started, running.limit),
        };
        running.has_failed = true;
        Err(self.attempt_error(function, fault))
    }

    /// Creates the instance on the first call.
    async fn start(
        &mut self,
        function: &'static str,
        attempt_state: &AttemptState,
    ) -> wasmtime::Result<()> {
        if !matches!(self.state, InstanceState::New(_)) {
            return Ok(());
        }
        let InstanceState::New(mut host) =
            std::mem::replace(&mut self.state, InstanceState::Failed)
        else {
            return Ok(());
        };
        let started = Instant::now();
        let limit = self.limits.deadline;
        let deadline = attempt_state.deadline.min(started + limit);
        // With an earlier deadline, a host call could time out and the guest still return an answer.
        host.set_deadline(deadline);
        let state = LifecycleState::new(*host, self.limits.memory_bytes);
        let mut guest =
            GuestInstance::new(self.provider.code(), state, TimeLimit::Deadline(deadline));
        if let Err(error) = guest.instantiate().await {
            return Err(self.attempt_error(function, guest.classify(&error, started, limit)));
        }

        let running = RunningInstance { guest, started, limit, has_failed: false };
        self.state = InstanceState::Running(Box::new(running));
        Ok(())
    }

    /// Creates the error that ends the attempt. It passes through the type's guest unchanged and
    /// names the provider.
    fn attempt_error(&self, function: &'static str, fault: Fault) -> wasmtime::Error {
        wasmtime::Error::new(self.provider.call_error(function, fault))
    }
}

impl RunningInstance {
    async fn call(
        &mut self,
        call: ProviderCall,
        options: String,
        context: Context,
    ) -> ProviderAnswer {
        let guest = &mut self.guest;
        Ok(match call {
            ProviderCall::Inspect { desired } => {
                let arguments = (desired, options, context);
                guest.call(lifecycle::INSPECT, arguments).await?.map(ProviderReply::State)
            }
            ProviderCall::Read { desired } => {
                let arguments = (desired, options, context);
                guest.call(lifecycle::READ, arguments).await?.map(ProviderReply::State)
            }
            ProviderCall::Apply { desired, current } => {
                let arguments = (desired, options, current, context);
                guest.call(lifecycle::APPLY, arguments).await?.map(ProviderReply::Outcome)
            }
            ProviderCall::Refresh { desired } => {
                let arguments = (desired, options, context);
                guest.call(lifecycle::REFRESH, arguments).await?.map(ProviderReply::Outcome)
            }
            ProviderCall::Perform { action, desired } => {
                let arguments = (action, desired, options, context);
                guest.call(lifecycle::PERFORM, arguments).await?.map(ProviderReply::Outcome)
            }
            ProviderCall::Recover { desired, operation } => {
                let arguments = (desired, options, operation, context);
                let answer = guest.call(lifecycle::RECOVER_INTERRUPTED, arguments).await?;
                answer.map(|()| ProviderReply::Recovered)
            }
        })
    }
}

/// Returns the function of the contract that handles a call.
fn function_name(call: &ProviderCall) -> &'static str {
    match call {
        ProviderCall::Inspect { .. } => "inspect",
        ProviderCall::Read { .. } => "read",
        ProviderCall::Apply { .. } => "apply",
        ProviderCall::Refresh { .. } => "refresh",
        ProviderCall::Perform { .. } => "perform",
        ProviderCall::Recover { .. } => "recover-interrupted",
    }
}

fn unusable_instance() -> Fault {
    Fault::ContractViolation {
        message: "the instance failed before and cannot be used again".into(),
    }
}
