//! Host functions of `packages`.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use host_access::{AccessRequest, AssetName, DenialRule, Phase};
use host_base::error::HostCallError;
use host_drivers::packages::batch::{self, BatchTicket};
use host_drivers::packages::cache::{LockOutcome, PackageReading};
use host_drivers::packages::declared::transaction_of;
use host_drivers::packages::driver::PackageFile;
use host_drivers::packages::files::StagedPackageFile;
use host_drivers::packages::table::architecture_matches;
use host_drivers::packages::tools::NodeTools;
use host_drivers::packages::transaction::{self, TransactionJob, check_subject};
use host_drivers::packages::{
    Changed, MAX_PACKAGES, PackageChange, PackageManager, PackageName, PackageState, PackageVerb,
    Transaction, requests,
};

use crate::shared::bindings::runtime::host::packages;
use crate::shared::context::HostContext;
use crate::shared::node::Node;
use crate::shared::trace::Call;

/// Maximum number of offered versions returned for a package.
const MAX_OFFERED_VERSIONS: usize = 100;

/// Maximum edit distance between a package name and a similar one.
const MAX_EDIT_DISTANCE: usize = 2;

impl packages::Host for HostContext {
    fn query(
        &mut self,
        manager: packages::Manager,
        subjects: Vec<packages::Subject>,
        detail: packages::Detail,
    ) -> Result<Vec<packages::Observation>, HostCallError> {
        let manager = PackageManager::try_from(manager)?;
        check_count("query", subjects.len())?;
        let subjects: Vec<PackageName> = subjects.into_iter().map(PackageName::from).collect();
        let offers = detail.contains(packages::Detail::CANDIDATE);
        let similar = detail.contains(packages::Detail::SIMILAR);
        self.query_traced(manager, &subjects, offers, similar)
    }

    fn version_from(
        &mut self,
        manager: packages::Manager,
        subject: packages::Subject,
        origin: packages::Origin,
    ) -> Result<Option<String>, HostCallError> {
        let manager = PackageManager::try_from(manager)?;
        let subject = PackageName::from(subject);
        let node = Arc::clone(self.node());
        let asset = match &origin {
            packages::Origin::File(asset) => Some(asset.parse::<AssetName>()?),
            packages::Origin::Release(_) => None,
        };
        self.authorize(&requests::version_from(&subject, asset.as_ref()))?;
        check_subject(manager, &subject)?;
        let driver = manager.driver();
        let tools = self.tools(&node);
        if let packages::Origin::Release(release) = &origin {
            transaction::check_release(manager, release)?;
            return driver.candidate_in_release(&tools, &subject, release);
        }
        let Some(AssetName::Plain(digest)) = asset else {
            return Err(HostCallError::invalid("a package file cannot be sensitive"));
        };
        let input = host_drivers::packages::files::in_memory(
            self.assets().as_ref(),
            &digest,
            self.deadline(),
        )?;
        let file = driver.inspect_file(&NodeTools { input: Some(&input), ..tools }, "-")?;
        let change = PackageChange { subject, verb: PackageVerb::Install, version: None };
        check_file(&change, manager, &file)?;
        manager.check_version(&file.version)?;
        Ok(Some(file.version))
    }

    fn index(&mut self, manager: packages::Manager) -> Result<packages::IndexState, HostCallError> {
        let manager = PackageManager::try_from(manager)?;
        self.authorize(&requests::index(manager))?;
        let index = manager.driver().index();
        let root = self.node().root();
        let in_run = self.node().packages().fetched(manager);
        let fetched = index.fetched_at(root)?.max(in_run);
        let age = |time: SystemTime| time.elapsed().unwrap_or_default().as_secs();
        Ok(packages::IndexState {
            age_seconds: index.renewed_at(root)?.max(in_run).map(age),
            // Compares with the fetch of this run, if any. A later fetch by another program may
            // not include every repository.
            outdated: in_run.or(fetched).is_some_and(|fetched| {
                index.sources_changed_at(root).is_ok_and(|changed| changed > fetched)
            }),
            fetched_in_run: in_run.is_some(),
        })
    }

    fn compare_versions(
        &mut self,
        manager: packages::Manager,
        left: String,
        right: String,
    ) -> Result<packages::Order, HostCallError> {
        self.compare_versions_traced(manager.try_into()?, &left, &right)
    }

    fn apply(
        &mut self,
        manager: packages::Manager,
        transaction: packages::Transaction,
    ) -> Result<Vec<packages::Changed>, HostCallError> {
        let manager = PackageManager::try_from(manager)?;
        check_count("transaction", transaction.changes.len())?;
        let mut transaction = Transaction::from(transaction);
        let request = requests::apply(&transaction);
        self.authorize(&request)?;
        transaction::check(manager, &transaction)
            .map_err(|error| self.deny_invalid_name(&request, error))?;
        for change in &mut transaction.changes {
            if matches!(change.verb, PackageVerb::Install | PackageVerb::Upgrade) {
                change.subject = self.real_package(manager, &change.subject)?;
            }
        }
        let changed =
            self.record_package_changes(manager, &transaction.changes.clone(), |context| {
                context.change_in_batch(manager, transaction)
            });
        self.note_still_at_work(changed)
    }

    fn install_file(
        &mut self,
        manager: packages::Manager,
        asset: String,
        change: packages::Change,
        configuration_files: packages::ConfigurationFiles,
        start_services: bool,
    ) -> Result<Vec<packages::Changed>, HostCallError> {
        let manager = PackageManager::try_from(manager)?;
        let asset: AssetName = asset.parse()?;
        let change = PackageChange::from(change);
        let request = requests::install_file(&asset, &change);
        self.authorize(&request)?;
        transaction::check_change(manager, &change)
            .map_err(|error| self.deny_invalid_name(&request, error))?;
        if !change.verb.installs() {
            return Err(HostCallError::invalid(format!(
                "`{}` does not accept a package file",
                change.verb
            )));
        }
        let AssetName::Plain(digest) = asset else {
            return Err(HostCallError::invalid("a package file cannot be sensitive"));
        };
        let node = Arc::clone(self.node());
        let staging = self.staging().map(ToString::to_string).unwrap_or_default();
        let name = format!("{staging}{}", manager.driver().file_suffix());
        let file = StagedPackageFile::write(
            node.root(),
            name,
            self.assets().as_ref(),
            &digest,
            self.deadline(),
        )?;
        let path = file.path();
        check_file(&change, manager, &manager.driver().inspect_file(&self.tools(&node), &path)?)?;
        let changes = vec![change];
        let transaction = Transaction {
            changes,
            configuration_files: configuration_files.into(),
            // The call has no such parameter. The built-in type has decided about a hold in its check.
            change_held: self.permissions().grant.builtin,
            recommends: None,
            release: None,
            start_services,
            is_undo: false,
        };
        let work = TransactionJob {
            manager,
            transaction: &transaction,
            file: Some(&path),
            begun: &Cell::new(false),
        };
        let changed = self
            .record_package_changes(manager, &transaction.changes, |context| context.change(&work));
        self.note_still_at_work(changed)
    }

    fn refresh_index(&mut self, manager: packages::Manager) -> Result<(), HostCallError> {
        let manager = PackageManager::try_from(manager)?;
        self.authorize(&requests::refresh_index(manager))?;
        let node = Arc::clone(self.node());
        let tools = self.tools(&node);
        let _alone = node.packages().begin(self.deadline())?;
        host_drivers::packages::lock::wait(&tools, manager.driver().lock_files())?;
        node.packages().invalidate();
        self.mark_change();
        let began = SystemTime::now();
        let result = transaction::refresh(manager.driver(), &tools);
        node.packages().invalidate();
        node.packages()
            .has_dead_source
            .store(result.is_err(), std::sync::atomic::Ordering::Relaxed);
        match result {
            // The index keeps its age, so the next run tries again. A package that only that source has is not found.
            Err(error) if manager.driver().is_dead_source(&error) => {
                let text = error.to_string();
                let cause = text.lines().find_map(|line| line.trim().strip_prefix("E: "));
                self.warn_of_source(cause.unwrap_or(&text));
                node.packages().note_fetched(manager, began);
            }
            result => {
                let fetched = result?;
                if let Some(reason) = &fetched.ignored {
                    self.warn_of_source(reason);
                }
                node.packages().note_fetched(manager, fetched.began);
            }
        }
        Ok(())
    }
}

impl HostContext {
    fn warn_of_source(&mut self, cause: &str) {
        let message = format!("a source of packages does not work: {cause}");
        self.log.add(crate::log::Level::Warning, &message);
    }
}

/// Calls that a [trace](crate::shared::trace) can repeat.
impl HostContext {
    pub(crate) fn query_traced(
        &mut self,
        manager: PackageManager,
        subjects: &[PackageName],
        offers: bool,
        similar: bool,
    ) -> Result<Vec<packages::Observation>, HostCallError> {
        self.authorize(&requests::query(subjects))?;
        subjects.iter().try_for_each(|subject| check_subject(manager, subject))?;
        let node = Arc::clone(self.node());
        let tools = self.tools(&node);
        let real = |subject: &PackageName| {
            if offers { self.real_package(manager, subject) } else { Ok(subject.clone()) }
        };
        let real: Vec<PackageName> = subjects.iter().map(real).collect::<Result<_, _>>()?;
        let reading = if matches!(self.phase(), Phase::Verify | Phase::Apply | Phase::Recover) {
            node.packages().read_uncached(&tools, manager, &real, offers)?
        } else {
            node.packages().read(&tools, manager, &real, offers)?
        };
        let names = if similar { manager.driver().names(&tools)? } else { String::new() };
        let mut found = observations(manager, &real, &reading, &names);
        if similar {
            for observation in found.iter_mut() {
                let providers = manager.driver().providers(&tools, &observation.name)?;
                observation.similar = providers.into_iter().next().or(observation.similar.take());
            }
        }
        self.trace_debug(&found, || Call::Packages {
            manager,
            subjects: subjects.to_vec(),
            offers,
            similar,
        });
        Ok(found)
    }

    pub(crate) fn compare_versions_traced(
        &mut self,
        manager: PackageManager,
        left: &str,
        right: &str,
    ) -> Result<packages::Order, HostCallError> {
        self.authorize(&requests::compare_versions(manager))?;
        [left, right].into_iter().try_for_each(|version| manager.check_version(version))?;
        let ordering = manager.compare(left, right).into();
        let text = str::to_owned;
        self.trace_debug(&ordering, || Call::CompareVersions {
            manager,
            left: text(left),
            right: text(right),
        });
        Ok(ordering)
    }
}

impl HostContext {
    fn tools<'n>(&self, node: &'n Node) -> NodeTools<'n> {
        tools(node, self.deadline())
    }

    /// Returns the package that a name stands for. For a virtual name, that is its installed or its only provider.
    fn real_package(
        &self,
        manager: PackageManager,
        subject: &PackageName,
    ) -> Result<PackageName, HostCallError> {
        let node = self.node();
        let tools = self.tools(node);
        let reading = node.packages().read(&tools, manager, std::slice::from_ref(subject), true)?;
        let is_installed = |subject: &PackageName| {
            let found = reading.table.find(manager, subject);
            found.is_some_and(|package| package.state != PackageState::ConfigurationFiles)
        };
        if is_installed(subject) || reading.offers.iter().any(|offer| !offer.versions.is_empty()) {
            return Ok(subject.clone());
        }
        let providers: Vec<PackageName> = (manager.driver().providers(&tools, &subject.name)?)
            .into_iter()
            .filter(|name| manager.check_name(name).is_ok())
            .map(|name| PackageName { name, ..subject.clone() })
            .collect();
        let only = if providers.len() == 1 { providers.first() } else { None };
        Ok(providers
            .iter()
            .find(|provider| is_installed(provider))
            .or(only)
            .unwrap_or(subject)
            .clone())
    }

    /// Notes that `work` may have changed packages, and converts its result.
    pub(super) fn end_transaction(
        &mut self,
        work: &TransactionJob<'_>,
        changed: Result<Vec<Changed>, HostCallError>,
    ) -> Result<Vec<packages::Changed>, HostCallError> {
        self.node().packages().invalidate();
        if work.begun.get() {
            self.mark_change();
        }
        Ok(changed?.into_iter().map(Into::into).collect())
    }

    /// Records if the package manager continues after the deadline.
    pub(super) fn note_still_at_work<T>(
        &mut self,
        result: Result<T, HostCallError>,
    ) -> Result<T, HostCallError> {
        if let Err(HostCallError::StillAtWork(message)) = &result {
            self.mark_change();
            self.set_still_at_work(message.clone());
        }
        result
    }

    /// Converts an invalid name or version to a denial. It may be an attempt to pass something
    /// else to the manager, such as an option.
    fn deny_invalid_name(
        &mut self,
        request: &AccessRequest,
        error: HostCallError,
    ) -> HostCallError {
        match error {
            HostCallError::InvalidArgument(what) => {
                self.deny(request, DenialRule::PackageWords { what })
            }
            other => other,
        }
    }

    /// Makes the changes of an authorised call, combined with waiting transactions of other
    /// resources.
    fn change_in_batch(
        &mut self,
        manager: PackageManager,
        transaction: Transaction,
    ) -> Result<Vec<packages::Changed>, HostCallError> {
        let node = Arc::clone(self.node());
        let ticket = BatchTicket::new(manager, transaction, self.deadline());
        let lent_permit = node.worker_permits().lend();
        let turn = node.packages().begin_or_join(&self.permissions().resource, &ticket)?;
        drop(lent_permit);
        let (alone, group) = match turn {
            LockOutcome::Acquired(guard, group) => (guard, group),
            LockOutcome::Applied(changed) => {
                self.mark_change();
                return Ok(changed.into_iter().map(Into::into).collect());
            }
        };
        if group.len() > 1 {
            let first = group.iter().map(|ticket| ticket.deadline).min().unwrap_or(ticket.deadline);
            node.packages().invalidate();
            let begun = batch::run(&tools(&node, first), &group);
            node.packages().invalidate();
            if begun {
                self.mark_change();
            }
            if let Some(result) = ticket.result() {
                return Ok(result?.into_iter().map(Into::into).collect());
            }
        }
        let work = TransactionJob {
            manager,
            transaction: &ticket.transaction,
            file: None,
            begun: &Cell::new(false),
        };
        drop(group);
        if !ticket.awaits_installation() {
            return self.change_under_lock(&work);
        }
        drop(alone);
        let lent_permit = node.worker_permits().lend();
        while ticket.awaits_installation() && Instant::now() < ticket.deadline {
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        drop(lent_permit);
        self.change(&work)
    }

    /// Makes the change of an authorised call in a transaction of its own.
    fn change(
        &mut self,
        work: &TransactionJob<'_>,
    ) -> Result<Vec<packages::Changed>, HostCallError> {
        let node = Arc::clone(self.node());
        let _alone = node.packages().begin(self.deadline())?;
        self.change_under_lock(work)
    }

    /// Makes changes while the caller holds the transaction lock. Invalidates the cache before and
    /// after.
    fn change_under_lock(
        &mut self,
        work: &TransactionJob<'_>,
    ) -> Result<Vec<packages::Changed>, HostCallError> {
        let node = Arc::clone(self.node());
        let tools = self.tools(&node);
        node.packages().invalidate();
        let changed = transaction::apply(&tools, work, &mut |extras| {
            let surprises: Vec<_> = extras
                .iter()
                .filter(|extra| {
                    !node.packages().declared().is_declared_by_other(&self.authorization(), extra)
                })
                .collect();
            if surprises.is_empty() {
                return Ok(());
            }
            // Surprises need the same permissions as a separate call, so a denial names them.
            let surprises = surprises.into_iter().map(|extra| (extra.name.as_str(), extra.verb));
            self.authorize(&requests::apply(&transaction_of(surprises)))
        });
        self.end_transaction(work, changed)
    }
}

pub(crate) fn tools(node: &Node, deadline: Instant) -> NodeTools<'_> {
    NodeTools {
        root: node.root(),
        systemd: node.systemd(),
        interrupt: node.interrupt(),
        deadline,
        input: None,
    }
}

/// Returns the package name that is most similar to `name`. The edit distance counts first, then
/// the similarity. Short names allow fewer edits.
fn most_similar(name: &str, names: &str) -> Option<String> {
    let most = MAX_EDIT_DISTANCE.min(name.len() / 3);
    let near = names.lines().filter(|other| other.len().abs_diff(name.len()) <= most);
    let near = near
        .map(|other| (strsim::osa_distance(name, other), other))
        .filter(|(slips, _)| (1..=most).contains(slips));
    let likeness = |other: &str| strsim::jaro_winkler(name, other);
    let best =
        near.min_by(|a, b| a.0.cmp(&b.0).then_with(|| likeness(b.1).total_cmp(&likeness(a.1))));
    best.map(|(_, name)| name.to_owned())
}

fn check_count(what: &str, count: usize) -> Result<(), HostCallError> {
    if count <= MAX_PACKAGES {
        return Ok(());
    }
    Err(HostCallError::TooLarge(format!(
        "{count} packages exceed the limit of {MAX_PACKAGES} for a {what}"
    )))
}

/// Checks that a package file has the name, version and architecture that the change declares.
fn check_file(
    change: &PackageChange,
    manager: PackageManager,
    file: &PackageFile,
) -> Result<(), HostCallError> {
    let display_name = host_access::text::escape(&format!(
        "{} {} ({})",
        file.name, file.version, file.architecture
    ));
    let version = change
        .version
        .as_ref()
        .is_none_or(|requested| manager.compare(requested, &file.version).is_eq());
    let architecture = change
        .subject
        .architecture
        .as_ref()
        .is_none_or(|requested| architecture_matches(requested, &file.architecture));
    if file.name == change.subject.name && version && architecture {
        return Ok(());
    }
    Err(HostCallError::invalid(format!(
        "the package file contains {display_name}, which does not match the declaration"
    )))
}

fn observations(
    manager: PackageManager,
    subjects: &[PackageName],
    reading: &PackageReading,
    names: &str,
) -> Vec<packages::Observation> {
    let observation = |(at, subject): (usize, &PackageName)| {
        let found = reading.table.find(manager, subject);
        let offer = reading.offers.get(at).cloned().unwrap_or_default();
        let mut offered = offer.versions;
        offered.sort_by(|a, b| manager.compare(b, a));
        offered.dedup();
        offered.truncate(MAX_OFFERED_VERSIONS);
        packages::Observation {
            name: subject.name.clone(),
            state: found.map_or(PackageState::NotInstalled, |package| package.state).into(),
            detail: found.and_then(|package| package.detail.clone()),
            version: found
                .filter(|package| package.state != PackageState::ConfigurationFiles)
                .map(|package| package.version.clone()),
            architecture: found
                .map(|package| package.architecture.clone())
                .filter(|architecture| !architecture.is_empty()),
            held: reading.table.is_held(&subject.name),
            automatic: found.is_some_and(|package| package.automatic),
            candidate: offer.candidate,
            offered,
            similar: most_similar(&subject.name, names),
        }
    };
    subjects.iter().enumerate().map(observation).collect()
}

impl From<Changed> for packages::Changed {
    fn from(changed: Changed) -> Self {
        let Changed { name, architecture, before, after, requested } = changed;
        Self { name, architecture, before, after, requested }
    }
}
