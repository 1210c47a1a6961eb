//! Starts, replaces and restores containers.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use container_settings::Deploy;
use container_settings::STAND_IN_ADDRESS;
use container_settings::syntax::normal_path;
use container_settings::{CreateRequest, Engine, ORIGIN_LABEL, Settings};
use host_base::error::HostCallError;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::api::{EngineApi, LIBPOD, items, text};
use super::stand_in::{bad_answer, stand_in};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESTARTS: u64 = 5;

/// An application that starts does not answer, or says 502 or 503. One that says 500 for this long is broken.
const MAX_INTERNAL_ERROR_TIME: Duration = Duration::from_secs(30);

/// Time in which a container that an undo starts must answer.
const UNDO_START_TIMEOUT: Duration = Duration::from_secs(120);

/// A container at one time, with all that creates it again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerState {
    /// Id of the container. A container that an undo has created keeps the id of its model.
    pub origin: String,
    /// Image as somebody has named it.
    reference: String,
    pub image_id: String,
    pub is_started: bool,
    restart: String,
    /// Paths of the node that it mounts, each with the path to which its links have led.
    pub mounted_paths: Vec<(String, Option<Vec<u8>>)>,
    request: CreateRequest,
}

impl ContainerState {
    pub fn matches(&self, other: &Self) -> bool {
        (&self.origin, self.is_started, &self.restart)
            == (&other.origin, other.is_started, &other.restart)
    }

    /// Drops what only a new container needs. That includes the values of the variables.
    pub fn forget_request(&mut self) {
        self.request = CreateRequest::default();
    }

    pub fn summary(&self) -> String {
        let state = if self.is_started { "running" } else { "stopped" };
        format!(
            "{} ({:.12}), {state}, restart {}",
            self.reference,
            self.image_id.trim_start_matches("sha256:"),
            self.restart
        )
    }
}

/// Returns the name of the old container while its successor starts. No resource can have such a name.
fn previous(name: &str) -> String {
    format!("{name}.runtime.previous")
}

/// Returns the name of the new container until the old one has stopped.
fn successor(name: &str) -> String {
    format!("{name}.runtime-next.previous")
}

impl EngineApi<'_> {
    /// podman has no status for the moment between a crash and its restart. An undo would take that for a stopped container.
    fn container_after_restart(&self, name: &str) -> Result<Option<Value>, HostCallError> {
        const PAUSES: [Duration; 15] = [Duration::from_millis(200); 15];
        let may_restart = |container: &Value| {
            self.engine == Engine::Podman
                && container["RestartCount"].as_u64() > Some(0)
                && !matches!(text(&container["State"]["Status"]), "running" | "paused")
        };
        for pause in PAUSES {
            match self.container(name)? {
                Some(container) if may_restart(&container) => self.pause(pause)?,
                found => return Ok(found),
            }
        }
        self.container(name)
    }

    pub fn state(&self, name: &str) -> Result<Option<ContainerState>, HostCallError> {
        let Some(reported) = self.container_after_restart(name)? else { return Ok(None) };
        let inspection = self.inspection(&reported, None)?;
        let mut settings =
            inspection.settings(&Settings { engine: self.engine, ..Settings::default() });
        let mut request = match self.engine {
            Engine::Docker => CreateRequest::copy_of(&reported, &inspection),
            // podman does not accept its own report as a request.
            Engine::Podman => {
                if let Some(options) = inspection.declared_options() {
                    settings.options = options.to_vec();
                }
                let is_given = |variable: &&str| {
                    variable
                        .split_once('=')
                        .is_some_and(|(name, _)| settings.environment.contains(name))
                };
                let variables: Vec<_> = items(&reported["Config"]["Env"])
                    .map(text)
                    .filter(is_given)
                    .map(str::to_owned)
                    .collect();
                CreateRequest::new(&settings, &variables, Some(&inspection))
            }
        };
        request.body["Labels"][ORIGIN_LABEL] = inspection.origin().into();
        Ok(Some(ContainerState {
            origin: inspection.origin(),
            reference: inspection.reference(),
            image_id: inspection.image_id(),
            is_started: inspection.is_started(),
            restart: settings.restart,
            mounted_paths: inspection
                .mounts()
                .filter_map(|mount| mount.source)
                .filter(|source| {
                    source.starts_with('/')
                        && !host_access::paths::is_kernel_path(source.as_bytes())
                })
                .map(|source| (source.clone(), self.root.real_directory(source.as_bytes())))
                .collect(),
            request,
        }))
    }

    /// Returns the id and the start time of a container that runs, and that has no second container from a replacement.
    /// `None` also if the engine does not answer.
    pub fn sole_process(&self, name: &str) -> Option<(String, String)> {
        for second in [stand_in(name), successor(name), previous(name)] {
            if self.container(&second).ok()?.is_some() {
                return None;
            }
        }

        let container = self.container(name).ok()??;
        let state = &container["State"];
        (state["Status"] == "running")
            .then(|| (text(&container["Id"]).to_owned(), text(&state["StartedAt"]).to_owned()))
    }

    pub(super) fn pause(&self, time: Duration) -> Result<(), HostCallError> {
        std::thread::sleep(time);
        host_base::error::check_deadline(self.deadline)
    }

    /// Returns the container, which is no longer paused.
    fn unpaused(&self, name: &str) -> Result<Option<Value>, HostCallError> {
        let found = self.container(name)?;
        if let Some(paused) = found.as_ref().filter(|found| found["State"]["Status"] == "paused") {
            self.act(text(&paused["Id"]), "unpause")?;
        }
        Ok(found)
    }

    /// The engine follows the links in the path of a mount at each start, also one that another user has planted since the last.
    fn launch(&self, name: &str, verb: &str) -> Result<(), HostCallError> {
        let found = self.unpaused(name)?.ok_or(HostCallError::NotFound)?;
        for path in items(&found["Mounts"])
            .filter(|mount| mount["Type"] == "bind")
            .map(|mount| normal_path(text(&mount["Source"])))
        {
            if !host_access::paths::is_kernel_path(path.as_bytes()) {
                self.root.path_exists(path.as_bytes())?;
            }
        }
        self.act(text(&found["Id"]), verb)
    }

    pub fn start(&self, name: &str) -> Result<(), HostCallError> {
        self.launch(name, "start")
    }

    pub fn restart(&self, name: &str) -> Result<(), HostCallError> {
        self.launch(name, "restart")
    }

    pub fn stop(&self, name: &str) -> Result<(), HostCallError> {
        let Some(found) = self.unpaused(name)? else { return Ok(()) };
        let id = text(&found["Id"]);
        // Between two restarts, podman has nothing to stop, and still holds the ports.
        if self.engine == Engine::Podman && found["RestartCount"].as_u64() > Some(0) {
            self.act(id, "stop")?;
            self.pause(HEALTH_INTERVAL)?;
        }
        if found["HostConfig"]["AutoRemove"] != true || found["State"]["Status"] == "created" {
            return self.act(id, "stop");
        }
        // A container with `--rm` deletes its anonymous volumes when it stops, unless another container has them.
        let holder = json!({ "Image": found["Image"], "Entrypoint": ["none"], "HostConfig": { "VolumesFrom": [id] } });
        let holder = self.send("POST", "/containers/create", &holder)?;
        self.act(id, "stop")?;
        while self.container(id)?.is_some() {
            self.pause(POLL_INTERVAL)?;
        }
        self.remove(text(&holder["Id"]))
    }

    /// Keeps all volumes.
    pub fn remove(&self, name: &str) -> Result<(), HostCallError> {
        self.stop(name)?;
        let Some(found) = self.container(name)? else { return Ok(()) };
        self.send("DELETE", &format!("/containers/{}?force=true", text(&found["Id"])), &Value::Null)
            .map(drop)
    }

    pub(super) fn rename(&self, name: &str, new_name: &str) -> Result<(), HostCallError> {
        self.container(name)?.map_or(Ok(()), |found| {
            self.act(text(&found["Id"]), &format!("rename?name={new_name}"))
        })
    }

    pub fn set_restart_policy(&self, name: &str, policy: &str) -> Result<(), HostCallError> {
        let path = format!(
            "/containers/{}/update",
            text(&self.container(name)?.ok_or(HostCallError::NotFound)?["Id"])
        );
        match self.engine {
            Engine::Docker => {
                self.send("POST", &path, &json!({ "RestartPolicy": { "Name": policy } }))
            }
            Engine::Podman => {
                self.send("POST", &format!("{LIBPOD}{path}?restartPolicy={policy}"), &json!({}))
            }
        }
        .map(drop)
    }

    fn need_network(&self, name: &str) -> Result<(), HostCallError> {
        let exists = || {
            self.send("GET", &format!("/networks/{name}"), &Value::Null)
                .is_ok_and(|found| found["Name"] == name || found["Id"] == name)
        };
        if exists() {
            return Ok(());
        }
        let created = self.send(
            "POST",
            "/networks/create",
            &json!({ "Name": name, "Driver": "bridge", "CheckDuplicate": true }),
        );
        // Another resource may create the network at the same time.
        if exists() { Ok(()) } else { created.map(drop) }
    }

    pub(super) fn create(&self, name: &str, request: &CreateRequest) -> Result<(), HostCallError> {
        request.networks().try_for_each(|network| self.need_network(network))?;
        match request.client_options {
            Some(_) => self.create_with_client(name, request)?,
            None => {
                let created =
                    self.send("POST", &format!("/containers/create?name={name}"), &request.body)?;
                if let Some(warning) = items(&created["Warnings"])
                    .map(text)
                    .find(|warning| warning.contains("discarded"))
                {
                    return Err(self.failure(&format!(
                        "{} cannot apply an option: {warning}",
                        self.engine.name()
                    )));
                }
            }
        }
        request.further_networks.iter().try_for_each(|(network, endpoint)| {
            self.send(
                "POST",
                &format!("/networks/{network}/connect"),
                &json!({ "Container": name, "EndpointConfig": endpoint }),
            )
            .map(drop)
        })
    }

    fn refuse_dependents(&self, name: &str) -> Result<(), HostCallError> {
        let (Engine::Podman, Some(own)) = (self.engine, self.container(name)?) else {
            return Ok(());
        };
        for listed in items(&self.send("GET", "/containers/json?all=true", &Value::Null)?) {
            let other = self.container(text(&listed["Id"]))?.unwrap_or_default();
            if items(&other["Dependencies"]).any(|id| *id == own["Id"]) {
                let other = text(&other["Name"]);
                return Err(self.failure(&format!("podman cannot replace it while `{other}` shares its network or processes; run `podman rm --force {other}`, and apply again")));
            }
        }
        Ok(())
    }

    /// Puts a new container in place of the old one. Keeps the old one until `start` has succeeded: [`recover`](Self::recover) brings it back.
    fn swap(
        &self,
        name: &str,
        request: &CreateRequest,
        start: &dyn Fn() -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        self.refuse_dependents(name)?;
        // A wrong setting must fail while the old container still serves.
        self.create(&successor(name), request)?;
        // Docker cannot rename a container that keeps restarting.
        self.stop(name)?;
        self.rename(name, &previous(name))?;
        self.rename(&successor(name), name)?;
        start()?;
        self.remove(&previous(name))
    }

    pub fn recover(&self, name: &str) -> Result<(), HostCallError> {
        self.remove(&successor(name))?;
        if self.container(&previous(name))?.is_none() {
            return Ok(());
        }
        self.remove(name)?;
        self.stop(&previous(name))?;
        self.rename(&previous(name), name)
    }

    /// Version 0.2.0 has used a name that people use too. So that container returns only if the name is free.
    pub fn recover_after_upgrade(&self, name: &str) -> Result<(), HostCallError> {
        if self.container(name)?.is_none() {
            self.rename(&format!("{name}.previous"), name)
        } else {
            Ok(())
        }
    }

    /// Makes a change. If it fails, gives the container its earlier state.
    fn or_roll_back(
        &self,
        name: &str,
        change: impl FnOnce() -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        self.recover(name)?;
        let earlier = self.state(name)?;
        let Err(error) = change() else { return Ok(()) };
        let outcome = match self.set_state(name, earlier.as_ref()) {
            Ok(()) if earlier.is_none() => return Err(error),
            Ok(()) => "the old container is back in its place".to_owned(),
            Err(error) => format!("the earlier state has not returned either: {error}"),
        };
        Err(HostCallError::Other(format!("{error}; {outcome}")))
    }

    pub fn replace(
        &self,
        name: &str,
        request: &CreateRequest,
        start: &dyn Fn() -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        self.or_roll_back(name, || self.swap(name, request, start))
    }

    /// Gives the container a recorded state. `None` removes it.
    pub fn restore(&self, name: &str, state: Option<&ContainerState>) -> Result<(), HostCallError> {
        let change = || self.or_roll_back(name, || self.set_state(name, state));
        match state {
            Some(state) if state.is_started => self.as_deployed(name, state, change),
            Some(_) => change().and_then(|()| self.dismiss_stand_in(name)),
            None => change().and_then(|()| self.remove_with_helpers(name)),
        }
    }

    /// Restarts a container for an undo.
    pub fn refresh(&self, name: &str) -> Result<(), HostCallError> {
        self.as_deployed(name, &self.state(name)?.ok_or(HostCallError::NotFound)?, || {
            self.restart(name)
        })
    }

    /// Makes a change that leads to `state`. An undo has no manifest, so the labels say whether it needs a stand-in.
    fn as_deployed(
        &self,
        name: &str,
        state: &ContainerState,
        change: impl FnOnce() -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        let present = self.state(name)?.and_then(|present| present.request.deploy());
        let deploy = state
            .request
            .deploy()
            .or(present)
            .filter(|deploy| state.request.of_stand_in(deploy.port).is_some());
        let Some(deploy) = deploy else { return change().and_then(|()| self.require_health(name)) };
        self.refuse_redirected_mounts(state)?;
        let require_ready = |name: &str| {
            let problem =
                self.await_health(name, UNDO_START_TIMEOUT, deploy.min_ready, Some(&deploy))?;
            problem.map_or(Ok(()), |problem| {
                Err(self.failure(&format!("the earlier container {problem}")))
            })
        };
        self.behind_stand_in(name, &self.request_of(state)?, Some(&deploy), &require_ready, || {
            change().and_then(|()| require_ready(name))
        })
    }

    /// Waits for the health check of a container that an undo has started, so that the next server does not stop too early.
    fn require_health(&self, name: &str) -> Result<(), HostCallError> {
        let found = self.container(name)?.unwrap_or_default();
        if !text(&found["Config"]["Healthcheck"]["Test"][0]).starts_with("CMD") {
            return Ok(());
        }
        match self.await_health(name, UNDO_START_TIMEOUT, Duration::ZERO, None)? {
            Some(problem) => Err(self.failure(&format!("the earlier container {problem}"))),
            None => Ok(()),
        }
    }

    /// Returns the request that creates the container of `state` again, with the same image.
    fn request_of(&self, state: &ContainerState) -> Result<CreateRequest, HostCallError> {
        // Somebody may have pruned the image, and its tag may have moved.
        if self.image_id(&state.image_id)?.is_none() {
            self.pull(&state.reference)?;
        }
        let has_tag = self.image_id(&state.reference)?.as_ref() == Some(&state.image_id);
        let mut request = state.request.clone();
        request.body["Image"] = json!(if has_tag { &state.reference } else { &state.image_id });
        Ok(request)
    }

    /// The later container may have put a link in place of a mount.
    fn refuse_redirected_mounts(&self, state: &ContainerState) -> Result<(), HostCallError> {
        for (path, real) in &state.mounted_paths {
            // An undo has moved a link such as `current` back before, so only the recorded destination is right.
            if self.root.real_directory(path.as_bytes()) != *real {
                return Err(HostCallError::UnsafePath(format!(
                    "its mount `{}` leads to another path now; check that link, and apply the earlier manifest",
                    host_access::text::escape(path)
                )));
            }
        }
        Ok(())
    }

    fn set_state(&self, name: &str, state: Option<&ContainerState>) -> Result<(), HostCallError> {
        self.recover(name)?;
        let Some(state) = state else { return self.remove(name) };
        let start = || {
            // The later container has stopped by now.
            self.refuse_redirected_mounts(state)?;
            if state.is_started { self.start(name) } else { self.stop(name) }
        };
        match self.state(name)?.filter(|present| present.origin == state.origin) {
            Some(present) if present.matches(state) => Ok(()),
            Some(present) if present.restart == state.restart => start(),
            Some(_) => self.set_restart_policy(name, &state.restart).and_then(|()| start()),
            None => self.swap(name, &self.request_of(state)?, &start),
        }
    }

    /// Runs the health check now. The engine would wait for its interval, by default 30 seconds.
    fn is_healthy(&self, container: &Value) -> Result<bool, HostCallError> {
        let command = match &items(&container["Config"]["Healthcheck"]["Test"])
            .map(text)
            .collect::<Vec<_>>()[..]
        {
            ["CMD-SHELL", script @ ..] => json!(["/bin/sh", "-c", script.join(" ")]),
            ["CMD", command @ ..] => json!(command),
            _ => return Ok(true),
        };
        let session = self.send(
            "POST",
            &format!("/containers/{}/exec", text(&container["Id"])),
            &json!({ "Cmd": command }),
        )?;
        let path = format!("/exec/{}", text(&session["Id"]));
        let start = Instant::now();
        self.send("POST", &format!("{path}/start"), &json!({ "Detach": true }))?;
        while start.elapsed() < HEALTH_CHECK_TIMEOUT {
            self.pause(POLL_INTERVAL)?;
            let session = self.send("GET", &format!("{path}/json"), &Value::Null)?;
            if session["Running"] == false && session["ExitCode"].is_number() {
                return Ok(session["ExitCode"] == 0);
            }
        }
        Ok(false)
    }

    /// Waits until the container has run for `min_ready` and is healthy. With `deploy`, it must also answer for that long.
    /// Otherwise returns the end of the sentence "the container …".
    pub fn await_health(
        &self,
        name: &str,
        timeout: Duration,
        min_ready: Duration,
        deploy: Option<&Deploy>,
    ) -> Result<Option<String>, HostCallError> {
        let read = || self.container(name)?.ok_or(HostCallError::NotFound);
        let restarts = |container: &Value| container["RestartCount"].as_u64().unwrap_or_default();
        let start = Instant::now();
        let mut before = read()?;
        let last_restart = restarts(&before) + MAX_RESTARTS;
        let mut good_since = start;
        let mut broken_since = start;
        let address =
            if name.ends_with(&stand_in("")) { STAND_IN_ADDRESS } else { Ipv4Addr::LOCALHOST };
        loop {
            self.pause(HEALTH_INTERVAL)?;
            let problem = deploy.and_then(|deploy| bad_answer(deploy, Some(address)));
            let now = read()?;
            let is_steady =
                ["Status", "StartedAt"].iter().all(|key| before["State"][key] == now["State"][key]);
            let is_good = is_steady && now["State"]["Status"] == "running" && problem.is_none();
            if !is_good {
                good_since = Instant::now();
            }
            if !problem.as_ref().is_some_and(|problem| problem.ends_with(" with 500")) {
                broken_since = Instant::now();
            }
            let is_proving = is_good && good_since.elapsed() < min_ready;
            match text(&now["State"]["Status"]) {
                // The check cannot start in a container that has just exited.
                _ if is_good && !is_proving && self.is_healthy(&now).unwrap_or_default() => {
                    return Ok(None);
                }
                "exited" if is_steady => {
                    return Ok(Some(format!("has exited with code {}", now["State"]["ExitCode"])));
                }
                _ if restarts(&now) >= last_restart => {
                    return Ok(Some("exits and restarts again and again".to_owned()));
                }
                _ if broken_since.elapsed() >= MAX_INTERNAL_ERROR_TIME => return Ok(problem),
                _ if !is_proving && start.elapsed() >= timeout => {
                    return Ok(Some(format!(
                        "{} after {} seconds",
                        problem.as_deref().unwrap_or("is not healthy"),
                        timeout.as_secs()
                    )));
                }
                _ => before = now,
            }
        }
    }

    pub fn last_log_lines(&self, name: &str) -> Result<String, HostCallError> {
        let (_, stream) = self.exchange(
            "GET",
            &format!("/containers/{name}/logs?stdout=true&stderr=true&tail=10"),
            &Value::Null,
        )?;
        // Without a terminal, each piece of output follows the number of its stream, and its length.
        let mut rest = &stream[..];
        let mut log = Vec::new();
        while let Some(([0..=2, 0, 0, 0, length @ ..], after)) = rest.split_first_chunk::<8>() {
            let (piece, after) =
                after.split_at(after.len().min(u32::from_be_bytes(*length) as usize));
            log.extend(piece);
            rest = after;
        }
        Ok(String::from_utf8_lossy(&[&log, rest].concat()).into_owned())
    }
}
