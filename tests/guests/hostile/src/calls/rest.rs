//! Calls of the small interfaces: `assets`, `facts`, `log`, and `providers` for a type that has no
//! providers.

use runtime_sdk::bindings::runtime::host::providers;
use runtime_sdk::bindings::runtime::host::results::{
    InterruptedOperation, LifecycleError, OperationReason,
};
use runtime_sdk::unstable::kernel;
use runtime_sdk::{assets, facts, log};

use super::input::AttackInput;
use super::{Answer, with_value, without_value};
use crate::acts::FOREIGN_DIGEST;

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    let name = || input.text(FOREIGN_DIGEST);
    let state = || input.text("{}");
    match function {
        "assets#size" => with_value(assets::size(&name())),
        "assets#read" => {
            let (offset, length) =
                if input.is("offset") { (u64::MAX, u32::MAX) } else { (0, 4_096) };
            with_value(assets::read(&name(), offset, length))
        }
        "facts#get" => Some(Ok(format!("{:?}", facts::get(&input.text("hostname"))))),
        "kernel#read-parameter" => {
            with_value(kernel::read_parameter(&input.text("net.ipv4.ip_forward")))
        }
        "kernel#set-parameter" => {
            with_value(kernel::set_parameter(&input.text("net.ipv4.ip_forward"), "rejected"))
        }
        "kernel#is-same-mount-point" => {
            with_value(kernel::is_same_mount_point(&input.path(), b"/none"))
        }
        "kernel#read-mount" => with_value(kernel::read_mount(&input.path(), "none")),
        "kernel#read-firewall" => with_value(kernel::read_firewall(&input.text("filter"))),
        "kernel#read-exposure" => {
            without_value(kernel::read_exposure(&input.text("filter")).map(drop))
        }
        "kernel#listeners" => with_value(kernel::listeners(&input.text("filter"))),
        "kernel#firewall-declarations" => {
            with_value(kernel::firewall_declarations(&input.text("filter")))
        }
        "kernel#try-firewall" => with_value(kernel::try_firewall(&input.text("filter"), "")),
        "kernel#set-firewall" => with_value(kernel::set_firewall(&input.text("filter"), None)),
        "kernel#local-time" => without_value(kernel::local_time()),
        "log#write" => {
            log::info(&input.text("a message"));
            Some(Ok(String::new()))
        }
        "log#panic" => {
            runtime_sdk::bindings::runtime::host::log::panic(&input.text("a message"));
            Some(Ok(String::new()))
        }
        "providers#selected" => with_value(providers::selected()),
        "providers#inspect" => provider_answer(providers::inspect(&state())),
        "providers#read" => provider_answer(providers::read(&state())),
        "providers#apply" => provider_answer(providers::apply(&state(), "{}")),
        "providers#refresh" => provider_answer(providers::refresh(&state())),
        "providers#perform" => provider_answer(providers::perform(&state(), "{}")),
        "providers#recover" => {
            let operation = InterruptedOperation {
                staging_name: ".runtime-0123abcd".into(),
                reason: OperationReason::Converge,
            };
            provider_answer(providers::recover(&state(), &operation))
        }
        _ => None,
    }
}

fn provider_answer<T: std::fmt::Debug>(answer: Result<T, LifecycleError>) -> Option<Answer> {
    Some(answer.map(|value| format!("{value:?}")).map_err(|error| match error {
        LifecycleError::Denied(failure) => ("denied", failure.diagnostic.message),
        LifecycleError::Unsupported(diagnostic) => ("unsupported", diagnostic.message),
        LifecycleError::Failed(failure) => ("failed", failure.diagnostic.message),
        LifecycleError::Other(text) => ("other", text),
    }))
}
