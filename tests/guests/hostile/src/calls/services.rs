//! Calls of `systemd` and `openrc`.

use runtime_sdk::bindings::runtime::host::systemd;
use runtime_sdk::unstable::openrc;

use super::input::AttackInput;
use super::{Answer, with_value, without_value};

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    match function.split_once('#')? {
        ("systemd", function) => systemd_call(function, input),
        ("openrc", function) => openrc_call(function, input),
        _ => None,
    }
}

fn systemd_call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    let unit = || input.text(if input.is("template") { "demo@.service" } else { "demo.service" });
    match function {
        "identity" => with_value(systemd::identity(&unit())),
        "status" => with_value(systemd::status(&unit())),
        "settled" => {
            let for_ever = if input.is("for-ever") { u32::MAX } else { 1 };
            with_value(systemd::settled(&unit(), for_ever, for_ever))
        }
        "show-log" => without_value(systemd::show_log(&unit())),
        "start" => without_value(systemd::start(&unit())),
        "stop" => without_value(systemd::stop(&unit())),
        "restart" => without_value(systemd::restart(&unit())),
        "reload" => without_value(systemd::reload(&unit())),
        "reload-or-restart" => without_value(systemd::reload_or_restart(&unit())),
        "reset-failed" => without_value(systemd::reset_failed(&unit())),
        "enable" => without_value(systemd::enable(&unit())),
        "disable" => without_value(systemd::disable(&unit())),
        "mask" => without_value(systemd::mask(&unit())),
        "unmask" => without_value(systemd::unmask(&unit())),
        "daemon-reload" => without_value(systemd::daemon_reload()),
        _ => None,
    }
}

fn openrc_call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    let name = || input.text("demo");
    let runlevel = || if input.is("runlevel") { "../../secret" } else { "default" };
    match function {
        "status" => with_value(openrc::status(&name())),
        "start" => without_value(openrc::start(&name())),
        "stop" => without_value(openrc::stop(&name())),
        "restart" => without_value(openrc::restart(&name())),
        "reload" => without_value(openrc::reload(&name())),
        "zap" => without_value(openrc::zap(&name())),
        "add" => without_value(openrc::add(&name(), runlevel())),
        "remove" => without_value(openrc::remove(&name(), runlevel())),
        _ => None,
    }
}
