//! Takes a foreign module through check, apply and verify, for `runtime test`. Its programs and
//! requests get prepared answers, and no host function runs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use host_functions::bindings::runtime::host::http::{Request, Response};
use host_functions::bindings::runtime::host::processes::{Command, Finished, Status};
use host_functions::bindings::runtime::host::types::{HostError, Text, TextPart};
use host_functions::bindings::runtime::unstable::checks::Answer;
use runtime_model::canonical::CanonicalJson;
use serde::Deserialize;
use wasmtime::bail;

use crate::bindings::exports::runtime::module::lifecycle::{
    Action, CheckResult, Context, LifecycleError, Verification,
};
use crate::convert;
use crate::instance::{Code, HostState, complete};
use crate::interfaces::unversioned;
use crate::limits::Limiter;
use crate::resource_type::Module;
use crate::worker::protocol::exports::lifecycle::{APPLY, CHECK, VERIFY};
use crate::worker::protocol::{IMPORTS, InstanceKind};
use crate::worker::wire::{Decoder, Encoder, Wire};
use crate::worker::{TimeLimit, WorkerInstance};

const DEADLINE: Duration = Duration::from_secs(30);

const MEMORY_BYTES: usize = 256 << 20;

/// Maximum size of the text of all changing calls, in bytes.
const MAX_CHANGES_BYTES: usize = 1 << 20;

/// The answer to each reading program or request whose text contains `call`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FakeAnswer {
    call: String,
    /// Exit code or HTTP status. By default 0 or 200.
    code: Option<u16>,
    /// Standard output, or the body.
    output: String,
}

/// The answers of a fake host. The first that matches is used.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FakeAnswers {
    pub before: Vec<FakeAnswer>,
    /// They replace `before` at the first change. Without them, a change fails.
    pub after: Vec<FakeAnswer>,
}

struct FakeHost {
    answers: FakeAnswers,
    /// Text of the programs and requests that have changed something.
    changes: String,
    may_change: bool,
    limiter: Limiter,
}

impl Module {
    /// Converges `desired` on a fake host, and returns the text of the changing calls: for each, its
    /// command line or its method and URL, and then its input. A secret appears as `<SLOT>`.
    ///
    /// # Errors
    /// An escaped message, if the resource fails or makes a call that has no answer.
    pub fn converge_on_fake_host(
        &self,
        desired: &CanonicalJson,
        answers: FakeAnswers,
    ) -> Result<String, String> {
        let Code::Foreign(code) = self.code() else {
            return Err("a built-in type needs a real machine: use `image`".to_owned());
        };

        let limiter = Limiter::lenient(MEMORY_BYTES);
        let host = FakeHost { answers, changes: String::new(), may_change: false, limiter };
        let deadline = TimeLimit::Deadline(Instant::now() + DEADLINE);
        let mut instance = WorkerInstance::new(Arc::clone(code), host, deadline);

        complete(converge(&mut instance, desired))
            .map_err(|error| convert::message(&error.to_string()))?;
        Ok(std::mem::take(&mut instance.state.changes))
    }
}

async fn converge(
    instance: &mut WorkerInstance<FakeHost>,
    desired: &CanonicalJson,
) -> wasmtime::Result<()> {
    let context = || Context::without_history(DEADLINE);
    instance.instantiate().await?;

    let checked = instance.call(CHECK, (desired.text().to_owned(), context())).await?;
    let needed = match checked.map_err(module_error)? {
        CheckResult::InSync(_) => return Ok(()),
        CheckResult::Skipped(reason) | CheckResult::CannotPlan(reason) => bail!("{reason}"),
        CheckResult::NeedsApply(needed) => needed,
    };
    if needed.action == Action::Replace {
        bail!("the object needs a replacement: test its deletion and its creation instead");
    }

    instance.state.may_change = true;
    instance.call(APPLY, (needed.work, context())).await?.map_err(module_error)?;
    instance.state.may_change = false;

    match instance.call(VERIFY, (needed.work, context())).await?.map_err(module_error)? {
        Verification::Converged(_) => Ok(()),
        Verification::NotConverged(changes) => {
            let attribute = changes.first().map_or("", |change| &change.attribute);
            bail!("`{attribute}` still differs after the change")
        }
    }
}

fn module_error(error: LifecycleError) -> wasmtime::Error {
    wasmtime::Error::msg(match error {
        LifecycleError::Denied(failure) | LifecycleError::Failed(failure) => {
            failure.diagnostic.message
        }
        LifecycleError::Unsupported(diagnostic) => diagnostic.message,
        LifecycleError::Other(message) => message,
    })
}

impl HostState for FakeHost {
    fn kind(&self) -> InstanceKind {
        InstanceKind::Lifecycle(MEMORY_BYTES)
    }

    fn limiter(&mut self) -> &mut Limiter {
        &mut self.limiter
    }

    async fn serve(&mut self, number: usize, arguments: Decoder<'_>) -> wasmtime::Result<Encoder> {
        let (interface, function) = IMPORTS[number];
        let interface = unversioned(interface).rsplit('/').next().unwrap_or_default();

        Ok(match (interface, function) {
            ("processes" | "checks", "query") => success(self.run(&arguments.finish()?, false)?),
            ("checks", "check") => {
                success(Answer::InSandbox(self.run(&arguments.finish()?, false)?))
            }
            ("processes", "run") => success(self.run(&arguments.finish()?, true)?),
            ("http", "read") => success(self.send(&arguments.finish()?, false)?),
            ("http", "change") => success(self.send(&arguments.finish()?, true)?),
            ("secrets", "changed") => success(false),
            ("secrets", "hash") => {
                let (slot, _scheme): (String, String) = arguments.finish()?;
                success(format!("hash of {slot}"))
            }
            ("secrets", "matches") => {
                let (_slot, stored): (String, Vec<u8>) = arguments.finish()?;
                success(stored == b"<hash>")
            }
            ("undo", "offer") => success(true),
            ("log", "write") => Encoder::new(),
            ("log", "panic") => bail!("panicked: {}", arguments.finish::<String>()?),
            _ => bail!("the fake host lacks `{interface}.{function}`: use `image`"),
        })
    }
}

fn success<T: Wire>(value: T) -> Encoder {
    Encoder::new().with(&Ok::<T, HostError>(value))
}

impl FakeHost {
    fn run(&mut self, command: &Command, changes: bool) -> wasmtime::Result<Finished> {
        let arguments = command.arguments.iter().map(with_placeholders);
        let line = arguments.fold(command.program.clone(), |line, argument| line + " " + &argument);
        let answer = self.answer(&line, command.stdin.as_ref(), changes)?;

        Ok(Finished {
            status: Status::Exited(answer.code.unwrap_or(0).try_into()?),
            stdout: answer.output.into_bytes(),
            stderr: Vec::new(),
            cut: false,
            withheld: false,
            left_processes: false,
            blocked: Vec::new(),
        })
    }

    fn send(&mut self, request: &Request, changes: bool) -> wasmtime::Result<Response> {
        let line = format!("{} {}", request.method, request.url);
        let answer = self.answer(&line, request.body.as_ref(), changes)?;

        let status = answer.code.unwrap_or(200);
        let body = answer.output.into_bytes();
        Ok(Response { status, headers: Vec::new(), body, withheld: false })
    }

    /// Records a change, which always succeeds, or returns the prepared answer.
    fn answer(
        &mut self,
        line: &str,
        input: Option<&Text>,
        changes: bool,
    ) -> wasmtime::Result<FakeAnswer> {
        let input = input.map(|input| with_placeholders(input) + "\n").unwrap_or_default();
        let text = format!("{line}\n{input}");

        if !changes {
            let (name, answers) = if self.changes.is_empty() {
                ("before", &self.answers.before)
            } else {
                ("after", &self.answers.after)
            };
            let answer = answers.iter().find(|answer| text.contains(&answer.call)).cloned();
            return answer
                .ok_or_else(|| wasmtime::format_err!("`{name}` has no answer for `{line}`"));
        }

        if !self.may_change || self.answers.after.is_empty() {
            bail!("unexpected change: `{line}`");
        }
        if self.changes.len() + text.len() > MAX_CHANGES_BYTES {
            bail!("the changing calls have more than {MAX_CHANGES_BYTES} bytes");
        }
        self.changes += &text;
        Ok(FakeAnswer::default())
    }
}

fn with_placeholders(text: &Text) -> String {
    let part_text = |part: &TextPart| match part {
        TextPart::Plain(text) => text.clone(),
        TextPart::Secret(secret) => format!("<{}>", secret.slot),
    };
    text.parts.iter().map(part_text).collect()
}
