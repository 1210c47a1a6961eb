//! Tests the plan for each observed state.

use package_provider::{Desired, Ensure, Observation, State, VersionOrder, WhenHeld};
use runtime_sdk::{Action, CheckResult, LifecycleError};

use crate::{Package, changed_attributes, plan};

fn desired(ensure: Ensure) -> Desired {
    Desired::plain("demo", ensure)
}

fn found(
    installed: Option<&str>,
    target: Option<&str>,
    order: Option<VersionOrder>,
) -> Observation {
    Observation {
        state: if installed.is_some() { State::Installed } else { State::Absent },
        detail: None,
        installed_version: installed.map(str::to_owned),
        architecture: None,
        held: false,
        automatic: false,
        target_version: target.map(str::to_owned),
        target_version_unconfirmed: false,
        needs_index_update: false,
        advice: None,
        order,
    }
}

#[test]
fn description_is_valid() {
    runtime_sdk::testing::check_description::<Package>();
}

#[test]
fn missing_package_is_created() {
    let present = desired(Ensure::Present);
    let in_sync = plan(&present, found(Some("1"), Some("1"), Some(VersionOrder::Equal))).unwrap();
    assert!(matches!(in_sync, CheckResult::InSync(_)));
    let missing = plan(&present, found(None, Some("1"), None)).unwrap();
    assert_eq!(changed_attributes(&missing), ["ensure", "version"]);
    assert!(matches!(missing, CheckResult::NeedsApply(needed) if needed.action == Action::Create));
}

#[test]
fn downgrade_requires_permission() {
    let newer = || found(Some("3"), Some("2"), Some(VersionOrder::Higher));
    assert!(matches!(
        plan(&desired(Ensure::Latest), found(Some("3"), Some("3"), Some(VersionOrder::Equal)))
            .unwrap(),
        CheckResult::InSync(_)
    ));
    let pinned = Desired { version: Some("2".into()), ..desired(Ensure::Present) };
    let Err(LifecycleError::Failed(failure)) = plan(&pinned, newer()) else {
        panic!("a downgrade is refused")
    };
    assert!(failure.diagnostic.hint.unwrap().contains("allow_downgrade"));
    let allowed = Desired { allow_downgrade: true, ..pinned };
    assert_eq!(changed_attributes(&plan(&allowed, newer()).unwrap()), ["version"]);
}

#[test]
fn when_held_controls_held_package() {
    let held =
        || Observation { held: true, ..found(Some("1"), Some("2"), Some(VersionOrder::Lower)) };
    assert!(matches!(plan(&desired(Ensure::Latest), held()), Err(LifecycleError::Failed(_))));
    let keep = Desired { when_held: WhenHeld::Keep, ..desired(Ensure::Latest) };
    assert!(
        matches!(plan(&keep, held()).unwrap(), CheckResult::Skipped(reason) if reason.contains("holds the package at 1"))
    );
    let change = Desired { when_held: WhenHeld::Change, ..desired(Ensure::Latest) };
    assert_eq!(changed_attributes(&plan(&change, held()).unwrap()), ["version"]);
    let let_go = Desired { hold: Some(false), ..desired(Ensure::Latest) };
    assert_eq!(changed_attributes(&plan(&let_go, held()).unwrap()), ["version", "hold"]);
    let as_it_is =
        Observation { held: true, ..found(Some("2"), Some("2"), Some(VersionOrder::Equal)) };
    assert!(
        matches!(plan(&desired(Ensure::Latest), as_it_is).unwrap(), CheckResult::InSync(_)),
        "nothing would change"
    );
}

#[test]
fn index_is_fetched_before_change() {
    let stale = Observation {
        target_version_unconfirmed: true,
        needs_index_update: true,
        ..found(None, None, None)
    };
    let CheckResult::NeedsApply(needed) = plan(&desired(Ensure::Present), stale).unwrap() else {
        panic!("the index is fetched")
    };
    assert_eq!(needed.prerequisite.as_deref(), Some("package.refresh_index.v1"));
    assert!(needed.incomplete_preview.is_some());
    let upkeep = Observation {
        target_version_unconfirmed: true,
        needs_index_update: true,
        ..found(Some("1"), Some("1"), Some(VersionOrder::Equal))
    };
    let CheckResult::NeedsApply(needed) = plan(&desired(Ensure::Latest), upkeep).unwrap() else {
        panic!("the index is fetched")
    };
    assert!(needed.changes.is_empty(), "only upkeep");
}

#[test]
fn unknown_package_fails_with_advice() {
    let advice = Some("did you mean `nginx`?".to_owned());
    let unknown =
        Observation { target_version_unconfirmed: true, advice, ..found(None, None, None) };
    let refusal = |desired: &Desired| match plan(desired, unknown.clone()) {
        Err(LifecycleError::Failed(failure)) => failure.diagnostic,
        _ => panic!("nobody offers it"),
    };
    let diagnostic = refusal(&desired(Ensure::Present));
    assert_eq!(diagnostic.message, "no repository offers `demo`");
    assert_eq!(diagnostic.hint.as_deref(), Some("did you mean `nginx`?"));
    let pinned = Desired { version: Some("9".into()), ..desired(Ensure::Present) };
    assert_eq!(refusal(&pinned).message, "no repository offers `demo` at version `9`");
}

#[test]
fn automatic_package_is_marked_manual() {
    let automatic = || Observation {
        automatic: true,
        held: true,
        ..found(Some("1"), Some("1"), Some(VersionOrder::Equal))
    };
    let CheckResult::NeedsApply(needed) = plan(&desired(Ensure::Present), automatic()).unwrap()
    else {
        panic!("it is marked")
    };
    assert_eq!(
        (needed.action, needed.changes[0].before.as_deref()),
        (Action::Update, Some("\"automatic\""))
    );
    let keep = Desired { when_held: WhenHeld::Keep, ..desired(Ensure::Present) };
    assert_eq!(
        changed_attributes(&plan(&keep, automatic()).unwrap()),
        ["ensure"],
        "a mark changes nothing that is held"
    );
}

#[test]
fn only_purged_removes_configuration_files() {
    let left = || Observation { state: State::ConfigurationFiles, ..found(None, None, None) };
    assert!(matches!(plan(&desired(Ensure::Absent), left()).unwrap(), CheckResult::InSync(_)));
    assert_eq!(changed_attributes(&plan(&desired(Ensure::Purged), left()).unwrap()), ["ensure"]);
    let broken = Observation {
        state: State::Partial,
        detail: Some("half-configured".into()),
        ..found(None, Some("1"), None)
    };
    let CheckResult::NeedsApply(needed) = plan(&desired(Ensure::Present), broken).unwrap() else {
        panic!("it is finished")
    };
    assert!(needed.changes[0].reason.contains("half-configured"));
}
