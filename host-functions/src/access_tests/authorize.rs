//! Tests that each condition of a host call is necessary, by removing one at a time.

use std::collections::BTreeSet;
use std::sync::Arc;

use host_access::{
    Access, AccessRequest, AssetName, Attributes, AuthorizationContext, CapabilityRequest, Denial,
    DenialRule, Domain, Grant, NodePath, Operation, PathPattern, Permissions, PermittedEffect,
    Phase, ProgramInputs, Sensitivity, authorize,
};
use host_drivers::accounts::{NewUser, UserChange};
use host_drivers::packages::{
    ConfigurationFiles, PackageChange, PackageManager, PackageName, PackageVerb, Transaction,
    requests as packages,
};

use crate::accounts::requests as accounts;
use crate::assets::requests as assets;
use crate::facts::requests as facts;
use crate::files::{Detail, FileContent, requests as files};
use crate::log::requests as log;
use crate::processes::{Command, GuestText, requests as processes};
use crate::providers::requests as providers;
use crate::shared::testing::{STAGING, all_permissions, digest_of, effect};

/// Password asset that the account calls use.
const SECRET: &str = "secret:file.a/password";

fn command() -> Command {
    Command::new(path("/bin/true"), vec![GuestText::Plain("-x".into())])
}

fn path(text: &str) -> NodePath {
    NodePath::parse(text.into()).unwrap()
}

fn demo() -> PackageName {
    PackageName { name: "demo".into(), architecture: None }
}

fn upgrade(version: Option<&str>) -> PackageChange {
    PackageChange {
        subject: demo(),
        verb: PackageVerb::Upgrade,
        version: version.map(str::to_owned),
    }
}

fn of_packages(changes: Vec<PackageChange>) -> Transaction {
    Transaction {
        changes,
        configuration_files: ConfigurationFiles::Keep,
        change_held: false,
        is_undo: false,
        recommends: None,
        release: None,
        start_services: true,
    }
}

/// Returns one request for each kind of host call, with a name for it.
fn calls() -> Vec<(&'static str, AccessRequest)> {
    let digest = digest_of(b"x");
    let f = || path("/f");
    let attributes = Attributes::default();
    let inline = FileContent::Inline(Arc::new([]));
    vec![
        ("open", files::open(&f())),
        ("observe", files::observe(&f(), Detail::default())),
        ("observe digest", files::observe(&f(), Detail { digest: true, removal: false })),
        ("observe removal", files::observe(&f(), Detail { digest: false, removal: true })),
        ("destination", files::destination(&f())),
        ("read", files::read(&f())),
        ("stage", files::stage(&f(), &inline, attributes)),
        ("write-in-place", files::write_in_place(&f(), &inline, attributes)),
        ("set-attributes", files::set_attributes(&f(), attributes)),
        ("make-directory", files::make_directory(&f(), attributes)),
        ("make-symlink", files::make_symlink(&f(), b"g", attributes)),
        ("remove", files::remove(&f(), false)),
        ("commit", files::commit(&f())),
        ("commit-keeping", files::commit_keeping(&f())),
        ("discard", files::discard_staged(&f(), STAGING)),
        ("asset size", assets::size(&AssetName::Plain(digest))),
        ("asset read", assets::read(&AssetName::Plain(digest))),
        ("find-user", accounts::find_user("root")),
        ("find-group", accounts::find_group("root")),
        ("query", processes::query(&command(), ProgramInputs::default())),
        ("run", processes::run(&command(), ProgramInputs::default())),
        ("pause", processes::pause(1)),
        ("user", accounts::read_user("web")),
        ("group", accounts::read_group("web")),
        ("users-of-directory", accounts::users_of_directory(&f())),
        ("login", accounts::read_login("web")),
        ("password-matches", accounts::password_matches("web", &SECRET.parse().unwrap())),
        ("create-user", accounts::create_user("web", &NewUser::default())),
        ("change-user", accounts::change_user("web", &UserChange::default())),
        ("delete-user", accounts::delete_user("web")),
        ("create-group", accounts::create_group("web")),
        ("change-group", accounts::change_group("web")),
        ("delete-group", accounts::delete_group("web")),
        ("fact", facts::get("os")),
        ("package query", packages::query(&[demo()])),
        ("index", packages::index(PackageManager::Apt)),
        ("compare", packages::compare_versions(PackageManager::Apt)),
        ("transaction", packages::apply(&of_packages(vec![upgrade(None)]))),
        ("package file", packages::install_file(&AssetName::Plain(digest), &upgrade(None))),
        ("refresh-index", packages::refresh_index(PackageManager::Apt)),
        ("log", log::write()),
        ("provider selected", providers::selected()),
        ("provider read", providers::read()),
        ("provider apply", providers::apply()),
        ("provider perform", providers::perform("x")),
        ("provider recover", providers::recover()),
    ]
}

fn permissions() -> Permissions {
    let mut permissions = all_permissions("file.a");
    permissions.assets.insert(AssetName::Plain(digest_of(b"x")), Sensitivity::Plain);
    permissions.provider = Some("apt".into());
    permissions.effects.extend(["/f.~0~", "/f.~1~"].map(|name| effect(name, &["write"])));
    permissions
}

fn authorize_in(
    permissions: &Permissions,
    phase: Phase,
    intent_open: bool,
    call: &AccessRequest,
) -> Result<(), Box<Denial>> {
    authorize(
        &AuthorizationContext {
            permissions,
            phase,
            intent_open,
            staging_name: Some(STAGING),
            run_as: (0, 0),
        },
        call,
        None,
    )
}

/// Returns `permissions()` with all rights on the user and the group `web`.
fn with_accounts() -> Permissions {
    let mut permissions = permissions();
    let named = |domain: &str, actions: &[&str]| PermittedEffect {
        domain: domain.into(),
        ..effect("web", actions)
    };
    permissions.effects.push(named("user", &["create", "modify", "delete"]));
    permissions.effects.push(named("group", &["create", "modify", "delete"]));
    let verbs = ["create", "modify", "delete", "join"];
    Arc::make_mut(&mut permissions.requested)
        .extend(verbs.map(|verb| CapabilityRequest::parse("accounts", verb, "*").unwrap()));
    permissions
}

/// Returns the permissions that the call `name` needs. Only `password-matches` gets a secret,
/// because a resource with a secret cannot read files.
fn all_for(name: &str) -> Permissions {
    let mut permissions = with_accounts();
    if name == "password-matches" {
        permissions.assets.insert(SECRET.parse().unwrap(), Sensitivity::Sensitive);
    }
    permissions
}

#[test]
fn each_phase_allows_its_own_calls() {
    let metadata = "open, observe, destination, find-user, find-group, user, group, users-of-directory, pause, fact, compare, log, \
                    provider selected";
    let content = format!(
        "{metadata}, observe digest, observe removal, read, asset size, asset read, login, password-matches, query, package query, index, \
         provider read"
    );
    let files = "stage, write-in-place, set-attributes, make-directory, make-symlink, remove, commit, commit-keeping";
    let accounts =
        "create-user, change-user, delete-user, create-group, change-group, delete-group";
    let change = format!("{files}, {accounts}, run, transaction, package file, provider apply");
    let expected = [
        (Phase::Definition, String::new()),
        (Phase::Inspect, metadata.to_owned()),
        (Phase::Check, content.clone()),
        (Phase::Verify, content.clone()),
        (Phase::Display, content.clone()),
        (Phase::Perform, format!("{content}, refresh-index, provider perform")),
        (Phase::Apply, format!("{content}, {change}")),
        (Phase::Recover, format!("{content}, {change}, discard, provider recover")),
    ];
    assert_eq!(expected.len(), Phase::ALL.len());
    for (phase, allowed) in expected {
        let allowed: BTreeSet<&str> = allowed.split(", ").filter(|name| !name.is_empty()).collect();
        let got: BTreeSet<&str> = calls()
            .iter()
            .filter(|(name, call)| authorize_in(&all_for(name), phase, true, call).is_ok())
            .map(|(name, _)| *name)
            .collect();
        assert_eq!(got, allowed, "{phase}");
    }
}

#[test]
fn only_builtin_module_changes_files_in_recovery() {
    let link = files::make_symlink(&path("/etc/motd"), b"issue", Attributes::default());
    for is_builtin in [true, false] {
        let mut permissions = all_for("make-symlink");
        Arc::make_mut(&mut permissions.grant).builtin = is_builtin;

        let refusal = authorize_in(&permissions, Phase::Recover, true, &link).err();
        let is_too_early =
            refusal.is_some_and(|denial| matches!(denial.rule, DenialRule::Phase { .. }));
        assert_eq!(is_too_early, !is_builtin);
    }
}

#[test]
fn foreign_module_changes_no_staged_object() {
    for (name, is_allowed) in
        [("/srv/.runtime", true), ("/srv/.runtime-0a", false), ("/srv/.runtime-0a/link", false)]
    {
        let mut permissions = permissions();
        Arc::make_mut(&mut permissions.grant).builtin = false;

        let link = files::make_symlink(&path(name), b"other", Attributes::default());
        let result = authorize_in(&permissions, Phase::Apply, true, &link);
        assert_eq!(result.is_ok(), is_allowed, "{name}: {result:?}");
    }
}

#[test]
fn change_requires_open_intent() {
    for (name, call) in calls() {
        let phase = match call.operation {
            Operation::Maintenance => Phase::Perform,
            Operation::Change => Phase::Apply,
            _ => Phase::Recover,
        };
        let without = authorize_in(&all_for(name), phase, false, &call);
        if call.operation.changes() {
            assert_eq!(without.unwrap_err().rule, DenialRule::NoIntent, "{name}");
        } else {
            without.unwrap();
        }
    }
}

#[test]
fn write_needs_effect_request_and_grant() {
    let stage = |path_text: &str| {
        let content = FileContent::Inline(Arc::new([]));
        files::stage(&path(path_text), &content, Attributes::default())
    };
    let rule = |permissions: &Permissions, call: &AccessRequest| {
        authorize_in(permissions, Phase::Apply, true, call).unwrap_err().rule
    };
    let f = stage("/f");
    let without_effect = Permissions {
        effects: vec![effect("/f", &["read"]), effect("/g", &["write"])],
        ..permissions()
    };
    assert_eq!(rule(&without_effect, &f), DenialRule::Effects { access: Access::Write });
    let without_ask = Permissions {
        requested: vec![CapabilityRequest::parse("files", "read", "/**").unwrap()].into(),
        ..permissions()
    };
    assert_eq!(rule(&without_ask, &f), DenialRule::NotAsked { right: "files.write".into() });
    let granted = |write: &[&str], deny: &[&str]| {
        let mut grant = Grant::none();
        let patterns =
            |texts: &[&str]| texts.iter().map(|text| PathPattern::parse(text).unwrap()).collect();
        (grant.files.write, grant.files.deny) = (patterns(write), patterns(deny));
        Permissions { grant: Arc::new(grant), ..permissions() }
    };
    let not_granted =
        DenialRule::NotGranted { access: Access::Write, path: b"/f".to_vec(), beneath: false };
    assert_eq!(rule(&granted(&["/g"], &[]), &f), not_granted);
    assert_eq!(
        rule(&granted(&["/f"], &["/*"]), &f),
        DenialRule::PolicyDenies { pattern: "/*".into() }
    );
    authorize_in(&granted(&["/f"], &["/g"]), Phase::Apply, true, &f).unwrap();
    let read = files::read(&path("/f"));
    assert!(
        matches!(
            rule(&granted(&["/f"], &[]), &read),
            DenialRule::NotGranted { access: Access::Read, .. }
        ),
        "write is not read"
    );
    assert!(
        matches!(rule(&permissions(), &stage("/proc/sysrq-trigger")), DenialRule::Protected { .. }),
        "not even for a built-in"
    );
}

#[test]
fn reading_directory_needs_everything_beneath() {
    let rule = |read: &[&str], deny: &[&str]| {
        let mut grant = Grant::none();
        let patterns =
            |texts: &[&str]| texts.iter().map(|text| PathPattern::parse(text).unwrap()).collect();
        (grant.files.read, grant.files.deny) = (patterns(read), patterns(deny));
        let permissions = Permissions { grant: Arc::new(grant), ..permissions() };
        authorize_in(&permissions, Phase::Check, true, &files::read_directory(&path("/f")))
            .map_err(|denial| denial.rule)
    };
    assert_eq!(rule(&["/f", "/f/**"], &[]), Ok(()));
    assert_eq!(
        rule(&["/f"], &[]),
        Err(DenialRule::NotGranted { access: Access::Read, path: b"/f".to_vec(), beneath: true })
    );
    assert_eq!(
        rule(&["/f", "/f/**"], &["/f/*/key"]),
        Err(DenialRule::PolicyDenies { pattern: "/f/*/key".into() })
    );
}

#[test]
fn link_destination_needs_grant_not_effect() {
    let mut grant = Grant::none();
    grant.files.read =
        vec![PathPattern::parse("/a/*").unwrap(), PathPattern::parse("/b/*").unwrap()];
    let permissions = Permissions {
        grant: Arc::new(grant),
        effects: vec![effect("/a/f", &["read"])],
        ..permissions()
    };
    let standing = AuthorizationContext {
        permissions: &permissions,
        phase: Phase::Check,
        intent_open: false,
        staging_name: None,
        run_as: (0, 0),
    };
    let call = files::read(&path("/a/f"));
    authorize(&standing, &call, Some(b"/b/f")).unwrap();
    let denial = authorize(&standing, &call, Some(b"/c/f")).unwrap_err();
    assert!(!denial.to_string().contains("/c/f"), "the denial must hide the link target: {denial}");
    assert!(matches!(
        authorize(&standing, &call, Some(b"/proc/f")).unwrap_err().rule,
        DenialRule::Protected { .. }
    ));
}

#[test]
fn denial_suggests_policy_rule() {
    let mut permissions = Permissions { grant: Arc::new(Grant::none()), ..permissions() };
    let remove = files::remove(&path("/srv/x"), true);
    let denial = authorize_in(&permissions, Phase::Apply, true, &remove).unwrap_err();
    assert_eq!(
        denial.to_string(),
        "`files.object.remove` on `/srv/x` is denied: policy does not grant the module `files.write` for this path"
    );
    let zeros = "0".repeat(64);
    assert_eq!(
        denial.suggested_rule.unwrap(),
        format!(
            "module \"file\" {{\n  digest = \"sha256:{zeros}\"\n  files {{ write = [\"/srv/x\", \"/srv/x/**\"] }}\n}}"
        )
    );
    let with_wildcard = files::open(&path("/a*"));
    assert_eq!(
        authorize_in(&permissions, Phase::Check, true, &with_wildcard).unwrap_err().suggested_rule,
        None,
        "a rule with `*` would allow more"
    );
    permissions.effects.clear();
    assert_eq!(
        authorize_in(&permissions, Phase::Apply, true, &remove).unwrap_err().suggested_rule,
        None,
        "no rule helps against its own effects"
    );
}

#[test]
fn guest_reads_only_listed_plain_assets() {
    let mut permissions = permissions();
    let (listed, other) = (AssetName::Plain(digest_of(b"x")), AssetName::Plain(digest_of(b"y")));
    permissions.assets.insert(listed.clone(), Sensitivity::Sensitive);
    let rule = |call: AccessRequest| {
        authorize_in(&permissions, Phase::Apply, true, &call).map_err(|denial| denial.rule)
    };
    assert_eq!(rule(assets::size(&other)), Err(DenialRule::AssetNotListed));
    assert_eq!(rule(assets::read(&listed)), Err(DenialRule::SensitiveAsset));
    assert_eq!(rule(assets::size(&listed)), Ok(()));
    let stage =
        |asset| files::stage(&path("/f"), &FileContent::Asset(asset), Attributes::default());
    assert_eq!(rule(stage(listed)), Ok(()), "the host may write it");
    assert_eq!(rule(stage(other)), Err(DenialRule::AssetNotListed));
}

#[test]
fn guest_cannot_read_secret() {
    let mut permissions = permissions();
    let secret: AssetName = "secret:file.a/content".parse().unwrap();
    let read = files::read(&path("/f"));
    let content = FileContent::Asset(secret.clone());
    let stage = files::stage(&path("/f"), &content, Attributes::default());
    let rule = |permissions: &Permissions, call: &AccessRequest| {
        authorize_in(permissions, Phase::Apply, true, call).map_err(|denial| denial.rule)
    };
    assert_eq!(rule(&permissions, &stage), Err(DenialRule::AssetNotListed), "another's");
    assert_eq!(rule(&permissions, &read), Ok(()));
    permissions.assets.insert(secret.clone(), Sensitivity::Sensitive);
    assert_eq!(rule(&permissions, &stage), Ok(()));
    assert_eq!(rule(&permissions, &assets::size(&secret)), Err(DenialRule::SensitiveAsset));
    assert_eq!(rule(&permissions, &assets::read(&secret)), Err(DenialRule::SensitiveAsset));
    assert_eq!(
        rule(&permissions, &read),
        Err(DenialRule::SensitiveContent),
        "its file may hold it"
    );
}

#[test]
fn joining_group_needs_join_right() {
    let create = |groups: &[&str]| {
        let groups = groups.iter().map(|group| (*group).to_owned()).collect();
        accounts::create_user("web", &NewUser { groups, ..NewUser::default() })
    };
    let rule = |permissions: &Permissions, call: &AccessRequest| {
        authorize_in(permissions, Phase::Apply, true, call).map_err(|denial| denial.rule)
    };
    let permissions = with_accounts();
    assert_eq!(rule(&permissions, &create(&[])), Ok(()));
    let not_joined = DenialRule::ObjectEffects { domain: Domain::Group, verb: "join" };
    assert_eq!(rule(&permissions, &create(&["docker"])), Err(not_joined.clone()));
    assert_eq!(
        rule(&permissions, &create(&["web"])),
        Ok(()),
        "the group of its own name comes with the user"
    );
    let mut changing = permissions.clone();
    changing
        .effects
        .push(PermittedEffect { domain: "group".into(), ..effect("docker", &["modify"]) });
    assert_eq!(
        rule(&changing, &create(&["docker"])),
        Err(not_joined),
        "to change a group is not to be in it"
    );
    let mut joining = permissions.clone();
    joining.effects.push(PermittedEffect { domain: "group".into(), ..effect("docker", &["join"]) });
    assert_eq!(rule(&joining, &create(&["docker"])), Ok(()));
    let primary = NewUser { group: Some("docker".into()), ..NewUser::default() };
    let primary = accounts::create_user("web", &primary);
    assert_eq!((rule(&joining, &primary), rule(&permissions, &primary).is_err()), (Ok(()), true));
    Arc::make_mut(&mut joining.requested).retain(|authorize_in| {
        *authorize_in != CapabilityRequest::parse("accounts", "join", "*").unwrap()
    });
    assert_eq!(
        rule(&joining, &create(&["docker"])),
        Err(DenialRule::NotAsked { right: "accounts.join".into() })
    );
    let mut granted = Permissions { grant: Arc::new(Grant::none()), ..permissions.clone() };
    let not_granted =
        DenialRule::ObjectNotGranted { domain: Domain::User, verb: "create", name: "web".into() };
    assert_eq!(rule(&granted, &create(&[])), Err(not_granted));
    let suggested = authorize_in(&granted, Phase::Apply, true, &create(&[]))
        .unwrap_err()
        .suggested_rule
        .unwrap();
    assert!(
        suggested.contains("accounts {\n    users = [\"web\"]\n    verbs = [\"create\"]\n  }"),
        "{suggested}"
    );
    granted.effects.clear();
    let login = accounts::read_login("web");
    assert_eq!(
        rule(&granted, &login),
        Err(DenialRule::ObjectEffects { domain: Domain::User, verb: "read" }),
        "how one logs in is not for all"
    );
    let mut other = permissions;
    other.assets.clear();
    let matches = accounts::password_matches("web", &SECRET.parse().unwrap());
    assert_eq!(rule(&other, &matches), Err(DenialRule::AssetNotListed));
}

#[test]
fn package_change_needs_verb_and_version() {
    let call = |change: PackageChange| packages::apply(&of_packages(vec![change]));
    let rule = |permissions: &Permissions, change: PackageChange| {
        authorize_in(permissions, Phase::Apply, true, &call(change)).map_err(|denial| denial.rule)
    };
    let only =
        |verbs: &[&str]| PermittedEffect { domain: "package".into(), ..effect("demo", verbs) };
    let verb = |verb| DenialRule::ObjectEffects { domain: Domain::Package, verb };
    let other = PackageChange {
        subject: PackageName { name: "other".into(), architecture: None },
        ..upgrade(None)
    };
    assert_eq!(rule(&permissions(), other), Err(verb("upgrade")));
    assert_eq!(
        rule(&Permissions { effects: vec![only(&["install"])], ..permissions() }, upgrade(None)),
        Err(verb("upgrade"))
    );
    let at_two = Permissions {
        effects: vec![PermittedEffect { qualifier: Some("2.0".into()), ..only(&["upgrade"]) }],
        ..permissions()
    };
    assert_eq!(rule(&at_two, upgrade(Some("2.0"))), Ok(()));
    assert_eq!(rule(&at_two, upgrade(Some("3.0"))), Err(DenialRule::PackageVersion));
    assert_eq!(
        rule(&at_two, upgrade(None)),
        Err(DenialRule::PackageVersion),
        "the candidate may be any"
    );
    assert_eq!(
        rule(&Permissions { requested: vec![].into(), ..permissions() }, upgrade(None)),
        Err(DenialRule::NotAsked { right: "packages.upgrade".into() })
    );
    let held =
        packages::apply(&Transaction { change_held: true, ..of_packages(vec![upgrade(None)]) });
    let no_word = Permissions { effects: vec![only(&["upgrade"])], ..permissions() };
    assert_eq!(authorize_in(&no_word, Phase::Apply, true, &held).unwrap_err().rule, verb("unhold"));
    let ungranted = Permissions { grant: Arc::new(Grant::none()), ..permissions() };
    let denial = authorize_in(&ungranted, Phase::Apply, true, &call(upgrade(None))).unwrap_err();
    let rule = denial.suggested_rule.unwrap();
    assert!(
        rule.contains("names = [\"demo\"]") && rule.contains("verbs = [\"upgrade\"]"),
        "{rule}"
    );
}
