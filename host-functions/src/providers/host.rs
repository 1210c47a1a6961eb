//! Host functions of `providers`: each authorises the call and forwards it to the provider.

use host_access::text::truncate;
use host_access::{AccessRequest, Phase};
use host_base::error::{HostCallError, MAX_ERROR_TEXT_BYTES};

use super::{AttemptState, MAX_STATE_BYTES, ProviderCall, ProviderReply, requests};
use crate::shared::bindings::runtime::host::providers;
use crate::shared::bindings::runtime::host::results::{
    self, Diagnostic, EffectClass, Failure, InterruptedOperation, LifecycleError, Outcome,
};
use crate::shared::context::{HostContext, into_trap};
use crate::shared::trace::{Call, Trace};

type Answer<T> = wasmtime::Result<Result<T, LifecycleError>>;

impl results::Host for HostContext {}

impl providers::Host for HostContext {
    async fn selected(&mut self) -> Result<providers::Provider, HostCallError> {
        let super::ProviderSelection { name, schema_version } = self.selected_traced()?;
        Ok(providers::Provider { name, schema_version })
    }

    async fn inspect(&mut self, desired: String) -> Answer<String> {
        self.state(requests::inspect(), ProviderCall::Inspect { desired }).await
    }

    async fn read(&mut self, desired: String) -> Answer<String> {
        self.state(requests::read(), ProviderCall::Read { desired }).await
    }

    async fn apply(&mut self, desired: String, current: String) -> Answer<Outcome> {
        self.outcome(requests::apply(), ProviderCall::Apply { desired, current }).await
    }

    async fn refresh(&mut self, desired: String) -> Answer<Outcome> {
        self.outcome(requests::refresh(), ProviderCall::Refresh { desired }).await
    }

    async fn perform(&mut self, action: String, desired: String) -> Answer<Outcome> {
        self.outcome(requests::perform(&action), ProviderCall::Perform { action, desired }).await
    }

    async fn recover(&mut self, desired: String, operation: InterruptedOperation) -> Answer<()> {
        let answer = self
            .call_provider(&requests::recover(), ProviderCall::Recover { desired, operation })
            .await?;
        Ok(answer.map(drop))
    }
}

/// Calls that a [trace](crate::shared::trace) can repeat.
impl HostContext {
    pub(crate) fn selected_traced(&mut self) -> Result<super::ProviderSelection, HostCallError> {
        self.authorize(&requests::selected())?;
        let provider = self.provider().ok_or_else(|| {
            HostCallError::Other("another call to the provider is still running".to_owned())
        })?;
        let selected = provider.selected();
        self.trace_debug(&selected, || Call::Selected);
        Ok(selected)
    }

    /// Repeats the host calls of the provider, instead of a call to it. Returns `None` if an answer
    /// differs.
    pub(crate) fn repeat_provider(&mut self, calls: &Trace, full: bool) -> Option<()> {
        let phase = self.phase();
        let attempt_state = self.attempt_state();
        self.authorize(&if phase == Phase::Inspect {
            requests::inspect()
        } else {
            requests::read()
        })
        .ok()?;
        let mut provider = self.take_provider()?;
        let again = provider.context().and_then(|own| {
            own.set_attempt_state(attempt_state);
            own.repeat(calls, phase, full)
        });
        self.set_provider(provider);
        let calls = again?;
        self.trace_answer(&(), || Call::Provider { calls });
        Some(())
    }

    fn attempt_state(&self) -> AttemptState {
        AttemptState {
            phase: self.phase(),
            gate: self.gate(),
            staging: self.staging().cloned(),
            deadline: self.deadline(),
        }
    }
}

impl HostContext {
    async fn state(&mut self, request: AccessRequest, forwarded: ProviderCall) -> Answer<String> {
        match self.call_provider(&request, forwarded).await? {
            Ok(ProviderReply::State(text)) => Ok(Ok(text)),
            Ok(_) => {
                Err(wasmtime::Error::msg("the provider returned the result of another function"))
            }
            Err(error) => Ok(Err(error)),
        }
    }

    async fn outcome(
        &mut self,
        request: AccessRequest,
        forwarded: ProviderCall,
    ) -> Answer<Outcome> {
        match self.call_provider(&request, forwarded).await? {
            Ok(ProviderReply::Outcome(outcome)) => Ok(Ok(outcome)),
            Ok(_) => {
                Err(wasmtime::Error::msg("the provider returned the result of another function"))
            }
            Err(error) => Ok(Err(error)),
        }
    }

    /// Authorises a call and forwards it to the provider. Adds the provider's denials, changes and
    /// messages to this attempt, even after a failure.
    async fn call_provider(
        &mut self,
        request: &AccessRequest,
        forwarded: ProviderCall,
    ) -> Answer<ProviderReply> {
        if let Err(error) = self.authorize(request).and_then(|()| check_size(&forwarded)) {
            return to_provider_error(error).map(Err);
        }
        let attempt_state = self.attempt_state();
        let is_traced = self.tracer.is_some()
            && matches!(forwarded, ProviderCall::Inspect { .. } | ProviderCall::Read { .. });
        let Some(mut provider) = self.take_provider() else {
            return to_provider_error(HostCallError::Other(
                "another call to the provider is still running".to_owned(),
            ))
            .map(Err);
        };
        if let Some(own) = provider.context()
            && is_traced
        {
            own.start_trace();
        }
        let answer = provider.call(forwarded, attempt_state).await;
        if let Some(own) = provider.context() {
            if let (Some(calls), Ok(Ok(_))) = (own.take_trace(), &answer) {
                self.trace_answer(&(), || Call::Provider { calls });
            }
            self.merge_provider_log(own);
        }
        self.set_provider(provider);
        answer
    }
}

fn check_size(call: &ProviderCall) -> Result<(), HostCallError> {
    let texts = match call {
        ProviderCall::Inspect { desired }
        | ProviderCall::Read { desired }
        | ProviderCall::Refresh { desired } => [desired, ""],
        ProviderCall::Apply { desired, current } => [desired, current.as_str()],
        ProviderCall::Perform { action, desired } => [action, desired.as_str()],
        ProviderCall::Recover { desired, operation } => [desired, operation.staging_name.as_str()],
    };
    match texts.into_iter().find(|text| text.len() > MAX_STATE_BYTES) {
        Some(text) => Err(HostCallError::TooLarge(format!(
            "a state of {} bytes exceeds the limit of {MAX_STATE_BYTES} bytes",
            text.len()
        ))),
        None => Ok(()),
    }
}

/// Converts an error of the host to the error that the resource type receives. Nothing has changed
/// at this point.
fn to_provider_error(error: HostCallError) -> wasmtime::Result<LifecycleError> {
    if matches!(error, HostCallError::Trap(_)) {
        return Err(into_trap(error));
    }
    let denied = matches!(error, HostCallError::Denied(_));
    let diagnostic = Diagnostic {
        attribute: None,
        message: truncate(error.to_string(), MAX_ERROR_TEXT_BYTES),
        hint: None,
    };
    let failure = Failure { effect_class: EffectClass::BeforeChange, diagnostic };
    Ok(if denied { LifecycleError::Denied(failure) } else { LifecycleError::Failed(failure) })
}

#[cfg(test)]
mod root_tests {
    use std::pin::Pin;
    use std::sync::Arc;
    use std::sync::atomic::Ordering;
    use std::time::Duration;

    use host_access::{ModuleLabel, Permissions};
    use providers::Host as _;

    use super::super::{ProviderAnswer, ProviderSelection, SelectedProvider};
    use super::*;
    use crate::shared::testing::{
        STAGING, TestAssets, TestAttempt, all_permissions, attempt_on, effect,
    };

    /// Provider that writes a file with its own permissions when it is asked to apply.
    struct WritingProvider {
        own: HostContext,
        path: &'static str,
    }

    impl SelectedProvider for WritingProvider {
        fn selected(&self) -> ProviderSelection {
            ProviderSelection { name: "writer".into(), schema_version: 2 }
        }

        fn call<'a>(
            &'a mut self,
            call: ProviderCall,
            attempt_state: AttemptState,
        ) -> Pin<Box<dyn Future<Output = ProviderAnswer> + Send + 'a>> {
            self.own.set_attempt_state(attempt_state);
            let reply = match call {
                ProviderCall::Read { desired } => ProviderReply::State(desired),
                _ => {
                    let written = crate::shared::testing::put_at(&mut self.own, self.path);
                    let output = Some(
                        written.map_or_else(|error| error.to_string(), |()| "written".to_owned()),
                    );
                    ProviderReply::Outcome(Outcome {
                        outputs: None,
                        unchanged: false,
                        executed: false,
                        handled_refresh: false,
                        output,
                        more: Vec::new(),
                    })
                }
            };
            Box::pin(std::future::ready(Ok(Ok(reply))))
        }

        fn context(&mut self) -> Option<&mut HostContext> {
            Some(&mut self.own)
        }

        fn extend_deadline(&mut self, by: Duration) {
            self.own.set_deadline(self.own.deadline() + by);
        }
    }

    fn attempt(path: &'static str) -> TestAttempt {
        let permissions =
            Permissions { provider: Some("writer".into()), ..all_permissions("thing.a") };
        let mut attempt = TestAttempt::with(permissions);
        let module = ModuleLabel { name: "thing_writer".into(), digest: "sha256:x".into() };
        let permissions = Permissions {
            module,
            effects: vec![effect("/srv", &["read", "write"]), effect("/etc", &["read"])],
            ..all_permissions("thing.a")
        };
        let node = Arc::clone(attempt.context.node());
        let own =
            attempt_on(node, permissions, Arc::new(TestAssets::default()), attempt.gate.clone());
        attempt.context.set_provider(Box::new(WritingProvider { own, path }));
        attempt
    }

    /// Polls a future that must be ready at once.
    fn now<T>(future: impl Future<Output = T>) -> T {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        match std::pin::pin!(future).poll(&mut context) {
            std::task::Poll::Ready(value) => value,
            std::task::Poll::Pending => panic!("it waits"),
        }
    }

    #[test]
    #[ignore = "needs root"]
    fn provider_change_counts_for_attempt() {
        let mut attempt = attempt("/srv");
        let output = now(attempt.context.apply("{}".into(), "{}".into())).unwrap().unwrap().output;
        assert_eq!(output.as_deref(), Some("written"));
        assert!(attempt.context.may_have_changed(), "the provider's change is the attempt's");
        assert!(attempt.host("/srv").exists());
        let records = attempt.context.node().audit().records();
        let commit = records.iter().find(|record| record.call == "files.staged.commit").unwrap();
        assert_eq!((commit.resource.as_str(), commit.module.as_str()), ("thing.a", "thing_writer"));
    }

    #[test]
    #[ignore = "needs root"]
    fn provider_denial_counts_for_attempt() {
        let mut attempt = attempt("/etc");
        let output =
            now(attempt.context.apply("{}".into(), "{}".into())).unwrap().unwrap().output.unwrap();
        assert!(output.contains("the resource's effects do not allow"), "{output}");
        let denial = attempt.context.denied_change().expect("it counts");
        assert_eq!(denial.call, "files.object.stage");
        assert!(!attempt.host("/etc").exists());
    }

    #[test]
    #[ignore = "needs root"]
    fn provider_inherits_phase_and_intent() {
        let mut attempt = attempt("/srv");
        attempt.context.set_phase(Phase::Check);
        assert!(matches!(
            now(attempt.context.apply("{}".into(), "{}".into())).unwrap(),
            Err(LifecycleError::Denied(_))
        ));
        assert_eq!(now(attempt.context.read("{}".into())).unwrap().unwrap(), "{}");
        attempt.context.set_phase(Phase::Inspect);
        assert!(matches!(
            now(attempt.context.read("{}".into())).unwrap(),
            Err(LifecycleError::Denied(_))
        ));
        attempt.context.set_phase(Phase::Apply);
        attempt.gate.0.store(false, Ordering::SeqCst);
        assert!(
            matches!(
                now(attempt.context.refresh("{}".into())).unwrap(),
                Err(LifecycleError::Denied(_))
            ),
            "no intent"
        );
        let operation = InterruptedOperation {
            staging_name: STAGING.into(),
            reason: results::OperationReason::Converge,
        };
        assert!(matches!(
            now(attempt.context.recover("{}".into(), operation)).unwrap(),
            Err(LifecycleError::Denied(_))
        ));
    }

    #[test]
    #[ignore = "needs root"]
    fn oversized_state_is_rejected() {
        let mut attempt = attempt("/srv");
        let huge = "x".repeat(MAX_STATE_BYTES + 1);
        let Err(LifecycleError::Failed(failure)) = now(attempt.context.read(huge)).unwrap() else {
            panic!()
        };
        assert!(
            failure.diagnostic.message.contains("limit of 4194304"),
            "{}",
            failure.diagnostic.message
        );
        let _ = now(attempt.context.read("{}".into()));
        let provider = now(attempt.context.selected()).unwrap();
        assert_eq!((provider.name.as_str(), provider.schema_version), ("writer", 2));
        assert!(matches!(
            attempt.context.take_provider().unwrap().context().map(|own| own.phase()),
            Some(Phase::Apply)
        ));
        let answer: Result<Arc<str>, _> =
            now(attempt.context.read("{}".into())).unwrap().map(Into::into);
        assert!(matches!(answer, Err(LifecycleError::Failed(_))), "it is not entered twice");
    }
}
