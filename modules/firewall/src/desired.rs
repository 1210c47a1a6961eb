//! Desired state, as stored in the catalog.

use std::time::Duration;

use runtime_sdk::processes::Command;
use runtime_sdk::{
    DefinitionResult, Diagnostic, Effect, FileName, Footprint, OwnedFile, Presence, Program, Semantics, TestedState,
};
use serde::{Deserialize, Serialize};

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Directory of the tables. Alpine loads all files in it at boot.
pub const DIRECTORY: &str = "/etc/nftables.d";

const SYSTEMD_RUN: &str = "/usr/bin/systemd-run";

/// Desired state of a table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub name: FileName,
    /// `None` if the table must not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<String>,
    /// Seconds in which a login must confirm new rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirm: Option<u32>,
}

/// Returns the paths of the table, of its unit, and of the old rules while new ones await their
/// confirmation.
pub fn paths(FileName(name): &FileName) -> [String; 3] {
    [
        format!("{DIRECTORY}/{name}.nft"),
        format!("/etc/systemd/system/firewall-{name}.service"),
        format!("/run/firewall-{name}.nft"),
    ]
}

pub fn unit(FileName(name): &FileName) -> String {
    format!("firewall-{name}.service")
}

/// Returns the name of the unit that runs while new rules await their confirmation.
pub fn confirmation(FileName(name): &FileName) -> String {
    format!("firewall-{name}-confirm.service")
}

pub fn footprint(name: &FileName) -> Footprint {
    OwnedFile::footprint(&paths(name))
        .effect(Effect::make_directory(DIRECTORY))
        .effect(Effect::firewall(&name.0))
        .effect(Effect::unit(&unit(name), &["read", "enable", "disable", "start", "stop"]))
        .effect(Effect::unit(&confirmation(name), &["read"]))
        .effect(Effect::program(SYSTEMD_RUN, &["run"]))
}

impl Desired {
    pub fn check(&self) -> Result<(), Diagnostic> {
        self.name.check("name")?;
        if !self.name.0.starts_with(|first: char| first.is_ascii_alphabetic()) {
            return Err(Diagnostic::at("name", "`name` must start with a letter"));
        }
        if self.rules.as_ref().is_some_and(|rules| rules.len() > 100_000 || rules.contains('\0')) {
            return Err(Diagnostic::at("rules", "`rules` exceeds 100,000 bytes, or contains a NUL character"));
        }
        if !self.confirm.is_none_or(|seconds| (5..=3_600).contains(&seconds)) {
            return Err(Diagnostic::at("confirm", "`confirm` must be from 5 to 3600 seconds"));
        }
        Ok(())
    }

    pub fn ensure(&self) -> Presence {
        if self.rules.is_some() { Presence::Present } else { Presence::Absent }
    }

    /// Returns a script for `nft` that replaces the whole table in one step. Deleting needs an existing table.
    pub fn script(&self, rules: Option<&str>) -> String {
        let name = &self.name.0;
        let table = rules.map(|rules| format!("table inet {name} {{\n{}\n}}\n", rules.trim_end())).unwrap_or_default();
        format!("table inet {name}\ndelete table inet {name}\n{table}")
    }

    /// Returns the table and the unit that loads it at boot, and again after `nftables.service` has flushed all rules.
    pub fn files(&self) -> [OwnedFile; 2] {
        let [table, unit, _] = paths(&self.name);
        let service = self.rules.as_ref().map(|_| {
            format!(
                "[Unit]\nDescription=Firewall table {}\nDefaultDependencies=no\nWants=network-pre.target\n\
                 After=local-fs.target nftables.service\nPartOf=nftables.service\nReloadPropagatedFrom=nftables.service\n\
                 Before=network-pre.target shutdown.target\nConflicts=shutdown.target\n\n\
                 [Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/usr/sbin/nft --file {table}\nExecReload=/usr/sbin/nft --file {table}\n\n\
                 [Install]\nWantedBy=sysinit.target nftables.service\n",
                self.name.0
            )
        });
        let text = self.rules.as_ref().map(|rules| self.script(Some(rules)));
        [OwnedFile::text(unit, "ensure", service), OwnedFile::text(table, "rules", text)]
    }

    /// Returns the command that restores the old rules after `seconds`, unless somebody logs in over SSH
    /// until then. It fails while another change awaits its confirmation.
    pub fn restore_later(&self, seconds: u32) -> Command {
        let [table, _, old] = paths(&self.name);
        // Any user can log under the name of sshd, but not with these fields of the journal. With a match on them,
        // journalctl 252 misses the first login. A login from the node itself passes no rule.
        let script = format!(
            "cursor=$(journalctl --lines=0 --show-cursor | sed -n 's/^-- cursor: //p'); sleep {seconds}; own=$(hostname -I | tr ' ' '|'); \
             journalctl --quiet --output=json --output-fields=MESSAGE,_UID,_COMM --after-cursor=\"$cursor\" \
             | grep -F '\"_UID\":\"0\"' | grep -E '\"_COMM\":\"sshd(-session)?\"' | grep -F '\"MESSAGE\":\"Accepted ' \
             | grep -Evq \" from ($own\"'127[.0-9]*|::1) port ' || {{ cp {old} {table}; nft --file {old}; }}; rm -f {old}"
        );
        let unit = format!("--unit={}", confirmation(&self.name));
        let command = Command::new(SYSTEMD_RUN).argument("--quiet").argument("--collect").argument(unit.as_str());
        command.argument("/bin/sh").argument("-c").argument(script.as_str())
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.check()?;
        let capabilities = ["files.read", "files.write", "kernel.read", "kernel.write", "systemd.read"];
        let semantics = capabilities.into_iter().fold(Semantics::new(footprint(&self.name), TIMEOUT), Semantics::capability);
        let semantics = semantics.capability(if self.rules.is_some() { "systemd.enable" } else { "systemd.disable" });
        let Some(seconds) = self.confirm else { return Ok(semantics) };
        Ok(semantics.capability("processes.run").program(Program::new(true, &self.restore_later(seconds))))
    }

    pub fn test_view(&self) -> DefinitionResult<TestedState> {
        let Self { name, rules, confirm } = self;
        TestedState::new(&serde_json::json!({ "name": name, "ensure": self.ensure(), "rules": rules, "confirm": confirm }))
    }
}
