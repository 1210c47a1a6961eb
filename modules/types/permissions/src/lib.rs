//! Resource type `permissions`: owner, group and mode of everything in a directory.

mod change;

use std::time::Duration;

use change::BitChanges;
use runtime_sdk::ModeChange;
use runtime_sdk::path::AbsolutePath;
use runtime_sdk::unstable::permissions;
use runtime_sdk::unstable::permissions::Permissions as HostPermissions;
use runtime_sdk::{
    Action, Capability, Catalog, Change, Compiled, Context, Definition, DefinitionResult,
    Diagnostic, Edge, Effect, Footprint, HostCall as _, HostError, InterruptedOperation,
    NodeResult, Outcome, Parameters, Principal, Progress, ResourceId, Semantics, StateType, path,
};
use serde::{Deserialize, Serialize};

/// Time limit, long enough for millions of files.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Number of objects that a plan names.
const MAX_LISTED_OBJECTS: usize = 5;

pub struct Permissions;

runtime_sdk::export_resource_type!(Permissions);

/// Desired permissions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Absolute path of the directory.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Owner of the directory and everything in it: a user name or a numeric id.
    #[attribute(role = Owner)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    /// Group of the directory and everything in it: a name or a numeric id.
    #[attribute(role = Group)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
    /// Change of the permissions, as for `chmod`: `u+rwX,go-w`. With `X`, only directories and
    /// programs become executable. `g+s` changes only directories.
    #[attribute(role = Mode)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<ModeChange>,
}

fn footprint(path: &str) -> Footprint {
    Footprint::empty()
        .effect(Effect::edit_path(path, runtime_sdk::Part::Permissions))
        .effect(Effect::edit_path(format!("{path}/**"), runtime_sdk::Part::Permissions))
        .affects(path)
}

impl Desired {
    fn check(&self) -> DefinitionResult<()> {
        path::check(&self.path).map_err(|error| error.at("path"))?;
        if *self.path == "/" {
            return Err(Diagnostic::at("path", "`path` cannot be `/`").into());
        }
        if let Some(mode) = &self.mode {
            BitChanges::of(mode)?;
        }
        Principal::check("owner", self.owner.as_ref())?;
        Principal::check("group", self.group.as_ref())?;
        if self.owner.is_none() && self.group.is_none() && self.mode.is_none() {
            return Err(Diagnostic::new("the resource needs `owner`, `group` or `mode`").into());
        }
        Ok(())
    }

    fn to_host_permissions(&self, owner: Option<u32>, group: Option<u32>) -> HostPermissions {
        let BitChanges { remove, add, add_execute } =
            self.mode.as_ref().and_then(|mode| BitChanges::of(mode).ok()).unwrap_or_default();
        HostPermissions { owner, group, remove, add, add_execute }
    }
}

impl Definition for Permissions {
    const TYPE: &'static str = "permissions";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Owner, group and mode of everything in a directory.";

    type Attributes = Desired;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/**", "to compare permissions"),
            Capability::new("files", "write", "/**", "to change permissions"),
            Capability::new(
                "accounts",
                "read",
                "*",
                "to look up the numeric ids of owners and groups",
            ),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(footprint(&Desired::path(parameters)?.0))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Compiled::from_attributes::<Self>(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired.check()?;
        let semantics = Semantics::new(footprint(&desired.path), TIMEOUT).file_attributes(
            desired.owner.as_ref(),
            desired.group.as_ref(),
            None,
        );
        let semantics = if desired.to_host_permissions(None, None).add > 0o777 {
            semantics.capability("files.setuid")
        } else {
            semantics
        };
        Ok(semantics.capability("files.read").capability("files.write").capability("accounts.read"))
    }

    /// Comes after everything that changes files in the directory, and after the directory itself.
    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let own = catalog.find(id).map(|own| own.affected_paths).unwrap_or_default();
        let within =
            |path| catalog.within(path).into_iter().filter(|peer| peer.id.type_name != Self::TYPE);
        let peers = own.iter().flat_map(|path| catalog.above(path).into_iter().chain(within(path)));
        Ok(peers
            .map(|peer| Edge::after(id, &peer.id, "permissions are set after all files exist"))
            .collect())
    }
}

/// Objects on the node that differ.
#[derive(Debug, Clone, Serialize)]
pub struct State {
    count: u64,
    #[serde(skip)]
    first: Vec<String>,
    #[serde(skip)]
    obstacle: Option<String>,
}

impl StateType for Permissions {
    type State = State;

    fn read(desired: &Desired, _context: &Context) -> NodeResult<State> {
        let Desired { path, owner, group, .. } = desired;
        let missing = |what: &str, name: &str| {
            let obstacle =
                format!("{what} `{name}` does not exist; declare it, or correct the name");
            State { count: 1, first: vec![".".to_owned()], obstacle: Some(obstacle) }
        };
        let ids = (
            owner.as_ref().map(|owner| owner.look_up_user("owner")).transpose()?,
            group.as_ref().map(|group| group.look_up_group("group")).transpose()?,
        );
        for (what, principal, id) in [("the user", owner, ids.0), ("the group", group, ids.1)] {
            if let (Some(Principal::Name(name)), Some(None)) = (principal, id) {
                return Ok(missing(what, name));
            }
        }
        match permissions::compare_permissions(
            path.as_bytes(),
            desired.to_host_permissions(ids.0.flatten(), ids.1.flatten()),
        ) {
            Err(HostError::NotFound) => Ok(missing("the directory", path)),
            found => {
                let found = found.before_change("compare the permissions")?;
                Ok(State { count: found.count, first: found.first, obstacle: None })
            }
        }
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        if state.count == 0 {
            return Ok(Vec::new());
        }
        let named = state
            .first
            .iter()
            .take(MAX_LISTED_OBJECTS)
            .map(|name| format!("`{name}`"))
            .collect::<Vec<_>>()
            .join(", ");
        let left = state.count.saturating_sub(MAX_LISTED_OBJECTS as u64);
        let more = if left > 0 { format!(" and {left} more") } else { String::new() };
        let attribute = if desired.mode.is_some() { "mode" } else { "owner" };
        Ok(vec![Change::new(
            attribute,
            Some(format!("{} differ", state.count).into()),
            Some("as declared".into()),
            format!("{named}{more}"),
        )?])
    }

    fn obstacle(_desired: &Desired, state: &State) -> Option<String> {
        state.obstacle.clone()
    }

    fn action(_desired: &Desired, _state: &State) -> Action {
        Action::Update
    }

    fn apply(desired: &Desired, _state: &State, _context: &Context) -> NodeResult<Outcome> {
        let owner = desired.owner.as_ref().map(|owner| owner.find_user("owner")).transpose()?;
        let group = desired.group.as_ref().map(|group| group.find_group("group")).transpose()?;
        let changed = permissions::set_permissions(
            desired.path.as_bytes(),
            desired.to_host_permissions(owner, group),
        );
        Progress::new().stepwise("change the permissions", changed)?;
        Ok(Outcome::changed())
    }

    /// Repeating the change completes it.
    fn recover(
        _desired: &Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};

    use super::*;

    fn app() -> Declaration {
        Declaration::new().set("path", "/srv/app")
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Permissions>();
        for declaration in
            [app().set("owner", "app"), app().set("group", 7).set("mode", "u+rwX,go-w")]
        {
            testing::agree::<Permissions>(&declaration);
        }
        for invalid in
            [app(), app().set("mode", "0644"), app().set("path", "/").set("owner", "app")]
        {
            assert!(testing::compile::<Permissions>(&invalid, testing::any_digest).is_err());
        }
    }
}
