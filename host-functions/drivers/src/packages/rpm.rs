//! Code that dnf and zypper share: reads rpm's database and package files.

use std::collections::BTreeSet;

use host_base::error::HostCallError;

use super::driver::PackageFile;
use super::table::PackageTable;
use super::tools::{ToolInvocation, ToolMode, Tools};
use super::{Package, PackageOffer, PackageState};

const RPM: &[&str] = &["/usr/bin/rpm", "/bin/rpm"];

/// Directories that rpm writes to even when it only reads.
pub(super) const SCRATCH_DIRECTORIES: &[&str] = &["/var/lib/rpm", "/usr/lib/sysimage/rpm", "/root"];

/// Output format of rpm: name, architecture, and version with epoch, on one line.
const QUERY_FORMAT: &str = "%{NAME}\t%{ARCH}\t%{EPOCHNUM}:%{VERSION}-%{RELEASE}\n";

/// Reads the packages in rpm's database. Ignores repository keys, which rpm stores as packages.
pub fn read(tools: &dyn Tools) -> Result<PackageTable, HostCallError> {
    let finished = tools.run(
        &ToolInvocation::new(ToolMode::Read, RPM, &["-qa", "--qf", QUERY_FORMAT])
            .scratch(SCRATCH_DIRECTORIES),
    )?;
    finished.require_success("rpm")?;
    parse_table(&finished.text())
}

/// Trusts the keys in these files. rpm ignores those that it already has.
pub(super) fn import_keys(tools: &dyn Tools, files: BTreeSet<String>) -> Result<(), HostCallError> {
    let finished =
        tools.run(&ToolInvocation::new(ToolMode::Change, RPM, &["--import", "--"]).and(files))?;
    finished.require_success("rpm")
}

fn parse_table(text: &str) -> Result<PackageTable, HostCallError> {
    let mut packages = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with("gpg-pubkey\t")) {
        packages.push(package(line).ok_or_else(|| {
            HostCallError::Other("unexpected line in the output of `rpm -qa`".into())
        })?);
    }
    // The most common architecture is the native one. Packages for all architectures do not count.
    let mut counts = std::collections::BTreeMap::<_, usize>::new();
    for package in packages.iter().filter(|package| package.architecture != "noarch") {
        *counts.entry(package.architecture.clone()).or_default() += 1;
    }
    let native =
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(architecture, _)| architecture);
    Ok(PackageTable::new(packages, native))
}

fn package(line: &str) -> Option<Package> {
    let [name, architecture, version] = line.split('\t').collect::<Vec<_>>()[..] else {
        return None;
    };
    let version = without_zero_epoch(version);
    Some(Package {
        name: name.to_owned(),
        architecture: architecture.to_owned(),
        version,
        state: PackageState::Installed,
        detail: None,
        held: false,
        automatic: false,
    })
}

/// Removes an epoch of zero from a version.
pub(super) fn without_zero_epoch(version: &str) -> String {
    version.strip_prefix("0:").unwrap_or(version).to_owned()
}

/// Creates an offer from these versions. The highest one is the candidate.
pub fn offer(versions: Vec<String>) -> PackageOffer {
    let candidate = versions.iter().max_by(|a, b| super::versions::rpm::compare(a, b)).cloned();
    PackageOffer { candidate, versions }
}

/// Reads the metadata of a package file.
pub fn inspect_file(tools: &dyn Tools, path: &str) -> Result<PackageFile, HostCallError> {
    let invocation = ToolInvocation::new(
        ToolMode::Read,
        RPM,
        &["-q", "--nosignature", "--qf", QUERY_FORMAT, "-p", "--", path],
    );
    let finished = tools.run(&invocation.scratch(SCRATCH_DIRECTORIES))?;
    match (finished.code, finished.text().lines().next().and_then(package)) {
        (Some(0), Some(Package { name, version, architecture, .. })) => {
            Ok(PackageFile { name, version, architecture })
        }
        _ => Err(HostCallError::invalid(format!(
            "invalid `.rpm` package file: {}",
            finished.failure("rpm")
        ))),
    }
}

pub(super) fn files_query() -> ToolInvocation {
    ToolInvocation::new(ToolMode::Read, RPM, &["--query", "--list", "--"])
        .scratch(SCRATCH_DIRECTORIES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packages::{PackageManager, PackageName};

    #[test]
    fn table_parses_rpm_output() {
        let table =
            parse_table("gpg-pubkey\t(none)\t0:1-2\nbash\tx86_64\t0:5.2-1.fc42\nfoo\tnoarch\t2:1.0~rc1-1\nfoo\ti686\t2:1.0-1\n")
                .unwrap();
        let find = |name: &str| {
            let subject = PackageName { name: name.into(), architecture: None };
            table.find(PackageManager::Dnf, &subject).map(|package| package.version.clone())
        };
        assert_eq!(find("bash").as_deref(), Some("5.2-1.fc42"));
        assert_eq!(find("foo").as_deref(), Some("2:1.0~rc1-1"), "the native architecture first");
        assert_eq!(find("gpg-pubkey"), None);
        assert!(parse_table("one two\n").is_err());
    }
}
