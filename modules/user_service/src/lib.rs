//! Resource type `user_service`: a unit of the systemd that belongs to a user.

use runtime_sdk::processes::{Status, pause};
use runtime_sdk::simple::*;

/// The sandbox hides the id of systemd's process, without which `systemctl` distrusts its private socket.
const SYSTEMCTL: Tool = Tool::new(&["/usr/bin/systemctl", "--user", "**"])
    .environment(&["SYSTEMCTL_FORCE_BUS=1", "XDG_RUNTIME_DIR=/run/user/*"])
    .user("*")
    .connect("/run/user/**")
    .unconfined();
const LOGINCTL: Tool = Tool::new(&["/usr/bin/loginctl", "*", "*"]).unconfined().only_runs();
const START_MANAGER: Tool =
    Tool::new(&["/usr/bin/systemctl", "start", "user@*"]).unconfined().only_runs();
const USER_ID: Tool = Tool::new(&["/usr/bin/id", "-u", "*"]).only_queries();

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

/// The systemd of one user.
struct Manager<'u> {
    unit: &'u Unit,
    user_id: String,
}

impl Manager<'_> {
    fn systemctl(&self, arguments: &[&str]) -> Call {
        let directory = format!("/run/user/{}", self.user_id);
        SYSTEMCTL
            .with(arguments)
            .user(&self.unit.user)
            .connect(&format!("{directory}/bus"))
            .variable("XDG_RUNTIME_DIR", directory)
    }

    fn on_unit(&self, verb: &str) -> Call {
        self.systemctl(&[verb, "--", &self.unit.name])
    }

    /// Returns if the unit runs, and if it is enabled. Both are false while the manager does not run.
    fn state(&self) -> Result<(bool, bool)> {
        let shown = self
            .systemctl(&["show", "--property=ActiveState,UnitFileState", "--", &self.unit.name])
            .offline()
            .try_query()?;
        // logind keeps this file for as long as the manager of the user may run.
        if shown.status != Status::Exited(0)
            && read_file(&format!("/run/systemd/users/{}", self.user_id))?
                .is_some_and(|state| !state.contains("STATE=closing"))
        {
            let hint = format!(
                "install `dbus-user-session`, and run `systemctl restart user@{}`",
                self.user_id
            );
            return Err(Diagnostic::new(
                "the systemd of the user does not answer, so the unit may be running",
            )
            .hint(hint)
            .into());
        }
        let has = |line: &str| String::from_utf8_lossy(&shown.stdout).lines().any(|it| it == line);
        Ok((has("ActiveState=active"), has("UnitFileState=enabled")))
    }

    fn change(&self, verb: &str, opposite: &str) -> Result<()> {
        self.on_unit(opposite).on_undo()?;
        self.on_unit(verb).run()
    }

    fn require_running(&self) -> Result<()> {
        pause(1_000)?;
        let hint = format!("read its log: `journalctl _UID={}`", self.user_id);
        if self.state()?.0 {
            Ok(())
        } else {
            Err(Diagnostic::new("the unit does not keep running").hint(hint).into())
        }
    }
}

impl Unit {
    fn manager(&self) -> Result<Manager<'_>> {
        match USER_ID.with([&self.user]).try_query()? {
            finished if finished.status == Status::Exited(0) => Ok(Manager {
                unit: self,
                user_id: String::from_utf8_lossy(&finished.stdout).trim().to_owned(),
            }),
            _ => Err(Error::NotReady(format!("the user `{}` does not exist", self.user))),
        }
    }

    fn lingers(&self) -> Result<bool> {
        Ok(read_file(&format!("/var/lib/systemd/linger/{}", self.user))?.is_some())
    }
}

impl Simple for Unit {
    const NEEDS: &[Need] = &[
        SYSTEMCTL.need(),
        LOGINCTL.need(),
        START_MANAGER.need(),
        USER_ID.need(),
        Need::UNDO,
        Need::read("/var/lib/systemd/linger/**"),
        Need::read("/run/systemd/users/**"),
    ];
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
            text.starts_with(|it: char| it.is_alphanumeric() || it == '_')
                && !text.contains(['/', '*', '?', '[', ' '])
        };
        require(is_name(&self.name), "name", "must be the name of a unit")?;
        require(is_name(&self.user), "user", "must be the name of a user")
    }

    fn orders(&self) -> Vec<Order> {
        vec![Order::after("user", &[self.user.as_str().into()])]
    }

    fn exists(&self) -> Result<bool> {
        match self.manager() {
            Err(Error::NotReady(_)) => Ok(false),
            manager => Ok(manager?.state()? != (false, false)),
        }
    }

    fn get(&self) -> Result<Option<Self>> {
        let (running, enabled) = self.manager()?.state()?;
        let is_wanted = self.running || self.enabled == Some(true);
        // Without lingering, the unit ends with the last session of the user.
        let lasts = !is_wanted || self.lingers()?;
        Ok((running || enabled || !is_wanted).then(|| Self {
            running: running && lasts,
            enabled: Some(enabled && lasts),
            ..self.clone()
        }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let manager = self.manager()?;
        if !self.lingers()? {
            LOGINCTL.with(["disable-linger", &self.user]).on_undo()?;
            LOGINCTL.with(["enable-linger", &self.user]).run()?;
        }
        // Neither of the next two steps needs an undo, and the host must know that first.
        START_MANAGER.with([&manager.user_id]).on_undo()?;
        START_MANAGER.with([&manager.user_id]).run()?;
        manager.systemctl(&["daemon-reload"]).run()?;
        let (is_running, is_enabled) = manager.state()?;
        match self.enabled {
            Some(true) if !is_enabled => manager.change("enable", "disable")?,
            Some(false) if is_enabled => manager.change("disable", "enable")?,
            _ => {}
        }
        match (self.running, is_running) {
            (true, false) => {
                manager.change("start", "stop").and_then(|()| manager.require_running())
            }
            (false, true) => manager.change("stop", "start"),
            _ => Ok(()),
        }
    }

    fn delete(&self) -> Result<()> {
        let manager = self.manager()?;
        let (is_running, is_enabled) = manager.state()?;
        // The file of the unit may go in the same run, and return with the undo.
        manager.systemctl(&["daemon-reload"]).after_undo()?;
        for (is_due, verb, opposite) in
            [(is_enabled, "disable", "enable"), (is_running, "stop", "start")]
        {
            if is_due {
                manager.on_unit(opposite).after_undo()?;
                manager.on_unit(verb).run()?;
            }
        }
        Ok(())
    }

    fn refresh(&self) -> Result<()> {
        let manager = self.manager()?;
        manager.systemctl(&["daemon-reload"]).run()?;
        if self.running {
            manager.on_unit("restart").run().and_then(|()| manager.require_running())
        } else {
            Ok(())
        }
    }
}
