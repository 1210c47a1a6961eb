//! Inspects the node with the help of the modules, before the first check: dynamic claims of each
//! resource, and conflicts within each type.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use host_access::is_qualifier;
use host_access::text::escape;
use host_base::assets::AssetSource;
use host_functions::Node;
use runtime_engine::{
    Attempt, AttemptError, CompositionConflict, GuestCallError, LifecycleContext, LifecycleError,
    ModuleDiagnostic, NodeFootprint,
};
use runtime_model::catalog::Claim;
use runtime_model::ids::TypeName;
use runtime_model::report::{EffectClass, Failure, ReportedPhase, ResourceReport};
use runtime_policy::Refusal;
use tokio::runtime::Handle;

use super::{NodeResource, ResolvedResource, RunAssets, TypeGroups};
use crate::ending::Ending;

/// Data for an inspection.
pub(super) struct Inspection<'a> {
    node: &'a Arc<Node>,
    assets: &'a Arc<RunAssets>,
    groups: &'a TypeGroups,
}

impl<'a> Inspection<'a> {
    pub(super) fn new(
        node: &'a Arc<Node>,
        assets: &'a Arc<RunAssets>,
        groups: &'a TypeGroups,
    ) -> Self {
        Self { node, assets, groups }
    }

    /// Adds the result of the safety inspection to each resource, and returns the conflicts. A
    /// resource whose inspection fails ends here.
    pub(super) fn run(
        self,
        resources: &mut [NodeResource],
        parallelism: usize,
        runtime: &Handle,
    ) -> Vec<CompositionConflict> {
        let inspect = |planned: &mut NodeResource| {
            let NodeResource::Resolved(resolved) = planned else { return };
            match runtime.block_on(self.safety(resolved)) {
                Ok(safety) => resolved.set_safety(safety),
                Err(failure) => *planned = NodeResource::Ended(failure.to_report(resolved)),
            }
        };

        // The first resource of a type shows if the others have to ask the node. Those do it in
        // parallel.
        let mut types = BTreeSet::new();
        let mut others = Vec::new();
        for planned in resources.iter_mut() {
            let NodeResource::Resolved(resolved) = planned else { continue };
            let type_name = &resolved.id().type_name;
            if self.groups.lacks_safety_inspection(type_name) || types.insert(type_name.clone()) {
                inspect(planned);
            } else {
                others.push(planned);
            }
        }

        let share = others.len().div_ceil(parallelism.max(1)).max(1);
        thread::scope(|scope| {
            for share in others.chunks_mut(share) {
                scope.spawn(|| share.iter_mut().for_each(|planned| inspect(planned)));
            }
        });

        self.groups
            .types()
            .iter()
            .flat_map(|name| runtime.block_on(self.conflicts(name, resources)))
            .collect()
    }

    /// Inspects a resource that was resolved during the run. It can no longer take claims, so its
    /// claims must lie within those of its declaration. From then on it counts in the conflict
    /// check of its type, unless it has a conflict itself.
    pub(super) async fn inspect_deferred(
        &self,
        resolved: &mut ResolvedResource,
    ) -> Result<(), Box<ResourceReport>> {
        let safety = self.safety(resolved).await.map_err(|failure| failure.to_report(resolved))?;
        if let Some(claim) = resolved.claims_not_held(safety.claims.clone()).first() {
            return Err(InspectionFailure::undeclared(claim).to_report(resolved));
        }

        resolved.set_safety(safety);
        self.groups.add(resolved);

        let conflicts = self.conflicts_of_type(resolved).await;
        let own_conflict = conflicts.map(|conflicts| {
            conflicts.into_iter().find(|conflict| conflict.resources.contains(resolved.id()))
        });
        let failed = match own_conflict {
            Ok(None) => return Ok(()),
            Ok(Some(conflict)) => InspectionFailure::refused(conflict.message, None),
            Err(failure) => failure,
        };

        self.groups.remove(resolved.id());
        Err(failed.to_report(resolved))
    }

    async fn safety(
        &self,
        resolved: &ResolvedResource,
    ) -> Result<NodeFootprint, InspectionFailure> {
        self.check_capabilities(resolved).await?;
        if self.groups.lacks_safety_inspection(&resolved.id().type_name) {
            return Ok(NodeFootprint::default());
        }
        let mut attempt = self.attempt(resolved).await?;
        let safety = self.groups.safety(&mut attempt, resolved, &LifecycleContext::default()).await;
        let safety = trusted_answer(safety, &mut attempt)?.unwrap_or_default();
        resolved.refused_claims(&safety.claims).map_or(Ok(safety), |refusal| Err(refusal.into()))
    }

    /// Fails if the module lists the capabilities of the node, and the resource needs one that is
    /// missing.
    async fn check_capabilities(
        &self,
        resolved: &ResolvedResource,
    ) -> Result<(), InspectionFailure> {
        let type_name = &resolved.id().type_name;
        let offered = match self.groups.offered_capabilities(type_name) {
            Some(offered) => offered,
            None => {
                let mut attempt = self.attempt(resolved).await?;
                let offered = attempt.capabilities().await;
                self.groups
                    .note_offered_capabilities(type_name, trusted_answer(offered, &mut attempt)?)
            }
        };

        match resolved.capabilities().iter().find(|needed| {
            !offered.is_empty() && !offered.contains(needed) && !is_qualifier(needed)
        }) {
            Some(needed) => Err(InspectionFailure::missing_capability(needed)),
            None => Ok(()),
        }
    }

    /// Returns the conflicts within a type. If the module fails, every resource of the type ends.
    async fn conflicts(
        &self,
        type_name: &TypeName,
        resources: &mut [NodeResource],
    ) -> Vec<CompositionConflict> {
        let representative = resources.iter().find_map(|planned| match planned {
            NodeResource::Resolved(resolved) if resolved.id().type_name == *type_name => {
                Some(resolved)
            }
            _ => None,
        });
        let Some(representative) = representative else { return Vec::new() };

        match self.conflicts_of_type(representative).await {
            Ok(conflicts) => conflicts,
            Err(failure) => {
                for planned in resources.iter_mut() {
                    if let NodeResource::Resolved(resolved) = planned
                        && resolved.id().type_name == *type_name
                    {
                        *planned = NodeResource::Ended(failure.to_report(resolved));
                    }
                }
                Vec::new()
            }
        }
    }

    /// Returns the conflicts within the type of `resolved`.
    async fn conflicts_of_type(
        &self,
        resolved: &ResolvedResource,
    ) -> Result<Vec<CompositionConflict>, InspectionFailure> {
        let mut attempt = self.attempt(resolved).await?;
        let conflicts = self
            .groups
            .conflicts(&mut attempt, &resolved.id().type_name, &LifecycleContext::default())
            .await;
        trusted_answer(conflicts, &mut attempt)
    }

    async fn attempt(&self, resolved: &ResolvedResource) -> Result<Attempt, InspectionFailure> {
        let assets = Arc::clone(self.assets) as Arc<dyn AssetSource>;
        let host = resolved.host(self.node, &assets, Instant::now());
        Ok(Attempt::start(resolved.module(), host, resolved.limits()).await?)
    }
}

/// Returns the answer, unless the module tried to change the node during the inspection. Its
/// answer cannot be trusted then (invariant I6).
fn trusted_answer<T>(
    answer: Result<T, AttemptError>,
    attempt: &mut Attempt,
) -> Result<T, InspectionFailure> {
    match (answer, attempt.host().denied_change()) {
        (Ok(answer), None) => Ok(answer),
        (Ok(_), Some(denial)) => {
            let message =
                format!("the module tried to change the node during an inspection: {denial}");
            Err(InspectionFailure::refused(message, None))
        }
        (Err(error), _) => Err(InspectionFailure::new(error, attempt)),
    }
}

/// Reason why an inspection failed, or why its result was refused.
struct InspectionFailure {
    is_refusal: bool,
    attribute: Option<String>,
    message: String,
    hint: Option<String>,
    limit: Option<String>,
}

impl InspectionFailure {
    /// Converts the error of a module. A failure after a denial becomes a refusal with the host's
    /// message.
    fn new(error: AttemptError, attempt: &mut Attempt) -> Self {
        let (failed, may_be_denied) = match error {
            AttemptError::Call(call) => (call.into(), true),
            AttemptError::Module(LifecycleError { diagnostic, denied, .. }) => {
                (diagnostic.into(), denied)
            }
        };

        let denial = if may_be_denied { attempt.host().denial() } else { None };

        match denial {
            Some(denial) => Self {
                is_refusal: true,
                message: denial.to_string(),
                hint: denial.hint(),
                ..failed
            },
            None => failed,
        }
    }

    fn refused(message: String, hint: Option<String>) -> Self {
        Self { is_refusal: true, attribute: None, message, hint, limit: None }
    }

    fn missing_capability(capability: &str) -> Self {
        let message = format!(
            "this node does not support `{}`, which the resource needs",
            escape(capability)
        );
        Self { is_refusal: false, attribute: None, message, hint: None, limit: None }
    }

    fn undeclared(claim: &Claim) -> Self {
        let object = format!("{} `{}`", escape(&claim.domain), claim.key);
        let message = format!(
            "on this node, the resource also claims the {object}, but the bundle does not contain this claim"
        );
        Self::refused(
            message,
            Some("a resource that reads outputs of others cannot add claims during the run".into()),
        )
    }

    fn to_report(&self, resolved: &ResolvedResource) -> Box<ResourceReport> {
        let failure = Failure {
            module: resolved.id().type_name.to_string(),
            phase: ReportedPhase::Inspect,
            effect: EffectClass::BeforeChange,
            attribute: self.attribute.clone(),
            message: self.message.clone(),
            hint: self.hint.clone(),
            limit: self.limit.clone(),
            is_change_in_check: false,
        };

        let mut report = resolved.report();
        Ending::of_failure(failure, self.is_refusal).write_to(&mut report);
        Box::new(report)
    }
}

impl From<GuestCallError> for InspectionFailure {
    fn from(error: GuestCallError) -> Self {
        let hint = error.fault.hint();
        let limit = error.fault.limit();
        Self { is_refusal: false, attribute: None, message: error.to_string(), hint, limit }
    }
}

impl From<ModuleDiagnostic> for InspectionFailure {
    fn from(ModuleDiagnostic { attribute, message, hint }: ModuleDiagnostic) -> Self {
        Self { is_refusal: false, attribute, message, hint, limit: None }
    }
}

impl From<Refusal> for InspectionFailure {
    fn from(refusal: Refusal) -> Self {
        let hint = refusal.hint();
        Self::refused(refusal.reason, hint)
    }
}
