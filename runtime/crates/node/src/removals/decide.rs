//! Decides what happens to an object whose resource has left a manifest with `removed = "delete"`.
//!
//! `docs/reference/language.md` has the same table for users. A run asks twice: before the first change,
//! and again at the turn of the deletion, with what only that moment shows.

use runtime_model::ids::{OwnerName, ResourceId};

/// The facts about one object that its fate depends on.
#[derive(Debug, Clone, Default)]
pub(crate) struct Departure {
    /// True if a run has created or adopted the object.
    pub is_created: bool,
    /// True for SSH keys and rules of sudo.
    pub gives_access: bool,
    pub account: Option<Account>,
    /// The memberships that only this resource has declared, and that still exist.
    pub memberships: Vec<Membership>,
    /// Names what the resource has given access through: an attribute for a server, or a file.
    pub right: Option<String>,
    pub heir: Option<Heir>,
    /// True if somebody may log in with the object, so that no run may forget it in doubt.
    pub may_be_login: bool,
    /// True if the list of API objects awaits its deletion. A request that has failed may have created it.
    pub is_listed: bool,
    /// True if the type has no way to delete the object.
    pub is_permanent: bool,
    /// Describes the data that a deletion would destroy.
    pub data: Option<String>,
    /// Names a resource that stays, and needs the object.
    pub dependent: Option<String>,
    /// Describes a change that somebody has made since the last run.
    pub change: Option<String>,
    /// Says why the deletion cannot run, such as a refusal of the policy or a missing secret.
    pub obstacle: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Membership {
    pub user: String,
    pub group: String,
}

/// An account that needs more care than other objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Account {
    /// Root, or the login of this run.
    OwnLogin,
    /// The account of the person with this name, who can log in after all deletions of the run.
    Open(String),
}

/// Somebody who declares the object now, or may.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Heir {
    /// A resource of this manifest.
    Resource,
    /// Resources that each declare only a part of the file.
    Parts,
    /// A resource that declares some of its files, and not the one at this path.
    AllBut(String),
    /// A resource whose path, which is given, lies in the directory.
    Inside(String),
    /// A resource that may declare the object in other words.
    Possible(ResourceId),
    /// A resource of another manifest.
    Manifest(OwnerName, ResourceId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fate {
    Delete,
    /// The object stays. A note names it once, with this reason if the reason is not the obvious one.
    LeaveInPlace(Option<String>),
    /// The object should go, and cannot. Every run says why, and how to end that.
    Stuck {
        why: String,
        way_out: String,
    },
    /// The run must not start, since the file at this path could neither go nor keep its claim.
    Refuse(String),
}

/// Returns the fate of an object. The first rule that applies decides.
pub(crate) fn decide(departure: &Departure) -> Fate {
    let Departure { is_created, gives_access, account, heir, is_permanent, .. } = departure;
    let should_go = *is_created || *gives_access;
    let leave = |why: String| Fate::LeaveInPlace(Some(why));

    match (heir, account) {
        (Some(Heir::Parts), _) if *gives_access => stuck(
            "other resources declare only parts of the file, and the rest may still give access",
        ),
        (Some(Heir::AllBut(path)), _) if should_go => Fate::Refuse(path.clone()),
        (Some(Heir::Resource | Heir::Parts | Heir::AllBut(_)), _) => Fate::LeaveInPlace(None),
        (None, Some(Account::Open(name))) if !should_go => Fate::Stuck {
            why: "the account was there before, and can still log in".to_owned(),
            way_out: format!(
                "lock it with `usermod --lock --expiredate 1 {name}`, declare it with `ensure = \"absent\"`"
            ),
        },
        (None, _)
            if !should_go && let [Membership { user, group }, ..] = &departure.memberships[..] =>
        {
            Fate::Stuck {
                why: format!(
                    "the account was there before, and `{user}` is still in the group `{group}`"
                ),
                way_out: format!("end that with `gpasswd --delete {user} {group}`"),
            }
        }
        (None, _) if !should_go && let Some(right) = &departure.right => Fate::Stuck {
            why: format!("it was there before, so {right} may still give access"),
            way_out: "end that with `ensure = \"absent\"`".to_owned(),
        },
        (None | Some(Heir::Possible(_)), _) if !should_go && departure.is_listed => {
            Fate::Stuck { why: UNKNOWN_CREATOR.to_owned(), way_out: DECLARE_ABSENT.to_owned() }
        }
        _ if !should_go => Fate::LeaveInPlace(None),
        (Some(Heir::Inside(path)), _) => leave(format!("`{path}` lies in it")),
        (Some(Heir::Possible(heir)), None | Some(Account::Open(_)))
            if departure.may_be_login && departure.data.is_none() && !is_permanent =>
        {
            Fate::Stuck {
                why: format!("`{heir}` may still need it"),
                way_out: "if not, delete it with `ensure = \"absent\"`".to_owned(),
            }
        }
        (Some(Heir::Possible(heir)), _) => leave(format!("`{heir}` may declare it now")),
        (Some(Heir::Manifest(owner, _)), _) => leave(format!("`{owner}` declares it too")),
        (None, Some(Account::OwnLogin)) => leave("it is root or the login of this run".to_owned()),
        (None, _) if *is_permanent => Fate::LeaveInPlace(None),
        (None, _) => decide_unclaimed(departure),
    }
}

/// Returns the fate of an object that should go, and that nobody declares.
fn decide_unclaimed(departure: &Departure) -> Fate {
    // Otherwise a leaver could keep a key by changing it.
    if !departure.gives_access {
        if let Some(data) = &departure.data {
            return Fate::LeaveInPlace(Some(data.clone()));
        }
        if let Some(dependent) = &departure.dependent {
            return stuck(&format!("{dependent} still needs it"));
        }
        if let Some(change) = &departure.change {
            return stuck(change);
        }
    }
    departure.obstacle.as_deref().map_or(Fate::Delete, stuck)
}

fn stuck(why: &str) -> Fate {
    Fate::Stuck { why: why.to_owned(), way_out: REMOVE_BY_HAND.to_owned() }
}

/// The usual way to end a stuck deletion.
pub(crate) const REMOVE_BY_HAND: &str = "remove it by hand";

pub(crate) const UNKNOWN_CREATOR: &str =
    "it may give access, and no record proves that a run has created it";

pub(crate) const DECLARE_ABSENT: &str = "delete it with `ensure = \"absent\"`";

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a departure from the names of its facts.
    fn departure(facts: &str) -> Departure {
        let mut it = Departure::default();
        let other = "file.other".parse::<ResourceId>().unwrap();
        for fact in facts.split_whitespace() {
            match fact {
                "created" => it.is_created = true,
                "access" => it.gives_access = true,
                "own-login" => it.account = Some(Account::OwnLogin),
                "open" => it.account = Some(Account::Open("bob".into())),
                "member" => {
                    it.memberships = vec![Membership { user: "bob".into(), group: "sudo".into() }]
                }
                "declared" => it.heir = Some(Heir::Resource),
                "parts" => it.heir = Some(Heir::Parts),
                "partly" => it.heir = Some(Heir::AllBut("/key".into())),
                "inside" => it.heir = Some(Heir::Inside("/a/b".into())),
                "possible" => it.heir = Some(Heir::Possible(other.clone())),
                "shared" => it.heir = Some(Heir::Manifest("base".parse().unwrap(), other.clone())),
                "login" => it.may_be_login = true,
                "api" => it.is_listed = true,
                "permanent" => it.is_permanent = true,
                "data" => it.data = Some("it holds data".into()),
                "needed" => it.dependent = Some(format!("`{other}`")),
                "changed" => it.change = Some("somebody has changed it".into()),
                "denied" => it.obstacle = Some("the policy denies it".into()),
                unknown => panic!("no fact is called {unknown}"),
            }
        }
        it
    }

    #[test]
    fn facts_decide_fate() {
        for (facts, expected) in [
            ("created", "delete"),
            ("created open", "delete"),
            ("created member", "delete"),
            ("member declared", "leave"),
            ("access", "delete"),
            ("access changed data needed", "delete"),
            ("", "leave"),
            ("changed denied needed", "leave"),
            ("own-login", "leave"),
            ("partly", "leave"),
            ("open declared", "leave"),
            ("open shared", "leave"),
            ("access declared", "leave"),
            ("created declared changed", "leave"),
            ("created parts", "leave"),
            ("created permanent denied", "leave"),
            ("created own-login", "leave: it is root or the login of this run"),
            ("created data changed needed denied", "leave: it holds data"),
            ("created inside", "leave: `/a/b` lies in it"),
            ("created possible changed", "leave: `file.other` may declare it now"),
            ("created shared denied", "leave: `base` declares it too"),
            ("access shared", "leave: `base` declares it too"),
            ("open", "stuck: the account was there before, and can still log in"),
            ("created needed changed", "stuck: `file.other` still needs it"),
            ("created changed denied", "stuck: somebody has changed it"),
            ("created possible login", "stuck: `file.other` may still need it"),
            ("created possible login data", "leave: `file.other` may declare it now"),
            ("api", "stuck: it may give access, and no record proves that a run has created it"),
            (
                "api possible",
                "stuck: it may give access, and no record proves that a run has created it",
            ),
            ("api declared", "leave"),
            ("api created", "delete"),
            ("created denied", "stuck: the policy denies it"),
            ("access denied", "stuck: the policy denies it"),
            (
                "access parts",
                "stuck: other resources declare only parts of the file, and the rest may still give access",
            ),
            ("created partly", "refuse: /key"),
        ] {
            let fate = match decide(&departure(facts)) {
                Fate::Delete => "delete".to_owned(),
                Fate::LeaveInPlace(None) => "leave".to_owned(),
                Fate::LeaveInPlace(Some(why)) => format!("leave: {why}"),
                Fate::Stuck { why, .. } => format!("stuck: {why}"),
                Fate::Refuse(path) => format!("refuse: {path}"),
            };
            assert_eq!(fate, expected, "{facts}");
        }
    }
}
