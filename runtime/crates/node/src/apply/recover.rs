//! Recovery: settles the changes that earlier runs left open. Each module makes its object safe to
//! check and apply again.
//!
//! This does not mean that the old operation succeeded: the resource is checked like any other
//! afterwards. If the module cannot do it, a change of a lost run stays open and blocks its
//! resource. A change that failed in a completed run blocks only if the module says that a check
//! would miss what it left. Only the node's journal decides what is open, never a clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::terminal::line;
use host_base::assets::{AssetSource, NoAssets};
use host_functions::{HostContext, Node};
use runtime_engine::{
    Attempt, AttemptError, AttemptLimits, InterruptedOperation, LifecycleContext, OperationReason,
    ValidatedState, canonical_json, on_large_stack,
};
use runtime_model::desired_state::{DesiredState, RecordedProvider};
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::report::{EffectClass, ReportedPhase};
use runtime_state::OpenIntent;
use runtime_state::journal::{
    IntentOperation, IntentResolution, IntentToken, JournalError, JournalHandle,
};
use serde_json::Value as Json;

use super::gate::open_gate;
use super::{denials, group, verdict};
use crate::admission::{AdmittedModule, AdmittedProviders};
use crate::resolve::{ResolvedProvider, permissions};

/// Hint for the operator if neither the module nor the host has a better one.
const DEFAULT_HINT: &str = "check the object on the node, and run again; if recovery still fails, pass a bundle with a fixed \
                          version of the module to `runtime recover`";

/// Reason why an operation stays open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnresolvedIntent {
    pub reason: String,
    /// Advice for the operator.
    pub hint: Option<String>,
    /// True if the module has found a part of the change that it can neither complete nor remove.
    pub has_leftover: bool,
}

/// Modules that recovery can use.
#[derive(Clone, Copy)]
pub struct RecoveryModules<'m> {
    pub types: &'m BTreeMap<TypeName, AdmittedModule>,
    pub providers: &'m AdmittedProviders,
}

/// Result of a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SettledIntents {
    /// Resources whose operation was settled.
    pub recovered: Vec<ResourceId>,
    /// Resources whose operation is still open.
    pub unresolved: BTreeMap<ResourceId, UnresolvedIntent>,
    /// Time that recovery used of each resource's deadline.
    pub recovery_time: BTreeMap<ResourceId, Duration>,
}

/// Settles the intents in `open` with `modules`, one at a time and in the given order.
pub async fn recover(
    open: &[OpenIntent],
    modules: &RecoveryModules<'_>,
    node: &Arc<Node>,
    journal: &JournalHandle,
) -> Result<SettledIntents, JournalError> {
    let mut recovery = SettledIntents::default();

    for intent in open {
        let began = Instant::now();
        let recovered = recover_one(intent, modules, node, journal).await?;
        *recovery.recovery_time.entry(intent.resource.clone()).or_default() += began.elapsed();

        match recovered {
            Ok(()) => recovery.recovered.push(intent.resource.clone()),
            Err(unresolved) if intent.status.is_lost() || unresolved.has_leftover => {
                drop(recovery.unresolved.insert(intent.resource.clone(), unresolved))
            }
            Err(UnresolvedIntent { reason, .. }) => {
                journal.resolve(
                    journal.adopt(intent),
                    IntentResolution::Abandoned,
                    Some(reason),
                )?;
                recovery.recovered.push(intent.resource.clone());
            }
        }
    }

    journal.flush().await?;
    Ok(recovery)
}

async fn recover_one(
    intent: &OpenIntent,
    modules: &RecoveryModules<'_>,
    node: &Arc<Node>,
    journal: &JournalHandle,
) -> Result<Result<(), UnresolvedIntent>, JournalError> {
    // Processes of the interrupted change must end first, or they would go on changing the object.
    if let Some(path) = &intent.cgroup
        && let Err(why) = group::end_processes(path)
    {
        let reason = format!("cannot end the processes of the change: {why}");
        return Ok(Err(UnresolvedIntent {
            reason,
            hint: Some("end these processes, and run again".into()),
            has_leftover: false,
        }));
    }

    if let IntentOperation::Perform(_) = intent.operation {
        // A shared action has no object to repair. The next check finds out if it is still needed.
        journal.resolve(journal.adopt(intent), IntentResolution::Recovered, None)?;
        return Ok(Ok(()));
    }

    let admitted = match usable_module(intent, modules.types) {
        Ok(admitted) => admitted,
        Err(unresolved) => return Ok(Err(unresolved)),
    };

    let token = journal.adopt(intent);
    match run_module_recovery(intent, (admitted, modules.providers), node, &token).await {
        Ok(()) => {
            journal.resolve(token, IntentResolution::Recovered, None)?;
            Ok(Ok(()))
        }
        Err(unresolved) => Ok(Err(unresolved)),
    }
}

/// Returns a module that can recover the operation: the same component, or one with the same
/// schema version.
fn usable_module<'a>(
    intent: &OpenIntent,
    modules: &'a BTreeMap<TypeName, AdmittedModule>,
) -> Result<&'a AdmittedModule, UnresolvedIntent> {
    let type_name = &intent.resource.type_name;
    let found = modules.get(type_name).filter(|admitted| {
        admitted.module.digest() == intent.component
            || admitted.module.description().schema_version == intent.schema_version
    });

    found.ok_or_else(|| UnresolvedIntent {
        reason: format!(
            "no available module can recover the change that `{type_name}` {} started",
            intent.component.short()
        ),
        hint: Some(format!(
            "pass a bundle with the component {} to `runtime recover`",
            intent.component
        )),
        has_leftover: false,
    })
}

async fn run_module_recovery(
    intent: &OpenIntent,
    (admitted, providers): (&AdmittedModule, &AdmittedProviders),
    node: &Arc<Node>,
    token: &IntentToken,
) -> Result<(), UnresolvedIntent> {
    let recorded: Json =
        serde_json::from_str(&intent.desired).map_err(|error| without_hint(error.to_string()))?;
    let desired_state = DesiredState::read(recorded, admitted.module.description().has_providers)
        .map_err(without_hint)?;
    let desired = &desired_state.desired;
    let validated = on_large_stack(|| admitted.validate(desired)).map_err(without_hint)?;

    let limits = permissions::limits_for(admitted, &validated.semantics, None);
    let mut permissions = permissions::for_effects(
        admitted,
        &intent.resource,
        &validated.footprint.effects,
        &validated.semantics,
    );

    let provider = match &desired_state.provider {
        None => None,
        Some(recorded) => {
            Some(usable_provider(intent, recorded, desired, &validated, providers, limits)?)
        }
    };
    permissions.provider = provider.as_ref().map(|provider| provider.name().to_string());

    let assets: Arc<dyn AssetSource> = Arc::new(NoAssets);
    let mut host = HostContext::new(
        Arc::clone(node),
        permissions,
        Arc::clone(&assets),
        Instant::now() + limits.deadline,
    );
    if let Some(provider) = &provider {
        provider.attach(&mut host, node, &assets);
    }
    open_gate(&mut host, token);

    let mut attempt = Attempt::start(&admitted.module, host, limits)
        .await
        .map_err(|error| without_hint(error.to_string()))?;

    let staging_name = token.staging_name().to_string();
    let operation = InterruptedOperation {
        staging_name: staging_name.clone(),
        reason: operation_reason(&intent.operation),
    };
    let reason =
        LifecycleContext { staging_name: Some(staging_name), ..LifecycleContext::default() };
    let desired = canonical_json(desired).map_err(without_hint)?;
    let ended = attempt.recover(&desired, &operation, &reason).await;

    let activity = denials::attempt_activity(&mut attempt);
    let module = intent.resource.type_name.as_str();
    let has_leftover = matches!(&ended, Err(AttemptError::Module(error)) if error.effect == EffectClass::PartialChange);
    let verdict = match ended {
        Ok(()) if attempt.host().denied_change().is_none() => {
            attempt.host().discard_left_over();
            return Ok(());
        }
        Ok(()) => verdict::of_denial(module, ReportedPhase::Recover, &activity),
        Err(error) => verdict::of_error(module, ReportedPhase::Recover, error, &activity),
    };

    let hint = verdict.failure.hint.as_deref().map_or_else(|| DEFAULT_HINT.into(), line);
    Err(UnresolvedIntent { reason: line(&verdict.failure.message), hint: Some(hint), has_leftover })
}

/// Returns a provider that can recover its part: the same component, or one with the same schema
/// version.
fn usable_provider(
    intent: &OpenIntent,
    recorded: &RecordedProvider,
    desired: &Json,
    validated: &ValidatedState,
    providers: &AdmittedProviders,
    limits: AttemptLimits,
) -> Result<ResolvedProvider, UnresolvedIntent> {
    let type_name = &intent.resource.type_name;
    let found = providers.get(type_name).and_then(|known| known.get(&recorded.provider)).filter(
        |admitted| {
            let provider = &admitted.provider;
            provider.digest() == recorded.component
                || provider.description().schema_version == recorded.schema_version
        },
    );
    let admitted = found.ok_or_else(|| UnresolvedIntent {
        reason: format!(
            "no available module can recover the change that the provider `{}` of `{type_name}` {} started",
            recorded.provider,
            recorded.component.short()
        ),
        hint: Some(format!("pass a bundle with the component {} to `runtime recover`", recorded.component)),
        has_leftover: false,
    })?;

    let validated_options =
        on_large_stack(|| admitted.validate(&recorded.options, &validated.footprint, desired));
    let validated_options = validated_options.map_err(without_hint)?;

    let effects: Vec<_> = validated
        .footprint
        .effects
        .iter()
        .chain(&validated_options.footprint.effects)
        .cloned()
        .collect();
    let resource = (&intent.resource, &validated.semantics);
    ResolvedProvider::new(
        admitted,
        resource,
        &effects,
        (recorded.options.clone(), &validated_options.semantics),
        limits,
    )
    .map_err(without_hint)
}

fn without_hint(reason: String) -> UnresolvedIntent {
    UnresolvedIntent { reason, hint: None, has_leftover: false }
}

fn operation_reason(operation: &IntentOperation) -> OperationReason {
    match operation {
        IntentOperation::Converge(_) | IntentOperation::Perform(_) => OperationReason::Converge,
        IntentOperation::Refresh => OperationReason::Refresh,
    }
}
