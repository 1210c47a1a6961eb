//! Describes an existing container with the same settings as a declared one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::syntax::{self, Mount};
use crate::{Engine, Settings};

/// Label with what a run has declared.
pub const LABEL: &str = "runtime.declared";

/// Label with which Compose takes a container for none of its services.
pub(crate) const ONE_OFF_LABEL: (&str, &str) = ("com.docker.compose.oneoff", "True");

/// Label of a container that an undo has created again, with the id of the first container.
pub const ORIGIN_LABEL: &str = "runtime.origin";

/// Keys of Docker's `HostConfig` that no comparison covers, each with its option.
const UNCOMPARED_OPTIONS: [(&str, &str); 18] = [
    ("--blkio-weight", "BlkioWeight"),
    ("--cgroup-parent", "CgroupParent"),
    ("--cpu-quota", "CpuQuota"),
    ("--cpu-shares", "CpuShares"),
    ("--cpuset-cpus", "CpusetCpus"),
    ("--device-cgroup-rule", "DeviceCgroupRules"),
    ("--dns-option", "DnsOptions"),
    ("--dns-search", "DnsSearch"),
    ("--gpus", "DeviceRequests"),
    ("--link", "Links"),
    ("--memory-reservation", "MemoryReservation"),
    ("--oom-kill-disable", "OomKillDisable"),
    ("--oom-score-adj", "OomScoreAdj"),
    ("--pids-limit", "PidsLimit"),
    ("--publish-all", "PublishAllPorts"),
    ("--storage-opt", "StorageOpt"),
    ("--userns", "UsernsMode"),
    ("--uts", "UTSMode"),
];

/// Variables that an engine adds by itself, in upper case.
const ADDED_VARIABLES: [&str; 10] = [
    "ALL_PROXY",
    "CONTAINER",
    "FTP_PROXY",
    "HOME",
    "HOSTNAME",
    "HTTPS_PROXY",
    "HTTP_PROXY",
    "NO_PROXY",
    "PATH",
    "TERM",
];

/// Options of a container that somebody has started by hand, each with its key in `HostConfig`.
pub(crate) const KNOWN_OPTIONS: [(&str, &str); 14] = [
    ("--add-host", "ExtraHosts"),
    ("--cap-add", "CapAdd"),
    ("--cap-drop", "CapDrop"),
    ("--dns", "Dns"),
    ("--group-add", "GroupAdd"),
    ("--init", "Init"),
    ("--memory", "Memory"),
    ("--privileged", "Privileged"),
    ("--read-only", "ReadonlyRootfs"),
    ("--security-opt", "SecurityOpt"),
    ("--shm-size", "ShmSize"),
    ("--sysctl", "Sysctls"),
    ("--tmpfs", "Tmpfs"),
    ("--volumes-from", "VolumesFrom"),
];

/// What a run has declared, as far as the engine cannot tell it from its defaults.
#[derive(Serialize, Deserialize)]
pub(crate) struct Declared {
    pub environment: BTreeSet<String>,
    pub has_health: bool,
    pub options: Vec<String>,
    pub volumes: BTreeSet<String>,
    pub deploy: Option<crate::Deploy>,
    pub archive: Option<String>,
    /// The migration that has succeeded in the image of the container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub migration: Vec<String>,
}

/// A container on the node, without the values of its variables.
#[derive(Serialize, Deserialize)]
pub struct Inspection {
    container: Value,
    /// Configuration of its image.
    defaults: Value,
    /// Id that the declared image has on the node.
    pub declared_image: Option<String>,
    /// Names of the variables that it does not have from its image.
    own_variables: BTreeSet<String>,
    /// Mounts that it has from other containers, as `SOURCE:TARGET`.
    pub borrowed: BTreeSet<String>,
    /// Id of the container whose network or processes it should share, and the time of its start.
    pub owner: Option<(String, String)>,
    /// True if `daemon.json` has defaults for the log.
    pub has_log_defaults: bool,
    /// True if it has crashed several times, and has last started a moment ago.
    pub keeps_restarting: bool,
    /// True if an interrupted deploy has left its stand-in.
    pub has_stand_in: bool,
    /// Name of the container that has the log of a failed attempt to replace it.
    #[serde(default)]
    pub failed_attempt: Option<String>,
    /// Fault in its answer to the URL of `zero_downtime`, such as "answers `/` with 500".
    pub bad_answer: Option<String>,
    /// Names of the declared variables that it has with the declared value.
    pub equal_variables: BTreeSet<String>,
    /// The first paths with data outside its volumes. Only set if the container needs a replacement, and the engine has listed them.
    pub unsaved_paths: Option<Vec<String>>,
    declared: Option<Declared>,
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// podman 4 reports an entry point as one text.
pub(crate) fn words(value: &Value) -> Vec<String> {
    match value {
        Value::Array(words) => words.iter().map(text).collect(),
        value => Some(text(value)).filter(|word| !word.is_empty()).into_iter().collect::<Vec<_>>(),
    }
}

pub(crate) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the `actual` value, or an empty one if neither the manifest nor the container departs from the image.
fn unless_default<T: PartialEq + Default>(declared: &T, actual: T, of_image: T) -> T {
    if *declared == T::default() && actual == of_image { T::default() } else { actual }
}

fn is_anonymous(volume: &str) -> bool {
    volume.len() == 64 && volume.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl Inspection {
    /// Takes what the engine reports of a container, and of its image.
    pub fn new(reported: &Value, image: &Value) -> Self {
        let config = &reported["Config"];
        let state = &reported["State"];
        let mut container = json!({
            "id": reported["Id"], "image": reported["Image"], "reference": config["Image"], "status": state["Status"],
            "health": state["Health"]["Status"], "started": state["StartedAt"], "host": reported["HostConfig"],
            "mounts": reported["Mounts"], "networks": reported["NetworkSettings"]["Networks"],
        });
        let mut defaults = json!({});
        for key in [
            "Cmd",
            "Entrypoint",
            "Healthcheck",
            "Hostname",
            "Labels",
            "StopTimeout",
            "User",
            "WorkingDir",
        ] {
            container[key] = config[key].clone();
            defaults[key] = image["Config"][key].clone();
        }
        // The host adds this label, and the types of older releases would take it for drift.
        if let Some(labels) = container["Labels"].as_object_mut() {
            labels.retain(|name, value| *name != ONE_OFF_LABEL.0 || *value != ONE_OFF_LABEL.1);
        }

        let name_of = |word: &String| word.split('=').next().unwrap_or_default().to_owned();
        let flags = words(&config["CreateCommand"]);
        let flags = &flags[..flags.len().saturating_sub(words(&config["Cmd"]).len())];
        container["flags"] =
            flags.iter().filter(|word| word.starts_with("--")).map(name_of).collect();
        let of_image = words(&image["Config"]["Env"]);
        // The author of an image can set any label, and so could give options to the container that an undo creates.
        let label = &config["Labels"][LABEL];
        let declared = if *label == defaults["Labels"][LABEL] {
            None
        } else {
            serde_json::from_str(&text(label)).ok()
        };
        Self {
            own_variables: words(&config["Env"])
                .iter()
                .filter(|variable| !of_image.contains(variable))
                .map(name_of)
                .collect(),
            container,
            defaults,
            declared,
            declared_image: None,
            borrowed: BTreeSet::new(),
            owner: None,
            has_log_defaults: false,
            keeps_restarting: false,
            has_stand_in: false,
            failed_attempt: None,
            bad_answer: None,
            equal_variables: BTreeSet::new(),
            unsaved_paths: None,
        }
    }

    /// Returns the id of this container, or of the container that an undo has restored as this one.
    pub fn origin(&self) -> String {
        let label = &self.container["Labels"][ORIGIN_LABEL];
        if *label == self.defaults["Labels"][ORIGIN_LABEL] { self.id() } else { text(label) }
    }

    /// Returns the options that the last run has declared. `None` if somebody has started the container by hand.
    pub fn declared_options(&self) -> Option<&[String]> {
        self.declared.as_ref().map(|declared| &declared.options[..])
    }

    /// Returns how a run has deployed the container, if that run had `zero_downtime`.
    pub fn deploy(&self) -> Option<crate::Deploy> {
        self.declared.as_ref()?.deploy.clone()
    }

    /// Returns the migration that has succeeded in the image of the container. Empty if there was none.
    pub fn migration(&self) -> &[String] {
        self.declared.as_ref().map_or(&[], |declared| &declared.migration)
    }

    /// Returns true if a connection to this TCP port on `127.0.0.1` leads to the container.
    pub fn publishes(&self, port: u16) -> bool {
        let is_local = |binding: &Value| {
            text(&binding["HostPort"]).parse() == Ok(port)
                && ["", "0.0.0.0", "127.0.0.1"].contains(&text(&binding["HostIp"]).as_str())
        };
        members(&self.container["host"]["PortBindings"])
            .filter(|(inner, _)| inner.ends_with("/tcp"))
            .any(|(_, bindings)| bindings.as_array().into_iter().flatten().any(is_local))
    }

    /// Returns true if the container may reach the node in a way that [`settings`](Self::settings) does not show.
    pub fn has_unlisted_privilege(&self) -> bool {
        let host = &self.container["host"];
        let has_items = |key: &&str| host[key].as_array().is_some_and(|items| !items.is_empty());
        let mut mounts = self.container["mounts"].as_array().into_iter().flatten();
        ["IpcMode", "UTSMode", "UsernsMode"].iter().any(|key| host[key] == "host")
            || ["DeviceCgroupRules", "DeviceRequests"].iter().any(has_items)
            // No item of `volumes` can spell such a path.
            || mounts.any(|mount| (text(&mount["Source"]) + &text(&mount["Destination"])).contains(':'))
    }

    /// Returns further options that somebody has given the container, and that [`settings`](Self::settings) lacks.
    pub fn uncompared_options(&self, wanted: &Settings) -> BTreeSet<String> {
        let is_set = |value: &Value| {
            !["null", "0", "false", "\"\"", "[]", "{}"].contains(&value.to_string().as_str())
        };
        let mut flags: BTreeSet<_> = words(&self.container["flags"]).into_iter().collect();
        if wanted.engine == Engine::Docker {
            flags.extend(
                UNCOMPARED_OPTIONS
                    .iter()
                    .filter(|(_, key)| is_set(&self.container["host"][key]))
                    .map(|(flag, _)| (*flag).to_owned()),
            );
        }
        let listed = [self.options(wanted), wanted.options.clone()].concat();
        flags.retain(|flag| {
            !["--detach", "--remote", "--url"].contains(&flag.as_str())
                && syntax::attribute_for(flag).is_none()
                && !listed.iter().any(|option| option.starts_with(flag))
        });
        flags
    }

    /// Returns true unless the container is stopped.
    pub fn is_started(&self) -> bool {
        ["running", "restarting", "paused"].contains(&self.status().as_str())
    }

    pub fn id(&self) -> String {
        text(&self.container["id"])
    }

    pub fn image_id(&self) -> String {
        text(&self.container["image"])
    }

    pub fn reference(&self) -> String {
        text(&self.container["reference"])
    }

    pub fn status(&self) -> String {
        text(&self.container["status"])
    }

    pub fn is_unhealthy(&self) -> bool {
        // A restart of the owner makes new namespaces.
        let is_left_behind = self
            .owner
            .as_ref()
            .is_some_and(|(_, started)| *started > text(&self.container["started"]));
        self.status() == "running" && (self.container["health"] == "unhealthy" || is_left_behind)
    }

    /// Returns the names of the variables that somebody has given the container.
    pub fn given_variables(&self) -> impl Iterator<Item = &String> {
        let is_declared = |name: &String| {
            self.declared.as_ref().is_some_and(|declared| declared.environment.contains(name))
        };
        self.own_variables.iter().filter(move |name| {
            is_declared(name) || !ADDED_VARIABLES.contains(&name.to_uppercase().as_str())
        })
    }

    /// Returns all mounts, in which an anonymous volume has its name.
    pub fn mounts(&self) -> impl Iterator<Item = Mount> {
        let mounts = self.container["mounts"].as_array().into_iter().flatten();
        let is_own = |mount: &&Value| {
            mount["Type"] != "tmpfs"
                && !self.borrowed.contains(&format!(
                    "{}:{}",
                    text(&mount["Source"]),
                    text(&mount["Destination"])
                ))
        };
        mounts.filter(is_own).filter_map(|mount| {
            let source = text(&mount[if mount["Type"] == "volume" { "Name" } else { "Source" }]);
            let parsed = Mount::parse(&format!("{source}:{}", text(&mount["Destination"])))?;
            Some(Mount { is_read_only: mount["RW"] == false, ..parsed })
        })
    }

    /// Returns true if only a new container can have the `wanted` settings.
    pub fn needs_replacement(&self, wanted: &Settings) -> bool {
        let mut present = self.settings(wanted);
        present.environment.extend(self.equal_variables.iter().cloned());
        *wanted != Settings { restart: wanted.restart.clone(), running: wanted.running, ..present }
            || self.equal_variables != wanted.environment
    }

    /// Sets [`Self::unsaved_paths`] from the engine's answer to `/containers/NAME/changes`.
    pub fn note_changes(&mut self, changes: &Value) {
        const DELETED: u8 = 2;
        let changes = changes.as_array().into_iter().flatten();
        let changes = changes
            .filter_map(|change| Some((change["Path"].as_str()?, change["Kind"] == DELETED)));
        let mounts = self.container["mounts"].as_array().into_iter().flatten();
        let mount_points = mounts.filter_map(|mount| mount["Destination"].as_str());
        let in_memory = members(&self.container["host"]["Tmpfs"]).map(|(path, _)| path.as_str());
        self.unsaved_paths =
            Some(crate::unsaved::paths(changes, &mount_points.chain(in_memory).collect()));
    }

    pub fn anonymous_volumes(&self) -> impl Iterator<Item = Mount> {
        self.mounts().filter(|mount| mount.source.as_deref().is_some_and(is_anonymous))
    }

    fn volumes(&self, wanted: &Settings) -> BTreeSet<String> {
        // The engine does not report all options of a mount.
        let spellings =
            self.declared.as_ref().map_or(&wanted.volumes, |declared| &declared.volumes);
        let spelled = |texts: &BTreeSet<String>, mount: &Mount| {
            texts.iter().find(|text| Mount::parse(text).as_ref() == Some(mount)).cloned()
        };
        let describe = |mount: Mount| match spelled(spellings, &mount) {
            None if mount.source.as_deref().is_some_and(is_anonymous) => {
                spelled(&wanted.volumes, &Mount { source: None, ..mount })
            }
            text => Some(text.unwrap_or_else(|| mount.text())),
        };
        self.mounts().filter_map(describe).collect()
    }

    fn ports(&self, wanted: &Settings) -> BTreeSet<String> {
        let bindings =
            members(&self.container["host"]["PortBindings"]).flat_map(|(inner, bindings)| {
                let port = |binding: &Value| {
                    let address = text(&binding["HostIp"]);
                    // podman reports the port that it has picked.
                    let picked = syntax::port(&address, "", inner);
                    if wanted.engine == Engine::Podman
                        && syntax::all_ports(&wanted.ports).contains(&picked)
                    {
                        picked
                    } else {
                        syntax::port(&address, &text(&binding["HostPort"]), inner)
                    }
                };
                bindings.as_array().into_iter().flatten().map(port)
            });
        let found = bindings.collect();
        if found == syntax::all_ports(&wanted.ports) { wanted.ports.clone() } else { found }
    }

    fn networks(&self, wanted: &Settings) -> Vec<String> {
        let mode = text(&self.container["host"]["NetworkMode"]);
        let mut names: BTreeSet<_> =
            members(&self.container["networks"]).map(|(name, _)| name.clone()).collect();
        match mode.as_str() {
            "host" | "none" => names = BTreeSet::from([mode.clone()]),
            _ if names.is_empty() && !mode.starts_with("container:") => {
                names = BTreeSet::from(["none".to_owned()])
            }
            _ => {}
        }
        let default = if wanted.engine == Engine::Docker { "bridge" } else { "podman" };
        let reported = |name: &String| {
            if name == "bridge" || name == "default" { default.to_owned() } else { name.clone() }
        };
        if names == wanted.networks.iter().map(reported).collect() {
            return wanted.networks.clone();
        }
        let mut names: Vec<_> = names.into_iter().collect();
        names.sort_by_key(|name| *name != mode);
        unless_default(&wanted.networks, names, vec![default.to_owned()])
    }

    fn health(&self, wanted: &Settings) -> String {
        let is_own = self.declared.as_ref().map_or(
            self.container["Healthcheck"] != self.defaults["Healthcheck"]
                && wanted.engine == Engine::Docker,
            |declared| declared.has_health,
        );
        match &words(&self.container["Healthcheck"]["Test"])[..] {
            [_, command @ ..] if is_own || !wanted.health.is_empty() => command.join(" "),
            _ => String::new(),
        }
    }

    /// Returns addresses, aliases, limits and log options. podman reports its defaults in their place.
    fn options_of_docker(&self, wanted: &Settings) -> Vec<String> {
        let host = &self.container["host"];
        let mut found = Vec::new();
        if wanted.engine != Engine::Docker {
            return found;
        }
        let network = &self.container["networks"][text(&host["NetworkMode"])];
        for (flag, key) in [("--ip", "IPv4Address"), ("--ip6", "IPv6Address")] {
            found.extend(
                words(&network["IPAMConfig"][key])
                    .iter()
                    .map(|address| format!("{flag}={address}")),
            );
        }
        let aliases = words(&network["Aliases"])
            .into_iter()
            .filter(|alias| !(alias.len() == 12 && self.id().starts_with(alias)));
        found.extend(aliases.map(|alias| format!("--network-alias={alias}")));
        for limit in host["Ulimits"].as_array().into_iter().flatten() {
            let hard = if limit["Hard"] == limit["Soft"] {
                String::new()
            } else {
                format!(":{}", limit["Hard"])
            };
            found.push(format!("--ulimit={}={}{hard}", text(&limit["Name"]), limit["Soft"]));
        }
        let log = members(&host["LogConfig"]["Config"])
            .map(|(name, value)| format!("--log-opt={name}={}", text(value)));
        // What may come from `daemon.json` counts only if it is declared.
        found
            .extend(log.filter(|option| !self.has_log_defaults || wanted.options.contains(option)));
        let driver = format!("--log-driver={}", text(&host["LogConfig"]["Type"]));
        found.extend(wanted.options.contains(&driver).then_some(driver));
        found
    }

    fn options(&self, wanted: &Settings) -> Vec<String> {
        let container = &self.container;
        let host = &self.container["host"];
        // A container stays with the id of the owner, also after the owner was replaced.
        let mode = text(&host["NetworkMode"]);
        let shared = |(flag, key): (&str, &str)| {
            let mode = text(&host[key]);
            let id = mode.strip_prefix("container:")?;
            let is_current = self.owner.as_ref().is_some_and(|(owner, _)| owner == id);
            let owner = if is_current { wanted.namespace_owner() } else { None };
            Some(format!("{flag}=container:{}", owner.unwrap_or(id)))
        };
        let mut found: Vec<_> = [("--network", "NetworkMode"), ("--pid", "PidMode")]
            .into_iter()
            .filter_map(shared)
            .collect();
        if let Some(declared) = &self.declared {
            let current = |option: &String| {
                found
                    .iter()
                    .find(|present| present.split('=').next() == option.split('=').next())
                    .unwrap_or(option)
                    .clone()
            };
            return declared.options.iter().map(current).collect();
        }
        found.extend(self.options_of_docker(wanted));
        for (flag, key) in KNOWN_OPTIONS {
            match &host[key] {
                Value::Bool(true) => found.push(flag.to_owned()),
                Value::Number(size)
                    if !matches!(
                        (key, size.as_u64()),
                        (_, Some(0)) | ("ShmSize", Some(67_108_864 | 65_536_000))
                    ) =>
                {
                    found.push(format!("{flag}={size}"))
                }
                Value::Array(values) => {
                    found.extend(values.iter().map(|value| format!("{flag}={}", text(value))))
                }
                Value::Object(values) => {
                    found.extend(values.iter().map(|(name, value)| match text(value) {
                        value if key == "Sysctls" => format!("{flag}={name}={value}"),
                        // podman adds its defaults.
                        value if value.is_empty() || wanted.engine == Engine::Podman => {
                            format!("{flag}={name}")
                        }
                        value => format!("{flag}={name}:{value}"),
                    }))
                }
                _ => {}
            }
        }
        found.retain(|option| {
            !(host["Privileged"] == true && option == "--security-opt=label=disable")
        });
        found.extend(
            host["NanoCpus"]
                .as_f64()
                .filter(|count| *count > 0.0)
                .map(|count| format!("--cpus={}", count / 1e9)),
        );
        let devices = host["Devices"].as_array().into_iter().flatten();
        found.extend(devices.map(|device| {
            match [text(&device["PathOnHost"]), text(&device["PathInContainer"])] {
                [outer, inner] if outer == inner => format!("--device={outer}"),
                [outer, inner] => format!("--device={outer}:{inner}"),
            }
        }));
        found.extend(
            container["StopTimeout"]
                .as_u64()
                .filter(|seconds| *seconds != 10)
                .map(|seconds| format!("--stop-timeout={seconds}")),
        );
        found.extend((host["PidMode"] == "host").then(|| "--pid=host".to_owned()));
        let directory = text(&container["WorkingDir"]);
        let hostname = text(&container["Hostname"]);
        if !["", "/", &text(&self.defaults["WorkingDir"])].contains(&directory.as_str()) {
            found.push(format!("--workdir={directory}"));
        }
        if !self.id().starts_with(&hostname) && mode != "host" && !mode.starts_with("container:") {
            found.push(format!("--hostname={hostname}"));
        }
        let normal = |options: &[String]| {
            options.iter().map(|option| syntax::normal_option(option)).collect::<BTreeSet<_>>()
        };
        if normal(&found) == normal(&wanted.options) { wanted.options.clone() } else { found }
    }

    /// Returns the settings of the container. Where they are as `wanted`, they have that spelling.
    pub fn settings(&self, wanted: &Settings) -> Settings {
        let container = &self.container;
        let defaults = &self.defaults;
        let entrypoint = unless_default(
            &wanted.entrypoint,
            words(&container["Entrypoint"]).join(" "),
            words(&defaults["Entrypoint"]).join(" "),
        );
        // An entry point of its own drops the command of the image.
        let default_command =
            if entrypoint.is_empty() { words(&defaults["Cmd"]) } else { Vec::new() };
        let labels = members(&container["Labels"]).filter(|(name, value)| {
            ![LABEL, ORIGIN_LABEL].contains(&name.as_str())
                && (defaults["Labels"][name] != **value || wanted.labels.contains_key(*name))
        });
        let image = match (self.declared_image == Some(self.image_id()), self.reference()) {
            (true, _) => wanted.image_name().to_owned(),
            (false, reference) if reference == wanted.image_name() => {
                format!("{reference} (an older image with this tag)")
            }
            (false, reference) => reference,
        };
        Settings {
            image: Some(image),
            command: unless_default(&wanted.command, words(&container["Cmd"]), default_command),
            entrypoint,
            user: unless_default(&wanted.user, text(&container["User"]), text(&defaults["User"])),
            environment: self.given_variables().cloned().collect(),
            ports: self.ports(wanted),
            volumes: self.volumes(wanted),
            networks: self.networks(wanted),
            labels: labels.map(|(name, value)| (name.clone(), text(value))).collect(),
            health: self.health(wanted),
            options: self.options(wanted),
            restart: container["host"]["RestartPolicy"]["Name"]
                .as_str()
                .filter(|name| !name.is_empty())
                .unwrap_or("no")
                .to_owned(),
            running: if wanted.running {
                self.status() == "running"
                    && !self.is_unhealthy()
                    && !self.keeps_restarting
                    && !self.has_stand_in
                    && self.bad_answer.is_none()
            } else {
                self.is_started()
            },
            archive: wanted.archive.as_ref().and_then(|_| self.declared.as_ref()?.archive.clone()),
            // To drop a migration changes nothing in the container.
            migration: if wanted.migration.is_empty() {
                Vec::new()
            } else {
                self.migration().to_vec()
            },
            ..wanted.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inspection_has_no_value_of_a_variable() {
        let config = json!({ "Env": ["A=secret", "B=default"], "CreateCommand": ["podman", "--env=A=secret", "--pod", "a", "image"] });
        let found = Inspection::new(
            &json!({ "Config": config }),
            &json!({ "Config": { "Env": ["B=default"] } }),
        );
        assert!(!serde_json::to_string(&found).unwrap().contains("secret"));
        assert_eq!(found.given_variables().collect::<Vec<_>>(), ["A"]);
        assert_eq!(
            found.uncompared_options(&Settings::default()).into_iter().collect::<Vec<_>>(),
            ["--pod"]
        );
    }

    #[test]
    fn label_of_an_image_declares_nothing() {
        let label =
            r#"{"environment":[],"has_health":false,"options":["--privileged"],"volumes":[]}"#;
        let labelled = json!({ "Config": { "Labels": { LABEL: label } } });
        let options = |image: &Value| {
            Inspection::new(&labelled, image).settings(&Settings::default()).options
        };
        assert_eq!(options(&Value::Null), ["--privileged"]);
        assert!(options(&labelled).is_empty());
    }
}
