//! Requests to the socket of an engine.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use container_settings::{Engine, Inspection, Settings, syntax};
use host_access::text::{escape, truncate};
use host_base::error::HostCallError;
use host_base::known_secrets::KnownSecrets;
use host_base::native::Runner;
use host_base::tree::Root;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::OFlags;
use serde_json::Value;
use ureq::Agent;
use ureq::http::Request;

use crate::transport::{FixedAddresses, UnixConnector};

const MAX_ANSWER_BYTES: u64 = 32 << 20;
const MAX_MESSAGE_BYTES: usize = 600;

/// Start of the paths in podman's own API. Its imitation of Docker's API reports less, and takes each short name of an image
/// for one of `docker.io`.
pub(super) const LIBPOD: &str = "/v5.0.0/libpod";

/// An engine, for one attempt. The caller has authorized its requests.
pub struct EngineApi<'c> {
    pub root: &'c Root,
    pub runner: &'c Runner,
    /// The report masks those that a message of the engine repeats.
    pub known_secrets: &'c KnownSecrets,
    pub deadline: Instant,
    pub engine: Engine,
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

impl EngineApi<'_> {
    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Returns an error with a text of the engine.
    pub fn failure(&self, message: &str) -> HostCallError {
        self.known_secrets.note_output(message.as_bytes());
        HostCallError::Other(truncate(
            escape(&message.trim().replace('\n', " ")),
            MAX_MESSAGE_BYTES,
        ))
    }

    /// Returns the status and the body of the answer. A null `body` is none.
    pub fn exchange(
        &self,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Result<(u16, Vec<u8>), HostCallError> {
        const JSON: &str = "application/json";
        match (method, body) {
            ("POST", Value::Null) => self.exchange_bytes(method, path, JSON, ""),
            ("POST", body) => self.exchange_bytes(method, path, JSON, body.to_string()),
            _ => self.exchange_bytes(method, path, JSON, ()),
        }
    }

    /// Lists the running containers. Unlike other requests, this one does not make systemd start a stopped Docker.
    pub fn running_containers(&self) -> Result<Value, HostCallError> {
        self.list_if_running("/containers/json")
    }

    /// Returns null if the engine does not run.
    pub(super) fn list_if_running(&self, path: &str) -> Result<Value, HostCallError> {
        let pid_file = resolve::open(self.root, b"/run/docker.pid", OFlags::PATH)?;
        if self.engine == Engine::Docker && !matches!(pid_file, PathTarget::Opened { .. }) {
            return Ok(Value::Null);
        }
        match self.send("GET", path, &Value::Null) {
            Err(HostCallError::WrongKind(_)) => Ok(Value::Null),
            listed => listed,
        }
    }

    pub(super) fn exchange_bytes(
        &self,
        method: &str,
        path: &str,
        content_type: &str,
        body: impl ureq::AsSendBody,
    ) -> Result<(u16, Vec<u8>), HostCallError> {
        let name = self.engine.name();
        let not_running = || {
            HostCallError::WrongKind(format!(
                "{name} does not answer; check that a role or a resource installs it, and starts the service `{}`",
                self.engine.unit()
            ))
        };
        let socket = resolve::open(self.root, self.engine.socket().as_bytes(), OFlags::PATH)?;
        let (PathTarget::Opened { fd, .. }, true) = (socket, self.root.is_system()) else {
            return Err(not_running());
        };
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .proxy(None)
            .timeout_global(Some(self.remaining()));
        let agent = Agent::with_parts(config.build(), UnixConnector(fd), FixedAddresses::unused());
        let request = Request::builder()
            .method(method)
            .uri(format!("http://localhost{path}"))
            .header("Content-Type", content_type);
        let answer = || {
            let mut response = agent.run(request.body(body)?)?;
            Ok((
                response.status().as_u16(),
                response.body_mut().with_config().limit(MAX_ANSWER_BYTES).read_to_vec()?,
            ))
        };
        answer().map_err(|error| match error {
            ureq::Error::Timeout(_) => HostCallError::Deadline,
            ureq::Error::Io(error) if error.kind() == ErrorKind::ConnectionRefused => not_running(),
            error => self.failure(&format!("the connection to {name} has failed: {error}")),
        })
    }

    fn parse(&self, (status, body): (u16, Vec<u8>)) -> Result<Value, HostCallError> {
        let answer = serde_json::from_slice::<Value>(&body).unwrap_or_default();
        if status < 400 {
            Ok(answer)
        } else {
            Err(self.failure(&format!(
                "{} answers: {}",
                self.engine.name(),
                text(&answer["message"])
            )))
        }
    }

    pub fn send(&self, method: &str, path: &str, body: &Value) -> Result<Value, HostCallError> {
        self.parse(self.exchange(method, path, body)?)
    }

    /// Adds to `found` the files that its replacement would lose. Without an answer, they stay unknown.
    pub fn inspect_changes(&self, settings: &Settings, found: &mut Inspection) {
        let path = format!("/containers/{}/changes", settings.name);
        // The engine compares all files of the image, which is too slow for each check.
        if settings.image.is_some()
            && found.needs_replacement(settings)
            && let Ok(changes) = self.send("GET", &path, &Value::Null)
        {
            found.note_changes(&changes);
        }
    }

    /// Sends a verb such as `start` for the container with this id.
    pub fn act(&self, id: &str, verb: &str) -> Result<(), HostCallError> {
        self.send("POST", &format!("/containers/{id}/{verb}"), &Value::Null).map(drop)
    }

    /// Returns the description of one of the `containers` or `images`, or `None` if it does not exist.
    pub fn describe(&self, collection: &str, name: &str) -> Result<Option<Value>, HostCallError> {
        let prefix = if self.engine == Engine::Podman { LIBPOD } else { "" };
        match self.exchange("GET", &format!("{prefix}/{collection}/{name}/json"), &Value::Null)? {
            (404, _) => Ok(None),
            answer => match self.parse(answer)? {
                found if found["Id"].is_string() => Ok(Some(found)),
                _ => Err(self.failure("the engine answers in an unknown format")),
            },
        }
    }

    /// Returns the container with this name or full id. An engine also takes a name such as `db` for the start of an id.
    pub fn container(&self, name: &str) -> Result<Option<Value>, HostCallError> {
        if !syntax::is_name(name) {
            return Ok(None);
        }
        if name.len() < 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            let all = self.send("GET", "/containers/json?all=true", &Value::Null)?;
            let named = items(&all).find(|listed| {
                items(&listed["Names"]).any(|own| text(own).strip_prefix('/') == Some(name))
            });
            return named
                .map_or(Ok(None), |listed| self.describe("containers", text(&listed["Id"])));
        }
        self.describe("containers", name)
    }

    pub fn image_id(&self, image: &str) -> Result<Option<String>, HostCallError> {
        Ok(self.describe("images", image)?.map(|found| text(&found["Id"]).to_owned()))
    }

    /// Completes what the engine has `reported` of a container. `partner` is the container whose namespaces it should share.
    pub fn inspection(
        &self,
        reported: &Value,
        partner: Option<&str>,
    ) -> Result<Inspection, HostCallError> {
        let image = self.describe("images", text(&reported["Image"]))?;
        let mut inspection = Inspection::new(reported, &image.unwrap_or_default());
        for lender in items(&reported["HostConfig"]["VolumesFrom"]) {
            let lender = self
                .container(text(lender).split(':').next().unwrap_or_default())?
                .unwrap_or_default();
            inspection.borrowed.extend(items(&lender["Mounts"]).map(|mount| {
                format!("{}:{}", text(&mount["Source"]), text(&mount["Destination"]))
            }));
        }
        let partner = self.container(partner.unwrap_or_default())?;
        inspection.owner = partner.map(|found| {
            (text(&found["Id"]).to_owned(), text(&found["State"]["StartedAt"]).to_owned())
        });
        let started = text(&reported["State"]["StartedAt"]).parse::<jiff::Timestamp>();
        inspection.keeps_restarting = reported["RestartCount"].as_u64() >= Some(3)
            && started.is_ok_and(|time| jiff::Timestamp::now().duration_since(time).as_secs() < 60);
        inspection.has_log_defaults = docker_settings(self.root).get("log-opts").is_some();
        Ok(inspection)
    }
}

/// Returns the content of `daemon.json`, or null.
pub fn docker_settings(root: &Root) -> Value {
    let text = root.read_file(b"/etc/docker/daemon.json", 1 << 20).ok().flatten();
    serde_json::from_slice(&text.unwrap_or_default()).unwrap_or_default()
}
