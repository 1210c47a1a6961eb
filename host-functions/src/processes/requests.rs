//! Permissions that the functions of `processes` need.

use host_access::{AccessRequest, CONNECT, Operation, Permission, ProgramInputs};

use super::Command;

pub(crate) fn query(command: &Command, inputs: ProgramInputs) -> AccessRequest {
    command_request("processes.query", Operation::Content, "query", command, inputs)
}

pub(crate) fn run(command: &Command, inputs: ProgramInputs) -> AccessRequest {
    command_request("processes.run", Operation::Change, "run", command, inputs)
}

pub(crate) fn on_undo(command: &Command, inputs: ProgramInputs) -> AccessRequest {
    command_request("processes.on-undo", Operation::Change, "run", command, inputs)
}

/// Waiting touches nothing, so it needs no permission.
pub(crate) fn pause(milliseconds: u64) -> AccessRequest {
    AccessRequest::new("processes.pause", Operation::Message, format_args!("{milliseconds} ms"))
}

fn command_request(
    function: &'static str,
    operation: Operation,
    verb: &'static str,
    command: &Command,
    inputs: ProgramInputs,
) -> AccessRequest {
    let sockets = command.sockets.iter().map(|socket| Permission::Command {
        verb: CONNECT,
        arguments: vec![std::str::from_utf8(socket.as_bytes()).ok().map(str::to_owned)],
        inputs: ProgramInputs::default(),
    });
    AccessRequest::new(function, operation, command.display_line())
        .needs(Permission::Command { verb, arguments: command.line(), inputs })
        .needs_all(sockets)
        .needs_all(command.slots().map(|slot| Permission::Secret { slot: slot.to_owned() }))
}
