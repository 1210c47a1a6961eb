//! Host functions of `user-units`, and their undo. No trace repeats them.
//!
//! A user controls the sockets and files of their systemd. So root never opens these: `systemctl --user` does, as that user.

use host_access::text::{escape, with_output};
use host_access::{AccessRequest, Domain, Operation};
use host_base::error::HostCallError;
use host_base::native::own::own_spec;
use host_base::native::spec::ProcessCredentials;
use host_base::native::{ProcessIsolation, ProcessReport, ProcessStatus, RunError};
use host_drivers::accounts::User;
use host_drivers::systemd::{SystemdJob, UnitName};

use crate::shared::bindings::runtime::unstable::user_units as wit;
use crate::shared::bindings::runtime::unstable::user_units::Action;
use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectName, ServiceState, UndoAction};

const LOGINCTL: &str = "/usr/bin/loginctl";

/// A unit of an existing user.
struct UserUnit {
    user_name: String,
    user: User,
    unit: UnitName,
}

fn split_name(name: &str) -> Result<(&str, UnitName), HostCallError> {
    let is_user = |user: &str| {
        user.len() <= 256 && !user.starts_with('.') && Domain::User.is_name(user.as_bytes())
    };
    let parts = name
        .split_once('/')
        .filter(|(user, _)| is_user(user))
        .and_then(|(user, unit)| Some((user, UnitName::parse(unit).ok()?)));
    parts.ok_or_else(|| {
        HostCallError::invalid("the unit of a user has a name such as `app/web.service`")
    })
}

fn manager_of(user: &User) -> UnitName {
    UnitName::parse(&format!("user@{}.service", user.id)).expect("a valid name")
}

fn verb(action: Action) -> &'static str {
    match action {
        Action::Start => "start",
        Action::Stop => "stop",
        Action::Restart => "restart",
        Action::Enable => "enable",
        Action::Disable => "disable",
    }
}

/// Returns the output of a program that has succeeded. `failure` starts the error.
fn output_of(
    report: Result<ProcessReport, RunError>,
    failure: &str,
) -> Result<String, HostCallError> {
    match report {
        Ok(report) if report.ended == ProcessStatus::Exited(0) => {
            Ok(escape(String::from_utf8_lossy(&report.stdout).trim()))
        }
        Ok(report) => Err(HostCallError::Other(with_output(failure, &report.stderr))),
        Err(error) => Err(HostCallError::Other(format!("{failure}: {error}"))),
    }
}

impl wit::Host for HostContext {
    fn status(&mut self, name: String) -> Result<wit::Unit, HostCallError> {
        split_name(&name)?;
        self.authorize(
            &AccessRequest::new("user-units.status", Operation::Content, &name).needs_object(
                Domain::UserUnit,
                "read",
                &name,
            ),
        )?;
        self.spoil_trace();
        self.read_user_unit(&self.user_unit(&name)?)
    }

    fn change(&mut self, name: String, action: Action) -> Result<(), HostCallError> {
        split_name(&name)?;
        self.authorize(
            &AccessRequest::new("user-units.change", Operation::Change, &name).needs_object(
                Domain::UserUnit,
                verb(action),
                &name,
            ),
        )?;
        let unit = self.user_unit(&name)?;
        self.mark_change();
        if matches!(action, Action::Start | Action::Enable) {
            self.set_lingering(&unit.user_name, true)?;
        }
        self.record_object(ObjectName::UserUnit(name.clone()), Extent::Whole)?;
        if action == Action::Restart {
            self.record_action(UndoAction::Refresh {
                service: ObjectName::UserUnit(name),
                is_reload: false,
            })?;
        }
        self.change_user_unit(&unit, action)
    }
}

impl HostContext {
    fn user_unit(&self, name: &str) -> Result<UserUnit, HostCallError> {
        let (user_name, unit) = split_name(name)?;
        let user = self.node().user(user_name)?.ok_or_else(|| {
            HostCallError::WrongKind(format!("the user `{user_name}` does not exist"))
        })?;
        Ok(UserUnit { user_name: user_name.to_owned(), user, unit })
    }

    fn systemctl_of(&self, user: &User, arguments: &[&str]) -> Result<ProcessReport, RunError> {
        let line: Vec<_> = ["/usr/bin/systemctl", "--user"]
            .iter()
            .chain(arguments)
            .map(|word| (*word).to_owned())
            .collect();
        let mut spec =
            own_spec(self.node().root(), &line, self.remaining(), ProcessIsolation::NoNewRights)?;
        // The user can stop their systemd, and must not hold up a plan with that.
        if matches!(arguments, ["show" | "is-enabled", ..]) {
            spec.timeout = spec.timeout.min(std::time::Duration::from_secs(20));
        }
        spec.identity =
            Some(ProcessCredentials { user: user.id, group: user.group, groups: vec![user.group] });
        // With the last variable, `systemctl` reads and changes links by itself, also while the user is logged out.
        let variables = [
            ("HOME", user.home.as_str()),
            ("XDG_RUNTIME_DIR", &format!("/run/user/{}", user.id)),
            ("SYSTEMCTL_INSTALL_CLIENT_SIDE", "1"),
        ];
        spec.environment.extend(variables.map(|(name, value)| (name.to_owned(), value.into())));
        self.node().runner().run(&spec)
    }

    fn read_user_unit(
        &self,
        UserUnit { user_name, user, unit }: &UserUnit,
    ) -> Result<wit::Unit, HostCallError> {
        let mut active_state = "inactive".to_owned();
        if self.unit_state(manager_of(user).as_str())?.is_active {
            let failure = format!(
                "the systemd of the user does not answer, so the unit may be running; run `systemctl restart {}`",
                manager_of(user)
            );
            active_state = output_of(
                self.systemctl_of(
                    user,
                    &["show", "--value", "--property=ActiveState", "--", unit.as_str()],
                ),
                &failure,
            )?;
        }
        let enabled = match self.systemctl_of(user, &["is-enabled", "--", unit.as_str()]) {
            Ok(report) if matches!(report.ended, ProcessStatus::Exited(_)) => {
                report.stdout.trim_ascii() == b"enabled"
            }
            report => output_of(report, "cannot read the links of the unit").map(|_| false)?,
        };
        Ok(wit::Unit { active_state, enabled, lingers: self.lingers(user_name)? })
    }

    fn change_user_unit(
        &self,
        UserUnit { user, unit, .. }: &UserUnit,
        action: Action,
    ) -> Result<(), HostCallError> {
        let failure = format!("`systemctl --user {}` has failed", verb(action));
        if matches!(action, Action::Start | Action::Restart) {
            self.finish_job(SystemdJob::Start, &manager_of(user))?;
            output_of(self.systemctl_of(user, &["daemon-reload"]), &failure)?;
            // An earlier failure may have used up the limit of starts.
            let _ = self.systemctl_of(user, &["reset-failed", "--", unit.as_str()]);
        }
        output_of(self.systemctl_of(user, &[verb(action), "--", unit.as_str()]), &failure).map(drop)
    }

    pub(crate) fn lingers(&self, user: &str) -> Result<bool, HostCallError> {
        self.node().path_exists(format!("/var/lib/systemd/linger/{user}").as_bytes())
    }

    /// Records and changes lingering. Its end also stops the systemd of a user who is not logged in, and waits for that.
    pub(crate) fn set_lingering(&mut self, name: &str, is_on: bool) -> Result<(), HostCallError> {
        if !self.node().systemd().is_init() || self.lingers(name)? == is_on {
            return Ok(());
        }
        let user = self.node().user(name)?.ok_or(HostCallError::NotFound)?;
        self.record_object(ObjectName::Lingering(name.to_owned()), Extent::Whole)?;
        let loginctl = |arguments: &[&str]| {
            output_of(
                self.run_tool(&[&[LOGINCTL], arguments, &["--", name]].concat()),
                "`loginctl` has failed",
            )
        };
        if is_on {
            return loginctl(&["enable-linger"])
                .and_then(|_| self.finish_job(SystemdJob::Start, &manager_of(&user)));
        }
        let is_logged_out = loginctl(&["show-user", "--value", "--property=State"])
            .is_ok_and(|state| state == "lingering");
        loginctl(&["disable-linger"])?;
        if is_logged_out { self.finish_job(SystemdJob::Stop, &manager_of(&user)) } else { Ok(()) }
    }

    pub(crate) fn user_unit_state(&self, name: &str) -> Result<ServiceState, HostCallError> {
        let unit = match self.user_unit(name) {
            Err(HostCallError::WrongKind(_)) => return Ok(ServiceState::default()),
            unit => self.read_user_unit(&unit?)?,
        };
        Ok(ServiceState {
            is_active: !["inactive", "failed"].contains(&unit.active_state.as_str()),
            boot: unit.enabled.then(|| "enabled".to_owned()).into_iter().collect(),
        })
    }

    /// Takes away what the `earlier` state lacks. With `adds`, gives back what it has.
    pub(crate) fn restore_user_unit(
        &self,
        name: &str,
        earlier: &ServiceState,
        adds: bool,
    ) -> Result<(), HostCallError> {
        let present = self.user_unit_state(name)?;
        for (was_on, is_on, on, off) in [
            (!earlier.boot.is_empty(), !present.boot.is_empty(), Action::Enable, Action::Disable),
            (earlier.is_active, present.is_active, Action::Start, Action::Stop),
        ] {
            if was_on == adds && is_on != adds {
                self.change_user_unit(&self.user_unit(name)?, if adds { on } else { off })?;
            }
        }
        Ok(())
    }

    pub(crate) fn restart_user_unit(&self, name: &str) -> Result<(), HostCallError> {
        self.change_user_unit(&self.user_unit(name)?, Action::Restart)
    }
}
