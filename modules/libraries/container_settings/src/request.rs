//! Translates settings to the request that creates a container, or to the arguments of an engine's client.
//!
//! The format is that of `ContainerCreate` in Docker's Engine API, which podman serves too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::inspect::{Declared, KNOWN_OPTIONS, members, text, words};
use crate::syntax::{self, Mount};
use crate::{Inspection, LABEL, Settings};

/// All that an engine needs to create a container.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateRequest {
    /// Has the values of the variables.
    pub body: Value,
    /// Names and endpoints of the networks after the first. Before version 25, Docker takes only one network in the body.
    pub further_networks: Vec<(String, Value)>,
    /// The same as options of `docker create`, if an option has no translation. `Image`, `Cmd`, `Env` and `Labels` are only in the body.
    pub client_options: Option<Vec<String>>,
}

impl std::fmt::Debug for CreateRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(sensitive)")
    }
}

fn push(list: &mut Value, item: impl Into<Value>) {
    match list {
        Value::Array(items) => items.push(item.into()),
        _ => *list = json!([item.into()]),
    }
}

pub(crate) fn is_translated(option: &str) -> bool {
    translate(option, &mut Value::Null, &mut Value::Null).is_some()
}

/// Adds an option of `docker run` to the body, or to the endpoint of the first network. `None` if only a client knows it.
fn translate(option: &str, body: &mut Value, endpoint: &mut Value) -> Option<()> {
    let option = syntax::normal_option(option);
    let (flag, value) = option.split_once('=').unwrap_or((&option, ""));
    let key = KNOWN_OPTIONS.iter().find(|(known, _)| *known == flag).map(|(_, key)| *key);
    let host = &mut body["HostConfig"];
    let pair = value.split_once('=');
    match flag {
        "--init" | "--privileged" | "--read-only" if flag == option => host[key?] = true.into(),
        _ if value.is_empty() => return None,
        // The client reads these profiles itself.
        "--security-opt"
            if value.starts_with("systempaths")
                || (value.starts_with("seccomp") && !value.ends_with("unconfined")) =>
        {
            return None;
        }
        "--security-opt" | "--volumes-from" => push(&mut host[key?], value),
        "--tmpfs" => {
            let (path, options) = value.split_once(':').unwrap_or((value, ""));
            host["Tmpfs"][path] = options.into();
        }
        // The client of podman takes such a value for a list.
        _ if value.contains(',') => return None,
        "--add-host" => push(&mut host[key?], value.replacen('=', ":", 1).replace(['[', ']'], "")),
        "--cap-add" | "--cap-drop" | "--dns" | "--group-add" => push(&mut host[key?], value),
        "--memory" | "--shm-size" => host[key?] = value.parse::<u64>().ok()?.into(),
        "--cpus" => host["NanoCpus"] = ((value.parse::<f64>().ok()? * 1e9).round() as i64).into(),
        "--pids-limit" => host["PidsLimit"] = value.parse::<u32>().ok()?.into(),
        "--sysctl" => host["Sysctls"][pair?.0] = pair?.1.into(),
        "--log-opt" => host["LogConfig"]["Config"][pair?.0] = pair?.1.into(),
        "--log-driver" => host["LogConfig"]["Type"] = value.into(),
        "--network" => host["NetworkMode"] = value.into(),
        "--pid" => host["PidMode"] = value.into(),
        "--ulimit" => {
            let (name, limits) = pair?;
            let (soft, hard) = limits.split_once(':').unwrap_or((limits, limits));
            push(
                &mut host["Ulimits"],
                json!({ "Name": name, "Soft": soft.parse::<i64>().ok()?, "Hard": hard.parse::<i64>().ok()? }),
            );
        }
        "--device" if value.starts_with('/') => {
            let (outer, inner, access) = match value.split(':').collect::<Vec<_>>()[..] {
                [path] => (path, path, "rwm"),
                [outer, inner] if inner.starts_with('/') => (outer, inner, "rwm"),
                [path, access] => (path, path, access),
                [outer, inner, access] => (outer, inner, access),
                _ => return None,
            };
            push(
                &mut host["Devices"],
                json!({ "PathOnHost": outer, "PathInContainer": inner, "CgroupPermissions": access }),
            );
        }
        "--hostname" => body["Hostname"] = value.into(),
        "--workdir" => body["WorkingDir"] = value.into(),
        "--stop-timeout" => body["StopTimeout"] = value.parse::<u32>().ok()?.into(),
        "--ip" => endpoint["IPAMConfig"]["IPv4Address"] = value.into(),
        "--ip6" => endpoint["IPAMConfig"]["IPv6Address"] = value.into(),
        "--network-alias" => push(&mut endpoint["Aliases"], value),
        _ => return None,
    }
    Some(())
}

impl Settings {
    /// Returns the mounts with normalized paths, and with the anonymous volumes of the `old` container.
    fn mounts_after(&self, old: Option<&Inspection>) -> Vec<String> {
        let normal = |text: &String| {
            let mount = Mount { is_read_only: false, ..Mount::parse(text)? };
            let options =
                text.split(':').nth(2).map(|options| format!(":{options}")).unwrap_or_default();
            Some((mount.target.clone(), mount.text() + &options))
        };
        let mut mounts: BTreeMap<_, _> = self.volumes.iter().filter_map(normal).collect();
        for mount in old.into_iter().flat_map(Inspection::anonymous_volumes) {
            let is_tmpfs = self.options.iter().any(|option| {
                option.strip_prefix("--tmpfs=").and_then(|value| value.split(':').next())
                    == Some(&mount.target)
            });
            if !is_tmpfs && mounts.get(&mount.target).is_none_or(|text| !text.contains(':')) {
                mounts.insert(mount.target.clone(), mount.text());
            }
        }
        mounts.into_values().collect()
    }

    fn client_options(&self, mounts: &[String]) -> Vec<String> {
        let texts = [
            ("restart", &self.restart),
            ("entrypoint", &self.entrypoint),
            ("user", &self.user),
            ("health-cmd", &self.health),
        ];
        let mut options: Vec<_> = texts
            .iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(flag, value)| format!("--{flag}={value}"))
            .collect();
        options.extend(self.ports.iter().map(|port| format!("--publish={port}")));
        options.extend(mounts.iter().map(|mount| format!("--volume={mount}")));
        options.extend(self.networks.first().map(|network| format!("--network={network}")));
        [options, self.options.clone()].concat()
    }
}

impl CreateRequest {
    /// Translates checked settings. Each of the `variables` is `NAME=VALUE`.
    pub fn new(settings: &Settings, variables: &[String], old: Option<&Inspection>) -> Self {
        let declared = Declared {
            environment: settings.environment.clone(),
            has_health: !settings.health.is_empty(),
            options: settings.options.clone(),
            volumes: settings.volumes.clone(),
            deploy: settings.deploy(),
            archive: settings.archive.clone(),
            migration: settings.migration.clone(),
        };
        let mut body = json!({ "Image": settings.image, "Env": variables, "User": settings.user, "Labels": settings.labels });
        body["Labels"][LABEL] = json!(declared).to_string().into();
        // With the labels of its image, the container could pass for a service of a Compose project, and give it a volume.
        let (name, value) = crate::inspect::ONE_OFF_LABEL;
        if !settings.labels.contains_key(name) {
            body["Labels"][name] = value.into();
        }

        body["HostConfig"]["RestartPolicy"]["Name"] = settings.restart.as_str().into();
        settings.command.iter().for_each(|word| push(&mut body["Cmd"], word.as_str()));
        if !settings.entrypoint.is_empty() {
            body["Entrypoint"] = json!([settings.entrypoint]);
        }
        if declared.has_health {
            body["Healthcheck"]["Test"] = json!(["CMD-SHELL", settings.health]);
        }
        for port in settings.ports.iter().filter_map(|text| syntax::bindings(text)).flatten() {
            body["ExposedPorts"][&port.inner] = json!({});
            push(
                &mut body["HostConfig"]["PortBindings"][&port.inner],
                json!({ "HostIp": port.address, "HostPort": port.outer }),
            );
        }
        let mounts = settings.mounts_after(old);
        for mount in &mounts {
            if mount.contains(':') {
                push(&mut body["HostConfig"]["Binds"], mount.as_str())
            } else {
                body["Volumes"][mount] = json!({})
            }
        }
        let network = settings.networks.first().map_or("default", String::as_str);
        let mut endpoint = Value::Null;
        body["HostConfig"]["NetworkMode"] = network.into();
        let is_complete = settings
            .options
            .iter()
            .all(|option| translate(option, &mut body, &mut endpoint).is_some());
        if !endpoint.is_null() {
            body["NetworkingConfig"]["EndpointsConfig"][network] = endpoint;
        }
        Self {
            body,
            further_networks: settings
                .networks
                .iter()
                .skip(1)
                .map(|name| (name.clone(), json!({})))
                .collect(),
            client_options: (!is_complete).then(|| settings.client_options(&mounts)),
        }
    }

    /// Returns the request that creates a container of Docker again, with each setting that Docker has `reported`.
    pub fn copy_of(reported: &Value, inspection: &Inspection) -> Self {
        let mut body = reported["Config"].clone();
        let mut host = reported["HostConfig"].clone();
        let mode = text(&host["NetworkMode"]);
        if inspection.id().starts_with(&text(&body["Hostname"])) || mode.starts_with("container:") {
            body["Hostname"] = "".into();
        }
        if let Some(label) = body["Labels"].as_object_mut()
            && inspection.declared_options().is_none()
        {
            label.remove(LABEL);
        }
        // Docker reports the id of the partner, which an undo may replace too.
        for option in inspection.declared_options().into_iter().flatten() {
            match option.split_once('=') {
                Some(("--network", partner)) => {
                    host["NetworkMode"] = partner.into();
                    body["ExposedPorts"] = Value::Null;
                }
                Some(("--pid", partner)) => host["PidMode"] = partner.into(),
                _ => {}
            }
        }
        for volume in inspection.anonymous_volumes() {
            if let Some(mounts) = host["Mounts"].as_array_mut() {
                mounts.retain(|mount| mount["Target"] != volume.target);
            }
            if !words(&host["Binds"])
                .iter()
                .any(|bind| Mount::parse(bind).as_ref() == Some(&volume))
            {
                push(&mut host["Binds"], volume.text());
            }
        }
        body["HostConfig"] = host;
        let mut further_networks = Vec::new();
        for (name, found) in members(&reported["NetworkSettings"]["Networks"]) {
            let mut aliases = words(&found["Aliases"]);
            aliases.retain(|alias| !(alias.len() == 12 && inspection.id().starts_with(alias)));
            let endpoint = json!({ "IPAMConfig": found["IPAMConfig"], "Links": found["Links"], "DriverOpts": found["DriverOpts"], "Aliases": aliases });
            if *name == mode
                || found["NetworkID"] == mode
                || (name == "bridge" && mode == "default")
            {
                body["NetworkingConfig"]["EndpointsConfig"][name] = endpoint;
            } else {
                further_networks.push((name.clone(), endpoint));
            }
        }
        Self { body, further_networks, client_options: None }
    }

    /// Returns the networks that must exist.
    pub fn networks(&self) -> impl Iterator<Item = &str> {
        let names = self
            .further_networks
            .iter()
            .map(|(name, _)| name.as_str())
            .chain(self.body["HostConfig"]["NetworkMode"].as_str());
        names.filter(|name| {
            syntax::is_name(name) && !["bridge", "default", "host", "none"].contains(name)
        })
    }
}
