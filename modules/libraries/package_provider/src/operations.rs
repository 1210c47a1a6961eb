//! Operations on the node that all providers for a package manager of the host share.

use runtime_sdk::node::not_supported;
use runtime_sdk::packages::{
    self, Change, ChangeKind, Changed, Detail, Origin, Subject, Transaction,
};
use runtime_sdk::{Capability, HostCall as _, HostError, NodeResult, Outcome, Progress};

use crate::desired::{ConfigurationFiles, Desired, Ensure};
use crate::observation::{Observation, State, VersionOrder};
use crate::plan::steps;

const MAX_LISTED_VERSIONS: usize = 5;

/// Default of `index_max_age` for a package that follows the repositories, in seconds.
const ONE_DAY: u64 = 24 * 60 * 60;

/// Settings of one provider for the shared operations.
#[derive(Debug, Clone, Copy)]
pub struct PackageOperations<'o> {
    pub manager: &'static str,
    /// Maximum age of the index, in seconds.
    pub index_max_age: Option<u64>,
    /// True to install recommended packages too. `None` leaves the choice to the package manager.
    pub recommends: Option<bool>,
    /// False keeps packages from starting their services.
    pub start_services: bool,
    /// Name of the asset with the package file to install from.
    pub source: Option<&'o str>,
    /// Release whose version the package follows.
    pub release: Option<&'o str>,
}

/// Answer of the repositories about a declared package.
#[derive(Default)]
struct RepositoryOffer {
    /// The package that the name stands for, which differs for a virtual name.
    package: Option<packages::Observation>,
    candidate: Option<String>,
    is_missing: bool,
    needs_fetch: bool,
    advice: Option<String>,
}

impl PackageOperations<'_> {
    /// Reads the package and its target version, and checks whether the index must be fetched.
    pub fn read(&self, desired: &Desired) -> NodeResult<Observation> {
        let found = self.query(desired, Detail::empty())?;
        let version_of = |found: &packages::Observation| {
            if found.state == packages::State::Installed { found.version.clone() } else { None }
        };
        let offer = if self.needs_index_lookup(desired, version_of(&found).as_deref())? {
            self.offer(desired)?
        } else {
            RepositoryOffer::default()
        };
        let found = offer.package.unwrap_or(found);
        let installed = version_of(&found);
        let target = match (desired.ensure, &desired.version, self.source) {
            (Ensure::Absent | Ensure::Purged, ..) => None,
            (_, Some(version), _) => Some(version.clone()),
            (_, None, Some(asset)) => {
                let in_file = self.version_from(desired, &Origin::File(asset.into()))?;
                self.higher_version(installed.as_deref(), in_file)?
            }
            _ if self.follows_repositories(desired) => {
                self.higher_version(installed.as_deref(), offer.candidate)?
            }
            _ => installed.clone().or(offer.candidate),
        };
        let order = self.version_order(installed.as_deref(), target.as_deref())?;
        Ok(Observation {
            state: state(found.state),
            detail: found.detail,
            installed_version: installed,
            architecture: found.architecture,
            held: found.held,
            automatic: found.automatic,
            target_version: target,
            target_version_unconfirmed: offer.is_missing || offer.needs_fetch,
            needs_index_update: offer.needs_fetch,
            advice: offer.advice,
            order,
        })
    }

    /// Returns true if an installed package is upgraded to what the repositories offer.
    fn follows_repositories(&self, desired: &Desired) -> bool {
        desired.version.is_none() && (desired.ensure == Ensure::Latest || self.release.is_some())
    }

    fn version_from(&self, desired: &Desired, origin: &Origin) -> NodeResult<Option<String>> {
        packages::version_from(self.manager, &subject(desired), origin)
            .before_change("read the offered version")
    }

    /// Returns true if the target depends on the repositories.
    fn needs_index_lookup(&self, desired: &Desired, installed: Option<&str>) -> NodeResult<bool> {
        Ok(match desired.ensure {
            _ if self.source.is_some() => false,
            Ensure::Latest => true,
            Ensure::Present if desired.version.is_none() => {
                installed.is_none() || self.release.is_some()
            }
            Ensure::Present => {
                self.version_order(installed, desired.version.as_deref())?
                    != Some(VersionOrder::Equal)
            }
            Ensure::Absent | Ensure::Purged => false,
        })
    }

    /// Looks up the package in the index.
    ///
    /// The index must be fetched if it is too old or older than the list of repositories. It must
    /// also be fetched if it lacks the declared package or version, unless it was already fetched
    /// in this run.
    fn offer(&self, desired: &Desired) -> NodeResult<RepositoryOffer> {
        let found = self.query(desired, Detail::CANDIDATE)?;
        let candidate = match self.release {
            Some(release) => self.version_from(desired, &Origin::Release(release.into()))?,
            None => found.candidate.clone(),
        };
        let mut is_missing = candidate.is_none();
        if let Some(version) = &desired.version {
            is_missing = true;
            for offered in &found.offered {
                is_missing &=
                    self.version_order(Some(offered), Some(version))? != Some(VersionOrder::Equal);
            }
        }
        let index =
            packages::index(self.manager).before_change("read the age of the package index")?;
        let is_too_old = self
            .index_max_age
            .or(self.follows_repositories(desired).then_some(ONE_DAY))
            .is_some_and(|oldest| index.age_seconds.is_none_or(|age| age > oldest));
        let needs_fetch = is_too_old || index.outdated || (is_missing && !index.fetched_in_run);
        let advice = match (is_missing, found.offered.is_empty()) {
            (false, _) => None,
            (true, false) if desired.version.is_none() && self.release.is_some() => {
                Some("check the name of `release`, and that a repository has it".to_owned())
            }
            (true, true) => self
                .query(desired, Detail::SIMILAR)?
                .similar
                .map(|name| format!("did you mean `{name}`?")),
            (true, false) => {
                Some(format!("the repositories offer {}", format_versions(&found.offered)))
            }
        };
        Ok(RepositoryOffer { package: Some(found), candidate, is_missing, needs_fetch, advice })
    }

    /// Applies all differences. If another transaction has changed the package
    /// in the meantime, reads it again and retries once.
    pub fn apply(&self, desired: &Desired, current: &Observation) -> NodeResult<Outcome> {
        let mut result = self.change(desired, current);
        if matches!(result, Err(HostError::Changed(_))) {
            result = self.change(desired, &self.read(desired)?);
        }
        let changed = classify_transaction(result)?;
        let output = Some(dependencies(&changed)).filter(|text| !text.is_empty());
        Ok(Outcome { executed: true, output, ..Outcome::changed() })
    }

    /// Changes the package from `current` to the desired state, in one transaction. A package file
    /// is installed in a separate one before the other changes.
    fn change(&self, desired: &Desired, current: &Observation) -> Result<Vec<Changed>, HostError> {
        let changes: Vec<Change> = steps(desired, current)
            .into_iter()
            .map(|kind| Change { subject: subject(desired), kind })
            .collect();
        if changes.is_empty() {
            return Ok(Vec::new());
        }
        let install = changes.first().filter(|change| installs(&change.kind)).cloned();
        let apply = |changes| packages::apply(self.manager, &self.transaction(desired, changes));
        let (Some(asset), Some(change)) = (self.source, install) else {
            return apply(changes);
        };
        let rest: Vec<Change> =
            changes.into_iter().filter(|change| !installs(&change.kind)).collect();
        let mut changed = packages::install_file(
            self.manager,
            asset,
            &change,
            configuration_files(desired),
            self.start_services,
        )?;
        if !rest.is_empty() {
            changed.extend(apply(rest)?);
        }
        Ok(changed)
    }

    /// Fetches the package index.
    pub fn refresh_index(&self) -> NodeResult<Outcome> {
        let mut progress = Progress::new();
        progress.stepwise("fetch the package index", packages::refresh_index(self.manager))?;
        Ok(Outcome { executed: true, ..Outcome::changed() })
    }

    fn transaction(&self, desired: &Desired, changes: Vec<Change>) -> Transaction {
        let change_held = desired.when_held == crate::WhenHeld::Change;
        // A service must stop with its package.
        let start_services = self.start_services || !desired.ensure.installs();
        Transaction {
            changes,
            configuration_files: configuration_files(desired),
            change_held,
            recommends: self.recommends,
            release: if desired.ensure.installs() { self.release.map(str::to_owned) } else { None },
            start_services,
        }
    }

    fn query(&self, desired: &Desired, detail: Detail) -> NodeResult<packages::Observation> {
        let found = packages::query(self.manager, &[subject(desired)], detail)
            .map(|found| found.into_iter().next());
        let no_answer = || HostError::Other("the host returned no data about the package".into());
        found
            .and_then(|found| found.ok_or_else(no_answer))
            .before_change("read the state of the package")
    }

    fn version_order(
        &self,
        installed: Option<&str>,
        target: Option<&str>,
    ) -> NodeResult<Option<VersionOrder>> {
        let (Some(installed), Some(target)) = (installed, target) else { return Ok(None) };
        let order = packages::compare_versions(self.manager, installed, target)
            .before_change("compare versions")?;
        Ok(Some(match order {
            packages::Order::Older => VersionOrder::Lower,
            packages::Order::Equal => VersionOrder::Equal,
            packages::Order::Newer => VersionOrder::Higher,
        }))
    }

    /// Returns the higher of the two versions: an installed version that is newer than the
    /// candidate stays.
    fn higher_version(
        &self,
        installed: Option<&str>,
        candidate: Option<String>,
    ) -> NodeResult<Option<String>> {
        Ok(match self.version_order(installed, candidate.as_deref())? {
            Some(VersionOrder::Higher) => installed.map(str::to_owned),
            _ => candidate,
        })
    }
}

/// Converts the result of a transaction. A package that has changed since it was read, and a lock
/// that another process holds, are reported before the transaction begins.
fn classify_transaction(result: Result<Vec<Changed>, HostError>) -> NodeResult<Vec<Changed>> {
    let doing = "change the package";
    match result {
        Err(HostError::Busy(_) | HostError::Changed(_) | HostError::TooLarge(_)) => {
            result.before_change(doing)
        }
        result => Progress::new().stepwise(doing, result),
    }
}

/// Runs a shared action. Only `REFRESH_INDEX` exists.
pub fn perform(action: &str, operations: &PackageOperations<'_>) -> NodeResult<Outcome> {
    if action == crate::REFRESH_INDEX {
        return operations.refresh_index();
    }
    Err(not_supported(format!("unknown shared action `{action}`")))
}

/// Returns the capabilities that each of these providers requests. They cover any package, since
/// the resources name the packages.
pub fn capabilities() -> Vec<Capability> {
    let verbs = [
        ("read", "to compare installed packages with their declaration"),
        ("install", "to install declared packages"),
        ("upgrade", "to upgrade declared packages"),
        ("downgrade", "to downgrade declared packages"),
        ("remove", "to remove packages that are declared absent"),
        ("purge", "to remove packages that are declared purged, with their configuration files"),
        ("hold", "to hold declared packages at their version"),
        ("unhold", "to release the hold of declared packages"),
        ("refresh-index", "to fetch the package index"),
    ];
    verbs.into_iter().map(|(verb, reason)| Capability::new("packages", verb, "*", reason)).collect()
}

/// Lists the first versions for a message: `2.0, 1.0`.
fn format_versions(versions: &[String]) -> String {
    let more = if versions.len() > MAX_LISTED_VERSIONS { " and others" } else { "" };
    format!("{}{more}", versions[..versions.len().min(MAX_LISTED_VERSIONS)].join(", "))
}

fn subject(desired: &Desired) -> Subject {
    Subject { name: desired.name.clone(), architecture: desired.architecture.clone() }
}

fn state(state: packages::State) -> State {
    match state {
        packages::State::NotInstalled => State::Absent,
        packages::State::ConfigurationFiles => State::ConfigurationFiles,
        packages::State::Partial => State::Partial,
        packages::State::Installed => State::Installed,
    }
}

fn installs(kind: &ChangeKind) -> bool {
    matches!(kind, ChangeKind::Install(_) | ChangeKind::Upgrade(_) | ChangeKind::Downgrade(_))
}

fn configuration_files(desired: &Desired) -> packages::ConfigurationFiles {
    match desired.configuration_files {
        ConfigurationFiles::Keep => packages::ConfigurationFiles::Keep,
        ConfigurationFiles::Replace => packages::ConfigurationFiles::Replace,
    }
}

/// Lists the packages that changed because others need it.
fn dependencies(changed: &[Changed]) -> String {
    let listed = |kind: &str, words: &dyn Fn(&Changed) -> Option<String>| {
        let names: Vec<String> =
            changed.iter().filter(|changed| !changed.requested).filter_map(words).collect();
        (!names.is_empty()).then(|| format!("also {kind}: {}", names.join(", ")))
    };
    let versions = |changed: &Changed| (changed.before.clone(), changed.after.clone());
    let lines = [
        listed("installed", &|changed| {
            matches!(versions(changed), (None, Some(_))).then(|| changed.name.clone())
        }),
        listed("removed", &|changed| {
            matches!(versions(changed), (Some(_), None)).then(|| changed.name.clone())
        }),
        listed("changed", &|changed| match versions(changed) {
            (Some(before), Some(after)) => Some(format!("{} {before} -> {after}", changed.name)),
            _ => None,
        }),
    ];
    lines.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcome_lists_dependencies() {
        let changed = |name: &str, before: Option<&str>, after: Option<&str>, requested| Changed {
            name: name.into(),
            architecture: None,
            before: before.map(str::to_owned),
            after: after.map(str::to_owned),
            requested,
        };
        let text = dependencies(&[
            changed("demo", Some("1.0"), Some("2.0"), true),
            changed("liba", None, Some("1"), false),
            changed("libb", None, Some("1"), false),
            changed("libc", Some("1"), Some("2"), false),
            changed("old", Some("1"), None, false),
        ]);
        assert_eq!(
            text,
            "also installed: liba, libb\nalso removed: old\nalso changed: libc 1 -> 2"
        );
    }
}
