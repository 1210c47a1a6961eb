//! Compares the desired with the observed state, for plans and for verification. Makes no host
//! calls.

use runtime_sdk::{
    Change, Diagnostic, EffectClass, Ensure as _, Failure, LifecycleError, NodeResult,
};
use serde_json::{Value, json};
use service_provider::{Activity, Boot, Desired, Ensure, Mask, Observation};

/// Changes to a service, and the error for a difference that cannot be changed.
#[derive(Debug, Default)]
pub struct Differences {
    /// Differences that can be changed.
    pub changes: Vec<Change>,
    /// Error for the first attribute that differs and cannot be changed. The other changes are made
    /// anyway.
    pub refusal: Option<Diagnostic>,
}

/// Compares a service with its declaration.
pub fn differences(desired: &Desired, found: &Observation) -> NodeResult<Differences> {
    let mut differences = Differences::default();
    for attribute in [
        compare_mask(desired, found),
        compare_activity(desired, found),
        compare_boot(desired, found),
    ] {
        match attribute {
            AttributeComparison::AsDesired => {}
            AttributeComparison::Differs { name, before, after, reason } => {
                differences.changes.push(Change::new(name, before, Some(after), reason)?);
            }
            AttributeComparison::Refused(why) => {
                differences.refusal = differences.refusal.or(Some(why))
            }
        }
    }
    Ok(differences)
}

impl Differences {
    /// Returns the refusal as an error. Called if the service has no other differences.
    pub fn fail_if_refused(self, effect_class: EffectClass) -> NodeResult<()> {
        match self.refusal {
            Some(diagnostic) => Err(LifecycleError::Failed(Failure { effect_class, diagnostic })),
            None => Ok(()),
        }
    }
}

/// Result of comparing one attribute.
enum AttributeComparison {
    AsDesired,
    Differs { name: &'static str, before: Option<Value>, after: Value, reason: String },
    Refused(Diagnostic),
}

fn refuse(attribute: &str, message: impl Into<String>, hint: &str) -> AttributeComparison {
    AttributeComparison::Refused(Diagnostic::at(attribute, message).hint(hint))
}

/// Returns true if the service is masked and stays so.
fn stays_masked(desired: &Desired, found: &Observation) -> bool {
    found.mask != Mask::Unmasked && desired.masked != Some(false)
}

fn compare_activity(desired: &Desired, found: &Observation) -> AttributeComparison {
    let Some(ensure) = desired.ensure else { return AttributeComparison::AsDesired };
    if let (Ensure::Running, Some(part)) = (ensure, found.parts_down.first()) {
        let before = Some(json!(Activity::Failed));
        let after = json!(ensure.as_str());
        let reason = format!("its part `{part}` is down");
        return AttributeComparison::Differs { name: "ensure", before, after, reason };
    }
    let reason = match (ensure, found.activity) {
        (Ensure::Running, Activity::Running)
        | (Ensure::Stopped, Activity::Stopped | Activity::Failed) => {
            return AttributeComparison::AsDesired;
        }
        (Ensure::Running, _) if stays_masked(desired, found) => {
            return refuse(
                "ensure",
                "the service is masked, so it cannot be started",
                "set `masked = false` to unmask it",
            );
        }
        (Ensure::Running, _) if !found.exists => "does not exist yet".to_owned(),
        (Ensure::Running, Activity::Failed) => format!("has failed: {}", found.words),
        (Ensure::Running, _) => format!("is not running: {}", found.words),
        (Ensure::Stopped, _) => format!("is not stopped: {}", found.words),
    };
    let before = found.exists.then(|| json!(found.activity));
    AttributeComparison::Differs { name: "ensure", before, after: json!(ensure.as_str()), reason }
}

fn compare_boot(desired: &Desired, found: &Observation) -> AttributeComparison {
    let Some(declared) = desired.enabled else { return AttributeComparison::AsDesired };
    let reason = match (declared, found.boot) {
        (true, Boot::Enabled | Boot::ByOthers | Boot::ByPackage)
        | (false, Boot::Disabled | Boot::ByOthers | Boot::Static) => {
            return AttributeComparison::AsDesired;
        }
        (true, _) if stays_masked(desired, found) => {
            return refuse(
                "enabled",
                "the service is masked, so it cannot be enabled",
                "set `masked = false` to unmask it",
            );
        }
        (true, Boot::Static) => {
            let message = "the service cannot be enabled: its definition does not support this, and no other unit starts it";
            return refuse(
                "enabled",
                message,
                "remove `enabled`, or enable a unit that starts the service",
            );
        }
        (false, Boot::ByPackage) => {
            return refuse(
                "enabled",
                "the service cannot be disabled: its package starts it at boot",
                "set `masked = true`",
            );
        }
        (true, Boot::Elsewhere) => "lacks a link of its `[Install]` section",
        (true, Boot::UntilReboot) => "is enabled only until the next boot",
        (true, Boot::Disabled) if !found.exists => "does not exist yet",
        (true, Boot::Disabled) => "is not enabled",
        (false, Boot::Enabled | Boot::UntilReboot | Boot::Elsewhere) => "is enabled",
    };
    let before = found.exists.then(|| json!(found.boot == Boot::Enabled));
    AttributeComparison::Differs {
        name: "enabled",
        before,
        after: json!(declared),
        reason: reason.to_owned(),
    }
}

fn compare_mask(desired: &Desired, found: &Observation) -> AttributeComparison {
    let Some(declared) = desired.masked else { return AttributeComparison::AsDesired };
    let reason = match (declared, found.mask) {
        (true, Mask::Masked) | (false, Mask::Unmasked) => return AttributeComparison::AsDesired,
        (true, Mask::UntilReboot) => "is masked only until the next boot",
        (true, Mask::Unmasked) => "is not masked",
        (false, _) => "is masked",
    };
    let before = Some(json!(found.mask == Mask::Masked));
    AttributeComparison::Differs {
        name: "masked",
        before,
        after: json!(declared),
        reason: reason.to_owned(),
    }
}
