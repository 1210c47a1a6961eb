//! Desired state and footprint of a user.

use runtime_sdk::{AccountId, AccountName, Asset, Claim, Effect, Footprint, Presence};
use serde::{Deserialize, Serialize};

use crate::ages::Ages;
use crate::attributes::Membership;
use crate::expiry::Expiry;
use crate::home::{Home, Shell};
use crate::primary::PrimaryGroup;

/// Attributes that determine claims and effects.
#[derive(Debug, Clone, Copy)]
pub struct Identity<'a> {
    pub name: &'a AccountName,
    pub ensure: Presence,
    /// Primary group.
    pub group: Option<&'a PrimaryGroup>,
    /// Supplementary groups.
    pub groups: &'a [AccountName],
    pub home: Option<&'a Home>,
    /// True if the home directory is created and removed with the user.
    pub manage_home: Option<bool>,
    pub system: bool,
    pub is_disabled: bool,
}

impl Identity<'_> {
    /// Returns the home that a new person gets by default, and that is left alone afterwards.
    pub fn first_home(&self) -> Option<String> {
        let home =
            self.home.map_or_else(|| format!("/home/{}", self.name.0), |home| home.0.clone());
        let is_wanted = self.ensure == Presence::Present
            && self.manage_home.is_none()
            && !self.system
            && !self.is_disabled;
        let is_home = !["/", "/dev/null", "/nonexistent"].contains(&home.as_str());
        (is_wanted && is_home && crate::home::is_path(&home)).then_some(home)
    }

    /// Returns the effects on the user, its groups and its managed home directory. Each
    /// supplementary group adds a claim on this one membership.
    ///
    /// The contents of a new home directory are not claimed: they belong to other resources, except
    /// for the initial files from `/etc/skel`.
    pub fn footprint(&self) -> Footprint {
        let actions: &[&str] = match self.ensure {
            Presence::Present if self.is_disabled => &["read", "modify", "kill"],
            Presence::Present => &["read", "create", "modify"],
            Presence::Absent => &["read", "delete"],
        };
        let mut footprint = Footprint::empty().effect(Effect::user(&self.name.0, actions));
        let joined = self
            .group
            .map(PrimaryGroup::text)
            .into_iter()
            .chain(self.groups.iter().map(|group| group.0.clone()));
        footprint.effects.extend(joined.map(|group| Effect::group(&group, &["join"])));
        let membership = |group: &AccountName| {
            Claim::new("group", &*group.0).part(format!("member:{}", self.name.0))
        };
        footprint.claims.extend(self.groups.iter().map(membership));
        footprint.effects.extend(self.first_home().map(Effect::make_directory));
        let Some(Home(home)) = self.home else {
            return footprint;
        };
        if self.manage_home != Some(true) {
            return footprint;
        }
        let footprint = footprint.affects(home.as_str());
        match self.ensure {
            Presence::Present => footprint.effect(Effect::need_directory(home)),
            Presence::Absent => footprint
                .effect(Effect::write_path(home.as_str()))
                .effect(Effect::write_path(format!("{home}/**"))),
        }
    }
}

/// Desired state of a user. `None` keeps the value on the node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub name: AccountName,
    pub ensure: Presence,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<AccountId>,
    /// Primary group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<PrimaryGroup>,
    /// Supplementary groups, sorted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<AccountName>>,
    /// Handling of groups that are not listed.
    pub membership: Membership,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<Home>,
    /// True if the home directory is created and removed with the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manage_home: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shell: Option<Shell>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Expiry>,
    /// True if no password is accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locked: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// Name of the password hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_hash: Option<Asset>,
    #[serde(default, skip_serializing_if = "Ages::is_empty")]
    pub password_ages: Ages,
    /// True if a new user gets an id from the range of system users.
    pub system: bool,
}

impl Desired {
    /// Returns the attributes that determine claims and effects.
    pub fn identity(&self) -> Identity<'_> {
        Identity {
            name: &self.name,
            ensure: self.ensure,
            group: self.group.as_ref(),
            groups: self.groups.as_deref().unwrap_or_default(),
            home: self.home.as_ref(),
            manage_home: self.manage_home,
            system: self.system,
            is_disabled: self.is_disabled(),
        }
    }

    pub fn is_disabled(&self) -> bool {
        self.disabled == Some(true)
    }

    /// Returns the home directory, if it is managed.
    pub fn managed_home(&self) -> Option<&str> {
        if self.manage_home == Some(true) {
            self.home.as_ref().map(|home| home.0.as_str())
        } else {
            None
        }
    }
}
