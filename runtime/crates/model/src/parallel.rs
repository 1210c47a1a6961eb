//! Two jobs on two processors.

use std::thread;

/// Runs `other` on a new thread and `own` on this one, and returns both results.
///
/// # Panics
/// If one of them panics, or the thread cannot start.
pub fn join<A: Send, B>(other: impl FnOnce() -> A + Send, own: impl FnOnce() -> B) -> (A, B) {
    thread::scope(|scope| {
        let other = scope.spawn(other);
        let own = own();
        (other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), own)
    })
}
