//! Desired state of a service.

use runtime_sdk::{AttributeType, Diagnostic, Effect, Footprint, ResourceId};
use serde::{Deserialize, Serialize};

use crate::name::ServiceName;

/// Desired activity of a service. It has no default: if omitted, the activity is not managed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk::Ensure)]
#[ensure(nullable)]
pub enum Ensure {
    /// The service runs.
    #[ensure(alias = "started")]
    Running,
    /// The service does not run. It stays installed, and is neither disabled nor masked by this.
    Stopped,
}

/// Action when a resource that the service subscribes to has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, AttributeType)]
pub enum OnRefresh {
    /// Stop and start the service.
    Restart,
    /// Reload its configuration. Fails if the service cannot reload.
    Reload,
    /// Reload its configuration if possible, otherwise restart the service.
    ReloadOrRestart,
}

/// Desired state of a service. `None` keeps the value on the node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub name: ServiceName,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ensure: Option<Ensure>,
    /// True if the service starts at boot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// True if starting the service is made impossible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub masked: Option<bool>,
    pub on_refresh: OnRefresh,
    /// Resources whose changes need only a reload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reload_on: Option<Vec<ResourceId>>,
    /// True if systemd loads changed unit files before this service is started.
    pub daemon_reload: bool,
}

impl Desired {
    /// Returns true if the service must run.
    pub fn runs(&self) -> bool {
        self.ensure == Some(Ensure::Running)
    }

    /// Returns true unless the service must be stopped or masked. A refresh then restarts it, if it runs.
    pub fn may_run(&self) -> bool {
        self.ensure != Some(Ensure::Stopped) && self.masked != Some(true)
    }

    /// Returns true if any attribute of the service is managed.
    pub fn changes_anything(&self) -> bool {
        self.ensure.is_some() || self.enabled.is_some() || self.masked.is_some()
    }

    /// Returns true if the desired state depends on the definition of the service. Stopping or
    /// disabling a service does not need it.
    pub fn needs_definition(&self) -> bool {
        self.runs() || self.enabled == Some(true)
    }

    /// Returns the effect on the service, with all actions that reaching the desired state may
    /// need.
    pub fn footprint(&self) -> Footprint {
        let mut verbs = vec!["read"];
        match self.ensure {
            Some(Ensure::Running) => verbs.extend(["start", "reset-failed"]),
            Some(Ensure::Stopped) => verbs.push("stop"),
            None => {}
        }
        if self.may_run() {
            verbs.push(match self.on_refresh {
                OnRefresh::Restart | OnRefresh::ReloadOrRestart => "restart",
                OnRefresh::Reload => "reload",
            });
            verbs.extend(self.reload_on.as_ref().map(|_| "reload"));
        }
        verbs.extend(self.enabled.map(|enabled| if enabled { "enable" } else { "disable" }));
        verbs.extend(self.masked.map(|masked| if masked { "mask" } else { "unmask" }));
        Footprint::empty().effect(Effect::unit(self.name.unit(), &verbs))
    }

    /// Rejects invalid combinations that no init system supports.
    pub fn check(&self) -> Result<(), Diagnostic> {
        if ServiceName::parse("name", self.name.unit())? != self.name {
            return Err(Diagnostic::at("name", "`name` is not in its canonical form"));
        }
        if self.reload_on.is_some() && (!self.may_run() || self.on_refresh != OnRefresh::Restart) {
            return Err(Diagnostic::at(
                "reload_on",
                "`reload_on` needs a service that may run, and no other `on_refresh` than `restart`",
            ));
        }
        let contradicts = |what: &str| {
            Err(Diagnostic::at("masked", format!("a masked service cannot be {what}"))
                .hint("remove `masked` or the other attribute"))
        };
        match (self.masked, self.runs(), self.enabled) {
            (Some(true), true, _) => contradicts("running"),
            (Some(true), _, Some(true)) => contradicts("enabled"),
            // The default is accepted, since it has no effect.
            _ if !self.may_run() && self.on_refresh != OnRefresh::Restart => Err(Diagnostic::at(
                "on_refresh",
                "`on_refresh` has no effect on a stopped or masked service",
            )
            .hint("remove `on_refresh`")),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn desired(
        ensure: Option<Ensure>,
        enabled: Option<bool>,
        masked: Option<bool>,
    ) -> Desired {
        let name = ServiceName::parse("name", "demo").unwrap();
        Desired {
            name,
            ensure,
            enabled,
            masked,
            on_refresh: OnRefresh::Restart,
            reload_on: None,
            daemon_reload: true,
        }
    }

    fn verbs(desired: &Desired) -> String {
        desired.footprint().effects[0].actions.join(" ")
    }

    #[test]
    fn footprint_has_only_needed_actions() {
        assert_eq!(verbs(&desired(None, None, None)), "read restart");
        assert_eq!(
            verbs(&desired(Some(Ensure::Running), Some(true), None)),
            "read start reset-failed restart enable"
        );
        assert_eq!(
            verbs(&desired(Some(Ensure::Stopped), Some(false), Some(true))),
            "read stop disable mask"
        );
        let reload = Desired {
            on_refresh: OnRefresh::Reload,
            ..desired(Some(Ensure::Running), None, Some(false))
        };
        assert_eq!(verbs(&reload), "read start reset-failed reload unmask");
        assert_eq!(desired(None, None, None).footprint().effects[0].key, b"demo.service");
    }

    #[test]
    fn check_rejects_contradictions() {
        assert!(desired(Some(Ensure::Stopped), Some(false), Some(true)).check().is_ok());
        assert!(desired(Some(Ensure::Running), None, Some(true)).check().is_err());
        assert!(desired(None, Some(true), Some(true)).check().is_err());
    }

    #[test]
    fn only_starting_needs_definition() {
        assert!(desired(Some(Ensure::Running), None, None).needs_definition());
        assert!(desired(None, Some(true), None).needs_definition());
        assert!(!desired(Some(Ensure::Stopped), Some(false), Some(true)).needs_definition());
    }
}
