//! Permissions for the functions of `systemd`: for one unit, or for a shared action.

use host_access::{AccessRequest, Domain, HostInterface, Operation, Permission};
use host_drivers::systemd::UnitName;

pub(crate) fn identity(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.identity", Operation::Metadata, "read", unit)
}

pub(crate) fn status(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.status", Operation::Content, "read", unit)
}

pub(crate) fn settled(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.settled", Operation::Content, "read", unit)
}

pub(crate) fn show_log(unit: &UnitName, verb: &'static str) -> AccessRequest {
    unit_request("systemd.show-log", Operation::Content, verb, unit)
}

pub(crate) fn start(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.start", Operation::Change, "start", unit)
}

pub(crate) fn stop(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.stop", Operation::Change, "stop", unit)
}

pub(crate) fn restart(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.restart", Operation::Change, "restart", unit)
}

pub(crate) fn reload(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.reload", Operation::Change, "reload", unit)
}

/// Needs the permission to restart, because it may restart the unit.
pub(crate) fn reload_or_restart(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.reload-or-restart", Operation::Change, "restart", unit)
}

pub(crate) fn reset_failed(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.reset-failed", Operation::Change, "reset-failed", unit)
}

pub(crate) fn enable(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.enable", Operation::Change, "enable", unit)
}

pub(crate) fn disable(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.disable", Operation::Change, "disable", unit)
}

pub(crate) fn mask(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.mask", Operation::Change, "mask", unit)
}

pub(crate) fn unmask(unit: &UnitName) -> AccessRequest {
    unit_request("systemd.unmask", Operation::Change, "unmask", unit)
}

pub(crate) fn daemon_reload() -> AccessRequest {
    AccessRequest::new("systemd.daemon-reload", Operation::Maintenance, "the manager").needs(
        Permission::SharedAction { interface: HostInterface::Systemd, verb: "daemon-reload" },
    )
}

fn unit_request(
    function: &'static str,
    operation: Operation,
    verb: &'static str,
    unit: &UnitName,
) -> AccessRequest {
    AccessRequest::new(function, operation, unit).needs_object(Domain::Unit, verb, unit.as_str())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use host_access::{
        AuthorizationContext, CapabilityRequest, DenialRule, Grant, Permissions, PermittedEffect,
        Phase, authorize,
    };

    use super::*;
    use crate::shared::testing::all_permissions;

    fn permissions(actions: &[&str], requested: &[&str]) -> Permissions {
        let actions = actions.iter().map(|action| (*action).to_owned()).collect();
        let effect = PermittedEffect {
            domain: "unit".into(),
            key: b"demo.service".to_vec(),
            actions,
            qualifier: None,
        };
        let requested: Vec<CapabilityRequest> = requested
            .iter()
            .map(|verb| CapabilityRequest::parse("systemd", verb, "*").unwrap())
            .collect();
        Permissions {
            effects: vec![effect],
            requested: requested.into(),
            ..all_permissions("service.demo")
        }
    }

    fn rule(permissions: &Permissions, phase: Phase, request: AccessRequest) -> Option<DenialRule> {
        let context = AuthorizationContext {
            permissions,
            phase,
            intent_open: true,
            staging_name: None,
            run_as: (0, 0),
        };
        authorize(&context, &request, None).err().map(|denial| denial.rule)
    }

    fn on(request: fn(&UnitName) -> AccessRequest, unit: &str) -> AccessRequest {
        request(&UnitName::parse(unit).unwrap())
    }

    #[test]
    fn start_needs_effect_request_and_grant() {
        let starting = || on(start, "demo.service");
        let all = permissions(&["start"], &["read", "start"]);
        assert_eq!(rule(&all, Phase::Apply, starting()), None);
        assert_eq!(
            rule(&all, Phase::Check, on(status, "demo.service")),
            None,
            "whatever is declared may be read"
        );
        let not_declared = DenialRule::ObjectEffects { domain: Domain::Unit, verb: "start" };
        assert_eq!(rule(&all, Phase::Apply, on(start, "other.service")), Some(not_declared));
        assert!(matches!(
            rule(&all, Phase::Apply, on(stop, "demo.service")),
            Some(DenialRule::ObjectEffects { verb: "stop", .. })
        ));
        let not_asked = permissions(&["start"], &["read"]);
        assert_eq!(
            rule(&not_asked, Phase::Apply, starting()),
            Some(DenialRule::NotAsked { right: "systemd.start".into() })
        );
        let not_granted = Permissions { grant: Arc::new(Grant::none()), ..all };
        assert!(matches!(
            rule(&not_granted, Phase::Apply, starting()),
            Some(DenialRule::ObjectNotGranted { verb: "start", .. })
        ));
    }

    #[test]
    fn reload_or_restart_needs_restart_permission() {
        let reloading = permissions(&["reload"], &["reload", "restart"]);
        assert_eq!(rule(&reloading, Phase::Apply, on(reload, "demo.service")), None);
        let denied_by = rule(&reloading, Phase::Apply, on(reload_or_restart, "demo.service"));
        assert_eq!(
            denied_by,
            Some(DenialRule::ObjectEffects { domain: Domain::Unit, verb: "restart" })
        );
    }

    #[test]
    fn calls_are_limited_to_phases() {
        let all = permissions(&["start"], &["read", "start", "daemon-reload"]);
        let phases = |request: AccessRequest| {
            Phase::ALL
                .into_iter()
                .filter(|phase| rule(&all, *phase, request.clone()).is_none())
                .collect::<Vec<_>>()
        };
        let changing = [Phase::Apply, Phase::Recover];
        assert_eq!(phases(on(start, "demo.service")), changing);
        assert_eq!(phases(daemon_reload()), [Phase::Perform]);
        assert!(!phases(on(status, "demo.service")).contains(&Phase::Inspect));
        assert!(
            phases(on(identity, "demo.service")).contains(&Phase::Inspect),
            "claims depend on it"
        );
        let denied_by = rule(&all, Phase::Check, on(start, "demo.service"));
        assert_eq!(
            denied_by,
            Some(DenialRule::Phase { phase: Phase::Check, operation: Operation::Change })
        );
    }
}
