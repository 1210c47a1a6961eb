//! Lists accounts. A membership and a password are findings of their own, since they also give access to an account of a
//! manifest or a package.

use discovery::survey::{PERSONAL_IDS, Query, User};
use discovery::{Category, Claim, Finding, Listing, Proof, Resource, Secret, Value, ask, json};

use crate::expiry::Expiry;

discovery::export_function!(discover);

fn discover(found: &mut Listing<Finding>, named: Option<String>) {
    for user in ask::<User>(found, Query::Users(named.clone())) {
        let name = &user.name;
        let id = format!("user:{}", user.name);
        let finding = |part: &str, summary: &str| {
            Finding::new(Category::Accounts, format!("{id}{part}"), summary).of("user", name)
        };
        // A resource claims the whole account, so it must declare all of it.
        let part =
            |attributes| Resource { needs: vec![id.clone()], ..Resource::new(&id, attributes) };
        let first = found.items.len();
        if !user.is_packaged || named.is_some() {
            let summary =
                format!("uid {}, group {}, {}", user.id, user.group, user.shell).replace('"', "");
            let expiry = user.expires.map(|day| format!(", expires {}", Expiry::Day(day)));
            let account = Finding {
                version: user.home.clone(),
                ..finding("", &(summary + &expiry.unwrap_or_default()))
            };
            found.items.push(account.declared(declaration(&id, &user)));
        }
        for group in &user.groups {
            let claim = Claim {
                domain: "group".into(),
                key: group.clone(),
                part: format!("member:{name}"),
                proof: Some(Proof::Text(json!(name).to_string())),
            };
            let membership =
                Finding { claim, ..finding(&format!("/groups/{group}"), "member of the group") };
            found.items.push(membership.declared(part(json!({ "name": name, "groups": [group] }))));
        }
        if named.is_none() && (user.has_password || user.needs_no_password) {
            let hash = Value::Secret(Secret::named("password_hash"));
            let mut password = if user.has_password {
                finding("/password", "has a password")
                    .declared(part(json!({})).with("password_hash", hash))
            } else {
                finding("/password", "has an empty password").not_exported("the password is empty")
            };
            password.claim.proof = Some(Proof::Text("/password_hash".into()));
            found.items.push(password);
        }
        if user.id == 0 && name != "root" {
            for finding in &mut found.items[first..] {
                *finding = std::mem::take(finding)
                    .not_exported("a manifest cannot declare a second uid 0");
            }
        }
    }
}

fn declaration(id: &str, user: &User) -> Resource {
    // On another machine, a package may have taken the id of a system account.
    let is_system = user.id < *PERSONAL_IDS.start();
    let attributes = json!({
        "name": user.name, "uid": (!is_system).then_some(user.id), "system": is_system.then_some(true), "group": user.group,
        "comment": user.comment, "home": user.home, "manage_home": (user.has_home && !user.is_packaged).then_some(true),
        "shell": user.shell, "expires": user.expires.map(Expiry::Day),
    });
    let own_group =
        (user.group == user.name && !user.is_packaged).then(|| format!("group:{}", user.name));
    Resource { needs: own_group.into_iter().collect(), ..Resource::new(id, attributes) }
}
