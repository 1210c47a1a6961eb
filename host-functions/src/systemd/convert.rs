//! Conversions from systemd's states and errors to the types of the WIT.

use host_access::text::truncate;
use host_base::error::{HostCallError, MAX_ERROR_TEXT_BYTES};
use host_drivers::systemd::{SystemdError, Unit};

use crate::shared::bindings::runtime::host::systemd as wit;
use crate::shared::bindings::runtime::host::systemd::{
    ActiveState, FileState, JobResult, LoadState,
};

/// Maximum reported time since a unit became active, in milliseconds. Equal states of a unit then
/// look equal.
const MAX_ACTIVE_MS: u64 = 5_000;

pub(super) fn unit(unit: Unit) -> wit::Unit {
    wit::Unit {
        name: unit.id,
        names: unit.names,
        description: unit.description,
        load_state: load_state(unit.load_state),
        active_state: active_state(unit.active_state),
        sub_state: unit.sub_state,
        file_state: unit.file_state.map(file_state),
        fully_enabled: unit.is_fully_enabled,
        started_by_others: unit.is_started_by_others,
        fragment_path: unit.fragment_path,
        drop_ins: unit.drop_ins,
        need_daemon_reload: unit.need_daemon_reload,
        can_reload: unit.can_reload,
        main_pid: unit.main_pid,
        outcome: unit.result,
        active_ms: unit
            .active_for
            .map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX).min(MAX_ACTIVE_MS)),
        signals_readiness: unit.signals_readiness,
        restarts: unit.restarts,
        parts_down: unit.parts_down,
    }
}

fn load_state(word: String) -> LoadState {
    match word.as_str() {
        "loaded" => LoadState::Loaded,
        "not-found" => LoadState::NotFound,
        "masked" => LoadState::Masked,
        "bad-setting" => LoadState::BadSetting,
        "error" => LoadState::Error,
        _ => LoadState::Other(word),
    }
}

fn active_state(word: String) -> ActiveState {
    match word.as_str() {
        "active" => ActiveState::Active,
        "reloading" => ActiveState::Reloading,
        "inactive" => ActiveState::Inactive,
        "failed" => ActiveState::Failed,
        "activating" => ActiveState::Activating,
        "deactivating" => ActiveState::Deactivating,
        _ => ActiveState::Other(word),
    }
}

fn file_state(word: String) -> FileState {
    match word.as_str() {
        "enabled" => FileState::Enabled,
        "enabled-runtime" => FileState::EnabledRuntime,
        "disabled" => FileState::Disabled,
        "masked" => FileState::Masked,
        "masked-runtime" => FileState::MaskedRuntime,
        "static" => FileState::Static,
        "alias" => FileState::Alias,
        "indirect" => FileState::Indirect,
        "generated" => FileState::Generated,
        "transient" => FileState::Transient,
        "linked" => FileState::Linked,
        _ => FileState::Other(word),
    }
}

pub(super) fn job_result(word: String) -> JobResult {
    match word.as_str() {
        "done" => JobResult::Done,
        "failed" => JobResult::Failed,
        "canceled" => JobResult::Canceled,
        "timeout" => JobResult::Timeout,
        "dependency" => JobResult::Dependency,
        "skipped" => JobResult::Skipped,
        _ => JobResult::Other(word),
    }
}

pub(super) fn error(error: SystemdError) -> HostCallError {
    let text = || truncate(error.to_string(), MAX_ERROR_TEXT_BYTES);
    match &error {
        SystemdError::Unsupported(_) => HostCallError::Unsupported(text()),
        SystemdError::NoSuchUnit => HostCallError::NotFound,
        SystemdError::LinkExists(_) => HostCallError::AlreadyExists,
        SystemdError::Masked => HostCallError::PermissionDenied(text()),
        SystemdError::NotApplicable(_) => HostCallError::invalid(text()),
        SystemdError::Deadline => HostCallError::Deadline,
        SystemdError::Refused(_) | SystemdError::Bus(_) => HostCallError::Other(text()),
    }
}
