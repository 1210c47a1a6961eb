//! Driver for pacman.
//!
//! pacman only knows the version of a package that is in its index. Any other version needs a
//! package file. pacman removes and installs in two separate transactions, removals first. An
//! installation also removes the packages that it replaces. Holding a package is not supported,
//! because the list of held packages (`IgnorePkg`) is in pacman's configuration file.

use std::collections::BTreeMap;

use host_base::error::HostCallError;

use super::driver::{Driver, PackageFile, name_and_version};
use super::index::{FetchTimeSource, PackageIndex};
use super::table::PackageTable;
use super::tools::{ToolInvocation, ToolMode, ToolOutput, Tools};
use super::verify_transaction::{TransactionStep, removals_before_install};
use super::{Package, PackageName, PackageOffer, PackageState, PackageVerb, Transaction};

const PACMAN: &[&str] = &["/usr/bin/pacman"];
const PACMAN_CONF: &[&str] = &["/usr/bin/pacman-conf"];

/// Option that answers "yes" when pacman asks whether to remove a conflicting package.
const CONFIRM_CONFLICT_REMOVAL: &str = "--ask=4";

/// Driver for pacman.
pub struct Pacman;

impl Driver for Pacman {
    fn files_query(&self) -> ToolInvocation {
        ToolInvocation::new(ToolMode::Read, PACMAN, &["-Q", "--list", "--quiet", "--"])
    }

    fn read(&self, tools: &dyn Tools) -> Result<PackageTable, HostCallError> {
        let finished =
            tools.run(&ToolInvocation::new(ToolMode::Read, PACMAN, &["-Q", "--info"]))?;
        if finished.code != Some(0) && !finished.stdout.is_empty() {
            return Err(finished.failure("pacman"));
        }
        let text = finished.text();
        let mut table =
            PackageTable::new(parse_records(&text).filter_map(|record| package(&record)), None);
        let ignored = ignored_packages(tools)?;
        table.hold(|name| ignored.iter().any(|ignored| ignored == name));
        Ok(table)
    }

    fn names(&self, tools: &dyn Tools) -> Result<String, HostCallError> {
        Ok(tools
            .run(&ToolInvocation::new(ToolMode::Read, PACMAN, &["-S", "--list", "--quiet"]))?
            .text()
            .into_owned())
    }

    fn offers(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<Vec<PackageOffer>, HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Read, PACMAN, &["-S", "--info", "--"]);
        let finished =
            tools.run(&invocation.and(subjects.iter().map(|subject| subject.name.clone())))?;
        if finished.code != Some(0) && !is_unknown_package(&finished) {
            return Err(finished.failure("pacman"));
        }
        let text = finished.text();
        let mut offers = BTreeMap::new();
        for package in parse_records(&text).filter_map(|record| package(&record)) {
            // pacman uses the first repository that has a package.
            offers.entry(package.name).or_insert(package.version);
        }
        let offer = |candidate: Option<String>| PackageOffer {
            versions: candidate.iter().cloned().collect(),
            candidate,
        };
        Ok(subjects.iter().map(|subject| offer(offers.get(&subject.name).cloned())).collect())
    }

    fn simulate(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        _before: &PackageTable,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        let mut steps = Vec::new();
        if let Some(words) = packages_to_install(transaction) {
            steps.extend(run_simulation(tools, "-S", words.clone(), false)?);
            steps.extend(conflict_removals(tools, words)?);
        }
        // pacman does not accept `--nosave` together with `--print`.
        for (_, words) in remove_commands(transaction, &steps) {
            steps.extend(run_simulation(tools, "-R", words, true)?);
        }
        Ok(steps)
    }

    fn execute(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        steps: &[TransactionStep],
    ) -> Result<(), HostCallError> {
        refuse_holds(transaction)?;
        let change = |arguments: &[&str], words| {
            let invocation = ToolInvocation::new(ToolMode::Change, PACMAN, arguments).and([
                "--noconfirm",
                "--noprogressbar",
                "--",
            ]);
            run_change(tools, invocation.and(words))
        };
        for (arguments, words) in remove_commands(transaction, steps) {
            change(arguments, words)?;
        }
        let Some(words) = packages_to_install(transaction) else { return Ok(()) };
        let replaces = steps.iter().any(|step| step.replaced);
        change(if replaces { &["-S", CONFIRM_CONFLICT_REMOVAL] } else { &["-S"] }, words)
    }

    fn mark_manual(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        let invocation =
            ToolInvocation::new(ToolMode::Change, PACMAN, &["-D", "--asexplicit", "--"]);
        run_change(tools, invocation.and(subjects.iter().map(|subject| subject.name.clone())))
    }

    fn refresh(&self, tools: &dyn Tools) -> Result<Option<String>, HostCallError> {
        run_change(
            tools,
            ToolInvocation::new(
                ToolMode::Fetch,
                PACMAN,
                &["-S", "--refresh", "--noconfirm", "--noprogressbar"],
            ),
        )?;
        Ok(None)
    }

    fn index(&self) -> PackageIndex {
        let sources = &["/etc/pacman.conf", "/etc/pacman.d"];
        PackageIndex {
            stamp: None,
            directories: &["/var/lib/pacman/sync"],
            time_source: FetchTimeSource::Directory,
            sources,
        }
    }

    fn lock_files(&self) -> &'static [&'static str] {
        &["/var/lib/pacman/db.lck!"]
    }

    fn inspect_file(&self, tools: &dyn Tools, path: &str) -> Result<PackageFile, HostCallError> {
        let finished = tools.run(&ToolInvocation::new(
            ToolMode::Read,
            PACMAN,
            &["-Q", "--info", "--file", "--", if path == "-" { "/dev/stdin" } else { path }],
        ))?;
        let text = finished.text();
        match (finished.code, parse_records(&text).find_map(|record| package(&record))) {
            (Some(0), Some(Package { name, version, architecture, .. })) => {
                Ok(PackageFile { name, version, architecture })
            }
            _ => Err(HostCallError::invalid(format!(
                "invalid pacman package file: {}",
                finished.failure("pacman")
            ))),
        }
    }

    fn simulate_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        _transaction: &Transaction,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        run_simulation(tools, "-U", vec![path.to_owned()], false)
    }

    fn execute_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        _transaction: &Transaction,
    ) -> Result<(), HostCallError> {
        run_change(
            tools,
            ToolInvocation::new(
                ToolMode::Change,
                PACMAN,
                &["-U", "--noconfirm", "--noprogressbar", "--", path],
            ),
        )
    }

    fn file_suffix(&self) -> &'static str {
        ".pkg.tar.zst"
    }
}

/// Returns the options of pacman that remove packages, each with its packages.
fn remove_commands(
    transaction: &Transaction,
    steps: &[TransactionStep],
) -> Vec<(&'static [&'static str], Vec<String>)> {
    let of = |verb| -> Vec<String> {
        let changes =
            removals_before_install(transaction, steps).filter(|change| change.verb == verb);
        changes.map(|change| change.subject.name.clone()).collect()
    };
    let commands: [(&[&str], _); 2] =
        [(&["-R"], of(PackageVerb::Remove)), (&["-R", "--nosave"], of(PackageVerb::Purge))];
    commands.into_iter().filter(|(_, words)| !words.is_empty()).collect()
}

/// Returns the packages to install, or `None` if there are none.
fn packages_to_install(transaction: &Transaction) -> Option<Vec<String>> {
    let words: Vec<String> = transaction
        .changes
        .iter()
        .filter(|change| change.verb.installs())
        .map(name_and_version)
        .collect();
    (!words.is_empty()).then_some(words)
}

fn refuse_holds(transaction: &Transaction) -> Result<(), HostCallError> {
    if transaction.has(PackageVerb::Hold) || transaction.has(PackageVerb::Unhold) {
        return Err(HostCallError::Unsupported(
            "pacman holds only the packages in `IgnorePkg`: edit `/etc/pacman.conf`".into(),
        ));
    }
    Ok(())
}

/// Returns the entries of `IgnorePkg`. Patterns are not expanded, so a package that only matches a
/// pattern is not reported as held.
fn ignored_packages(tools: &dyn Tools) -> Result<Vec<String>, HostCallError> {
    let finished = tools.run(&ToolInvocation::new(ToolMode::Read, PACMAN_CONF, &["IgnorePkg"]))?;
    finished.require_success("pacman-conf")?;
    Ok(finished.text().lines().map(|line| line.trim().to_owned()).collect())
}

/// Parses the output of `--info`: lines of `Field : value`, with an empty line after each package.
fn parse_records(text: &str) -> impl Iterator<Item = BTreeMap<&str, &str>> {
    text.split("\n\n").map(|record| {
        let lines = record.lines().filter(|line| !line.starts_with(' '));
        lines
            .filter_map(|line| line.split_once(':'))
            .map(|(field, value)| (field.trim(), value.trim()))
            .collect()
    })
}

fn package(record: &BTreeMap<&str, &str>) -> Option<Package> {
    let field = |name: &str| record.get(name).map(|value| (*value).to_owned());
    Some(Package {
        name: field("Name")?,
        architecture: field("Architecture")?,
        version: field("Version")?,
        state: PackageState::Installed,
        detail: None,
        held: false,
        automatic: record
            .get("Install Reason")
            .is_some_and(|reason| reason.starts_with("Installed as a dependency")),
    })
}

fn is_unknown_package(finished: &ToolOutput) -> bool {
    let output = finished.combined_output();
    output.contains("target not found")
        || output.contains("was not found")
        || output.contains("could not find database")
}

fn run_simulation(
    tools: &dyn Tools,
    operation: &str,
    words: Vec<String>,
    removes: bool,
) -> Result<Vec<TransactionStep>, HostCallError> {
    let invocation = ToolInvocation::new(ToolMode::Read, PACMAN, &[operation]).and([
        "--noconfirm",
        "--print",
        "--print-format",
        "%n %v",
        "--",
    ]);
    let finished = tools.run(&invocation.and(words))?;
    match finished.code {
        Some(0) => parse_steps(&finished.text(), removes),
        _ if is_unknown_package(&finished) => Err(HostCallError::NotFound),
        _ => Err(finished.failure("pacman")),
    }
}

/// Returns the installed packages that would be removed because of a conflict. pacman does not
/// print them in advance. This therefore runs the transaction on a copy of the database. It stops
/// there, because it has no directory for package files.
fn conflict_removals(
    tools: &dyn Tools,
    words: Vec<String>,
) -> Result<Vec<TransactionStep>, HostCallError> {
    let invocation = ToolInvocation::new(
        ToolMode::Read,
        PACMAN,
        &["-S", "--noconfirm", "--noprogressbar", "--dbonly", CONFIRM_CONFLICT_REMOVAL, "--"],
    );
    let mut invocation = invocation.and(words).scratch(&["/var/lib/pacman"]);
    invocation.environment = &[("TMPDIR", "/nonexistent")];
    let finished = tools.run(&invocation)?;
    let text = finished.combined_output();
    if text.contains("failed to prepare transaction") {
        return Err(finished.failure("pacman"));
    }
    Ok(text
        .lines()
        .filter_map(parse_conflict_question)
        .map(|name| TransactionStep { name, replaced: true, ..TransactionStep::default() })
        .collect())
}

/// Returns the package in a question such as `:: postfix and exim are in conflict. Remove exim?
/// [y/N]`.
fn parse_conflict_question(line: &str) -> Option<String> {
    Some(line.split_once("? [y/N]")?.0.rsplit_once("Remove ")?.1.to_owned())
}

fn parse_steps(text: &str, removes: bool) -> Result<Vec<TransactionStep>, HostCallError> {
    let step = |line: &str| {
        let (name, version) = line.split_once(' ').ok_or_else(|| {
            HostCallError::Other("unexpected line in the output of `pacman --print`".into())
        })?;
        let (before, after) = if removes {
            (Some(version.to_owned()), None)
        } else {
            (None, Some(version.to_owned()))
        };
        Ok(TransactionStep { name: name.to_owned(), before, after, ..TransactionStep::default() })
    };
    text.lines().filter(|line| !line.is_empty() && !line.starts_with("::")).map(step).collect()
}

fn run_change(tools: &dyn Tools, invocation: ToolInvocation) -> Result<(), HostCallError> {
    let finished = tools.run(&invocation)?;
    match finished.code {
        Some(0) => Ok(()),
        // This error occurs before the first change. The cause is a conflict, or a package that
        // depends on a removed one.
        _ if finished.combined_output().contains("failed to prepare transaction") => {
            Err(HostCallError::Unsupported(finished.failure("pacman").to_string()))
        }
        _ if finished.combined_output().contains("unable to lock database") => {
            Err(HostCallError::Busy(finished.failure("pacman").to_string()))
        }
        _ => Err(finished.failure("pacman")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_become_packages() {
        let text = "Name            : demo\nVersion         : 1:2.0-1\nArchitecture    : any\nDepends On      : a>1\n                  b: c\n\nName : x\n";
        let packages: Vec<_> = parse_records(text).filter_map(|record| package(&record)).collect();
        assert_eq!(packages.len(), 1, "one without a version is none");
        assert_eq!((packages[0].name.as_str(), packages[0].version.as_str()), ("demo", "1:2.0-1"));
    }

    #[test]
    fn steps_parse_printed_targets() {
        assert_eq!(parse_steps("demo 2.0-1\n", false).unwrap()[0].after.as_deref(), Some("2.0-1"));
        assert_eq!(parse_steps("demo 2.0-1\n", true).unwrap()[0].after, None);
        assert!(parse_steps("nonsense\n", false).is_err());
    }

    #[test]
    fn question_names_replaced_package() {
        let question = ":: postfix-1-1 and exim-1-1 are in conflict (mta). Remove exim? [y/N] ";
        assert_eq!(parse_conflict_question(question).as_deref(), Some("exim"));
        assert_eq!(parse_conflict_question(":: Proceed with installation? [Y/n] "), None);
    }
}
