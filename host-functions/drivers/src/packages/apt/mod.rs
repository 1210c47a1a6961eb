//! Driver for apt-get, apt-cache and dpkg.
//!
//! Reads installed packages from dpkg, and the effect of a transaction from the lines `Inst`,
//! `Remv` and `Purg` of `apt-get -s`. Both formats are made for programs. apt treats an unknown
//! package name as a pattern, so the names in its answers are checked too.

mod parse;

use host_base::error::HostCallError;

use super::driver::{Driver, PackageFile, package_arguments};
use super::index::{FetchTimeSource, PackageIndex};
use super::table::PackageTable;
use super::tools::{ToolInvocation, ToolMode, ToolOutput, Tools};
use super::transaction::changes_versions;
use super::verify_transaction::TransactionStep;
use super::{
    ConfigurationFiles, PackageChange, PackageManager, PackageName, PackageOffer, PackageVerb,
    Transaction,
};

const APT_GET: &[&str] = &["/usr/bin/apt-get"];
const APT_CACHE: &[&str] = &["/usr/bin/apt-cache"];
const APT_MARK: &[&str] = &["/usr/bin/apt-mark"];
const DPKG: &[&str] = &["/usr/bin/dpkg"];
const DPKG_QUERY: &[&str] = &["/usr/bin/dpkg-query"];
const DPKG_DEB: &[&str] = &["/usr/bin/dpkg-deb"];

/// apt's list of automatically installed packages, and the maximum size read from it, in bytes.
const EXTENDED_STATES: (&[u8], u64) = (b"/var/lib/apt/extended_states", 64 * 1024 * 1024);

/// Environment that disables questions and automatic restarts of services.
const ENVIRONMENT: &[(&str, &str)] = OFFLINE_ENVIRONMENT.split_at(1).1;

/// The same, and `systemctl` ignores all requests to the running systemd. Unlike `policy-rc.d`, a
/// crash leaves nothing behind.
const OFFLINE_ENVIRONMENT: &[(&str, &str)] = VARIABLES.split_at(VARIABLES.len() - 1).0;

/// Like [`ENVIRONMENT`], and sudo may go although root has no password. The node has done without sudo before the run.
const UNDO_ENVIRONMENT: &[(&str, &str)] = VARIABLES.split_at(1).1;

const VARIABLES: &[(&str, &str)] = &[
    ("SYSTEMD_OFFLINE", "1"),
    ("DEBIAN_FRONTEND", "noninteractive"),
    ("DEBIAN_PRIORITY", "critical"),
    ("APT_LISTCHANGES_FRONTEND", "none"),
    ("APT_LISTBUGS_FRONTEND", "none"),
    ("NEEDRESTART_SUSPEND", "1"),
    ("SUDO_FORCE_REMOVE", "yes"),
];

/// Output format of dpkg-query: name, architecture, version, and dpkg's three status fields, on
/// one line.
const QUERY_FORMAT: &str = "-f=${Package}\\t${Architecture}\\t${Version}\\t${db:Status-Want}\\t${db:Status-Eflag}\\t${db:Status-Status}\\n";

/// Options for every call of apt-get.
const APT_GET_OPTIONS: [&str; 9] = [
    "-q",
    "-y",
    "-o",
    "Dpkg::Use-Pty=0",
    "-o",
    "APT::Color=0",
    "-o",
    "APT::Get::AutomaticRemove=0",
    "--no-show-upgraded",
];

/// Driver for apt.
pub struct Apt;

impl Driver for Apt {
    fn files_query(&self) -> ToolInvocation {
        ToolInvocation::new(ToolMode::Read, DPKG_QUERY, &["--listfiles", "--"])
    }

    fn read(&self, tools: &dyn Tools) -> Result<PackageTable, HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Read, DPKG_QUERY, &["-W", QUERY_FORMAT]);
        let finished = tools.run(&invocation)?;
        let mut table = match finished.code {
            Some(0) => parse::table(&finished.text())?,
            // dpkg-query fails if there are no packages at all, as in a new root directory.
            Some(1)
                if finished.stdout.is_empty()
                    && !finished.stderr.starts_with(b"dpkg-query: error") =>
            {
                PackageTable::default()
            }
            _ => return Err(finished.failure("dpkg-query")),
        };
        let states =
            tools.root().read_file(EXTENDED_STATES.0, EXTENDED_STATES.1)?.unwrap_or_default();
        let states = String::from_utf8_lossy(&states).into_owned();
        let automatic = parse::automatic_packages(&states);
        table.mark_automatic(|package| {
            let of = automatic.get(package.name.as_str());
            of.is_some_and(|of| {
                package.architecture == "all" || of.contains(&package.architecture.as_str())
            })
        });
        Ok(table)
    }

    fn offers(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<Vec<PackageOffer>, HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Read, APT_CACHE, &["policy", "--"])
            .and(subjects.iter().map(package_argument));
        let finished = tools.run(&invocation)?;
        // apt-cache fails if it knows none of the packages, and omits single packages that it does
        // not know.
        let offers = parse::policy(&finished.text());
        if finished.code != Some(0)
            && !finished.combined_output().contains("No packages found")
            && !is_unknown_package(&finished)
        {
            return Err(finished.failure("apt-cache"));
        }

        let offer =
            |subject| Ok(offers.get(&printed_name(tools, subject)?).cloned().unwrap_or_default());
        subjects.iter().map(offer).collect()
    }

    fn candidate_in_release(
        &self,
        tools: &dyn Tools,
        subject: &PackageName,
        release: &str,
    ) -> Result<Option<String>, HostCallError> {
        let name = package_argument(subject);
        let arguments = ["-t", release, "policy", "--", &name];
        // apt-cache fails for a release that is not in the index yet.
        let finished = tools.run(&ToolInvocation::new(ToolMode::Read, APT_CACHE, &arguments))?;
        let offer = parse::policy(&finished.text()).remove(&printed_name(tools, subject)?);
        Ok(offer.and_then(|offer| offer.candidate))
    }

    /// apt itself keeps back what needs a removal or a package that must stay, and follows Ubuntu's phased updates.
    fn upgrades(
        &self,
        tools: &dyn Tools,
        _manager: PackageManager,
        table: &PackageTable,
        must_stay: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        simulate_upgrade(tools, "upgrade", table, must_stay)
    }

    fn upgrades_with_removals(
        &self,
        tools: &dyn Tools,
        table: &PackageTable,
        must_stay: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        simulate_upgrade(tools, "dist-upgrade", table, must_stay)
    }

    /// A later version in another repository may have superseded the one in the security repository.
    fn security_updates(
        &self,
        tools: &dyn Tools,
        table: &PackageTable,
        mut upgrades: Vec<PackageChange>,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Read, APT_CACHE, &["madison", "--"])
            .and(upgrades.iter().map(|change| package_argument(&change.subject)));
        let listed = tools.run(&invocation)?.text().into_owned();
        let rows = listed.lines().map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
        let rows: Vec<_> = rows
            .filter(|row| row.get(2).is_some_and(|source| source.contains("-security")))
            .collect();
        upgrades.retain(|change| {
            let installed = table.find(PackageManager::Apt, &change.subject);
            rows.iter().any(|row| {
                row[0].split(':').next() == Some(&change.subject.name)
                    && installed.is_some_and(|installed| {
                        PackageManager::Apt.compare(row[1], &installed.version).is_gt()
                    })
            })
        });
        Ok(upgrades)
    }

    fn with_autoremove(
        &self,
        tools: &dyn Tools,
        table: &PackageTable,
        mut upgrades: Vec<PackageChange>,
        must_stay: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<PackageChange>, HostCallError> {
        // apt keeps each package that the command names, with its dependencies.
        let staying: Vec<_> = table
            .packages()
            .filter(|package| {
                package.automatic
                    && package.state == super::PackageState::Installed
                    && must_stay(&package.name)
            })
            .collect();
        let unneeded = |upgrades: &[PackageChange]| {
            let invocation = ToolInvocation::new(ToolMode::Read, APT_GET, &APT_GET_OPTIONS)
                .and(["-s", "--auto-remove", "install", "--"])
                .and(staying.iter().map(|package| {
                    format!("{}:{}={}", package.name, package.architecture, package.version)
                }))
                .and(upgrades.iter().map(change_argument));
            run_simulation(tools, invocation).map(|steps| {
                steps.into_iter().filter(|step| step.after.is_none()).collect::<Vec<_>>()
            })
        };
        let before = unneeded(&[])?;
        upgrades.retain(|upgrade| !before.iter().any(|step| step.name == upgrade.subject.name));
        for TransactionStep { name, architecture, .. } in unneeded(&upgrades)? {
            upgrades.push(PackageChange {
                subject: PackageName { name, architecture },
                verb: PackageVerb::Remove,
                version: None,
            });
        }
        Ok(upgrades)
    }

    fn is_dead_source(&self, error: &HostCallError) -> bool {
        matches!(error, HostCallError::Other(output) if ["E: Some index files failed", "E: The repository '"].iter().any(|words| output.contains(words)))
    }

    fn providers(&self, tools: &dyn Tools, name: &str) -> Result<Vec<String>, HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Read, APT_CACHE, &["showpkg", "--", name]);
        Ok(parse::providers(&tools.run(&invocation)?.text(), name))
    }

    fn is_failed_download(&self, error: &HostCallError) -> bool {
        matches!(error, HostCallError::Other(output) if output.contains("E: Unable to fetch some archives"))
    }

    fn names(&self, tools: &dyn Tools) -> Result<String, HostCallError> {
        Ok(tools
            .run(&ToolInvocation::new(ToolMode::Read, APT_CACHE, &["pkgnames"]))?
            .text()
            .into_owned())
    }

    fn simulate(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        _before: &PackageTable,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        let invocation =
            ToolInvocation::new(ToolMode::Read, APT_GET, &["-s"]).and(install_options(transaction));
        let steps =
            run_simulation(tools, invocation.and(package_arguments(transaction, change_argument)))?;

        if !transaction.is_undo {
            refuse_removal_of_sudo(tools, &steps)?;
        }
        Ok(steps)
    }

    fn execute(
        &self,
        tools: &dyn Tools,
        transaction: &Transaction,
        steps: &[TransactionStep],
    ) -> Result<(), HostCallError> {
        mark(tools, "unhold", packages_with_verb(transaction, PackageVerb::Unhold))?;
        if transaction.changes.iter().any(changes_versions) {
            let mut invocation = ToolInvocation::new(ToolMode::Change, APT_GET, &[])
                .and(lock_timeout(tools))
                .and(install_options(transaction));
            if steps.iter().all(|step| step.after.is_some()) {
                // The simulation removes no package, so the real transaction must not either. The
                // packages may have changed since.
                invocation = invocation.and(["--no-remove"]);
            }
            run_change_with_environment(
                tools,
                invocation.and(package_arguments(transaction, change_argument)),
                environment(transaction),
            )?;
        }
        purge_separately(tools, transaction)?;
        mark(tools, "hold", packages_with_verb(transaction, PackageVerb::Hold))
    }

    fn mark_manual(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        mark(tools, "manual", subjects.iter().map(package_argument).collect())
    }

    fn mark_automatic(
        &self,
        tools: &dyn Tools,
        subjects: &[PackageName],
    ) -> Result<(), HostCallError> {
        mark(tools, "auto", subjects.iter().map(package_argument).collect())
    }

    fn refresh(&self, tools: &dyn Tools) -> Result<Option<String>, HostCallError> {
        // Makes an unreachable repository an error instead of a warning.
        let invocation = ToolInvocation::new(
            ToolMode::Fetch,
            APT_GET,
            &["-q", "-o", "APT::Update::Error-Mode=any"],
        )
        .and(lock_timeout(tools));
        let output = run_for_output(tools, invocation.and(["update"]), ENVIRONMENT)?;

        let skipped = output.lines().find(|line| line.contains("doesn't have the component"));
        Ok(skipped.and_then(|line| line.split_once(" as ")).map(|(_, reason)| reason.to_owned()))
    }

    fn index(&self) -> PackageIndex {
        let sources = &["/etc/apt/sources.list", "/etc/apt/sources.list.d"];
        PackageIndex {
            directories: &["/var/lib/apt/lists"],
            time_source: FetchTimeSource::Directory,
            // apt never writes to this file, and a failed fetch changes the time of the directory.
            stamp: Some("/var/lib/apt/lists/lock"),
            sources,
        }
    }

    fn lock_files(&self) -> &'static [&'static str] {
        &[
            "/var/lib/dpkg/lock-frontend",
            "/var/lib/dpkg/lock",
            "/var/lib/apt/lists/lock",
            "/var/cache/apt/archives/lock",
        ]
    }

    fn inspect_file(&self, tools: &dyn Tools, path: &str) -> Result<PackageFile, HostCallError> {
        let invocation = ToolInvocation::new(
            ToolMode::Read,
            DPKG_DEB,
            &["--show", "--showformat=${Package}\\t${Version}\\t${Architecture}\\n", path],
        );
        let finished = tools.run(&invocation)?;
        if finished.code != Some(0) {
            return Err(HostCallError::invalid(format!(
                "invalid `.deb` package file: {}",
                finished.failure("dpkg-deb")
            )));
        }
        parse::package_file(&finished.text())
    }

    fn simulate_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        transaction: &Transaction,
    ) -> Result<Vec<TransactionStep>, HostCallError> {
        let invocation =
            ToolInvocation::new(ToolMode::Read, APT_GET, &["-s"]).and(install_options(transaction));
        run_simulation(tools, invocation.and(["--", path]))
    }

    fn execute_file(
        &self,
        tools: &dyn Tools,
        path: &str,
        transaction: &Transaction,
    ) -> Result<(), HostCallError> {
        let invocation = ToolInvocation::new(ToolMode::Change, APT_GET, &[])
            .and(lock_timeout(tools))
            .and(install_options(transaction));
        run_change_with_environment(
            tools,
            invocation.and(["--no-remove", "--", path]),
            environment(transaction),
        )
    }

    fn file_suffix(&self) -> &'static str {
        ".deb"
    }

    fn replaces_configuration(&self) -> bool {
        true
    }
}

/// Returns the arguments of a transaction, without the packages.
fn install_options(transaction: &Transaction) -> Vec<&str> {
    let has = |verb| transaction.has(verb);
    let mut arguments = APT_GET_OPTIONS.to_vec();
    arguments.extend(match transaction.configuration_files {
        ConfigurationFiles::Keep => {
            ["-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold"]
                .as_slice()
        }
        ConfigurationFiles::Replace => ["-o", "Dpkg::Options::=--force-confnew"].as_slice(),
    });
    arguments.extend(
        transaction.recommends.map(|enabled| {
            if enabled { "--install-recommends" } else { "--no-install-recommends" }
        }),
    );
    arguments.extend(has(PackageVerb::Downgrade).then_some("--allow-downgrades"));
    // `check_steps` checks which held packages may change. Packages that this transaction unholds
    // are still held during the simulation.
    arguments.extend(
        (transaction.change_held || has(PackageVerb::Unhold))
            .then_some("--allow-change-held-packages"),
    );
    // If the transaction also removes packages without purging them, `purge_separately` purges the
    // others afterwards.
    arguments.extend((has(PackageVerb::Purge) && !has(PackageVerb::Remove)).then_some("--purge"));
    arguments.extend(transaction.release.iter().flat_map(|release| ["-t", release]));
    arguments.push("install");
    arguments
}

/// Formats a change as `NAME:ARCHITECTURE=VERSION`. A `-` at the end means removal.
fn change_argument(change: &PackageChange) -> String {
    let mut word = package_argument(&change.subject);
    if let Some(version) = &change.version {
        word = format!("{word}={version}");
    }
    if change.verb.removes() { word + "-" } else { word }
}

fn package_argument(subject: &PackageName) -> String {
    match &subject.architecture {
        Some(architecture) if architecture != "all" => format!("{}:{architecture}", subject.name),
        _ => subject.name.clone(),
    }
}

/// Returns the name under which apt lists a package. It leaves out the node's own architecture.
fn printed_name(tools: &dyn Tools, subject: &PackageName) -> Result<String, HostCallError> {
    let Some(architecture) = &subject.architecture else { return Ok(subject.name.clone()) };
    let own = tools.run(&ToolInvocation::new(ToolMode::Read, DPKG, &["--print-architecture"]))?;
    let is_own = own.text().trim() == architecture;
    Ok(if is_own { subject.name.clone() } else { package_argument(subject) })
}

fn lock_timeout(tools: &dyn Tools) -> [String; 2] {
    let left = tools.deadline().saturating_duration_since(std::time::Instant::now()).as_secs();
    ["-o".to_owned(), format!("DPkg::Lock::Timeout={left}")]
}

/// Returns the installed packages that this `command` of apt would upgrade.
fn simulate_upgrade(
    tools: &dyn Tools,
    command: &str,
    table: &PackageTable,
    must_stay: &dyn Fn(&str) -> bool,
) -> Result<Vec<PackageChange>, HostCallError> {
    let staying = table.packages().filter(|package| {
        package.state == super::PackageState::Installed && !package.held && must_stay(&package.name)
    });
    let invocation = ToolInvocation::new(ToolMode::Read, APT_GET, &["-s"])
        .and((command == "upgrade").then_some("--with-new-pkgs"))
        .and(APT_GET_OPTIONS)
        .and([command, "--"])
        .and(staying.map(|package| {
            format!("{}:{}={}", package.name, package.architecture, package.version)
        }));
    let upgrade = |step: TransactionStep| PackageChange {
        subject: PackageName {
            name: step.name,
            architecture: step.architecture.filter(|architecture| architecture != "all"),
        },
        verb: PackageVerb::Upgrade,
        version: step.after,
    };
    let steps = run_simulation(tools, invocation)?.into_iter();
    Ok(steps
        .filter(|step| step.before.is_some() && step.after.is_some() && step.before != step.after)
        .map(upgrade)
        .collect())
}

fn run_simulation(
    tools: &dyn Tools,
    mut invocation: ToolInvocation,
) -> Result<Vec<TransactionStep>, HostCallError> {
    invocation.environment = ENVIRONMENT;
    let finished = tools.run(&invocation)?;
    match finished.code {
        Some(0) => parse::simulation(&finished.text()),
        _ if is_unknown_package(&finished) => Err(HostCallError::NotFound),
        _ => Err(finished.failure("apt-get")),
    }
}

fn environment(transaction: &Transaction) -> &'static [(&'static str, &'static str)] {
    if transaction.is_undo {
        UNDO_ENVIRONMENT
    } else if transaction.start_services {
        ENVIRONMENT
    } else {
        OFFLINE_ENVIRONMENT
    }
}

/// Fails if the script of sudo would refuse its removal, which would break the transaction off halfway.
fn refuse_removal_of_sudo(
    tools: &dyn Tools,
    steps: &[TransactionStep],
) -> Result<(), HostCallError> {
    const MAX_SHADOW_BYTES: u64 = 64 << 20;

    if !steps.iter().any(|step| step.name == "sudo" && step.after.is_none()) {
        return Ok(());
    }

    let shadow = tools.root().read_file(b"/etc/shadow", MAX_SHADOW_BYTES)?.unwrap_or_default();
    let is_locked_root = |line: &[u8]| line.starts_with(b"root:!") || line.starts_with(b"root:*:");
    if shadow.split(|byte| *byte == b'\n').any(is_locked_root) {
        return Err(HostCallError::Unsupported(
            "the package `sudo` refuses its removal while root has no password; set one with `passwd root`"
                .to_owned(),
        ));
    }
    Ok(())
}

fn run_change(tools: &dyn Tools, invocation: ToolInvocation) -> Result<(), HostCallError> {
    run_change_with_environment(tools, invocation, ENVIRONMENT)
}

fn run_change_with_environment(
    tools: &dyn Tools,
    invocation: ToolInvocation,
    environment: &'static [(&'static str, &'static str)],
) -> Result<(), HostCallError> {
    run_for_output(tools, invocation, environment).map(drop)
}

fn run_for_output(
    tools: &dyn Tools,
    mut invocation: ToolInvocation,
    environment: &'static [(&'static str, &'static str)],
) -> Result<String, HostCallError> {
    invocation.environment = environment;
    let mut finished = tools.run(&invocation)?;
    if finished.combined_output().contains("dpkg was interrupted") {
        // apt refuses all changes until this is done. If a package's script fails again, the
        // second attempt reports it.
        let mut configure = ToolInvocation::new(
            ToolMode::Change,
            DPKG,
            &["--force-confdef", "--force-confold", "--configure", "-a"],
        );
        configure.environment = environment;
        tools.run(&configure)?;
        finished = tools.run(&invocation)?;
    }
    match finished.code {
        Some(0) => Ok(finished.combined_output()),
        _ if finished.combined_output().contains("Could not get lock") => {
            Err(HostCallError::Busy(finished.failure("apt-get").to_string()))
        }
        _ => Err(finished.failure("apt-get")),
    }
}

/// Returns true if a package or version is not in the index.
fn is_unknown_package(finished: &ToolOutput) -> bool {
    let output = finished.combined_output();
    ["E: Unable to locate package", "was not found", "has no installation candidate"]
        .iter()
        .any(|words| output.contains(words))
}

/// Purges packages separately if the transaction also removes others without purging them.
fn purge_separately(tools: &dyn Tools, transaction: &Transaction) -> Result<(), HostCallError> {
    if !transaction.has(PackageVerb::Purge) || !transaction.has(PackageVerb::Remove) {
        return Ok(());
    }
    let invocation = ToolInvocation::new(ToolMode::Change, APT_GET, &APT_GET_OPTIONS)
        .and(lock_timeout(tools))
        .and(["purge", "--"]);
    run_change(tools, invocation.and(packages_with_verb(transaction, PackageVerb::Purge)))
}

/// Returns the packages to which the transaction applies this verb.
fn packages_with_verb(transaction: &Transaction, verb: PackageVerb) -> Vec<String> {
    transaction.subjects_with(verb).map(package_argument).collect()
}

fn mark(tools: &dyn Tools, action: &str, named: Vec<String>) -> Result<(), HostCallError> {
    if named.is_empty() {
        return Ok(());
    }
    run_change(tools, ToolInvocation::new(ToolMode::Change, APT_MARK, &[action, "--"]).and(named))
}
