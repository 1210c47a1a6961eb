//! Makes the node roll a run back by itself, unless somebody confirms it in time: `apply --confirm`.
//!
//! Before the first change, the run writes the file `pending`, stores this program, and starts a
//! unit that also starts at boot. The confirmation removes that file, and the unit renames it.
//! Whichever comes first decides.

use std::fs;
use std::os::fd::IntoRawFd as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use runtime_model::confirm::ConfirmMode;
use runtime_model::error::ErrorKind;
use runtime_model::ids::RunId;
use runtime_model::report::{Note, Report, Severity};
use runtime_state::StoreError;
use runtime_state::undo_logs::{
    EXPIRED_FILE, PENDING_FILE, PendingConfirmation, UndoCause, UndoLogs, failed, read_json,
    write_json,
};

use crate::error::NodeError;
use crate::request::NodeRequest;
use crate::stored_program;
use crate::undo::{UndoRequest, undo_in_new_session};

const CONFIRM_UNIT: &str = "runtime-confirm.service";
const UNIT_PATH: &str = "/etc/systemd/system/runtime-confirm.service";

/// Place of the program that the unit runs. Hardened servers mount `/var` with `noexec`, so the state is only the second choice.
const PROGRAM_PATH: &str = "/usr/lib/runtime-confirm";

const PROGRAM_IN_STATE: &str = "confirm-program";

/// Name of the file after the undo.
const UNDONE_FILE: &str = "undone";

/// File that a restart removes. Unlike the id of the boot, it also shows the restart of a
/// container.
const SAME_BOOT_MARKER: &str = "/run/runtime-confirm";

const POLL_INTERVAL: Duration = Duration::from_millis(200);

const RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// Limit for a rollback that fails before its first change. The node refuses applies until the last attempt has ended.
const MAX_FAILED_ATTEMPTS: u32 = 40;

/// Time in which a program of the network acts on the files that it has just read.
const NETWORK_DELAY: Duration = Duration::from_secs(3);

/// Confirmation that an apply awaits, once its request or a resource asks for one.
#[derive(Default)]
pub(crate) struct Confirmation {
    /// `None` if the run has no log.
    run: Option<(NodeRequest, RunId)>,
    time_limit: Mutex<Option<Duration>>,
    is_auto: bool,
    /// True to go on with a warning if the node cannot await a confirmation.
    is_optional: bool,
    /// True once a plan has a change that can lock the operator out.
    is_planned: AtomicBool,
    /// Reason why the node cannot guard a login.
    obstacle: OnceLock<String>,
}

impl Confirmation {
    pub(crate) fn of(request: &NodeRequest, run: &RunId, has_log: bool) -> Self {
        Self {
            run: has_log.then(|| (request.clone(), run.clone())),
            is_auto: matches!(
                request.rollback.confirm,
                ConfirmMode::Auto | ConfirmMode::IfPossible
            ) && request.is_for_system(),
            is_optional: request.rollback.confirm == ConfirmMode::IfPossible,
            ..Self::default()
        }
    }

    /// Makes the node roll the run back unless it is confirmed `within` this time after its end.
    /// The first time counts.
    pub(crate) fn request(&self, within: Duration) -> Result<(), NodeError> {
        let (request, run) = self.run.as_ref().ok_or_else(NodeError::undo_disabled)?;
        let mut armed = self.time_limit.lock().unwrap_or_else(PoisonError::into_inner);
        if armed.is_none() {
            arm(request, run, within)?;
            *armed = Some(within);
        }
        Ok(())
    }

    /// Requests a confirmation before a change that can lock the operator out. After an error, that change must not begin.
    pub(crate) fn guard_login(&self) -> Result<(), NodeError> {
        if !self.is_auto {
            return Ok(());
        }
        match self.request(ConfirmMode::AUTO_TIME) {
            Err(error) if self.is_optional => {
                self.obstacle.get_or_init(|| error.to_string());
                Ok(())
            }
            armed => armed,
        }
    }

    /// Waits if the run has changed the network. A reload returns before an address changes, and a login in that moment
    /// would confirm a lock-out.
    pub(crate) fn await_network(&self) {
        let Some((request, run)) = &self.run else { return };
        let logs = UndoLogs::of(&request.state_dir).map(|logs| logs.list()).unwrap_or_default();
        let own = logs.iter().find(|log| log.header.run == *run);
        if own.is_some_and(|log| log.read().is_ok_and(|log| log.has_network_file())) {
            std::thread::sleep(NETWORK_DELAY);
        }
    }

    pub(crate) fn note_planned(&self) {
        self.is_planned.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_planned(&self) -> bool {
        self.is_planned.load(Ordering::Relaxed)
    }

    pub(crate) fn warning(&self) -> Option<Note> {
        self.obstacle.get().map(|obstacle| Note {
            kind: None,
            severity: Severity::Warning,
            message: format!("this run can lock you out, and would not be rolled back: {obstacle}"),
            hint: Some("test a new login to this node".to_owned()),
        })
    }

    pub(crate) fn time_limit(&self) -> Option<Duration> {
        *self.time_limit.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[expect(clippy::disallowed_methods, reason = "controls the program's own unit")]
fn systemctl(arguments: &[&str]) -> Result<(), NodeError> {
    let output = Command::new("systemctl").args(arguments).env("PATH", "/usr/bin:/bin").output();
    let output = output.map_err(|error| {
        NodeError::CannotAwaitConfirmation(format!("cannot run `systemctl`: {error}"))
    })?;
    let message = || {
        NodeError::CannotAwaitConfirmation(
            host_access::text::with_output("`systemctl` failed", &output.stderr).replace('\n', " "),
        )
    };
    if output.status.success() { Ok(()) } else { Err(message()) }
}

#[expect(clippy::disallowed_methods, reason = "stores this program and its unit")]
fn arm(request: &NodeRequest, run: &RunId, within: Duration) -> Result<(), NodeError> {
    if request.root != Path::new("/") || !Path::new("/run/systemd/system").is_dir() {
        return Err(NodeError::CannotAwaitConfirmation(
            "it needs the running system, with systemd".to_owned(),
        ));
    }

    let logs = UndoLogs::of(&request.state_dir)?;
    let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
    let state = absolute(&request.state_dir);
    let program = stored_program::store(PROGRAM_PATH.into())
        .or_else(|error| stored_program::store(state.join(PROGRAM_IN_STATE)).or(Err(error)));
    let program = program.map_err(|error| {
        NodeError::CannotAwaitConfirmation(format!(
            "cannot store the program as `{PROGRAM_PATH}`: {error}"
        ))
    })?;

    let policy = request.policy.as_ref().map_or("--policy=none".to_owned(), |path| {
        format!("--policy={}", absolute(path).display())
    });
    let words = [
        program.display().to_string(),
        "undo".to_owned(),
        "--unconfirmed".to_owned(),
        format!("--state-dir={}", state.display()),
        policy,
    ];
    if words.iter().any(|word| word.contains(|c: char| c.is_control() || "\"\\$%".contains(c))) {
        disarm(&logs);
        return Err(NodeError::CannotAwaitConfirmation(
            "the path of the state or the policy has a special character".to_owned(),
        ));
    }
    let unit = format!(
        "[Unit]\nDescription=Undo of a run that nobody confirms\nStartLimitIntervalSec=0\nRequiresMountsFor=\"{}\"\n\n\
         [Service]\nType=exec\nExecStart=\"{}\"\nRestart=on-failure\nRestartSec=2\nKillMode=process\nOOMPolicy=continue\n\n[Install]\nWantedBy=multi-user.target\n",
        state.display(),
        words.join("\" \"")
    );

    let process = rustix::process::getpid().as_raw_nonzero().get();
    let is_unattended = request.rollback.confirm == ConfirmMode::IfPossible;
    let armed = || {
        fs::write(SAME_BOOT_MARKER, "").map_err(failed("write", Path::new(SAME_BOOT_MARKER)))?;
        write_json(
            &logs.file(PENDING_FILE),
            &PendingConfirmation { run: run.clone(), within, process, is_unattended },
        )?;
        // The lock shows the unit that this process still runs. Another user could take over its id.
        let pending = fs::File::open(logs.file(PENDING_FILE))
            .and_then(|file| file.lock_shared().map(|()| file));
        let _held_until_exit =
            pending.map_err(failed("lock", &logs.file(PENDING_FILE)))?.into_raw_fd();

        fs::write(UNIT_PATH, unit).map_err(failed("write", Path::new(UNIT_PATH)))?;
        [&["enable", CONFIRM_UNIT][..], &["restart", CONFIRM_UNIT]]
            .into_iter()
            .try_for_each(systemctl)?;
        // The unit and its link must outlast a loss of power.
        let directory =
            fs::File::open("/etc/systemd/system").map_err(failed("open", Path::new(UNIT_PATH)))?;
        Ok(rustix::fs::syncfs(directory)
            .map_err(std::io::Error::from)
            .map_err(failed("sync", Path::new(UNIT_PATH)))?)
    };

    armed().inspect_err(|_| disarm(&logs)).map_err(|error| match error {
        NodeError::CannotAwaitConfirmation(_) => error,
        error => NodeError::CannotAwaitConfirmation(host_access::text::error_chain(&error)),
    })
}

/// Removes all that awaits a confirmation.
#[expect(clippy::disallowed_methods, reason = "removes this program's copy and its unit")]
fn disarm(logs: &UndoLogs) {
    let _ = fs::remove_file(logs.file(PENDING_FILE));
    // What stays behind does nothing without that file.
    let _ = systemctl(&["disable", "--no-reload", CONFIRM_UNIT]);
    let _ = (
        fs::remove_file(UNIT_PATH),
        fs::remove_file(SAME_BOOT_MARKER),
        fs::remove_file(PROGRAM_PATH),
        fs::remove_file(logs.file("").with_file_name(PROGRAM_IN_STATE)),
        systemctl(&["daemon-reload"]),
    );
}

/// Keeps the run whose id starts with `run`, or any that awaits its confirmation. Returns its id,
/// or `None` if none awaits one.
///
/// # Errors
/// If the time is over.
#[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
pub fn confirm_run(request: &NodeRequest, run: &str) -> Result<Option<RunId>, NodeError> {
    let logs = UndoLogs::of(&request.state_dir)?;
    let named = |name: &str| {
        read_json::<PendingConfirmation>(&logs.file(name))
            .map(|pending| pending.run)
            .filter(|id| id.as_str().starts_with(run))
    };
    if let Some(run) = named(PENDING_FILE)
        && fs::remove_file(logs.file(PENDING_FILE)).is_ok()
    {
        private_directory::sync(&logs.file(".")).map_err(StoreError::from)?;
        disarm(&logs);
        return Ok(Some(run));
    }

    // A reboot can end the unit after its rollback, while it cleans up. No unit would then release the node.
    if !Path::new("/etc/systemd/system/multi-user.target.wants").join(CONFIRM_UNIT).exists() {
        let _ = fs::rename(logs.file(EXPIRED_FILE), logs.file(UNDONE_FILE));
    }
    match (
        named(EXPIRED_FILE).or_else(|| named(UNDONE_FILE)),
        read_json::<PendingConfirmation>(&logs.file(PENDING_FILE)),
    ) {
        (Some(run), _) => Err(ErrorKind::Refused
            .error(format!("the time to confirm run {run} is over, so the node rolls it back"))
            .into()),
        (None, Some(other)) => Err(StoreError::AwaitsConfirmation { run: other.run }.into()),
        (None, None) => Ok(None),
    }
}

/// Waits for the confirmation, and rolls the run back if none comes. Returns the report of that
/// undo.
///
/// # Errors
/// If the undo cannot start. The unit then tries again.
#[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
pub fn undo_unconfirmed(request: &NodeRequest) -> Result<Option<Report>, NodeError> {
    let logs = UndoLogs::of(&request.state_dir)?;
    let pending = logs.file(PENDING_FILE);
    let expired = logs.file(EXPIRED_FILE);

    if let Some(PendingConfirmation { within, .. }) = read_json::<PendingConfirmation>(&pending)
        && Path::new(SAME_BOOT_MARKER).exists()
    {
        let is_running = || {
            fs::File::open(&pending)
                .is_ok_and(|file| matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock)))
        };
        let mut ended = Instant::now();
        while pending.exists() && ended.elapsed() < within {
            ended = if is_running() { Instant::now() } else { ended };
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    let _ = fs::rename(&pending, &expired);
    let Some(PendingConfirmation { run, is_unattended, .. }) = read_json(&expired) else {
        return Ok(None);
    };

    // A leaver can keep the agent from confirming, for example by filling the disk for a moment.
    let cause = if is_unattended { UndoCause::Failure } else { UndoCause::LockOut };
    let reason = is_unattended.then(|| "the agent has not confirmed it in time".to_owned());
    let mut failed_attempts = 0;
    let report = loop {
        match undo_in_new_session(
            request,
            &UndoRequest {
                run: Some(run.to_string()),
                packages: false,
                cause,
                reason: reason.clone(),
            },
        ) {
            Err(NodeError::Store(StoreError::Locked { .. })) => std::thread::sleep(POLL_INTERVAL),
            // The run was killed before its first change.
            Err(NodeError::NoLog { .. }) => break None,
            // A user can fill the disk. Giving up would keep the operator out for good.
            Ok(undone) if undone.has_lacked_space => std::thread::sleep(RETRY_INTERVAL),
            Ok(undone) if undone.has_failed_early && failed_attempts < MAX_FAILED_ATTEMPTS => {
                failed_attempts += 1;
                std::thread::sleep(RETRY_INTERVAL);
            }
            undone => break Some(undone?.report),
        }
    };

    disarm(&logs);
    fs::rename(&expired, logs.file(UNDONE_FILE)).map_err(failed("rename", &expired))?;
    Ok(report)
}
