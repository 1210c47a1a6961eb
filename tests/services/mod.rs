//! End-to-end tests of the resource type `service`: the program applies manifests on real machines
//! with an init system.

#![allow(
    clippy::disallowed_methods,
    reason = "tests make files and run programs, in machines of their own"
)]

pub(crate) mod acme;
mod archives;
mod attacks;
mod boot;
mod builtin_types;
mod certificates;
mod confined_undo;
mod container_rights;
pub(crate) mod containers;
mod disks;
mod downloads;
mod edits;
mod everyday;
mod examples;
mod firewalls;
pub(crate) mod fixture;
mod foreign_clients;
mod gallery;
mod hostile_hosts;
pub(crate) mod hosts;
mod installed;
mod interrupted;
mod journey;
pub(crate) mod killed_run;
mod laws;
mod leftovers;
mod lifecycle;
mod local_users;
mod machine_settings;
mod mistakes;
mod openrc;
mod order;
mod package;
mod pages;
mod policies;
mod projects;
mod publishing;
mod queries;
mod readers;
mod refresh;
mod rehearsals;
mod removals;
mod replacement;
mod retiring;
mod roles;
mod rollouts;
mod safeguards;
mod sandbox;
mod secret_files;
mod servers;
mod sharing;
mod shipped_types;
mod signals;
mod situations;
mod sudo_install;
mod systemd;
mod takeover;
mod text_files;
mod traces;
mod trees;
mod troubled_hosts;
mod ubuntu;
mod undo;
mod unsupported_init;
mod virtual_machines;

/// Returns the text of a file below this directory. An edit of a script then needs no build.
#[allow(clippy::disallowed_methods, reason = "reads the source tree")]
pub(crate) fn read_script(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../tests/services/{path}", env!("CARGO_MANIFEST_DIR")))
        .unwrap()
}
