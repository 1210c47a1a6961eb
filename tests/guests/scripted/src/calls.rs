//! Calls a host function by its name in the WIT.

use crate::bindings::runtime::host::types::HostError;
use crate::bindings::runtime::host::{
    accounts, assets, facts, files, http, log, packages, processes, providers, secrets, systemd,
    undo,
};
use crate::bindings::runtime::unstable::{
    backups, checks, copies, disks, kernel, logins, openrc, permissions, survey, tools, upgrades,
};
use crate::script::{Arguments, Results, readable};

/// Returns the answer of the function as text.
pub(crate) fn call(
    function: &str,
    a: &mut Arguments,
    results: &mut Results,
) -> Result<String, HostError> {
    if let Some(method) = function.strip_prefix("files#[method]object.") {
        return call_on_object(method, &*results.object(a.list())?, a, results);
    }

    let mut keep = |slot: String| {
        results.slot = slot;
        String::new()
    };
    Ok(match function {
        "processes#capture" => keep(processes::capture(&a.next())?),
        "secrets#hash" => keep(secrets::hash(&a.text(), &a.text())?),
        "secrets#join" => keep(secrets::join(&a.next())?),
        "files#[static]object.open" => readable(&results.object(a.list()).map(drop)),
        "files#[method]staged.commit" => {
            readable(&results.staged.as_ref().ok_or(HostError::NotFound)?.commit())
        }
        "files#discard-staged" => readable(&files::discard_staged(&a.list(), &a.text())),
        "backups#commit-keeping" => {
            readable(&backups::commit_keeping(results.staged.as_ref().ok_or(HostError::NotFound)?))
        }
        _ => call_with_plain_arguments(function, a),
    })
}

fn call_on_object(
    method: &str,
    object: &files::Object,
    a: &mut Arguments,
    results: &mut Results,
) -> Result<String, HostError> {
    Ok(match method {
        "observe" => readable(&object.observe(files::Detail::from_bits_retain(a.next()))),
        "destination" => readable(&object.destination()),
        "read" => readable(&object.read(a.next(), a.next())),
        "read-directory" => readable(&object.read_directory()),
        "stage" => readable(&results.staged.replace(object.stage(&a.next(), a.next())?).is_some()),
        "write-in-place" => readable(&object.write_in_place(&a.next(), a.next())),
        "set-attributes" => readable(&object.set_attributes(a.next())),
        "make-directory" => readable(&object.make_directory(a.next())),
        "make-symlink" => readable(&object.make_symlink(&a.list(), a.next())),
        "remove" => readable(&object.remove(a.next())),
        _ => panic!("the guest `scripted` cannot call `{method}` yet"),
    })
}

/// Expands to a `match` that calls the function with this name.
macro_rules! dispatch {
    ($function:expr; $($name:literal => $call:expr,)*) => {
        match $function {
            $($name => readable(&$call),)*
            other => panic!("the guest `scripted` cannot call `{other}` yet"),
        }
    };
}

fn call_with_plain_arguments(function: &str, a: &mut Arguments) -> String {
    dispatch! { function;
        "accounts#find-user" => accounts::find_user(&a.text()),
        "accounts#find-group" => accounts::find_group(&a.text()),
        "accounts#read-user" => accounts::read_user(&a.text()),
        "accounts#read-group" => accounts::read_group(&a.text()),
        "accounts#users-of-directory" => accounts::users_of_directory(&a.text(), a.next()),
        "accounts#read-login" => accounts::read_login(&a.text()),
        "accounts#password-matches" => accounts::password_matches(&a.text(), &a.text()),
        "accounts#create-user" => accounts::create_user(&a.text(), &a.next()),
        "accounts#change-user" => accounts::change_user(&a.text(), &a.next()),
        "accounts#delete-user" => accounts::delete_user(&a.text()),
        "accounts#create-group" => accounts::create_group(&a.text(), &a.next()),
        "accounts#change-group" => accounts::change_group(&a.text(), &a.next()),
        "accounts#delete-group" => accounts::delete_group(&a.text()),
        "assets#size" => assets::size(&a.text()),
        "assets#read" => assets::read(&a.text(), a.next(), a.next()),
        "checks#check" => checks::check(&a.next()),
        "checks#query" => checks::query(&a.next()),
        "checks#device-exists" => checks::device_exists(&a.text()),
        "copies#open-source" => copies::open_source(&a.text(), &a.text()),
        "disks#probe" => disks::probe(&a.text()),
        "disks#format" => disks::format(&a.text(), &a.next()),
        "facts#get" => facts::get(&a.text()),
        "http#read" => http::read(&a.next()),
        "http#change" => http::change(&a.next()),
        "kernel#read-parameter" => kernel::read_parameter(&a.text()),
        "kernel#set-parameter" => kernel::set_parameter(&a.text(), &a.text()),
        "kernel#read-mount" => kernel::read_mount(&a.list(), &a.text()),
        "kernel#is-same-mount-point" => kernel::is_same_mount_point(&a.list(), &a.list()),
        "kernel#read-firewall" => kernel::read_firewall(&a.text()),
        "kernel#try-firewall" => kernel::try_firewall(&a.text(), &a.text()),
        "kernel#set-firewall" => kernel::set_firewall(&a.text(), a.next::<Option<String>>().as_deref()),
        "kernel#firewall-declarations" => kernel::firewall_declarations(&a.text()),
        "kernel#read-exposure" => kernel::read_exposure(&a.text()),
        "kernel#listeners" => kernel::listeners(&a.text()),
        "kernel#local-time" => kernel::local_time(),
        "log#write" => log::write(a.next(), &a.text()),
        "log#panic" => log::panic(&a.text()),
        "logins#protection" => logins::protection(&a.text()),
        "logins#read" => logins::read(&a.text()),
        "logins#revoke" => logins::revoke(&a.text()),
        "logins#kill" => logins::kill(&a.text()),
        "openrc#status" => openrc::status(&a.text()),
        "openrc#start" => openrc::start(&a.text()),
        "openrc#stop" => openrc::stop(&a.text()),
        "openrc#restart" => openrc::restart(&a.text()),
        "openrc#reload" => openrc::reload(&a.text()),
        "openrc#zap" => openrc::zap(&a.text()),
        "openrc#add" => openrc::add(&a.text(), &a.text()),
        "openrc#remove" => openrc::remove(&a.text(), &a.text()),
        "packages#query" => packages::query(&a.text(), &a.list(), packages::Detail::from_bits_retain(a.next())),
        "packages#version-from" => packages::version_from(&a.text(), &a.next(), &a.next()),
        "packages#index" => packages::index(&a.text()),
        "packages#compare-versions" => packages::compare_versions(&a.text(), &a.text(), &a.text()),
        "packages#apply" => packages::apply(&a.text(), &a.next()),
        "packages#install-file" => packages::install_file(&a.text(), &a.text(), &a.next(), a.next(), a.next()),
        "packages#refresh-index" => packages::refresh_index(&a.text()),
        "permissions#compare-permissions" => permissions::compare_permissions(&a.list(), a.next()),
        "permissions#set-permissions" => permissions::set_permissions(&a.list(), a.next()),
        "processes#query" => processes::query(&a.next()),
        "processes#run" => processes::run(&a.next()),
        "processes#on-undo" => processes::on_undo(&a.next()),
        "processes#after-undo" => processes::after_undo(&a.next()),
        "processes#pause" => processes::pause(a.next()),
        "providers#selected" => providers::selected(),
        "providers#inspect" => providers::inspect(&a.text()),
        "providers#read" => providers::read(&a.text()),
        "providers#apply" => providers::apply(&a.text(), &a.text()),
        "providers#refresh" => providers::refresh(&a.text()),
        "providers#perform" => providers::perform(&a.text(), &a.text()),
        "providers#recover" => providers::recover(&a.text(), &a.next()),
        "secrets#matches" => secrets::matches(&a.text(), &a.list()),
        "secrets#changed" => secrets::changed(&a.text()),
        "survey#read" => survey::read(&a.text()),
        "systemd#identity" => systemd::identity(&a.text()),
        "systemd#status" => systemd::status(&a.text()),
        "systemd#settled" => systemd::settled(&a.text(), a.next(), a.next()),
        "systemd#show-log" => systemd::show_log(&a.text()),
        "systemd#start" => systemd::start(&a.text()),
        "systemd#stop" => systemd::stop(&a.text()),
        "systemd#restart" => systemd::restart(&a.text()),
        "systemd#reload" => systemd::reload(&a.text()),
        "systemd#reload-or-restart" => systemd::reload_or_restart(&a.text()),
        "systemd#reset-failed" => systemd::reset_failed(&a.text()),
        "systemd#enable" => systemd::enable(&a.text()),
        "systemd#disable" => systemd::disable(&a.text()),
        "systemd#mask" => systemd::mask(&a.text()),
        "systemd#unmask" => systemd::unmask(&a.text()),
        "systemd#daemon-reload" => systemd::daemon_reload(),
        "tools#declare-path" => tools::declare_path(&a.text(), &a.next()),
        "undo#offer" => undo::offer(&a.list()),
        "upgrades#pending" => upgrades::pending(&a.text(), &a.next()),
        "upgrades#upgrade" => upgrades::upgrade(&a.text(), &a.next()),
        "upgrades#pending-with-autoremove" => upgrades::pending_with_autoremove(&a.text(), &a.next()),
        "upgrades#upgrade-with-autoremove" => upgrades::upgrade_with_autoremove(&a.text(), &a.next()),
    }
}
