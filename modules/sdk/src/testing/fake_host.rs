//! A host in memory, on which tests run the lifecycle of a type without root.

use std::cell::RefCell;
use std::collections::BTreeMap;

use super::Declaration;
use crate::bindings::runtime::host::types::TextPart;
use crate::http::Request;
use crate::processes::{Command, Finished, Status};
use crate::simple::host::HostResult;
use crate::simple::{Simple, SimpleType};
use crate::{
    Action, Change, CheckResult, Context, HostError, LifecycleError, OperationReason, ResourceType,
    Text, Verification, json,
};

thread_local! {
    /// The host of the running lifecycle.
    static CURRENT: RefCell<FakeHost> = RefCell::default();
}

/// A program or a request, as a test sees it. A secret appears as `<SLOT>`, and its hash as
/// `<hash of SLOT>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FakeCall {
    /// Program and arguments, or method and URL, joined by spaces.
    pub line: String,
    /// Standard input, or the body.
    pub input: String,
    /// True for `run` and `change`.
    pub changes: bool,
}

/// Returns the exit code or HTTP status of a call, and its output or body.
type Server = Box<dyn FnMut(&FakeCall, &mut BTreeMap<String, String>) -> (u16, String)>;

/// Files, programs and servers for the calls of [`simple`](crate::simple). Like the real host, it
/// denies changes during a check. It knows no policy, and no other host functions.
#[derive(Default)]
pub struct FakeHost {
    /// Text of each file, by path. The path of an empty directory ends in `/`.
    pub files: BTreeMap<String, String>,
    /// All calls of programs and servers so far.
    pub calls: Vec<FakeCall>,
    /// The programs and requests with which an undo would take the last change back.
    pub undo: Vec<FakeCall>,
    /// Makes `Secret::has_changed` true and `Secret::matches` false, until the next change is applied.
    pub has_new_secrets: bool,
    /// Owner and mode, by path.
    access: BTreeMap<String, (u32, u32)>,
    server: Option<Server>,
    may_change: bool,
}

impl FakeHost {
    /// Creates a host on which `server` answers all programs and requests. It returns the exit code
    /// or status, and the output or body.
    pub fn with_server(mut server: impl FnMut(&FakeCall) -> (u16, String) + 'static) -> Self {
        Self::with_program(move |call, _| server(call))
    }

    /// The same for a program that also reads or writes the [`files`](Self::files).
    pub fn with_program(
        server: impl FnMut(&FakeCall, &mut BTreeMap<String, String>) -> (u16, String) + 'static,
    ) -> Self {
        Self { server: Some(Box::new(server)), ..Self::default() }
    }

    /// Checks a declaration, applies it if needed, and verifies the result. Replaces the object if a
    /// rule of the type says so. Returns the action, or `None` if nothing had to change.
    ///
    /// # Errors
    /// Returns the message of a failure, also if the object differs after the change.
    pub fn converge<T: Simple>(
        &mut self,
        declaration: &Declaration,
    ) -> Result<Option<Action>, String> {
        self.converge_type::<SimpleType<T>>(declaration)
    }

    /// The same for a type with the full lifecycle, or its state-based form. It must use the node
    /// through the files, programs and requests of [`simple`](crate::simple).
    ///
    /// # Errors
    /// Those of [`converge`](Self::converge).
    pub fn converge_type<T: ResourceType>(
        &mut self,
        declaration: &Declaration,
    ) -> Result<Option<Action>, String> {
        CURRENT.set(std::mem::take(self));
        let result = converge::<T>(declaration);
        *self = CURRENT.take();
        self.may_change = false;
        result
    }
}

fn converge<T: ResourceType>(declaration: &Declaration) -> Result<Option<Action>, String> {
    let desired = super::compile::<T>(declaration, super::any_digest).map_err(|error| {
        error
            .diagnostic()
            .map_or_else(|| format!("{error:?}"), |diagnostic| diagnostic.message.clone())
    })?;
    let context = Context {
        remaining_ms: 60_000,
        reason: OperationReason::Converge,
        staging_name: None,
        prior: None,
        changed: Vec::new(),
        follows_failure: false,
        performed: Vec::new(),
        is_removal: false,
        live: true,
        more: Vec::new(),
    };
    let message = |error| match error {
        LifecycleError::Denied(failure) | LifecycleError::Failed(failure) => {
            failure.diagnostic.message
        }
        other => format!("{other:?}"),
    };
    let needed = match T::check(&desired, &context).map_err(message)? {
        CheckResult::InSync(_) => return Ok(None),
        CheckResult::Skipped(reason) | CheckResult::CannotPlan(reason) => return Err(reason),
        CheckResult::NeedsApply(needed) => needed,
    };
    if needed.action == Action::Update && needed.changes.iter().any(replaces::<T>) {
        converge::<T>(&declaration.clone().set("ensure", "absent"))?;
        return converge::<T>(declaration).map(|_| Some(Action::Replace));
    }

    CURRENT.with_borrow_mut(|host| {
        host.may_change = true;
        host.undo.clear();
    });
    let (_, applied) = T::apply(&desired, &needed.work, &context).map_err(message)?;
    CURRENT.with_borrow_mut(|host| {
        host.may_change = false;
        host.has_new_secrets = false;
    });
    match T::verify(&desired, &needed.work, &applied, &context).map_err(message)? {
        Verification::Converged(_) => Ok(Some(needed.action)),
        Verification::NotConverged(changes) => {
            Err(format!("`{}` still differs after the change", changes[0].attribute))
        }
    }
}

fn replaces<T: ResourceType>(change: &Change) -> bool {
    let [before, after] = [&change.before, &change.after]
        .map(|value| value.as_deref().and_then(|text| json::parse(text).ok()).unwrap_or_default());
    T::rules().replaces(&change.attribute, &before, &after)
}

fn with_host<R>(changes: bool, call: impl FnOnce(&mut FakeHost) -> HostResult<R>) -> HostResult<R> {
    CURRENT.with_borrow_mut(|host| {
        if changes && !host.may_change {
            Err(HostError::Denied("a check must not change anything".to_owned()))
        } else {
            call(host)
        }
    })
}

impl FakeCall {
    fn of_program(command: &Command, changes: bool) -> Self {
        let arguments = command.arguments.iter().map(with_placeholders);
        let line = arguments.fold(command.program.clone(), |line, argument| line + " " + &argument);
        let input = command.stdin.as_ref().map(with_placeholders).unwrap_or_default();
        Self { line, input, changes }
    }

    fn of_request(request: &Request, changes: bool) -> Self {
        let input = request.body.as_ref().map(with_placeholders).unwrap_or_default();
        Self { line: format!("{} {}", request.method, request.url), input, changes }
    }
}

fn answer(call: FakeCall) -> HostResult<(u16, Vec<u8>)> {
    with_host(call.changes, |host| {
        let (code, output) =
            host.server.as_mut().ok_or(HostError::NotFound)?(&call, &mut host.files);
        host.calls.push(call);
        Ok((code, output.into_bytes()))
    })
}

fn with_placeholders(text: &Text) -> String {
    let with_placeholders = |part: &TextPart| match part {
        TextPart::Plain(text) => text.clone(),
        TextPart::Secret(part) => format!("<{}>", part.slot),
    };
    text.parts.iter().map(with_placeholders).collect()
}

pub(crate) mod processes {
    use super::{Command, FakeCall, Finished, HostResult, Status, answer};

    pub(crate) fn query(command: &Command) -> HostResult<Finished> {
        start(command, false)
    }

    pub(crate) fn run(command: &Command) -> HostResult<Finished> {
        start(command, true)
    }

    pub(crate) fn on_undo(_command: &Command) -> HostResult<()> {
        Ok(())
    }

    pub(crate) use on_undo as after_undo;

    pub(crate) fn capture(command: &Command) -> HostResult<String> {
        query(command).map(|_| "captured".to_owned())
    }

    fn start(command: &Command, changes: bool) -> HostResult<Finished> {
        let (code, stdout) = answer(FakeCall::of_program(command, changes))?;
        Ok(Finished {
            status: Status::Exited(code.try_into().unwrap_or(u8::MAX)),
            stdout,
            stderr: Vec::new(),
            cut: false,
            withheld: false,
            left_processes: false,
            blocked: Vec::new(),
        })
    }
}

pub(crate) mod http {
    use super::{FakeCall, HostResult, Request, answer};
    use crate::http::Response;

    pub(crate) fn read(request: &Request) -> HostResult<Response> {
        send(request, false)
    }

    pub(crate) fn change(request: &Request) -> HostResult<Response> {
        send(request, true)
    }

    fn send(request: &Request, changes: bool) -> HostResult<Response> {
        let (status, body) = answer(FakeCall::of_request(request, changes))?;
        Ok(Response { status, headers: Vec::new(), body, withheld: false })
    }
}

pub(crate) mod undo {
    use super::{FakeCall, HostResult, with_host};
    use crate::undo::Step;

    pub(crate) fn offer(steps: &[Step]) -> HostResult<bool> {
        let calls = steps.iter().map(|step| match step {
            Step::Program(command) => FakeCall::of_program(command, true),
            Step::Request(request) => FakeCall::of_request(request, true),
        });
        with_host(true, |host| {
            host.undo.extend(calls);
            Ok(true)
        })
    }
}

pub(crate) mod secrets {
    use super::{HostResult, with_host};

    pub(crate) fn hash(slot: &str, _scheme: &str) -> HostResult<String> {
        Ok(format!("hash of {slot}"))
    }

    pub(crate) fn matches(slot: &str, stored: &[u8]) -> HostResult<bool> {
        Ok(stored == format!("<hash of {slot}>").as_bytes() && !changed(slot)?)
    }

    pub(crate) fn changed(_slot: &str) -> HostResult<bool> {
        with_host(false, |host| Ok(host.has_new_secrets))
    }
}

pub(crate) mod files {
    use super::{HostResult, with_host};

    pub(crate) fn read(path: &str) -> HostResult<Option<Vec<u8>>> {
        with_host(false, |host| Ok(host.files.get(path).map(|text| text.clone().into_bytes())))
    }

    pub(crate) fn write(
        path: &str,
        text: &crate::Text,
        owner: Option<u32>,
        mode: Option<u32>,
    ) -> HostResult<()> {
        with_host(true, |host| {
            Ok(host.files.insert(path.to_owned(), super::with_placeholders(text)))
        })?;
        owner.zip(mode).map_or(Ok(()), |(owner, mode)| set_access(path, owner, mode))
    }

    pub(crate) fn access(path: &str) -> HostResult<Option<(u32, u32)>> {
        let exists = read(path)?.is_some() || list(path)?.is_some();
        with_host(false, |host| Ok(exists.then(|| *host.access.get(path).unwrap_or(&(0, 0o644)))))
    }

    pub(crate) fn set_access(path: &str, owner: u32, mode: u32) -> HostResult<()> {
        with_host(true, |host| Ok(host.access.insert(path.to_owned(), (owner, mode)))).map(drop)
    }

    pub(crate) fn list(path: &str) -> HostResult<Option<Vec<String>>> {
        let name = |file: &String| {
            Some(file.strip_prefix(path)?.strip_prefix('/')?.split('/').next()?.to_owned())
        };
        let mut names: Vec<String> =
            with_host(false, |host| Ok(host.files.keys().filter_map(name).collect()))?;
        names.dedup();
        Ok((!names.is_empty()).then(|| names.into_iter().filter(|name| !name.is_empty()).collect()))
    }

    pub(crate) fn make_directory(path: &str, owner: u32) -> HostResult<()> {
        write(&format!("{path}/"), &"".into(), None, None)?;
        set_access(path, owner, 0o755)
    }

    pub(crate) fn remove_tree(path: &str) -> HostResult<()> {
        with_host(true, |host| {
            host.files.retain(|file, _| !file.starts_with(&format!("{path}/")));
            Ok(())
        })
    }

    /// All users exist, and have the same id.
    pub(crate) fn find_user(_name: &str) -> HostResult<Option<u32>> {
        Ok(Some(1000))
    }

    pub(crate) fn remove(path: &str) -> HostResult<()> {
        with_host(true, |host| Ok(host.files.remove(path))).map(drop)
    }

    pub(crate) fn discard_staged(_path: &[u8], _staging_name: &str) -> HostResult<bool> {
        Ok(false)
    }
}
