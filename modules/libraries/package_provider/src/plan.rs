//! Determines the steps from the observed to the desired state, for all providers alike. Makes no
//! host calls.

use runtime_sdk::packages::ChangeKind;

use crate::desired::{Desired, Ensure};
use crate::observation::{Observation, State, VersionOrder};

/// Returns the steps to the desired state, or an empty list if nothing differs.
pub fn steps(desired: &Desired, found: &Observation) -> Vec<ChangeKind> {
    let mut steps: Vec<ChangeKind> = version_step(desired, found).into_iter().collect();
    steps.extend(match desired.hold {
        Some(true) if !found.held => Some(ChangeKind::Hold),
        Some(false) if found.held => Some(ChangeKind::Unhold),
        _ => None,
    });
    steps
}

fn version_step(desired: &Desired, found: &Observation) -> Option<ChangeKind> {
    let version = desired.version.clone();
    match (desired.ensure, found.state) {
        (Ensure::Absent, State::Installed | State::Partial) => Some(ChangeKind::Remove),
        (Ensure::Purged, State::Installed | State::Partial | State::ConfigurationFiles) => {
            Some(ChangeKind::Purge)
        }
        (Ensure::Absent | Ensure::Purged, _) => None,
        (_, State::Installed) => match (found.order, desired.ensure) {
            (Some(VersionOrder::Lower), _) => Some(ChangeKind::Upgrade(version)),
            (Some(VersionOrder::Higher), Ensure::Present) => {
                if desired.allow_downgrade {
                    version.map(ChangeKind::Downgrade)
                } else {
                    None
                }
            }
            // Installing an installed package marks it as wanted.
            _ => found.automatic.then_some(ChangeKind::Install(version)),
        },
        _ => Some(ChangeKind::Install(version)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn desired(ensure: Ensure, version: Option<&str>) -> Desired {
        Desired {
            version: version.map(str::to_owned),
            allow_downgrade: true,
            ..Desired::plain("demo", ensure)
        }
    }

    fn found(state: State, order: Option<VersionOrder>) -> Observation {
        Observation {
            state,
            detail: None,
            installed_version: None,
            architecture: None,
            held: false,
            automatic: false,
            target_version: None,
            target_version_unconfirmed: false,
            needs_index_update: false,
            advice: None,
            order,
        }
    }

    #[test]
    fn state_determines_step() {
        use State::{Absent, ConfigurationFiles, Installed, Partial};
        use VersionOrder::{Equal, Higher, Lower};
        let one = |ensure, version, state, order| {
            steps(&desired(ensure, version), &found(state, order)).pop()
        };
        let two = || Some("2".to_owned());
        assert_eq!(one(Ensure::Present, None, Absent, None), Some(ChangeKind::Install(None)));
        assert_eq!(
            one(Ensure::Present, None, ConfigurationFiles, None),
            Some(ChangeKind::Install(None))
        );
        assert_eq!(one(Ensure::Present, None, Partial, None), Some(ChangeKind::Install(None)));
        assert_eq!(one(Ensure::Present, None, Installed, Some(Equal)), None);
        assert_eq!(
            one(Ensure::Present, Some("2"), Installed, Some(Lower)),
            Some(ChangeKind::Upgrade(two()))
        );
        assert_eq!(
            one(Ensure::Present, Some("2"), Installed, Some(Higher)),
            Some(ChangeKind::Downgrade("2".into()))
        );
        assert_eq!(
            one(Ensure::Latest, None, Installed, Some(Lower)),
            Some(ChangeKind::Upgrade(None))
        );
        assert_eq!(one(Ensure::Latest, None, Installed, Some(Higher)), None, "a newer one stays");
        assert_eq!(one(Ensure::Latest, None, Installed, None), None);
        assert_eq!(one(Ensure::Absent, None, Installed, None), Some(ChangeKind::Remove));
        assert_eq!(one(Ensure::Absent, None, ConfigurationFiles, None), None);
        assert_eq!(one(Ensure::Purged, None, ConfigurationFiles, None), Some(ChangeKind::Purge));
        assert_eq!(one(Ensure::Purged, None, Absent, None), None);
    }

    #[test]
    fn automatic_package_is_marked_manual() {
        let automatic = |order| Observation { automatic: true, ..found(State::Installed, order) };
        assert_eq!(
            steps(&desired(Ensure::Present, None), &automatic(None)),
            [ChangeKind::Install(None)]
        );
        assert_eq!(
            steps(&desired(Ensure::Latest, None), &automatic(Some(VersionOrder::Lower))),
            [ChangeKind::Upgrade(None)]
        );
        assert_eq!(steps(&desired(Ensure::Absent, None), &automatic(None)), [ChangeKind::Remove]);
    }

    #[test]
    fn hold_follows_installation() {
        let desired = Desired { hold: Some(true), ..desired(Ensure::Present, None) };
        assert_eq!(
            steps(&desired, &found(State::Absent, None)),
            [ChangeKind::Install(None), ChangeKind::Hold]
        );
        let held = Observation { held: true, ..found(State::Installed, None) };
        assert_eq!(steps(&desired, &held), []);
        assert_eq!(steps(&Desired { hold: Some(false), ..desired }, &held), [ChangeKind::Unhold]);
    }
}
