//! Driver for dnf, which uses rpm.
//!
//! Reads the planned steps from the table that dnf prints before it asks for confirmation. dnf
//! removes and installs in two separate transactions, removals first. An installation also removes
//! the packages that it replaces. dnf keeps a changed configuration file unless the package says
//! otherwise, so replacing it is not supported.

mod table;

use std::collections::BTreeSet;

use host_base::error::HostCallError;

use super::driver::{Driver, PackageFile};
use super::index::{FetchTimeSource, PackageIndex};
use super::table::PackageTable;
use super::tools::{ToolInvocation, ToolMode, ToolOutput, Tools};
use super::transaction::changes_versions;
use super::verify_transaction::{TransactionStep, removals_before_install};
use super::{PackageChange, PackageName, PackageOffer, PackageVerb, Transaction, rpm};

const DNF: &[&str] = &["/usr/bin/dnf", "/usr/bin/dnf4", "/usr/bin/dnf5"];

/// Directories that dnf writes to even when it only reads: caches, history and locks.
const SCRATCH_DIRECTORIES: &[&str] = &[
    "/var/lib/rpm",
    "/usr/lib/sysimage/rpm",
    "/root",
    "/var/cache/dnf",
    "/var/cache/libdnf5",
    "/var/lib/dnf",
    "/run",
    "/var/run",
];

/// Options to use the index without fetching a new one. They also keep unused dependencies and
/// obsolete packages installed.
const NO_REFRESH_OR_CLEANUP_OPTIONS: [&str; 4] = [
    "--color=never",
    "--setopt=metadata_expire=-1",
    "--setopt=clean_requirements_on_remove=False",
    "--setopt=obsoletes=0",
];

/// Option that allows dnf to remove conflicting packages.
const ALLOW_ERASING: &str = "--allowerasing";

/// Driver for dnf.
pub struct Dnf;

impl Driver for Dnf {
    fn files_query(&self) -> ToolInvocation {
        rpm::files_query()
    }

    fn read(&self, tools: &dyn Tools) -> Result<PackageTable, HostCallError> {
        let mut table = rpm::read(tools)?;
        let locks = tools
            .root()
            .read_file(b"/etc/dnf/plugins/versionlock.list", 1024 * 1024)?
            .unwrap_or_default();
        let locks = String::from_utf8_lossy(&locks).into_owned();
        table.hold(|name| is_locked(&locks, name));
        let explicit = names(tools, &["--userinstalled"])?;
        let explicit: BTreeSet<&str> = explicit.lines().collect();
        table.mark_automatic(|package| {
            !explicit.is_empty() && !explicit.contains(package.name.as_str())
        });
        Ok(table)
    }

    fn names(&self, tools: &dyn Tools) -> Result<String, HostCallError> {
        names(tools, &[])
    }

    fn security_updates(
        &self,
        tools: &dyn Tools,
        _table: &PackageTable,
        mut upgrades: Vec<PackageChange>,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        let invocation =
            ToolInvocation::new(ToolMode::Read, DNF, &["-C", "-q", "check-update", "--security"]);
        let finished = tools.run(&invocation.scratch(SCRATCH_DIRECTORIES))?;
        // 100 means that there are updates.
        if !matches!(finished.code, Some(0 | 100)) && !has_no_index(&finished) {
            return Err(finished.failure("dnf"));
        }
        let text = finished.text();
        let names: Vec<_> = text
            .lines()
            .filter_map(|line| Some(line.split(' ').next()?.rsplit_once('.')?.0))
            .collect();
        upgrades.retain(|change| names.contains(&change.subject.name.as_str()));
        Ok(upgrades)
    }

    fn offers(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<Vec<PackageOffer>, HostCallError> {
        let format = "--qf=%{name}\t%{arch}\t%{epoch}:%{version}-%{release}\n";
        let invocation =
            ToolInvocation::new(ToolMode::Read, DNF, &["-C", "-q", "repoquery", format, "--"]);
        let finished = tools.run(
            &invocation.and(subjects.iter().map(package_argument)).scratch(SCRATCH_DIRECTORIES),
        )?;
        if finished.code != Some(0) && !has_no_index(&finished) {
            return Err(finished.failure("dnf"));
        }
        let text = finished.text();
        Ok(subjects.iter().map(|subject| parse_offer(&text, subject)).collect())
    }

    fn simulate(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        _before: &PackageTable,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        // The simulation may remove conflicting packages. `check_steps` checks these removals
        // afterwards.
        let options: Vec<_> = options(transaction).into_iter().chain([ALLOW_ERASING]).collect();
        let mut steps = Vec::new();
        for (command, words) in install_commands(transaction) {
            let replaced =
                |step: TransactionStep| TransactionStep { replaced: step.after.is_none(), ..step };
            steps
                .extend(run_simulation(tools, &options, command, words)?.into_iter().map(replaced));
        }
        if let Some((command, words)) = remove_command(transaction, &steps) {
            steps.extend(run_simulation(tools, &options, command, words)?);
        }
        Ok(steps)
    }

    fn execute(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        steps: &[TransactionStep],
    ) -> Result<(), HostCallError> {
        lock(tools, transaction, PackageVerb::Unhold, "delete")?;
        let erasing = steps.iter().any(|step| step.replaced).then_some(ALLOW_ERASING);
        for (command, words) in
            remove_command(transaction, steps).into_iter().chain(install_commands(transaction))
        {
            let invocation = ToolInvocation::new(ToolMode::Change, DNF, &["-y"])
                .and(NO_REFRESH_OR_CLEANUP_OPTIONS)
                .and(options(transaction))
                .and(erasing);
            run_change(tools, invocation.and([command, "--"]).and(words))?;
        }
        lock(tools, transaction, PackageVerb::Hold, "add")
    }

    /// Tries `mark user` of dnf 5 first, then `mark install` of dnf 4.
    fn mark_manual(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        let invocation = |action| {
            ToolInvocation::new(ToolMode::Change, DNF, &["-q", "-C", "-y", "mark", action, "--"])
                .and(subjects.iter().map(package_argument))
        };
        if tools.run(&invocation("user"))?.code == Some(0) {
            Ok(())
        } else {
            run_change(tools, invocation("install"))
        }
    }

    fn refresh(&self, tools: &dyn Tools) -> Result<Option<String>, HostCallError> {
        run_change(
            tools,
            ToolInvocation::new(ToolMode::Fetch, DNF, &["-q", "-y", "--refresh", "makecache"]),
        )?;
        Ok(None)
    }

    /// dnf itself checks the time of `primary.xml`. It writes other files in these directories
    /// even if it fetches nothing.
    fn index(&self) -> PackageIndex {
        let sources = &["/etc/yum.repos.d", "/etc/dnf/dnf.conf"];
        PackageIndex {
            stamp: None,
            directories: &["/var/cache/dnf", "/var/cache/libdnf5"],
            time_source: FetchTimeSource::Files(&["primary.xml"]),
            sources,
        }
    }

    fn lock_files(&self) -> &'static [&'static str] {
        &["/var/lib/rpm/.rpm.lock", "/usr/lib/sysimage/rpm/.rpm.lock"]
    }

    fn inspect_file(&self, tools: &dyn Tools, path: &str) -> Result<PackageFile, HostCallError> {
        rpm::inspect_file(tools, path)
    }

    fn simulate_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        transaction: &Transaction,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        run_simulation(
            tools,
            &options(transaction),
            command_for_file(transaction),
            vec![path.to_owned()],
        )
    }

    fn execute_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        transaction: &Transaction,
    ) -> Result<(), HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Change, DNF, &["-y"])
            .and(NO_REFRESH_OR_CLEANUP_OPTIONS)
            .and(options(transaction));
        run_change(tools, invocation.and([command_for_file(transaction), "--", path]))
    }

    fn file_suffix(&self) -> &'static str {
        ".rpm"
    }
}

/// Returns dnf's options for a transaction.
fn options(transaction: &Transaction) -> Vec<&'static str> {
    let weak = transaction.recommends.map(|enabled| {
        if enabled { "--setopt=install_weak_deps=1" } else { "--setopt=install_weak_deps=0" }
    });
    let held = transaction.change_held.then_some("--disableexcludes=all");
    weak.into_iter().chain(held).collect()
}

fn command_for_file(transaction: &Transaction) -> &'static str {
    if transaction.has(PackageVerb::Downgrade) { "downgrade" } else { "install" }
}

/// Returns dnf's command that removes packages, with its arguments.
fn remove_command(
    transaction: &Transaction,
    steps: &[TransactionStep],
) -> Option<(&'static str, Vec<String>)> {
    let words: Vec<String> =
        removals_before_install(transaction, steps).map(change_argument).collect();
    (!words.is_empty()).then_some(("remove", words))
}

/// Returns dnf's commands that install packages, in order, each with its arguments.
fn install_commands(transaction: &Transaction) -> Vec<(&'static str, Vec<String>)> {
    let of = |predicate: &dyn Fn(&PackageChange) -> bool| -> Vec<String> {
        transaction
            .changes
            .iter()
            .filter(|change| changes_versions(change) && predicate(change))
            .map(change_argument)
            .collect()
    };
    let commands = [
        // With a version, `install` also upgrades or downgrades an installed package.
        (
            "install",
            of(&|change| {
                change.verb == PackageVerb::Install
                    || (change.verb == PackageVerb::Upgrade && change.version.is_some())
            }),
        ),
        ("upgrade", of(&|change| change.verb == PackageVerb::Upgrade && change.version.is_none())),
        ("downgrade", of(&|change| change.verb == PackageVerb::Downgrade)),
    ];
    commands.into_iter().filter(|(_, words)| !words.is_empty()).collect()
}

/// Formats a package as `NAME-EPOCH:VERSION-RELEASE.ARCHITECTURE`, without the parts that the
/// change does not set.
fn change_argument(change: &PackageChange) -> String {
    let version = change.version.as_ref().map(|version| format!("-{version}")).unwrap_or_default();
    let architecture = change
        .subject
        .architecture
        .as_ref()
        .map(|architecture| format!(".{architecture}"))
        .unwrap_or_default();
    format!("{}{version}{architecture}", change.subject.name)
}

fn package_argument(subject: &PackageName) -> String {
    change_argument(&PackageChange {
        subject: subject.clone(),
        verb: PackageVerb::Install,
        version: None,
    })
}

/// Returns the names of all offered packages, or of those that the options select. Returns no
/// names if dnf has no index.
fn names(tools: &dyn Tools, options: &[&str]) -> Result<String, HostCallError> {
    let invocation =
        ToolInvocation::new(ToolMode::Read, DNF, &["-C", "-q", "repoquery", "--qf=%{name}\n"])
            .and(options.iter().copied());
    Ok(tools.run(&invocation.scratch(SCRATCH_DIRECTORIES))?.text().into_owned())
}

/// Returns the versions of a subject that the repositories offer.
fn parse_offer(text: &str, subject: &PackageName) -> PackageOffer {
    let rows = text.lines().filter_map(|line| {
        let [name, architecture, version] = line.split('\t').collect::<Vec<_>>()[..] else {
            return None;
        };
        let fits = subject
            .architecture
            .as_deref()
            .is_none_or(|requested| requested == architecture || architecture == "noarch");
        (name == subject.name && fits).then(|| rpm::without_zero_epoch(version))
    });
    rpm::offer(rows.collect())
}

/// Returns true if dnf has never fetched the index that it needs.
fn has_no_index(finished: &ToolOutput) -> bool {
    let output = finished.combined_output();
    ["no cache for", "Cache-only enabled", "Cannot find"].iter().any(|words| output.contains(words))
}

fn run_simulation(
    tools: &dyn Tools,
    options: &[&str],
    command: &str,
    words: Vec<String>,
) -> Result<Vec<TransactionStep>, HostCallError> {
    let invocation = ToolInvocation::new(ToolMode::Read, DNF, &["-C", "--assumeno"])
        .and(NO_REFRESH_OR_CLEANUP_OPTIONS)
        .and(options.iter().copied());
    let finished =
        tools.run(&invocation.and([command, "--"]).and(words).scratch(SCRATCH_DIRECTORIES))?;
    let output = finished.combined_output();
    if output.contains("Operation aborted") || finished.code == Some(0) {
        return table::steps(&finished.text());
    }
    let unknown = ["Unable to find a match", "No match for argument", "No package", "no cache for"];
    if unknown.iter().any(|words| output.contains(words)) {
        Err(HostCallError::NotFound)
    } else {
        Err(finished.failure("dnf"))
    }
}

fn run_change(tools: &dyn Tools, invocation: ToolInvocation) -> Result<(), HostCallError> {
    tools.run(&invocation)?.require_success("dnf")
}

/// Returns true if an entry in the list of the versionlock plugin matches the package. An entry
/// has the form `NAME-EPOCH:VERSION-RELEASE.*`.
fn is_locked(locks: &str, name: &str) -> bool {
    let lines = locks.lines().map(str::trim).filter(|line| !line.starts_with(['#', '!']));
    // The names `java` and `java-1.8.0-openjdk` differ in the number of `-` that follow.
    let is_version = |text: &str| {
        text.starts_with(|c: char| c.is_ascii_digit() || c == '*') && text.matches('-').count() < 2
    };
    lines
        .filter_map(|line| line.strip_prefix(name))
        .any(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(is_version))
}

/// Holds or unholds packages with dnf's versionlock plugin, which a node may not have.
fn lock(
    tools: &dyn Tools,
    transaction: &Transaction,
    verb: PackageVerb,
    action: &str,
) -> Result<(), HostCallError> {
    let named: Vec<String> =
        transaction.subjects_with(verb).map(|subject| subject.name.clone()).collect();
    if named.is_empty() {
        return Ok(());
    }
    let finished = tools.run(
        &ToolInvocation::new(ToolMode::Change, DNF, &["-q", "-C", "versionlock", action, "--"])
            .and(named),
    )?;
    let output = finished.combined_output();
    match finished.code {
        Some(0) => Ok(()),
        _ if output.contains("No such command") || output.contains("Unknown argument") => {
            Err(HostCallError::Unsupported(
                "dnf cannot hold packages on this node: install its plugin `versionlock`".into(),
            ))
        }
        _ => Err(finished.failure("dnf versionlock")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_locked_matches_plugin_entries() {
        let locks = "# Added lock\nnginx-1:1.0-1.*\n!nginx-mod-0:1-1.*\ndemo-*\njava-1.8.0-openjdk-1:1.8.0-1.*\n";
        assert!(is_locked(locks, "nginx") && is_locked(locks, "demo"));
        assert!(!is_locked(locks, "nginx-mod") && !is_locked(locks, "ngin"));
        assert!(is_locked(locks, "java-1.8.0-openjdk") && !is_locked(locks, "java"));
    }
}
