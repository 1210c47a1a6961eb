//! Inspects the node with the help of the modules, before the first check: dynamic claims of each
//! resource, and conflicts within each type.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Instant;

use host_access::is_qualifier;
use host_access::text::escape;
use host_functions::Node;
use host_functions::trace::Trace;
use runtime_engine::{
    Attempt, AttemptError, CompositionConflict, GuestCallError, LifecycleError, ModuleDiagnostic, Reason, Safety,
};
use runtime_model::catalog::Claim;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::report::{EffectClass, Failure, Outcome, ReportedPhase, ResourceReport};
use runtime_policy::Refusal;
use tokio::runtime::Handle;

use super::{Groups, NodeResource, ResolvedResource, RunAssets};

/// Host calls of the inspections, by resource. `None` if one of them cannot be repeated.
pub type InspectionTraces = Option<BTreeMap<ResourceId, Vec<Trace>>>;

/// Data for an inspection.
pub(super) struct Inspection<'a> {
    node: &'a Arc<Node>,
    assets: &'a Arc<RunAssets>,
    groups: &'a Groups,
    traces: Mutex<InspectionTraces>,
}

impl<'a> Inspection<'a> {
    pub(super) fn new(node: &'a Arc<Node>, assets: &'a Arc<RunAssets>, groups: &'a Groups) -> Self {
        Self { node, assets, groups, traces: Mutex::new(Some(BTreeMap::new())) }
    }

    /// Adds the result of the safety inspection to each resource, and returns the conflicts. A
    /// resource whose inspection fails ends here.
    pub(super) fn run(
        self,
        resources: &mut [NodeResource],
        parallelism: usize,
        runtime: &Handle,
    ) -> (Vec<CompositionConflict>, InspectionTraces) {
        let inspect = |planned: &mut NodeResource| {
            let NodeResource::Resolved(ready) = planned else { return };
            match runtime.block_on(self.safety(ready)) {
                Ok(safety) => ready.set_safety(safety),
                Err(failure) => *planned = NodeResource::Ended(failure.of(ready)),
            }
        };
        // The first resource of a type shows if the others have to ask the node. Those do it in parallel.
        let (mut types, mut others) = (BTreeSet::new(), Vec::new());
        for planned in resources.iter_mut() {
            let NodeResource::Resolved(ready) = planned else { continue };
            let type_name = &ready.id().type_name;
            if self.groups.has_no_safety(type_name) || types.insert(type_name.clone()) {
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
        let conflicts = self.groups.types().iter().flat_map(|name| runtime.block_on(self.conflicts(name, resources))).collect();
        (conflicts, self.traces.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// Inspects a resource that was resolved during the run. It can no longer take claims, so its
    /// claims must lie within those of its declaration. From then on it counts in the conflict
    /// check of its type, unless it has a conflict itself.
    ///
    /// # Errors
    /// Returns the report of a resource that fails the inspection.
    pub(super) async fn late(&self, ready: &mut ResolvedResource) -> Result<(), Box<ResourceReport>> {
        let safety = self.safety(ready).await.map_err(|failure| failure.of(ready))?;
        if let Some(claim) = ready.not_held(safety.claims.clone()).first() {
            return Err(Failed::undeclared(claim).of(ready));
        }
        ready.set_safety(safety);
        self.groups.add(ready);
        let conflicts = self.conflicts_of_type(ready).await;
        let refused = conflicts.map(|conflicts| conflicts.into_iter().find(|conflict| conflict.resources.contains(ready.id())));
        let failed = match refused {
            Ok(None) => return Ok(()),
            Ok(Some(conflict)) => Failed::refused(conflict.message, None),
            Err(failure) => failure,
        };
        self.groups.remove(ready.id());
        Err(failed.of(ready))
    }

    async fn safety(&self, ready: &ResolvedResource) -> Result<Safety, Failed> {
        self.offers_what_is_needed(ready).await?;
        if self.groups.has_no_safety(&ready.id().type_name) {
            return Ok(Safety::default());
        }
        let mut attempt = self.attempt(ready).await?;
        let safety = self.groups.safety(&mut attempt, ready, &Reason::default()).await;
        let safety = self.finish(ready, safety, &mut attempt)?.unwrap_or_default();
        ready.refused_claims(&safety.claims).map_or(Ok(safety), |refusal| Err(refusal.into()))
    }

    /// Fails if the module lists the capabilities of the node, and the resource needs one that is
    /// missing.
    async fn offers_what_is_needed(&self, ready: &ResolvedResource) -> Result<(), Failed> {
        let type_name = &ready.id().type_name;
        let offered = match self.groups.offered(type_name) {
            Some(offered) => offered,
            None => {
                let mut attempt = self.attempt(ready).await?;
                let offered = attempt.capabilities().await;
                self.groups.note_offered(type_name, self.finish(ready, offered, &mut attempt)?)
            }
        };
        match ready.capabilities().iter().find(|needed| !offered.is_empty() && !offered.contains(needed) && !is_qualifier(needed))
        {
            Some(needed) => Err(Failed::lacking(needed)),
            None => Ok(()),
        }
    }

    /// Returns the conflicts within a type. If the module fails, every resource of the type ends.
    async fn conflicts(&self, type_name: &TypeName, resources: &mut [NodeResource]) -> Vec<CompositionConflict> {
        let one = resources.iter().find_map(|planned| match planned {
            NodeResource::Resolved(ready) if ready.id().type_name == *type_name => Some(ready),
            _ => None,
        });
        let Some(one) = one else { return Vec::new() };
        match self.conflicts_of_type(one).await {
            Ok(conflicts) => conflicts,
            Err(failure) => {
                for planned in resources.iter_mut() {
                    if let NodeResource::Resolved(ready) = planned
                        && ready.id().type_name == *type_name
                    {
                        *planned = NodeResource::Ended(failure.of(ready));
                    }
                }
                Vec::new()
            }
        }
    }

    /// Returns the conflicts within the type of `ready`.
    async fn conflicts_of_type(&self, ready: &ResolvedResource) -> Result<Vec<CompositionConflict>, Failed> {
        let mut attempt = self.attempt(ready).await?;
        let conflicts = self.groups.conflicts(&mut attempt, &ready.id().type_name, &Reason::default()).await;
        self.finish(ready, conflicts, &mut attempt)
    }

    async fn attempt(&self, ready: &ResolvedResource) -> Result<Attempt, Failed> {
        let assets = Arc::clone(self.assets) as Arc<dyn host_functions::assets::AssetSource>;
        let mut host = ready.host(self.node, &assets, Instant::now());
        host.start_trace();
        Ok(Attempt::start(ready.module(), host, ready.limits()).await?)
    }

    /// Keeps the host calls of an attempt, and checks its answer.
    fn finish<T>(&self, ready: &ResolvedResource, answer: Result<T, AttemptError>, attempt: &mut Attempt) -> Result<T, Failed> {
        let mut traces = self.traces.lock().unwrap_or_else(PoisonError::into_inner);
        match (attempt.host().take_trace(), traces.as_mut()) {
            (Some(trace), _) if trace.is_empty() => {}
            (Some(trace), Some(traces)) => traces.entry(ready.id().clone()).or_default().push(trace),
            _ => *traces = None,
        }
        believed(answer, attempt)
    }
}

/// Returns the answer, unless the module tried to change the node during the inspection. Its
/// answer cannot be trusted then (invariant I6).
fn believed<T>(answer: Result<T, AttemptError>, attempt: &mut Attempt) -> Result<T, Failed> {
    match (answer, attempt.host().denied_change()) {
        (Ok(answer), None) => Ok(answer),
        (Ok(_), Some(denial)) => {
            let message = format!("the module tried to change the node during an inspection: {denial}");
            Err(Failed::refused(message, None))
        }
        (Err(error), _) => Err(Failed::new(error, attempt)),
    }
}

/// Reason why an inspection failed, or why its result was refused.
struct Failed {
    outcome: Outcome,
    attribute: Option<String>,
    message: String,
    hint: Option<String>,
    limit: Option<String>,
}

impl Failed {
    /// Converts the error of a module. A failure after a denial becomes a refusal with the host's
    /// message.
    fn new(error: AttemptError, attempt: &mut Attempt) -> Self {
        let (failed, may_be_denied) = match error {
            AttemptError::Call(call) => (call.into(), true),
            AttemptError::Module(LifecycleError { diagnostic, denied, .. }) => (diagnostic.into(), denied),
        };
        let host = attempt.host();
        match host.denied_change().or_else(|| host.denials().0.last()).filter(|_| may_be_denied) {
            Some(denial) => Self { outcome: Outcome::Refused, message: denial.to_string(), hint: denial.hint(), ..failed },
            None => failed,
        }
    }

    fn refused(message: String, hint: Option<String>) -> Self {
        Self { outcome: Outcome::Refused, attribute: None, message, hint, limit: None }
    }

    fn lacking(capability: &str) -> Self {
        let message = format!("this node does not support `{}`, which the resource needs", escape(capability));
        Self { outcome: Outcome::Failed, attribute: None, message, hint: None, limit: None }
    }

    fn undeclared(claim: &Claim) -> Self {
        let object = format!("{} `{}`", escape(&claim.domain), claim.key);
        let message = format!("on this node, the resource also claims the {object}, but the bundle does not contain this claim");
        Self::refused(message, Some("a resource that reads outputs of others cannot add claims during the run".into()))
    }

    fn of(&self, ready: &ResolvedResource) -> Box<ResourceReport> {
        let failure = Failure {
            module: ready.id().type_name.to_string(),
            phase: ReportedPhase::Inspect,
            effect: EffectClass::BeforeChange,
            attribute: self.attribute.clone(),
            message: self.message.clone(),
            hint: self.hint.clone(),
            limit: self.limit.clone(),
        };
        Box::new(ResourceReport { outcome: self.outcome, failure: Some(failure), ..ready.report() })
    }
}

impl From<GuestCallError> for Failed {
    fn from(error: GuestCallError) -> Self {
        let (hint, limit) = (error.fault.hint(), error.fault.limit());
        Self { outcome: Outcome::Failed, attribute: None, message: error.to_string(), hint, limit }
    }
}

impl From<ModuleDiagnostic> for Failed {
    fn from(ModuleDiagnostic { attribute, message, hint }: ModuleDiagnostic) -> Self {
        Self { outcome: Outcome::Failed, attribute, message, hint, limit: None }
    }
}

impl From<Refusal> for Failed {
    fn from(refusal: Refusal) -> Self {
        let hint = refusal.hint();
        Self::refused(refusal.reason, hint)
    }
}
