//! Compiles attributes to the desired state.

use runtime_sdk::{
    AccountName, Asset, AssetRef, AssetSource, Compiled, DefinitionResult, Diagnostic, Ensure as _,
    Footprint, Parameters, Presence, TestedState,
};
use serde_json::json;

use crate::ages::Ages;
use crate::attributes::Attributes;
use crate::desired::{Desired, Identity};
use crate::home::Home;
use crate::primary::PrimaryGroup;
use crate::validate;

/// Asset slot of the password hash, and its attribute.
const PASSWORD_SLOT: &str = "password_hash";

/// Attributes that determine claims and effects, read and checked.
pub struct DeclaredIdentity {
    name: AccountName,
    ensure: Presence,
    group: Option<PrimaryGroup>,
    groups: Option<Vec<AccountName>>,
    home: Option<Home>,
    manage_home: Option<bool>,
    system: bool,
    disabled: Option<bool>,
}

impl DeclaredIdentity {
    pub fn footprint(&self) -> Footprint {
        let identity = Identity {
            name: &self.name,
            ensure: self.ensure,
            group: self.group.as_ref(),
            groups: self.groups.as_deref().unwrap_or_default(),
            home: self.home.as_ref(),
            manage_home: self.manage_home,
            system: self.system,
            is_disabled: self.disabled == Some(true),
        };
        identity.footprint()
    }
}

/// Reads the attributes that determine claims and effects.
pub fn identity(parameters: &Parameters) -> DefinitionResult<DeclaredIdentity> {
    let name = Attributes::name(parameters)?;
    let group = Attributes::group(parameters)?;
    let ensure = Attributes::ensure(parameters)?;
    let home = Attributes::home(parameters)?;
    let mut groups = Attributes::groups(parameters)?;
    if let Some(groups) = &mut groups {
        // The user is a member of the primary group anyway.
        let primary = group.as_ref().map_or(name.0.clone(), PrimaryGroup::text);
        groups.retain(|group| group.0 != primary);
        groups.sort();
        groups.dedup();
    }
    let manage_home = Attributes::manage_home(parameters)?;
    let system = Attributes::system(parameters)?;
    let disabled = Attributes::disabled(parameters)?;
    Ok(DeclaredIdentity { name, ensure, group, groups, home, manage_home, system, disabled })
}

pub fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
    let DeclaredIdentity { name, ensure, group, groups, home, manage_home, system, disabled } =
        identity(parameters)?;
    if ensure == Presence::Absent {
        // Their values do not matter. The two excluded attributes have defaults, which mean the
        // same as omitting them.
        for name in validate::MEANINGLESS_WHEN_ABSENT
            .into_iter()
            .filter(|name| !matches!(*name, "membership" | "system"))
        {
            if parameters.has(name)? {
                return Err(Diagnostic::inapplicable(name, ensure).into());
            }
        }
    }
    let has_password = parameters.has(PASSWORD_SLOT)?;
    let desired = Desired {
        name,
        ensure,
        uid: Attributes::uid(parameters)?,
        group,
        groups,
        membership: Attributes::membership(parameters)?,
        comment: Attributes::comment(parameters)?,
        home,
        manage_home,
        shell: Attributes::shell(parameters)?,
        expires: Attributes::expires(parameters)?,
        locked: Attributes::locked(parameters)?,
        disabled,
        password_hash: has_password.then(Asset::pending),
        password_ages: Ages {
            minimum: Attributes::password_min_age(parameters)?,
            maximum: Attributes::password_max_age(parameters)?,
            warning: Attributes::password_warn_days(parameters)?,
            inactive: Attributes::password_inactive_days(parameters)?,
        },
        system,
    };
    validate::check(&desired)?;
    let compiled = Compiled::new(desired);
    Ok(if has_password {
        compiled.asset(PASSWORD_SLOT, AssetSource::Parameter(PASSWORD_SLOT.into()), PASSWORD_SLOT)
    } else {
        compiled
    })
}

/// Stores the name of the password hash.
pub fn assign_asset(desired: &mut Desired, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
    Asset::assign_slot(desired.password_hash.as_mut(), PASSWORD_SLOT, slot, asset)
}

/// Returns the desired state as manifest tests see it.
pub fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
    let Desired {
        name,
        ensure,
        uid,
        group,
        groups,
        membership,
        comment,
        home,
        manage_home,
        shell,
        expires,
        locked,
        disabled,
        password_hash: _,
        password_ages: ages,
        system,
    } = desired;
    TestedState::new(&json!({
        "name": name, "ensure": ensure.as_str(), "uid": uid, "group": group, "groups": groups, "membership": membership,
        "comment": comment, "home": home, "manage_home": manage_home, "shell": shell, "expires": expires, "locked": locked, "disabled": disabled,
        "system": system, "password_min_age": ages.minimum, "password_max_age": ages.maximum,
        "password_warn_days": ages.warning, "password_inactive_days": ages.inactive,
    }))
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use runtime_sdk::{AssetSource, Definition as _, DefinitionError, Diagnostic, Effect, json};
    use serde_json::json;

    use crate::User;

    fn user() -> Declaration {
        Declaration::new().set("name", "web")
    }

    fn desired(declaration: &Declaration) -> String {
        json::canonical(&testing::compile::<User>(declaration, testing::any_digest).unwrap())
            .unwrap()
    }

    fn refusal(declaration: &Declaration) -> Diagnostic {
        match testing::compile::<User>(declaration, testing::any_digest)
            .expect_err("the declaration is refused")
        {
            DefinitionError::Invalid(mut all) => all.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn whole() -> Declaration {
        user()
            .set("uid", 812)
            .set("system", true)
            .set("group", "www")
            .set("groups", json!(["ssl", "adm", "ssl"]))
            .set("membership", "exact")
            .set("comment", "Web server")
            .set("home", "/srv/web")
            .set("manage_home", true)
            .set("shell", "/bin/false")
            .set("expires", "2030-06-30")
            .set("locked", true)
    }

    #[test]
    fn name_alone_manages_no_attributes() {
        let expected = r#"{"ensure":"present","membership":"minimum","name":"web","system":false}"#;
        assert_eq!(desired(&user()), expected);
    }

    #[test]
    fn compile_includes_all_attributes() {
        let expected = concat!(
            r#"{"comment":"Web server","ensure":"present","expires":"2030-06-30","group":"www","groups":["adm","ssl"],"#,
            r#""home":"/srv/web","locked":true,"manage_home":true,"membership":"exact","name":"web","shell":"/bin/false","#,
            r#""system":true,"uid":812}"#
        );
        assert_eq!(desired(&whole()), expected);
    }

    #[test]
    fn definition_functions_agree() {
        let absent = user().set("ensure", "absent");
        let with_home = absent.clone().set("home", "/home/web").set("manage_home", true);
        let by_id = user().set("gid", 100).set("groups", json!([])).set("expires", "never");
        for declaration in [
            user(),
            whole(),
            absent,
            with_home,
            by_id,
            user().sensitive("password_hash", "$6$a$0123456789"),
        ] {
            testing::agree::<User>(&declaration);
        }
    }

    #[test]
    fn password_hash_is_never_read() {
        let compiled = User::compile(&user().sensitive("password_hash", "s").parameters()).unwrap();
        assert_eq!(compiled.assets[0].source, AssetSource::Parameter("password_hash".into()));
    }

    #[test]
    fn footprint_depends_only_on_identity() {
        let footprint =
            |declaration: Declaration| testing::footprint::<User>(&declaration).unwrap();
        let deferred = user()
            .deferred("uid")
            .deferred("comment")
            .deferred("shell")
            .deferred("locked")
            .deferred("password_hash");
        assert_eq!(
            footprint(deferred).effects,
            [
                Effect::user("web", &["read", "create", "modify"]),
                Effect::make_directory("/home/web")
            ]
        );
        let all = footprint(whole());
        let expected = [
            Effect::user("web", &["read", "create", "modify"]),
            Effect::group("www", &["join"]),
            Effect::group("adm", &["join"]),
            Effect::group("ssl", &["join"]),
            Effect::need_directory("/srv/web"),
        ];
        assert_eq!(all.effects, expected);
        let membership = |group| runtime_sdk::Claim::new("group", group).part("member:web");
        assert_eq!(all.claims, ["adm", "ssl"].map(membership));
        assert_eq!(all.affected_paths, [b"/srv/web".to_vec()]);
        let gone = footprint(
            user().set("ensure", "absent").set("home", "/srv/web").set("manage_home", true),
        );
        assert_eq!(
            gone.effects[1..],
            [Effect::write_path("/srv/web"), Effect::write_path("/srv/web/**")]
        );
    }

    #[test]
    fn compile_error_names_attribute() {
        let absent = || user().set("ensure", "absent");
        let invalid = [
            (user().set("name", "-r"), "name"),
            (user().set("uid", 0), "uid"),
            (user().set("group", "a:b"), "group"),
            (user().set("groups", json!(["a,b"])), "groups"),
            (user().set("membership", "exact"), "membership"),
            (user().set("comment", "a:b"), "comment"),
            (user().set("comment", "a\nb"), "comment"),
            (user().set("home", "srv"), "home"),
            (user().set("manage_home", true), "manage_home"),
            (user().set("manage_home", true).set("home", "/"), "manage_home"),
            (user().set("shell", "sh"), "shell"),
            (user().set("expires", "tomorrow"), "expires"),
            (absent().set("uid", 7), "uid"),
            (absent().set("groups", json!([])), "groups"),
            (absent().set("home", "/home/web"), "home"),
            (absent().sensitive("password_hash", "x"), "password_hash"),
        ];
        for (declaration, attribute) in invalid {
            assert_eq!(refusal(&declaration).attribute.as_deref(), Some(attribute));
        }
    }
}
