//! Selection rules, one case a line.

use runtime_model::provider::System;

use super::*;

/// Parses `NAME: ID, ID… [if CONDITION]`, where an ID may be `ID@VERSION|VERSION`.
fn provider(text: &str) -> ProviderDescription {
    let (name, rest) = text.split_once(": ").unwrap();
    let (systems, conditions) = rest.split_once(" if ").unwrap_or((rest, ""));
    let system = |text: &str| {
        let (id, versions) = text.split_once('@').unwrap_or((text, ""));
        System {
            id: id.into(),
            versions: versions.split('|').filter(|v| !v.is_empty()).map(Into::into).collect(),
        }
    };
    ProviderDescription {
        type_name: "package".parse().unwrap(),
        name: name.parse().unwrap(),
        schema_version: 1,
        summary: String::new(),
        systems: systems.split(", ").map(system).collect(),
        conditions: conditions
            .split(' ')
            .filter(|c| !c.is_empty())
            .map(|c| c.parse().unwrap())
            .collect(),
        options: vec![],
        capabilities: vec![],
    }
}

/// Parses `ID[@VERSION] [like ID ID…] [init NAME]`.
fn node(text: &str) -> NodeIdentity {
    let (text, init) =
        text.split_once(" init ").map_or((text, None), |(text, init)| (text, Some(init)));
    let (id, like) = text.split_once(" like ").unwrap_or((text, ""));
    let (id, version) = id.split_once('@').map_or((id, None), |(id, version)| (id, Some(version)));
    NodeIdentity {
        id: id.into(),
        id_like: like.split(' ').filter(|id| !id.is_empty()).map(Into::into).collect(),
        version_id: version.map(Into::into),
        conditions: init.into_iter().map(|name| Condition::Init(name.into())).collect(),
    }
}

fn selection(
    providers: &[&str],
    on: &str,
    preference: &ProviderPreference,
    type_name: &str,
) -> String {
    let providers: Vec<ProviderDescription> = providers.iter().map(|text| provider(text)).collect();
    match select(&type_name.parse().unwrap(), &candidates_of(&providers), &node(on), preference) {
        Ok(name) => name.to_string(),
        Err(error) => error.to_string(),
    }
}

const PACKAGE: [&str; 5] =
    ["apt: debian", "dnf: fedora, rhel", "apk: alpine", "pacman: arch", "zypper: suse, opensuse"];
const SERVICE: [&str; 2] = ["systemd: * if init:systemd", "openrc: * if init:openrc"];

fn package(on: &str) -> String {
    selection(&PACKAGE, on, &ProviderPreference::default(), "package")
}

fn service(on: &str) -> String {
    selection(&SERVICE, on, &ProviderPreference::default(), "service")
}

#[test]
fn id_precedes_closest_id_like() {
    assert_eq!(package("debian@12"), "apt");
    assert_eq!(package("ubuntu@24.04 like debian"), "apt");
    assert_eq!(package("linuxmint@22 like ubuntu debian"), "apt");
    assert_eq!(package("fedora@42"), "dnf");
    assert_eq!(
        package("rocky@9.4 like rhel centos fedora"),
        "dnf",
        "several of its entries name one provider"
    );
    assert_eq!(package("alpine@3.20"), "apk");
    assert_eq!(package("arch"), "pacman", "a rolling release has no version");
    assert_eq!(package("opensuse-leap@15.6 like suse opensuse"), "zypper");
    assert_eq!(package("odd like fedora debian"), "dnf", "the first entry that is known decides");
    assert_eq!(package("debian like fedora"), "apt", "what it is goes before what it is like");
}

#[test]
fn unsupported_system_is_named() {
    assert_eq!(package("nixos"), "no Package provider supports ID=nixos, ID_LIKE unset");
    assert_eq!(package("linux"), "no Package provider supports ID=linux, ID_LIKE unset");
    assert_eq!(
        package("void like nothing known"),
        "no Package provider supports ID=void, ID_LIKE=nothing known"
    );
    assert_eq!(
        selection(&[], "debian", &ProviderPreference::default(), "package"),
        "no Package provider supports ID=debian, ID_LIKE unset"
    );
}

#[test]
fn unmet_condition_excludes_provider() {
    assert_eq!(service("debian@12 init systemd"), "systemd");
    assert_eq!(service("alpine@3.20 init openrc"), "openrc");
    assert_eq!(
        selection(&SERVICE[..1], "alpine", &ProviderPreference::default(), "service"),
        "no Service provider on this node: systemd needs systemd as the init system"
    );
    assert_eq!(
        service("debian"),
        "no Service provider on this node: openrc needs openrc as the init system; systemd needs systemd as the init system"
    );
    // An excluded provider leaves its level to others. An empty level leaves the choice to the
    // next.
    let two = ["a: debian if init:systemd", "b: debian"];
    assert_eq!(selection(&two, "debian", &ProviderPreference::default(), "service"), "b");
    let next = ["a: ubuntu if init:systemd", "b: debian"];
    assert_eq!(
        selection(&next, "ubuntu like debian", &ProviderPreference::default(), "service"),
        "b"
    );
}

#[test]
fn two_providers_per_level_are_ambiguous() {
    let two = ["a: debian", "b: debian", "c: *"];
    let ambiguous = |level: &str| format!("several providers support {level}: `a` and `b`");
    assert_eq!(
        selection(&two, "debian", &ProviderPreference::default(), "package"),
        ambiguous("ID=debian")
    );
    assert_eq!(
        selection(&two, "ubuntu like debian", &ProviderPreference::default(), "package"),
        ambiguous("ID_LIKE=debian")
    );
    assert_eq!(
        selection(&two, "arch", &ProviderPreference::default(), "package"),
        "c",
        "whoever names the system goes before one for any"
    );
    assert_eq!(
        selection(&["a: *", "b: *"], "arch", &ProviderPreference::default(), "package"),
        ambiguous("any system")
    );
    let at_two_levels = ["a: ubuntu", "b: debian"];
    assert_eq!(
        selection(&at_two_levels, "ubuntu like debian", &ProviderPreference::default(), "package"),
        "a"
    );
}

#[test]
fn versions_narrow_but_are_optional() {
    let narrow = ["old: debian@11|12", "new: debian@13"];
    let on = |on: &str| selection(&narrow, on, &ProviderPreference::default(), "package");
    assert_eq!((on("debian@12"), on("debian@13")), ("old".into(), "new".into()));
    let expected = "no Package provider on this node: new supports VERSION_ID 13, not 99; old supports VERSION_ID 11, 12, not 99";
    assert_eq!(on("debian@99"), expected);
    assert_eq!(
        selection(&narrow[..1], "debian", &ProviderPreference::default(), "package"),
        "old",
        "a system without a version"
    );
}

#[test]
fn policy_forces_or_forbids_provider() {
    let required_by_policy = |name: &str| ProviderPreference {
        required_by_policy: Some(name.parse().unwrap()),
        ..ProviderPreference::default()
    };
    let forbidden = |name: &str| ProviderPreference {
        forbidden: BTreeSet::from([name.parse().unwrap()]),
        ..ProviderPreference::default()
    };
    assert_eq!(
        selection(&PACKAGE, "nixos", &required_by_policy("apt"), "package"),
        "apt",
        "identification is wrong there"
    );
    assert_eq!(
        selection(&["a: debian", "b: debian"], "debian", &required_by_policy("b"), "package"),
        "b"
    );
    assert_eq!(
        selection(&PACKAGE, "debian", &required_by_policy("snap"), "package"),
        "no Package provider on this node: snap is required, but unavailable"
    );
    assert_eq!(
        selection(&SERVICE, "debian", &required_by_policy("systemd"), "service"),
        "no Service provider on this node: systemd needs systemd as the init system"
    );
    assert_eq!(
        selection(&PACKAGE, "debian", &forbidden("apt"), "package"),
        "no Package provider on this node: apt is forbidden by policy"
    );
    assert_eq!(selection(&["a: debian", "b: debian"], "debian", &forbidden("a"), "package"), "b");
}

#[test]
fn manifest_forces_provider_within_policy() {
    let forced = |name: &str| ProviderPreference {
        forced: Some(name.parse().unwrap()),
        ..ProviderPreference::default()
    };
    assert_eq!(selection(&PACKAGE, "debian", &forced("dnf"), "package"), "dnf");
    assert_eq!(
        selection(&SERVICE, "debian", &forced("systemd"), "service"),
        "no Service provider on this node: systemd needs systemd as the init system"
    );
    let preference =
        ProviderPreference { forbidden: BTreeSet::from(["dnf".parse().unwrap()]), ..forced("dnf") };
    assert_eq!(
        selection(&PACKAGE, "debian", &preference, "package"),
        "the manifest requires the provider `dnf`, which the policy of this node forbids"
    );
    let preference =
        ProviderPreference { required_by_policy: Some("apt".parse().unwrap()), ..forced("dnf") };
    assert_eq!(
        selection(&PACKAGE, "debian", &preference, "package"),
        "the manifest requires the provider `dnf`, but the policy of this node requires `apt`"
    );
}

fn identity(facts: &Json) -> NodeIdentity {
    NodeIdentity::new(|path| path.iter().try_fold(facts, |value, name| value.get(name)).cloned())
}

#[test]
fn facts_identify_node() {
    let facts = serde_json::json!({"os": {"id": "ubuntu", "id_like": ["debian"], "version_id": "24.04"}, "init": {"system": "systemd"}});
    assert_eq!(identity(&facts), node("ubuntu@24.04 like debian init systemd"));
    let facts = serde_json::json!({"os": {"id": "arch", "id_like": []}});
    assert_eq!(identity(&facts), node("arch"));
    assert_eq!(identity(&serde_json::json!({})), node("linux"), "os-release(5) gives the default");
}
