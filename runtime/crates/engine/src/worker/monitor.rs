//! Calls a foreign module in one of its workers, and serves the imports that the worker calls.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use host_access::text::{escape, truncate};
use runtime_model::digest::ComponentDigest;
use wasmtime::component::{Resource, ResourceAny};
use wasmtime::{Store, Trap, bail};

use super::budget::{FREE_ANSWER_BYTES, RunBudget};
use super::process::{Allowance, MAX_MESSAGE_BYTES, WorkerFailure, WorkerProcess};
use super::protocol::{Export, IMPORTS, InstanceKind, LoadReply, Reply, Request, WorkerProgram};
use super::wire::{Decoder, Encoder, Wire};
use crate::definition::DEFINITION_MEMORY_BYTES;
use crate::error::{EngineError, Fault};
use crate::instance::HostState;
use crate::interfaces::{Interfaces, unversioned};
use crate::limits::Usage;
use crate::start::Engine;
use crate::{clock, fault};

/// Time that a worker may take to start and to load its code.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// A definition call also ends after this multiple of its processor time has passed, because a
/// hostile worker can sleep.
const WAITING_FACTOR: u32 = 6;

/// Maximum length of a worker's reason for not loading its code, in bytes.
const MAX_REASON_BYTES: usize = 16 << 10;

/// The code of a foreign module, and its idle workers. The main process never looks into the code.
pub(crate) struct ForeignCode {
    executable: PathBuf,
    /// The message with the [`WorkerProgram`], which all workers get.
    program: Vec<u8>,
    /// The imports are those that the first worker has reported, and no worker can call others.
    pub(crate) interfaces: Interfaces,
    /// Stands for the `work` of each check, which stays in the worker.
    work: ResourceAny,
    /// Each with the memory limit that it was started for.
    idle_workers: Mutex<Vec<(usize, WorkerProcess)>>,
    budget: RunBudget,
}

impl ForeignCode {
    /// Starts a worker, and has it load the result of `compile`.
    ///
    /// # Errors
    /// If the worker cannot be confined, `compile` is not called.
    pub(crate) fn load(
        engine: &Engine,
        digest: ComponentDigest,
        compile: impl FnOnce() -> Result<WorkerProgram, EngineError>,
    ) -> Result<Self, EngineError> {
        let executable = engine.compiler.program(digest)?.clone();
        let start = || {
            start_confined(&executable, DEFINITION_MEMORY_BYTES, load_allowance())
                .map_err(|source| EngineError::Worker { digest, source })
        };
        let invalid = |source| EngineError::invalid(digest, source);

        let mut worker = start()?;
        let mut parts = compile()?;
        let is_declared = parts.declared.is_some();
        let mut program = Encoder::new().with(&parts).into_message();
        let mut reply = send_program(&mut worker, &program, load_allowance()).map_err(invalid)?;

        // Only a worker parses the module, so only it can tell the world.
        if let LoadReply::NeedsAdapter = reply {
            parts.adapter = Some(engine.shared_code(engine.builtins().adapter())?);
            program = Encoder::new().with(&parts).into_message();
            worker = start()?;
            reply = send_program(&mut worker, &program, load_allowance()).map_err(invalid)?;
        }

        let (outline, linked) = match reply {
            LoadReply::Loaded(loaded) => loaded,
            LoadReply::InvalidDeclaration(errors) if is_declared => {
                let lines = host_access::terminal::block(&truncate(errors, MAX_REASON_BYTES));
                return Err(EngineError::Declared(lines.join("\n")));
            }
            LoadReply::InvalidCode(reason) | LoadReply::InvalidDeclaration(reason) => {
                return Err(invalid(reason_of(&reason)));
            }
            LoadReply::NeedsAdapter => return Err(invalid(reason_of("it does not load"))),
        };
        let interfaces = outline.check(digest, is_declared)?;
        linked.map_err(|reason| EngineError::IncompatibleWorld {
            digest,
            source: reason_of(&reason),
        })?;

        let work = ResourceAny::try_from_resource(
            Resource::<()>::new_own(0),
            Store::new(&engine.wasmtime, ()),
        );
        let work = work.map_err(EngineError::Start)?;
        let idle_workers = Mutex::new(vec![(DEFINITION_MEMORY_BYTES, worker)]);
        let budget = RunBudget::new(engine.definition_deadline);
        Ok(Self { executable, program, interfaces, work, idle_workers, budget })
    }

    pub(crate) fn renew_budget(&self) {
        self.budget.renew();
    }

    /// Returns an idle worker with this memory limit, or else a new one.
    fn take_worker(
        &self,
        memory_bytes: usize,
        allowance: Allowance,
    ) -> wasmtime::Result<WorkerProcess> {
        let mut idle = self.idle_workers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(index) = idle.iter().rposition(|(limit, _)| *limit == memory_bytes) {
            return Ok(idle.swap_remove(index).1);
        }
        drop(idle);

        let mut worker = start_confined(&self.executable, memory_bytes, allowance)
            .map_err(|error| wasmtime::format_err!("cannot start a worker process: {error}"))?;
        match send_program(&mut worker, &self.program, allowance)? {
            LoadReply::Loaded((_, Ok(()))) => Ok(worker),
            _ => bail!("a new worker process cannot load the module"),
        }
    }
}

fn reason_of(text: &str) -> wasmtime::Error {
    wasmtime::Error::msg(escape(&truncate(text, MAX_REASON_BYTES)))
}

fn load_allowance() -> Allowance {
    Allowance { until: Instant::now() + LOAD_TIMEOUT, processor_time: None }
}

/// Returns a worker that has confined itself. It has seen no foreign input, so its answer is true.
fn start_confined(
    executable: &std::path::Path,
    memory_bytes: usize,
    allowance: Allowance,
) -> io::Result<WorkerProcess> {
    let mut worker = WorkerProcess::start(executable, memory_bytes)?;
    let answer =
        worker.exchange(&Encoder::new().into_message(), allowance).map_err(io::Error::other)?;
    let confined: Result<(), String> =
        Decoder::new(&answer, MAX_REASON_BYTES, None).finish().map_err(io::Error::other)?;
    confined.map(|()| worker).map_err(io::Error::other)
}

fn send_program(
    worker: &mut WorkerProcess,
    program: &[u8],
    allowance: Allowance,
) -> wasmtime::Result<LoadReply> {
    worker.make_room_for_code(program.len());
    let answer = worker.exchange(program, allowance)?;
    Decoder::new(&answer, MAX_MESSAGE_BYTES, None).finish()
}

/// Limit on the duration of a call.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TimeLimit {
    Deadline(Instant),
    /// Processor time of the worker and of the imports that it calls. With it, a busy machine gives
    /// the same result.
    ProcessorTime(Duration),
}

/// Readings of the clocks at the start of a call.
struct CallStart {
    instant: Instant,
    own_time: Duration,
    worker_time: Duration,
    excused_time: Duration,
    /// Time that all further definitions of the module may take.
    time_left: Duration,
}

/// An instance in a worker. The state of its host functions stays in the main process.
pub(crate) struct WorkerInstance<S: HostState> {
    code: Arc<ForeignCode>,
    pub(crate) state: S,
    pub(crate) time_limit: TimeLimit,
    /// `None` during a call, so that a worker whose call fails is killed.
    worker: Option<WorkerProcess>,
    /// Size of an answer that needs nothing more from the budget, in bytes.
    covered_bytes: usize,
}

impl<S: HostState> WorkerInstance<S> {
    pub(crate) fn new(code: Arc<ForeignCode>, state: S, time_limit: TimeLimit) -> Self {
        Self { code, state, time_limit, worker: None, covered_bytes: FREE_ANSWER_BYTES }
    }

    pub(crate) async fn instantiate(&mut self) -> wasmtime::Result<()> {
        self.worker = Some(match self.time_limit {
            TimeLimit::Deadline(until) => {
                let allowance = Allowance { until, processor_time: None };
                self.code.take_worker(self.worker_memory(), allowance)?
            }
            TimeLimit::ProcessorTime(_) => {
                self.code.budget.definition_time_left()?;
                let started = Instant::now();
                let worker = self.code.take_worker(self.worker_memory(), load_allowance());
                self.code.budget.spend_definition_time(started.elapsed());
                worker?
            }
        });

        let request = Encoder::new().with(&Request::Instantiate(self.state.kind()));
        self.request(request).await.map(drop)
    }

    pub(crate) async fn call<P: Wire, R: Wire>(
        &mut self,
        export: Export<P, R>,
        arguments: P,
    ) -> wasmtime::Result<R> {
        let request = Encoder::new().with(&Request::Call(export.number)).with(&arguments);
        let message = self.request(request).await?;
        self.decode_answer(&message).inspect_err(|_| self.worker = None)
    }

    fn decode_answer<R: Wire>(&mut self, message: &[u8]) -> wasmtime::Result<R> {
        let mut reply = self.decoder(message);
        <(Usage, Reply)>::decode(&mut reply)?;
        let (answer, size) = reply.finish_with_size()?;

        // Only the largest answer of an instance counts. A run keeps few of them, while most calls
        // return the answer of the call before with a small change.
        self.code.budget.take_answer_bytes(size.saturating_sub(self.covered_bytes))?;
        self.covered_bytes = self.covered_bytes.max(size);
        Ok(answer)
    }

    /// Has the worker serve a request, and charges the time of a definition to the budget.
    async fn request(&mut self, request: Encoder) -> wasmtime::Result<Vec<u8>> {
        if let TimeLimit::Deadline(_) = self.time_limit {
            return self.converse(request, Duration::MAX).await;
        }

        let time_left = self.code.budget.definition_time_left()?;
        let started = Instant::now();
        let excused = self.state.excused_time();
        let message = self.converse(request, time_left).await;

        let excused = self.state.excused_time().saturating_sub(excused);
        self.code.budget.spend_definition_time(started.elapsed().saturating_sub(excused));
        if message.is_err() {
            // The budget may have ended the call before its own limit.
            self.code.budget.definition_time_left()?;
        }
        message
    }

    /// Returns the memory limit of the worker. Small limits share the workers of definitions.
    fn worker_memory(&self) -> usize {
        match self.state.kind() {
            InstanceKind::Definition => DEFINITION_MEMORY_BYTES,
            InstanceKind::Lifecycle(bytes) => bytes.max(DEFINITION_MEMORY_BYTES),
        }
    }

    fn decoder<'m>(&self, message: &'m [u8]) -> Decoder<'m> {
        Decoder::new(message, MAX_MESSAGE_BYTES, Some(self.code.work))
    }

    /// Sends a request, and serves imports until the worker returns. Returns that last message.
    async fn converse(
        &mut self,
        request: Encoder,
        time_left: Duration,
    ) -> wasmtime::Result<Vec<u8>> {
        let Some(mut worker) = self.worker.take() else { bail!("the instance failed before") };
        let start = CallStart {
            instant: Instant::now(),
            own_time: clock::processor_time(),
            worker_time: worker.processor_time(),
            excused_time: self.state.excused_time(),
            time_left,
        };

        let mut outgoing = request;
        loop {
            let message = worker
                .exchange(&outgoing.into_message(), self.allowance(&start))
                .map_err(into_error)?;
            let mut incoming = self.decoder(&message);
            let (usage, reply) = Wire::decode(&mut incoming)?;
            self.state.limiter().record(usage);

            outgoing = match reply {
                Reply::Import(number) => self.serve(number, incoming).await?,
                Reply::Return => {
                    self.worker = Some(worker);
                    return Ok(message);
                }
                Reply::StackOverflow => return Err(Trap::StackOverflow.into()),
                Reply::Impure(name) => {
                    return Err(Fault::Impure { import: self.shown_text(&name) }.into());
                }
                Reply::Trap(text) => {
                    // A guest that was refused memory aborts with an unrelated trap.
                    let trap = Fault::Trap { message: self.shown_text(&text) };
                    return Err(self.state.limiter().exceeded().unwrap_or(trap).into());
                }
            };
        }
    }

    async fn serve(&mut self, number: usize, arguments: Decoder<'_>) -> wasmtime::Result<Encoder> {
        let Some((interface, _)) = IMPORTS.get(number) else {
            bail!("the worker called a function that does not exist");
        };
        // Loading has refused the interfaces that are for built-in types, by this same list.
        if !self.code.interfaces.imports(interface) {
            bail!(
                "the worker called `{}`, which its module does not import",
                unversioned(interface)
            );
        }
        self.state.serve(number, arguments).await
    }

    fn allowance(&self, start: &CallStart) -> Allowance {
        let limit = match self.time_limit {
            TimeLimit::Deadline(until) => return Allowance { until, processor_time: None },
            TimeLimit::ProcessorTime(limit) => limit,
        };

        let excused = self.state.excused_time().saturating_sub(start.excused_time);
        let served = clock::processor_time().saturating_sub(start.own_time + excused);
        match limit.checked_sub(served) {
            Some(left) => Allowance {
                until: start.instant + (limit * WAITING_FACTOR).min(start.time_left) + excused,
                processor_time: Some(start.worker_time + left),
            },
            None => Allowance { until: start.instant, processor_time: None },
        }
    }

    /// Returns a text of the worker as a report may show it.
    fn shown_text(&self, text: &str) -> String {
        if self.state.has_read_secret() {
            host_functions::log::WITHHELD_MESSAGE.to_owned()
        } else {
            fault::guest_text(text)
        }
    }
}

fn into_error(failure: WorkerFailure) -> wasmtime::Error {
    match failure {
        WorkerFailure::Overdue => Trap::Interrupt.into(),
        other => Fault::Trap { message: other.to_string() }.into(),
    }
}

impl<S: HostState> Drop for WorkerInstance<S> {
    fn drop(&mut self) {
        // Another resource could show the secret in a message, which nothing would withhold.
        if self.state.has_read_secret() {
            return;
        }
        let worker = self.worker.take().map(|worker| (self.worker_memory(), worker));
        self.code.idle_workers.lock().unwrap_or_else(PoisonError::into_inner).extend(worker);
    }
}
