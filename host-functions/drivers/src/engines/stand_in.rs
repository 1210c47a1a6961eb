//! Changes a container without an outage, while a second container answers its requests.
//!
//! The proxy looks for a marker file at each request, so a switch needs no reload. The marker is on disk, and names only a
//! container that answers. So the site also answers after a kill or a reboot. docs/design/containers.md has the reasons.

use std::fs;
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use container_settings::{CreateRequest, Deploy, Inspection, STAND_IN_ADDRESS, Settings};
use host_base::error::HostCallError;
use serde_json::Value;
use ureq::Agent;
use ureq::http::Response;
use ureq::tls::{TlsConfig, TlsProvider};
use ureq::unversioned::transport::DefaultConnector;

use super::EngineApi;
use crate::sockets;
use crate::transport::FixedAddresses;

/// Has a file for each port whose requests go to a stand-in. Its content is the name of the container.
const MARKERS: &str = "/var/lib/runtime-stand-ins";

/// While a proxy sees the marker, it redirects this path to the port.
const MARKER_PATH: &str = "/.well-known/runtime/stand-in";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const DRAIN_INTERVAL: Duration = Duration::from_millis(250);

/// Least time for open requests, in seconds.
const DRAIN_SECONDS: u64 = 30;

/// Returns the name of the stand-in. No resource can have such a name.
pub fn stand_in(name: &str) -> String {
    format!("{name}.runtime-stand-in.previous")
}

/// Requests a path of the site from the container at `address`, or without one from the proxy.
fn get(
    deploy: &Deploy,
    address: Option<Ipv4Addr>,
    path: &str,
) -> Result<Response<ureq::Body>, ureq::Error> {
    let (outer_scheme, outer_port) = if deploy.is_https { ("https", 443) } else { ("http", 80) };
    let (scheme, server) = match address {
        Some(address) => ("http", (address, deploy.port)),
        None => (outer_scheme, (Ipv4Addr::LOCALHOST, outer_port)),
    };
    // The connection stays on this machine, and carries no secret. An expired certificate must not stop a deploy.
    #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
    let tls = TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .disable_verification(true);
    let config = Agent::config_builder()
        .tls_config(tls.build())
        .http_status_as_error(false)
        .max_redirects(0)
        .proxy(None)
        .timeout_global(Some(REQUEST_TIMEOUT));
    let agent = Agent::with_parts(
        config.build(),
        DefaultConnector::new(),
        FixedAddresses(vec![server.into()]),
    );
    agent
        .get(format!("{scheme}://{}{path}", deploy.site))
        .header("X-Forwarded-Proto", outer_scheme)
        .call()
}

/// Returns what is wrong with the answer, as the end of a sentence. A request for a login is a good answer.
pub(super) fn bad_answer(deploy: &Deploy, address: Option<Ipv4Addr>) -> Option<String> {
    match get(deploy, address, &deploy.path).map(|answer| answer.status().as_u16()) {
        Ok(200..=399 | 401 | 403) => None,
        Ok(status) => Some(format!("answers `{}` with {status}", deploy.path)),
        Err(error) => Some(format!("does not answer ({error})")),
    }
}

/// Creates or deletes a marker, durably.
#[expect(
    clippy::disallowed_methods,
    reason = "a fixed directory of root; engines are used only in `/`"
)]
fn set_marker(port: u16, container: Option<&str>) -> Result<(), HostCallError> {
    let path = Path::new(MARKERS).join(port.to_string());
    let write = || -> io::Result<()> {
        if let Some(name) = container {
            fs::create_dir_all(MARKERS)?;
            fs::set_permissions(MARKERS, fs::Permissions::from_mode(0o755))?;
            let mut staged = fs::File::create(path.with_extension("new"))?;
            staged.write_all(name.as_bytes()).and_then(|()| staged.sync_all())?;
            fs::rename(path.with_extension("new"), &path)?;
        } else {
            fs::remove_file(&path)?;
        }
        fs::File::open(MARKERS)?.sync_all()
    };
    write().map_err(|error| {
        HostCallError::Other(format!("cannot write `{}`: {error}", path.display()))
    })
}

/// Returns the port whose requests go to the stand-in of this container.
#[expect(
    clippy::disallowed_methods,
    reason = "a fixed directory of root; engines are used only in `/`"
)]
fn marked_port(name: &str) -> Result<Option<u16>, HostCallError> {
    let is_gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    let failed = |error| HostCallError::Other(format!("cannot read `{MARKERS}`: {error}"));
    let markers = match fs::read_dir(MARKERS) {
        Err(error) if is_gone(&error) => return Ok(None),
        markers => markers.map_err(failed)?,
    };
    for marker in markers {
        let marker = marker.map_err(failed)?;
        let Some(port) = marker.file_name().to_str().and_then(|port| port.parse().ok()) else {
            continue;
        };
        match fs::read(marker.path()) {
            Ok(content) if content == name.as_bytes() => return Ok(Some(port)),
            // The deploy of another container may just have ended.
            Err(error) if !is_gone(&error) => return Err(failed(error)),
            _ => {}
        }
    }
    Ok(None)
}

/// Returns the only port that a stand-in publishes.
fn published_port(stand_in: &Value) -> Option<u16> {
    let ports = stand_in["HostConfig"]["PortBindings"].as_object()?;
    ports.values().find_map(|bindings| bindings[0]["HostPort"].as_str()?.parse().ok())
}

/// Fails unless the container with this name becomes ready.
pub type ReadyCheck<'c> = &'c dyn Fn(&str) -> Result<(), HostCallError>;

impl EngineApi<'_> {
    /// Adds to `found` whether the container has a stand-in, and how it answers.
    pub fn inspect_deploy(
        &self,
        settings: &Settings,
        found: &mut Inspection,
    ) -> Result<(), HostCallError> {
        let name = &settings.name;
        found.has_stand_in =
            marked_port(name)?.is_some() || self.container(&stand_in(name))?.is_some();
        // A plan sends this request too. So the container itself says where it goes, and not the declaration.
        let is_declared = |own: &Deploy| {
            settings
                .deploy()
                .is_some_and(|declared| Deploy { min_ready: own.min_ready, ..declared } == *own)
        };
        if let Some(deploy) = found.deploy().filter(is_declared)
            && found.status() == "running"
            && found.publishes(deploy.port)
        {
            // One bad answer is no reason for a restart.
            let ask = || bad_answer(&deploy, Some(Ipv4Addr::LOCALHOST));
            found.bad_answer = ask().and_then(|_| ask());
        }
        Ok(())
    }

    /// Makes a change that stops the container `name`. Meanwhile, a container from `request` answers the site.
    /// `change` must wait until the container is ready again.
    pub fn behind_stand_in(
        &self,
        name: &str,
        request: &CreateRequest,
        deploy: Option<&Deploy>,
        require_ready: ReadyCheck<'_>,
        change: impl FnOnce() -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        let Some(deploy) = deploy else {
            return change().and_then(|()| self.dismiss_stand_in(name));
        };
        // After an interrupted deploy, the stand-in may be the only container that answers.
        let marked = marked_port(name)?;
        let is_serving =
            || marked == Some(deploy.port) && bad_answer(deploy, Some(STAND_IN_ADDRESS)).is_none();
        if is_serving() {
            // The interrupted run may not have waited for the open requests of the old container.
            self.drain(name, Ipv4Addr::LOCALHOST, deploy.port)?;
        } else {
            self.dismiss_stand_in(name)?;
            let listens = |port: u16| sockets::accepts((Ipv4Addr::LOCALHOST, port).into());
            // Another program may listen on the port. Its visitors are not for this container.
            let has_visitors = self.container(name)?.is_some_and(|old| {
                old["State"]["Running"] == true
                    && old["State"]["Restarting"] != true
                    && Inspection::new(&old, &Value::Null).publishes(deploy.port)
            }) && listens(deploy.port)
                && (listens(80) || listens(443));
            if has_visitors
                && let Some(request) = request.of_stand_in(deploy.port)
                && let Err(error) = self.bring_stand_in(name, &request, deploy, require_ready)
            {
                self.dismiss_stand_in(name)?;
                return Err(HostCallError::Other(format!(
                    "{error}; the old container keeps running"
                )));
            }
        }
        let changed = change();
        // A failed change has started the old container again, which needs its time too.
        if let Err(error) = &changed
            && is_serving()
            && require_ready(name).is_err()
        {
            return Err(HostCallError::Other(format!(
                "{error}; `{}` answers the site until the next apply",
                stand_in(name)
            )));
        }
        self.dismiss_stand_in(name).and(changed)
    }

    fn bring_stand_in(
        &self,
        name: &str,
        request: &CreateRequest,
        deploy: &Deploy,
        require_ready: ReadyCheck<'_>,
    ) -> Result<(), HostCallError> {
        let Deploy { site, port, .. } = deploy;
        self.create(&stand_in(name), request)?;
        self.start(&stand_in(name))?;
        require_ready(&stand_in(name))?;
        set_marker(*port, Some(name))?;
        // This comes first, so that no other site of the proxy gets a request for the declared path.
        let location = get(deploy, None, MARKER_PATH)
            .ok()
            .and_then(|answer| answer.headers().get("Location").cloned());
        if !location
            .is_some_and(|location| location.as_bytes().ends_with(format!("/{port}").as_bytes()))
        {
            return Err(self.failure(&format!("{site} does not switch to the new container; it must be a site of the role `nginx` or `caddy` \
                 with `proxy = \"http://127.0.0.1:{port}\"`. If this run has made that site, apply again")));
        }
        if let Some(problem) = bad_answer(deploy, None) {
            return Err(self.failure(&format!("the proxy of {site} on this server {problem}")));
        }
        self.drain(name, Ipv4Addr::LOCALHOST, *port)
    }

    /// Sends the requests to the container itself again, and removes its stand-in, if it has one.
    pub fn dismiss_stand_in(&self, name: &str) -> Result<(), HostCallError> {
        if let Some(port) = marked_port(name)? {
            set_marker(port, None)?;
        }
        // Also without a marker: an interrupted run may have deleted the marker while requests were open.
        if let Some(port) = self.container(&stand_in(name))?.as_ref().and_then(published_port) {
            self.drain(&stand_in(name), STAND_IN_ADDRESS, port)?;
        }
        self.remove(&stand_in(name))
    }

    /// Waits a limited time until no connection leads to the container. Many programs drop their open requests at SIGTERM.
    fn drain(&self, name: &str, address: Ipv4Addr, port: u16) -> Result<(), HostCallError> {
        let stop_timeout =
            self.container(name)?.and_then(|container| container["Config"]["StopTimeout"].as_u64());
        let start = Instant::now();
        let limit = Duration::from_secs(stop_timeout.unwrap_or_default().max(DRAIN_SECONDS));
        let mut idle_looks = 0;
        // The kernel's list can miss a connection while it changes, and the proxy may be about to connect.
        while idle_looks < 4 && start.elapsed() < limit {
            self.pause(DRAIN_INTERVAL)?;
            idle_looks =
                if sockets::has_client((address, port).into()) { 0 } else { idle_looks + 1 };
        }
        Ok(())
    }
}
