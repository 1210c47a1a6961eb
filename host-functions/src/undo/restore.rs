//! Makes the steps of an undo.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::time::Instant;

use host_access::Domain;
use host_access::text::with_output;
use host_base::error::HostCallError;
use host_base::native::own::own_spec;
use host_base::native::{ProcessIsolation, ProcessSpec, ProcessStatus};
use host_drivers::accounts::AccountKind;
use host_drivers::packages::{PackageChange, PackageManager, PackageVerb};

use super::log::{ChangedObject, RecordedCommand, UndoAction};
use super::login::UndoPass;
use super::plan::{LogPosition, StepEffect, Undo, UndoCause};
use super::state::{ContentCopy, Extent, ObjectName, ObjectState, PathKind, TextOrBytes};
use super::time::STEP_TIMEOUT;

/// Part of an undo. Each has its steps in the order of the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UndoStage {
    /// They need the files and services of the run.
    UndoCommands,
    /// systemd needs the file of a unit to stop and disable it.
    StopServices,
    /// Directories that the run has removed, outermost first, and the table from which each mount returns.
    Directories,
    Objects,
    /// A second time, now that their groups are back.
    Memberships,
    /// After the files, so that the earlier repositories are there.
    Packages,
    StartServices,
    Refreshes,
}

const TIMED_OUT: &str = "the command timed out";

/// The steps that have failed so far. Such a step may need an object that returns later.
#[derive(Default)]
struct Progress {
    /// Number of objects that have returned, and of services that run again.
    returned_count: usize,
    failed: Vec<FailedStep>,
}

struct FailedStep {
    position: usize,
    stage: UndoStage,
    planned: StepEffect,
    /// Value of [`Progress::returned_count`] at the failure.
    returned_count: usize,
}

impl Undo {
    /// Makes all steps. One that fails gets [`StepEffect::Failed`], and the others go on.
    ///
    /// Each step can be made again, so a new plan completes an undo that was killed.
    pub fn apply(&mut self) {
        // A path may have its earlier state, and so no step, while its old object is still staged.
        for path in &self.interrupted_paths {
            self.context.set_deadline(Instant::now() + STEP_TIMEOUT);
            self.context.discard_staged_by_undo(path);
        }

        let progress = &mut Progress::default();
        self.run_stage(UndoStage::UndoCommands, progress);
        let network = self.unload_network();
        self.stop_units_that_lose_their_file();
        self.run_stage(UndoStage::StopServices, progress);
        self.run_stage(UndoStage::Directories, progress);
        self.run_stage(UndoStage::Objects, progress);
        self.run_stage(UndoStage::Memberships, progress);
        self.restore_packages(progress);

        // A mount or a table of the firewall may need the program of a package, and a service may need the mount.
        self.try_again(&[UndoStage::Directories, UndoStage::Objects], progress);
        self.reload_units();
        let network = self.load_network(network);
        self.run_stage(UndoStage::StartServices, progress);

        // A container needs its engine, and a command may need its server.
        self.try_again(&[UndoStage::StartServices], progress);
        self.try_again(&[UndoStage::UndoCommands], progress);
        self.run_stage(UndoStage::Refreshes, progress);
        self.report_network(network);
    }

    /// Repeats each step of these stages after whose failure something has returned.
    fn try_again(&mut self, stages: &[UndoStage], progress: &mut Progress) {
        for failed in std::mem::take(&mut progress.failed) {
            if stages.contains(&failed.stage) && failed.returned_count < progress.returned_count {
                self.steps[failed.position].effect = failed.planned;
                self.try_step(failed.position, failed.stage, progress);
            } else {
                progress.failed.push(failed);
            }
        }
    }

    fn step_indices(&self, stage: UndoStage) -> Vec<usize> {
        let is_in_stage = |position: &usize| match self.steps[*position].source {
            LogPosition::Action(index) => match self.log.actions[index].2 {
                UndoAction::Undo(_) | UndoAction::Send(_) => stage == UndoStage::UndoCommands,
                _ => stage == UndoStage::Refreshes,
            },
            LogPosition::Object(index) => match &self.log.objects[index] {
                // A new container needs its engine to go, and an old one needs its files to return.
                ChangedObject { name: ObjectName::Container(..), before, .. } => {
                    stage
                        == if *before == ObjectState::Absent {
                            UndoStage::StopServices
                        } else {
                            UndoStage::StartServices
                        }
                }
                ChangedObject { before: ObjectState::Service(_), .. } => {
                    matches!(stage, UndoStage::StopServices | UndoStage::StartServices)
                }
                ChangedObject { name: ObjectName::Package(..) | ObjectName::Hold(..), .. } => {
                    stage == UndoStage::Packages
                }
                ChangedObject { before, .. }
                    if before.path_kind() == Some(&PathKind::Directory) =>
                {
                    stage == UndoStage::Directories
                }
                ChangedObject { name: ObjectName::Path(TextOrBytes(path)), .. }
                    if path == b"/etc/fstab" =>
                {
                    stage == UndoStage::Directories
                }
                ChangedObject { name: ObjectName::Memberships(_), .. } => {
                    matches!(stage, UndoStage::Objects | UndoStage::Memberships)
                }
                _ => stage == UndoStage::Objects,
            },
        };
        let mut positions: Vec<usize> = (0..self.steps.len())
            .filter(|position| self.steps[*position].is_change())
            .filter(is_in_stage)
            .collect();
        match stage {
            UndoStage::Directories => {
                positions.sort_by_key(|position| &self.steps[*position].subject)
            }
            UndoStage::UndoCommands => positions.reverse(),
            UndoStage::StartServices => {
                positions.reverse();
                // The units of a user need that user's service manager.
                positions.sort_by_key(|position| !self.restores_lingering(*position));
            }
            _ => {}
        }
        positions
    }

    fn restores_lingering(&self, position: usize) -> bool {
        let LogPosition::Object(index) = self.steps[position].source else { return false };
        matches!(self.log.objects[index].name, ObjectName::Lingering(_))
    }

    fn run_stage(&mut self, stage: UndoStage, progress: &mut Progress) {
        for position in self.step_indices(stage) {
            self.try_step(position, stage, progress);
        }
    }

    fn try_step(&mut self, position: usize, stage: UndoStage, progress: &mut Progress) {
        match self.run_step(position, stage) {
            Err(_) if self.has_lost_its_cause(position) => {
                self.steps[position].warning =
                    Some("the command has failed, since the undo has removed what it needs");
            }
            Err(HostCallError::InvalidArgument(_)) if self.restores_parameter(position) => {
                self.steps[position].effect = StepEffect::Keep("the kernel refuses the earlier value, so the new value stays until the next boot".to_owned());
            }
            Err(error) => {
                let step = &mut self.steps[position];
                self.has_lacked_space |= matches!(error, HostCallError::NoSpace)
                    && !self.log.foreign.contains_key(&step.resource);
                let planned =
                    std::mem::replace(&mut step.effect, StepEffect::Failed(error.to_string()));

                // A step that hangs would hold up the rollback a second time.
                let has_hung = self.context.remaining().is_zero()
                    || matches!(&error, HostCallError::Other(why) if why == TIMED_OUT);
                if !has_hung {
                    let returned_count = progress.returned_count;
                    progress.failed.push(FailedStep { position, stage, planned, returned_count });
                }
            }
            Ok(()) if self.brings_back(position, stage) => progress.returned_count += 1,
            Ok(()) => {}
        }
    }

    /// Returns true for a step that creates an object, or starts a service.
    fn brings_back(&self, position: usize, stage: UndoStage) -> bool {
        let LogPosition::Object(index) = self.steps[position].source else { return false };
        match &self.log.objects[index].before {
            ObjectState::Service(state) => state.is_active && stage == UndoStage::StartServices,
            // A user may need the earlier id of its group.
            ObjectState::Account(_) => true,
            _ => self.steps[position].effect == StepEffect::Create,
        }
    }

    fn run_step(&mut self, position: usize, stage: UndoStage) -> Result<(), HostCallError> {
        if self.follows_failed_step(position) {
            return Err(HostCallError::Other("the step before it has failed".to_owned()));
        }

        let source = self.steps[position].source;
        let began = Instant::now();
        let granted = match source {
            LogPosition::Action(index) => {
                self.grants.get(&index).and_then(|grant| grant.limits.deadline)
            }
            LogPosition::Object(_) => None,
        };
        let time = self.used_time.left(&self.log, source, granted).map_err(HostCallError::Other)?;
        self.begin_step(position);
        self.context.set_deadline(began + time);

        let result = match source {
            LogPosition::Object(index) => self.restore(index, stage),
            LogPosition::Action(index) => self.run_action(index),
        };
        self.context.end_change();

        self.used_time.add(&self.log, source, began.elapsed());
        result.map_err(|error| {
            self.used_time
                .left(&self.log, source, granted)
                .err()
                .map_or(error, HostCallError::Other)
        })
    }

    /// Returns true if a foreign module has named a step that must come first, and that has failed.
    /// A deletion that is tried again after the creation would delete the restored object.
    fn follows_failed_step(&self, position: usize) -> bool {
        let step = &self.steps[position];
        let mut earlier = self.steps[position + 1..].iter().filter(|other| other.is_inverse);
        step.is_inverse
            && self.log.foreign.contains_key(&step.resource)
            && earlier.any(|other| other.resource == step.resource && other.has_failed())
    }

    fn restores_parameter(&self, position: usize) -> bool {
        let LogPosition::Object(index) = self.steps[position].source else { return false };
        matches!(self.log.objects[index].name, ObjectName::Parameter(_))
    }

    /// Returns true for a refreshed command whose program the undo has removed, or all that has caused it.
    /// Such a command is tried all the same: a daemon must forget a file that is gone.
    fn has_lost_its_cause(&self, position: usize) -> bool {
        let LogPosition::Action(index) = self.steps[position].source else { return false };
        let UndoAction::Repeat(command) = &self.log.actions[index].2 else { return false };
        let mut of_causes =
            self.steps.iter().filter(|step| command.causes.contains(&step.resource));
        matches!(self.context.node().path_exists(command.spec.program.as_bytes()), Ok(false))
            || (!command.causes.is_empty()
                && of_causes.all(|step| step.effect == StepEffect::Delete))
    }

    /// Such a unit may have been started by its socket, or by hand.
    fn stop_units_that_lose_their_file(&mut self) {
        let mut units = Vec::new();
        for (position, step) in
            self.steps.iter().enumerate().filter(|(_, step)| step.effect == StepEffect::Delete)
        {
            if let LogPosition::Object(index) = step.source
                && let ObjectName::Path(TextOrBytes(path)) = &self.log.objects[index].name
            {
                units.extend(
                    self.context
                        .units_lost_with_file(path)
                        .into_iter()
                        .map(|unit| (position, unit)),
                );
            }
        }
        units.retain(|(_, unit)| self.denied.denies(Domain::Unit, unit).is_none());
        // A socket or timer would start its service again.
        units.sort_by_key(|(_, unit)| unit.ends_with(".service"));
        for (position, unit) in units {
            self.begin_step(position);
            if let Err(error) = self.context.stop_and_disable(&unit) {
                self.steps[position].effect = StepEffect::Failed(error.to_string());
            }
            self.context.end_change();
        }
    }

    fn begin_step(&mut self, position: usize) {
        let step = &self.steps[position];
        self.context.set_undo_resource(&step.resource, step.secret_limit.clone());
        self.context.foreign_module =
            self.log.foreign.get(&step.resource).map(|foreign| foreign.module.clone());
        self.context.set_deadline(Instant::now() + STEP_TIMEOUT);
    }

    fn restore(&mut self, index: usize, stage: UndoStage) -> Result<(), HostCallError> {
        let object = &self.log.objects[index];
        let context = &mut self.context;
        let extent = match &object.before {
            ObjectState::Path(state)
                if matches!(state.kind, PathKind::File(Some(_)))
                    && state.copy_in(&self.log.directory).is_none() =>
            {
                Extent::Digest
            }
            before => before.extent(),
        };
        // The content is the one that the run has written. A foreign module must not keep it by making it large, or by filling the disk.
        let is_urgent =
            matches!(self.cause, UndoCause::Failure | UndoCause::LockOut) && object.after.is_some();
        let lacks_room = is_urgent && !crate::shared::reserve::has_room(&self.log.directory, 0);
        let extent = if lacks_room
            && extent == Extent::Whole
            && matches!(object.name, ObjectName::Path(_))
        {
            Extent::Digest
        } else {
            extent
        };
        // Any user can use up the room for copies with a file of their own. That must not keep the operator out.
        let may_lack_copy = is_urgent
            || self.log.pass == UndoPass::Login
            || (context.foreign_module.is_some() && object.after.is_some());
        if !context.record_object(object.name.clone(), extent)? && !may_lack_copy {
            return Err(HostCallError::TooLarge(
                "there is no room for a copy of its present content".to_owned(),
            ));
        }
        let earlier = match object.before {
            ObjectState::Groups(_) => object.state_to_restore(&context.state_of(
                &object.name,
                object.before.extent(),
                ContentCopy::Nothing,
            )?),
            _ => object.before.clone(),
        };
        let value =
            if let ObjectState::Value(value) = &earlier { Some(value.as_str()) } else { None };
        // systemd has deleted the directory with its last link. It makes both again when the unit is enabled.
        let is_left_to_systemd = |path: &[u8]| {
            let (directory, link) = host_access::split(path).unwrap_or_default();
            let unit = ObjectName::Unit(String::from_utf8_lossy(link).into_owned());
            super::record::is_enabling_link(directory)
                && matches!(context.node().path_exists(directory), Ok(false))
                && self.log.objects.iter().any(|other| other.name == unit)
        };
        match (&object.name, &earlier) {
            (ObjectName::Path(TextOrBytes(path)), _) if is_left_to_systemd(path) => Ok(()),
            (ObjectName::Path(TextOrBytes(path)), _) => {
                context.restore_path(path, &earlier, &self.log.directory)
            }
            (ObjectName::Unit(name), ObjectState::Service(state)) => {
                let adds = stage == UndoStage::StartServices;
                let removed_links = self.log.objects.iter().filter_map(|other| {
                    let ObjectName::Path(TextOrBytes(path)) = &other.name else { return None };
                    let is_own_link = other.before != ObjectState::Absent
                        && super::record::is_enabling_link(path)
                        && host_access::split(path)
                            .is_some_and(|(_, link)| link == name.as_bytes());
                    is_own_link.then_some(path)
                });
                let removed_links: Vec<_> = removed_links.collect();

                if adds && !removed_links.is_empty() {
                    context.complete_aliases(name)?;
                }
                context.restore_unit(name, state, adds)?;

                // systemd calls a unit enabled as soon as one of its links is back.
                let is_missing =
                    |path: &&Vec<u8>| matches!(context.node().path_exists(path), Ok(false));
                if adds && removed_links.iter().any(is_missing) {
                    context.complete_links(name)?;
                }
                Ok(())
            }
            (ObjectName::OpenrcService(name), ObjectState::Service(state)) => {
                context.restore_openrc_service(name, state, stage == UndoStage::StartServices)
            }
            (ObjectName::UserUnit(name), ObjectState::Service(state)) => {
                context.restore_user_unit(name, state, stage == UndoStage::StartServices)
            }
            (ObjectName::Lingering(user), ObjectState::Service(state)) => {
                if state.is_active == (stage == UndoStage::StartServices) {
                    context.set_lingering(user, state.is_active)
                } else {
                    Ok(())
                }
            }
            (ObjectName::Container(engine, name), ObjectState::Container(state)) => {
                context.engine_api(*engine).restore(name, Some(state))
            }
            (ObjectName::Container(engine, name), ObjectState::Absent) => {
                context.engine_api(*engine).restore(name, None)
            }
            (ObjectName::User(name), _) => {
                context.restore_account(AccountKind::User, name, &earlier)
            }
            (ObjectName::Group(name), _) => {
                context.restore_account(AccountKind::Group, name, &earlier)
            }
            (ObjectName::Memberships(user), ObjectState::Groups(groups)) => {
                context.restore_groups_of(user, groups)
            }
            (ObjectName::Parameter(name), _) => {
                value
                    .map_or(Ok(()), |value| crate::kernel::undo::restore_parameter(name, value))?;
                let coupled = crate::kernel::undo::coupled_parameters(name);
                self.log.objects.iter().try_for_each(|other| match (&other.name, &other.before) {
                    (ObjectName::Parameter(name), ObjectState::Value(value))
                        if coupled.contains(name) =>
                    {
                        crate::kernel::undo::restore_parameter(name, value)
                    }
                    _ => Ok(()),
                })
            }
            (ObjectName::Firewall(name), _) => context.replace_firewall_table(name, value),
            (ObjectName::Mount(path), _) => context.restore_mount(path, &earlier),
            (name, _) => Err(HostCallError::Other(format!("the record of {name} is damaged"))),
        }
    }

    /// Restores all packages of a manager in one transaction, since they may need each other.
    fn restore_packages(&mut self, progress: &mut Progress) {
        let mut transactions = BTreeMap::<(u8, PackageManager), Vec<(usize, PackageChange)>>::new();
        for position in self.step_indices(UndoStage::Packages) {
            let LogPosition::Object(index) = self.steps[position].source else { continue };
            let ChangedObject { name, before, .. } = &self.log.objects[index];
            let (ObjectName::Package(manager, subject) | ObjectName::Hold(manager, subject)) = name
            else {
                continue;
            };
            let (turn, verb, version) = match (matches!(name, ObjectName::Hold(..)), before) {
                (true, ObjectState::Absent) => (0, PackageVerb::Unhold, None),
                (true, _) => (2, PackageVerb::Hold, None),
                (false, ObjectState::Value(version)) => {
                    let verb = match &self.steps[position].present {
                        Some(present) if manager.compare(version, present).is_lt() => {
                            PackageVerb::Downgrade
                        }
                        Some(_) => PackageVerb::Upgrade,
                        None => PackageVerb::Install,
                    };
                    (1, verb, Some(version.clone()))
                }
                (false, _) => (1, PackageVerb::Remove, None),
            };
            transactions
                .entry((turn, *manager))
                .or_default()
                .push((position, PackageChange { subject: subject.clone(), verb, version }));
        }
        for ((_, manager), changes) in transactions {
            let (positions, changes): (Vec<usize>, Vec<PackageChange>) =
                changes.into_iter().unzip();
            self.begin_step(positions[0]);
            let restored = self.context.restore_packages(manager, changes);
            self.context.end_change();
            for position in positions {
                match &restored {
                    Err(error) => {
                        self.steps[position].effect = StepEffect::Failed(error.to_string())
                    }
                    Ok(()) if self.brings_back(position, UndoStage::Packages) => {
                        progress.returned_count += 1;
                    }
                    Ok(()) => {}
                }
            }
        }
    }

    /// Makes systemd read the restored units. Goes by the log, since a killed undo may have
    /// restored them.
    fn reload_units(&mut self) {
        let is_of_systemd = |object: &ChangedObject| match &object.name {
            ObjectName::Path(TextOrBytes(path)) => {
                path == b"/etc/fstab" || memchr::memmem::find(path, b"/systemd/").is_some()
            }
            name => matches!(name, ObjectName::Unit(_)),
        };
        let systemd = self.context.node().systemd();
        if systemd.is_init() && self.log.objects.iter().any(is_of_systemd) {
            // If systemd does not answer, the steps for its units say so.
            let _ = systemd.daemon_reload(Instant::now() + STEP_TIMEOUT);
        }
    }

    fn run_action(&mut self, index: usize) -> Result<(), HostCallError> {
        self.validate_before(index)?;

        let (number, _, action) = self.log.actions[index].clone();
        let unrecorded =
            |error| HostCallError::Other(format!("recording that the step is done: {error}"));
        match &action {
            UndoAction::Refresh { service, is_reload } => {
                self.context.record_object(service.clone(), Extent::Whole)?;
                self.context.record_action(action.clone())?;
                match service {
                    ObjectName::UserUnit(name) => self.context.restart_user_unit(name),
                    ObjectName::Container(engine, name) => {
                        self.context.engine_api(*engine).refresh(name)
                    }
                    ObjectName::Unit(name) => self.context.refresh_unit(name, *is_reload),
                    ObjectName::OpenrcService(name) => {
                        self.context.refresh_openrc_service(name, *is_reload)
                    }
                    _ => Ok(()),
                }
            }
            UndoAction::Repeat(command) => self
                .context
                .record_action(action.clone())
                .and_then(|()| self.run(command, &self.grants[&index])),
            UndoAction::Undo(command) => {
                self.context.record_action(UndoAction::has_run(&command.shown))?;
                self.run(command, &self.grants[&index])?;
                self.log.mark_done(number).map_err(unrecorded)
            }
            UndoAction::Send(request) => {
                self.context.record_action(UndoAction::has_sent(&request.target))?;
                self.context.send_recorded(request.clone(), &self.grants[&index])?;
                self.log.mark_done(number).map_err(unrecorded)
            }
            UndoAction::Irreversible(_) => Ok(()),
        }
    }

    fn run(
        &self,
        command: &RecordedCommand,
        grant: &host_access::Grant,
    ) -> Result<(), HostCallError> {
        let isolation = match &command.confined {
            Some(confined) => {
                let mut view = self.context.with_grant(grant).private_copy(confined)?;
                let found =
                    view.writable.iter().flatten().map(|path| path.as_os_str().as_encoded_bytes());
                if !found.eq(command.writable_directories().iter().map(Vec::as_slice)) {
                    return Err(HostCallError::UnsafePath(
                        "a directory that the command writes now leads to another path".to_owned(),
                    ));
                }
                for TextOrBytes(path) in &command.hidden {
                    let path = OsString::from_vec(path.clone());
                    if !view.hidden.contains(&path) {
                        view.hidden.push(path);
                    }
                }
                ProcessIsolation::Confined(view)
            }
            None => ProcessIsolation::Free,
        };
        let writes = command.confined.as_ref().and_then(|confined| confined.writes.as_deref());
        let _reserves = self.context.hold_reserves(writes.unwrap_or_default())?;
        let node = self.context.node();
        let own_limit = command.spec.timeout;
        let timeout = if command.module.is_builtin {
            own_limit
        } else {
            own_limit.min(self.context.remaining())
        };
        let ran =
            own_spec(node.root(), &[], STEP_TIMEOUT, ProcessIsolation::Free).and_then(|own| {
                node.runner().run(&ProcessSpec {
                    root: own.root,
                    isolation,
                    timeout,
                    ..*command.spec.clone()
                })
            });
        let report = ran.map_err(|error| {
            HostCallError::Other(format!(
                "cannot run the command: {}",
                host_access::text::error_chain(&error)
            ))
        })?;
        node.packages().invalidate();
        match report.ended {
            ProcessStatus::Exited(0) => Ok(()),
            _ if command.has_secret
                || [&report.stdout, &report.stderr]
                    .iter()
                    .any(|output| node.known_secrets().note_output(output)) =>
            {
                let program =
                    host_access::NodePath::parse(command.spec.program.clone().into_bytes())?;
                self.context.reveal(&crate::processes::Command::new(program, Vec::new()), &report);
                Err(HostCallError::Other("the command failed; its output may be sensitive: `runtime undo --reveal` tries again, and shows it".to_owned()))
            }
            ProcessStatus::TimedOut => Err(HostCallError::Other(TIMED_OUT.to_owned())),
            _ => {
                let output = if report.stderr.is_empty() { &report.stdout } else { &report.stderr };
                Err(HostCallError::Other(with_output("the command failed", output)))
            }
        }
    }
}
