//! Confines a program to a private copy of the node, so that it cannot change the node (invariant
//! I6).
//!
//! - **Files.** An overlay covers every mount. The program finds all existing files, and its
//!   writes are discarded. Mounts that cannot have an overlay (`/sys`, a mounted file) are
//!   read-only. Sockets and FIFOs in an overlay lead nowhere.
//! - **Writes.** A program with [`PrivateCopy::writable`] changes those directories of the node, and
//!   finds the rest read-only.
//! - **Namespaces.** The program has its own processes, mounts and host name, with a matching
//!   `/proc` and `/dev`. [`PrivateCopy::network`] selects its network.
//! - **Capabilities.** Programs such as `nginx -t` need root's power over files. They get it in a
//!   user namespace with all ids of the node, where it has no effect outside the copy.
//! - **System calls.** seccomp denies calls that trace, mount or load. In the node's network, it
//!   also denies every call that reaches others through a socket or a queue.
//!
//! [`PrivateCopy::network`]: super::view::PrivateCopy::network

mod calls;
mod connections;
mod copy;
mod planned;
mod relay;
mod rights;
mod watch;

pub(super) use connections::{ListenerSender, pair};
pub(super) use copy::{Enclosure, enclose};
pub(super) use relay::Relay;
pub(super) use rights::{UserNamespace, enter};
pub(super) use watch::{FileWatch, OpenWatch, ProcessListWatch};

use super::spec::HelperError;
use super::view::PrivateCopy;

/// Drops every right outside the copy, in the process that becomes the program. Call it after all
/// steps that need such rights.
pub(super) fn restrict(
    view: &PrivateCopy,
    enclosure: Enclosure,
    users: Option<&UserNamespace>,
    offer: ListenerSender,
) -> Result<(), HelperError> {
    rights::restrict(users)?;
    let reaches_nobody = enclosure.isolates_sockets(view);
    calls::restrict(view.network, reaches_nobody)?;
    if view.writable.is_some() {
        calls::deny_set_id_bits()?;
    }
    match offer.make(view.network) {
        false if !view.servers.is_empty() => {
            Err(HelperError::confine("relaying connections", "seccomp has no listener here"))
        }
        false if !reaches_nobody => calls::deny_connections(view.network),
        _ => Ok(()),
    }
}
