//! Driver for apk-tools.
//!
//! Reads installed packages from apk's database file, and the effect of a transaction from a
//! simulation. apk always keeps changed configuration files, so replacing them is not supported.
//! Holding a package is not supported either, because apk uses constraints for the whole system
//! instead.

use std::collections::{BTreeMap, BTreeSet};

use host_base::error::HostCallError;

use super::driver::{Driver, PackageFile, name_and_version};
use super::index::{FetchTimeSource, PackageIndex};
use super::table::PackageTable;
use super::tools::{ToolInvocation, ToolMode, ToolOutput, Tools};
use super::verify_transaction::{TransactionStep, unrequested_removals};
use super::{
    Package, PackageChange, PackageName, PackageOffer, PackageState, PackageVerb, Transaction,
};

const APK: &[&str] = &["/sbin/apk", "/usr/sbin/apk", "/usr/bin/apk"];

/// Possible paths of the database, newest location first.
const DATABASE_PATHS: [&[u8]; 2] = [b"/usr/lib/apk/db/installed", b"/lib/apk/db/installed"];

/// List of the packages that the operator wants, with constraints: `nginx`, `php83>8.3`, `!exim`.
const WORLD_FILE: &[u8] = b"/etc/apk/world";

/// Maximum size of the database, in bytes.
const MAX_DATABASE_BYTES: u64 = 256 * 1024 * 1024;

/// Driver for apk.
pub struct Apk;

impl Driver for Apk {
    fn files_query(&self) -> ToolInvocation {
        ToolInvocation::new(ToolMode::Read, APK, &["info", "--quiet", "--contents", "--"])
    }

    fn read(&self, tools: &dyn Tools) -> Result<PackageTable, HostCallError> {
        for path in DATABASE_PATHS {
            if let Some(content) = tools.root().read_file(path, MAX_DATABASE_BYTES)? {
                let mut table = parse_database(&String::from_utf8_lossy(&content));
                let world = tools.root().read_file(WORLD_FILE, 1024 * 1024)?.unwrap_or_default();
                let world = String::from_utf8_lossy(&world).into_owned();
                let explicit: BTreeSet<&str> =
                    world.split_whitespace().map(world_entry_name).collect();
                table.mark_automatic(|package| !explicit.contains(package.name.as_str()));
                return Ok(table);
            }
        }
        Err(HostCallError::Unsupported(
            "`apk` is not installed on this node: its database does not exist".into(),
        ))
    }

    fn names(&self, tools: &dyn Tools) -> Result<String, HostCallError> {
        Ok(tools
            .run(&ToolInvocation::new(ToolMode::Read, APK, &["--no-network", "search", "--quiet"]))?
            .text()
            .into_owned())
    }

    fn offers(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<Vec<PackageOffer>, HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Read, APK, &["--no-network", "policy"]);
        let finished =
            tools.run(&invocation.and(subjects.iter().map(|subject| subject.name.clone())))?;
        let mut offers = parse_policy(&finished.text());
        if finished.code.is_none() {
            return Err(finished.failure("apk"));
        }
        Ok(subjects
            .iter()
            .map(|subject| offers.remove(&subject.name).unwrap_or_default())
            .collect())
    }

    fn simulate(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        _before: &PackageTable,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        let mut steps = Vec::new();
        for (arguments, words) in commands(transaction) {
            let invocation =
                ToolInvocation::new(ToolMode::Read, APK, &["--no-network", "--no-progress"])
                    .and(arguments)
                    .and(["--simulate"]);
            steps.extend(run_simulation(tools, invocation.and(words))?);
        }
        Ok(steps)
    }

    fn execute(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        steps: &[TransactionStep],
    ) -> Result<(), HostCallError> {
        if transaction.has(PackageVerb::Hold) || transaction.has(PackageVerb::Unhold) {
            return Err(HostCallError::Unsupported("apk does not support holding packages".into()));
        }
        let change = |arguments: Vec<&str>| {
            ToolInvocation::new(ToolMode::Change, APK, &["--no-progress"])
                .and(lock_wait_options(tools))
                .and(arguments)
        };
        let excluded: Vec<&str> = unrequested_removals(transaction, steps).collect();
        for (arguments, words) in commands(transaction) {
            let constraints =
                excluded.iter().filter(|_| arguments[0] == "add").map(|name| format!("!{name}"));
            run_change(tools, change(arguments.clone()).and(words).and(constraints))?;
        }
        // Removes the constraints, which are no longer needed: the packages are gone.
        if excluded.is_empty() {
            Ok(())
        } else {
            run_change(tools, change(vec!["del"]).and(excluded))
        }
    }

    /// Adds the packages to `/etc/apk/world`. apk never removes packages in this file by itself.
    fn mark_manual(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        let invocation =
            ToolInvocation::new(ToolMode::Change, APK, &["--no-network", "--no-progress"])
                .and(lock_wait_options(tools))
                .and(["add"]);
        run_change(tools, invocation.and(subjects.iter().map(|subject| subject.name.clone())))
    }

    /// Removes the packages from `/etc/apk/world`. They stay installed, since others need them.
    fn mark_automatic(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        let invocation =
            ToolInvocation::new(ToolMode::Change, APK, &["--no-network", "--no-progress", "del"]);
        run_change(tools, invocation.and(subjects.iter().map(|subject| subject.name.clone())))
    }

    fn refresh(&self, tools: &dyn Tools) -> Result<Option<String>, HostCallError> {
        run_change(
            tools,
            ToolInvocation::new(ToolMode::Fetch, APK, &["--no-progress"])
                .and(lock_wait_options(tools))
                .and(["update"]),
        )?;
        Ok(None)
    }

    fn index(&self) -> PackageIndex {
        let sources = &["/etc/apk/repositories", "/etc/apk/repositories.d"];
        PackageIndex {
            stamp: None,
            directories: &["/etc/apk/cache", "/var/cache/apk"],
            time_source: FetchTimeSource::Directory,
            sources,
        }
    }

    /// Returns no files. apk uses a kind of lock whose holder the kernel does not report, and apk
    /// itself waits for it.
    fn lock_files(&self) -> &'static [&'static str] {
        &[]
    }

    fn inspect_file(&self, _tools: &dyn Tools, _path: &str) -> Result<PackageFile, HostCallError> {
        Err(HostCallError::Unsupported("package files are not supported with apk".into()))
    }

    fn simulate_file(
        &self,
        _tools: &dyn Tools,
        _path: &str,
        _transaction: &Transaction,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        Err(HostCallError::Unsupported("package files are not supported with apk".into()))
    }

    fn execute_file(
        &self,
        _tools: &dyn Tools,
        _path: &str,
        _transaction: &Transaction,
    ) -> Result<(), HostCallError> {
        Err(HostCallError::Unsupported("package files are not supported with apk".into()))
    }

    fn file_suffix(&self) -> &'static str {
        ".apk"
    }
}

fn lock_wait_options(tools: &dyn Tools) -> [String; 2] {
    let left = tools.deadline().saturating_duration_since(std::time::Instant::now()).as_secs();
    ["--wait".to_owned(), left.to_string()]
}

/// Returns the package name in an entry of `/etc/apk/world`.
fn world_entry_name(word: &str) -> &str {
    word.split(['<', '>', '=', '~', '@']).next().unwrap_or_default()
}

/// Returns apk's commands for a transaction, in order, each with its package arguments. apk does
/// not support `--`, but no valid argument starts with `-`.
fn commands(transaction: &Transaction) -> Vec<(Vec<&'static str>, Vec<String>)> {
    let of = |predicate: &dyn Fn(&PackageChange) -> bool| -> Vec<String> {
        transaction
            .changes
            .iter()
            .filter(|change| predicate(change))
            .map(name_and_version)
            .collect()
    };
    let commands = [
        (vec!["del"], of(&|change| change.verb == PackageVerb::Remove)),
        (vec!["del", "--purge"], of(&|change| change.verb == PackageVerb::Purge)),
        (
            vec!["add"],
            of(&|change| {
                change.verb.installs()
                    && (change.verb == PackageVerb::Install || change.version.is_some())
            }),
        ),
        (
            vec!["add", "--upgrade"],
            of(&|change| change.verb == PackageVerb::Upgrade && change.version.is_none()),
        ),
    ];
    commands.into_iter().filter(|(_, words)| !words.is_empty()).collect()
}

/// Parses apk's database, with one paragraph for each package. `P:` is the name, `V:` the version
/// and `A:` the architecture. The flags `f`, `s` and `x` in the line `f:` mark files, scripts and
/// attributes that could not be installed.
fn parse_database(text: &str) -> PackageTable {
    let packages = text.split("\n\n").filter_map(|paragraph| {
        let field = |key: &str| paragraph.lines().find_map(|line| line.strip_prefix(key));
        // The first `f:` line belongs to the package. Lines after the first `F:` describe
        // directories and files.
        let broken = field("f:")
            .map(|flags| flags.replace(|flag| !"fsx".contains(flag), ""))
            .filter(|flags| !flags.is_empty());
        Some(Package {
            name: field("P:")?.to_owned(),
            architecture: field("A:").unwrap_or_default().to_owned(),
            version: field("V:")?.to_owned(),
            state: if broken.is_some() { PackageState::Partial } else { PackageState::Installed },
            detail: broken.map(|flags| format!("broken: {flags}")),
            held: false,
            automatic: false,
        })
    });
    PackageTable::new(packages, None)
}

/// Parses the output of `apk policy`: the versions of each package that a repository offers. The
/// output lists the sources below each version. The database of installed packages is also listed
/// as a source, and is ignored.
fn parse_policy(text: &str) -> BTreeMap<String, PackageOffer> {
    let mut offers: BTreeMap<String, PackageOffer> = BTreeMap::new();
    let mut package = None;
    let mut version = None;
    for line in text.lines() {
        if let Some(name) = line.strip_suffix(" policy:") {
            package = Some(name.to_owned());
        } else if let Some(found) = line
            .strip_prefix("  ")
            .filter(|rest| !rest.starts_with(' '))
            .and_then(|rest| rest.strip_suffix(':'))
        {
            version = Some(found.to_owned());
        } else if !line.trim().ends_with("apk/db/installed") {
            let (Some(package), Some(version)) = (&package, &version) else { continue };
            let PackageOffer { candidate, versions } = offers.entry(package.clone()).or_default();
            if candidate
                .as_ref()
                .is_none_or(|best| super::versions::apk::compare(version, best).is_gt())
            {
                *candidate = Some(version.clone());
            }
            versions.push(version.clone());
        }
    }
    offers
}

/// Parses the steps of a simulation: `(1/2) Upgrading NAME (BEFORE -> AFTER)`.
fn parse_steps(text: &str) -> Result<Vec<TransactionStep>, HostCallError> {
    let lines = text.lines().filter(|line| line.starts_with('('));
    lines
        .map(|line| {
            parse_step(line).ok_or_else(|| {
                HostCallError::Other("unexpected line in the output of `apk --simulate`".into())
            })
        })
        .collect()
}

fn parse_step(line: &str) -> Option<TransactionStep> {
    let [_, action, name, versions] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
        return None;
    };
    let versions = versions.split_once('(')?.1.split_once(')')?.0;
    let (before, after) = match action {
        "Purging" => (Some(versions), None),
        "Installing" | "Reinstalling" => (None, Some(versions)),
        "Upgrading" | "Downgrading" | "Replacing" => {
            versions.split_once(" -> ").map(|(before, after)| (Some(before), Some(after)))?
        }
        _ => return None,
    };
    let owned = |version: Option<&str>| version.map(str::to_owned);
    Some(TransactionStep {
        name: name.to_owned(),
        before: owned(before),
        after: owned(after),
        ..TransactionStep::default()
    })
}

/// Simulates a command. apk never removes a package that is in `/etc/apk/world`. If such a package
/// conflicts, this repeats the simulation with a constraint that excludes it.
fn run_simulation(
    tools: &dyn Tools,
    invocation: ToolInvocation,
) -> Result<Vec<TransactionStep>, HostCallError> {
    let mut finished = tools.run(&invocation)?;
    let excluded = conflict_exclusions(&finished.combined_output());
    if finished.code != Some(0) && !excluded.is_empty() {
        finished = tools.run(&invocation.and(excluded))?;
    }
    match finished.code {
        Some(0) => parse_steps(&finished.text()),
        _ if is_unknown_package(&finished) => Err(HostCallError::NotFound),
        _ => Err(finished.failure("apk")),
    }
}

/// Returns constraints for the conflicting packages in apk's error: `!exim` for `breaks:
/// postfix-1.0-r0[!exim]`.
fn conflict_exclusions(text: &str) -> BTreeSet<String> {
    let broken = text
        .lines()
        .filter_map(|line| line.trim().strip_prefix("breaks: "))
        .flat_map(str::split_whitespace);
    let constraint = |word: &str| Some(word.split_once("[!")?.1.strip_suffix(']')?.to_owned());
    broken
        .filter_map(constraint)
        .map(|excluded| format!("!{}", world_entry_name(&excluded)))
        .collect()
}

/// Returns true if a package or version is not in the index.
fn is_unknown_package(finished: &ToolOutput) -> bool {
    finished.combined_output().contains("no such package")
}

fn run_change(tools: &dyn Tools, invocation: ToolInvocation) -> Result<(), HostCallError> {
    let finished = tools.run(&invocation)?;
    match finished.code {
        Some(0) => Ok(()),
        _ if finished.combined_output().contains("Unable to lock database") => {
            Err(HostCallError::Busy(finished.failure("apk").to_string()))
        }
        _ => Err(finished.failure("apk")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_parses_database_paragraphs() {
        let table = parse_database(
            "C:Q1\nP:busybox\nV:1.37-r1\nA:x86_64\nf:S\nF:etc\nR:motd\n\nP:half\nV:1-r0\nA:x86_64\nf:s\n\n",
        );
        let find = |name: &str| {
            table
                .find(
                    super::super::PackageManager::Apk,
                    &PackageName { name: name.into(), architecture: None },
                )
                .map(|p| (p.version.clone(), p.state))
        };
        assert_eq!(find("busybox"), Some(("1.37-r1".into(), PackageState::Installed)));
        assert_eq!(find("half"), Some(("1-r0".into(), PackageState::Partial)));
    }

    #[test]
    fn policy_picks_highest_repository_version() {
        let text = "demo policy:\n  2.0-r0:\n    lib/apk/db/installed\n  1.0-r0:\n    file:///repo\n  1.5-r0:\n    https://x/y\nother policy:\n  1-r0:\n    lib/apk/db/installed\n";
        let offers = parse_policy(text);
        assert_eq!(offers["demo"].candidate.as_deref(), Some("1.5-r0"));
        assert_eq!(offers.get("other"), None);
    }

    #[test]
    fn steps_parse_simulation_output() {
        let text = "(1/3) Upgrading demo (1.0-r0 -> 2.0-r0)\n(2/3) Installing needs (1.0-r0)\n(3/3) Purging old (1-r0)\nOK: 67 MiB\n";
        let steps = parse_steps(text).unwrap();
        let summary: Vec<_> =
            steps.iter().map(|s| (&*s.name, s.before.as_deref(), s.after.as_deref())).collect();
        assert_eq!(
            summary,
            [
                ("demo", Some("1.0-r0"), Some("2.0-r0")),
                ("needs", None, Some("1.0-r0")),
                ("old", Some("1-r0"), None)
            ]
        );
        assert!(parse_steps("(1/1) Frobnicating demo (1)\n").is_err());
    }

    #[test]
    fn conflict_error_names_excluded_packages() {
        let text = "ERROR: unable to select packages:\n  exim-1.0-r0:\n    breaks: postfix-1.0-r0[!exim<2]\n    satisfies: world[exim]\n";
        assert_eq!(conflict_exclusions(text), BTreeSet::from(["!exim".to_owned()]));
        assert_eq!(
            conflict_exclusions("  demo-1-r0:\n    breaks: world[demo=2]\n"),
            BTreeSet::new()
        );
    }
}
