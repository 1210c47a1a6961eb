//! Turns ufw and firewalld on and off.

use firewalls::ufw::{self, LOAD, UFW};
use firewalls::{FIREWALLD, Provider};
use runtime_sdk::simple::*;
use runtime_sdk::systemd::{self, ActiveState, FileState, JobResult, LoadState};
use runtime_sdk::{Change, Ensure as _, NodeResult};
use serde::Serialize;

use crate::desired::{Desired, Policy};

pub const START_FIREWALLD: Tool =
    Tool::new(&["/usr/bin/systemctl", "start", FIREWALLD]).unconfined();

pub const UFW_TOOLS: [Tool; 2] = [UFW, LOAD];

pub fn unit(provider: Provider) -> &'static str {
    if provider == Provider::Ufw { "ufw.service" } else { FIREWALLD }
}

/// State of ufw or firewalld.
#[derive(Debug, Clone, Serialize)]
pub struct Frontend {
    pub is_installed: bool,
    pub is_on: bool,
    /// True if the kernel has its rules as they are stored.
    is_loaded: bool,
    starts_at_boot: bool,
    /// Policy of ufw.
    incoming: Option<String>,
}

fn wanted_policy(desired: &Desired) -> &'static str {
    desired.incoming.unwrap_or(Policy::Deny).word()
}

/// Directories of firewalld. A file in the first replaces that in the second.
pub const FIREWALLD_FILES: [&str; 2] = ["/etc/firewalld/**", "/usr/lib/firewalld/**"];

fn refuse_open_zone() -> Result<()> {
    let name = firewalls::default_zone()?;
    let [own, shipped] =
        FIREWALLD_FILES.map(|files| read_file(&files.replace("**", &format!("zones/{name}.xml"))));
    if !own?.or(shipped?).is_some_and(|zone| zone.contains("target=\"ACCEPT\"")) {
        return Ok(());
    }
    let hint = format!(
        "run `firewall-cmd --permanent --zone={name} --set-target=default` and `firewall-cmd --reload`, or choose another default zone"
    );
    Err(Diagnostic::new(format!("the default zone `{name}` of firewalld lets in all connections"))
        .hint(hint)
        .into())
}

impl Frontend {
    pub fn read(desired: &Desired) -> Result<Self> {
        let provider = desired.provider;
        if provider == Provider::Firewalld && desired.is_present() {
            refuse_open_zone()?;
        }
        let unit = systemd::status(unit(provider))?;
        let starts_at_boot = unit.file_state == Some(FileState::Enabled);
        if provider == Provider::Firewalld {
            let is_on = unit.active_state == ActiveState::Active;
            return Ok(Self {
                is_installed: unit.load_state != LoadState::NotFound,
                is_on,
                is_loaded: is_on,
                starts_at_boot,
                incoming: None,
            });
        }
        let is_on = ufw::is_enabled()?;
        let is_loaded = is_on && ufw::is_loaded()?;
        let incoming = Some(ufw::incoming_policy()?);
        Ok(Self { is_installed: ufw::is_installed()?, is_on, is_loaded, starts_at_boot, incoming })
    }

    pub fn changes(&self, desired: &Desired) -> NodeResult<Vec<Change>> {
        let problem = match desired.is_present() {
            false => self.is_on.then_some("is on"),
            true if !self.is_on => Some("is off"),
            true if !self.is_loaded => Some("has other rules in force than in its files"),
            true => (!self.starts_at_boot).then_some("does not start at boot"),
        };
        let ensure = problem.map(|problem| {
            Change::new(
                "ensure",
                Some(format!("({} {problem})", desired.provider.name()).into()),
                Some(desired.ensure.as_str().into()),
                "the value differs",
            )
        });
        let policy = self
            .incoming
            .as_deref()
            .filter(|policy| desired.is_present() && *policy != wanted_policy(desired));
        let policy = policy.map(|policy| {
            Change::new(
                "incoming",
                Some(policy.into()),
                Some(wanted_policy(desired).into()),
                "the value differs",
            )
        });
        ensure.into_iter().chain(policy).collect()
    }

    pub fn apply(&self, desired: &Desired) -> Result<()> {
        let unit = unit(desired.provider);
        if desired.provider == Provider::Ufw {
            self.apply_ufw(desired)?;
        } else if !desired.is_present() {
            // An undo starts services last, but needs this one to put rules back.
            if self.is_on {
                START_FIREWALLD.call().on_undo()?;
            }
            systemd::stop(unit)?;
            systemd::disable(unit)?;
        } else if !self.is_on && systemd::start(unit)? != JobResult::Done {
            return Err(Diagnostic::new("firewalld does not start")
                .hint("read its log: `journalctl -u firewalld`")
                .into());
        }
        if desired.is_present() && !self.starts_at_boot {
            systemd::enable(unit)?;
        }
        Ok(())
    }

    fn apply_ufw(&self, desired: &Desired) -> Result<()> {
        ufw::declare_files()?;
        if desired.is_present() && !self.is_on {
            ufw::add_first_rules()?;
        }
        UFW.with(if self.is_on { &["--force", "enable"][..] } else { &["disable"] }).on_undo()?;
        if !desired.is_present() {
            return UFW.with(["disable"]).run();
        }
        if let Some(earlier) =
            self.incoming.as_deref().filter(|policy| *policy != wanted_policy(desired))
        {
            UFW.with(["default", earlier, "incoming"]).on_undo()?;
            UFW.with(["default", wanted_policy(desired), "incoming"]).run()?;
        }
        if self.is_on && ufw::is_loaded()? { Ok(()) } else { LOAD.call().run() }
    }
}
