//! Runs the migration of a container in a container of its own.
//!
//! That container is also the record of the migration. It stays until the new version runs, so a run after a kill or a
//! failed start finds out what has happened, and repeats nothing.

use std::time::Duration;

use container_settings::{CreateRequest, Inspection, Settings};
use host_base::error::HostCallError;
use serde_json::{Value, json};

use super::api::{EngineApi, text};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the name of the container that migrates. No resource can have such a name.
pub(super) fn migration(name: &str) -> String {
    format!("{name}.runtime-migration.previous")
}

/// Returns the name of the container that is kept for its log. No resource can have such a name.
pub fn failed(name: &str) -> String {
    format!("{name}.runtime-failed.previous")
}

/// After a failure, the container [`failed`] has the log.
pub enum MigrationEnd {
    NotNeeded,
    Succeeded,
    /// With the exit code.
    Failed(i64),
    /// The migration of an earlier run has ended with this exit code, and no run has reported that.
    Interrupted(i64),
}

/// Returns `None` for a container that has never started.
fn exit_code(container: &Value) -> Option<i64> {
    let state = &container["State"];
    let has_started = !text(&state["StartedAt"]).starts_with("0001-");
    has_started.then(|| state["ExitCode"].as_i64().unwrap_or(-1))
}

fn is_at_work(container: &Value) -> bool {
    ["running", "paused", "stopping"].contains(&text(&container["State"]["Status"]))
}

impl EngineApi<'_> {
    /// Runs the migration of `settings`, unless it has already run in this image. The node must have the image.
    /// `old` is the container that the new version replaces.
    pub fn migrate(
        &self,
        settings: &Settings,
        variables: &[String],
        old: Option<&Inspection>,
    ) -> Result<MigrationEnd, HostCallError> {
        let image = self.image_id(settings.image_name())?;
        let is_migrated = |old: &Inspection| {
            Some(old.image_id()) == image && old.migration() == settings.migration
        };
        if settings.migration.is_empty() || old.is_some_and(is_migrated) {
            return Ok(MigrationEnd::NotNeeded);
        }

        let name = migration(&settings.name);
        if let Some(earlier) = self.await_exit(&name)? {
            let is_same = earlier["Image"].as_str() == image.as_deref()
                && earlier["Config"]["Cmd"] == json!(settings.migration);
            match exit_code(&earlier) {
                Some(0) if is_same => return Ok(MigrationEnd::NotNeeded),
                Some(0) | None => self.remove(&name)?,
                Some(code) => {
                    self.keep_as_failed(&name, &settings.name)?;
                    return Ok(MigrationEnd::Interrupted(code));
                }
            }
        }

        self.create(&name, &CreateRequest::of_migration(settings, variables, old))?;
        if let Err(error) = self.start(&name) {
            self.remove_unless_at_work(&name)?;
            return Err(error);
        }
        match self.await_exit(&name)?.as_ref().and_then(exit_code) {
            Some(0) => Ok(MigrationEnd::Succeeded),
            Some(code) => {
                self.keep_as_failed(&name, &settings.name).map(|()| MigrationEnd::Failed(code))
            }
            None => Err(self.failure("somebody has removed the container of the migration")),
        }
    }

    /// At the deadline, the container keeps running, and the next run waits for it.
    fn await_exit(&self, name: &str) -> Result<Option<Value>, HostCallError> {
        loop {
            match self.container(name)? {
                Some(container) if is_at_work(&container) => self.pause(POLL_INTERVAL)?,
                ended => return Ok(ended),
            }
        }
    }

    fn remove_unless_at_work(&self, name: &str) -> Result<(), HostCallError> {
        match self.container(name)? {
            Some(container) if !is_at_work(&container) => self.remove(name),
            _ => Ok(()),
        }
    }

    /// Stops `container` for good, and gives it the name [`failed`] of the container `owner`.
    pub fn keep_as_failed(&self, container: &str, owner: &str) -> Result<(), HostCallError> {
        let found = self.container(container)?.ok_or(HostCallError::NotFound)?;
        if !["", "no"].contains(&text(&found["HostConfig"]["RestartPolicy"]["Name"])) {
            self.set_restart_policy(container, "no")?;
        }
        self.stop(container)?;
        self.remove(&failed(owner))?;
        self.rename(container, &failed(owner))
    }

    /// Removes what earlier attempts have left of the container `name`, except a migration whose end nobody has seen.
    pub fn remove_attempts(&self, name: &str) -> Result<(), HostCallError> {
        let earlier = self.container(&migration(name))?;
        if earlier.is_some_and(|earlier| exit_code(&earlier).is_none_or(|code| code == 0)) {
            self.remove_unless_at_work(&migration(name))?;
        }
        self.remove(&failed(name))
    }

    /// Removes the container `name`, with all containers that runs have made for it. Waits for its migration.
    pub fn remove_with_helpers(&self, name: &str) -> Result<(), HostCallError> {
        self.dismiss_stand_in(name)?;
        self.remove(name)?;
        self.remove(&failed(name))?;
        self.await_exit(&migration(name))?;
        self.remove(&migration(name))
    }
}
