//! Counts which host functions have succeeded, and which have been denied.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::wit;

/// Functions that cannot succeed here, by the start of their name.
const NEVER_SUCCEEDS: &[&str] = &[
    // Their grant is not "contained".
    "accounts#change-",
    "accounts#create-",
    "accounts#delete-",
    "disks#format",
    "disks#probe",
    "kernel#set-",
    "kernel#try-firewall",
    "logins#",
    "packages#apply",
    "packages#install-file",
    "packages#refresh-index",
    "systemd#daemon-reload",
    "systemd#disable",
    "systemd#enable",
    "systemd#mask",
    "systemd#re",
    "systemd#show-log",
    "systemd#start",
    "systemd#stop",
    "systemd#unmask",
    "upgrades#pending",
    "upgrades#upgrade",
    "user-units#",
    // They need another init system, a registry, a provider, `runtime export`, or an interrupted run.
    "openrc#",
    "containers#check-login",
    "providers#",
    "survey#",
    "archives#discard-staged",
    "files#discard-staged",
    // It ends the guest.
    "log#panic",
    // It is only for built-in types, and no generated manifest uses it.
    "checks#device-exists",
    // The generator has no password for it.
    "accounts#password-matches",
];

/// Functions that need not be denied here, by the start of their name. A rare case may still get a denial.
const NEVER_DENIED: &[&str] = &[
    // They have no result, or need no grant.
    "facts#get",
    "kernel#local-time",
    "log#",
    "packages#compare-versions",
    "processes#pause",
    // No guest gets so far as to call them.
    "containers#check-login",
    "user-units#",
    // The generator finds no arguments for which the policy denies them.
    "accounts#find-",
    "accounts#password-matches",
    "accounts#read-group",
    "accounts#read-user",
    "accounts#users-of-directory",
    "containers#inspect",
    // Only built-in types call them, for a directory that the policy has already let them compare.
    "archives#discard-staged",
    "archives#observe",
    "archives#remove",
];

/// Pairs of a function and a result.
#[derive(Default)]
pub struct Coverage(BTreeSet<(String, String)>);

impl Coverage {
    /// Takes the results from the log of the guest. For archives, containers and copies, which only built-in types use, it takes the audit trail.
    pub fn note(&mut self, output: &str) {
        static OF_GUEST: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"guest called (\S+) (\w+)").unwrap());
        static OF_AUDIT: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(
                r#"host call (allowed|denied)".*?"call":"(archives|containers|copies)\.([a-z-]+)""#,
            )
            .unwrap()
        });

        self.0.extend(
            OF_GUEST.captures_iter(output).map(|found| (found[1].to_owned(), found[2].to_owned())),
        );
        self.0.extend(OF_AUDIT.captures_iter(output).map(|found| {
            (format!("{}#{}", &found[2], &found[3]), found[1].replace("allowed", "succeeded"))
        }));
    }

    pub fn has(&self, function: &str, result: &str) -> bool {
        self.0.contains(&(function.to_owned(), result.to_owned()))
    }

    pub fn add(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the functions that a foreign module may import, and that have no result.
    pub fn uncalled(&self) -> Vec<String> {
        let is_called = |name: &String| {
            name == "log#panic" || self.0.iter().any(|(function, _)| function == name)
        };
        wit::foreign_imports().into_keys().filter(|name| !is_called(name)).collect()
    }

    /// Returns each result that is missing without an exception, and each success in spite of one.
    pub fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        for function in wit::imports().into_keys() {
            for (result, exceptions) in [("succeeded", NEVER_SUCCEEDS), ("denied", NEVER_DENIED)] {
                let is_exception = exceptions.iter().any(|start| function.starts_with(start));
                let has_occurred = self.has(&function, result);
                if !has_occurred && !is_exception {
                    gaps.push(format!("{function} never {result}"));
                } else if has_occurred && is_exception && result == "succeeded" {
                    gaps.push(format!("{function} unexpectedly {result}"));
                }
            }
        }
        gaps
    }
}
