//! The failures and verdicts that the laws accept. A page must document each, or a sample could excuse a fault of the program.

use super::{TYPES, parse, read_file, read_sample};

/// A message that is no fault.
pub(super) struct Excuse {
    /// The sample that may list the message in its `refusals`, or [`PROJECTS`].
    pub(super) sample: &'static str,
    pub(super) message: &'static str,
    /// The page in `docs/reference`, without its suffix.
    page: &'static str,
    /// The words with which that page documents the case.
    words: &'static str,
}

/// Stands for all whole projects, in which these messages are accepted for a stuck object.
pub(super) const PROJECTS: &str = "projects";

macro_rules! excuses {
    ($($sample:expr, $message:literal => $page:literal: $words:literal;)+) => {
        &[$(Excuse { sample: $sample, message: $message, page: $page, words: $words }),+]
    };
}

pub(super) const EXCUSES: &[Excuse] = excuses! {
    PROJECTS, "which cannot be undone" => "undo": "The effect of a command that has no `undo`";
    PROJECTS, "it holds `" => "undo": "somebody else has put files";
    PROJECTS, "is still in the group" => "language": "a membership that only this resource declared";
    "acme_certificate", "would lose" => "types/acme_certificate": "until you list the names to keep";
    "certificate", "no run of this node created it" => "types/certificate": "never replaces a certificate that somebody else";
    "certificate", "who knows this key" => "types/certificate": "refuses an existing key of another user";
    "compose", "one-web-1 does not run" => "types/compose": "A container that exits counts as failed";
    "container", "has exited with code 1" => "types/container": "If the new container exits";
    "cron", "has another job" => "types/cron": "has another job, the run fails";
    "filesystem", "is not formatted" => "types/filesystem": "If the device has anything else";
    "filesystem", "wrong disk" => "types/filesystem": "or another label, the resource fails";
    "group", "would stay in the group" => "types/group": "If you only drop `members`, the run fails";
    "key_pair", "no run replaces a key" => "types/key_pair": "fails if the existing key has another algorithm";
    "key_pair", "may have a copy" => "types/key_pair": "its present owner may have a copy";
    "line", "matches different lines" => "types/line": "matches two different lines, the run fails";
    "mysql_user", "may still give access" => "language": "a grant of a database that was there before";
    "pip", "has created the environment" => "types/pip": "If you change `python`, the run fails";
    "postgres_database", "which cannot be changed" => "types/postgres_database": "exists with another `encoding` or `locale`";
    "postgres_role", "may still give access" => "language": "a grant of a database that was there before";
    "registry_login", "401" => "types/registry_login": "A wrong password fails the run";
    "repository", "has several repositories" => "types/repository": "an existing file that has several repositories";
    "service", "does not keep running" => "types/service": "fails if the service exits within a second";
    "setting", "is declared as an object" => "types/setting": "An object never replaces a list or a single value";
    "swap", "is no swap file" => "types/swap": "a file that is not a swap file";
    "sysctl", "other.conf`, line" => "types/sysctl": "If a later file overrides your value";
    "timer", "belongs to no timer" => "types/timer": "If a service with that name exists";
    "user", "it holds `/home/" => "undo": "If it is the home of a new user";
    "user", "is still in the group" => "language": "a membership that only this resource declared";
    "user_service", "does not keep running" => "types/user_service": "A unit that stops within a second has failed";
};

#[test]
fn pages_document_each_excuse() {
    for Excuse { page, words, .. } in EXCUSES {
        let text = read_file(&format!("docs/reference/{page}.md"));
        assert!(text.contains(words), "the page `{page}` does not say: {words}");
    }
}

#[test]
fn samples_list_only_documented_refusals() {
    for name in TYPES.iter().chain(&["running_kernel"]) {
        let documented: Vec<&str> = EXCUSES
            .iter()
            .filter(|excuse| excuse.sample == *name)
            .map(|excuse| excuse.message)
            .collect();

        let listed = parse(&read_sample(name)).refusals;
        assert_eq!(listed, documented, "`EXCUSES` must name a page for each refusal of `{name}`");
    }
}
