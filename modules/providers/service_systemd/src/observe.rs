//! Converts the states of a systemd unit to those of a service. Makes no host calls.

use runtime_sdk::systemd::{ActiveState, FileState, JobResult, LoadState, Unit};
use service_provider::{Activity, Boot, Mask, Observation};

/// Converts a unit to a service.
pub fn observation(unit: &Unit) -> Observation {
    Observation {
        exists: unit.load_state != LoadState::NotFound,
        activity: activity(unit),
        words: describe_state(unit),
        boot: boot(unit),
        mask: mask(unit),
        definition_changed: unit.need_daemon_reload,
        may_be_generated: unit.load_state == LoadState::NotFound,
        parts_down: unit.parts_down.clone(),
    }
}

/// Marks a service that systemd restarted during the observation.
pub fn mark_failing(found: Observation) -> Observation {
    Observation {
        activity: Activity::Changing,
        words: format!("{}, restarting in a loop", found.words),
        ..found
    }
}

fn activity(unit: &Unit) -> Activity {
    match &unit.active_state {
        ActiveState::Active | ActiveState::Reloading => Activity::Running,
        ActiveState::Inactive => Activity::Stopped,
        ActiveState::Failed => Activity::Failed,
        // A unit that reloads its configuration is running. All other words mean that it is not
        // running, or not yet.
        ActiveState::Other(word) if word == "refreshing" => Activity::Running,
        ActiveState::Activating | ActiveState::Deactivating | ActiveState::Other(_) => {
            Activity::Changing
        }
    }
}

fn boot(unit: &Unit) -> Boot {
    match (&unit.file_state, unit.fully_enabled) {
        (Some(FileState::Enabled), Some(false)) => Boot::Elsewhere,
        (Some(FileState::Disabled), Some(true)) => Boot::ByPackage,
        (Some(FileState::Enabled), _) | (_, Some(true)) => Boot::Enabled,
        (Some(FileState::EnabledRuntime), _) => Boot::UntilReboot,
        (
            Some(
                FileState::Disabled
                | FileState::Linked
                | FileState::Masked
                | FileState::MaskedRuntime,
            ),
            _,
        )
        | (_, Some(false)) => Boot::Disabled,
        (Some(FileState::Other(word)), _) if word == "linked-runtime" => Boot::Disabled,
        (None, _) if unit.load_state == LoadState::NotFound => Boot::Disabled,
        _ if unit.started_by_others => Boot::ByOthers,
        _ => Boot::Static,
    }
}

fn mask(unit: &Unit) -> Mask {
    match (&unit.file_state, &unit.load_state) {
        (Some(FileState::Masked), _) => Mask::Masked,
        (Some(FileState::MaskedRuntime), _) => Mask::UntilReboot,
        (None, LoadState::Masked) => Mask::Masked,
        _ => Mask::Unmasked,
    }
}

/// Returns the states in the words of systemd: `failed (failed), exit-code`.
fn describe_state(unit: &Unit) -> String {
    let active = match &unit.active_state {
        ActiveState::Active => "active",
        ActiveState::Reloading => "reloading",
        ActiveState::Inactive => "inactive",
        ActiveState::Failed => "failed",
        ActiveState::Activating => "activating",
        ActiveState::Deactivating => "deactivating",
        ActiveState::Other(word) => word,
    };
    let mut words = format!("{active} ({})", unit.sub_state);
    if let Some(outcome) = unit.outcome.as_ref().filter(|outcome| *outcome != "success") {
        words = format!("{words}, {outcome}");
    }
    match unit.load_state {
        LoadState::BadSetting => format!("{words}, invalid unit file"),
        LoadState::Error => format!("{words}, unreadable unit file"),
        _ => words,
    }
}

/// Explains why a job did not succeed.
pub fn describe_job_failure(ended: &JobResult) -> String {
    match ended {
        JobResult::Done => "done".to_owned(),
        JobResult::Failed => "the job failed".to_owned(),
        JobResult::Canceled => "another request cancelled the job".to_owned(),
        JobResult::Timeout => "the job timed out".to_owned(),
        JobResult::Dependency => "a dependency failed".to_owned(),
        JobResult::Skipped => "systemd skipped the job".to_owned(),
        JobResult::Other(word) => format!("the job ended with the result `{word}`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit(
        load_state: LoadState,
        active_state: ActiveState,
        file_state: Option<FileState>,
    ) -> Unit {
        Unit {
            name: "demo.service".into(),
            names: vec!["demo.service".into()],
            description: String::new(),
            load_state,
            active_state,
            sub_state: "dead".into(),
            file_state,
            fully_enabled: None,
            started_by_others: false,
            fragment_path: None,
            drop_ins: Vec::new(),
            need_daemon_reload: false,
            can_reload: false,
            main_pid: None,
            outcome: None,
            active_ms: None,
            signals_readiness: true,
            restarts: 0,
            parts_down: Vec::new(),
        }
    }

    fn of(unit: &Unit) -> Observation {
        observation(unit)
    }

    #[test]
    fn active_state_maps_to_activity() {
        use ActiveState as Is;
        let activity = |state| of(&unit(LoadState::Loaded, state, None)).activity;
        for (state, expected) in [
            (Is::Active, Activity::Running),
            (Is::Reloading, Activity::Running),
            (Is::Inactive, Activity::Stopped),
            (Is::Failed, Activity::Failed),
            (Is::Activating, Activity::Changing),
            (Is::Deactivating, Activity::Changing),
            (Is::Other("refreshing".into()), Activity::Running),
            (Is::Other("maintenance".into()), Activity::Changing),
        ] {
            assert_eq!(activity(state.clone()), expected, "{state:?}");
        }
    }

    #[test]
    fn file_state_maps_to_boot() {
        let boot_and_mask = |state| {
            let observed = of(&unit(LoadState::Loaded, ActiveState::Inactive, state));
            (observed.boot, observed.mask)
        };
        let other = |word: &str| Some(FileState::Other(word.into()));
        for (state, boot, mask) in [
            (Some(FileState::Enabled), Boot::Enabled, Mask::Unmasked),
            (Some(FileState::EnabledRuntime), Boot::UntilReboot, Mask::Unmasked),
            (Some(FileState::Disabled), Boot::Disabled, Mask::Unmasked),
            (Some(FileState::Linked), Boot::Disabled, Mask::Unmasked),
            (Some(FileState::Masked), Boot::Disabled, Mask::Masked),
            (Some(FileState::MaskedRuntime), Boot::Disabled, Mask::UntilReboot),
            (Some(FileState::Static), Boot::Static, Mask::Unmasked),
            (Some(FileState::Indirect), Boot::Static, Mask::Unmasked),
            (Some(FileState::Transient), Boot::Static, Mask::Unmasked),
            (Some(FileState::Alias), Boot::Static, Mask::Unmasked),
            (Some(FileState::Generated), Boot::Static, Mask::Unmasked),
            (other("linked-runtime"), Boot::Disabled, Mask::Unmasked),
            (other("bad"), Boot::Static, Mask::Unmasked),
            (None, Boot::Static, Mask::Unmasked),
        ] {
            assert_eq!(boot_and_mask(state.clone()), (boot, mask), "{state:?}");
        }
    }

    #[test]
    fn boot_considers_other_units() {
        let boot = |file_state, fully_enabled, started_by_others| {
            let unit = unit(LoadState::Loaded, ActiveState::Inactive, Some(file_state));
            of(&Unit { fully_enabled, started_by_others, ..unit }).boot
        };
        assert_eq!(boot(FileState::Static, None, true), Boot::ByOthers);
        assert_eq!(
            boot(FileState::Disabled, None, true),
            Boot::Disabled,
            "it can be enabled itself"
        );
        assert_eq!(boot(FileState::Indirect, Some(true), false), Boot::Enabled);
        assert_eq!(boot(FileState::Indirect, Some(false), true), Boot::Disabled);
        assert_eq!(boot(FileState::Generated, Some(true), true), Boot::Enabled, "an init script");
    }

    #[test]
    fn missing_unit_can_be_masked() {
        let absent = of(&unit(LoadState::NotFound, ActiveState::Inactive, None));
        assert_eq!(
            (absent.exists, absent.boot, absent.mask),
            (false, Boot::Disabled, Mask::Unmasked)
        );
        let masked = of(&unit(LoadState::Masked, ActiveState::Inactive, None));
        assert_eq!((masked.exists, masked.mask), (true, Mask::Masked));
    }

    #[test]
    fn words_name_every_state() {
        let mut unit = unit(LoadState::BadSetting, ActiveState::Failed, None);
        unit.outcome = Some("exit-code".into());
        assert_eq!(of(&unit).words, "failed (dead), exit-code, invalid unit file");
    }
}
