//! Desired state, as stored in the catalog.

use std::time::Duration;

use runtime_sdk::{
    DefinitionResult, Diagnostic, Effect, FileName, Footprint, OwnedFile, Presence, Semantics,
};
use serde::{Deserialize, Serialize};

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Directory of the tables. Alpine loads all files in it at boot.
pub const TABLE_DIRECTORY: &str = "/etc/nftables.d";

/// Desired state of a table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Name of the table in the family `inet`.
    #[attribute(identity, exported)]
    pub name: FileName,
    /// Content of the table, in the language of `nft`: chains with their rules, and sets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<String>,
    /// Seconds in which somebody must confirm a run that changes the table, as with
    /// `apply --confirm`. Otherwise the node takes the whole run back. `--on` confirms it with a
    /// new login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirm: Option<u32>,
    /// `absent` removes the table.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
}

/// Returns the paths of the table and of its unit.
pub fn paths(FileName(name): &FileName) -> [String; 2] {
    [
        format!("{TABLE_DIRECTORY}/{name}.nft"),
        format!("/etc/systemd/system/firewall-{name}.service"),
    ]
}

pub fn unit(FileName(name): &FileName) -> String {
    format!("firewall-{name}.service")
}

pub fn footprint(name: &FileName) -> Footprint {
    OwnedFile::footprint(&paths(name))
        .effect(Effect::make_directory(TABLE_DIRECTORY))
        .effect(Effect::firewall(&name.0))
        .effect(Effect::unit(&unit(name), &["read", "enable", "disable", "start", "stop"]))
}

impl Desired {
    /// Returns the rules, or `None` if the table must not exist.
    pub fn wanted_rules(&self) -> Option<&str> {
        self.rules.as_deref().filter(|_| self.ensure == Presence::Present)
    }

    pub fn check(&self) -> Result<(), Diagnostic> {
        self.name.check("name")?;
        if self.ensure == Presence::Present && self.rules.is_none() {
            return Err(Diagnostic::at(
                "rules",
                "the table needs `rules`, or `ensure = \"absent\"`",
            ));
        }
        if !self.name.0.starts_with(|first: char| first.is_ascii_alphabetic()) {
            return Err(Diagnostic::at("name", "`name` must start with a letter"));
        }
        if self.rules.as_ref().is_some_and(|rules| rules.len() > 100_000 || rules.contains('\0')) {
            return Err(Diagnostic::at(
                "rules",
                "`rules` exceeds 100,000 bytes, or contains a NUL character",
            ));
        }
        if !self.confirm.is_none_or(|seconds| (5..=3_600).contains(&seconds)) {
            return Err(Diagnostic::at("confirm", "`confirm` must be from 5 to 3600 seconds"));
        }
        Ok(())
    }

    /// Returns a script for `nft` that replaces the whole table in one step. Deleting needs an
    /// existing table.
    fn script(&self, rules: &str) -> String {
        let name = &self.name.0;
        format!(
            "table inet {name}\ndelete table inet {name}\ntable inet {name} {{\n{}\n}}\n",
            rules.trim_end()
        )
    }

    /// Returns the table and the unit that loads it at boot, and again after `nftables.service` has
    /// flushed all rules.
    pub fn files(&self) -> [OwnedFile; 2] {
        let [table, unit] = paths(&self.name);
        let service = self.wanted_rules().map(|_| {
            format!(
                "[Unit]\nDescription=Firewall table {}\nDefaultDependencies=no\nWants=network-pre.target\n\
                 After=local-fs.target nftables.service\nPartOf=nftables.service\nReloadPropagatedFrom=nftables.service\n\
                 Before=network-pre.target shutdown.target\nConflicts=shutdown.target\n\n\
                 [Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/usr/sbin/nft --file {table}\nExecReload=/usr/sbin/nft --file {table}\n\n\
                 [Install]\nWantedBy=sysinit.target nftables.service\n",
                self.name.0
            )
        });
        let text = self.wanted_rules().map(|rules| self.script(rules));
        [OwnedFile::text(unit, "ensure", service), OwnedFile::text(table, "rules", text)]
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.check()?;
        let capabilities =
            ["files.read", "files.write", "kernel.read", "kernel.write", "systemd.read"];
        let semantics = capabilities
            .into_iter()
            .fold(Semantics::new(footprint(&self.name), TIMEOUT), Semantics::capability);
        Ok(semantics.capability(if self.ensure == Presence::Present {
            "systemd.enable"
        } else {
            "systemd.disable"
        }))
    }
}
