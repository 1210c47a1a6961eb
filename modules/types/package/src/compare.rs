//! Compares the desired with the observed state, for plans and for verification. Makes no host
//! calls.

use package_provider::{Desired, Ensure, Observation, State, VersionOrder, WhenHeld};
use runtime_sdk::node::unchanged;
use runtime_sdk::{Change, Diagnostic, Ensure as _, NodeResult};
use serde_json::json;

/// Returns the differences, or an empty list if the package is as desired.
///
/// # Errors
/// If the change is a downgrade that is not allowed, or if the package manager holds the package
/// and `when_held` is `fail`.
pub fn changes(desired: &Desired, found: &Observation) -> NodeResult<Vec<Change>> {
    let mut changes = changes_blocked_by_hold(desired, found)?;
    if !changes.is_empty()
        && found.held
        && desired.when_held == WhenHeld::Fail
        && desired.hold != Some(false)
    {
        let message = format!(
            "the package manager holds the package at {}",
            found.installed_version.as_deref().unwrap_or("its version")
        );
        return Err(unchanged(Diagnostic::new(message).hint(
            "set `hold = false` to release the hold, or set `when_held` to `keep` or `change`",
        )));
    }
    changes.extend(manual_mark_change(desired, found)?);
    changes.extend(hold_change(desired, found)?);
    Ok(changes)
}

/// Returns the changes that the package manager does not make to a held package.
fn changes_blocked_by_hold(desired: &Desired, found: &Observation) -> NodeResult<Vec<Change>> {
    Ok(ensure_change(desired, found)?.into_iter().chain(version_change(desired, found)?).collect())
}

/// Returns the reason for skipping all changes to a held package, if `when_held` is `keep`.
pub fn hold_reason(desired: &Desired, found: &Observation) -> NodeResult<Option<String>> {
    let keeps = desired.when_held == WhenHeld::Keep && found.held && desired.hold != Some(false);
    if !keeps || changes_blocked_by_hold(desired, found)?.is_empty() {
        return Ok(None);
    }
    let version = found.installed_version.as_deref().unwrap_or("its version");
    Ok(Some(format!(
        "the package manager holds the package at {version}, and `when_held` is `keep`"
    )))
}

fn state_name(state: State) -> &'static str {
    match state {
        State::Absent => "absent",
        State::ConfigurationFiles => "configuration-files",
        State::Partial => "partial",
        State::Installed => "present",
    }
}

fn ensure_change(desired: &Desired, found: &Observation) -> NodeResult<Option<Change>> {
    let reason = match (desired.ensure, found.state) {
        (Ensure::Present | Ensure::Latest, State::Installed)
        | (Ensure::Absent, State::Absent | State::ConfigurationFiles)
        | (Ensure::Purged, State::Absent) => return Ok(None),
        (Ensure::Present | Ensure::Latest, State::Absent) => "is not installed".to_owned(),
        (Ensure::Present | Ensure::Latest, State::ConfigurationFiles) => {
            "was removed, but its configuration files remain".to_owned()
        }
        (Ensure::Present | Ensure::Latest, State::Partial) => {
            format!(
                "the installation is incomplete ({})",
                found.detail.as_deref().unwrap_or("partly installed")
            )
        }
        (Ensure::Absent | Ensure::Purged, State::Installed | State::Partial) => {
            "is installed".to_owned()
        }
        (Ensure::Purged, State::ConfigurationFiles) => "its configuration files remain".to_owned(),
    };
    Change::new(
        "ensure",
        Some(json!(state_name(found.state))),
        Some(json!(desired.ensure.as_str())),
        reason,
    )
    .map(Some)
}

fn version_change(desired: &Desired, found: &Observation) -> NodeResult<Option<Change>> {
    let installed = found.installed_version.as_ref().map(|version| json!(version));
    let target = found.target_version.as_ref().map(|version| json!(version));
    if !desired.ensure.installs() {
        return installed.map_or(Ok(None), |installed| {
            Change::new("version", Some(installed), None, "removed with the package").map(Some)
        });
    }
    if found.state != State::Installed {
        return target.map_or(Ok(None), |target| {
            Change::new("version", None, Some(target), "set on installation").map(Some)
        });
    }
    match found.order {
        Some(VersionOrder::Lower) => {
            let reason = if desired.ensure == Ensure::Latest {
                "a higher version is available"
            } else {
                "a lower version is installed"
            };
            Change::new("version", installed, target, reason).map(Some)
        }
        Some(VersionOrder::Higher)
            if desired.ensure == Ensure::Present && desired.allow_downgrade =>
        {
            Change::new("version", installed, target, "a higher version is installed").map(Some)
        }
        Some(VersionOrder::Higher) if desired.ensure == Ensure::Present => {
            let message = "a higher version is installed, and downgrades are not allowed";
            Err(unchanged(
                Diagnostic::at("version", message)
                    .hint("set `allow_downgrade = true`, or declare the higher version"),
            ))
        }
        _ => Ok(None),
    }
}

/// Returns the change that marks an automatically installed package as wanted. Without the mark,
/// the package manager may remove it together with the packages that needed it.
fn manual_mark_change(desired: &Desired, found: &Observation) -> NodeResult<Option<Change>> {
    if !desired.ensure.installs() || found.state != State::Installed || !found.automatic {
        return Ok(None);
    }
    let reason = "installed as a dependency, so the package manager may remove it";
    Change::new("ensure", Some(json!("automatic")), Some(json!(desired.ensure.as_str())), reason)
        .map(Some)
}

fn hold_change(desired: &Desired, found: &Observation) -> NodeResult<Option<Change>> {
    match desired.hold {
        Some(declared) if declared != found.held => {
            let reason = if declared {
                "the package manager does not hold the package"
            } else {
                "the package manager holds the package"
            };
            Change::new("hold", Some(json!(found.held)), Some(json!(declared)), reason).map(Some)
        }
        _ => Ok(None),
    }
}
