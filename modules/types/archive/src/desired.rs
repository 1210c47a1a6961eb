//! Desired state, as stored in the catalog.

use std::time::Duration;

use runtime_sdk::{
    Asset, DefinitionResult, Diagnostic, Effect, Ensure as _, Footprint, Ownership, Presence,
    Principal, Semantics, TestedState, path,
};
use serde::{Deserialize, Serialize};

/// Time limit, long enough for a large archive on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Maximum value of `strip`. No archive is deeper.
const MAX_STRIP: u32 = 100;

/// Maximum number of names in `include`.
const MAX_INCLUDE_NAMES: usize = 1_000;

/// Files of an archive, or their absence.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Desired {
    pub path: String,
    /// `None` if the files must be absent.
    #[serde(flatten)]
    pub source: Option<Source>,
}

/// The archive, and which of its files to unpack.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Source {
    #[serde(rename = "source")]
    pub asset: Asset,
    pub strip: u32,
    /// `None` unpacks everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub include: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
}

/// Returns the claims on the directory and everything in it.
pub fn footprint(path: &str) -> Footprint {
    Footprint::empty()
        .effect(Effect::need_directory(path))
        .effect(Effect::fill_directory(path))
        .affects(path)
}

impl Desired {
    /// Checks everything but the digest of the archive, which is assigned after compiling.
    pub fn check(&self) -> DefinitionResult<()> {
        path::check(&self.path).map_err(|error| error.at("path"))?;
        if self.path == "/" {
            return Err(Diagnostic::at("path", "an archive cannot be unpacked into `/`").into());
        }
        let Some(Source { strip, include, owner, group, .. }) = &self.source else { return Ok(()) };
        if *strip > MAX_STRIP {
            return Err(
                Diagnostic::at("strip", format!("`strip` must be from 0 to {MAX_STRIP}")).into()
            );
        }
        let is_name = |name: &String| path::check(&format!("/{name}")).is_ok() && !name.is_empty();
        let is_valid = |names: &Vec<String>| {
            (1..=MAX_INCLUDE_NAMES).contains(&names.len()) && names.iter().all(is_name)
        };
        if !include.as_ref().is_none_or(is_valid) {
            return Err(Diagnostic::at(
                "include",
                "`include` has no or too many names, or one that is no relative path",
            )
            .hint(
                "write names as in the archive, without `./` and the final `/`, such as `bin/app`",
            )
            .into());
        }
        Principal::check("owner", owner.as_ref())?;
        Principal::check("group", group.as_ref())
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.check()?;
        let semantics = Semantics::new(footprint(&self.path), TIMEOUT)
            .capability("files.read")
            .capability("files.write");
        let Some(source) = &self.source else { return Ok(semantics) };
        let Some(asset) = source.asset.name() else {
            return Err(Diagnostic::at(crate::SOURCE_SLOT, "the archive has no asset").into());
        };
        let owner = source.owner.as_ref();
        let group = source.group.as_ref();
        Ownership { owner, group, mode: None }.semantics(semantics.asset(asset))
    }

    pub fn test_view(&self) -> DefinitionResult<TestedState> {
        let source = self.source.as_ref();
        let ensure = if source.is_some() { Presence::Present } else { Presence::Absent };
        let view = TestedState::new(&serde_json::json!({
            "path": self.path,
            "ensure": ensure.as_str(),
            "strip": source.map_or(0, |source| source.strip),
            "include": source.and_then(|source| source.include.as_ref()),
            "owner": source.and_then(|source| source.owner.as_ref()),
            "group": source.and_then(|source| source.group.as_ref()),
        }))?;
        Ok(view.content(source.and_then(|source| source.asset.name())))
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use crate::Archive;

    fn tool() -> Declaration {
        Declaration::new().set("path", "/opt/tool").set("source", "files/tool.tar.gz")
    }

    #[test]
    fn definition_functions_agree() {
        testing::check_description::<Archive>();
        let absent = Declaration::new().set("path", "/opt/tool").set("ensure", "absent");
        let all = tool()
            .set("strip", 1)
            .set("include", json!(["bin"]))
            .set("owner", "tool")
            .set("group", 7);
        for declaration in [tool(), all, absent] {
            testing::agree::<Archive>(&declaration);
        }
    }

    #[test]
    fn archive_precedes_files_in_its_directory() {
        let file = |name: &str, path: &[u8]| {
            testing::foreign(name, Vec::new(), Vec::new(), vec![path.to_vec()])
        };
        let peers = testing::Peers::new().add::<Archive>("tool", &tool());
        let peers = peers
            .add_peer(file("file.opt", b"/opt"))
            .add_peer(file("file.settings", b"/opt/tool/settings"));
        let peers = peers
            .add_peer(file("user.home", b"/opt/tool"))
            .add_peer(file("file.other", b"/opt/tools"));
        let edges = peers.relationships::<Archive>("tool").unwrap();
        let order = |edge: &runtime_sdk::Edge| {
            format!("{} < {}", edge.prerequisite.name, edge.dependent.name)
        };
        assert_eq!(
            edges.iter().map(order).collect::<Vec<_>>(),
            ["opt < tool", "home < tool", "tool < settings"]
        );
    }

    #[test]
    fn invalid_attributes_are_rejected() {
        let invalid = [
            Declaration::new().set("path", "/opt/tool"),
            tool().set("path", "/"),
            tool().set("path", "opt"),
            tool().set("strip", 101),
            tool().set("include", json!(["../x"])),
            tool().set("include", json!([""])),
            tool().set("include", json!([])),
            tool().set("ensure", "absent"),
            tool().set("source", "http://example.org/tool.zip"),
        ];
        for declaration in invalid {
            assert!(testing::compile::<Archive>(&declaration, testing::any_digest).is_err());
        }
    }
}
