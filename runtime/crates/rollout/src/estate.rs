//! The selected hosts, and the means to reach them.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::interrupts::Interrupts;
use runtime_command::output::CommandOutput;
use runtime_controller::HostsFile;
use runtime_controller::manifest::{Host, Inventory};
use runtime_controller::remote::protocol::Invocation;
use runtime_controller::remote::{
    ConnectionSettings, Connector, Login, RemoteError, Session, last_error,
};
use runtime_language::suggest;
use serde_json::Value as Json;
use zeroize::Zeroizing;

use crate::progress::Progress;

/// Number of hosts that work at the same time, as long as none changes.
pub const PARALLEL_HOSTS: usize = 32;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Limit of a command that only reads.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Limit of a command that changes a host.
pub const APPLY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

const INTERRUPT_NOTICE: &str = "\ninterrupted: no further host starts, and the others finish their \
    resources in progress; interrupt again to end their commands\n";

/// Returns the hosts with their encrypted variables, and the inventory without those.
pub fn select_decrypted(
    file: &HostsFile,
    selectors: &[String],
    keys: &runtime_controller::DecryptionKeys,
) -> Result<(Inventory, Vec<Host>), CommandError> {
    let inventory = file.read()?;
    let hosts = inventory.select(selectors)?;
    let hosts = if file.is_of_ansible() {
        hosts
    } else {
        file.read_decrypted(&hosts, keys)?.select(selectors)?
    };
    Ok((inventory, hosts))
}

/// What the operator can choose for the connections.
pub struct LoginOptions {
    /// Programs for hosts with other processors.
    pub programs: Vec<PathBuf>,
    pub ask_sudo_password: bool,
    pub timeout: Option<Duration>,
}

pub struct Estate {
    pub inventory: Inventory,
    pub connector: Connector,
    pub interrupts: Interrupts,
    pub progress: Progress,
}

impl Estate {
    /// Asks for the password of `sudo`, if the user wants that.
    pub fn open(
        inventory: Inventory,
        options: &LoginOptions,
        environment: &Environment,
        output: &CommandOutput,
    ) -> Result<Arc<Self>, CommandError> {
        let ask =
            || rpassword::prompt_password("Password for sudo on the hosts: ").map(Zeroizing::new);
        let sudo_password =
            options.ask_sudo_password.then(ask).transpose().map_err(CommandError::Password)?;
        // Each connection has three pipes.
        runtime_command::files::raise_open_file_limit();
        let interrupts = Interrupts::watch(INTERRUPT_NOTICE);
        let settings = ConnectionSettings {
            ssh: environment.ssh(),
            sudo_password,
            cache: environment.cache(),
            login_timeout: options.timeout.unwrap_or(LOGIN_TIMEOUT),
            interrupts: Arc::clone(&interrupts.0),
        };
        let connector =
            Connector::new(settings, &options.programs, environment.program.as_deref())?;
        Ok(Arc::new(Self {
            inventory,
            connector,
            interrupts,
            progress: Progress::new(output.options()),
        }))
    }

    pub fn is_interrupted(&self) -> bool {
        self.interrupts.count() > 0
    }

    pub fn connect(&self, host: &Host, login: Login<'_>) -> Result<Session, RemoteError> {
        if let Some(variable) = &host.foreign_route {
            return Err(RemoteError::Connection(format!(
                "only Ansible can follow `{variable}`; describe the way to this host in `~/.ssh/config` instead"
            )));
        }
        let on_copy = || self.progress.update(&host.name, "copying runtime");
        self.connector.connect(&host.address, login, &on_copy).map_err(|error| match error {
            RemoteError::Connection(reason)
                if reason.contains("resolve") && self.is_unlisted(host) =>
            {
                RemoteError::Connection(format!("{reason}; {}", self.unlisted_hint(host)))
            }
            error => error,
        })
    }

    fn is_unlisted(&self, host: &Host) -> bool {
        self.inventory.hosts.iter().all(|known| known.name != host.name)
    }

    fn unlisted_hint(&self, host: &Host) -> String {
        let names =
            self.inventory.hosts.iter().flat_map(|host| host.labels.iter().chain([&host.name]));
        suggest::did_you_mean(&host.name, names.map(String::as_str))
            .unwrap_or_else(|| "no inventory has this name or label".to_owned())
    }
}

pub fn invocation<S: ToString>(arguments: impl IntoIterator<Item = S>) -> Invocation {
    Invocation {
        arguments: arguments.into_iter().map(|argument| argument.to_string()).collect(),
        ..Invocation::default()
    }
}

pub fn gather_facts(session: &mut Session) -> Result<Json, RemoteError> {
    let (end, stdout) = session.output(invocation(["facts"]), QUERY_TIMEOUT)?;
    let facts = serde_json::from_str(&stdout).ok().filter(Json::is_object);
    facts.ok_or_else(|| {
        RemoteError::Failed(format!("cannot gather the facts: {}", last_error(&end.stderr)))
    })
}

/// Maps the items on at most `threads` threads. The results have the order of the items.
pub fn map_parallel<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    threads: usize,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let slots: Vec<_> = items.into_iter().map(|item| Mutex::new((Some(item), None))).collect();
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..threads.min(slots.len()) {
            scope.spawn(|| {
                while let Some(slot) = slots.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let (item, result) = &mut *slot.lock().unwrap_or_else(PoisonError::into_inner);
                    *result = item.take().map(&work);
                }
            });
        }
    });
    slots.into_iter().filter_map(|slot| slot.into_inner().ok()?.1).collect()
}
