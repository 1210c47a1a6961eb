//! Calls the module through its worker.
//!
//! A component cannot be entered while it waits for a call. So the worker suspends the module at each
//! of its imports, and returns that import as an event. This component serves it, and resumes the module.

use runtime_sdk::simple::{Error, Result, Value};

use self::bindings::module::{Answer, Call, Event, resume, start};
pub use self::bindings::runtime::simple::node::{
    Error as NodeError, Output, Request, Response, Secret as SecretPlace,
};
pub use self::bindings::runtime::simple::resource_type::{
    Description, Kind, Need as DescribedNeed, Options, Program,
};
use crate::{Object, node};

// This interface is no part of the contract: only this component gets it. Each case has the name of a
// function of `runtime:simple`, with its parameters or its result.
#[allow(unreachable_pub, clippy::all, reason = "generated")]
mod bindings {
    wit_bindgen::generate!({
        path: "../../../wit/deps/simple",
        world: "runtime:small-world/adapter",
        generate_all,
        inline: "
            package runtime:small-world;

            world adapter {
                import module: interface {
                    use runtime:simple/node@1.0.0.{error, output, request, response};
                    use runtime:simple/resource-type@1.0.0.{description};

                    variant call {
                        describe,
                        get(tuple<string>),
                        set(tuple<string, option<string>>),
                        delete(tuple<string>),
                        equal(tuple<string, string, string>),
                        must-replace(tuple<string, string, string>),
                        migrate(tuple<u32, string>),
                    }

                    variant event {
                        read-file(tuple<string>),
                        write-file(tuple<string, option<string>>),
                        query(tuple<list<string>, option<string>>),
                        run(tuple<list<string>, option<string>>),
                        fetch(tuple<request>),
                        send(tuple<request>),
                        log(tuple<string>),

                        describe(description),
                        get(result<option<string>, error>),
                        set(result<_, error>),
                        delete(result<_, error>),
                        equal(bool),
                        must-replace(bool),
                        migrate(option<string>),
                    }

                    variant answer {
                        read-file(result<option<string>, error>),
                        query(result<output, error>),
                        fetch(result<response, error>),
                        change(result<_, error>),
                        log,
                    }

                    start: func(call: call) -> event;
                    resume: func(answer: answer) -> event;
                }
            }
        ",
    });
}

const ONLY_LOG: &str = "`describe` and the rules can only call `log`";

fn denied<T>(reason: &str) -> Result<T, NodeError> {
    Err(NodeError::Denied(reason.to_owned()))
}

/// Serves the imports of the module until it returns, and returns that last event.
fn call(call: &Call, object: Option<&Object>) -> Event {
    // The host only knows the phase, and an apply also calls `get` and the rules.
    let may_change = matches!(call, Call::Set(_) | Call::Delete(_));
    let may_read = may_change || matches!(call, Call::Get(_));

    let mut event = start(call);
    loop {
        let answer = match event {
            Event::WriteFile(_) | Event::Run(_) | Event::Send(_) if !may_change => {
                Answer::Change(denied("only `set` and `delete` can change something"))
            }
            Event::ReadFile(_) if !may_read => Answer::ReadFile(denied(ONLY_LOG)),
            Event::Query(_) if !may_read => Answer::Query(denied(ONLY_LOG)),
            Event::Fetch(_) if !may_read => Answer::Fetch(denied(ONLY_LOG)),
            Event::ReadFile((path,)) => Answer::ReadFile(answer(node::read_file(&path))),
            Event::WriteFile((path, text)) => Answer::Change(answer(node::write_file(&path, text))),
            Event::Query((line, input)) => Answer::Query(answer(node::query(line, input))),
            Event::Run((line, input)) => Answer::Change(answer(node::run(line, input))),
            Event::Fetch((request,)) => Answer::Fetch(answer(node::fetch(object, request))),
            Event::Send((request,)) => Answer::Change(answer(node::send(object, request))),
            Event::Log((message,)) => {
                runtime_sdk::log::info(&message);
                Answer::Log
            }
            returned => return returned,
        };
        event = resume(&answer);
    }
}

fn answer<T>(result: Result<T>) -> Result<T, NodeError> {
    result.map_err(|error| match error {
        Error::Denied(diagnostic) => NodeError::Denied(diagnostic.message),
        Error::NotReady(reason) => NodeError::NotReady(reason),
        other => NodeError::Failed(other.message().to_owned()),
    })
}

impl From<NodeError> for Error {
    fn from(error: NodeError) -> Self {
        match error {
            NodeError::Failed(message) => Self::new(message),
            NodeError::Denied(message) => Self::Denied(runtime_sdk::Diagnostic::new(message)),
            NodeError::NotReady(reason) => Self::NotReady(reason),
        }
    }
}

pub fn describe() -> Description {
    let Event::Describe(description) = call(&Call::Describe, None) else { unreachable!() };
    description
}

pub fn get(declared: &Object) -> Result<Option<String>> {
    let Event::Get(found) = call(&Call::Get((declared.visible(),)), Some(declared)) else {
        unreachable!()
    };
    Ok(found?)
}

pub fn set(declared: &Object, found: Option<&Object>) -> Result<()> {
    let arguments = (declared.visible(), found.map(Object::visible));
    let Event::Set(result) = call(&Call::Set(arguments), Some(declared)) else { unreachable!() };
    Ok(result?)
}

pub fn delete(object: &Object) -> Result<()> {
    let Event::Delete(result) = call(&Call::Delete((object.visible(),)), Some(object)) else {
        unreachable!()
    };
    Ok(result?)
}

pub fn equal(attribute: &str, left: &Value, right: &Value) -> bool {
    let arguments = (attribute.to_owned(), left.to_string(), right.to_string());
    matches!(call(&Call::Equal(arguments), None), Event::Equal(true))
}

pub fn must_replace(attribute: &str, before: &Value, after: &Value) -> bool {
    let arguments = (attribute.to_owned(), before.to_string(), after.to_string());
    matches!(call(&Call::MustReplace(arguments), None), Event::MustReplace(true))
}

pub fn migrate(from_version: u32, recorded: String) -> Option<String> {
    let Event::Migrate(migrated) = call(&Call::Migrate((from_version, recorded)), None) else {
        unreachable!()
    };
    migrated
}
