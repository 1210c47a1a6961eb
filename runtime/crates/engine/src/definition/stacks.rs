//! Threads for calls of definition functions, which nest: reading a parameter can call into
//! another definition.
//!
//! Calls for many resources run on as many threads as there are processors. The results keep the
//! order of the resources.

use std::cell::Cell;
use std::thread;

use super::one_instance::drop_idle;

/// Stack size of a thread that makes definition calls, in bytes. Holds 64 nested calls with their
/// guest stacks.
const LARGE_STACK_BYTES: usize = 256 << 20;

/// Minimum number of items for each thread. With fewer, another thread costs more than it saves.
const MIN_ITEMS_PER_THREAD: usize = 16;

/// Maximum number of threads for one list. Each takes a slot for an instance.
const MAX_THREADS: usize = 16;

thread_local! {
    static HAS_LARGE_STACK: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn is_on_large_stack() -> bool {
    HAS_LARGE_STACK.get()
}

/// Runs `work` on a thread with a large stack, which can be this one.
///
/// # Panics
/// If `work` panics or the thread cannot be created.
pub fn on_large_stack<R: Send>(work: impl FnOnce() -> R + Send) -> R {
    if is_on_large_stack() {
        work()
    } else {
        thread::scope(|scope| join_thread(spawn(scope, work)))
    }
}

/// Calls `work` for each of `items`, on several threads with large stacks. Returns all results in
/// order.
///
/// # Errors
/// The error of the first item, in order, that fails.
///
/// # Panics
/// Same as [`on_large_stack`].
pub fn map_on_large_stacks<T: Send, R: Send, E: Send>(
    items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
    work: impl Fn(T) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    let mut items = items.into_iter();
    let count = items.len();
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let threads = processors.min(count / MIN_ITEMS_PER_THREAD).clamp(1, MAX_THREADS);
    let work = &work;
    let mut next_share = || {
        let share: Vec<T> = items.by_ref().take(count.div_ceil(threads)).collect();
        move || share.into_iter().map(work).collect::<Result<Vec<R>, E>>()
    };
    // The first share runs here, where it can reuse the memory that this thread has freed.
    let first = next_share();
    let answers: Vec<Result<Vec<R>, E>> = thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| spawn(scope, next_share())).collect();
        std::iter::once(on_large_stack(first)).chain(others.into_iter().map(join_thread)).collect()
    });
    let mut all = Vec::with_capacity(count);
    for share in answers {
        all.extend(share?);
    }
    Ok(all)
}

fn spawn<'scope, 'env, R: Send + 'scope>(
    scope: &'scope thread::Scope<'scope, 'env>,
    work: impl FnOnce() -> R + Send + 'scope,
) -> thread::ScopedJoinHandle<'scope, R> {
    let builder = thread::Builder::new().name("definition".into()).stack_size(LARGE_STACK_BYTES);
    let work = || {
        HAS_LARGE_STACK.set(true);
        let result = work();
        drop_idle();
        result
    };
    builder.spawn_scoped(scope, work).expect("the system should be able to start a thread")
}

fn join_thread<R>(thread: thread::ScopedJoinHandle<'_, R>) -> R {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_and_errors_keep_item_order() {
        let items: Vec<usize> = (0..1000).collect();
        let twice = map_on_large_stacks(&items, |item| Ok::<_, usize>(item * 2)).unwrap();
        assert_eq!(twice, items.iter().map(|item| item * 2).collect::<Vec<_>>());
        let odd_from = |first: usize| {
            map_on_large_stacks(&items, |item| if *item < first { Ok(()) } else { Err(*item) })
        };
        assert_eq!(odd_from(3), Err(3));
        assert_eq!(odd_from(999), Err(999));
        assert_eq!(map_on_large_stacks(&[0_usize; 0], |_| Ok::<_, ()>(())), Ok(vec![]));
    }
}
