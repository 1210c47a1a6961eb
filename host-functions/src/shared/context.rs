//! State that the host keeps for an *attempt*, which is one instance of a module that works on one
//! resource: permissions, phase, handles, and what its calls did.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use host_access::{
    Access, AccessRequest, AccessVerdict, AssetName, AuthorizationContext, ClosedGate, Denial,
    DenialRule, IntentGate, Operation, Permissions, PermittedEffect, Phase, SecretLimit,
    Sensitivity, authorize,
};
use host_base::assets::AssetSource;
use host_base::error::{HostCallError, check_deadline};
use host_base::files::resolved_path::CheckedDirectory;
use host_base::native::ControlGroup;
use host_base::rehearsal;
use host_base::tree::protected::ProtectedObjects;
use host_base::tree::staging::StagingName;
use tracing::Span;
use wasmtime::component::{ResourceTable, ResourceTableError};

use crate::files::DeniedObjects;
use crate::log::LogBook;
use crate::providers::{AttemptState, SelectedProvider};
use crate::secrets::SecretUsage;
use crate::shared::node::Node;
use crate::shared::trace::Tracer;

/// Maximum number of handles that a guest may hold at once.
pub const MAX_HANDLES: usize = 1_000;

/// Maximum number of staged files that a foreign module may hold at once. Each keeps three file
/// descriptors open, and the other resources of the run need theirs.
pub(crate) const MAX_STAGED_FILES: usize = 8;

/// Gives host functions access to the context of the calling attempt. The engine implements it for
/// the data in the attempt's wasmtime store.
pub trait HostView {
    /// Returns the context of the attempt.
    fn host(&mut self) -> &mut HostContext;
}

/// State of one attempt at one resource. Each attempt gets a new context, which is dropped with
/// its store. Dropping it removes files that were staged but not committed.
pub struct HostContext {
    node: Arc<Node>,
    permissions: Permissions,
    phase: Phase,
    /// Span of the resource and the phase, for the audit trail.
    pub(crate) span: Span,
    assets: Arc<dyn AssetSource>,
    gate: Arc<dyn IntentGate>,
    staging: Option<StagingName>,
    control_group: Option<ControlGroup>,
    deadline: Instant,
    /// Whole duration of the attempt. The undo steps of a foreign module get as much.
    pub time_limit: Duration,
    /// Name of the foreign module whose share of the undo log this context uses.
    pub(crate) foreign_module: Option<String>,
    pub(crate) table: ResourceTable,
    /// Number of staged files in `table`.
    pub(crate) staged_files: usize,
    pub(crate) log: LogBook,
    /// The only denial that a report shows. A guest could fill the memory with the arguments of many.
    denial: Option<Denial>,
    may_have_changed: bool,
    still_at_work: Option<String>,
    /// Number of calls that may have changed the node.
    changes: u64,
    provider: Option<Box<dyn SelectedProvider>>,
    denied_objects: OnceLock<DeniedObjects>,
    pub(crate) tracer: Option<Tracer>,
    /// True if the guest has read a file that holds a secret. What it writes is a secret then.
    pub(crate) has_read_secret: bool,
    /// Widest mode of a secret that the guest has read, and that was written under another path.
    pub(crate) read_moved_secret: Option<u32>,
    /// Message about a file of the resource whose readers exceed the limit of its secret. The
    /// resource is not in sync then.
    pub exposed_secret: Option<String>,
    /// Set if the sandbox has misled a program of the module.
    pub missing_answer: Option<crate::processes::MissingAnswer>,
    /// Set if a program has found nothing, after it has tried a file that the sandbox hides.
    pub doubtful_absence: Option<String>,
    /// Number of the changes that were requests, and that their server has refused with a status of 4xx.
    pub(crate) refused_requests: u64,
    /// Reason why the resource could do only a part of its work. The run reports it as stuck.
    pub shortfall: Option<String>,
    /// The asset that `copies.open-source` has made.
    pub node_source: Option<AssetName>,
    /// True once the guest has read a sensitive value of its resource, which its file may not hold
    /// yet.
    pub adds_secret: bool,
    /// True if the secrets of the resource may differ from those with which it last converged.
    pub has_new_secrets: bool,
    /// True once a call has failed because the run lacks the value of a slot.
    pub has_missed_secret: Cell<bool>,
    pub(crate) secret_usage: SecretUsage,
    /// Slots whose values a built-in editor has read.
    pub(crate) revealed_slots: BTreeSet<String>,
    /// Real paths of the files whose content this resource has planned.
    pub(crate) planned_files: Vec<Vec<u8>>,
    /// During a refresh, the addresses of the resources whose changes cause it.
    pub(crate) refresh_causes: Option<Vec<String>>,
    /// True once the guest has named the command that rolls its change back.
    pub(crate) has_undo_command: bool,
    /// Slots whose values are in the steps that the module has named for an undo. `None` without such steps.
    pub(crate) slots_of_undo: Option<BTreeSet<String>>,
    /// Slots of the credentials with which the module has read from a server. An undo needs them for its comparison.
    pub(crate) slots_of_reads: BTreeSet<String>,
    /// True for the calls of a provider.
    pub is_provider: bool,
    /// Paths that unconfined programs write, each with the objects that it had at first.
    pub(crate) program_outputs: BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>,
    /// Last error of a host call, which can be shown although the messages of the guest are
    /// withheld.
    pub last_error: Option<String>,
    /// True if the host changes files for itself, as an undo does. It holds no claims, and records the objects before
    /// it calls the file functions.
    pub(crate) is_of_host: bool,
    /// Widest mode of the secret that an undo restores, if somebody had moved it to that path.
    pub(crate) restored_moved_secret: Option<u32>,
    /// True if the context repeats the traces of several resources.
    pub(crate) is_reused: bool,
    /// Parent directory of the last path. Only a reused context keeps it.
    pub(crate) last_directory: Option<CheckedDirectory>,
}

impl HostContext {
    /// Creates a context in the definition phase, without an intent. No host call is allowed in
    /// this phase.
    pub fn new(
        node: Arc<Node>,
        permissions: Permissions,
        assets: Arc<dyn AssetSource>,
        deadline: Instant,
    ) -> Self {
        let mut table = ResourceTable::new();
        table.set_max_capacity(MAX_HANDLES);
        Self {
            node,
            time_limit: deadline.saturating_duration_since(Instant::now()),
            foreign_module: (!permissions.grant.builtin).then(|| permissions.module.name.clone()),
            permissions,
            phase: Phase::Definition,
            span: Span::none(),
            assets,
            gate: Arc::new(ClosedGate),
            staging: None,
            control_group: None,
            deadline,
            table,
            staged_files: 0,
            log: LogBook::default(),
            denial: None,
            may_have_changed: false,
            still_at_work: None,
            changes: 0,
            provider: None,
            denied_objects: OnceLock::new(),
            tracer: None,
            has_read_secret: false,
            read_moved_secret: None,
            exposed_secret: None,
            missing_answer: None,
            doubtful_absence: None,
            refused_requests: 0,
            shortfall: None,
            node_source: None,
            adds_secret: false,
            has_new_secrets: true,
            has_missed_secret: Cell::new(false),
            secret_usage: SecretUsage::default(),
            revealed_slots: BTreeSet::new(),
            planned_files: Vec::new(),
            refresh_causes: None,
            has_undo_command: false,
            slots_of_undo: None,
            slots_of_reads: BTreeSet::new(),
            is_provider: false,
            program_outputs: BTreeMap::new(),
            last_error: None,
            is_of_host: false,
            restored_moved_secret: None,
            is_reused: false,
            last_directory: None,
        }
    }

    /// Lets consecutive paths in one directory share the open directory, also that of `earlier`, the
    /// context of another resource. Use it only while the run changes nothing.
    pub fn share_lookups(&mut self, earlier: Option<Self>) {
        self.is_reused = true;
        // What is denied depends on the grant.
        if let Some(earlier) = earlier
            && Arc::ptr_eq(&earlier.permissions.grant, &self.permissions.grant)
        {
            self.last_directory = earlier.last_directory;
            self.denied_objects = earlier.denied_objects;
        }
    }

    /// Makes the next changes of the host those of this resource, with this limit for files with a secret.
    pub(crate) fn set_undo_resource(&mut self, resource: &str, secret_limit: Option<SecretLimit>) {
        resource.clone_into(&mut self.permissions.resource);
        self.permissions.secret_limit = secret_limit;
    }

    /// Returns a context of the host with the grant of a module, for a program or request that this module has named for an undo.
    pub(crate) fn with_grant(&self, grant: &host_access::Grant) -> Self {
        let mut context = Self::of_host(&self.node, &[], self.deadline);
        context.permissions.resource.clone_from(&self.permissions.resource);
        context.permissions.grant = Arc::new(grant.clone());
        context
    }

    /// Extends the effects to the real home of a user, if they ask for that. Trees around it then
    /// leave those paths alone.
    ///
    /// # Errors
    /// If another resource claims one of the files. The controller could not compare the two.
    pub(crate) fn follow_home(&mut self, user: &str, home: &str) -> Result<(), HostCallError> {
        let moved = PermittedEffect::in_home(&self.permissions.effects, user, home);
        let resource = &self.permissions.resource;
        for path in moved.iter().filter_map(PermittedEffect::written_path) {
            // The effects of a recovery are not checked against the policy.
            if self.permissions.grant.builtin || self.permissions.grant.files.may_write(path, false)
            {
                self.node.registry().note_in_home(path, resource);
            }
            let is_directory = moved.iter().any(|other| host_access::is_beneath(&other.key, path));
            let other =
                self.node.path_claims().and_then(|claims| claims.other_holder(path, resource));
            if let Some(other) = other.filter(|other| other.path == path && !is_directory) {
                let path = String::from_utf8_lossy(path);
                return Err(HostCallError::invalid(format!(
                    "`{}` manages `{path}` too; declare that path here as well",
                    other.resource
                )));
            }
        }
        self.permissions.effects.extend(moved);
        Ok(())
    }

    /// Sets the phase. The engine calls this before each call into the guest.
    pub fn set_phase(&mut self, phase: Phase) {
        rehearsal::kill_if_due();
        self.phase = phase;
        self.has_new_secrets &= phase != Phase::Verify;
        self.span = self.node.audit().span(&self.permissions, phase);
    }

    /// Returns the current phase.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Allows changes while `gate` is open. The intent must be on disk, with this staging name.
    /// Before this call, all changes are refused.
    pub fn set_intent(&mut self, gate: Arc<dyn IntentGate>, staging: StagingName) {
        self.gate = gate;
        self.staging = Some(staging);
    }

    /// Sets the control group in which programs run. The intent records the same group.
    pub fn set_control_group(&mut self, group: ControlGroup) {
        self.control_group = Some(group);
    }

    /// Copies phase, intent, staging name and deadline from the attempt that calls this provider.
    /// The provider keeps its own deadline if that is earlier.
    pub fn set_attempt_state(&mut self, attempt_state: AttemptState) {
        let AttemptState { phase, gate, staging, deadline } = attempt_state;
        self.set_phase(phase);
        self.gate = gate;
        self.staging = staging;
        self.deadline = self.deadline.min(deadline);
        self.time_limit = self.time_limit.max(self.remaining());
    }

    /// Sets the provider that was selected for the resource.
    pub fn set_provider(&mut self, provider: Box<dyn SelectedProvider>) {
        self.provider = Some(provider);
    }

    pub(crate) fn provider(&self) -> Option<&dyn SelectedProvider> {
        self.provider.as_deref()
    }

    /// Removes the provider for the duration of a call, so that the guest cannot call it twice at
    /// once.
    pub(crate) fn take_provider(&mut self) -> Option<Box<dyn SelectedProvider>> {
        self.provider.take()
    }

    pub(crate) fn gate(&self) -> Arc<dyn IntentGate> {
        Arc::clone(&self.gate)
    }

    /// Adds the denials, changes and messages of the provider's own calls to this attempt.
    pub(crate) fn merge_provider_log(&mut self, own: &mut HostContext) {
        self.may_have_changed |= own.may_have_changed;
        // The provider's answer can hold what it has read.
        self.has_read_secret |= own.has_read_secret;
        self.still_at_work = self.still_at_work.take().or(own.still_at_work.take());
        self.missing_answer = self.missing_answer.take().or(own.missing_answer.take());
        self.doubtful_absence = self.doubtful_absence.take().or(own.doubtful_absence.take());
        if let Some(denial) = own.denial.take() {
            self.remember_denial(denial);
        }
        self.log.join(&mut own.log);
    }

    /// Replaces the deadline.
    pub fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = deadline;
    }

    /// Extends the provider's deadline by time that was not spent on this attempt.
    pub fn extend_provider_deadline(&mut self, by: Duration) {
        if let Some(provider) = &mut self.provider {
            provider.extend_deadline(by);
        }
    }

    /// Returns the time after which host calls fail.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns the time left until the deadline, or zero if it has passed.
    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Returns the node that the attempt runs on.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Returns the permissions of the attempt.
    pub fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// Returns the objects that no policy can grant to the module.
    pub(crate) fn protected(&self) -> &ProtectedObjects {
        self.node.protected(&self.permissions.grant)
    }

    /// Returns the objects that policy denies to the module, as they are at the first call.
    pub(crate) fn denied_objects(&self) -> &DeniedObjects {
        self.denied_objects
            .get_or_init(|| DeniedObjects::of(self.node.root(), &self.permissions.grant.files.deny))
    }

    /// Returns true if the guest has read a file that holds a secret, so that its messages may
    /// repeat it.
    pub fn has_read_secret(&self) -> bool {
        self.has_read_secret
    }

    /// Returns the messages that the guest wrote.
    pub fn log(&self) -> &LogBook {
        &self.log
    }

    /// Removes and returns the guest's messages for the operator, oldest first. Debug messages
    /// only go to `tracing`. The size limit still counts the removed messages.
    pub fn take_log(&mut self) -> Vec<crate::log::Line> {
        self.log.take_operator_messages()
    }

    /// Returns true if a call that changes the node has passed all checks, so that the node may
    /// have changed.
    pub fn may_have_changed(&self) -> bool {
        self.may_have_changed
    }

    /// Returns true if all changes were requests that their server has refused. After any other answer, or none, a server
    /// may still be at work.
    pub fn has_only_refused_requests(&self) -> bool {
        self.refused_requests > 0 && self.refused_requests == self.changes
    }

    pub(crate) fn mark_change(&mut self) {
        self.may_have_changed = true;
        self.changes += 1;
        // A foreign module with many changes would otherwise cause a search for each.
        if self.permissions.grant.builtin {
            self.node
                .private_system_paths()
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner)
                .take();
        }
        rehearsal::count_change();
    }

    /// Returns the number of changes so far. Callers compare two values to detect a change in
    /// between.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Resets the number of changes to `changes`, for a call that turned out to change nothing.
    pub(crate) fn forget_changes_since(&mut self, changes: u64) {
        self.changes = changes;
    }

    /// Describes a program that continues a change after the deadline.
    pub fn still_at_work(&self) -> Option<&str> {
        self.still_at_work.as_deref()
    }

    pub(crate) fn set_still_at_work(&mut self, message: String) {
        self.still_at_work = Some(message);
    }

    /// Restores the change mark to `before`, its value before a call that is known to have changed
    /// nothing.
    pub(crate) fn clear_change_mark(&mut self, before: bool) {
        self.may_have_changed = before;
    }

    /// Returns the first denied change, or else the last denied call.
    pub fn denial(&self) -> Option<&Denial> {
        self.denial.as_ref()
    }

    /// Returns the first denied call that would have changed the node. It invalidates the plan in
    /// a check, and ends the attempt in an apply.
    pub fn denied_change(&self) -> Option<&Denial> {
        self.denial().filter(|denial| denial.changes)
    }

    /// Allows changes again after a denied one, like a new attempt.
    #[cfg(test)]
    pub(crate) fn forget_denials(&mut self) {
        self.denial = None;
    }

    pub(crate) fn replace_permissions(&mut self, permissions: Permissions) {
        self.permissions = permissions;
    }

    pub(crate) fn assets(&self) -> &Arc<dyn AssetSource> {
        &self.assets
    }

    /// Replaces the source of assets. `listed` becomes a sensitive asset of the resource.
    pub(crate) fn extend_assets(
        &mut self,
        assets: Arc<dyn AssetSource>,
        listed: Option<AssetName>,
    ) {
        self.assets = assets;
        self.permissions.assets.extend(listed.map(|name| (name, Sensitivity::Sensitive)));
    }

    pub(crate) fn staging(&self) -> Option<&StagingName> {
        self.staging.as_ref()
    }

    pub(crate) fn control_group(&self) -> Option<&ControlGroup> {
        self.control_group.as_ref()
    }

    /// Returns the permissions, phase and intent that requests are checked against.
    pub(crate) fn authorization(&self) -> AuthorizationContext<'_> {
        AuthorizationContext {
            permissions: &self.permissions,
            phase: self.phase,
            intent_open: self.gate.is_open(),
            staging_name: self.staging.as_ref().map(StagingName::as_str),
            run_as: self.node.run_as(),
        }
    }

    /// Fails if the deadline has passed.
    pub(crate) fn check_deadline(&self) -> Result<(), HostCallError> {
        check_deadline(self.deadline)
    }

    /// Authorises a request and records the verdict in the audit trail. Every host function calls
    /// this before it reads or changes the node. After a denied change, all others are denied too.
    pub(crate) fn authorize(&mut self, request: &AccessRequest) -> Result<(), HostCallError> {
        rehearsal::kill_if_due();
        if let Err(denial) = authorize(&self.authorization(), request, None) {
            return Err(self.refuse(denial));
        }
        rehearsal::log_used_requests(&self.authorization(), request);
        if matches!(request.operation, Operation::Change | Operation::Maintenance)
            && self.denied_change().is_some()
        {
            return Err(self.deny(request, DenialRule::AfterDenial));
        }
        let late = self.check_deadline();
        self.record(
            request.function,
            &request.subject,
            if late.is_ok() { AccessVerdict::Allowed } else { AccessVerdict::TooLate },
        );
        if late.is_ok() && !self.withholds_subjects() {
            self.node.audit().add_changes(&self.span, request);
        }
        self.trace_call();
        late
    }

    /// Authorises a request again, for the path that its own path resolved to.
    pub(crate) fn authorize_resolved(
        &mut self,
        request: &AccessRequest,
        resolved: &[u8],
    ) -> Result<(), HostCallError> {
        authorize(&self.authorization(), request, Some(resolved))
            .map_err(|denial| self.refuse(denial))?;

        if let Some((declared, operation)) = request.path()
            && operation.access() == Access::Write
            && declared.as_bytes() != resolved
            && let Some(claims) = self.node.claims_of_others()
            && let Some((manifest, holder)) =
                claims.holder(&self.permissions.resource, declared.as_bytes(), resolved)
        {
            let path = host_access::text::escape_bytes(&holder.path);
            let rule = DenialRule::OfOtherManifest { manifest, by: holder.resource, path };
            return Err(self.deny(request, rule));
        }
        Ok(())
    }

    /// Authorises a change that the resource only plans, as if it made that change at the path `resolved`.
    pub(crate) fn authorize_planned(
        &mut self,
        request: &AccessRequest,
        resolved: &[u8],
    ) -> Result<(), HostCallError> {
        let context =
            AuthorizationContext { phase: Phase::Apply, intent_open: true, ..self.authorization() };
        authorize(&context, request, Some(resolved)).map_err(|denial| self.refuse(denial))?;
        self.check_path(request, resolved)
    }

    /// Denies an authorised request by a rule that depends on the state of the node.
    pub(crate) fn deny(&mut self, request: &AccessRequest, rule: DenialRule) -> HostCallError {
        let denial = Denial::new(&self.permissions, request, rule);
        self.refuse(Box::new(denial))
    }

    fn refuse(&mut self, denial: Box<Denial>) -> HostCallError {
        self.record(&denial.call, &denial.subject, AccessVerdict::Denied(denial.rule.to_string()));
        self.remember_denial(Denial::clone(&denial));
        HostCallError::Denied(denial)
    }

    fn remember_denial(&mut self, denial: Denial) {
        if self.denied_change().is_none() {
            self.denial = Some(denial);
        }
    }

    /// A guest that has read a secret could put it in any argument.
    fn withholds_subjects(&self) -> bool {
        self.has_read_secret && !self.permissions.grant.builtin
    }

    fn record(&self, call: &str, subject: &str, verdict: AccessVerdict) {
        let subject = if self.withholds_subjects() { "(sensitive)" } else { subject };
        self.node.audit().add(&self.span, &self.permissions, self.phase, call, subject, verdict);
    }
}

/// Converts an error of the table of handles.
pub(crate) fn handle_error(error: ResourceTableError) -> HostCallError {
    match error {
        ResourceTableError::Full => HostCallError::TooLarge(format!(
            "a resource can have at most {MAX_HANDLES} open handles"
        )),
        other => HostCallError::Trap(other.into()),
    }
}

/// Converts an error to a trap, for functions whose WIT has no such error.
pub(crate) fn into_trap(error: HostCallError) -> wasmtime::Error {
    wasmtime::Error::msg(match error {
        HostCallError::Trap(cause) => cause.to_string(),
        error => error.to_string(),
    })
}
