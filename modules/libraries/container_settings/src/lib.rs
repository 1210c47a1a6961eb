//! The settings of a container of Docker or podman: their syntax, what they need of a policy, and their form in the Engine API.
//!
//! The type `container` compares settings, and the host checks and applies them. Both must read a port or an option in the
//! same way, so both use this crate. It touches nothing.

mod access;
mod deploy;
mod inspect;
mod request;
pub mod syntax;
pub mod unsaved;

use std::collections::{BTreeMap, BTreeSet};

pub use access::{ObjectKind, exposes_node};
pub use deploy::{Deploy, STAND_IN_ADDRESS};
pub use inspect::{Inspection, LABEL, ORIGIN_LABEL};
pub use request::CreateRequest;
use serde::{Deserialize, Serialize};
use syntax::Mount;

const MAX_ITEMS: usize = 512;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Engine {
    #[default]
    Docker,
    Podman,
}

impl Engine {
    pub fn name(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Podman => "podman",
        }
    }

    pub fn socket(self) -> &'static str {
        match self {
            Self::Docker => "/run/docker.sock",
            Self::Podman => "/run/podman/podman.sock",
        }
    }

    /// Returns the unit that serves the socket.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Docker => "docker.service",
            Self::Podman => "podman.socket",
        }
    }
}

/// A container, with the attributes of the type `container`. An empty value selects the default of the image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    pub name: String,
    pub engine: Engine,
    pub image: Option<String>,
    pub command: Vec<String>,
    pub entrypoint: String,
    pub user: String,
    /// Names of the variables. Only the host has their values.
    pub environment: BTreeSet<String>,
    pub ports: BTreeSet<String>,
    pub volumes: BTreeSet<String>,
    pub networks: Vec<String>,
    pub labels: BTreeMap<String, String>,
    pub health: String,
    pub options: Vec<String>,
    /// Restart policy, such as `unless-stopped`.
    pub restart: String,
    pub running: bool,
    /// URL of the site whose proxy sends its requests to a stand-in while the container is replaced.
    pub zero_downtime: Option<String>,
    pub min_ready_seconds: Option<u16>,
    /// Name of the asset with the archive of the image.
    pub archive: Option<String>,
    /// Arguments that run once in each new image, in place of `command`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub migration: Vec<String>,
}

/// An attribute, and the rule that its value breaks.
#[derive(Debug)]
pub struct InvalidSetting(pub &'static str, pub String);

fn require(holds: bool, attribute: &'static str, rule: &str) -> Result<(), InvalidSetting> {
    if holds { Ok(()) } else { Err(InvalidSetting(attribute, rule.to_owned())) }
}

impl Settings {
    pub fn image_name(&self) -> &str {
        self.image.as_deref().unwrap_or_default()
    }

    /// Returns the name of the container whose network or processes it shares.
    pub fn namespace_owner(&self) -> Option<&str> {
        self.options.iter().find_map(|option| Some(option.split_once("=container:")?.1))
    }

    /// Rejects values that an engine would take for something else. All other functions need settings that have passed.
    pub fn check(&self) -> Result<(), InvalidSetting> {
        let lists = [
            ("ports", self.ports.len()),
            ("volumes", self.volumes.len()),
            ("networks", self.networks.len()),
            ("options", self.options.len()),
        ];
        for (attribute, count) in lists {
            require(count <= MAX_ITEMS, attribute, &format!("has more than {MAX_ITEMS} items"))?;
        }
        let mut port_count = 0;
        for text in &self.ports {
            port_count += syntax::bindings(text).map_or(0, |bindings| bindings.len());
            require(
                port_count <= usize::from(u16::MAX),
                "ports",
                "has too many ports; use `networks = [\"host\"]`",
            )?;
        }
        require(
            syntax::is_name(&self.name) && !self.name.ends_with(".previous"),
            "name",
            "must have only letters, digits and `_.-`, and not end in `.previous`",
        )?;
        require(
            self.name.len() != 64 || !self.name.bytes().all(|byte| byte.is_ascii_hexdigit()),
            "name",
            "must not be the id of a container",
        )?;
        let is_image = |image: &String| {
            image.starts_with(|first: char| first.is_ascii_alphanumeric())
                && image.chars().all(|character| {
                    character.is_ascii_alphanumeric() || "._-/:@[]".contains(character)
                })
                && !image.contains("..")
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
                && !name.contains(|c: char| "=*".contains(c) || c.is_whitespace())
        };
        require(self.environment.iter().all(is_key), "environment", "has an invalid name")?;
        require(
            self.labels
                .keys()
                .all(|name| !name.contains('=') && name != LABEL && name != ORIGIN_LABEL),
            "labels",
            "has an invalid name",
        )?;
        require(
            self.options.iter().all(|option| option.starts_with("--")),
            "options",
            "must have the long form, with its value after `=`: `--memory=512m`",
        )?;
        self.check_deploy()?;
        match self.options.iter().find_map(|option| syntax::attribute_for(option)) {
            Some(attribute) => require(
                false,
                "options",
                &format!("has an option for which you must use the attribute `{attribute}`"),
            ),
            None => Ok(()),
        }
    }
}

/// Returns the message for a bind mount of `path`, which lies in a directory of another user.
pub fn replaceable_mount_error(path: &str) -> String {
    format!(
        "`{path}` cannot be mounted, since another user can replace it with a link to any file; give the directories above it to root, or to a member of the group `docker`"
    )
}
