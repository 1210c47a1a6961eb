//! Permissions that the functions of `processes` need.

use host_access::{
    AccessRequest, CHECK, CONNECT, Operation, PathOperation, Permission, ProgramInputs, SecretForm,
};

use super::Command;

pub(crate) fn query(command: &Command, inputs: ProgramInputs) -> AccessRequest {
    command_request("processes.query", Operation::Content, "query", command, inputs)
}

/// A check on the node needs the rights of its query too, since a plan runs that query.
pub(crate) fn check(command: &Command, inputs: ProgramInputs) -> AccessRequest {
    command_request("checks.check", Operation::Content, CHECK, command, inputs.clone())
        .needs(Permission::Command { verb: "query", arguments: command.line(), inputs })
}

pub(crate) fn run(command: &Command, inputs: ProgramInputs) -> AccessRequest {
    command_request("processes.run", Operation::Change, "run", command, inputs)
}

pub(crate) fn for_undo(
    function: &'static str,
    command: &Command,
    inputs: ProgramInputs,
) -> AccessRequest {
    command_request(function, Operation::Change, "run", command, inputs).needs_all(
        command.writes.iter().flatten().flat_map(|path| write_directory(path).permissions),
    )
}

/// A confined program can do anything to the files in a directory that it writes.
pub(crate) fn write_directory(path: &host_access::NodePath) -> AccessRequest {
    AccessRequest::new("processes.run", Operation::Change, path)
        .needs(Permission::Path { path: path.clone(), operation: PathOperation::RemoveTree })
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
    let sockets = command.sockets.iter().map(|socket| str::from_utf8(socket.as_bytes()).ok());
    let servers = command.servers.iter().map(|server| Some(server.to_string()));
    let sockets = sockets.map(|socket| socket.map(str::to_owned)).chain(servers);
    let sockets = sockets.map(|socket| Permission::Command {
        verb: CONNECT,
        arguments: vec![socket],
        inputs: ProgramInputs::default(),
    });
    AccessRequest::new(function, operation, command.display_line())
        .needs(Permission::Command { verb, arguments: command.line(), inputs })
        .needs_all(sockets)
        .needs_all(command.texts().flat_map(|text| text.permissions(&SecretForm::Plain)))
}
