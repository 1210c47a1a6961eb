//! Connects a module of the small world `runtime:simple` to its adapter, inside the worker.
//!
//! The adapter is a resource type that implements the module's imports, and so cannot simply call it.
//! Instead the module runs as a coroutine in a store of its own. `start` and `resume` return an event:
//! the next import that the module calls, or its result. Each event is named after its function.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::Poll;

use wasmtime::component::{Component, Instance, InstancePre, Linker, Val};
use wasmtime::{Store, bail};

use super::protocol::InstanceKind;
use super::serve::WorkerState;
use crate::interfaces::ComponentOutline;

/// Name of the interface that only the adapter imports.
pub(super) const MODULE_IMPORT: &str = "module";

const PACKAGE: &str = "runtime:simple/";

const NODE: &str = "runtime:simple/node@1.0.0";

const NODE_FUNCTIONS: [&str; 7] =
    ["read-file", "write-file", "query", "run", "fetch", "send", "log"];

const EXPORTS: [&str; 2] = ["runtime:simple/resource-type@1.0.0", "runtime:simple/rules@1.0.0"];

const DESCRIBE: &str = "describe";

pub(super) fn is_small(code: &Component) -> bool {
    code.get_export_index(None, EXPORTS[0]).is_some()
}

/// Returns the outline of a module and its adapter together.
pub(super) fn outline(module: &Component, adapter: &Component) -> ComponentOutline {
    let mut outline = ComponentOutline::of(adapter);
    outline.imports.retain(|(name, _)| name != MODULE_IMPORT);
    outline.imports.extend(ComponentOutline::of(module).imports);
    outline.imports.retain(|(name, _)| !name.starts_with(PACKAGE));
    outline
}

pub(super) struct SmallModule {
    linked: InstancePre<WorkerState>,
    /// The event with the result of `describe`. With it, most definitions need no instance of the module.
    description: OnceLock<Val>,
}

impl SmallModule {
    pub(super) fn link(code: &Component) -> wasmtime::Result<Arc<Self>> {
        let mut linker = Linker::<WorkerState>::new(code.engine());
        wasmtime_wasi::p2::add_to_linker_async(&mut linker)?;

        let mut node = linker.instance(NODE)?;
        for name in NODE_FUNCTIONS {
            node.func_new_async(name, move |store, _, arguments, results| {
                let mailbox = store.data().coroutine.mailbox.clone();
                Box::new(async move {
                    let answer = mailbox.ask(event(name, Val::Tuple(arguments.to_vec()))).await;
                    match (answer, results) {
                        (Some(answer), [result]) => *result = answer,
                        (None, []) => {}
                        _ => bail!("the module imports `{name}` with another result"),
                    }
                    Ok(())
                })
            })?;
        }
        Ok(Arc::new(Self { linked: linker.instantiate_pre(code)?, description: OnceLock::new() }))
    }

    /// Gives the adapter the functions with which it calls this module.
    pub(super) fn add_to(
        self: &Arc<Self>,
        linker: &mut Linker<WorkerState>,
    ) -> wasmtime::Result<()> {
        let mut interface = linker.instance(MODULE_IMPORT)?;
        for name in ["start", "resume"] {
            let module = Arc::clone(self);
            interface.func_new_async(name, move |mut store, _, arguments, results| {
                let module = Arc::clone(&module);
                Box::new(async move {
                    let [Val::Variant(case, value)] = arguments else { bail!("invalid call") };
                    let value = value.as_deref().cloned();
                    results[0] = match name {
                        "start" => module.start(store.data_mut(), case, value).await?,
                        _ => resume(store.data_mut(), value).await?,
                    };
                    Ok(())
                })
            })?;
        }
        Ok(())
    }

    async fn start(
        &self,
        adapter: &mut WorkerState,
        function: &str,
        arguments: Option<Val>,
    ) -> wasmtime::Result<Val> {
        if let (DESCRIBE, Some(description)) = (function, self.description.get()) {
            return Ok(description.clone());
        }

        // A description must not depend on the time, also in a worker that starts for a lifecycle.
        let kind = if function == DESCRIBE { InstanceKind::Definition } else { adapter.kind };
        let mut guest = match adapter.coroutine.idle.take() {
            Some(idle) if function != DESCRIBE => idle,
            _ => self.new_guest(adapter, kind),
        };

        let arguments = match arguments {
            Some(Val::Tuple(arguments)) => arguments,
            _ => Vec::new(),
        };
        let name = function.to_owned();
        adapter.coroutine.running = Some(Box::pin(async move {
            let result = guest.call(&name, &arguments).await;
            (guest, result.map(|result| event(&name, result)))
        }));

        let event = next_event(adapter).await?;
        if matches!(&event, Val::Variant(name, _) if name == DESCRIBE) {
            adapter.coroutine.idle = None;
            self.description.get_or_init(|| event.clone());
        }
        Ok(event)
    }

    fn new_guest(&self, adapter: &WorkerState, kind: InstanceKind) -> Box<Guest> {
        let mut store = WorkerState::store(self.linked.engine(), kind, adapter.stderr.clone());
        store.data_mut().coroutine.mailbox = adapter.coroutine.mailbox.clone();
        Box::new(Guest { linked: self.linked.clone(), store, instance: None })
    }
}

fn event(function: &str, value: Val) -> Val {
    Val::Variant(function.to_owned(), Some(Box::new(value)))
}

async fn resume(adapter: &mut WorkerState, answer: Option<Val>) -> wasmtime::Result<Val> {
    *adapter.coroutine.mailbox.lock() = Message::Answer(answer);
    next_event(adapter).await
}

/// Runs the module until it calls an import, or returns.
async fn next_event(adapter: &mut WorkerState) -> wasmtime::Result<Val> {
    let Some(mut running) = adapter.coroutine.running.take() else { bail!("no call has started") };
    let mailbox = adapter.coroutine.mailbox.clone();
    let (guest, event) = poll_fn(|context| match running.as_mut().poll(context) {
        Poll::Ready((guest, result)) => Poll::Ready((Some(guest), result)),
        Poll::Pending => mailbox.take_import().map(|import| (None, Ok(import))),
    })
    .await;

    match guest {
        Some(guest) => {
            // Reports show the memory of the module, and the limit that it has exceeded.
            if event.is_err() {
                adapter.limiter.record(guest.store.data().limiter.usage());
            }
            adapter.coroutine.idle = Some(guest);
        }
        None => adapter.coroutine.running = Some(running),
    }
    event
}

type RunningCall = Pin<Box<dyn Future<Output = (Box<Guest>, wasmtime::Result<Val>)> + Send>>;

/// The module of one instance of the adapter.
#[derive(Default)]
pub(super) struct Coroutine {
    mailbox: Mailbox,
    idle: Option<Box<Guest>>,
    running: Option<RunningCall>,
}

struct Guest {
    linked: InstancePre<WorkerState>,
    store: Store<WorkerState>,
    instance: Option<Instance>,
}

impl Guest {
    async fn call(&mut self, name: &str, arguments: &[Val]) -> wasmtime::Result<Val> {
        let instance = match self.instance {
            Some(instance) => instance,
            None => *self.instance.insert(self.linked.instantiate_async(&mut self.store).await?),
        };

        let code = self.linked.component();
        let index = EXPORTS.iter().find_map(|interface| {
            code.get_export_index(Some(&code.get_export_index(None, *interface)?), name)
        });
        let Some(function) = index.and_then(|index| instance.get_func(&mut self.store, index))
        else {
            bail!("the module does not export `{name}`, which its description needs");
        };

        let mut results = [Val::Bool(false)];
        function.call_async(&mut self.store, arguments, &mut results).await?;
        let [result] = results;
        Ok(result)
    }
}

#[derive(Default)]
enum Message {
    #[default]
    None,
    /// The module waits in this import.
    Import(Val),
    /// The result of that import, if it has one.
    Answer(Option<Val>),
}

/// Passes messages between the two stores. It wakes nobody, since `resume` polls the module again.
#[derive(Clone, Default)]
struct Mailbox(Arc<Mutex<Message>>);

impl Mailbox {
    fn lock(&self) -> MutexGuard<'_, Message> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the result of an import, once the adapter has served it.
    async fn ask(&self, import: Val) -> Option<Val> {
        *self.lock() = Message::Import(import);
        poll_fn(|_| {
            let mut message = self.lock();
            match std::mem::take(&mut *message) {
                Message::Answer(answer) => Poll::Ready(answer),
                other => {
                    *message = other;
                    Poll::Pending
                }
            }
        })
        .await
    }

    fn take_import(&self) -> Poll<Val> {
        match std::mem::take(&mut *self.lock()) {
            Message::Import(import) => Poll::Ready(import),
            Message::None | Message::Answer(_) => Poll::Pending,
        }
    }
}
