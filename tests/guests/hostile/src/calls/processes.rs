//! Calls of `processes`.

use runtime_sdk::bindings::runtime::host::processes::{self, Command, Text};
use runtime_sdk::unstable::checks;

use super::input::AttackInput;
use super::{Answer, with_value, without_value};

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    match function {
        "processes#query" => with_value(processes::query(&command(input))),
        "checks#check" => with_value(checks::check(&command(input))),
        "checks#query" => with_value(checks::query(&command(input))),
        "checks#device-exists" => with_value(checks::device_exists(&input.text("/dev/null"))),
        "processes#on-undo" => with_value(processes::on_undo(&command(input))),
        "processes#after-undo" => with_value(processes::after_undo(&command(input))),
        "processes#capture" => with_value(processes::capture(&command(input))),
        "processes#run" => with_value(processes::run(&command(input))),
        "processes#pause" => {
            without_value(processes::pause(if input.is("for-ever") { u64::MAX } else { 1 }))
        }
        _ => None,
    }
}

/// Returns a command for the program at the resource's path, with one invalid part.
fn command(input: &AttackInput<'_>) -> Command {
    let plain = |text: &str| Text::from(text);
    let mut arguments = vec![plain("{}")];
    if input.is("arguments") {
        arguments = vec![plain("x"); 5_000];
    }
    if input.is("nul-argument") {
        arguments.push(plain("x\0y"));
    }
    if input.is("text") {
        arguments.push(plain(&"x".repeat(3 << 20)));
    }
    if input.is("foreign-secret") {
        arguments.push(Text::empty().secret("file.apart/content", runtime_sdk::Encoding::Raw));
    }
    let named = |name: &str| (name.to_owned(), plain("x"));
    let environment = if input.is("environment") {
        vec![named("A=B")]
    } else if input.is("environment-twice") {
        vec![named("A"), named("A")]
    } else {
        Vec::new()
    };
    Command {
        program: input.text(if input.is("shell") {
            "/bin/sh"
        } else {
            input.desired.path.as_str()
        }),
        arguments,
        environment,
        directory: input.is("directory").then(|| format!("{}/../secret", input.directory())),
        user: None,
        group: None,
        umask: input.is("umask").then_some(0o1_000),
        stdin: None,
        output_limit: if input.is("output") { u32::MAX } else { 4_096 },
        timeout_ms: None,
        withhold: false,
        sockets: input
            .is("socket")
            .then(|| "/run/dbus/system_bus_socket".to_owned())
            .into_iter()
            .collect(),
        confined: false,
        others_may_write: false,
        login_variables: false,
        writes: Vec::new(),
        more: Vec::new(),
    }
}
