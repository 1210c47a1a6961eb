//! Driver for zypper, which uses rpm. It parses zypper's XML output.
//!
//! zypper keeps a changed configuration file unless the package says otherwise, so replacing it is
//! not supported. Without a user to ask, zypper cancels a transaction that has more than one
//! solution.

use std::collections::BTreeSet;

use host_base::error::HostCallError;

use super::driver::{Driver, PackageFile, package_arguments};
use super::index::{FetchTimeSource, PackageIndex};
use super::table::PackageTable;
use super::tools::{ToolInvocation, ToolMode, ToolOutput, Tools};
use super::transaction::changes_versions;
use super::verify_transaction::{TransactionStep, unrequested_removals};
use super::{PackageChange, PackageName, PackageOffer, PackageVerb, Transaction, rpm};

const ZYPPER: &[&str] = &["/usr/bin/zypper"];
const SED: &[&str] = &["/usr/bin/sed", "/bin/sed"];

/// Directories that zypper writes to even when it only reads.
const SCRATCH_DIRECTORIES: &[&str] = &[
    "/var/lib/rpm",
    "/usr/lib/sysimage/rpm",
    "/root",
    "/var/cache/zypp",
    "/var/cache/zypper",
    "/var/lib/zypp",
    "/etc/zypp",
    "/run",
    "/var/run",
];

/// File with libzypp's list of automatically installed packages.
const AUTO_INSTALLED_FILE: &str = "/var/lib/zypp/AutoInstalled";

/// Options to ask no questions, to leave the index as it is, and to print XML.
const COMMON_OPTIONS: [&str; 3] = ["--non-interactive", "--no-refresh", "--xmlout"];

/// Parts of the summary. The flag is true if the packages are installed afterwards.
const SUMMARY_SECTIONS: [(&str, bool); 7] = [
    ("to-install", true),
    ("to-upgrade", true),
    ("to-downgrade", true),
    ("to-reinstall", true),
    ("to-change-arch", true),
    ("to-change-vendor", true),
    ("to-remove", false),
];

/// Exit codes for success. 102 and 103 also recommend a restart.
const SUCCESS_EXIT_CODES: [i32; 3] = [0, 102, 103];

/// Exit code for an unknown package.
const EXIT_UNKNOWN_PACKAGE: i32 = 104;

/// Exit code if another process holds zypper's lock.
const EXIT_LOCKED: i32 = 7;

/// Creates a zypper command that waits for the lock. Otherwise a query of one resource would fail
/// during a transaction of another.
fn zypper(mode: ToolMode, arguments: &[&str]) -> ToolInvocation {
    ToolInvocation {
        environment: &[("ZYPP_LOCK_TIMEOUT", "3600")],
        ..ToolInvocation::new(mode, ZYPPER, arguments)
    }
}

/// Driver for zypper.
pub struct Zypper;

impl Driver for Zypper {
    fn files_query(&self) -> ToolInvocation {
        rpm::files_query()
    }

    fn read(&self, tools: &dyn Tools) -> Result<PackageTable, HostCallError> {
        let mut table = rpm::read(tools)?;
        let locks = tools.root().read_file(b"/etc/zypp/locks", 1024 * 1024)?.unwrap_or_default();
        let locks = String::from_utf8_lossy(&locks).into_owned();
        table.hold(|name| {
            locks.lines().any(|line| {
                line.trim()
                    .strip_prefix("solvable_name:")
                    .is_some_and(|locked| locked.trim() == name)
            })
        });
        let automatic = read_auto_installed(tools)?;
        let automatic: BTreeSet<&str> = automatic.lines().collect();
        table.mark_automatic(|package| automatic.contains(package.name.as_str()));
        Ok(table)
    }

    fn names(&self, tools: &dyn Tools) -> Result<String, HostCallError> {
        let finished = tools.run(
            &zypper(ToolMode::Read, &COMMON_OPTIONS)
                .and(["search", "-s", "-t", "package"])
                .scratch(SCRATCH_DIRECTORIES),
        )?;
        Ok(solvables(&finished.text()).map(|solvable| format!("{}\n", solvable.name)).collect())
    }

    fn offers(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<Vec<PackageOffer>, HostCallError> {
        let invocation = zypper(ToolMode::Read, &COMMON_OPTIONS).and([
            "search",
            "-s",
            "--match-exact",
            "-t",
            "package",
            "--",
        ]);
        let finished = tools.run(
            &invocation
                .and(subjects.iter().map(|subject| subject.name.clone()))
                .scratch(SCRATCH_DIRECTORIES),
        )?;
        match finished.code {
            Some(0) => {}
            Some(EXIT_UNKNOWN_PACKAGE | 6) => {
                return Ok(vec![PackageOffer::default(); subjects.len()]);
            }
            _ => return Err(failure(&finished)),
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
        run_simulation(
            tools,
            install_command(transaction, &["--force-resolution", "--dry-run"])
                .and(package_arguments(transaction, change_argument)),
        )
    }

    fn execute(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        steps: &[TransactionStep],
    ) -> Result<(), HostCallError> {
        lock(tools, transaction, PackageVerb::Unhold, "removelock")?;
        if transaction.changes.iter().any(changes_versions) {
            let removes = unrequested_removals(transaction, steps).next().is_some();
            let resolution = if removes { "--force-resolution" } else { "--no-force-resolution" };
            run_change(
                tools,
                ToolInvocation {
                    mode: ToolMode::Change,
                    ..install_command(transaction, &[resolution])
                        .and(package_arguments(transaction, change_argument))
                },
            )?;
        }
        lock(tools, transaction, PackageVerb::Hold, "addlock")
    }

    /// Removes the packages from libzypp's list of automatic ones. zypper has no command for this.
    fn mark_manual(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        let line = |subject: &PackageName| format!("-e/^{}$/d", subject.name.replace('.', "\\."));
        let invocation = ToolInvocation::new(ToolMode::Change, SED, &["-i"])
            .and(subjects.iter().map(line))
            .and([AUTO_INSTALLED_FILE]);
        let finished = tools.run(&invocation)?;
        finished.require_success("sed")
    }

    /// Also trusts the keys that repositories declare. Without a user to ask, zypper would reject
    /// them.
    fn refresh(&self, tools: &dyn Tools) -> Result<Option<String>, HostCallError> {
        let exported = tools.run(
            &zypper(ToolMode::Read, &["--non-interactive", "repos", "--export", "-"])
                .scratch(SCRATCH_DIRECTORIES),
        )?;
        let keys = declared_keys(&exported.text());
        if !keys.is_empty() {
            rpm::import_keys(tools, keys)?;
        }
        run_change(tools, zypper(ToolMode::Fetch, &["--non-interactive", "--xmlout", "refresh"]))?;
        Ok(None)
    }

    /// Each word matches the metadata file of one kind of repository.
    fn index(&self) -> PackageIndex {
        let time_source = FetchTimeSource::Files(&["repomd.xml", "content", "cookie"]);
        PackageIndex {
            stamp: None,
            directories: &["/var/cache/zypp/raw"],
            time_source,
            sources: &["/etc/zypp/repos.d"],
        }
    }

    fn lock_files(&self) -> &'static [&'static str] {
        &["/run/zypp.pid", "/var/lib/rpm/.rpm.lock", "/usr/lib/sysimage/rpm/.rpm.lock"]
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
            install_command(
                transaction,
                &["--no-force-resolution", "--dry-run", "--allow-unsigned-rpm"],
            )
            .and(["--", path]),
        )
    }

    fn execute_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        transaction: &Transaction,
    ) -> Result<(), HostCallError> {
        let invocation =
            install_command(transaction, &["--no-force-resolution", "--allow-unsigned-rpm"])
                .and(["--", path]);
        run_change(tools, ToolInvocation { mode: ToolMode::Change, ..invocation })
    }

    fn file_suffix(&self) -> &'static str {
        ".rpm"
    }
}

fn install_command(transaction: &Transaction, more: &[&str]) -> ToolInvocation {
    let downgrades = transaction.has(PackageVerb::Downgrade);
    let recommends = transaction
        .recommends
        .map(|enabled| if enabled { "--recommends" } else { "--no-recommends" });
    let invocation =
        zypper(ToolMode::Read, &COMMON_OPTIONS).and(["install", "--auto-agree-with-licenses"]);
    invocation
        .and(more.iter().copied())
        .and(downgrades.then_some("--oldpackage"))
        .and(recommends)
        .scratch(SCRATCH_DIRECTORIES)
}

/// A `!` before the name means removal.
fn change_argument(change: &PackageChange) -> String {
    let architecture = change
        .subject
        .architecture
        .as_ref()
        .map(|architecture| format!(".{architecture}"))
        .unwrap_or_default();
    let version = change.version.as_ref().map(|version| format!("={version}")).unwrap_or_default();
    let removes = if change.verb.removes() { "!" } else { "" };
    format!("{removes}{}{architecture}{version}", change.subject.name)
}

/// Reads the names of packages that were installed only as dependencies. The text may include
/// comments.
fn read_auto_installed(tools: &dyn Tools) -> Result<String, HostCallError> {
    let list = tools
        .root()
        .read_file(AUTO_INSTALLED_FILE.as_bytes(), 16 * 1024 * 1024)?
        .unwrap_or_default();
    Ok(String::from_utf8_lossy(&list).into_owned())
}

/// Returns the versions of a subject that the repositories offer.
fn parse_offer(text: &str, subject: &PackageName) -> PackageOffer {
    let rows = solvables(text).filter(|solvable| {
        let fits = |found: &str| {
            subject
                .architecture
                .as_deref()
                .is_none_or(|requested| requested == found || found == "noarch")
        };
        solvable.name == subject.name
            && fits(solvable.architecture)
            && solvable.repository != "(System Packages)"
    });
    rpm::offer(rows.map(|solvable| rpm::without_zero_epoch(solvable.edition)).collect())
}

/// Package in zypper's XML output.
struct Solvable<'t> {
    name: &'t str,
    edition: &'t str,
    architecture: &'t str,
    repository: &'t str,
}

/// Returns the `solvable` elements of packages. Reads only attributes that never contain XML
/// entities, such as names and versions.
fn solvables(text: &str) -> impl Iterator<Item = Solvable<'_>> {
    text.split("<solvable ").skip(1).filter_map(solvable)
}

fn solvable(text: &str) -> Option<Solvable<'_>> {
    let (element, _) = text.split_once('>')?;
    let attribute = |name: &str| {
        let (_, value) = element.split_once(&format!("{name}=\""))?;
        value.split_once('"').map(|(value, _)| value)
    };
    let kind = attribute(" kind")
        .or_else(|| element.strip_prefix("type=\"").and_then(|rest| rest.split('"').next()));
    (kind == Some("package")).then_some(())?;
    Some(Solvable {
        name: attribute("name")?,
        edition: attribute(" edition")?,
        architecture: attribute(" arch")?,
        repository: attribute(" repository").unwrap_or_default(),
    })
}

/// Parses the steps in the summary of a transaction.
fn parse_summary(text: &str) -> Result<Vec<TransactionStep>, HostCallError> {
    let mut steps = Vec::new();
    let mut rest = text.split_once("<install-summary").map_or("", |(_, rest)| rest);
    while let Some((_, after)) = rest.split_once("<to-") {
        let name = format!("to-{}", after.split('>').next().unwrap_or_default());
        let (_, installs) =
            SUMMARY_SECTIONS.iter().find(|(part, _)| *part == name).ok_or_else(|| {
                HostCallError::Other(format!(
                    "unexpected element in the output of `zypper`: {}",
                    host_access::text::escape(&name)
                ))
            })?;
        let (part, left) = after
            .split_once(&format!("</{name}>"))
            .ok_or_else(|| HostCallError::Other("the output of `zypper` is incomplete".into()))?;
        steps.extend(solvables(part).map(|solvable| TransactionStep {
            name: solvable.name.to_owned(),
            architecture: Some(solvable.architecture.to_owned()),
            after: installs.then(|| rpm::without_zero_epoch(solvable.edition)),
            ..TransactionStep::default()
        }));
        rest = left;
    }
    Ok(steps)
}

fn run_simulation(
    tools: &dyn Tools,
    invocation: ToolInvocation,
) -> Result<Vec<TransactionStep>, HostCallError> {
    let finished = tools.run(&invocation)?;
    match finished.code {
        Some(code) if SUCCESS_EXIT_CODES.contains(&code) => parse_summary(&finished.text()),
        Some(EXIT_UNKNOWN_PACKAGE) => Err(HostCallError::NotFound),
        _ => Err(failure(&finished)),
    }
}

/// Returns the files with the keys of all enabled repositories.
fn declared_keys(exported: &str) -> BTreeSet<String> {
    let enabled = exported
        .split("\n[")
        .filter(|repository| repository.lines().any(|line| line == "enabled=1"));
    let keys = enabled.flat_map(str::lines).filter_map(|line| line.strip_prefix("gpgkey=file:"));
    keys.map(|path| format!("/{}", path.trim_start_matches('/'))).collect()
}

fn run_change(tools: &dyn Tools, invocation: ToolInvocation) -> Result<(), HostCallError> {
    let finished = tools.run(&invocation)?;
    match finished.code {
        Some(code) if SUCCESS_EXIT_CODES.contains(&code) => Ok(()),
        Some(EXIT_LOCKED) => Err(HostCallError::Busy(error_messages(&finished))),
        _ => Err(failure(&finished)),
    }
}

fn failure(finished: &ToolOutput) -> HostCallError {
    let with_messages = ToolOutput {
        code: finished.code,
        stdout: Vec::new(),
        stderr: error_messages(finished).into_bytes(),
    };
    with_messages.failure("zypper")
}

/// Returns zypper's error messages.
fn error_messages(finished: &ToolOutput) -> String {
    let text = finished.text();
    let errors = text
        .split("<message type=\"error\">")
        .skip(1)
        .filter_map(|rest| rest.split_once('<').map(|(message, _)| message));
    let problems =
        text.split("<description>Problem: ").skip(1).filter_map(|rest| rest.lines().next());
    errors.chain(problems).collect::<Vec<_>>().join("; ")
}

fn lock(
    tools: &dyn Tools,
    transaction: &Transaction,
    verb: PackageVerb,
    command: &str,
) -> Result<(), HostCallError> {
    let named: Vec<String> =
        transaction.subjects_with(verb).map(|subject| subject.name.clone()).collect();
    if named.is_empty() {
        return Ok(());
    }
    run_change(
        tools,
        zypper(ToolMode::Change, &COMMON_OPTIONS).and([command, "-t", "package", "--"]).and(named),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_enabled_repositories_declare_keys() {
        let exported = "[a]\nenabled=1\ngpgkey=file:/etc/a\n\n[b]\nenabled=0\ngpgkey=file:/etc/b\n\n[c]\nenabled=1\n\
                        gpgkey=file:///etc/c\n\n[d]\nenabled=1\ngpgkey=https://example.org/d\n";
        assert_eq!(
            declared_keys(exported),
            BTreeSet::from(["/etc/a".to_owned(), "/etc/c".to_owned()])
        );
    }

    #[test]
    fn summary_parses_all_parts() {
        let text = "<install-summary download-size=\"6232\"><to-downgrade>\n<solvable type=\"package\" name=\"demo\" edition=\"1.0-1\" arch=\"noarch\" \
            edition-old=\"2.0-1\" arch-old=\"noarch\" summary=\"a &lt;b&gt; name=&quot;x&quot;\">\n<description>demo</description></solvable>\n</to-downgrade>\
            <to-remove><solvable type=\"package\" name=\"old\" edition=\"2.0-1\" arch=\"x86_64\" summary=\"demo\"/></to-remove></install-summary>";
        let steps = parse_summary(text).unwrap();
        let versions: Vec<_> =
            steps.iter().map(|step| (step.name.as_str(), step.after.as_deref())).collect();
        assert_eq!(versions, [("demo", Some("1.0-1")), ("old", None)]);
        assert!(parse_summary("<install-summary><to-frobnicate></to-frobnicate>").is_err());
        assert!(parse_summary("nothing").unwrap().is_empty());
    }

    #[test]
    fn offer_uses_highest_repository_version() {
        let text = "<solvable status=\"installed\" name=\"demo\" kind=\"package\" edition=\"2.0-1\" arch=\"noarch\" repository=\"local\"/>\n\
            <solvable status=\"other-version\" name=\"demo\" kind=\"package\" edition=\"10.0-1\" arch=\"noarch\" repository=\"local\"/>\n\
            <solvable status=\"installed\" name=\"demo\" kind=\"package\" edition=\"99-1\" arch=\"noarch\" repository=\"(System Packages)\"/>\n\
            <solvable status=\"installed\" name=\"demo\" kind=\"pattern\" edition=\"98-1\" arch=\"noarch\" repository=\"local\"/>\n";
        let subject = PackageName { name: "demo".into(), architecture: None };
        assert_eq!(parse_offer(text, &subject).candidate.as_deref(), Some("10.0-1"));
    }
}
