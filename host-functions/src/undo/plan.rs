//! Compares the log of a run with the node, and decides what an undo does.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use host_access::objects::pattern::words;
use host_access::{Grant, ObjectGrant, SecretLimit, join};

use super::access::{self, Revocation};
use super::declared_state::DeclaredState;
use super::log::{ChangedObject, Log, UndoAction};
use super::other_accounts::LostLogin;
use super::policy::{self, UndoPolicy};
use super::state::{ContentCopy, ObjectName, ObjectState, PathKind, PathState, TextOrBytes};
use super::time::{STEP_TIMEOUT, UsedTime};
use super::validators;
use crate::accounts::ways_in::lists_ssh_keys;
use crate::shared::context::HostContext;
use crate::shared::node::Node;

const NOT_COMPARED: &str = "the undo cannot find out whether somebody has changed it since; apply the earlier manifest instead";
const CHANGED_SINCE: &str = "somebody has changed it since";
const CREATED_AGAIN: &str = "it has another id: somebody, or an undo, has created it again; apply the earlier manifest instead";
const STAYS_REVOKED: &str = "a rollback would give revoked access back";
const NOT_FOR_LOGIN: &str = "the run has revoked this access, and the lost login does not need it";

/// The reason for an undo. It decides which access returns, and what returns first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UndoCause {
    /// A person has asked for it. All access returns.
    #[default]
    Operator,
    /// The program withdraws a whole run. The accounts of leavers stay disabled.
    Release,
    /// The same, because the run has cut the node off. What its login needs returns first, and other accounts get no access back.
    LockOut,
    /// The run has failed. No revoked access returns.
    Failure,
}

/// One thing that an undo does, or cannot do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UndoStep {
    /// Address of the resource that has made the change.
    pub resource: String,
    /// The object, such as `/etc/motd` or `user alice`, or a command line.
    pub subject: String,
    /// Domain and key of a claim on the object.
    pub claim: Option<(&'static str, String)>,
    /// Result of the step.
    pub effect: StepEffect,
    /// The present state in a few words. `None` for an absent object, and for a command.
    pub present: Option<String>,
    /// The earlier state, in the same form.
    pub earlier: Option<String>,
    /// Difference of the content, if it is a text without secrets.
    pub diff: Option<String>,
    /// Warning for the operator, such as about a password that the step gives back.
    pub warning: Option<&'static str>,
    /// Names of the revoked rights that the step gives back. `None` if it gives no access back.
    pub returned_access: Option<Vec<String>>,
    /// The command that the step runs.
    pub command: Option<StepCommand>,
    /// True for a program or request that a module has named. The undo makes these in reverse order.
    pub is_inverse: bool,
    /// For a step of a foreign module, the change that all steps of its resource take back together.
    pub undone_change: Option<super::ChangeKind>,
    /// The service that the step restarts.
    pub restarted: Option<String>,
    /// Limit of today's policy for a file that holds a secret.
    pub(super) secret_limit: Option<SecretLimit>,
    pub(super) source: LogPosition,
}

/// The command of an [`UndoStep`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepCommand {
    /// Program and arguments. `None` is a sensitive argument.
    pub line: Vec<Option<String>>,
    /// Name or ID of the user. `None` is the user of the run.
    pub user: Option<String>,
}

/// Result of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepEffect {
    /// The object returns.
    Create,
    /// The object gets its earlier state.
    Update,
    /// The object goes, since the run has created it.
    Delete,
    /// A command runs, or a service is refreshed.
    Run,
    /// The change stays, for this reason.
    Keep(String),
    /// The step has failed with this message.
    Failed(String),
}

/// Position of a step's origin in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogPosition {
    Object(usize),
    Action(usize),
}

/// Undo of one run.
pub struct Undo {
    pub(super) context: HostContext,
    pub(super) log: Log,
    /// Has the names that the policy denies.
    pub(super) denied: ObjectGrant,
    /// Today's grant of the module that has named an action, by the index of that action.
    pub(super) grants: BTreeMap<usize, Grant>,
    /// The same for each validator that can run, by resource.
    pub(super) validator_grants: BTreeMap<String, Grant>,
    /// Paths that a killed attempt at this undo was changing.
    pub(super) interrupted_paths: Vec<Vec<u8>>,
    pub(super) cause: UndoCause,
    pub(super) used_time: UsedTime,
    /// True if a full disk has kept an object of a built-in type from returning.
    pub has_lacked_space: bool,
    /// Steps for the objects, newest first, and then those for actions.
    pub steps: Vec<UndoStep>,
}

impl Undo {
    /// Plans the undo of `log`, and changes nothing.
    ///
    /// What `policy` refuses stays. Upgraded and removed packages return only with `packages`.
    /// `interrupted` is the log of an earlier attempt at this undo that was killed.
    pub fn plan(
        node: &Arc<Node>,
        mut log: Log,
        policy: &dyn UndoPolicy,
        packages: bool,
        cause: UndoCause,
        interrupted: Option<&Log>,
    ) -> Self {
        log.declared.retain(|resource, states| {
            let own = log.actions.iter().filter(|(_, other, _)| other == resource);
            let secrets = own.filter_map(|(.., action)| action.secrets());
            states.iter().all(|state| state.is_allowed(policy, resource, secrets.clone()))
        });

        let (denied_files, denied) = policy.denied();
        let mut context = HostContext::of_host(node, denied_files, Instant::now());
        let half_restored =
            interrupted.iter().flat_map(|log| &log.objects).filter(|object| object.after.is_none());
        let half_restored: BTreeSet<&ObjectName> =
            half_restored.map(|object| &object.name).collect();
        let mut steps = Vec::new();
        let mut used_time = UsedTime::default();
        context.set_deadline(Instant::now() + STEP_TIMEOUT);
        let lost_login =
            if cause == UndoCause::LockOut { LostLogin::of(&context, &log) } else { None };
        for (index, object) in log.objects.iter().enumerate().rev() {
            let source = LogPosition::Object(index);
            let began = Instant::now();
            match used_time.left(&log, source, None) {
                Ok(time) => context.set_deadline(began + time),
                Err(reason) => {
                    steps.push(UndoStep::new(
                        &object.resource,
                        object.name.to_string(),
                        StepEffect::Keep(reason),
                        source,
                    ));
                    continue;
                }
            }
            context.foreign_module =
                log.foreign.get(&object.resource).map(|foreign| foreign.module.clone());
            let mut planner = Planner {
                context: &mut context,
                log: &log,
                policy,
                packages,
                cause,
                lost_login: lost_login.as_ref(),
                is_resumed: interrupted.is_some() || log.is_retried,
            };
            steps.extend(planner.step(index, object, half_restored.contains(&object.name)));
            used_time.add(&log, source, began.elapsed());
        }
        context.foreign_module = None;
        context.set_deadline(Instant::now() + STEP_TIMEOUT);

        let mut kept = kept_resources(&context, &log, cause);
        // The home and the group of an account must fit that account.
        for step in steps.iter().filter(|step| step.is_kept_for_others()) {
            if let LogPosition::Object(index) = step.source
                && matches!(log.objects[index].name, ObjectName::User(_))
            {
                kept.entry(step.resource.clone()).or_insert(NOT_FOR_LOGIN);
            }
        }
        for step in steps.iter_mut().filter(|step| step.is_change()) {
            if let Some(reason) = kept.get(&step.resource) {
                step.effect = StepEffect::Keep((*reason).to_owned());
                step.warning = None;
            }
        }
        keep_indivisible_files(&log, &mut steps);
        keep_occupied_directories(&context, &log, &mut steps);
        let mut grants = BTreeMap::new();
        for (index, (_, resource, action)) in log.actions.iter().enumerate() {
            let mut if_granted = |checked: Result<Grant, String>| match checked {
                Ok(grant) => {
                    grants.insert(index, grant);
                    StepEffect::Run
                }
                Err(reason) => StepEffect::Keep(reason),
            };
            let (subject, effect) = match action {
                _ if is_undone_by_later_command(&log, index) => continue,
                UndoAction::Refresh { service, .. } if !was_active(&context, &log, service) => {
                    continue;
                }
                UndoAction::Refresh { service, is_reload } => (
                    format!("{} of {service}", if *is_reload { "reload" } else { "restart" }),
                    if policy::is_denied(&denied, service) {
                        StepEffect::Keep("the policy denies the service".to_owned())
                    } else {
                        StepEffect::Run
                    },
                ),
                UndoAction::Repeat(command) if names_deleted_file(&command.line, &steps) => {
                    continue;
                }
                UndoAction::Repeat(command) | UndoAction::Undo(command) => {
                    let checked = policy::check_command(&context, policy, resource, command);
                    (command.shown.clone(), if_granted(checked))
                }
                UndoAction::Send(request) => (
                    request.target.to_string(),
                    if_granted(policy::check_request(policy, resource, request)),
                ),
                UndoAction::Irreversible(what) => (String::new(), StepEffect::Keep(what.clone())),
            };
            // A service must still read the files that return.
            let effect = match kept.get(resource) {
                Some(reason) if action.module().is_some() => StepEffect::Keep((*reason).to_owned()),
                _ => effect,
            };
            let mut step = UndoStep::new(resource, subject, effect, LogPosition::Action(index));
            step.is_inverse = action.is_inverse();
            if let Some([only]) = log.declared.get(resource).map(Vec::as_slice) {
                step.undone_change = Some(only.change);
            }
            match action {
                UndoAction::Repeat(command) | UndoAction::Undo(command) => {
                    let user = command.inputs.user.clone();
                    step.command = Some(StepCommand { line: command.line.clone(), user });
                }
                UndoAction::Refresh { service, is_reload: false } => {
                    step.restarted = Some(service.to_string());
                }
                _ => {}
            }
            if step.is_change() && log.revokers.contains(resource) {
                match cause {
                    UndoCause::Failure => step.effect = StepEffect::Keep(STAYS_REVOKED.to_owned()),
                    UndoCause::LockOut => step.effect = StepEffect::Keep(NOT_FOR_LOGIN.to_owned()),
                    UndoCause::Operator | UndoCause::Release => {
                        step.returned_access = Some(vec![format!("the access of `{resource}`")]);
                    }
                }
            }
            let is_same = |other: &UndoStep| {
                (&other.resource, &other.subject, &other.effect)
                    == (resource, &step.subject, &step.effect)
            };
            // Two steps with the same line can differ in their input.
            if action.is_inverse() || !steps.iter().any(is_same) {
                steps.push(step);
            }
        }
        let path = |name: &ObjectName| match name {
            ObjectName::Path(TextOrBytes(path)) => Some(path.clone()),
            _ => None,
        };
        let interrupted_paths = half_restored.into_iter().filter_map(path).collect();
        // After a lock-out, the files that the service has read are known to be wrong.
        let validator_grants = match cause {
            UndoCause::LockOut => BTreeMap::new(),
            _ => validators::grants(&context, &log, policy, &steps),
        };
        Self {
            context,
            log,
            denied,
            grants,
            validator_grants,
            interrupted_paths,
            cause,
            used_time: UsedTime::default(),
            has_lacked_space: false,
            steps,
        }
    }

    /// Returns the states in which the run has left the objects that only their module can read, oldest first.
    pub fn declared_states(&self, resource: &str) -> &[DeclaredState] {
        self.log.declared.get(resource).map_or(&[], Vec::as_slice)
    }

    /// Returns the states of all resources, also of those that a killed undo has finished.
    pub fn all_declared_states(&self) -> impl Iterator<Item = &DeclaredState> {
        self.log.declared.values().flatten()
    }

    /// Keeps each object that only its module can read, unless `compare` finds it unchanged.
    pub fn keep_drifted_objects(
        &mut self,
        compare: impl Fn(&super::ForeignChange<'_>) -> Option<super::Drift>,
    ) {
        let mut answers = BTreeMap::new();
        for step in self.steps.iter_mut().filter(|step| step.is_change()) {
            let LogPosition::Action(index) = step.source else { continue };
            let (_, resource, action) = &self.log.actions[index];
            let module = match action {
                UndoAction::Send(request) => &request.module,
                UndoAction::Undo(command) if command.confined.is_some() => &command.module,
                _ => continue,
            };
            if module.is_builtin {
                continue;
            }

            let ask = || {
                let states = self.log.states_to_undo(resource);
                compare(&super::ForeignChange { resource, module, states })
            };
            let reason = match answers.entry(resource).or_insert_with(ask) {
                Some(super::Drift::Unchanged) => continue,
                Some(super::Drift::Edited) => CHANGED_SINCE,
                Some(super::Drift::Displaced) => CREATED_AGAIN,
                None => NOT_COMPARED,
            };
            step.subject = resource.clone();
            step.effect = StepEffect::Keep(reason.to_owned());
        }
    }

    /// After [`apply`](Self::apply), counts the requests of a foreign module as not made, unless `has_left` finds that
    /// their objects have left the states of the run. A server may accept a request, and ignore it.
    pub fn verify_requests(
        &mut self,
        has_left: impl Fn(&super::ForeignChange<'_>) -> Option<bool>,
    ) {
        let failed: BTreeSet<String> = self
            .steps
            .iter()
            .filter(|step| step.has_failed())
            .map(|step| step.resource.clone())
            .collect();
        let mut answers = BTreeMap::new();
        for step in self.steps.iter_mut().filter(|step| step.is_change()) {
            let LogPosition::Action(index) = step.source else { continue };
            let (_, resource, UndoAction::Send(request)) = &self.log.actions[index] else {
                continue;
            };
            let states = self.log.states_to_undo(resource);
            if request.module.is_builtin || states.is_empty() || failed.contains(resource) {
                continue;
            }

            let ask =
                || has_left(&super::ForeignChange { resource, module: &request.module, states });
            let reason = match answers.entry(resource).or_insert_with(ask) {
                Some(true) => continue,
                Some(false) => {
                    "the server has accepted the requests of the undo, but the object is still as the run has left it"
                }
                None => {
                    "the server has accepted the requests of the undo, but the object cannot be read to confirm their effect"
                }
            };
            step.subject = resource.clone();
            step.effect = StepEffect::Keep(reason.to_owned());
        }
    }

    /// Keeps each object that only its module can read, if there is a `reason` for its state, domain and key.
    pub fn keep_objects_of_others(
        &mut self,
        reason: impl Fn(&DeclaredState, &str, &str) -> Option<String>,
    ) {
        for step in self.steps.iter_mut().filter(|step| step.is_inverse && step.is_change()) {
            let mut states = self.log.declared.get(&step.resource).into_iter().flatten();
            let of_state = |state: &DeclaredState| {
                state.claims.iter().find_map(|(domain, key)| reason(state, domain, key))
            };
            if let Some(reason) = states.find_map(of_state) {
                step.subject = step.resource.clone();
                step.effect = StepEffect::Keep(reason);
            }
        }
    }

    /// Keeps all changes of each resource with an object that `is_disowned`, by its address, domain and key.
    pub fn keep_disowned_objects(&mut self, is_disowned: impl Fn(&str, &str, &str) -> bool) {
        let has_disowned_object = |step: &&UndoStep| {
            let states = self.log.declared.get(&step.resource).into_iter().flatten();
            step.claim
                .as_ref()
                .is_some_and(|(domain, key)| is_disowned(&step.resource, domain, key))
                || states
                    .flat_map(|state| &state.claims)
                    .any(|(domain, key)| is_disowned(&step.resource, domain, key))
        };
        let resources: BTreeSet<_> = self
            .steps
            .iter()
            .filter(has_disowned_object)
            .map(|step| step.resource.clone())
            .collect();

        for step in self
            .steps
            .iter_mut()
            .filter(|step| step.is_change() && resources.contains(&step.resource))
        {
            step.effect = StepEffect::Keep("it was disowned after the run".to_owned());
        }
    }

    /// Keeps each confined program that writes a directory in which `other_owner` finds an object of another manifest.
    pub fn keep_programs_of_shared_directories(
        &mut self,
        other_owner: impl Fn(&[u8]) -> Option<String>,
    ) {
        for step in self.steps.iter_mut().filter(|step| step.is_change()) {
            if let LogPosition::Action(index) = step.source
                && let UndoAction::Undo(command) | UndoAction::Repeat(command) =
                    &self.log.actions[index].2
                && let Some(owner) =
                    command.writable_directories().iter().find_map(|path| other_owner(path))
            {
                step.effect =
                    StepEffect::Keep(format!("`{owner}` declares a file that it may change"));
            }
        }
    }

    /// Returns the strongest kind of access that the run of `log` has revoked.
    pub fn revoked_access(node: &Arc<Node>, log: &Log) -> Option<Revocation> {
        let deadline = Instant::now() + std::time::Duration::from_secs(30);
        access::strongest(&HostContext::of_host(node, &[], deadline), log)
    }

    /// Returns false if this undo, whose own log is in `directory`, has certainly left the node as it was.
    /// A refresh does not count, since the service has read the same files again.
    pub fn has_begun(&mut self, directory: &Path) -> bool {
        let own = match Log::read(directory) {
            Ok(own) => own,
            Err(error) => return error.kind() != ErrorKind::NotFound,
        };
        if own.actions.iter().any(|(.., action)| matches!(action, UndoAction::Irreversible(_))) {
            return true;
        }

        // On a full disk, the log may lack the state after a step. So the node is asked.
        self.context.set_deadline(Instant::now() + STEP_TIMEOUT);
        own.objects.iter().filter(|object| object.may_differ()).any(|object| {
            let ChangedObject { name, before, after, .. } = object;
            after.is_some()
                || !(self.context.state_of(name, before.extent(), ContentCopy::Nothing))
                    .is_ok_and(|present| present.matches(before))
        })
    }

    /// Returns true if only refreshes have failed, or nothing.
    pub fn has_restored_all(&self) -> bool {
        self.steps.iter().all(|step| !step.has_failed() || self.is_refresh(step))
    }

    /// Returns true if only refreshes and the starts of services have failed, or nothing.
    pub fn has_restored_all_but_services(&self) -> bool {
        let mut failed = self.steps.iter().filter(|step| step.has_failed());
        failed.all(|step| self.is_refresh(step) || self.is_start(step))
    }

    /// Returns the steps that restart or reload a service, or that repeat a subscribed command.
    pub fn refreshes(&self) -> impl Iterator<Item = &UndoStep> {
        self.steps.iter().filter(|step| self.is_refresh(step))
    }

    fn is_refresh(&self, step: &UndoStep) -> bool {
        let LogPosition::Action(index) = step.source else { return false };
        matches!(self.log.actions[index].2, UndoAction::Refresh { .. } | UndoAction::Repeat(_))
    }

    fn is_start(&self, step: &UndoStep) -> bool {
        let LogPosition::Object(index) = step.source else { return false };
        matches!(&self.log.objects[index].before, ObjectState::Service(state) if state.is_active)
    }
}

impl UndoStep {
    pub(super) fn new(
        resource: &str,
        subject: String,
        effect: StepEffect,
        source: LogPosition,
    ) -> Self {
        Self {
            resource: resource.to_owned(),
            subject,
            claim: None,
            effect,
            present: None,
            earlier: None,
            diff: None,
            warning: None,
            returned_access: None,
            command: None,
            is_inverse: false,
            undone_change: None,
            restarted: None,
            secret_limit: None,
            source,
        }
    }

    /// Returns true if the rollback after a lock-out leaves this access of another account revoked.
    pub fn is_kept_for_others(&self) -> bool {
        matches!(&self.effect, StepEffect::Keep(reason) if reason == NOT_FOR_LOGIN)
    }

    /// Returns true if the undo has tried the step, and the step has failed.
    pub fn has_failed(&self) -> bool {
        matches!(self.effect, StepEffect::Failed(_))
    }

    /// Returns true if the step changes the node.
    pub fn is_change(&self) -> bool {
        !matches!(self.effect, StepEffect::Keep(_) | StepEffect::Failed(_))
    }
}

/// Returns the resources that an undo with this cause leaves as they are, each with the reason.
fn kept_resources(
    context: &HostContext,
    log: &Log,
    cause: UndoCause,
) -> BTreeMap<String, &'static str> {
    let mut kept = BTreeMap::new();
    kept.extend(log.lost_originals.iter().map(|resource| {
        (resource.clone(), "it has replaced an object that the undo cannot bring back")
    }));

    // The old administrator stays out. Without the new one, nobody could log in.
    if cause == UndoCause::Failure && access::has_ended_login(context, log) {
        let with_objects =
            log.objects.iter().filter(|object| access::serves_login(context.node(), &object.name));
        let resources = with_objects.map(|object| &object.resource).chain(&log.logins);
        kept.extend(resources.map(|resource| {
            (resource.clone(), "the run has revoked access, and a login may need this instead")
        }));
    }
    // A leaver could otherwise block the new login that must confirm the run.
    if cause != UndoCause::Operator {
        kept.extend(log.leavers.iter().map(|resource| {
            (resource.clone(), "no automatic rollback enables a disabled account")
        }));
    }
    kept
}

/// Returns true if the program or a word of an argument is a file that the undo deletes.
pub(super) fn names_deleted_file(line: &[Option<String>], steps: &[UndoStep]) -> bool {
    let mut deleted = steps.iter().filter(|step| step.effect == StepEffect::Delete);
    deleted.any(|step| {
        line.iter().flatten().flat_map(|argument| words(argument)).any(|word| word == step.subject)
    })
}

/// Returns true for the record of a program whose module has named the undo only after the program's success.
fn is_undone_by_later_command(log: &Log, index: usize) -> bool {
    let (number, resource, action) = &log.actions[index];
    let is_program = match action {
        UndoAction::Irreversible(what) => {
            [UndoAction::HAS_RUN, UndoAction::HAS_SENT].iter().any(|start| what.starts_with(start))
        }
        UndoAction::Repeat(command) => !command.causes.is_empty(),
        _ => false,
    };
    let is_undone = log.partly_undone.get(resource).is_some_and(|undone| undone > number);
    let mut later = log.actions[index..].iter().filter(|(_, other, _)| other == resource);
    is_program && (is_undone || later.any(|(.., action)| action.is_inverse()))
}

fn was_active(context: &HostContext, log: &Log, service: &ObjectName) -> bool {
    let before = log
        .objects
        .iter()
        .find(|object| object.name == *service)
        .map(|object| object.before.clone());
    let before = before
        .or_else(|| context.state_of(service, super::Extent::Whole, ContentCopy::Nothing).ok());
    match before {
        Some(ObjectState::Service(state)) => state.is_active,
        Some(ObjectState::Container(state)) => state.is_started,
        _ => false,
    }
}

struct Planner<'p> {
    context: &'p mut HostContext,
    log: &'p Log,
    policy: &'p dyn UndoPolicy,
    packages: bool,
    cause: UndoCause,
    /// `None` unless the cause is a lock-out, and the log names the login.
    lost_login: Option<&'p LostLogin>,
    /// True if an earlier attempt at this undo may have unmounted what the run had mounted.
    is_resumed: bool,
}

impl Planner<'_> {
    /// Returns the step for one object, or `None` if it has its earlier state.
    fn step(
        &mut self,
        index: usize,
        object: &ChangedObject,
        is_half_restored: bool,
    ) -> Option<UndoStep> {
        let ChangedObject { resource, name, before, after } = object;
        let is_service = matches!(before, ObjectState::Service(_));
        // A service that the run has refreshed may have failed since.
        if !is_service && after.as_ref().is_some_and(|after| after.matches(before)) {
            return None;
        }
        let step =
            |effect| UndoStep::new(resource, name.to_string(), effect, LogPosition::Object(index));
        let present = match self.context.state_of(name, before.extent(), ContentCopy::Nothing) {
            Ok(present) => present,
            Err(_) if self.is_below_own_link(name) => ObjectState::Absent,
            // Without its program, nobody can have changed the object since.
            Err(error)
                if self.may_lack_package(name)
                    && let Some(after) = after =>
            {
                if !self.packages {
                    let reason =
                        format!("{error}; `--packages` installs the removed packages first");
                    return Some(step(StepEffect::Keep(reason)));
                }
                after.clone()
            }
            Err(error) => {
                return Some(step(StepEffect::Keep(format!("its state cannot be read: {error}"))));
            }
        };
        let earlier = object.state_to_restore(&present);
        if present.matches(&earlier) {
            let (
                ObjectName::Path(TextOrBytes(path)),
                ObjectState::Absent,
                Some(ObjectState::Path(left)),
            ) = (name, &present, after)
            else {
                return None;
            };
            let is_hidden =
                !self.is_resumed && self.context.device_above(path) != Some(left.identity.0);
            return is_hidden.then(|| {
                step(StepEffect::Keep("another file system is at its place now".to_owned()))
            });
        }
        let is_untouched = match (&present, after) {
            (ObjectState::Service(present), Some(ObjectState::Service(after))) => {
                present.boot == after.boot
                    || matches!(before, ObjectState::Service(before) if before.boot == present.boot)
            }
            // A container may have crashed since, and somebody may have removed it then.
            (ObjectState::Container(present), Some(ObjectState::Container(after))) => {
                present.origin == after.origin
            }
            (ObjectState::Absent, Some(ObjectState::Container(_))) => true,
            (ObjectState::Groups(_), _) | (_, None) => true,
            (present, Some(after)) => present.matches(after),
        };
        let has_copy = matches!(&earlier, ObjectState::Path(state) if state.copy_in(&self.log.directory).is_some());
        let obstacle = if is_untouched || is_half_restored {
            self.obstacle(name, (&present, &earlier), has_copy)
        } else {
            Some(CHANGED_SINCE.to_owned())
        };
        let checked = match obstacle {
            Some(reason) => Err(reason),
            None => policy::check_object(
                self.context,
                self.policy,
                name,
                (&present, &earlier),
                has_copy,
            ),
        };
        let secret_limit = match checked {
            Ok(limit) => limit,
            Err(reason) => return Some(step(StepEffect::Keep(reason))),
        };
        let is_revoked = access::is_revoked(self.context, self.log, object);
        if is_revoked && self.cause == UndoCause::Failure {
            return Some(step(StepEffect::Keep(STAYS_REVOKED.to_owned())));
        }
        if is_revoked
            && let Some(login) = self.lost_login
            && login.can_do_without(self.context, self.log, object)
        {
            return Some(step(StepEffect::Keep(NOT_FOR_LOGIN.to_owned())));
        }

        let effect = match (&earlier, &present) {
            (ObjectState::Absent, _) => StepEffect::Delete,
            (_, ObjectState::Absent) => StepEffect::Create,
            _ => StepEffect::Update,
        };
        let diff = self.diff(name, &earlier, &present);
        let warning = warning(self.context.node(), name, &earlier, &present);
        let returned_access =
            is_revoked.then(|| access::returning_rights(self.context, self.log, object, &present));
        let is_unnamed = returned_access.as_ref().is_some_and(Vec::is_empty);
        let warning =
            warning.or(is_unnamed.then_some("the access that the run has revoked returns"));
        Some(UndoStep {
            claim: name.claim(),
            present: present.summary(),
            earlier: earlier.summary(),
            diff,
            warning,
            returned_access,
            secret_limit,
            ..step(effect)
        })
    }

    /// Returns true if only a program can read the object, and the run has removed a package.
    fn may_lack_package(&self, name: &ObjectName) -> bool {
        let is_removed_package = |object: &ChangedObject| {
            matches!(object.name, ObjectName::Package(..))
                && object.before != ObjectState::Absent
                && object.after == Some(ObjectState::Absent)
        };
        matches!(name, ObjectName::Firewall(_) | ObjectName::Container(..))
            && self.log.objects.iter().any(is_removed_package)
    }

    /// Returns true if the run has replaced a directory above the object with a link. The directory returns first.
    fn is_below_own_link(&self, name: &ObjectName) -> bool {
        let ObjectName::Path(TextOrBytes(path)) = name else { return false };
        self.log.objects.iter().any(|other| {
            let after = other.after.as_ref().and_then(ObjectState::path_kind);
            matches!(after, Some(PathKind::Symlink(_)))
                && matches!(&other.name, ObjectName::Path(link) if host_access::is_beneath(path, &link.0))
        })
    }

    /// Returns the reason why an object that nobody has changed cannot get its earlier state.
    fn obstacle(
        &self,
        name: &ObjectName,
        (present, earlier): (&ObjectState, &ObjectState),
        has_copy: bool,
    ) -> Option<String> {
        match (name, earlier) {
            (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(state)) if !has_copy => {
                match &state.kind {
                    PathKind::Special => Some("it was a device, a pipe or a socket".to_owned()),
                    PathKind::Symlink(_) => None,
                    PathKind::Directory
                        if let Some(secret) = self.opened_secret(path, present, state) =>
                    {
                        Some(format!(
                            "more users could then read the secret `{}`",
                            host_access::text::escape_bytes(&secret)
                        ))
                    }
                    kind @ PathKind::File(_) if present.path_kind() != Some(kind) => {
                        Some("there is no copy of its old content".to_owned())
                    }
                    _ if *present == ObjectState::Absent && self.is_below_own_link(name) => None,
                    _ => (!self.context.has_recorded_object(path, state).unwrap_or_default())
                        .then(|| CHANGED_SINCE.to_owned()),
                }
            }
            (ObjectName::Package(..), _) if *earlier != ObjectState::Absent && !self.packages => {
                let version = earlier.summary().unwrap_or_default();
                Some(format!(
                    "its data may not fit version {version} any more; `--packages` installs that version again"
                ))
            }
            _ => None,
        }
    }

    /// Returns a secret of another run that only the present owner, group and mode of `directory` protect.
    fn opened_secret(
        &self,
        directory: &[u8],
        present: &ObjectState,
        earlier: &PathState,
    ) -> Option<Vec<u8>> {
        if !matches!(present, ObjectState::Path(present) if earlier.lets_more_enter_than(present)) {
            return None;
        }
        let is_of_this_run = |path: &Vec<u8>| {
            self.log
                .objects
                .iter()
                .any(|object| matches!(&object.name, ObjectName::Path(name) if name.0 == *path))
        };
        self.context.open_secrets_beneath(directory).into_iter().find(|path| !is_of_this_run(path))
    }

    fn diff(
        &self,
        name: &ObjectName,
        earlier: &ObjectState,
        present: &ObjectState,
    ) -> Option<String> {
        let (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(state)) = (name, earlier)
        else {
            return None;
        };
        let PathKind::File(Some(digest)) = &state.kind else { return None };
        // No plan has shown the content of a file that the run has deleted.
        let is_public = |state: &ObjectState| {
            matches!(state, ObjectState::Path(path) if path.mode & 0o004 != 0) && !has_secret(state)
        };
        let lists_keys = warning(self.context.node(), name, earlier, present).is_some()
            && !has_secret(earlier)
            && !has_secret(present);
        if !(lists_keys || (is_public(earlier) && is_public(present))) {
            return None;
        }
        self.context.restored_text_diff(path, &self.log.directory.join(digest))
    }
}

impl ChangedObject {
    /// Returns the state that an undo gives the object. A user keeps the memberships that others
    /// have changed since.
    pub(super) fn state_to_restore(&self, present: &ObjectState) -> ObjectState {
        match (&self.before, &self.after, present) {
            (
                ObjectState::Groups(before),
                Some(ObjectState::Groups(after)),
                ObjectState::Groups(present),
            ) => ObjectState::Groups(&(present - &(after - before)) | &(before - after)),
            _ => self.before.clone(),
        }
    }
}

fn has_secret(state: &ObjectState) -> bool {
    matches!(state, ObjectState::Path(path) if path.secret.is_some())
}

fn warning(
    node: &Node,
    name: &ObjectName,
    earlier: &ObjectState,
    present: &ObjectState,
) -> Option<&'static str> {
    match (name, earlier, present) {
        (ObjectName::User(_), ObjectState::Account(_), ObjectState::Absent) => {
            Some("the account becomes valid again")
        }
        (ObjectName::User(_), ObjectState::Account(earlier), ObjectState::Account(present)) => {
            (earlier.get("/etc/shadow") != present.get("/etc/shadow"))
                .then_some("its earlier password, lock and expiry date return")
        }
        _ if has_secret(earlier) => Some("an earlier secret returns"),
        (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(_), _) if lists_ssh_keys(path) => {
            Some("exactly its earlier keys log in again")
        }
        (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(state), _)
            if node.lists_sudo_rules(path) && state.kind != PathKind::Directory =>
        {
            Some("the earlier rules of sudo are valid again")
        }
        _ => None,
    }
}

fn keep_indivisible_files(log: &Log, steps: &mut [UndoStep]) {
    for resource in &log.indivisible {
        let Some(kept) = steps.iter().find(|step| step.resource == *resource && !step.is_change())
        else {
            continue;
        };
        let effect = StepEffect::Keep(format!("it belongs to `{}`", kept.subject));
        steps
            .iter_mut()
            .filter(|step| step.resource == *resource && step.is_change())
            .for_each(|step| step.effect = effect.clone());
    }
}

/// Keeps each directory and tmpfs that would go although it holds something that stays.
fn keep_occupied_directories(context: &HostContext, log: &Log, steps: &mut [UndoStep]) {
    let mut unmounted = Vec::new();
    let mut leaving: Vec<(&[u8], bool, &mut UndoStep)> = Vec::new();
    for step in steps.iter_mut().filter(|step| step.is_change()) {
        let LogPosition::Object(index) = step.source else { continue };
        let object = &log.objects[index];
        match &object.name {
            ObjectName::Path(TextOrBytes(path))
                if object.before.path_kind() != Some(&PathKind::Directory) =>
            {
                leaving.push((path, true, step));
            }
            ObjectName::Mount(path)
                if context.is_tmpfs(path) && step.effect == StepEffect::Delete =>
            {
                leaving.push((path.as_bytes(), false, step));
            }
            ObjectName::Mount(path) if step.effect == StepEffect::Delete => {
                unmounted.push(path.as_bytes())
            }
            _ => {}
        }
    }
    // Contents come before their directory.
    leaving.sort_by(|left, right| right.0.cmp(left.0).then(left.1.cmp(&right.1)));
    let mut removed = BTreeSet::new();
    for (path, is_path, step) in leaving {
        let mut entries =
            context.entry_names(path).unwrap_or_default().into_iter().map(|name| join(path, &name));
        match entries
            .find(|entry| !removed.contains(entry.as_slice()) && !unmounted.contains(&path))
        {
            Some(entry) => {
                step.effect = StepEffect::Keep(format!(
                    "it holds `{}`",
                    host_access::text::escape_bytes(&entry)
                ))
            }
            None if is_path && step.effect == StepEffect::Delete => drop(removed.insert(path)),
            None => {}
        }
    }
}
