//! Tests the meaning of declarations, and the plan for each observed state.

use runtime_sdk::testing::{Declaration, Peers, any_digest, compile, foreign};
use runtime_sdk::{CheckResult, DefinitionError, Edge, LifecycleError};
use service_provider::{Activity, Boot, DAEMON_RELOAD, Desired, Identity, Mask, Observation};

use crate::{Service, claims, plan};

fn declared() -> Declaration {
    Declaration::new().set("name", "demo")
}

fn desired(declaration: Declaration) -> Desired {
    compile::<Service>(&declaration, any_digest).unwrap()
}

fn running() -> Desired {
    desired(declared().set("ensure", "running"))
}

fn found(activity: Activity, boot: Boot, mask: Mask) -> Observation {
    let words = "active (running)".to_owned();
    Observation {
        may_be_generated: false,
        parts_down: Vec::new(),
        exists: true,
        activity,
        words,
        boot,
        mask,
        definition_changed: false,
    }
}

fn up() -> Observation {
    found(Activity::Running, Boot::Enabled, Mask::Unmasked)
}

/// Returns the differing attributes with their reasons, or the message of a refusal.
fn summary(desired: &Desired, found: Observation) -> Vec<String> {
    match plan(desired, found) {
        Ok(CheckResult::InSync(_)) => Vec::new(),
        Ok(CheckResult::NeedsApply(needed)) => needed
            .changes
            .iter()
            .map(|change| format!("{}: {}", change.attribute, change.reason))
            .collect(),
        Err(LifecycleError::Failed(failure)) => {
            vec![format!("refused: {}", failure.diagnostic.message)]
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn description_is_valid() {
    runtime_sdk::testing::check_description::<Service>();
}

#[test]
fn omitted_attributes_are_ignored() {
    let nothing = desired(declared());
    for found in [up(), found(Activity::Failed, Boot::Static, Mask::Masked)] {
        assert_eq!(summary(&nothing, found), [""; 0]);
    }
    let null = desired(declared().set("ensure", serde_json::Value::Null));
    assert_eq!(null, nothing);
}

#[test]
fn on_refresh_requires_service_that_may_run() {
    let refusal = |declaration: Declaration| match compile::<Service>(&declaration, any_digest) {
        Err(DefinitionError::Invalid(mut all)) => all.remove(0).attribute,
        other => panic!("{other:?}"),
    };
    for declaration in [declared().set("ensure", "stopped"), declared().set("masked", true)] {
        assert_eq!(refusal(declaration.set("on_refresh", "reload")).as_deref(), Some("on_refresh"));
    }
    assert_eq!(
        desired(declared().set("ensure", "stopped").set("on_refresh", "restart")),
        desired(declared().set("ensure", "stopped"))
    );
    assert_eq!(
        desired(declared().set("ensure", "running").set("on_refresh", "restart")),
        running()
    );
}

#[test]
fn equivalent_spellings_compile_alike() {
    let one = desired(Declaration::new().set("name", "demo.service").set("state", "stopped"));
    assert_eq!(one, desired(declared().set("ensure", "stopped")));
}

#[test]
fn differences_have_reasons() {
    use Activity::{Changing, Failed, Running, Stopped};
    let of = |desired: &Desired, activity| {
        summary(desired, found(activity, Boot::Disabled, Mask::Unmasked))
    };
    assert_eq!(of(&running(), Running), [""; 0]);
    assert_eq!(of(&running(), Stopped), ["ensure: is not running: active (running)"]);
    assert_eq!(of(&running(), Failed), ["ensure: has failed: active (running)"]);
    let stopped = desired(declared().set("ensure", "stopped"));
    assert_eq!(of(&stopped, Failed), [""; 0], "stopped is not running");
    assert_eq!(of(&stopped, Changing), ["ensure: is not stopped: active (running)"]);
    let enabled = desired(declared().set("enabled", true));
    assert_eq!(of(&enabled, Stopped), ["enabled: is not enabled"]);
    let reboot = |boot| summary(&enabled, found(Running, boot, Mask::Unmasked));
    assert_eq!(reboot(Boot::UntilReboot), ["enabled: is enabled only until the next boot"]);
    assert!(reboot(Boot::Static)[0].starts_with("refused: the service cannot be enabled"));
    let disabled = desired(declared().set("enabled", false));
    assert_eq!(summary(&disabled, found(Running, Boot::Static, Mask::Unmasked)), [""; 0]);
    for resource in [&enabled, &disabled] {
        assert_eq!(
            summary(resource, found(Running, Boot::ByOthers, Mask::Unmasked)),
            [""; 0],
            "others start it"
        );
    }
    let masked = desired(declared().set("masked", true));
    assert_eq!(
        summary(&masked, found(Stopped, Boot::Disabled, Mask::UntilReboot)),
        ["masked: is masked only until the next boot"]
    );
}

#[test]
fn mask_is_removed_only_if_declared() {
    let masked = || found(Activity::Stopped, Boot::Disabled, Mask::Masked);
    assert_eq!(
        summary(&running(), masked()),
        ["refused: the service is masked, so it cannot be started"]
    );
    let both = desired(declared().set("ensure", "running").set("masked", false));
    assert_eq!(
        summary(&both, masked()),
        ["masked: is masked", "ensure: is not running: active (running)"]
    );
}

#[test]
fn static_service_is_still_started() {
    let both = desired(declared().set("ensure", "running").set("enabled", true));
    let found = |activity| found(activity, Boot::Static, Mask::Unmasked);
    let CheckResult::NeedsApply(needed) = plan(&both, found(Activity::Stopped)).unwrap() else {
        panic!()
    };
    assert_eq!(
        needed.changes.iter().map(|change| change.attribute.as_str()).collect::<Vec<_>>(),
        ["ensure"]
    );
    assert!(needed.incomplete_preview.unwrap().starts_with("the service cannot be enabled"));
    assert!(
        summary(&both, found(Activity::Running))[0]
            .starts_with("refused: the service cannot be enabled"),
        "and then it fails"
    );
}

#[test]
fn only_running_service_is_refreshable() {
    let refreshable = |desired: &Desired| match plan(desired, up()).unwrap() {
        CheckResult::InSync(reading) => reading.refreshable,
        other => panic!("{other:?}"),
    };
    assert!(refreshable(&running()));
    assert!(refreshable(&desired(declared().set("enabled", true))));
}

#[test]
fn only_start_covers_refresh() {
    let needed = |desired: &Desired, found| match plan(desired, found).unwrap() {
        CheckResult::NeedsApply(needed) => needed,
        other => panic!("{other:?}"),
    };
    let stopped = found(Activity::Stopped, Boot::Disabled, Mask::Unmasked);
    assert!(needed(&running(), stopped).handles_refresh);
    let both = desired(declared().set("ensure", "running").set("enabled", true));
    assert!(
        !needed(&both, found(Activity::Running, Boot::Disabled, Mask::Unmasked)).handles_refresh
    );
}

#[test]
fn changed_definition_requires_daemon_reload() {
    let prerequisite =
        |desired: &Desired| match plan(desired, Observation { definition_changed: true, ..up() })
            .unwrap()
        {
            CheckResult::NeedsApply(needed) => (needed.prerequisite, needed.changes.len()),
            CheckResult::InSync(_) => (None, 0),
            other => panic!("{other:?}"),
        };
    assert_eq!(
        prerequisite(&running()),
        (Some(DAEMON_RELOAD.to_owned()), 0),
        "upkeep, and no change"
    );
    assert_eq!(
        prerequisite(&desired(declared().set("ensure", "running").set("daemon_reload", false))),
        (None, 0)
    );
    assert_eq!(
        prerequisite(&desired(declared().set("enabled", false).set("masked", false))).0,
        Some(DAEMON_RELOAD.to_owned()),
        "it runs, so a refresh must find its new definition"
    );
}

#[test]
fn missing_service_has_incomplete_plan() {
    let absent =
        Observation { exists: false, ..found(Activity::Stopped, Boot::Disabled, Mask::Unmasked) };
    let CheckResult::NeedsApply(needed) = plan(&running(), absent.clone()).unwrap() else {
        panic!()
    };
    assert!(needed.incomplete_preview.is_some());
    assert_eq!(needed.changes[0].before, None);
    let stopped = desired(declared().set("ensure", "stopped").set("enabled", false));
    assert_eq!(summary(&stopped, absent), [""; 0], "what is not there does not run");
}

#[test]
fn service_claims_its_other_names() {
    let names = || Identity { names: vec!["demo.service".into(), "other.service".into()] };
    let held = |desired: &Desired| {
        claims(desired, names()).into_iter().map(|claim| claim.key).collect::<Vec<_>>()
    };
    assert_eq!(held(&running()), [b"other.service".to_vec()]);
    assert!(held(&desired(declared())).is_empty(), "who only looks holds nothing");
}

#[test]
fn service_follows_unit_files() {
    let writes =
        |address: &str, path: &str| foreign(address, Vec::new(), Vec::new(), vec![path.into()]);
    let peers = |declaration: &Declaration| {
        Peers::new()
            .add::<Service>("web", declaration)
            .add_peer(writes("file.unit", "/etc/systemd/system/web.service"))
            .add_peer(writes("thing.dropin", "/etc/systemd/system/db.service.d/a.conf"))
            .add_peer(writes("file.directory", "/etc/systemd/system"))
            .add_peer(writes("file.conf", "/etc/web.conf"))
    };
    let edges =
        |declaration: Declaration| peers(&declaration).relationships::<Service>("web").unwrap();
    let web = "service.web".parse().unwrap();
    let after = |address: &str| {
        let way_out = format!(
            "set `daemon_reload = false` in `service.web` if it does not need the unit files of `{address}`"
        );
        Edge::action(&web, &address.parse().unwrap(), DAEMON_RELOAD).way_out(way_out)
    };
    assert_eq!(
        edges(declared().set("ensure", "running")),
        [after("file.unit"), after("thing.dropin")]
    );
    assert_eq!(edges(declared().set("ensure", "running").set("daemon_reload", false)), []);
    assert_eq!(
        edges(declared().set("ensure", "stopped")),
        [],
        "it is stopped before its definition goes"
    );
}
