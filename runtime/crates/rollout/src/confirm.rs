//! Confirms an apply with a new login. If none works, waits for the undo of the host, and reports it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use runtime_command::warning;
use runtime_controller::remote::protocol::HostStatus;
use runtime_controller::remote::{Login, RemoteError, RunRecords, Session, last_error};
use runtime_model::catalog::AccessKind;
use runtime_model::confirm::ConfirmMode;
use runtime_model::report::{Note, NoteKind, Outcome, Report};

use crate::estate::{APPLY_TIMEOUT, QUERY_TIMEOUT, invocation};
use crate::host::{HostRun, LOGIN_INTERVAL};
use crate::overview::{HostResult, message};

/// Time in which a host makes its undo, and accepts logins again.
const UNDO_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of further accounts to try. Each refused login counts towards a ban.
const MAX_OTHER_USERS: usize = 2;

impl HostRun<'_> {
    /// Returns the value of `--confirm` for the host. With a time, the host arms its rollback before its first change.
    pub(crate) fn mode_on_host(
        &self,
        mode: ConfirmMode,
        before: Option<&HostStatus>,
    ) -> ConfirmMode {
        let mode = if mode == ConfirmMode::Auto && self.may_end_login {
            ConfirmMode::Within(ConfirmMode::AUTO_TIME)
        } else {
            mode
        };
        let lacks_systemd = before.is_some_and(|status| !status.has_systemd);
        if matches!(mode, ConfirmMode::Within(_)) && lacks_systemd {
            ConfirmMode::ByController
        } else {
            mode
        }
    }

    /// Logs in again to confirm an apply that awaits that. `before` is the status from before the apply.
    pub(crate) fn confirm(
        &mut self,
        result: &mut HostResult,
        mode: ConfirmMode,
        before: Option<&HostStatus>,
    ) -> Result<(), RemoteError> {
        let (within, may_await) = match mode {
            ConfirmMode::Off => return Ok(()),
            ConfirmMode::Auto | ConfirmMode::IfPossible | ConfirmMode::ByController => {
                (ConfirmMode::AUTO_TIME, self.may_end_login)
            }
            ConfirmMode::Within(time) => (time, true),
        };
        let deadline = Instant::now() + within;
        let is_own_task = self.mode_on_host(mode, before) == ConfirmMode::ByController;
        let has_changed = |report: &Report| {
            report.summary().changed + report.summary().failed > 0 && !report.is_fully_undone()
        };
        let cause = match &mut result.report {
            Some(report) if report.awaits_confirmation || (is_own_task && has_changed(report)) => {
                match self.confirm_by_login(report, before, deadline) {
                    Ok(note) => {
                        report.mark_confirmed();
                        result.notes.extend(note);
                        return Ok(());
                    }
                    Err(error) => error,
                }
            }
            None if may_await && !is_own_task && self.session.is_none() => {
                RemoteError::Failed(result.error.clone().unwrap_or_default())
            }
            _ => return Ok(()),
        };
        let undo = if is_own_task {
            Some(self.undo_over_open_connection()?)
        } else {
            self.await_undo(deadline + UNDO_TIMEOUT)
        };
        let Some(undo) = undo else {
            let is_pending = result.report.is_some() || mode != ConfirmMode::Auto;
            return if is_pending {
                Err(RemoteError::Unconfirmed(Box::new(cause)))
            } else {
                Ok(())
            };
        };
        result.report.iter_mut().for_each(Report::mark_confirmed);
        for resource in &undo.resources {
            let warnings = resource.warnings();
            let kept = if resource.outcome != Outcome::Changed {
                resource.reason.as_deref()
            } else {
                None
            };
            result.notes.extend(
                warnings
                    .chain(kept)
                    .map(|text| warning(format!("rollback of {}: {text}", resource.id), None)),
            );
        }
        Err(RemoteError::Failed(format!(
            "no new login worked after the run ({}), so the host has rolled it back, and the login works again; \
             if you meant to end this login or to change the address, pass `--again --confirm off`; if the host is only slow, pass `--again --confirm 5m`",
            message(&cause).trim_end_matches('.')
        )))
    }

    /// Tries the usual login, and those that the run may have set up. Returns a note if only such a one works.
    fn confirm_by_login(
        &mut self,
        report: &Report,
        before: Option<&HostStatus>,
        deadline: Instant,
    ) -> Result<Option<Note>, RemoteError> {
        self.show("confirms");
        let run = report.run.as_ref().ok_or(RemoteError::Invalid)?.to_string();
        // The session of the apply usually outlives its changes.
        let ports = self
            .session
            .as_mut()
            .and_then(|session| session.status().ok())
            .map(|status| status.ssh_ports)
            .unwrap_or_default();
        // A socket of systemd keeps the old port open until the next boot. A login there would prove nothing.
        let has_moved = before.is_some_and(|before| {
            !before.ssh_ports.is_empty()
                && !ports.is_empty()
                && before.ssh_ports.is_disjoint(&ports)
        });
        let new_ports = ports
            .into_iter()
            .filter(|port| before.is_some_and(|before| !before.ssh_ports.contains(port)));
        let users = self.other_users(report);
        let users: Vec<_> =
            [None].into_iter().chain(users.iter().map(|user| Some(user.as_str()))).collect();
        // A closed port may not answer at all, so a new one comes first.
        let ports = new_ports.take(2).map(Some).chain((!has_moved).then_some(None));
        let mut logins: Vec<_> =
            ports.flat_map(|port| users.iter().map(move |user| (*user, port))).collect();
        let estate = self.settings.estate;
        let mut cause = None;
        while !logins.is_empty() && (cause.is_none() || Instant::now() < deadline) {
            let (user, port) = logins.remove(0);
            let confirm =
                |mut session: Session| session.output(invocation(["confirm", &run]), QUERY_TIMEOUT);
            let error =
                match estate.connect(self.host, Login::Fresh { user, port }).and_then(confirm) {
                    Ok((end, _)) if end.code == Some(0) => return Ok(other_login_note(user, port)),
                    Ok((end, _)) => {
                        return Err(RemoteError::Failed(last_error(&end.stderr).to_owned()));
                    }
                    Err(error) => error,
                };
            // Only a server that restarts may answer differently the next time.
            if !matches!(error, RemoteError::SudoPassword | RemoteError::WrongSudoPassword)
                && !message(&error).contains("Permission denied")
            {
                logins.push((user, port));
                if !estate.interrupts.sleep(LOGIN_INTERVAL) {
                    return Err(RemoteError::Interrupted);
                }
            }
            if cause.is_none() || (user, port) == (None, None) {
                cause = Some(error);
            }
        }
        Err(cause.unwrap_or(RemoteError::Invalid))
    }

    /// Returns accounts to which the manifest gives SSH keys, first those that this run has changed.
    fn other_users(&self, report: &Report) -> Vec<String> {
        let changed: BTreeSet<_> = report
            .resources
            .iter()
            .filter(|resource| resource.outcome == Outcome::Changed)
            .map(|resource| &resource.id)
            .collect();
        let accounts = self.bundle.catalog.resources.iter().filter_map(|resource| {
            let access = resource
                .state
                .semantics()?
                .access
                .as_ref()
                .filter(|access| access.kind == AccessKind::Login)?;
            Some((!changed.contains(&resource.id), access.account.clone()?))
        });
        let mut accounts: Vec<_> = accounts
            .filter(|(_, name)| !self.host.address.starts_with(&format!("{name}@")))
            .collect();
        // The person who applies is the most likely one to have the key.
        accounts.sort_by_key(|(is_unchanged, name)| {
            (!self.settings.options.author.user.starts_with(name.as_str()), *is_unchanged)
        });
        accounts.dedup();
        accounts.into_iter().map(|(_, name)| name).take(MAX_OTHER_USERS).collect()
    }

    /// Rolls this run back on a host that cannot do that by itself, and waits until a new login works.
    fn undo_over_open_connection(&mut self) -> Result<Report, RemoteError> {
        self.show("rolls back");
        let mut records = RunRecords::default();
        let run = &self.settings.run_id;
        let failed = |cause: String| {
            RemoteError::Failed(format!(
                "no new login works, and the rollback has failed: {cause}; run `runtime undo {run}` on the console of the host"
            ))
        };
        let session =
            self.session.as_mut().ok_or_else(|| failed("the connection has ended".to_owned()))?;
        let end = session.run(
            invocation(["--json", "undo", "--unconfirmed", run]),
            APPLY_TIMEOUT,
            |line| records.add(line),
        );
        let end = end.map_err(|error| failed(message(&error)))?;
        let undo = records.result.ok_or_else(|| failed(last_error(&end.stderr).to_owned()))?;
        let undo = undo.map_err(|error| failed(error.to_string()))?;
        self.log_in_again(Instant::now() + UNDO_TIMEOUT, |_| Ok(Some(())))
            .map_err(|error| failed(message(&error)))?;
        Ok(undo)
    }

    /// Returns the report of the undo with which the host has rolled this run back.
    fn await_undo(&mut self, deadline: Instant) -> Option<Report> {
        self.show("waits for the rollback");
        // Failed logins before the undo would only lead to a ban.
        let pause = deadline.saturating_duration_since(Instant::now()).saturating_sub(UNDO_TIMEOUT);
        if !self.settings.estate.interrupts.sleep(pause + LOGIN_INTERVAL) {
            return None;
        }
        let undoes_run = |note: &Note| matches!(&note.kind, Some(NoteKind::Undoes { run, .. }) if run.as_str() == self.settings.run_id);
        let newest_undo = |mut session: Session| {
            let mut records = RunRecords::default();
            session.run(invocation(["--json", "show"]), QUERY_TIMEOUT, |line| records.add(line))?;
            Ok(records
                .result
                .and_then(Result::ok)
                .filter(|report| report.notes.iter().any(undoes_run)))
        };
        self.log_in_again(deadline, newest_undo).ok()
    }
}

fn other_login_note(user: Option<&str>, port: Option<u16>) -> Option<Note> {
    let parts =
        [user.map(|user| format!("as `{user}`")), port.map(|port| format!("on port {port}"))];
    let way = parts.into_iter().flatten().collect::<Vec<_>>().join(" ");
    let user = user.unwrap_or("USER");
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    let hint = &format!(
        "from now on, give the host `address = \"ssh://{user}@ADDRESS{port}\"` in the inventory"
    );
    (!way.is_empty()).then(|| warning(format!("the run is confirmed by a login {way}"), Some(hint)))
}
