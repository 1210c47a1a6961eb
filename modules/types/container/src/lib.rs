//! Resource type `container`: a container of Docker or podman.

mod discover;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use container_settings::syntax::{self, Mount, PortBinding};
use container_settings::{Inspection, InvalidSetting, Settings};
use firewalls::declared::DeclaredRule;
use firewalls::published::{self, WantedPort};
use runtime_sdk::simple::*;
use runtime_sdk::unstable::containers::{self, Action, Declaration};
use runtime_sdk::{Effect, Facilities, Impact, ImpactKind, Sensitive, log};

/// A container of Docker or podman.
#[derive(Resource, Clone)]
#[resource(name = "container")]
struct Container {
    /// Name of the container. Other containers in the same network reach it by this name.
    #[attribute(identity, exported)]
    name: String,
    /// `docker` or `podman`.
    #[attribute(identity, default = "docker")]
    engine: Engine,
    /// Image, such as `docker.io/library/nginx:1.27`. It is pulled if the node does not have it.
    image: Option<String>,
    /// Arguments, in place of the command of the image.
    #[attribute(default = Vec::<String>::new())]
    command: Vec<String>,
    /// Program, in place of the entry point of the image.
    #[attribute(default = "")]
    entrypoint: String,
    /// User inside the container, such as `1000:1000`.
    #[attribute(default = "")]
    user: String,
    /// Environment variables. Their values can be sensitive.
    #[attribute(sensitive = false, default = serde_json::Map::new())]
    environment: BTreeMap<String, Sensitive<VariableValue>>,
    /// Published ports, such as `127.0.0.1:8080:80` or `53:53/udp`.
    #[attribute(default = Vec::<String>::new())]
    ports: BTreeSet<String>,
    /// Volumes and paths of the node, such as `data:/var/lib/data` or `/etc/app:/config:ro`.
    #[attribute(default = Vec::<String>::new())]
    volumes: BTreeSet<String>,
    /// Names of networks, or `host`. A missing network is created. Options such as `--ip` apply to the first.
    #[attribute(default = Vec::<String>::new())]
    networks: Vec<String>,
    /// Labels of the container.
    #[attribute(default = serde_json::Map::new())]
    labels: BTreeMap<String, String>,
    /// Shell command that succeeds inside a healthy container, in place of the check of the image.
    #[attribute(default = "")]
    health: String,
    /// Further options of `docker run`, each as `--name=value`, such as `--memory=512m`.
    #[attribute(default = Vec::<String>::new())]
    options: Vec<String>,
    /// Restart policy. Without it, a new container starts again after a failure and after a reboot.
    restart: Option<Restart>,
    /// If false, the container exists, but is stopped.
    #[attribute(default = true)]
    running: bool,
    /// Seconds in which a started container must become healthy. Default: 120.
    start_timeout: Option<u16>,
    /// URL at which the role `nginx` or `caddy` serves this container, such as `https://shop.example.org/`. A replacement then
    /// drops no request. **Two containers run at once, with the same volumes**, so never set this for a database.
    zero_downtime: Option<String>,
    /// Seconds for which a started container must run without a restart. Default: 5, or 10 with `zero_downtime`.
    min_ready_seconds: Option<u16>,
    /// Arguments that run once in each new image, in place of `command`, before the new version starts, such as
    /// `["bin/rails", "db:migrate"]`. **An undo does not reverse a migration.**
    migration: Option<Vec<String>>,
    /// File in the project that `docker save` has written. The image then needs no registry.
    #[attribute(source)]
    archive: Option<String>,
}

#[derive(AttributeType, Clone, Copy, PartialEq)]
enum Engine {
    Docker,
    Podman,
}

#[derive(AttributeType, Clone, Copy, PartialEq)]
enum Restart {
    No,
    #[attribute(word = "on-failure")]
    OnFailure,
    #[attribute(word = "unless-stopped")]
    UnlessStopped,
    Always,
}

impl Restart {
    const POLICIES: [&str; 4] = ["no", "on-failure", "unless-stopped", "always"];

    fn of_policy(policy: &str) -> Self {
        let mut known = [Self::OnFailure, Self::UnlessStopped, Self::Always].into_iter();
        known.find(|restart| restart.policy() == policy).unwrap_or(Self::No)
    }

    fn policy(self) -> &'static str {
        Self::POLICIES[self as usize]
    }
}

/// A text. Manifests also write `PUID = 1000` and `DEBUG = true`.
#[derive(Clone, serde::Serialize)]
struct VariableValue(String);

impl AttributeType for VariableValue {
    fn attribute_type() -> runtime_sdk::Type {
        runtime_sdk::Type::Any
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        match value {
            Value::Number(_) | Value::Bool(_) => Ok(Self(value.to_string())),
            value => String::from_value(attribute, value).map(Self),
        }
    }
}

/// Returns the actions that give the `found` container the `wanted` settings.
fn actions(wanted: &Settings, found: &Inspection) -> Vec<Action> {
    if found.needs_replacement(wanted) {
        return vec![Action::Replace];
    }
    let present = found.settings(wanted);
    let mut actions: Vec<_> = (present.restart != wanted.restart)
        .then_some(Action::SetRestartPolicy)
        .into_iter()
        .collect();
    actions.extend(match (wanted.running, found.status().as_str()) {
        _ if wanted.running == present.running => None,
        (false, _) => Some(Action::Stop),
        (true, "running" | "restarting") => Some(Action::Restart),
        (true, _) => Some(Action::Start),
    });
    actions
}

/// Returns true if the rule should keep somebody from this port, which the engine opens to everybody.
fn bypasses(port: &PortBinding, rule: &DeclaredRule) -> bool {
    let protocol = port.inner.rsplit('/').next().unwrap_or_default();
    port.address.parse::<IpAddr>().ok().is_none_or(|address| address.is_unspecified())
        && port.outer.parse().is_ok_and(|port| rule.restricts(port, protocol))
}

/// Names the data that the old and the new container can change at the same time.
fn warn_of_shared_volumes(wanted: &Settings, old: &Inspection) {
    let declared = wanted.volumes.iter().filter_map(|text| Mount::parse(text));
    let writable: BTreeSet<_> = declared
        .chain(old.anonymous_volumes())
        .filter(|mount| !mount.is_read_only && mount.source.is_some())
        .map(|mount| mount.text())
        .collect();
    for volume in writable {
        log::warning(&format!(
            "two containers will write to \"{volume}\" at once; if they only read it, add `:ro`"
        ));
    }
}

fn warn_of_losses(wanted: &Settings, old: &Inspection) {
    if wanted.image.is_some()
        && let Some(loss) =
            container_settings::unsaved::loss(&wanted.name, old.unsaved_paths.as_deref())
    {
        log::warning(&loss);
    }
    for volume in old.anonymous_volumes() {
        let hides = |mount: Mount| {
            mount.target == volume.target && mount.source.is_some() && mount.source != volume.source
        };
        if wanted.volumes.iter().filter_map(|text| Mount::parse(text)).any(hides) {
            let name = volume.source.unwrap_or_default();
            let target = volume.target;
            log::warning(&format!(
                "the present data of `{target}` is not copied to the new volume; to keep using it, write \"{name}:{target}\" in `volumes`"
            ));
        }
    }
    if old.declared_options().is_none() {
        let flags: String = old
            .uncompared_options(wanted)
            .iter()
            .map(|flag| format!(", such as `{flag}`"))
            .collect();
        log::warning(&format!(
            "this container was started by hand, and loses each option that the manifest lacks{flags}; compare `{} inspect {}`",
            wanted.engine.name(),
            wanted.name
        ));
    }
}

impl Container {
    fn settings(&self) -> Settings {
        let Self {
            name,
            engine,
            image,
            command,
            entrypoint,
            user,
            environment,
            ports,
            volumes,
            networks,
            labels,
            health,
            options,
            restart,
            running,
            zero_downtime,
            min_ready_seconds,
            archive,
            migration,
            ..
        } = self.clone();
        // After a reboot, podman starts only containers with `always`.
        let default = if engine == Engine::Podman && running {
            Restart::Always
        } else {
            Restart::UnlessStopped
        };
        let restart = restart.unwrap_or(default).policy().to_owned();
        let engine = match engine {
            Engine::Docker => container_settings::Engine::Docker,
            Engine::Podman => container_settings::Engine::Podman,
        };
        let environment = environment.into_keys().collect();
        Settings {
            name,
            engine,
            image,
            command,
            entrypoint,
            user,
            environment,
            ports,
            volumes,
            networks,
            labels,
            health,
            options,
            restart,
            running,
            zero_downtime,
            min_ready_seconds,
            archive,
            migration: migration.unwrap_or_default(),
        }
    }

    fn as_found(&self, found: &Inspection) -> Self {
        let Settings {
            image,
            command,
            entrypoint,
            user,
            environment,
            ports,
            volumes,
            networks,
            labels,
            health,
            options,
            restart,
            running,
            archive,
            migration,
            ..
        } = found.settings(&self.settings());
        let hidden = environment
            .into_iter()
            .map(|name| (name, Sensitive::Plain(VariableValue("(not shown)".to_owned()))));
        let equal = self
            .environment
            .clone()
            .into_iter()
            .filter(|(name, _)| found.equal_variables.contains(name));
        let environment = hidden.chain(equal).collect();
        let restart = Some(Restart::of_policy(&restart));
        Self {
            image,
            command,
            entrypoint,
            user,
            environment,
            ports,
            volumes,
            networks,
            labels,
            health,
            options,
            restart,
            running,
            archive,
            migration: Some(migration),
            ..self.clone()
        }
    }

    fn wanted_ports(&self) -> Vec<WantedPort> {
        let wanted = |PortBinding { address, outer, inner }| {
            let (inner, protocol) = inner.split_once('/').unwrap_or((&inner, "tcp"));
            WantedPort {
                container: self.name.clone(),
                address,
                outer,
                inner: inner.to_owned(),
                protocol: protocol.to_owned(),
            }
        };
        self.ports.iter().filter_map(|port| syntax::bindings(port)).flatten().map(wanted).collect()
    }

    /// A removal and a recovery may lack the secrets.
    fn without_variables(&self) -> Self {
        Self { environment: BTreeMap::new(), ..self.clone() }
    }

    fn declaration(&self) -> Declaration {
        let text = |value: &Sensitive<VariableValue>| match value {
            Sensitive::Plain(value) => Text::from(value.0.as_str()),
            Sensitive::Slot(slot) => Text::empty().secret(slot, Encoding::Raw),
        };
        Declaration {
            settings: serde_json::json!(self.settings()).to_string(),
            values: self.environment.values().map(text).collect(),
        }
    }

    fn inspect(&self) -> Result<Option<Inspection>> {
        let found = containers::inspect(&self.declaration())
            .map_err(Error::unless_not_ready("inspect the container"))?;
        found
            .map(|json| serde_json::from_str(&json))
            .transpose()
            .map_err(|_| Error::new("the host describes the container in an unknown format"))
    }

    fn change(&self, action: Action) -> Result<()> {
        containers::change(&self.declaration(), action, self.start_timeout.unwrap_or(120))
            .map_err(Error::unless_not_ready("change the container"))
    }
}

impl Simple for Container {
    const NEEDS: &[Need] =
        &[Need::objects("containers", &["use", "privileged"], "*"), Need::PLAIN_SECRET];
    const VOLATILE: &[&str] = &["running"];
    const TIMEOUT: Duration = Duration::from_secs(30 * 60);
    const ACCEPTS_REFRESH: bool = true;
    const REPLACING: &[&str] = &[
        "image",
        "archive",
        "migration",
        "command",
        "entrypoint",
        "user",
        "environment",
        "ports",
        "volumes",
        "networks",
        "labels",
        "health",
        "options",
    ];

    fn facilities(&self) -> Facilities {
        Facilities::KERNEL | Facilities::NETWORK
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        self.settings()
            .check()
            .or_else(|InvalidSetting(attribute, rule)| require(false, attribute, &rule))
    }

    fn uses(&self) -> Vec<Effect> {
        let settings = self.settings();
        let verbs: &[&str] =
            if settings.privileged_setting().is_some() { &["use", "privileged"] } else { &["use"] };
        let objects = settings
            .used_objects()
            .into_iter()
            .map(|(kind, name)| Effect::object(kind.domain(), &name, &["use"]));
        objects.chain([Effect::object("container-name", &self.name, verbs)]).collect()
    }

    fn impacts(&self) -> Vec<Impact> {
        let name = &self.name;
        let mut impacts = Vec::new();
        for WantedPort { address, outer, protocol, .. } in self.wanted_ports() {
            let place = match address.trim_matches(['[', ']']).parse::<IpAddr>() {
                Ok(address) if address.is_loopback() => continue,
                Ok(address) if !address.is_unspecified() => format!(" on {address}"),
                _ => String::new(),
            };
            let outer = if outer.is_empty() { "any" } else { &outer };
            let subject = format!("{outer}/{protocol}{place} (container {name})");
            impacts.push(ImpactKind::OpensPort.on(subject, "ports"));
        }

        // An archive needs the same grant, but gives the running container nothing.
        let settings = Settings { archive: None, ..self.settings() };
        if let Some(setting) = settings.privileged_setting() {
            let subject = format!("the server to the container `{name}` (`{setting}`)");
            impacts.push(ImpactKind::GivesAccess.on(subject, "options"));
        }
        if !settings.migration.is_empty() {
            let command = settings.migration.join(" ");
            let image = settings.image_name();
            let subject = format!("`{command}` in {image}, which no undo reverses");
            let causes = ["image", "archive", "migration"];
            impacts.extend(causes.map(|cause| ImpactKind::Migrates.on(&subject, cause)));
        }
        if !self.running {
            impacts.push(ImpactKind::Stops.on(format!("container {name}"), "running"));
        }
        impacts
    }

    fn orders(&self) -> Vec<Order> {
        let sources = self.volumes.iter().filter_map(|volume| Mount::parse(volume)?.source);
        let mut orders = Vec::new();
        for path in sources.filter(|source| source.starts_with('/')) {
            orders.push(Order::after_path(&path));
            // These types replace a file, and the mount keeps the old one until a restart.
            let editors = ["file", "line", "block", "setting"];
            orders.extend(editors.map(|editor| Order::subscribe_to_file(editor, &path)));
        }

        orders.push(Order::after("service", &[self.settings().engine.unit().into()]));
        orders.push(Order::after_all("registry_login"));
        orders
    }

    fn exists(&self) -> Result<bool> {
        Ok(self.without_variables().inspect()?.is_some())
    }

    fn get(&self) -> Result<Option<Self>> {
        require(
            self.image.is_some(),
            "image",
            "is needed, unless the container has `ensure = \"absent\"`",
        )?;
        let rules = DeclaredRule::all()?;
        for port in &self.ports {
            if syntax::bindings(port)
                .iter()
                .flatten()
                .any(|binding| rules.iter().any(|rule| bypasses(binding, rule)))
            {
                return Err(firewalls::declared::bypass_error(&format!("\"{port}\"")));
            }
        }

        let found = self.inspect();
        // The plan must warn even if the engine is not installed yet.
        let is_as_wanted =
            matches!(&found, Ok(Some(found)) if actions(&self.settings(), found).is_empty());
        if self.running && !is_as_wanted {
            published::warn_of_new_ports(self.wanted_ports())?;
        }

        let Some(found) = found? else { return Ok(None) };
        if found.keeps_restarting {
            log::warning("the container exits and restarts again and again");
        }
        if let Some(problem) = &found.bad_answer {
            log::warning(&format!("the container {problem}"));
        }
        if let Some(name) = &found.failed_attempt {
            let engine = self.settings().engine.name();
            log::info(&format!(
                "an earlier attempt has failed; until one succeeds, `runtime plan --reveal` and `{engine} logs {name}` show its log"
            ));
        }
        if found.has_stand_in {
            log::warning(
                "an interrupted deploy has left a second container, which an apply removes",
            );
        }
        if found.is_unhealthy() {
            log::warning(
                "the container runs, but fails its health check, or has lost the container whose network it shares",
            );
        }
        if actions(&self.settings(), &found) == [Action::Replace] {
            warn_of_losses(&self.settings(), &found);
            if self.zero_downtime.is_some() {
                warn_of_shared_volumes(&self.settings(), &found);
            }
        }
        Ok(Some(self.as_found(&found)))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let Some(found) = self.inspect()? else { return self.change(Action::Replace) };
        let mut wanted =
            Self { restart: self.restart.or(self.as_found(&found).restart), ..self.clone() };
        // One that crashes after half a minute would pass the usual test at each apply.
        if found.keeps_restarting && actions(&wanted.settings(), &found) == [Action::Restart] {
            wanted.min_ready_seconds = self.min_ready_seconds.max(Some(60));
        }
        actions(&wanted.settings(), &found).into_iter().try_for_each(|action| wanted.change(action))
    }

    fn delete(&self) -> Result<()> {
        let container = self.without_variables();
        for mount in container.inspect()?.iter().flat_map(Inspection::anonymous_volumes) {
            log::info(&format!(
                "the data of `{}` is kept in the volume {}",
                mount.target,
                mount.source.unwrap_or_default()
            ));
        }
        container.change(Action::Remove)
    }

    fn refresh(&self) -> Result<()> {
        if self.running { self.change(Action::Restart) } else { Ok(()) }
    }

    fn recover(&self) -> Result<()> {
        self.without_variables().change(Action::Recover)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_state_gets_the_least_action() {
        let wanted = Settings {
            image: Some("a".to_owned()),
            restart: "no".to_owned(),
            running: true,
            ..Settings::default()
        };
        for (status, health, to_run, to_stop) in [
            ("created", "", Some(Action::Start), None),
            ("exited", "unhealthy", Some(Action::Start), None),
            ("running", "", None, Some(Action::Stop)),
            ("running", "unhealthy", Some(Action::Restart), Some(Action::Stop)),
            ("restarting", "", Some(Action::Restart), Some(Action::Stop)),
            ("paused", "", Some(Action::Start), Some(Action::Stop)),
        ] {
            let state = json!({ "Status": status, "Health": { "Status": health } });
            let mut found = Inspection::new(
                &json!({ "Image": "1", "State": state, "NetworkSettings": { "Networks": { "bridge": {} } } }),
                &Value::Null,
            );
            assert_eq!(actions(&wanted, &found), [Action::Replace], "the node lacks the image");
            found.declared_image = Some("1".to_owned());
            assert_eq!(actions(&wanted, &found), to_run.as_slice(), "{status}");
            assert_eq!(
                actions(&Settings { running: false, ..wanted.clone() }, &found),
                to_stop.as_slice(),
                "{status}"
            );
            assert_eq!(
                actions(&Settings { restart: "always".to_owned(), ..wanted.clone() }, &found)[0],
                Action::SetRestartPolicy
            );
            assert_eq!(
                actions(
                    &Settings { environment: ["A".to_owned()].into(), ..wanted.clone() },
                    &found
                ),
                [Action::Replace]
            );
        }
    }

    #[test]
    fn only_port_on_all_addresses_bypasses_a_restriction() {
        for (port, source, is_open) in [
            ("81:80", "10.0.0.1", true),
            ("81:80", "any", false),
            ("127.0.0.1:81:80", "10.0.0.1", false),
            ("81:80/udp", "10.0.0.1", false),
            ("91:80", "10.0.0.1", false),
        ] {
            let rule = DeclaredRule {
                action: "allow".into(),
                ports: Some("80-90".into()),
                protocol: "tcp".into(),
                interface: None,
                sources: [source.into()].into(),
            };
            assert_eq!(bypasses(&syntax::bindings(port).unwrap()[0], &rule), is_open, "{port}");
        }
    }
}
