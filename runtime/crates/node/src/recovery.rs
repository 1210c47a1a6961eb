//! Settles the changes that earlier runs left open. Used by `runtime recover`, and by each apply
//! before it resolves the catalog.

use std::collections::BTreeMap;

use runtime_bundle::BundleFile;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_state::journal::{IntentResolution, Journal, random_run_id};
use runtime_state::{OpenIntent, RunEnding, RunKind, RunStart, Store};

use crate::admission::{AdmittedBundle, BuiltinModules};
use crate::apply::UnresolvedIntent;
use crate::context::RunContext;
use crate::error::NodeError;
use crate::request::NodeRequest;
use crate::session::{LockedState, Session};
use crate::time::now_unix_ms;
use crate::{admission, apply};

/// Result of a recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "an unresolved change blocks its resource"]
pub struct Recovery {
    /// Resources whose interrupted change was settled.
    pub recovered: Vec<ResourceId>,
    /// Resources whose change is still open, with the reason.
    pub unresolved: BTreeMap<ResourceId, UnresolvedIntent>,
}

/// Settles the open changes of all owners, with the modules of this program and of the request's
/// bundle. Those of the `accepted` resources are settled even if their module cannot do it.
///
/// # Errors
/// If the state or the bundle cannot be used.
pub fn recover(request: &NodeRequest, accepted: &[ResourceId]) -> Result<Recovery, NodeError> {
    let bundle = request.bundle.as_ref().map(BundleFile::open).transpose()?;
    let state = LockedState::Exclusive(Some(Store::open(&request.location())?));
    request.require_policy(state.view())?;
    let mut session = Session::new(request, state)?;
    session.context.node.protect(&request.state_dir)?;

    crate::undo::complete_interrupted(&mut session)?;

    let mut store = session.state.take_store().expect("the lock is exclusive");
    let context = &session.context;
    let admitted = bundle.map(|bundle| context.admit(bundle)).transpose()?;

    let id = random_run_id();
    store.begin_run(&RunStart {
        author: None,
        run: id.clone(),
        kind: RunKind::Recover,
        owner: None,
        at: now_unix_ms(),
    })?;

    let (mut store, mut recovery) =
        settle_open(store, &id, None, admitted.as_ref(), (request, context))?;
    for intent in store
        .view()
        .open_intents(None)?
        .into_iter()
        .filter(|intent| accepted.contains(&intent.resource))
    {
        store.resolve(
            &id,
            intent.intent,
            IntentResolution::Abandoned,
            Some("accepted by the operator"),
        )?;
        recovery.unresolved.remove(&intent.resource);
        recovery.recovered.push(intent.resource);
    }

    let ending =
        if recovery.unresolved.is_empty() { RunEnding::Converged } else { RunEnding::Unresolved };
    store.end_run(
        &id,
        ending,
        now_unix_ms(),
        describe_unresolved(&recovery.unresolved).as_deref(),
    )?;
    Ok(Recovery { recovered: recovery.recovered, unresolved: recovery.unresolved })
}

/// Returns a line for each resource that could not be recovered, for the record of the run.
fn describe_unresolved(unresolved: &BTreeMap<ResourceId, UnresolvedIntent>) -> Option<String> {
    let lines: Vec<String> = unresolved
        .iter()
        .map(|(id, open)| format!("`{id}` is unresolved: {}", open.reason))
        .collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Settles the open changes of `owner`. A plan, which has no `id`, only finds them.
pub(crate) fn settle(
    session: &mut Session<'_>,
    id: Option<&RunId>,
    owner: &OwnerName,
    admitted: Option<&AdmittedBundle>,
) -> Result<apply::SettledIntents, NodeError> {
    let Some((store, id)) = session.state.take_store().zip(id) else {
        let unresolved = interrupted_resources(&session.state.view().open_intents(Some(owner))?);
        return Ok(apply::SettledIntents { unresolved, ..Default::default() });
    };
    let (store, settled) =
        settle_open(store, id, Some(owner), admitted, (session.request, &session.context))?;
    session.state.put_back(store);
    Ok(settled)
}

/// Settles the open changes of `owner`, or of all owners.
fn settle_open(
    mut store: Store,
    id: &RunId,
    owner: Option<&OwnerName>,
    admitted: Option<&AdmittedBundle>,
    (request, context): (&NodeRequest, &RunContext),
) -> Result<(Store, apply::SettledIntents), NodeError> {
    let open = store.view().open_intents(owner)?;
    if open.is_empty() {
        return Ok((store, apply::SettledIntents::default()));
    }

    // A recovery can make links and move secrets, and the run may end before it takes its claims.
    let known = context
        .persist_marks(&request.state_dir)
        .and_then(|()| modules_for(&open, admitted, context))
        .map_err(|error| end_early(&mut store, id, error))?;
    let modules = apply::RecoveryModules { types: &known.modules, providers: &known.providers };

    let journal = Journal::start(store, id.clone()).map_err(NodeError::Thread)?;
    let recovery =
        context.runtime.block_on(apply::recover(&open, &modules, &context.node, &journal.handle()));
    let mut store = journal.finish()?;

    match recovery {
        Ok(mut recovery) => {
            let secrets = context.node.known_secrets();
            recovery.unresolved.values_mut().for_each(|intent| secrets.mask(&mut intent.reason));
            Ok((store, recovery))
        }
        Err(error) => Err(end_early(&mut store, id, error.into())),
    }
}

/// Records that the run ended before it reached any resource, and returns `error`, the reason.
pub(crate) fn end_early(store: &mut Store, id: &RunId, error: NodeError) -> NodeError {
    let ending = match error {
        NodeError::Claims(_) | NodeError::Conflicts(_) => RunEnding::Refused,
        _ => RunEnding::Failed,
    };
    // If the record cannot be written either, `error` is still the one to report.
    let _ = store.end_run(id, ending, now_unix_ms(), Some(&error.to_string()));
    error
}

/// Returns the modules of the bundle, and the built-in ones if the bundle lacks a type. A resource
/// with an open change may no longer be declared.
fn modules_for(
    open: &[OpenIntent],
    admitted: Option<&AdmittedBundle>,
    context: &RunContext,
) -> Result<BuiltinModules, NodeError> {
    let has_type = |admitted: &AdmittedBundle| {
        open.iter().all(|intent| admitted.modules.contains_key(&intent.resource.type_name))
    };
    let mut known = match admitted {
        Some(admitted) if has_type(admitted) => BuiltinModules::default(),
        _ => {
            let types: Vec<_> =
                open.iter().map(|intent| intent.resource.type_name.as_str()).collect();
            admission::builtin_modules(&types, &context.policy, &context.engine)?
        }
    };

    if let Some(admitted) = admitted {
        known.modules.extend(admitted.modules.clone());
        // Built-in providers serve only built-in types.
        known
            .providers
            .retain(|name, _| known.modules.get(name).is_none_or(|module| module.grant.builtin));
        for (type_name, of_type) in admitted.providers.clone() {
            known.providers.entry(type_name).or_default().extend(of_type);
        }
    }

    known.modules.retain(|name, module| {
        let mut of_type = open.iter().filter(|intent| intent.resource.type_name == *name);
        of_type.all(|intent| context.foreign_modules.may_inherit(module, intent.component))
    });
    Ok(known)
}

/// Returns the resources whose change was interrupted. A plan does not recover them, so they are
/// blocked in it.
fn interrupted_resources(open: &[OpenIntent]) -> BTreeMap<ResourceId, UnresolvedIntent> {
    let unresolved = |intent: &OpenIntent| UnresolvedIntent {
        reason: format!("run {} did not finish the change", intent.run),
        hint: Some("apply the bundle again, or run `runtime recover`".into()),
        has_leftover: false,
    };
    open.iter()
        .filter(|intent| intent.status.is_lost())
        .map(|intent| (intent.resource.clone(), unresolved(intent)))
        .collect()
}
