//! Resource type `user_service`: a unit of the systemd that belongs to a user.

use runtime_sdk::processes::pause;
use runtime_sdk::simple::*;
use runtime_sdk::unstable::user_units::{self, Action};
use runtime_sdk::{Effect, Impact, ImpactKind};

const VERBS: &[&str] = &["read", "start", "stop", "restart", "enable", "disable"];

/// A unit of a user's own systemd, such as a rootless quadlet. It also runs while the user is not logged in.
#[derive(Resource, Clone)]
#[resource(name = "user_service")]
struct Unit {
    /// Name of the unit, such as `web` or `backup.timer`.
    #[attribute(identity)]
    name: String,
    /// User whose unit it is.
    #[attribute(identity, role = NeededUser)]
    user: String,
    /// If true, the unit starts at boot. Leave it out for a quadlet, whose own `[Install]` section decides.
    enabled: Option<bool>,
    /// If false, the unit is stopped.
    #[attribute(default = true)]
    running: bool,
}

/// A unit that keeps restarting is not stopped either.
fn is_stopped(status: &user_units::Unit) -> bool {
    ["inactive", "failed"].contains(&status.active_state.as_str())
}

impl Unit {
    fn full_name(&self) -> String {
        format!("{}/{}", self.user, full_unit_name(&self.name))
    }

    fn status(&self) -> Result<user_units::Unit> {
        user_units::status(&self.full_name()).map_err(Error::unless_not_ready("read the unit"))
    }

    fn change(&self, action: Action) -> Result<()> {
        user_units::change(&self.full_name(), action)
            .map_err(Error::unless_not_ready("change the unit"))?;
        if matches!(action, Action::Start | Action::Restart) {
            pause(1_000)?;
            if self.status()?.active_state != "active" {
                return Err(Diagnostic::new("the unit does not keep running")
                    .hint(format!("read its log: `journalctl _UID=$(id -u {})`", self.user))
                    .into());
            }
        }
        Ok(())
    }
}

impl Simple for Unit {
    const NEEDS: &[Need] = &[Need::objects("user_units", VERBS, "*")];
    const VOLATILE: &[&str] = &["running"];
    const ACCEPTS_REFRESH: bool = true;

    fn normalize(attribute: &str, value: Value) -> Value {
        match value.as_str() {
            Some(name) if attribute == "name" => {
                name.strip_suffix(".service").unwrap_or(name).into()
            }
            _ => value,
        }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_name = |text: &str| {
            text.starts_with(|c: char| c.is_alphanumeric() || c == '_')
                && !text.contains(['/', '*', '?', '[', ' '])
        };
        require(is_name(&self.name), "name", "must be the name of a unit")?;
        require(is_name(&self.user), "user", "must be the name of a user")
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::after("user", &[self.user.as_str().into()])]
    }

    fn impacts(&self) -> Vec<Impact> {
        let stops = (!self.running).then(|| ImpactKind::Stops.on(self.full_name(), "running"));
        stops.into_iter().collect()
    }

    fn uses(&self) -> Vec<Effect> {
        vec![Effect::object("user-unit", &self.full_name(), VERBS)]
    }

    fn exists(&self) -> Result<bool> {
        match self.status() {
            Err(Error::NotReady(_)) => Ok(false),
            status => status.map(|status| status.enabled || !is_stopped(&status)),
        }
    }

    fn get(&self) -> Result<Option<Self>> {
        let status = self.status()?;
        // Without lingering, the unit ends with the last session of the user.
        let running = if self.running {
            status.active_state == "active" && status.lingers
        } else {
            !is_stopped(&status)
        };
        let enabled = Some(status.enabled && (status.lingers || self.enabled != Some(true)));
        let is_wanted = self.running || self.enabled == Some(true);
        Ok((!is_stopped(&status) || status.enabled || !is_wanted).then(|| Self {
            running,
            enabled,
            ..self.clone()
        }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        match self.enabled {
            Some(enabled) if enabled != found.is_some_and(|found| found.enabled == Some(true)) => {
                self.change(if enabled { Action::Enable } else { Action::Disable })?
            }
            _ => {}
        }
        // Lingering may just have started the unit.
        if self.running == self.get()?.is_some_and(|found| found.running) {
            return Ok(());
        }
        self.change(if self.running { Action::Start } else { Action::Stop })
    }

    fn delete(&self) -> Result<()> {
        Self { enabled: Some(false), running: false, ..self.clone() }
            .set(Some(&Self { enabled: Some(self.status()?.enabled), ..self.clone() }))
    }

    fn refresh(&self) -> Result<()> {
        if self.running { self.change(Action::Restart) } else { Ok(()) }
    }
}
