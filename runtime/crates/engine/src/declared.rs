//! Gives the interpreter of declared types its text.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use runtime_language::declared_type::DeclaredType;
use wasmtime::component::Linker;

use super::definition::on_large_stack;
use super::error::Fault;

const EVALUATION_DEADLINE: Duration = Duration::from_secs(5);

/// Name of the interface that only the interpreter imports.
pub(super) const SOURCE_IMPORT: &str = "source";

/// Adds the functions of [`SOURCE_IMPORT`], which are pure.
pub(super) fn add_to_linker<T: 'static>(
    linker: &mut Linker<T>,
    declared: Option<&Arc<DeclaredType>>,
) -> wasmtime::Result<()> {
    let Some(declared) = declared else { return Ok(()) };
    let mut source = linker.instance(SOURCE_IMPORT)?;
    let [of_outline, of_expressions] = [declared; 2].map(Arc::clone);
    source.func_wrap("outline", move |_, ()| Ok((of_outline.outline.clone(),)))?;
    let has_overrun = AtomicBool::new(false);
    source.func_wrap("evaluate", move |_, (index, variables): (u32, String)| {
        // Nothing can interrupt a regular expression, so a thread that overruns is left behind. The
        // type then evaluates no more.
        let declared = Arc::clone(&of_expressions);
        let (sender, receiver) = mpsc::channel();
        if !has_overrun.load(Ordering::Relaxed) {
            let evaluate = move || declared.evaluate(index as usize, &variables);
            std::thread::spawn(move || sender.send(on_large_stack(evaluate)));
        } else {
            drop(sender);
        }
        receiver.recv_timeout(EVALUATION_DEADLINE).map(|value| (value,)).map_err(|_| {
            has_overrun.store(true, Ordering::Relaxed);
            let limit_ms = EVALUATION_DEADLINE.as_secs() * 1000;
            wasmtime::Error::new(Fault::Deadline { limit_ms })
        })
    })
}
