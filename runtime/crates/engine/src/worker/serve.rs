//! The worker process: confines itself, loads one module, and runs the calls of the main process.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::Arc;

use runtime_language::declared_type::DeclaredType;
use tokio::runtime::Runtime;
use wasmtime::component::{
    Component, ComponentNamedList, Instance, InstancePre, Lift, Linker, LinkerInstance, Lower,
    ResourceAny, ResourceTable, ResourceType,
};
use wasmtime::{Engine, Store, Trap, bail};
use wasmtime_wasi::{WasiCtx, WasiCtxView, WasiView};

use super::confine;
use super::protocol::{
    self, Export, InstanceKind, LoadReply, Reply, Request, Value, WorkerProgram,
};
use super::small_world::{self, Coroutine, MODULE_IMPORT, SmallModule};
use super::wasi::{self, Stderr};
use super::wire::{self, Decoder, Encoder, Wire};
use crate::configuration::configuration;
use crate::definition::DEFINITION_MEMORY_BYTES;
use crate::error::Fault;
use crate::interfaces::{ComponentOutline, ExportIndices, is_for_definitions, is_for_lifecycle};
use crate::limits::{Limiter, MAX_HANDLES, limit_calls};
use crate::{cache, purity};

/// First argument that selects this role. The control character keeps it apart from all commands.
pub(super) const ROLE_ARGUMENT: &str = "\u{1}worker";

/// Name of the interface that only the interpreter of declared types imports.
pub(crate) const SOURCE_IMPORT: &str = "source";

/// Stack size of the thread and of each instance, in bytes. Declared types are parsed and evaluated
/// on these stacks.
const STACK_BYTES: usize = 32 << 20;

/// Memory of a worker beside that of its guest, in bytes: stacks, tables and copies of messages.
pub(super) const OVERHEAD_BYTES: u64 = 320 << 20;

/// Serves the main process and returns the exit code, if `arguments` select a worker.
pub(crate) fn run(arguments: &[OsString]) -> Option<ExitCode> {
    let [_, role, memory_bytes] = arguments else { return None };
    if role != ROLE_ARGUMENT {
        return None;
    }
    let memory_bytes = memory_bytes.to_str()?.parse().ok()?;

    let dropped = confine::drop_privileges();
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    // Joining the thread would need a system call that the filter denies.
    let (sender, ended) = std::sync::mpsc::channel();
    let _ = thread.spawn(move || sender.send(serve(dropped, memory_bytes)));
    // Serving ends only with an error, which the main process notices or has caused.
    let _ = ended.recv();
    Some(ExitCode::FAILURE)
}

fn serve(dropped: io::Result<()>, memory_bytes: u64) -> wasmtime::Result<()> {
    let engine = Engine::new(configuration().async_stack_size(STACK_BYTES))?;
    // Guests can wait for timers of WASI.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;

    receive()?;
    let confined = dropped.and_then(|()| confine::restrict_to_loading());
    send(Encoder::new().with(&confined.as_ref().copied().map_err(ToString::to_string)))?;
    confined?;

    let program = Decoder::trusted(&receive()?, None).finish()?;
    let (reply, module) = load(&engine, program);
    confine::restrict_to_running(memory_bytes.saturating_add(OVERHEAD_BYTES))?;
    send(Encoder::new().with(&reply))?;

    match module {
        Some(module) => serve_requests(&module, &runtime),
        None => Ok(()),
    }
}

fn serve_requests(module: &LinkedModule, runtime: &Runtime) -> wasmtime::Result<()> {
    let mut running = None;
    loop {
        let message = receive()?;
        let mut request =
            Decoder::trusted(&message, running.as_ref().and_then(RunningInstance::work));

        let (instance, reply) = match (Request::decode(&mut request)?, &mut running) {
            (Request::Instantiate(kind), running) => {
                // Two instances would exceed the memory limit.
                *running = None;
                let instance = running.insert(RunningInstance::new(module, runtime, kind));
                let reply = instance.instantiate(kind);
                (instance, reply)
            }
            (Request::Call(number), Some(instance)) => {
                let reply = protocol::call_export(number, request, instance);
                (instance, reply)
            }
            (Request::Call(_), None) => bail!("there is no instance"),
        };
        let state = instance.store.data();
        send(reply.unwrap_or_else(|error| state.reply(&failure(&error, &state.stderr))))?;
    }
}

fn receive() -> io::Result<Vec<u8>> {
    wire::receive(&mut io::stdin().lock(), usize::MAX)
}

fn send(message: Encoder) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(&message.into_message())?;
    output.flush()
}

fn failure(error: &wasmtime::Error, stderr: &Stderr) -> Reply {
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(Fault::Impure { import }), _) => Reply::Impure(import.clone()),
        (_, Some(Trap::StackOverflow)) => Reply::StackOverflow,
        (_, Some(trap)) => Reply::Trap(stderr.last_words().unwrap_or_else(|| trap.to_string())),
        (_, None) => Reply::Trap(format!("{:#}", error.root_cause())),
    }
}

/// The module of this worker, linked for both kinds of instances.
struct LinkedModule {
    definition: InstancePre<WorkerState>,
    lifecycle: InstancePre<WorkerState>,
    exports: ExportIndices,
}

fn load(engine: &Engine, program: WorkerProgram) -> (LoadReply, Option<LinkedModule>) {
    let declared = program.declared.map(|text| DeclaredType::parse("the type", &text));
    let declared = match declared.transpose() {
        Ok(declared) => declared.map(Arc::new),
        Err(errors) => return (LoadReply::InvalidDeclaration(errors.to_string()), None),
    };
    let code = cache::deserialize(engine, &program.code);
    let adapter = program.adapter.map(|code| cache::deserialize(engine, &code)).transpose();
    let (outline, module) = match (code, adapter) {
        (Err(error), _) | (_, Err(error)) => {
            return (LoadReply::InvalidCode(format!("{error:#}")), None);
        }
        (Ok(code), Ok(None)) if small_world::is_small(&code) => {
            return (LoadReply::NeedsAdapter, None);
        }
        (Ok(code), Ok(None)) => (ComponentOutline::of(&code), link(&code, declared.as_ref(), None)),
        (Ok(code), Ok(Some(adapter))) => {
            let linked =
                SmallModule::link(&code).and_then(|small| link(&adapter, None, Some(&small)));
            (small_world::outline(&code, &adapter), linked)
        }
    };

    let linked = module.as_ref().map(drop).map_err(|error| format!("{error:#}"));
    (LoadReply::Loaded((outline, linked)), module.ok())
}

fn link(
    code: &Component,
    declared: Option<&Arc<DeclaredType>>,
    small: Option<&Arc<SmallModule>>,
) -> wasmtime::Result<LinkedModule> {
    let new_linker = |is_linked: fn(&str) -> bool| {
        let mut linker = Linker::new(code.engine());
        protocol::link_imports(&mut linker, is_linked)?;
        if let Some(declared) = declared {
            link_source(&mut linker, declared)?;
        }
        if let Some(small) = small {
            small.add_to(&mut linker)?;
        }
        purity::trap_other_imports(&mut linker, code, |name| {
            is_linked(name) || [SOURCE_IMPORT, MODULE_IMPORT].contains(&name)
        })?;
        wasmtime::Result::<_>::Ok(linker)
    };

    let definition = new_linker(is_for_definitions)?.instantiate_pre(code)?;
    let mut linker = new_linker(is_for_lifecycle)?;
    wasmtime_wasi::p2::add_to_linker_async(&mut linker)?;
    let lifecycle = linker.instantiate_pre(code)?;
    Ok(LinkedModule { exports: ExportIndices::find(&lifecycle)?, definition, lifecycle })
}

/// Gives the interpreter of declared types its text. These functions are pure.
fn link_source(
    linker: &mut Linker<WorkerState>,
    declared: &Arc<DeclaredType>,
) -> wasmtime::Result<()> {
    let mut source = linker.instance(SOURCE_IMPORT)?;
    let [of_outline, of_expressions] = [declared; 2].map(Arc::clone);
    source.func_wrap("outline", move |_, ()| Ok((of_outline.outline.clone(),)))?;
    source.func_wrap("evaluate", move |_, (index, variables): (u32, String)| {
        Ok((of_expressions.evaluate(index as usize, &variables),))
    })
}

/// Defines an imported function that calls the main process.
pub(super) fn forward<P, R>(
    interface: &mut LinkerInstance<'_, WorkerState>,
    name: &str,
    number: usize,
) -> wasmtime::Result<()>
where
    P: Wire + ComponentNamedList + Lift + 'static,
    R: Wire + ComponentNamedList + Lower + 'static,
{
    interface.func_wrap(name, move |store, arguments: P| -> wasmtime::Result<R> {
        let answer = call_import(store.data().reply(&Reply::Import(number)).with(&arguments))?;
        Decoder::trusted(&answer, None).finish()
    })
}

/// Defines an imported resource whose destructor calls the main process.
pub(super) fn forward_drop<T: 'static>(
    interface: &mut LinkerInstance<'_, WorkerState>,
    name: &str,
    number: usize,
) -> wasmtime::Result<()> {
    interface.resource(name, ResourceType::host::<T>(), move |store, handle| {
        call_import(store.data().reply(&Reply::Import(number)).with(&handle))?;
        Ok(())
    })
}

fn call_import(call: Encoder) -> io::Result<Vec<u8>> {
    send(call)?;
    receive()
}

/// State of a store in a worker.
pub(super) struct WorkerState {
    pub(super) kind: InstanceKind,
    pub(super) limiter: Limiter,
    pub(super) stderr: Stderr,
    pub(super) coroutine: Coroutine,
    wasi: WasiCtx,
    wasi_table: ResourceTable,
}

impl WorkerState {
    /// Creates a store with the limits of its kind.
    pub(super) fn store(engine: &Engine, kind: InstanceKind, stderr: Stderr) -> Store<Self> {
        let limiter = match kind {
            InstanceKind::Definition => Limiter::strict(DEFINITION_MEMORY_BYTES),
            InstanceKind::Lifecycle(memory_bytes) => Limiter::lenient(memory_bytes),
        };
        let wasi = wasi::context(kind, &stderr);
        let mut wasi_table = ResourceTable::new();
        wasi_table.set_max_capacity(MAX_HANDLES);

        let coroutine = Coroutine::default();
        let mut store =
            Store::new(engine, Self { kind, limiter, stderr, coroutine, wasi, wasi_table });
        store.limiter(|state| &mut state.limiter);
        limit_calls(&mut store);
        // No clock ticks in a worker. The main process kills it instead.
        store.set_epoch_deadline(1);
        store
    }

    fn reply(&self, reply: &Reply) -> Encoder {
        Encoder::new().with(&self.limiter.usage()).with(reply)
    }
}

impl WasiView for WorkerState {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.wasi, table: &mut self.wasi_table }
    }
}

pub(super) struct RunningInstance<'w> {
    module: &'w LinkedModule,
    runtime: &'w Runtime,
    store: Store<WorkerState>,
    instance: Option<Instance>,
    /// Result of the last check that found something to apply.
    work: Option<ResourceAny>,
}

impl<'w> RunningInstance<'w> {
    fn new(module: &'w LinkedModule, runtime: &'w Runtime, kind: InstanceKind) -> Self {
        let store = WorkerState::store(module.definition.engine(), kind, Stderr::new());
        Self { module, runtime, store, instance: None, work: None }
    }

    fn work(&self) -> Option<ResourceAny> {
        self.work
    }

    fn instantiate(&mut self, kind: InstanceKind) -> wasmtime::Result<Encoder> {
        let linked = match kind {
            InstanceKind::Definition => &self.module.definition,
            InstanceKind::Lifecycle(_) => &self.module.lifecycle,
        };
        self.instance = Some(self.runtime.block_on(linked.instantiate_async(&mut self.store))?);
        Ok(self.store.data().reply(&Reply::Return))
    }

    pub(super) fn call<P: Value + ComponentNamedList, R: Value>(
        &mut self,
        export: Export<P, R>,
        arguments: Decoder<'_>,
    ) -> wasmtime::Result<Encoder> {
        let function = self.module.exports.function(&mut self.store, self.instance, export)?;
        let result =
            self.runtime.block_on(function.call_async(&mut self.store, arguments.finish()?))?;

        let reply = self.store.data().reply(&Reply::Return).with(&result);
        self.work = reply.work.or(self.work);
        Ok(reply)
    }
}
