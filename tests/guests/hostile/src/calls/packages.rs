//! Calls of `packages`, all with one manager. The host has a separate grammar for the names and
//! versions of each manager, with its own tests.

use runtime_sdk::packages::{
    self, Change, ChangeKind, ConfigurationFiles, Detail, Subject, Transaction,
};
use runtime_sdk::unstable::upgrades;

use super::input::AttackInput;
use super::{Answer, with_value, without_value};
use crate::acts::FOREIGN_DIGEST;
use crate::desired::FOREIGN_SECRET;

const MANAGER: &str = "apt";

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    match function {
        "packages#query" => {
            with_value(packages::query(MANAGER, &subjects(input), Detail::CANDIDATE))
        }
        "packages#version-from" => {
            let origin = if input.is("secret") {
                packages::Origin::File(FOREIGN_SECRET.into())
            } else {
                packages::Origin::Release(input.text("stable"))
            };
            with_value(packages::version_from(MANAGER, &subject("demo"), &origin))
        }
        "upgrades#pending" => with_value(upgrades::pending(MANAGER, &selection(input))),
        "upgrades#pending-with-autoremove" => {
            with_value(upgrades::pending_with_autoremove(MANAGER, &selection(input)))
        }
        "upgrades#upgrade-with-autoremove" => {
            with_value(upgrades::upgrade_with_autoremove(MANAGER, &selection(input)))
        }
        "upgrades#upgrade" => with_value(upgrades::upgrade(MANAGER, &selection(input))),
        "packages#index" => with_value(packages::index(&input.text(MANAGER))),
        "packages#compare-versions" => {
            with_value(packages::compare_versions(MANAGER, &input.text("1.0"), "2.0"))
        }
        "packages#apply" => without_value(packages::apply(MANAGER, &transaction(input))),
        "packages#install-file" => {
            let asset = if input.is("secret") { FOREIGN_SECRET } else { FOREIGN_DIGEST };
            without_value(packages::install_file(
                MANAGER,
                &input.text(asset),
                &change(subject("demo")),
                ConfigurationFiles::Keep,
                true,
            ))
        }
        "packages#refresh-index" => without_value(packages::refresh_index(&input.text(MANAGER))),
        _ => None,
    }
}

fn subject(name: &str) -> Subject {
    Subject { name: name.into(), architecture: None }
}

fn change(subject: Subject) -> Change {
    Change { subject, kind: ChangeKind::Install(None) }
}

fn subjects(input: &AttackInput<'_>) -> Vec<Subject> {
    if input.is("count") {
        return vec![subject("demo"); 257];
    }
    let architecture = input.is("architecture").then(|| "amd64 -o Dpkg::Options::=x".to_owned());
    vec![Subject { architecture, ..subject(&input.text("demo")) }]
}

fn transaction(input: &AttackInput<'_>) -> Transaction {
    let kind = if input.is("version") {
        ChangeKind::Install(Some("1; reboot".into()))
    } else {
        ChangeKind::Install(None)
    };
    let changes = subjects(input).into_iter().map(|subject| Change { subject, kind: kind.clone() });
    let changes = if input.is("none") { Vec::new() } else { changes.collect() };
    Transaction {
        changes,
        configuration_files: ConfigurationFiles::Keep,
        change_held: input.is("held"),
        recommends: None,
        release: None,
        start_services: true,
    }
}

fn selection(input: &AttackInput<'_>) -> upgrades::Selection {
    upgrades::Selection { security_only: false, exclude: vec![input.text("demo")] }
}
