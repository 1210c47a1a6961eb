//! The record of one run: a directory with the file `log`, and a file for each old content.
//!
//! The log has a line of JSON for each entry. The first is the header, which belongs to the caller.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use host_access::{FormsBySecret, ProgramInputs, SecretLimit};
use host_base::native::ProcessSpec;
use host_base::undo_log::{FILE_NAME, append, open_to_append};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::DeclaredState;
use super::login::UndoPass;
use super::share::ForeignResource;
use super::state::{Extent, ObjectName, ObjectState};
use super::validators::RecordedValidator;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum UndoEntry {
    /// Written before the change.
    Before {
        resource: String,
        object: ObjectName,
        state: ObjectState,
    },
    /// Written when the change of the resource has ended.
    After {
        object: ObjectName,
        state: ObjectState,
    },
    Action {
        resource: String,
        action: UndoAction,
    },
    /// A package manager is at work for the resource, or has succeeded. Only then are its changes
    /// known.
    Transaction {
        resource: String,
        is_open: bool,
    },
    /// A service subscribes to the resource, which is about to change.
    Subscriber {
        resource: String,
        service: ObjectName,
    },
    /// This program has accepted the files of the resource, which is about to change.
    Validator(String, RecordedValidator),
    /// The resource is about to be refreshed, because these resources have changed.
    Causes(String, Vec<String>),
    /// Written when the object of a third-party module has reached its desired state.
    Declared {
        resource: String,
        state: DeclaredState,
    },
    /// The resource has deleted its object, and is about to create it again.
    Replaced(String),
    /// This resource ends the access of a person, who is not the login of the run.
    Leaver(String),
    /// The undo commands of this resource give an account or a right of a server back.
    Revoker(String),
    /// The files of this resource make sense only together, such as a certificate and its key.
    Indivisible(String),
    /// A login needs the objects of this resource, such as the firewall or a key.
    Login(String),
    /// The accounts through which the run was started.
    OwnLogin(BTreeSet<String>),
    /// A foreign module changes objects or names steps for this resource.
    Foreign(String, ForeignResource),
    /// An undo has made the action with this index.
    Done(usize),
}

/// Step of an undo that no state describes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum UndoAction {
    /// The run has reloaded or restarted a service, which must read the restored files too.
    Refresh { service: ObjectName, is_reload: bool },
    /// The run has refreshed a resource with this command, or the module has named it for the end of an undo.
    Repeat(RecordedCommand),
    /// The module has named this command to roll its change back.
    Undo(RecordedCommand),
    /// The same for a request to a server.
    Send(crate::http::undo::RecordedRequest),
    /// The run has done something of which there is no record. The text says what.
    Irreversible(String),
}

impl UndoAction {
    pub(super) const HAS_RUN: &str = "it has run";
    pub(super) const HAS_SENT: &str = "it has sent";

    pub(crate) fn has_sent(request: impl std::fmt::Display) -> Self {
        Self::Irreversible(format!("{} `{request}`", Self::HAS_SENT))
    }

    /// Returns the module that has named the program or the request.
    pub(super) fn module(&self) -> Option<&RecordedModule> {
        match self {
            Self::Repeat(command) | Self::Undo(command) => Some(&command.module),
            Self::Send(request) => Some(&request.module),
            Self::Refresh { .. } | Self::Irreversible(_) => None,
        }
    }

    pub(super) fn secrets(&self) -> Option<&RecordedSecrets> {
        match self {
            Self::Repeat(command) | Self::Undo(command) => Some(&command.secrets),
            Self::Send(request) => Some(&request.secrets),
            Self::Refresh { .. } | Self::Irreversible(_) => None,
        }
    }

    /// Returns true if a module has named the action to roll its change back.
    pub(super) fn is_inverse(&self) -> bool {
        matches!(self, Self::Undo(_) | Self::Send(_))
    }

    /// Returns the record of a program whose changes are unknown.
    pub(crate) fn has_run(program: impl std::fmt::Display) -> Self {
        Self::Irreversible(format!("{} `{program}`", Self::HAS_RUN))
    }
}

/// A program with all its inputs, and what the policy must allow before an undo runs it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordedCommand {
    /// Command line without sensitive values.
    pub(crate) shown: String,
    pub(crate) has_secret: bool,
    pub(crate) spec: Box<ProcessSpec>,
    /// For a confined program. An undo makes its sandbox anew, from the node and the policy of that day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) confined: Option<Box<crate::processes::Command>>,
    /// Paths that the run has hidden from a confined program, such as its bundle. The undo has other options, and does not know them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) hidden: Vec<super::TextOrBytes>,
    /// The directories that a confined program writes, without links, as the run has checked them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) real_writes: Vec<super::TextOrBytes>,
    pub(crate) module: RecordedModule,
    /// Resources whose changes have made a refresh run it.
    pub(crate) causes: Vec<String>,
    /// Program and arguments. `None` is a sensitive argument.
    pub(crate) line: Vec<Option<String>>,
    pub(crate) inputs: Box<ProgramInputs>,
    #[serde(flatten)]
    pub(crate) secrets: RecordedSecrets,
}

/// The secrets of the node that a step of an undo may have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordedSecrets {
    #[serde(rename = "secrets", default)]
    pub(super) names: Vec<String>,
    /// What the policy allowed in the run.
    #[serde(rename = "secret_forms", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) forms: FormsBySecret,
}

impl RecordedSecrets {
    /// Returns all secrets that a resource with this limit has read.
    pub(crate) fn of(limit: Option<&SecretLimit>) -> Self {
        let forms = limit.map(|limit| limit.forms_by_secret.clone()).unwrap_or_default();
        Self { names: forms.keys().cloned().collect(), forms }
    }
}

impl RecordedCommand {
    /// Returns the only directories that the program may write. For a log of version 0.3.0, these are the declared paths.
    pub(super) fn writable_directories(&self) -> Vec<Vec<u8>> {
        if !self.real_writes.is_empty() {
            return self.real_writes.iter().map(|path| path.0.clone()).collect();
        }
        let declared = self.confined.iter().flat_map(|confined| confined.writes.iter().flatten());
        declared.map(|path| path.as_bytes().to_vec()).collect()
    }
}

/// The component that has named a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedModule {
    /// Name of its policy rule.
    pub name: String,
    /// Digest of its bytes, `sha256:…`.
    pub digest: String,
    /// True if it was built into the program of that run.
    pub is_builtin: bool,
    /// Public key whose signature that run has verified.
    pub signer: Option<String>,
}

/// An object that the run has changed.
#[derive(Debug)]
pub(super) struct ChangedObject {
    /// Resource that has changed it first.
    pub(super) resource: String,
    pub(super) name: ObjectName,
    pub(super) before: ObjectState,
    /// `None` if the run was killed during the change.
    pub(super) after: Option<ObjectState>,
}

/// The record of one run.
#[derive(Debug)]
pub struct Log {
    pub(super) directory: PathBuf,
    pub(super) pass: UndoPass,
    /// In the order of their first change.
    pub(super) objects: Vec<ChangedObject>,
    /// Actions that no undo has made yet, each with its index and resource.
    pub(super) actions: Vec<(usize, String, UndoAction)>,
    /// Services that read what a resource has changed.
    pub(super) subscribers: BTreeSet<(String, ObjectName)>,
    /// By resource.
    pub(super) validators: BTreeMap<String, RecordedValidator>,
    /// True if an undo of this run has ended before, and has left something to do.
    pub is_retried: bool,
    /// Resources that have ended the access of a person.
    pub(super) leavers: BTreeSet<String>,
    /// Resources whose undo commands give access back.
    pub(super) revokers: BTreeSet<String>,
    /// Resources whose files return together, or not at all.
    pub(super) indivisible: BTreeSet<String>,
    /// Resources whose objects a login needs.
    pub(super) logins: BTreeSet<String>,
    /// The accounts through which the run was started. `None` if they are unknown, or if no access was at stake.
    pub(super) own_login: Option<BTreeSet<String>>,
    /// By resource.
    pub(super) foreign: BTreeMap<String, ForeignResource>,
    /// By resource.
    pub(super) declared: BTreeMap<String, Vec<DeclaredState>>,
    /// For each resource, the number of its first step that has no declared state after it. The run was killed, or its disk was full.
    cut_short: BTreeMap<String, usize>,
    /// Resources that have replaced an object, and have named no step that brings it back.
    pub(super) lost_originals: BTreeSet<String>,
    /// For each resource, the number of its newest inverse action that an undo has made.
    pub(super) partly_undone: BTreeMap<String, usize>,
    /// Resources that have run a program or sent a request, and have named no step that rolls it back.
    irreversible: BTreeSet<String>,
}

#[expect(clippy::disallowed_methods, reason = "the log lies in the program's own state directory")]
impl Log {
    /// Returns the header of the log in `directory`, or `None` if the run was killed before it was
    /// complete.
    pub fn header<T: DeserializeOwned>(directory: &Path) -> Option<T> {
        serde_json::from_slice(
            &BufReader::new(File::open(directory.join(FILE_NAME)).ok()?)
                .split(b'\n')
                .next()?
                .ok()?,
        )
        .ok()
    }

    /// Reads the log in `directory`. Skips an entry that a crash has cut, since its change never
    /// began.
    pub fn read(directory: &Path) -> io::Result<Self> {
        let mut objects = Vec::<ChangedObject>::new();
        let mut positions = BTreeMap::new();
        let mut actions = Vec::new();
        let mut done = BTreeSet::new();
        let mut open = BTreeSet::new();
        let mut indivisible = BTreeSet::new();
        let mut declared = BTreeMap::new();
        let mut cut_short = BTreeMap::new();
        let mut lost_originals = BTreeSet::new();
        let mut subscribers = BTreeSet::new();
        let mut leavers = BTreeSet::new();
        let mut revokers = BTreeSet::new();
        let mut logins = BTreeSet::new();
        let mut foreign = BTreeMap::new();
        let mut causes = BTreeMap::<String, Vec<String>>::new();
        let mut own_login = None;
        let mut validators = BTreeMap::new();
        for line in BufReader::new(File::open(directory.join(FILE_NAME))?).split(b'\n').skip(1) {
            match serde_json::from_slice(&line?) {
                Ok(UndoEntry::Before { resource, object, state }) => match positions.get(&object) {
                    Some(&position) => {
                        ChangedObject::merge_later_state(&mut objects[position], state)
                    }
                    None => {
                        positions.insert(object.clone(), objects.len());
                        objects.push(ChangedObject {
                            resource,
                            name: object,
                            before: state,
                            after: None,
                        });
                    }
                },
                Ok(UndoEntry::After { object, state }) => {
                    if let Some(&position) = positions.get(&object) {
                        objects[position].set_after(state);
                    }
                }
                Ok(UndoEntry::Action { resource, action }) => {
                    if let UndoAction::Refresh { service, .. } = &action {
                        let causes = causes.get(&resource).into_iter().flatten();
                        subscribers.extend(causes.map(|cause| (cause.clone(), service.clone())));
                    }
                    if action.is_inverse() {
                        cut_short.entry(resource.clone()).or_insert(actions.len());
                    }
                    actions.push((actions.len(), resource, action))
                }
                Ok(UndoEntry::Causes(resource, changed)) => drop(causes.insert(resource, changed)),
                Ok(UndoEntry::Transaction { resource, is_open: true }) => {
                    open.insert(resource);
                }
                Ok(UndoEntry::Transaction { resource, is_open: false }) => {
                    open.remove(&resource);
                }
                Ok(UndoEntry::Subscriber { resource, service }) => {
                    subscribers.insert((resource, service));
                }
                Ok(UndoEntry::Validator(resource, validator)) => {
                    validators.insert(resource, validator);
                }
                Ok(UndoEntry::Declared { resource, mut state }) => {
                    state.first_step = cut_short.remove(&resource);
                    state.add_to(declared.entry(resource).or_default())
                }
                Ok(UndoEntry::Replaced(resource)) => {
                    let last = actions.iter().rfind(|(_, other, _)| *other == resource);
                    if matches!(last, Some((.., UndoAction::Irreversible(_)))) {
                        lost_originals.insert(resource);
                    }
                }
                Ok(UndoEntry::Leaver(resource)) => drop(leavers.insert(resource)),
                Ok(UndoEntry::Revoker(resource)) => drop(revokers.insert(resource)),
                Ok(UndoEntry::Indivisible(resource)) => drop(indivisible.insert(resource)),
                Ok(UndoEntry::Login(resource)) => drop(logins.insert(resource)),
                Ok(UndoEntry::OwnLogin(names)) => own_login = Some(names),
                Ok(UndoEntry::Foreign(resource, module)) => drop(foreign.insert(resource, module)),
                Ok(UndoEntry::Done(index)) => drop(done.insert(index)),
                Err(_) => {}
            }
        }
        revokers.retain(|revoker| {
            actions.iter().any(|(_, resource, action)| resource == revoker && action.is_inverse())
        });
        let mut irreversible: BTreeSet<_> =
            actions.iter().map(|(_, resource, _)| resource.clone()).collect();
        for (_, resource, action) in &actions {
            if !matches!(action, UndoAction::Irreversible(_)) {
                irreversible.remove(resource);
            }
        }
        let undone = actions.extract_if(.., |(index, ..)| done.contains(index));
        let partly_undone = undone
            .filter(|(.., action)| action.is_inverse())
            .map(|(number, resource, _)| (resource, number))
            .collect();
        let unfinished = || {
            UndoAction::Irreversible(
                "its package manager did not finish, and may have changed packages".to_owned(),
            )
        };
        actions.extend(open.into_iter().map(|resource| (usize::MAX, resource, unfinished())));
        Ok(Self {
            directory: directory.to_owned(),
            pass: UndoPass::Whole,
            objects,
            actions,
            subscribers,
            validators,
            is_retried: false,
            leavers,
            revokers,
            indivisible,
            logins,
            own_login,
            foreign,
            declared,
            cut_short,
            lost_originals,
            partly_undone,
            irreversible,
        })
    }

    /// Returns the states from which the remaining steps of `resource` lead back, oldest first.
    pub(super) fn states_to_undo(&self, resource: &str) -> &[DeclaredState] {
        // The state of the first half of a replacement says nothing about the object of the second.
        let (Some(states), false) =
            (self.declared.get(resource), self.cut_short.contains_key(resource))
        else {
            return &[];
        };

        let mut remaining = self
            .actions
            .iter()
            .filter(|(_, other, action)| other == resource && action.is_inverse());
        let newest_step = remaining.next_back().map(|(number, ..)| *number);
        let newest_state = states.iter().rposition(|state| state.first_step <= newest_step);
        &states[..newest_state.map_or(0, |position| position + 1)]
    }

    /// Returns the digests of the modules that an undo asks about their objects.
    pub fn compared_modules(&self) -> impl Iterator<Item = &str> {
        self.declared.values().flatten().map(|state| state.module.digest.as_str())
    }

    /// Returns true if the run has not begun any change.
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty() && self.actions.is_empty()
    }

    /// Returns true if the run has changed an object, or has done anything else that an undo can
    /// answer.
    pub fn has_changes(&self) -> bool {
        self.objects.iter().any(ChangedObject::may_differ)
            || self
                .actions
                .iter()
                .any(|(.., action)| !matches!(action, UndoAction::Irreversible(_)))
    }

    /// Returns true if the run has certainly changed nothing.
    pub fn is_without_effect(&self) -> bool {
        self.actions.is_empty() && !self.has_changes()
    }

    /// Drops the inverse commands that no longer fit the node after a `later` apply, which may have run them already.
    pub fn drop_outdated_commands(&mut self, later: &Self) {
        for (_, resource, action) in &mut self.actions {
            if action.is_inverse() && later.irreversible.contains(resource) {
                *action = UndoAction::Irreversible(
                    "a later run has run another of its commands".to_owned(),
                );
            }
        }
    }

    /// Adds the refreshes that this run still owed at its end. A `later` run, a person or a reboot has made the service read the
    /// new files by now, so the undo must make it read the restored files.
    pub fn add_owed_refreshes(&mut self, later: &[Self]) {
        let changed: BTreeSet<_> = self
            .objects
            .iter()
            .filter(|object| object.may_differ())
            .map(|object| &object.resource)
            .collect();
        // This run may have named the wrong service, or none.
        let subscribers =
            self.subscribers.iter().chain(later.iter().flat_map(|log| &log.subscribers));
        let later = || later.iter().flat_map(|log| &log.actions);
        for (resource, service) in subscribers.filter(|(resource, _)| changed.contains(resource)) {
            let is_refresh = |(.., action): &&(usize, String, UndoAction)| matches!(action, UndoAction::Refresh { service: other, .. } if other == service);
            if !self.actions.iter().any(|entry| is_refresh(&entry)) {
                let restart = (
                    usize::MAX,
                    resource.clone(),
                    UndoAction::Refresh { service: service.clone(), is_reload: false },
                );
                self.actions.push(later().find(is_refresh).cloned().unwrap_or(restart));
            }
        }
        for entry @ (_, resource, action) in later() {
            if matches!(action, UndoAction::Repeat(command) if command.causes.iter().any(|cause| changed.contains(cause)))
                && self.actions.iter().all(|(_, other, _)| other != resource)
            {
                self.actions.push(entry.clone());
            }
        }
    }

    /// Returns the copy of a file's content. `None` if there is no copy, or it has over `max_bytes`.
    pub(super) fn old_content(
        &self,
        file: &super::PathState,
        max_bytes: u64,
    ) -> Option<Zeroizing<Vec<u8>>> {
        let path = file.copy_in(&self.directory)?;
        if path.metadata().ok()?.len() > max_bytes {
            return None;
        }
        std::fs::read(path).ok().map(Zeroizing::new)
    }

    /// Notes durably that the action with this index is made.
    pub(super) fn mark_done(&self, index: usize) -> io::Result<()> {
        let file = open_to_append(&self.directory, &serde_json::Value::Null)?;
        append(&file, &UndoEntry::Done(index))?;
        file.sync_data()
    }
}

impl ChangedObject {
    pub(super) fn may_differ(&self) -> bool {
        !self.after.as_ref().is_some_and(|after| after.matches(&self.before))
    }

    fn set_after(&mut self, after: ObjectState) {
        // An overlay copies an object at its first change. The copy keeps the inode number, but not the time.
        if let (ObjectState::Path(before), ObjectState::Path(after)) = (&mut self.before, &after)
            && before.identity == after.identity
        {
            before.born = after.born;
        }
        self.after = Some(after);
    }

    /// Adds the content from a later state, if only attributes had changed until then.
    fn merge_later_state(&mut self, later: ObjectState) {
        let is_settled = self.after.take().is_some();
        if self.before.extent() != Extent::Attributes {
            return;
        }
        let (ObjectState::Path(before), ObjectState::Path(later)) = (&mut self.before, later)
        else {
            return;
        };

        // Somebody may have moved another file here, whose content must not get the earlier owner and mode.
        let is_same_file = before.identity == later.identity
            && (before.born == later.born || !is_settled)
            && before.moved_secret_mode == later.moved_secret_mode
            && (before.secret.is_some() || later.secret.is_none());
        if is_same_file {
            before.kind = later.kind;
            before.parents = later.parents;
        } else {
            *before = later;
        }
    }
}
