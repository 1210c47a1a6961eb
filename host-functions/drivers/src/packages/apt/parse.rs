//! Parsers for the output of dpkg and apt.

use std::collections::BTreeMap;

use host_base::error::HostCallError;

use crate::packages::driver::PackageFile;
use crate::packages::table::PackageTable;
use crate::packages::verify_transaction::TransactionStep;
use crate::packages::{Package, PackageOffer, PackageState};

/// Parses the output of dpkg-query.
pub(super) fn table(text: &str) -> Result<PackageTable, HostCallError> {
    let mut packages = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        packages.extend(package(line)?);
    }
    // The dpkg package always has the native architecture.
    let native = packages
        .iter()
        .find(|package| package.name == "dpkg")
        .map(|package| package.architecture.clone());
    Ok(PackageTable::new(packages, native))
}

/// Parses one package. Returns `None` if nothing of it is on the node.
fn package(line: &str) -> Result<Option<Package>, HostCallError> {
    let fields: Vec<&str> = line.split('\t').collect();
    let [name, architecture, version, want, flag, status] = fields[..] else {
        return Err(HostCallError::Other("unexpected line in the output of `dpkg-query`".into()));
    };
    let (state, detail) = match (status, flag) {
        ("not-installed", _) => return Ok(None),
        ("config-files", _) => (PackageState::ConfigurationFiles, None),
        ("installed", "ok") => (PackageState::Installed, None),
        ("installed", _) => (PackageState::Partial, Some("reinstallation-required".to_owned())),
        (other, _) => (PackageState::Partial, Some(host_access::text::escape(other))),
    };
    let name = name.to_owned();
    let architecture = architecture.to_owned();
    let version = version.to_owned();
    Ok(Some(Package {
        name,
        architecture,
        version,
        state,
        detail,
        held: want == "hold",
        automatic: false,
    }))
}

/// Parses apt's `extended_states`. Returns the names of automatically installed packages with
/// their architectures.
pub(super) fn automatic_packages(text: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut automatic: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for paragraph in text.split("\n\n") {
        let field =
            |key: &str| paragraph.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
        if let (Some(name), Some("1")) = (field("Package:"), field("Auto-Installed:")) {
            automatic.entry(name).or_default().extend(field("Architecture:"));
        }
    }
    automatic
}

/// Parses the output of `apt-cache policy`. Returns the offers by package name, as apt prints it.
/// The output lists the sources below each version. dpkg's status file is also listed as a source,
/// but it is not a repository.
pub(super) fn policy(text: &str) -> BTreeMap<String, PackageOffer> {
    let mut offers: BTreeMap<String, PackageOffer> = BTreeMap::new();
    let mut package = String::new();
    let mut version = "";
    for line in text.lines() {
        if let Some(name) = line.strip_suffix(':')
            && !line.starts_with(' ')
        {
            name.clone_into(&mut package);
        } else if let Some(candidate) = line.strip_prefix("  Candidate: ") {
            let candidate =
                Some(candidate.trim()).filter(|version| *version != "(none)").map(str::to_owned);
            offers.entry(package.clone()).or_default().candidate = candidate;
        } else if let Some(found) = line
            .strip_prefix(" *** ")
            .or_else(|| line.strip_prefix("     ").filter(|rest| !rest.starts_with(' ')))
        {
            version = found.split(' ').next().unwrap_or_default();
        } else if line.starts_with("      ") && !line.ends_with("/var/lib/dpkg/status") {
            let versions = &mut offers.entry(package.clone()).or_default().versions;
            if versions.last().is_none_or(|last| last != version) {
                versions.push(version.to_owned());
            }
        }
    }
    offers
}

/// Parses the output of `apt-cache showpkg`. Returns the packages that provide `name`, in order.
pub(super) fn providers(text: &str, name: &str) -> Vec<String> {
    let record = text.lines().skip_while(|line| line.strip_prefix("Package: ") != Some(name));
    let lines = record.skip_while(|line| line.trim_end() != "Reverse Provides:").skip(1);
    let lines = lines.take_while(|line| !line.starts_with("Package: "));
    let names =
        lines.filter_map(|line| line.split([' ', ':']).next()).filter(|name| !name.is_empty());
    names.map(str::to_owned).collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}

/// Parses the steps in the output of `apt-get -s`.
pub(super) fn simulation(text: &str) -> Result<Vec<TransactionStep>, HostCallError> {
    let mut steps = Vec::new();
    let mut configured = Vec::new();
    for line in text.lines() {
        let Some((word, rest)) = line.split_once(' ') else { continue };
        match word {
            "Inst" => steps.push(step(rest, true)?),
            "Remv" | "Purg" => steps.push(step(rest, false)?),
            "Conf" => configured.push(step(rest, true)?),
            _ => {}
        }
    }
    // A package that is only configured was unpacked earlier. The transaction completes its
    // installation.
    configured.retain(|conf: &TransactionStep| {
        !steps.iter().any(|step: &TransactionStep| step.name == conf.name)
    });
    steps.extend(configured);
    Ok(steps)
}

/// Parses `NAME [BEFORE] (AFTER ORIGIN [ARCHITECTURE]) …`. All parts except the name may be
/// missing.
fn step(rest: &str, installs: bool) -> Result<TransactionStep, HostCallError> {
    let no_step = || HostCallError::Other("unexpected line in the output of `apt-get -s`".into());
    let (word, rest) = rest.split_once(' ').unwrap_or((rest, ""));
    let (name, foreign) =
        word.split_once(':').map_or((word, None), |(name, foreign)| (name, Some(foreign)));
    if name.is_empty() {
        return Err(no_step());
    }
    let before = rest
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
        .map(|(before, _)| before.to_owned());
    let offer =
        rest.split_once('(').and_then(|(_, offer)| offer.split_once(')')).map(|(offer, _)| offer);
    let after = offer.and_then(|offer| offer.split(' ').next()).map(str::to_owned);
    let architecture = offer
        .and_then(|offer| offer.rsplit_once('['))
        .map(|(_, architecture)| architecture.trim_end_matches(']'));
    if installs && after.is_none() {
        return Err(no_step());
    }
    Ok(TransactionStep {
        name: name.to_owned(),
        architecture: architecture.or(foreign).map(str::to_owned),
        before,
        after: if installs { after } else { None },
        ..TransactionStep::default()
    })
}

/// Parses the metadata of a package file.
pub(super) fn package_file(text: &str) -> Result<PackageFile, HostCallError> {
    let fields: Vec<&str> = text.trim_end().split('\t').collect();
    let [name, version, architecture] = fields[..] else {
        return Err(HostCallError::invalid("invalid `.deb` package file"));
    };
    Ok(PackageFile {
        name: name.to_owned(),
        version: version.to_owned(),
        architecture: architecture.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packages::{PackageManager, PackageName};

    #[test]
    fn table_parses_dpkg_states() {
        let text = "dpkg\tamd64\t1.21\tinstall\tok\tinstalled\n\
            held\tamd64\t1\thold\tok\tinstalled\n\
            old\tall\t2\tdeinstall\tok\tconfig-files\n\
            half\tall\t1\tinstall\tok\thalf-configured\n\
            bad\tall\t1\tinstall\treinstreq\tinstalled\n\
            never\tall\t\tunknown\tok\tnot-installed\n";
        let table = table(text).unwrap();
        let found = |name: &str| {
            let subject = PackageName { name: name.into(), architecture: None };
            table
                .find(PackageManager::Apt, &subject)
                .map(|package| (package.state, package.detail.as_deref(), package.held))
        };
        assert_eq!(found("held"), Some((PackageState::Installed, None, true)));
        assert_eq!(found("old"), Some((PackageState::ConfigurationFiles, None, false)));
        assert_eq!(found("half"), Some((PackageState::Partial, Some("half-configured"), false)));
        assert_eq!(
            found("bad"),
            Some((PackageState::Partial, Some("reinstallation-required"), false))
        );
        assert_eq!(found("never"), None);
        assert!(super::table("one\ttwo\n").is_err());
    }

    #[test]
    fn policy_lists_offered_versions() {
        let text = "demo:\n  Installed: 1.0\n  Candidate: 3.0\n  Version table:\n     3.0 500\n        500 file:/r ./ Packages\n        500 file:/s ./ Packages\n     \
            2.0 500\n        500 file:/r ./ Packages\n *** 1.0 100\n        100 /var/lib/dpkg/status\nrc:\n  Installed: (none)\n  Candidate: (none)\n";
        let offers = policy(text);
        assert_eq!(
            offers["demo"],
            PackageOffer {
                candidate: Some("3.0".into()),
                versions: vec!["3.0".into(), "2.0".into()]
            }
        );
        assert_eq!(offers["rc"], PackageOffer::default());
    }

    #[test]
    fn automatic_packages_have_architectures() {
        let text = "Package: lib\nArchitecture: amd64\nAuto-Installed: 1\n\nPackage: lib\nArchitecture: i386\nAuto-Installed: 1\n\n\
            Package: wanted\nArchitecture: amd64\nAuto-Installed: 0\n";
        assert_eq!(automatic_packages(text), BTreeMap::from([("lib", vec!["amd64", "i386"])]));
    }

    #[test]
    fn simulation_parses_steps() {
        let text = "NOTE: This is only a simulation!\nRemv demo [1.0]\nInst fights (1.0 localhost, local-deb [all])\n\
            Inst libc6:i386 [2.36-9] (2.36-10 Debian:12.1/stable [i386]) []\nConf fights (1.0 localhost [all])\nConf half (3 localhost [all])\nPurg old\n";
        let steps = simulation(text).unwrap();
        let summary: Vec<_> = steps
            .iter()
            .map(|s| (&*s.name, s.architecture.as_deref(), s.before.as_deref(), s.after.as_deref()))
            .collect();
        assert_eq!(
            summary,
            [
                ("demo", None, Some("1.0"), None),
                ("fights", Some("all"), None, Some("1.0")),
                ("libc6", Some("i386"), Some("2.36-9"), Some("2.36-10")),
                ("old", None, None, None),
                ("half", Some("all"), None, Some("3")),
            ]
        );
        assert!(simulation("Inst \n").is_err() && simulation("Inst x [1]\n").is_err());
    }
}
