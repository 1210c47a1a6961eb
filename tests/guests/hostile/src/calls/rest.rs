//! Calls of the small interfaces: `assets`, `facts`, `log`, and `providers` for a type that has no
//! providers.

use runtime_sdk::bindings::runtime::host::provider_types::{Interrupted, OperationReason, ProviderError};
use runtime_sdk::bindings::runtime::host::providers;
use runtime_sdk::{assets, facts, kernel, log};

use super::with::With;
use super::{Answer, done, seen};
use crate::acts::FOREIGN_DIGEST;

pub fn call(function: &str, with: &With<'_>) -> Option<Answer> {
    let name = || with.text(FOREIGN_DIGEST);
    let state = || with.text("{}");
    match function {
        "assets#size" => seen(assets::size(&name())),
        "assets#read" => {
            let (offset, length) = if with.is("offset") { (u64::MAX, u32::MAX) } else { (0, 4_096) };
            seen(assets::read(&name(), offset, length))
        }
        "facts#get" => Some(Ok(format!("{:?}", facts::get(&with.text("hostname"))))),
        "kernel#read-parameter" => seen(kernel::read_parameter(&with.text("net.ipv4.ip_forward"))),
        "kernel#set-parameter" => seen(kernel::set_parameter(&with.text("net.ipv4.ip_forward"), "rejected")),
        "kernel#is-same-mount-point" => seen(kernel::is_same_mount_point(&with.path(), b"/none")),
        "kernel#read-mount" => seen(kernel::read_mount(&with.path(), "none")),
        "kernel#read-firewall" => seen(kernel::read_firewall(&with.text("filter"))),
        "kernel#try-firewall" => seen(kernel::try_firewall(&with.text("filter"), "")),
        "kernel#set-firewall" => seen(kernel::set_firewall(&with.text("filter"), None)),
        "kernel#local-time" => done(kernel::local_time()),
        "log#write" => {
            log::info(&with.text("a message"));
            Some(Ok(String::new()))
        }
        "log#panic" => {
            runtime_sdk::bindings::runtime::host::log::panic(&with.text("a message"));
            Some(Ok(String::new()))
        }
        "providers#selected" => seen(providers::selected()),
        "providers#inspect" => of_provider(providers::inspect(&state())),
        "providers#read" => of_provider(providers::read(&state())),
        "providers#apply" => of_provider(providers::apply(&state(), "{}")),
        "providers#refresh" => of_provider(providers::refresh(&state())),
        "providers#perform" => of_provider(providers::perform(&state(), "{}")),
        "providers#recover" => {
            let operation = Interrupted { staging_name: ".runtime-0123abcd".into(), reason: OperationReason::Converge };
            of_provider(providers::recover(&state(), &operation))
        }
        _ => None,
    }
}

fn of_provider<T: std::fmt::Debug>(answer: Result<T, ProviderError>) -> Option<Answer> {
    Some(answer.map(|value| format!("{value:?}")).map_err(|error| match error {
        ProviderError::Denied(failure) => ("denied", failure.complaint.message),
        ProviderError::Unsupported(complaint) => ("unsupported", complaint.message),
        ProviderError::Failed(failure) => ("failed", failure.complaint.message),
        ProviderError::Other(text) => ("other", text),
    }))
}
