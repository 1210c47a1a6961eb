//! Determines the steps from the observed to the desired state, and runs them in order.

use runtime_sdk::node::unchanged;
use runtime_sdk::{Diagnostic, EffectClass, LifecycleError, NodeResult, Outcome, Progress};

use crate::desired::{Desired, Ensure, OnRefresh};
use crate::observation::{Activity, Boot, Mask, Observation};

/// One request to the init system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names describe the steps")]
pub enum ServiceStep {
    Unmask,
    Enable,
    Disable,
    /// Reset the failed state, so that the service can be started.
    ForgetFailure,
    Start,
    Stop,
    Mask,
    Restart,
    Reload,
    ReloadOrRestart,
}

/// Returns the steps to the desired state in order, or an empty list if nothing differs. Unmasking
/// comes first and masking last, since a masked service cannot be started.
pub fn steps(desired: &Desired, found: &Observation) -> Vec<ServiceStep> {
    let mut steps = Vec::new();
    if desired.masked == Some(false) && found.mask != Mask::Unmasked {
        steps.push(ServiceStep::Unmask);
    }
    steps.extend(match (desired.enabled, found.boot) {
        (Some(true), Boot::Disabled | Boot::UntilReboot | Boot::Elsewhere) => {
            Some(ServiceStep::Enable)
        }
        (Some(false), Boot::Enabled | Boot::UntilReboot | Boot::Elsewhere) => {
            Some(ServiceStep::Disable)
        }
        _ => None,
    });
    match (desired.ensure, found.activity) {
        (Some(Ensure::Running), Activity::Failed) => {
            steps.extend([ServiceStep::ForgetFailure, ServiceStep::Start])
        }
        (Some(Ensure::Running), Activity::Stopped | Activity::Changing) => {
            steps.push(ServiceStep::Start)
        }
        // Starting a running service starts the parts that it wants.
        (Some(Ensure::Running), Activity::Running) if !found.parts_down.is_empty() => {
            steps.push(ServiceStep::Start)
        }
        (Some(Ensure::Stopped), Activity::Running | Activity::Changing) => {
            steps.push(ServiceStep::Stop)
        }
        _ => {}
    }
    if desired.masked == Some(true) && found.mask != Mask::Masked {
        steps.push(ServiceStep::Mask);
    }
    steps
}

/// Returns true if the steps start the whole service, so that it needs no refresh.
pub fn starts_anew(desired: &Desired, found: &Observation) -> bool {
    desired.runs() && found.activity != Activity::Running
}

/// Runs the steps. `take` requests one of them from the init system.
pub fn converge(
    desired: &Desired,
    found: &Observation,
    mut take: impl FnMut(ServiceStep, &mut Progress) -> NodeResult<()>,
) -> NodeResult<Outcome> {
    let steps = steps(desired, found);
    if !found.exists
        && steps.iter().any(|step| matches!(step, ServiceStep::Enable | ServiceStep::Start))
    {
        return Err(unchanged(
            Diagnostic::at("name", "the service does not exist on this node").hint(
                "declare the package or file that provides the service, and add it to `require`",
            ),
        ));
    }
    let mut progress = Progress::new();
    let mut boot_failure = None;
    for step in &steps {
        match take(*step, &mut progress) {
            // The service can run even if this step fails.
            Err(LifecycleError::Failed(failure))
                if matches!(step, ServiceStep::Enable | ServiceStep::Disable) =>
            {
                boot_failure = Some(failure)
            }
            taken => taken?,
        }
    }
    if let Some(failure) = boot_failure {
        return Err(match failure.effect_class {
            EffectClass::BeforeChange => progress.failed(failure.diagnostic),
            _ => LifecycleError::Failed(failure),
        });
    }
    Ok(Outcome { handled_refresh: starts_anew(desired, found), ..Outcome::changed() })
}

/// Runs the declared action for a changed subscription.
pub fn refresh(
    desired: &Desired,
    take: impl FnOnce(ServiceStep, &mut Progress) -> NodeResult<()>,
) -> NodeResult<Outcome> {
    let step = match desired.on_refresh {
        OnRefresh::Restart => ServiceStep::Restart,
        OnRefresh::Reload => ServiceStep::Reload,
        OnRefresh::ReloadOrRestart => ServiceStep::ReloadOrRestart,
    };
    take(step, &mut Progress::new())?;
    Ok(Outcome { executed: true, ..Outcome::changed() })
}

#[cfg(test)]
mod tests {
    use runtime_sdk::HostError;

    use super::*;
    use crate::desired::tests::desired;

    fn found(activity: Activity, boot: Boot, mask: Mask) -> Observation {
        Observation {
            exists: true,
            activity,
            words: "x".into(),
            boot,
            mask,
            definition_changed: false,
            may_be_generated: false,
            parts_down: Vec::new(),
        }
    }

    #[test]
    fn difference_determines_steps() {
        use Activity::{Changing, Failed, Running, Stopped};
        let of = |ensure, activity| {
            steps(
                &desired(Some(ensure), None, None),
                &found(activity, Boot::Disabled, Mask::Unmasked),
            )
        };
        assert_eq!(of(Ensure::Running, Running), []);
        assert_eq!(of(Ensure::Running, Stopped), [ServiceStep::Start]);
        assert_eq!(of(Ensure::Running, Changing), [ServiceStep::Start]);
        assert_eq!(of(Ensure::Running, Failed), [ServiceStep::ForgetFailure, ServiceStep::Start]);
        assert_eq!(of(Ensure::Stopped, Stopped), []);
        assert_eq!(of(Ensure::Stopped, Failed), [], "what has failed does not run");
        assert_eq!(of(Ensure::Stopped, Running), [ServiceStep::Stop]);
        assert_eq!(of(Ensure::Stopped, Changing), [ServiceStep::Stop], "it would be started again");
        let boot = |enabled, boot| {
            steps(&desired(None, Some(enabled), None), &found(Running, boot, Mask::Unmasked))
        };
        assert_eq!(boot(true, Boot::UntilReboot), [ServiceStep::Enable]);
        assert_eq!(boot(false, Boot::UntilReboot), [ServiceStep::Disable]);
        assert_eq!(boot(false, Boot::Static), []);
        let nothing = desired(None, None, None);
        assert_eq!(
            steps(&nothing, &found(Failed, Boot::Enabled, Mask::Masked)),
            [],
            "what is omitted stays"
        );
    }

    #[test]
    fn unmask_is_first_mask_is_last() {
        let start = desired(Some(Ensure::Running), Some(true), Some(false));
        let masked = found(Activity::Stopped, Boot::Disabled, Mask::UntilReboot);
        assert_eq!(
            steps(&start, &masked),
            [ServiceStep::Unmask, ServiceStep::Enable, ServiceStep::Start]
        );
        let end = desired(Some(Ensure::Stopped), Some(false), Some(true));
        let running = found(Activity::Running, Boot::Enabled, Mask::Unmasked);
        assert_eq!(
            steps(&end, &running),
            [ServiceStep::Disable, ServiceStep::Stop, ServiceStep::Mask]
        );
    }

    #[test]
    fn only_start_handles_refresh() {
        let start = desired(Some(Ensure::Running), Some(true), None);
        let run = |found: &Observation| {
            let mut taken = Vec::new();
            let outcome = converge(&start, found, |step, _| {
                taken.push(step);
                Ok(())
            });
            (taken, outcome.unwrap().handled_refresh)
        };
        let stopped = found(Activity::Stopped, Boot::Enabled, Mask::Unmasked);
        assert_eq!(run(&stopped), (vec![ServiceStep::Start], true));
        let running = found(Activity::Running, Boot::Disabled, Mask::Unmasked);
        assert_eq!(run(&running), (vec![ServiceStep::Enable], false));
    }

    #[test]
    fn service_starts_although_enabling_fails() {
        let start = desired(Some(Ensure::Running), Some(true), None);
        let stopped = found(Activity::Stopped, Boot::Disabled, Mask::Unmasked);
        let mut taken = Vec::new();
        let error = converge(&start, &stopped, |step, progress| {
            taken.push(step);
            let answer =
                if step == ServiceStep::Enable { Err(HostError::AlreadyExists) } else { Ok(()) };
            progress.stepwise("do it", answer)
        });
        let LifecycleError::Failed(failure) = error.unwrap_err() else { panic!() };
        assert_eq!(
            (taken, failure.effect_class),
            (vec![ServiceStep::Enable, ServiceStep::Start], EffectClass::PartialChange)
        );
    }

    #[test]
    fn missing_service_cannot_be_started() {
        let absent = Observation {
            exists: false,
            ..found(Activity::Stopped, Boot::Disabled, Mask::Unmasked)
        };
        let error = converge(&desired(Some(Ensure::Running), None, None), &absent, |_, _| {
            unreachable!("nothing is asked for")
        });
        let LifecycleError::Failed(failure) = error.unwrap_err() else { panic!() };
        assert_eq!(failure.effect_class, EffectClass::BeforeChange);
        let running = Observation { activity: Activity::Running, ..absent };
        assert!(
            converge(&desired(Some(Ensure::Stopped), None, None), &running, |_, _| Ok(())).is_ok()
        );
    }

    #[test]
    fn refresh_runs_declared_action() {
        for (on_refresh, step) in [
            (OnRefresh::Restart, ServiceStep::Restart),
            (OnRefresh::Reload, ServiceStep::Reload),
            (OnRefresh::ReloadOrRestart, ServiceStep::ReloadOrRestart),
        ] {
            let desired = Desired { on_refresh, ..desired(Some(Ensure::Running), None, None) };
            let mut taken = None;
            let outcome = refresh(&desired, |step, _| {
                taken = Some(step);
                Ok(())
            });
            assert_eq!((taken, outcome.unwrap().executed), (Some(step), true));
        }
    }
}
