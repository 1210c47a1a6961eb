//! What the types `firewall` and `firewall_rule` share: which firewall is active, and how its rules get into the kernel.

pub mod declared;
pub mod nftables;
pub mod published;
pub mod ufw;

use runtime_sdk::HostError;
use runtime_sdk::simple::*;
use runtime_sdk::systemd::{self, ActiveState};

/// Unit of firewalld.
pub const FIREWALLD: &str = "firewalld.service";

/// Returns the name of the default zone of firewalld.
pub fn default_zone() -> Result<String> {
    let settings = read_file("/etc/firewalld/firewalld.conf")?.unwrap_or_default();
    let name = settings.lines().find_map(|line| line.strip_prefix("DefaultZone="));
    Ok(name.unwrap_or("public").trim().to_owned())
}

/// Program that manages the firewall of a node.
#[derive(AttributeType, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    /// The table `inet filter`.
    Nftables,
    /// ufw.
    Ufw,
    /// firewalld.
    Firewalld,
}

impl Provider {
    /// Returns its name in manifests.
    pub fn name(self) -> &'static str {
        ["nftables", "ufw", "firewalld"][self as usize]
    }

    /// Returns the command that turns it off.
    pub fn off_switch(self) -> &'static str {
        match self {
            Self::Nftables => {
                "systemctl disable nftables; systemctl disable --now firewall-filter; nft delete table inet filter"
            }
            Self::Ufw => "ufw disable",
            Self::Firewalld => "systemctl disable --now firewalld",
        }
    }

    /// Returns all that filter incoming connections now.
    pub fn active() -> Result<Vec<Self>> {
        let has_firewalld = match systemd::status(FIREWALLD) {
            Err(HostError::Unsupported(_)) => false,
            unit => unit?.active_state == ActiveState::Active,
        };
        let has_nftables = nftables::read(nftables::TABLE)?
            .is_some_and(|rules| nftables::takes_rules(&rules) || nftables::drops_incoming(&rules));
        let states = [
            (Self::Nftables, has_nftables),
            (Self::Ufw, ufw::is_enabled()?),
            (Self::Firewalld, has_firewalld),
        ];
        Ok(states
            .into_iter()
            .filter(|(_, is_active)| *is_active)
            .map(|(provider, _)| provider)
            .collect())
    }

    /// Returns the error for a node on which this one and `other` would both filter.
    pub fn conflict(self, other: Self) -> Diagnostic {
        let name = self.name();
        let other_name = other.name();
        Diagnostic::new(format!(
            "{name} and {other_name} would both filter, so a port must be open in both"
        ))
        .hint(format!(
            "to keep {other_name}, declare `provider = \"{other_name}\"`; to keep {name}, run `{}`",
            other.off_switch()
        ))
    }
}
