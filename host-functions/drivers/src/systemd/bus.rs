//! Connection to the system bus of a node, and the thread that serves it.
//!
//! Host functions block the thread of their attempt. D-Bus calls run on a separate thread, which
//! all attempts of a run share. Host functions therefore do not depend on how the engine calls
//! them.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Instant;

use tokio::runtime::Runtime;
use zbus::Connection;

use super::error::{SystemdError, sanitize};
use super::manager::SystemdManager;

/// Bus client for one socket. It connects on first use.
pub struct Bus {
    socket: PathBuf,
    thread: OnceLock<Result<Thread, SystemdError>>,
    connection: Arc<tokio::sync::Mutex<Option<Connection>>>,
}

impl Bus {
    pub fn new(socket: PathBuf) -> Self {
        Self { socket, thread: OnceLock::new(), connection: Arc::default() }
    }

    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Runs `work` with systemd's manager object and waits for the result. `work` must end by
    /// itself soon after `deadline`.
    pub(super) fn with_manager<W, F, T>(
        &self,
        deadline: Instant,
        work: W,
    ) -> Result<T, SystemdError>
    where
        W: FnOnce(SystemdManager, tokio::time::Instant) -> F + Send + 'static,
        F: Future<Output = Result<T, SystemdError>> + Send,
        T: Send + 'static,
    {
        let thread = self.thread.get_or_init(Thread::new).as_ref().map_err(Clone::clone)?;
        let (sender, answer) = mpsc::sync_channel(1);
        let held = Arc::clone(&self.connection);
        let socket = self.socket.clone();
        let deadline = deadline.into();
        let task = async move {
            let connected = tokio::time::timeout_at(deadline, connection(&held, &socket)).await;
            let result = match connected {
                Ok(Ok(connection)) => work(SystemdManager::new(connection), deadline).await,
                Ok(Err(error)) => Err(error),
                Err(_) => Err(SystemdError::Deadline),
            };
            // The caller is still waiting for the result, unless the whole run has ended.
            let _ = sender.send(result);
        };
        thread.runtime().spawn(task);
        answer
            .recv()
            .unwrap_or_else(|_| Err(SystemdError::Bus("the client thread has ended".to_owned())))
    }
}

/// Waits for `work`, but not longer than `deadline`.
pub async fn with_deadline<T>(
    deadline: tokio::time::Instant,
    work: impl Future<Output = Result<T, SystemdError>>,
) -> Result<T, SystemdError> {
    tokio::time::timeout_at(deadline, work).await.unwrap_or(Err(SystemdError::Deadline))
}

/// Returns the open connection, or a new one if it is closed.
async fn connection(
    held: &tokio::sync::Mutex<Option<Connection>>,
    socket: &Path,
) -> Result<Connection, SystemdError> {
    let mut held = held.lock().await;
    if let Some(connection) = held.as_ref().filter(|connection| !connection.is_closed()) {
        return Ok(connection.clone());
    }
    let address = format!("unix:path={}", escape_bus_address(socket));
    let connection =
        zbus::connection::Builder::address(address.as_str()).build().await.map_err(|error| {
            SystemdError::Bus(sanitize(&format!(
                "cannot connect to `{}`: {error}; check that D-Bus is installed and running",
                socket.display()
            )))
        })?;
    *held = Some(connection.clone());
    Ok(connection)
}

/// Escapes a path for a D-Bus address.
fn escape_bus_address(path: &Path) -> String {
    use std::os::unix::ffi::OsStrExt as _;
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_/.\\*".contains(&byte);
    let bytes = path.as_os_str().as_bytes().iter();
    bytes
        .map(
            |&byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02x}") },
        )
        .collect()
}

/// Runtime with one thread, which ends with the run.
struct Thread(Option<Runtime>);

impl Thread {
    fn new() -> Result<Self, SystemdError> {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).thread_name("systemd-bus").enable_all().build();
        runtime
            .map(|runtime| Self(Some(runtime)))
            .map_err(|error| SystemdError::Bus(format!("cannot start the client thread: {error}")))
    }

    fn runtime(&self) -> &Runtime {
        self.0.as_ref().expect("the runtime exists until the thread is dropped")
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        // This may run on a thread of another runtime, which must not block.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bus_address_escapes_path() {
        assert_eq!(escape_bus_address(Path::new("/run/a b,c:d")), "/run/a%20b%2cc%3ad");
    }
}
