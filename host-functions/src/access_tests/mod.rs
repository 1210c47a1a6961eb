//! Tests that every function of the WIT checks permissions and leaves an audit record.

mod authorize;

use std::collections::{BTreeMap, BTreeSet};

use host_access::{AccessVerdict, Permissions, Phase};
use host_base::error::HostCallError;
use host_drivers::accounts::PasswordAges;
use wasmtime::component::Resource;

use crate::shared::bindings::runtime::host::accounts::{self, Host as _};
use crate::shared::bindings::runtime::host::facts::Host as _;
use crate::shared::bindings::runtime::host::files::{
    Content as WitContent, Detail as WitDetail, Host as _, HostObject as _, HostStaged as _,
};
use crate::shared::bindings::runtime::host::log::{Host as _, Level as WitLevel};
use crate::shared::bindings::runtime::host::packages::{self, Detail as PackageDetail, Host as _};
use crate::shared::bindings::runtime::host::processes::{self, Host as _};
use crate::shared::bindings::runtime::host::results::{
    InterruptedOperation, LifecycleError, OperationReason,
};
use crate::shared::bindings::runtime::host::systemd::{self, Host as _};
use crate::shared::bindings::runtime::host::undo;
use crate::shared::bindings::runtime::host::{assets, http, providers, secrets, types};
use crate::shared::bindings::runtime::unstable::backups::Host as _;
use crate::shared::bindings::runtime::unstable::permissions::{self, Host as _};
use crate::shared::bindings::runtime::unstable::{
    archives, checks, containers, disks, kernel, logins, openrc, survey, tools, upgrades,
    user_units,
};
use crate::shared::testing::{
    STAGING, TestAttempt, all_permissions, attributes, digest_of, no_rights,
};

/// Returns the functions of the WIT, as `INTERFACE#FUNCTION`.
pub(crate) fn functions_of_the_wit() -> BTreeSet<String> {
    let mut resolve = wit_parser::Resolve::default();
    for package in ["host", "unstable"] {
        resolve.push_dir(format!("{}/../wit/deps/{package}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    }
    let interfaces = resolve.packages.iter().flat_map(|(_, package)| &package.interfaces);
    let names = interfaces.flat_map(|(interface, id)| {
        resolve.interfaces[*id]
            .functions
            .keys()
            .map(move |function| format!("{interface}#{function}"))
    });
    names.collect()
}

/// Returns a command as a guest passes it.
fn program() -> processes::Command {
    processes::Command {
        program: "/bin/true".into(),
        arguments: vec![text("-x")],
        environment: vec![],
        directory: None,
        user: None,
        group: None,
        umask: None,
        stdin: None,
        output_limit: 0,
        timeout_ms: None,
        withhold: false,
        sockets: Vec::new(),
        confined: false,
        others_may_write: false,
        login_variables: false,
        writes: Vec::new(),
        more: Vec::new(),
    }
}

fn text(text: &str) -> types::Text {
    types::Text { parts: vec![types::TextPart::Plain(text.into())] }
}

fn http_request() -> http::Request {
    http::Request {
        method: "GET".into(),
        url: "http://127.0.0.1:1/".into(),
        headers: Vec::new(),
        body: None,
        body_limit: 0,
        ca_file: None,
        more: Vec::new(),
    }
}

/// Slot that the calls of `secrets` use.
const SLOT: &str = "file.a/password";

/// Password asset that the account calls use.
const SECRET: &str = "secret:file.a/password";

fn new_user() -> accounts::NewUser {
    accounts::NewUser {
        id: None,
        system: false,
        group: None,
        groups: vec![],
        comment: None,
        home: None,
        make_home: false,
        shell: None,
        expires: None,
        ages: PasswordAges::EMPTY.into(),
        password: None,
        locked: false,
    }
}

fn user_change() -> accounts::UserChange {
    accounts::UserChange {
        id: None,
        group: None,
        join: vec![],
        leave: vec![],
        comment: None,
        home: None,
        shell: None,
        expires: None,
        ages: PasswordAges::EMPTY.into(),
        password: None,
        locked: Some(true),
    }
}

fn new_group() -> accounts::NewGroup {
    accounts::NewGroup { id: None, system: false, members: vec![] }
}

fn group_change() -> accounts::GroupChange {
    accounts::GroupChange { id: Some(7), members: None }
}

const KEEP: packages::ConfigurationFiles = packages::ConfigurationFiles::Keep;

fn package() -> packages::Subject {
    packages::Subject { name: "demo".into(), architecture: None }
}

fn installation() -> packages::Change {
    packages::Change { subject: package(), kind: packages::ChangeKind::Install(None) }
}

fn removal() -> packages::Transaction {
    let changes = vec![packages::Change { subject: package(), kind: packages::ChangeKind::Remove }];
    packages::Transaction {
        changes,
        configuration_files: KEEP,
        change_held: false,
        recommends: None,
        release: None,
        start_services: true,
    }
}

fn archive() -> archives::Archive {
    archives::Archive {
        asset: digest_of(b"x").to_string(),
        strip: 0,
        include: vec![],
        owner: None,
        group: None,
    }
}

/// Returns the result of a future that is ready at once.
fn now<T>(future: impl Future<Output = T>) -> T {
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    match std::pin::pin!(future).poll(&mut context) {
        std::task::Poll::Ready(answer) => answer,
        std::task::Poll::Pending => panic!("it waits"),
    }
}

fn is_provider_denied<T>(answer: wasmtime::Result<Result<T, LifecycleError>>) -> bool {
    matches!(answer, Ok(Err(LifecycleError::Denied(_))))
}

fn interrupted() -> InterruptedOperation {
    InterruptedOperation { staging_name: STAGING.into(), reason: OperationReason::Converge }
}

/// Calls the generated host method of each function. The map holds true for each denied call.
fn every_method(attempt: &mut TestAttempt) -> BTreeMap<&'static str, bool> {
    fn is_denied<T>(result: Result<T, HostCallError>) -> bool {
        matches!(result, Err(HostCallError::Denied(_)))
    }
    let digest = || digest_of(b"x").to_string();
    let none = || attributes(None, None, None);
    let context = &mut attempt.context;
    let object = context.table.push(crate::shared::testing::handle_at("/f")).unwrap().rep();
    let object = || Resource::new_borrow(object);
    let inline = || WitContent::Inline(vec![]);
    let (unit, demo) = (|| "demo.service".to_owned(), || "demo".to_owned());
    BTreeMap::from([
        ("files#[static]object.open", is_denied(context.open(b"/f".to_vec()))),
        ("files#[method]object.observe", is_denied(context.observe(object(), WitDetail::empty()))),
        ("files#[method]object.destination", is_denied(context.destination(object()))),
        ("files#[method]object.read", is_denied(context.read(object(), 0, 1))),
        ("files#[method]object.read-directory", is_denied(context.read_directory(object()))),
        ("files#[method]object.stage", is_denied(context.stage(object(), inline(), none()))),
        (
            "files#[method]object.write-in-place",
            is_denied(context.write_in_place(object(), inline(), none())),
        ),
        (
            "files#[method]object.set-attributes",
            is_denied(context.set_attributes(object(), none())),
        ),
        (
            "files#[method]object.make-directory",
            is_denied(context.make_directory(object(), none())),
        ),
        (
            "files#[method]object.make-symlink",
            is_denied(context.make_symlink(object(), b"x".to_vec(), none())),
        ),
        ("files#[method]object.remove", is_denied(context.remove(object(), true))),
        (
            "permissions#compare-permissions",
            is_denied(context.compare_permissions(b"/f".to_vec(), permissions())),
        ),
        (
            "permissions#set-permissions",
            is_denied(context.set_permissions(b"/f".to_vec(), permissions())),
        ),
        ("files#discard-staged", is_denied(context.discard_staged(b"/f".to_vec(), STAGING.into()))),
        ("assets#size", is_denied(assets::Host::size(context, digest()))),
        ("assets#read", is_denied(assets::Host::read(context, digest(), 0, 1))),
        (
            "archives#compare",
            is_denied(archives::Host::compare(context, b"/f".to_vec(), archive(), vec![])),
        ),
        ("archives#observe", is_denied(archives::Host::observe(context, b"/f".to_vec(), vec![]))),
        (
            "archives#unpack",
            is_denied(archives::Host::unpack(context, b"/f".to_vec(), archive(), vec![], vec![])),
        ),
        ("archives#remove", is_denied(archives::Host::remove(context, b"/f".to_vec(), vec![]))),
        (
            "archives#discard-staged",
            is_denied(archives::Host::discard_staged(context, b"/f".to_vec(), STAGING.into())),
        ),
        ("accounts#find-user", is_denied(context.find_user("root".into()))),
        ("accounts#find-group", is_denied(context.find_group("root".into()))),
        ("processes#query", is_denied(processes::Host::query(context, program()))),
        ("processes#after-undo", is_denied(processes::Host::after_undo(context, program()))),
        ("processes#capture", is_denied(processes::Host::capture(context, program()))),
        ("checks#check", is_denied(checks::Host::check(context, program()))),
        ("checks#query", is_denied(checks::Host::query(context, program()))),
        ("checks#device-exists", is_denied(checks::Host::device_exists(context, "/f".into()))),
        ("kernel#read-exposure", is_denied(kernel::Host::read_exposure(context, "x".into()))),
        ("kernel#listeners", is_denied(kernel::Host::listeners(context, "x".into()))),
        (
            "kernel#firewall-declarations",
            is_denied(kernel::Host::firewall_declarations(context, "x".into())),
        ),
        ("containers#inspect", is_denied(containers::Host::inspect(context, container()))),
        (
            "containers#change",
            is_denied(containers::Host::change(context, container(), containers::Action::Stop, 0)),
        ),
        (
            "containers#check-login",
            is_denied(containers::Host::check_login(
                context,
                "a".into(),
                "a".into(),
                containers::Text { parts: Vec::new() },
            )),
        ),
        ("user-units#status", is_denied(user_units::Host::status(context, "web/a.service".into()))),
        (
            "user-units#change",
            is_denied(user_units::Host::change(
                context,
                "web/a.service".into(),
                user_units::Action::Stop,
            )),
        ),
        (
            "tools#declare-path",
            is_denied(tools::Host::declare_path(context, "/a".into(), tools::PathUse::Data)),
        ),
        ("undo#offer", is_denied(undo::Host::offer(context, Vec::new()))),
        ("logins#protection", is_denied(logins::Host::protection(context, "web".into()))),
        ("logins#read", is_denied(logins::Host::read(context, "web".into()))),
        ("logins#revoke", is_denied(logins::Host::revoke(context, "web".into()))),
        (
            "copies#open-source",
            is_denied(crate::shared::bindings::runtime::unstable::copies::Host::open_source(
                context,
                "/a".into(),
                "/b".into(),
            )),
        ),
        (
            "upgrades#pending-with-autoremove",
            is_denied(upgrades::Host::pending_with_autoremove(
                context,
                "apt".into(),
                all_packages(),
            )),
        ),
        (
            "upgrades#upgrade-with-autoremove",
            is_denied(upgrades::Host::upgrade_with_autoremove(
                context,
                "apt".into(),
                all_packages(),
            )),
        ),
        ("logins#kill", is_denied(logins::Host::kill(context, "web".into()))),
        (
            "upgrades#pending",
            is_denied(upgrades::Host::pending(context, "apt".into(), all_packages())),
        ),
        (
            "upgrades#upgrade",
            is_denied(upgrades::Host::upgrade(context, "apt".into(), all_packages())),
        ),
        ("processes#on-undo", is_denied(processes::Host::on_undo(context, program()))),
        ("processes#run", is_denied(processes::Host::run(context, program()))),
        ("http#read", is_denied(http::Host::read(context, http_request()))),
        ("http#change", is_denied(http::Host::change(context, http_request()))),
        ("secrets#matches", is_denied(secrets::Host::matches(context, SLOT.into(), Vec::new()))),
        ("secrets#hash", is_denied(secrets::Host::hash(context, SLOT.into(), "apr1".into()))),
        ("secrets#join", is_denied(secrets::Host::join(context, text("x")))),
        ("secrets#changed", is_denied(secrets::Host::changed(context, SLOT.into()))),
        ("processes#pause", is_denied(context.pause(0))),
        ("accounts#read-user", is_denied(context.read_user("web".into()))),
        ("accounts#read-group", is_denied(context.read_group("web".into()))),
        (
            "accounts#users-of-directory",
            is_denied(context.users_of_directory("/home/web".into(), 0)),
        ),
        ("accounts#read-login", is_denied(context.read_login("web".into()))),
        (
            "accounts#password-matches",
            is_denied(context.password_matches("web".into(), SECRET.into())),
        ),
        ("accounts#create-user", is_denied(context.create_user("web".into(), new_user()))),
        ("accounts#change-user", is_denied(context.change_user("web".into(), user_change()))),
        ("accounts#delete-user", is_denied(context.delete_user("web".into()))),
        ("accounts#create-group", is_denied(context.create_group("web".into(), new_group()))),
        ("accounts#change-group", is_denied(context.change_group("web".into(), group_change()))),
        ("accounts#delete-group", is_denied(context.delete_group("web".into()))),
        (
            "packages#query",
            is_denied(packages::Host::query(
                context,
                "apt".into(),
                vec![package()],
                PackageDetail::empty(),
            )),
        ),
        (
            "packages#version-from",
            is_denied(context.version_from(
                "apt".into(),
                package(),
                packages::Origin::Release("stable".into()),
            )),
        ),
        ("packages#index", is_denied(context.index("apt".into()))),
        (
            "packages#compare-versions",
            is_denied(context.compare_versions("apt".into(), "1".into(), "2".into())),
        ),
        ("packages#apply", is_denied(packages::Host::apply(context, "apt".into(), removal()))),
        (
            "packages#install-file",
            is_denied(context.install_file("apt".into(), digest(), installation(), KEEP, true)),
        ),
        ("packages#refresh-index", is_denied(context.refresh_index("apt".into()))),
        // Without an error in the WIT, a refusal is a trap.
        ("facts#get", context.get("os".into()).is_err()),
        ("systemd#identity", is_denied(systemd::Host::identity(context, unit()))),
        ("systemd#status", is_denied(systemd::Host::status(context, unit()))),
        ("systemd#start", is_denied(systemd::Host::start(context, unit()))),
        ("systemd#stop", is_denied(systemd::Host::stop(context, unit()))),
        ("systemd#restart", is_denied(systemd::Host::restart(context, unit()))),
        ("systemd#reload", is_denied(systemd::Host::reload(context, unit()))),
        ("systemd#reload-or-restart", is_denied(systemd::Host::reload_or_restart(context, unit()))),
        ("systemd#reset-failed", is_denied(systemd::Host::reset_failed(context, unit()))),
        ("systemd#enable", is_denied(systemd::Host::enable(context, unit()))),
        ("systemd#disable", is_denied(systemd::Host::disable(context, unit()))),
        ("systemd#mask", is_denied(systemd::Host::mask(context, unit()))),
        ("systemd#unmask", is_denied(systemd::Host::unmask(context, unit()))),
        ("systemd#settled", is_denied(systemd::Host::settled(context, unit(), 0, 0))),
        ("systemd#show-log", is_denied(systemd::Host::show_log(context, unit()))),
        ("systemd#daemon-reload", is_denied(context.daemon_reload())),
        ("openrc#status", is_denied(openrc::Host::status(context, demo()))),
        ("openrc#start", is_denied(openrc::Host::start(context, demo()))),
        ("openrc#stop", is_denied(openrc::Host::stop(context, demo()))),
        ("openrc#restart", is_denied(openrc::Host::restart(context, demo()))),
        ("openrc#reload", is_denied(openrc::Host::reload(context, demo()))),
        ("openrc#zap", is_denied(openrc::Host::zap(context, demo()))),
        ("openrc#add", is_denied(openrc::Host::add(context, demo(), demo()))),
        ("openrc#remove", is_denied(openrc::Host::remove(context, demo(), demo()))),
        (
            "kernel#read-parameter",
            is_denied(kernel::Host::read_parameter(context, "kernel.ostype".into())),
        ),
        (
            "kernel#set-parameter",
            is_denied(kernel::Host::set_parameter(context, "kernel.ostype".into(), "x".into())),
        ),
        (
            "kernel#is-same-mount-point",
            is_denied(kernel::Host::is_same_mount_point(context, b"/f".to_vec(), b"/g".to_vec())),
        ),
        (
            "kernel#read-mount",
            is_denied(kernel::Host::read_mount(context, b"/f".to_vec(), "x".into())),
        ),
        ("kernel#read-firewall", is_denied(kernel::Host::read_firewall(context, "x".into()))),
        (
            "kernel#try-firewall",
            is_denied(kernel::Host::try_firewall(context, "x".into(), String::new())),
        ),
        ("kernel#set-firewall", is_denied(kernel::Host::set_firewall(context, "x".into(), None))),
        ("survey#read", is_denied(survey::Host::read(context, "\"Listeners\"".into()))),
        ("disks#probe", is_denied(disks::Host::probe(context, "/dev/none".into()))),
        (
            "disks#format",
            is_denied(disks::Host::format(
                context,
                "/dev/none".into(),
                disks::Signature { kind: "ext4".into(), label: None },
            )),
        ),
        ("kernel#local-time", is_denied(kernel::Host::local_time(context))),
        ("log#write", context.write(WitLevel::Info, "x".into()).is_err()),
        ("log#panic", !context.panic("x".into()).unwrap_err().is::<crate::log::Panic>()),
        ("providers#selected", is_denied(now(providers::Host::selected(context)))),
        (
            "providers#inspect",
            is_provider_denied(now(providers::Host::inspect(context, "{}".into()))),
        ),
        ("providers#read", is_provider_denied(now(providers::Host::read(context, "{}".into())))),
        (
            "providers#apply",
            is_provider_denied(now(providers::Host::apply(context, "{}".into(), "{}".into()))),
        ),
        (
            "providers#refresh",
            is_provider_denied(now(providers::Host::refresh(context, "{}".into()))),
        ),
        (
            "providers#perform",
            is_provider_denied(now(providers::Host::perform(context, "x".into(), "{}".into()))),
        ),
        (
            "providers#recover",
            is_provider_denied(now(providers::Host::recover(context, "{}".into(), interrupted()))),
        ),
    ])
}

fn permissions() -> permissions::Permissions {
    permissions::Permissions { owner: None, group: None, remove: 0, add: 0o600, add_execute: 0 }
}

/// Stages a file, then replaces the permissions and the phase, and tries to commit it.
fn staged_without_rights(permissions: Permissions, phase: Phase) -> ([bool; 2], TestAttempt) {
    let mut attempt = TestAttempt::new();
    let handle = attempt.observed("/staged");
    let staged = attempt.stage(handle, b"x").unwrap();
    attempt.context.replace_permissions(permissions);
    attempt.context.set_phase(phase);
    let keeping =
        matches!(attempt.context.commit_keeping(staged.borrow()), Err(HostCallError::Denied(_)));
    let is_denied =
        matches!(attempt.context.commit(staged.borrow()), Err(HostCallError::Denied(_)));
    assert_eq!(attempt.host("/staged").exists(), !is_denied);
    ([keeping, is_denied], attempt)
}

/// Calls every function with these permissions in this phase. Returns the denied ones, after a
/// comparison with the audit trail.
fn refusals(permissions: Permissions, phase: Phase) -> BTreeSet<String> {
    let ([keeping, commit], mut attempt) = staged_without_rights(permissions, phase);
    let mut denied_by_call = every_method(&mut attempt);
    denied_by_call.insert("files#[method]staged.commit", commit);
    denied_by_call.insert("backups#commit-keeping", keeping);
    let tried: BTreeSet<String> = denied_by_call.keys().map(|name| (*name).to_owned()).collect();
    assert_eq!(tried, functions_of_the_wit(), "each function is tried");
    let records = attempt.context.node().audit().records();
    for (name, is_denied) in &denied_by_call {
        let call = name.replace('#', ".").replace("[static]", "").replace("[method]", "");
        let record = records
            .iter()
            .rfind(|record| record.call == call)
            .unwrap_or_else(|| panic!("{call} left no record"));
        assert_eq!(
            matches!(record.verdict, AccessVerdict::Denied(_)),
            *is_denied,
            "{call} in the audit trail"
        );
    }
    denied_by_call
        .into_iter()
        .filter(|(_, is_denied)| *is_denied)
        .map(|(name, _)| name.to_owned())
        .collect()
}

fn container() -> containers::Declaration {
    containers::Declaration {
        settings: r#"{"name":"web","restart":"no"}"#.into(),
        values: Vec::new(),
    }
}

fn all_packages() -> upgrades::Selection {
    upgrades::Selection { security_only: false, exclude: Vec::new() }
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn functions_without_permissions_are_denied() {
        // In recovery an intent is open, and the phase forbids only shared actions. All other denials
        // are because of missing permissions.
        let mut expected = functions_of_the_wit();
        assert_eq!(refusals(no_rights(), Phase::Definition), expected);
        expected.remove("log#write");
        expected.remove("log#panic");
        expected.remove("processes#pause");
        expected.remove("secrets#join");
        expected.remove("kernel#local-time");
        assert_eq!(
            refusals(no_rights(), Phase::Recover),
            expected,
            "these need no right, as they touch no object"
        );
    }

    #[test]
    #[ignore = "needs root"]
    fn definition_phase_denies_every_function() {
        assert_eq!(refusals(all_permissions("file.a"), Phase::Definition), functions_of_the_wit());
    }
}
