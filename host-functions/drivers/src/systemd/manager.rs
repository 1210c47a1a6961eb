//! Client for systemd's manager object on the bus: calls methods and waits for jobs.

use std::num::NonZeroUsize;
use std::pin::Pin;
use std::time::Duration;

use serde::Serialize;
use zbus::export::futures_core::Stream as _;
use zbus::message::Type;
use zbus::names::OwnedUniqueName;
use zbus::{
    Connection, DynamicType, MatchRule, MessageStream, ObjectPath, OwnedObjectPath, OwnedVariant,
    Variant,
};

use super::error::{SystemdError, sanitize};
use super::name::UnitName;

pub(super) const DESTINATION: &str = "org.freedesktop.systemd1";
pub(super) const UNIT_INTERFACE: &str = "org.freedesktop.systemd1.Unit";
const MANAGER_PATH: &str = "/org/freedesktop/systemd1";
const MANAGER_INTERFACE: &str = "org.freedesktop.systemd1.Manager";

/// Capacity of the queue of `JobRemoved` signals. A large transaction ends many jobs at once.
const MAX_QUEUED_JOB_REMOVALS: usize = 4_096;

/// Time limit for cancelling a job after its deadline.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);

/// Manager object, over one connection.
pub(super) struct SystemdManager {
    connection: Connection,
}

impl SystemdManager {
    pub fn new(connection: Connection) -> Self {
        Self { connection }
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Calls a method of the manager and returns its result.
    pub async fn call<B, R>(&self, method: &'static str, body: &B) -> Result<R, SystemdError>
    where
        B: Serialize + DynamicType,
        R: for<'r> zbus::wire::DynamicDeserialize<'r>,
    {
        let reply = self
            .connection
            .call_method(Some(DESTINATION), MANAGER_PATH, Some(MANAGER_INTERFACE), method, body)
            .await?;
        Ok(reply.body().deserialize()?)
    }

    /// Starts a job for a unit with `method` and waits for its result. Cancels the job at
    /// `deadline`, but what it has begun continues.
    pub async fn run_job(
        &self,
        method: &'static str,
        unit: &UnitName,
        deadline: tokio::time::Instant,
    ) -> Result<String, SystemdError> {
        let mut job_removals = self.job_removals().await?;
        let job: OwnedObjectPath = self.call(method, &(unit.as_str(), "replace")).await?;
        match tokio::time::timeout_at(deadline, job_removals.wait_for_result(&job)).await {
            Ok(result) => result,
            Err(_) => {
                let _ = tokio::time::timeout(CANCEL_TIMEOUT, self.cancel(&job)).await;
                Err(SystemdError::Deadline)
            }
        }
    }

    /// Creates a scope unit that contains a process, and waits until it exists.
    pub async fn start_scope(&self, name: &str, process: u32) -> Result<(), SystemdError> {
        // When the system shuts down, the process ignores SIGCONT and gets time to finish.
        let properties = [
            ("PIDs", Variant::new(vec![process])),
            ("KillSignal", Variant::new(18_i32)),
            ("TimeoutStopUSec", Variant::new(900_000_000_u64)),
            ("CollectMode", Variant::new("inactive-or-failed")),
        ];
        let auxiliary: [(&str, Vec<(&str, Variant<'_>)>); 0] = [];
        let mut job_removals = self.job_removals().await?;
        let job = self
            .call("StartTransientUnit", &(name, "fail", &properties[..], &auxiliary[..]))
            .await?;
        match job_removals.wait_for_result(&job).await?.as_str() {
            "done" => Ok(()),
            other => Err(SystemdError::Bus(format!("the scope `{name}` did not start: {other}"))),
        }
    }

    /// Subscribes to `JobRemoved` signals. Call this before starting a job, so that its signal is
    /// not missed.
    async fn job_removals(&self) -> Result<JobRemovals, SystemdError> {
        // Every client of the bus can send this signal. Only those from systemd count.
        let owner: OwnedUniqueName = self
            .connection
            .call_method(
                Some("org.freedesktop.DBus"),
                "/org/freedesktop/DBus",
                Some("org.freedesktop.DBus"),
                "GetNameOwner",
                &DESTINATION,
            )
            .await?
            .body()
            .deserialize()?;
        let rule = MatchRule::builder()
            .msg_type(Type::Signal)
            .sender(&owner)
            .path(MANAGER_PATH)
            .interface(MANAGER_INTERFACE);
        let rule = rule.member("JobRemoved").build()?.to_owned();
        let stream = MessageStream::for_match_rule(
            rule,
            &self.connection,
            NonZeroUsize::new(MAX_QUEUED_JOB_REMOVALS),
        )
        .await?;
        match self.call::<_, ()>("Subscribe", &()).await {
            // systemd refuses a second subscription on the same connection.
            Ok(()) | Err(SystemdError::Refused(_)) => {}
            Err(other) => return Err(other),
        }
        Ok(JobRemovals { stream, owner })
    }

    async fn cancel(&self, job: &OwnedObjectPath) -> Result<(), SystemdError> {
        let path: ObjectPath<'_> = job.as_ref();
        let interface = Some("org.freedesktop.systemd1.Job");
        self.connection.call_method(Some(DESTINATION), path, interface, "Cancel", &()).await?;
        Ok(())
    }
}

/// Stream of `JobRemoved` signals.
struct JobRemovals {
    stream: MessageStream,
    owner: OwnedUniqueName,
}

impl JobRemovals {
    /// Waits for a job and returns its result: `done`, `failed`, `canceled`, `timeout`,
    /// `dependency` or `skipped`.
    async fn wait_for_result(&mut self, job: &OwnedObjectPath) -> Result<String, SystemdError> {
        loop {
            let message =
                std::future::poll_fn(|context| Pin::new(&mut self.stream).poll_next(context)).await;
            let message = message.ok_or_else(|| {
                SystemdError::Bus("the connection closed while a job was running".to_owned())
            })??;
            if message.header().sender().is_none_or(|sender| sender != &self.owner) {
                continue;
            }
            let body = message.body();
            let (_, path, _, result): (u32, ObjectPath<'_>, &str, &str) = body.deserialize()?;
            if path == job.as_ref() {
                return Ok(sanitize(result));
            }
        }
    }
}

/// Reads one property of an object.
pub async fn property(
    connection: &Connection,
    path: &OwnedObjectPath,
    interface: &'static str,
    name: &'static str,
) -> Result<OwnedVariant, SystemdError> {
    let reply = connection
        .call_method(
            Some(DESTINATION),
            path.as_ref(),
            Some("org.freedesktop.DBus.Properties"),
            "Get",
            &(interface, name),
        )
        .await?;
    Ok(reply.body().deserialize()?)
}
