//! Executable for the tests of `processes`. It can be the helper, a host, or an attacker.
//!
//! - `process-helper host TIMEOUT_MS PROGRAM ARGUMENT…` runs a program as `run` does, and waits
//!   for it. It uses this same file as its helper.
//! - `process-helper attack DIRECTORY DEVICE` tries to change the node, and prints the result of
//!   each attempt.

#![allow(clippy::disallowed_methods, reason = "this program is for doing what others may not")]

mod attack;

use std::process::ExitCode;
use std::time::Duration;

use host_base::native::{Leftovers, ProcessIsolation, ProcessSpec, Runner, helper};

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    if let Some(code) = helper(&arguments) {
        return code;
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["host", timeout, program, rest @ ..] => host(timeout, program, rest),
        ["attack", directory, device] => attack::all(directory, device),
        _ => return ExitCode::FAILURE,
    }
    ExitCode::SUCCESS
}

fn host(timeout: &str, program: &str, arguments: &[&str]) {
    let spec = ProcessSpec {
        program: program.to_owned(),
        arguments: arguments.iter().map(|argument| (*argument).into()).collect(),
        environment: vec![("PATH".to_owned(), "/usr/sbin:/usr/bin:/sbin:/bin".into())],
        directory: "/".to_owned(),
        root: None,
        identity: None,
        umask: 0o022,
        stdin: Default::default(),
        output_limit: 1024,
        timeout: Duration::from_millis(timeout.parse().expect("milliseconds")),
        isolation: ProcessIsolation::Free,
        leftovers: Leftovers::End,
        control_group: None,
    };
    drop(Runner::this_program().run(&spec));
}
