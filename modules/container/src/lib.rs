//! Resource type `container`: a container of Docker or podman.

mod engine;
mod inspect;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine::{Engine, SHELL, line};
use inspect::{Declared, Inspection, LABEL};
use runtime_sdk::processes::Status;
use runtime_sdk::simple::*;
use runtime_sdk::{Facilities, Sensitive, log};
use syntax::Mount;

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
    environment: BTreeMap<String, Sensitive<String>>,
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

/// Appends a call of `function` with `NAME=VALUE` to a script.
fn with_variable(script: Text, function: &str, name: &str, value: &Sensitive<String>) -> Text {
    match value {
        Sensitive::Plain(value) => {
            script.plain(format!("{function} {}", shell_quoted(&format!("{name}={value}"))))
        }
        Sensitive::Slot(slot) => script
            .plain("decode '")
            .secret(slot, Encoding::Base64)
            .plain(format!("'; {function} {}=\"$value\"", shell_quoted(name))),
    }
}

impl Container {
    fn image_name(&self) -> &str {
        self.image.as_deref().unwrap_or_default()
    }

    /// Returns the name of the container whose network or processes it shares.
    fn namespace_owner(&self) -> Option<&str> {
        self.options.iter().find_map(|option| Some(option.split_once("=container:")?.1))
    }

    fn script(&self, purpose: &str, body: impl Into<Text>) -> Call {
        self.engine.script(&self.name, purpose, body)
    }

    /// Runs a script, and returns its output. `doing` completes the sentence "cannot …".
    fn run(&self, doing: &str, body: impl Into<Text>) -> Result<String> {
        let finished = self.script("change", body).try_run()?;
        if finished.status == Status::Exited(0) {
            return Ok(String::from_utf8_lossy(&finished.stdout).trim().to_owned());
        }
        let hidden = || "the answer may be sensitive, and `--reveal` shows it".to_owned();
        Err(Error::new(format!(
            "cannot {doing}: {}",
            finished.last_words(600).unwrap_or_else(hidden)
        )))
    }

    /// Returns the lines of a script that create the container from the image in `$image`. It takes over the anonymous
    /// volumes of `old`.
    fn creation(&self, restart: Restart, old: Option<&Inspection>) -> String {
        let declared = Declared {
            environment: self.environment.keys().cloned().collect(),
            has_health: !self.health.is_empty(),
            options: self.options.clone(),
            volumes: self.volumes.clone(),
        };
        let mut volumes = BTreeMap::from_iter(
            self.volumes.iter().filter_map(|text| Some((Mount::parse(text)?.target, text.clone()))),
        );
        for mount in old.into_iter().flat_map(Inspection::anonymous_volumes) {
            if volumes.get(&mount.target).is_none_or(|text| !text.contains(':')) {
                volumes.insert(mount.target.clone(), mount.text());
            }
        }
        let label =
            format!("--label={LABEL}={}", serde_json::to_string(&declared).unwrap_or_default());
        let mut words = vec![label, format!("--restart={}", restart.policy())];
        let texts =
            [("entrypoint", &self.entrypoint), ("user", &self.user), ("health-cmd", &self.health)];
        words.extend(
            texts
                .iter()
                .filter(|(_, value)| !value.is_empty())
                .map(|(flag, value)| format!("--{flag}={value}")),
        );
        words.extend(self.ports.iter().map(|port| format!("--publish={port}")));
        words.extend(volumes.values().map(|volume| format!("--volume={volume}")));
        words.extend(self.labels.iter().map(|(name, value)| format!("--label={name}={value}")));
        // Before version 25, Docker takes only one network here.
        words.extend(self.networks.first().map(|network| format!("--network={network}")));
        words.extend(self.options.iter().cloned());
        let networks =
            self.networks.iter().filter(|name| !["host", "none"].contains(&name.as_str()));
        let connections = self
            .networks
            .iter()
            .skip(1)
            .map(|network| line("engine network connect", [network, &self.name]));
        String::from_iter(networks.map(|network| line("need_network", [network])))
            + &line(&format!("{} \"$image\"", line("create", words).trim_end()), &self.command)
            + &String::from_iter(connections)
    }

    /// Names the script with which an undo brings back the `old` container. Its variables stay with the host.
    fn restore_on_undo(&self, old: &Inspection) -> Result<()> {
        let earlier = old.attributes(&self.with_identity_only());
        let names = Vec::from_iter(old.given_variables().map(|name| shell_quoted(name)));
        let only_given = format!(
            "calls=$(variables container \"$name\")\n\
             variable() {{ case ${{1%%=*}} in ''{}) printf \"decode '%s'; variable \\\"\\$value\\\"\\n\" \"$(printf %s \"$1\" | base64)\" ;; esac; }}\n\
             eval \"$calls\"",
            String::from_iter(names.iter().map(|name| format!("|{name}")))
        );
        let variables = self.script("read", only_given).capture()?;
        let (id, image, reference) = (old.id(), old.image_id(), shell_quoted(&old.reference()));
        let script = Text::from(format!("bring_back\nif [ \"$(id_of \"$name\")\" != {id} ]; then\n"))
            .secret(&variables, Encoding::Raw)
            .plain(format!("image={reference}; [ \"$(image_id {reference})\" = {image} ] || image={image}\nput_aside\n"))
            .plain(earlier.creation(earlier.restart.unwrap_or(Restart::No), Some(old)))
            .plain(format!("remove \"$old\"\nfi\n{}", if earlier.running || old.is_unhealthy() { "start" } else { "" }));
        self.script("restore", script).on_undo()
    }

    fn with_identity_only(&self) -> Self {
        Self {
            command: Vec::new(),
            entrypoint: String::new(),
            user: String::new(),
            ports: BTreeSet::new(),
            volumes: BTreeSet::new(),
            labels: BTreeMap::new(),
            health: String::new(),
            running: true,
            ..self.clone()
        }
    }

    /// Starts the container with this script, and waits until it is healthy.
    fn start(&self, script: &str) -> Result<()> {
        let seconds = self.start_timeout.unwrap_or(120);
        let problem = self.run("start the container", format!("{script}\nawait {seconds}"))?;
        if problem.is_empty() {
            return Ok(());
        }
        // The log of a container with secrets may repeat them in any form.
        let has_secret = self.environment.values().any(|value| matches!(value, Sensitive::Slot(_)));
        let log = self.script("read", "engine logs --tail 10 \"$name\" >&2; exit 1");
        let log = if has_secret { log.withhold() } else { log }.try_run()?;
        let words = log.last_words(600).unwrap_or_else(|| {
            if log.withheld { "`--reveal` shows it" } else { "(empty)" }.to_owned()
        });
        Err(Error::new(format!("the container {problem}; its log: {words}")))
    }

    /// Keeps the old container until the new one is healthy.
    fn replace(&self, old: Option<&Inspection>, restart: Restart) -> Result<()> {
        let image = shell_quoted(self.image_name());
        self.run(
            "pull the image",
            format!("image_id {image} > /dev/null || engine pull --quiet -- {image}"),
        )?;
        let mut script = Text::from(format!("image={image}; put_aside\n"));
        for (name, value) in &self.environment {
            script = with_variable(script, "variable", name, value).plain("\n");
        }
        let replaced = self
            .run("create the container", script.plain(self.creation(restart, old)))
            .and_then(|_| match self.running {
                true => self.start("stop_old; start"),
                false => Ok(()),
            });
        match (replaced, old) {
            (Ok(()), _) => self.run("remove the old container", "remove \"$old\"").map(drop),
            (Err(Error::Failed(mut failure)), Some(old)) => {
                let start = if old.status() == "running" { "start" } else { "" };
                let script =
                    format!("bring_back; [ \"$(id_of \"$name\")\" = {} ]; {start}", old.id());
                failure = failure.hint(match self.run("bring back the old container", script) {
                    Ok(_) => "the old container is back in its place",
                    Err(_) => {
                        "the old container does not run either; `runtime undo` creates it again"
                    }
                });
                Err(failure.into())
            }
            (Err(error), _) => Err(error),
        }
    }

    fn update(&self, old: &Inspection, found: &Self) -> Result<()> {
        let set_policy =
            |restart: Restart| format!("engine update --restart={} \"$name\"", restart.policy());
        if let Some((earlier, wanted)) =
            found.restart.zip(self.restart).filter(|(earlier, wanted)| earlier != wanted)
        {
            self.script("restore", set_policy(earlier)).on_undo()?;
            self.run("change the restart policy", set_policy(wanted))?;
        }
        if self.running == found.running {
            return Ok(());
        }
        let (purpose, undo) =
            if old.status() == "running" { ("start", "start") } else { ("stop", "stop \"$name\"") };
        self.script(purpose, undo).on_undo()?;
        match (self.running, old.is_unhealthy()) {
            (true, true) => self.refresh(),
            (true, false) => self.start("start"),
            (false, _) => self.run("stop the container", "stop \"$name\"").map(drop),
        }
    }

    fn needs_replacement(&self, found: &Self) -> bool {
        let (wanted, found) =
            (self.values().unwrap_or_default(), found.values().unwrap_or_default());
        wanted
            .iter()
            .zip(&found)
            .any(|(wanted, found)| Self::REPLACING.contains(&wanted.0) && wanted != found)
    }
}

impl Simple for Container {
    const NEEDS: &[Need] =
        &[SHELL.need(), Need::UNDO, Need::PLAIN_SECRET, Need::secret_files("/root/.docker/*")];
    const TIMEOUT: Duration = Duration::from_secs(30 * 60);
    const ACCEPTS_REFRESH: bool = true;
    const REPLACING: &[&str] = &[
        "image",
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
        require(
            syntax::is_name(&self.name) && !self.name.ends_with(".previous"),
            "name",
            "must have only letters, digits and `_.-`, and not end in `.previous`",
        )?;
        let is_image = |image: &String| {
            image.starts_with(|first: char| first.is_ascii_alphanumeric())
                && !image.contains(char::is_whitespace)
        };
        require(
            self.image.iter().all(is_image),
            "image",
            "must name an image, such as `docker.io/library/nginx:1.27`",
        )?;
        require(
            self.ports.iter().all(|port| syntax::ports(port).is_some()),
            "ports",
            "must have the form `[[ADDRESS:]PORT:]CONTAINER_PORT[/udp]`",
        )?;
        let mounts = self
            .volumes
            .iter()
            .map(|volume| Some(Mount::parse(volume)?.target))
            .collect::<Option<BTreeSet<_>>>();
        require(
            mounts.is_some(),
            "volumes",
            "must have the form `NAME:/PATH` or `/PATH:/PATH`, and may end in `:ro`",
        )?;
        require(
            mounts.is_none_or(|targets| targets.len() == self.volumes.len()),
            "volumes",
            "has two mounts for the same path in the container",
        )?;
        require(
            self.networks.iter().all(|name| syntax::is_name(name)),
            "networks",
            "must be names of networks; to share that of a container, add `--network=container:NAME` to `options`",
        )?;
        let is_alone = self.networks.iter().any(|name| name == "host" || name == "none");
        require(
            !is_alone || (self.networks.len() == 1 && self.ports.is_empty()),
            "networks",
            "with `host` or `none` allows no other network, and no `ports`",
        )?;
        let is_key = |name: &String| {
            !name.is_empty()
                && !name.starts_with('#')
                && !name.contains(|it: char| "=*".contains(it) || it.is_whitespace())
        };
        require(self.environment.keys().all(is_key), "environment", "has an invalid name")?;
        require(
            self.labels.keys().all(|name| !name.contains('=') && name != LABEL),
            "labels",
            "has an invalid name",
        )?;
        require(
            self.options.iter().all(|option| option.starts_with("--")),
            "options",
            "must have the long form, with its value after `=`: `--memory=512m`",
        )?;
        match self.options.iter().find_map(|option| syntax::attribute_for(option)) {
            Some(attribute) => require(
                false,
                "options",
                &format!("has an option for which you must use the attribute `{attribute}`"),
            ),
            None => Ok(()),
        }
    }

    fn orders(&self) -> Vec<Order> {
        let sources = self.volumes.iter().filter_map(|volume| Mount::parse(volume)?.source);
        let paths =
            sources.filter(|source| source.starts_with('/')).map(|path| Order::after_path(&path));
        paths
            .chain([
                Order::after("service", &[self.engine.unit().into()]),
                Order::after_all("registry_login"),
            ])
            .collect()
    }

    fn exists(&self) -> Result<bool> {
        Ok(!self.engine.query(&self.name, "id_of \"$name\"")?.is_empty())
    }

    fn get(&self) -> Result<Option<Self>> {
        require(
            self.image.is_some(),
            "image",
            "is needed, unless the container has `ensure = \"absent\"`",
        )?;
        let Some(inspection) = Inspection::read(self)? else { return Ok(None) };
        if inspection.is_unhealthy() {
            log::warning(
                "the container runs, but fails its health check, or has lost the container whose network it shares",
            );
        }
        let mut found = inspection.attributes(self);
        found.environment.extend(inspect::equal_variables(self)?);
        Ok(Some(found))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let Some((found, old)) = found.zip(Inspection::read(self)?) else {
            self.script("remove", "remove \"$name\"").on_undo()?;
            // After a reboot, podman starts only containers with `always`.
            let default = if self.engine == Engine::Podman && self.running {
                Restart::Always
            } else {
                Restart::UnlessStopped
            };
            return self.replace(None, self.restart.unwrap_or(default));
        };
        if !self.needs_replacement(found) {
            return self.update(&old, found);
        }
        if self.engine == Engine::Podman {
            let dependents = self.engine.query(&self.name, "dependents")?;
            let reason = format!(
                "podman cannot replace this container while others share its network or processes: {}",
                dependents.trim()
            );
            if !dependents.is_empty() {
                return Err(Diagnostic::new(reason)
                    .hint("remove them with `podman rm --force`, and apply again")
                    .into());
            }
        }
        self.restore_on_undo(&old)?;
        self.replace(Some(&old), self.restart.or(found.restart).unwrap_or(Restart::No))
    }

    fn delete(&self) -> Result<()> {
        let Some(old) = Inspection::read(self)? else { return Ok(()) };
        self.restore_on_undo(&old)?;
        for mount in old.anonymous_volumes() {
            log::info(&format!(
                "the data of `{}` is kept in the volume {}",
                mount.target,
                mount.source.unwrap_or_default()
            ));
        }
        self.run("remove the container", "remove \"$name\"").map(drop)
    }

    fn refresh(&self) -> Result<()> {
        if self.running { self.start("engine restart \"$name\" > /dev/null") } else { Ok(()) }
    }

    fn recover(&self) -> Result<()> {
        self.run("bring back the old container", "bring_back").map(drop)
    }
}
