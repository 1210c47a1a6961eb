//! The sandbox of guards, validators, queries and confined programs: a private copy of the node (invariant I6).
//!
//! - **Files.** An overlay covers every mount, so writes are discarded, and sockets and FIFOs lead nowhere. A
//!   program with [`PrivateCopy::writable`] changes those directories of the node, and finds the rest read-only.
//!   One with [`PrivateCopy::visible`] finds only those paths.
//! - **Network.** Every socket of the program lies in a private network, from which a relay leads to the granted
//!   servers. The program itself stays in the node's network, and so sees its ports and parameters.
//! - **Capabilities.** The program has those of root in a user namespace, where they have no effect outside the
//!   copy.
//! - **System calls and limits** are those of a throwaway machine, and a few more.
//!
//! docs/design/programs.md has the reasons.

mod calls;
mod connections;
mod copy;
mod lookups;
mod network;
mod planned;
mod rights;
mod visible;
mod watch;

use std::fs::File;
use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use nix::sys::fanotify::Fanotify;
use runtime_machine::ControlGroups;
use runtime_machine::mounts::open_path;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, setrlimit};

use self::connections::{Listener, ListenerChannel};
use self::lookups::LookupWatch;
use self::network::PrivateNetwork;
use self::watch::{FileWatch, OpenWatch, ProcessListWatch};
use super::spec::{BLOCKED_PROCESSES, ConfinedStatus, HelperError, ProcessStatus};
use super::view::PrivateCopy;

/// Maximum number of processes and threads of a program.
const MAX_PROCESSES: u64 = 1024;

/// Least memory that a program without a limit of its own gets, in bytes.
const MIN_DEFAULT_MEMORY_BYTES: u64 = 256 << 20;

/// The parts of a sandbox that the helper creates, outside of the program's namespaces.
pub(super) struct Sandbox<'v> {
    view: &'v PrivateCopy,
    root: &'v Path,
    lookups: Option<Arc<LookupWatch>>,
    memory_bytes: u64,
    /// `None` if the node lacks the controllers. The program then gets resource limits.
    groups: Option<(ControlGroups, Vec<File>)>,
    /// `None` if the node allows no user namespaces. The program then has no capabilities.
    users: Option<OwnedFd>,
    /// `None` if the view watches no file.
    watch: Option<FileWatch>,
    /// The kernel allows all waiting openings once this queue is closed, so it must outlive the program.
    opens: Option<Arc<Fanotify>>,
    /// The node's `/proc`. `None` for a program that sees only some paths.
    processes_of_node: Option<OwnedFd>,
}

/// A sandbox that this process has entered, as the first process of its namespaces.
pub(super) struct EnteredSandbox<'s> {
    sandbox: &'s Sandbox<'s>,
    network: Arc<PrivateNetwork>,
    /// True if no socket of the node is within reach, except those that the view names.
    hides_sockets: bool,
    /// False if the root of the copy is read-only, because the kernel has put no overlay on it.
    has_overlay: bool,
    channel: ListenerChannel,
    opens: Option<OpenWatch<'s>>,
    processes: Option<ProcessListWatch>,
    blocked: Arc<Mutex<Vec<String>>>,
}

impl<'v> Sandbox<'v> {
    /// This process must have one thread.
    pub(super) fn new(view: &'v PrivateCopy, root: &'v Path) -> Result<Self, HelperError> {
        let spare = || runtime_machine::spare_memory().max(MIN_DEFAULT_MEMORY_BYTES);
        let memory_bytes = view.memory_bytes.unwrap_or_else(spare);
        let groups = ControlGroups::limiting(memory_bytes, MAX_PROCESSES).ok();

        let lookups = view
            .named_paths
            .as_ref()
            .map(|named| LookupWatch::new(root, named, view.visible.is_none()));
        let lookups =
            lookups.transpose().map_err(|error| HelperError::other("opening the root", error))?;

        Ok(Self {
            view,
            root,
            lookups: lookups.map(Arc::new),
            memory_bytes,
            groups: groups.and_then(|groups| groups.open().ok().map(|files| (groups, files))),
            users: runtime_machine::unshifted_user_namespace().ok(),
            watch: (!view.watched.is_empty()).then(FileWatch::new).transpose()?,
            opens: OpenWatch::queue(view),
            processes_of_node: view.visible.is_none().then(|| open_path("/proc").ok()).flatten(),
        })
    }

    /// Moves this process into a private copy of the node. It must be the first process of a process
    /// namespace.
    pub(super) fn enter(&self) -> Result<EnteredSandbox<'_>, HelperError> {
        let view = self.view;
        let _ = runtime_machine::give_way();

        let network = PrivateNetwork::new(&view.servers).confining("creating a network")?;
        let copy::CopyMounts { without_overlay, public } =
            copy::enter(self.root, view, &network.hosts, self.watch.as_ref())?;
        // This process too, because `/proc/1/net` shows its network.
        if view.visible.is_some() {
            network.enter().confining("entering the network")?;
        }

        // Only now, so that the planned files do not count as memory of the program.
        for mut group in self.groups.iter().flat_map(|(_, files)| files) {
            group.write_all(b"0").confining("entering a control group")?;
        }

        Ok(EnteredSandbox {
            sandbox: self,
            network: Arc::new(network),
            hides_sockets: without_overlay.is_empty(),
            has_overlay: without_overlay.iter().all(|path| path != "/"),
            channel: ListenerChannel::new().confining("creating a pipe")?,
            processes: ProcessListWatch::new(),
            // This comes last: from here on, each opening of a file may wait for an answer.
            opens: OpenWatch::start(view, self.opens.as_ref(), public)?,
            blocked: Arc::default(),
        })
    }

    /// Returns true if the program may have read a watched file. Call it once all its processes have ended.
    ///
    /// # Errors
    /// If the program has reached a limit. Its exit code is then no answer.
    pub(super) fn finish(&self) -> Result<bool, HelperError> {
        let limit = match self.groups.as_ref().and_then(|(groups, _)| groups.reached_limit()) {
            None => return Ok(self.watch.as_ref().is_some_and(FileWatch::has_events)),
            Some("memory") => format!(
                "{} MiB of memory; `limits {{ memory }}` in the policy rule of the module sets another",
                self.memory_bytes >> 20
            ),
            Some(_) => format!("{MAX_PROCESSES} processes"),
        };
        Err(HelperError::other("the program has reached its limit", limit))
    }
}

impl EnteredSandbox<'_> {
    /// Drops every right outside the copy, in the process that becomes the program. `become_user` runs while the
    /// process still has the capabilities for it.
    pub(super) fn restrict(
        &self,
        become_user: impl FnOnce() -> Result<(), HelperError>,
    ) -> Result<(), HelperError> {
        let Sandbox { view, memory_bytes, groups, users, .. } = self.sandbox;

        let has_listener = self.channel.offer(calls::install_listener(view).ok());
        // Without a listener, nothing would stop a connection to a socket that the copy still shows.
        if !has_listener && (view.needs_listener || !self.hides_sockets) {
            let why = "seccomp allows one listener, and the container has its own";
            return Err(HelperError::confine("watching connections", why));
        }
        // Nobody moves the sockets of the program into the private network, so the program itself goes there.
        if !has_listener {
            self.network.enter().confining("entering the network")?;
        }

        calls::restrict(view, has_listener).confining("installing the seccomp filter")?;
        // This comes after the steps that need the capabilities of the node.
        rights::restrict(users.as_ref(), become_user)?;

        // Resource limits count for each process or user, so they only stand in for a control group.
        if groups.is_none() {
            for (resource, limit) in
                [(Resource::Data, *memory_bytes), (Resource::Nproc, MAX_PROCESSES)]
            {
                let limit = Some(limit.min(getrlimit(resource).maximum.unwrap_or(limit)));
                setrlimit(resource, Rlimit { current: limit, maximum: limit })
                    .confining("setting resource limits")?;
            }
        }

        Ok(())
    }

    /// Answers the calls of `program` that wait for this process, on new threads.
    pub(super) fn supervise(&mut self, program: Pid) {
        self.opens.iter().for_each(OpenWatch::answer);
        let listener = Listener {
            sockets: self.sandbox.view.sockets.clone(),
            hides_sockets: self.hides_sockets,
            network: Arc::clone(&self.network),
            processes_of_node: self
                .sandbox
                .processes_of_node
                .as_ref()
                .and_then(|proc| proc.try_clone().ok()),
            blocked: Arc::clone(&self.blocked),
            lookups: self.sandbox.lookups.clone(),
        };
        self.channel.serve(program, listener);
    }

    /// Returns the result of a program that has ended.
    pub(super) fn status(&self, ended: ProcessStatus) -> ConfinedStatus {
        // The relay ends with this process, and may still hold the last bytes that the program has sent.
        self.network.flush();
        let mut blocked = self.blocked.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if self.processes.as_ref().is_some_and(ProcessListWatch::was_listed) {
            blocked.push(BLOCKED_PROCESSES.to_owned());
        }
        let opened_moved_secret = self.opens.as_ref().and_then(OpenWatch::finish);
        let blind_spot = self.sandbox.lookups.as_ref().and_then(|lookups| lookups.take());
        let sandbox_lacks = match (&self.sandbox.users, self.has_overlay) {
            (None, _) => {
                Some("user namespaces (see the parameter `user.max_user_namespaces`)".to_owned())
            }
            (_, false) => Some("overlays (see the kernel module `overlay`)".to_owned()),
            _ => None,
        };
        ConfinedStatus { ended, blocked, blind_spot, sandbox_lacks, opened_moved_secret }
    }
}

/// Names the step at which the node could not confine a program.
trait Confining<T> {
    fn confining(self, doing: impl Into<String>) -> Result<T, HelperError>;
}

impl<T, E: ToString> Confining<T> for Result<T, E> {
    fn confining(self, doing: impl Into<String>) -> Result<T, HelperError> {
        self.map_err(|error| HelperError::confine(doing, error))
    }
}
