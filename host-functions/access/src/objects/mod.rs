//! Objects of the node other than files: packages, units, accounts, programs, kernel parameters,
//! and firewall tables.
//!
//! This module defines the kinds of objects, their verbs, and their names in policy and effects.
//! `policy::permit` checks every call on such an object against effects, requested capabilities
//! and grant. The calls themselves are in one directory for each interface.

pub mod grant;
pub mod http;
pub mod inputs;
pub mod pattern;
pub(crate) mod policy;

pub use grant::{ObjectGrant, ObjectRule, files_run};
pub use http::{HttpTarget, RequestPattern};
pub use inputs::{EnvironmentVariable, InputGrant, ProgramInputs};
pub use pattern::{ArgumentsPattern, NamePattern, NamePatternError};

use super::effects::MAKE_DIRECTORY;

/// Maximum length of an object's name, in bytes. The name of a program is its path.
pub const MAX_NAME: usize = 4_096;

/// Maximum number of arguments of a program.
pub const MAX_ARGUMENTS: usize = 4_096;

/// Host interface that acts on such objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostInterface {
    /// `packages`.
    Packages,
    /// `systemd`.
    Systemd,
    /// `accounts`.
    Accounts,
    /// `processes`.
    Processes,
    /// `kernel`.
    Kernel,
    /// `http`.
    Http,
    /// `containers`.
    Containers,
    /// `user-units`.
    UserUnits,
    /// `disks`.
    Disks,
}

impl HostInterface {
    /// All interfaces.
    pub const ALL: [HostInterface; 9] = [
        HostInterface::Packages,
        HostInterface::Systemd,
        HostInterface::Accounts,
        HostInterface::Processes,
        HostInterface::Kernel,
        HostInterface::Http,
        HostInterface::Containers,
        HostInterface::UserUnits,
        HostInterface::Disks,
    ];

    /// Returns the name used in the WIT, in policy and in requested capabilities.
    pub const fn as_str(self) -> &'static str {
        match self {
            HostInterface::Packages => "packages",
            HostInterface::Systemd => "systemd",
            HostInterface::Accounts => "accounts",
            HostInterface::Processes => "processes",
            HostInterface::Kernel => "kernel",
            HostInterface::Http => "http",
            HostInterface::Containers => "containers",
            HostInterface::UserUnits => "user_units",
            HostInterface::Disks => "disks",
        }
    }

    /// Returns the interface with this name.
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|interface| interface.as_str() == word)
    }

    /// Returns the verbs that apply to objects of this interface.
    pub const fn verbs(self) -> &'static [&'static str] {
        match self {
            HostInterface::Packages => {
                &["read", "install", "upgrade", "downgrade", "remove", "purge", "hold", "unhold"]
            }
            HostInterface::Systemd => &[
                "read",
                "start",
                "stop",
                "restart",
                "reload",
                "reset-failed",
                "enable",
                "disable",
                "mask",
                "unmask",
            ],
            HostInterface::Accounts => &["read", "create", "modify", "delete", JOIN, KILL],
            HostInterface::Processes => &["query", "run", CONNECT, CHECK],
            HostInterface::Kernel => &["read", "write"],
            HostInterface::Disks => &["read", FORMAT],
            HostInterface::Http => &["read", "change"],
            HostInterface::Containers => &[USE, PRIVILEGED],
            HostInterface::UserUnits => &["read", "start", "stop", "restart", "enable", "disable"],
        }
    }

    /// Returns the shared actions of this interface. They belong to no single resource, run only
    /// in the perform phase, and must be requested by the module.
    pub const fn maintenance(self) -> &'static [&'static str] {
        match self {
            HostInterface::Packages => &["refresh-index"],
            HostInterface::Systemd => &["daemon-reload"],
            HostInterface::Accounts
            | HostInterface::Processes
            | HostInterface::Kernel
            | HostInterface::Http
            | HostInterface::Containers
            | HostInterface::Disks
            | HostInterface::UserUnits => &[],
        }
    }

    /// Returns true if any process can read the state of its objects, so that `read` needs no
    /// grant.
    pub const fn is_public(self) -> bool {
        matches!(self, HostInterface::Packages | HostInterface::Systemd | HostInterface::Accounts)
    }

    /// Returns true if no policy can grant the interface to a foreign module.
    pub const fn is_for_builtins(self) -> bool {
        matches!(self, HostInterface::Containers | HostInterface::UserUnits)
    }

    /// Returns the verb or shared action with this name.
    pub fn verb(self, word: &str) -> Option<&'static str> {
        self.verbs().iter().chain(self.maintenance()).copied().find(|verb| *verb == word)
    }
}

/// Kind of object, as effects and claims name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Domain {
    /// Package of the system's package manager, by name.
    Package,
    /// Systemd unit, by its full name, such as `nginx.service`.
    Unit,
    /// User, by name.
    User,
    /// Group, by name.
    Group,
    /// Program, by its absolute path. `*` is any program.
    Process,
    /// Kernel parameter, by its name for `sysctl`, such as `net.ipv4.ip_forward`.
    Parameter,
    /// Table of the firewall, by name.
    Firewall,
    /// HTTP server, by its origin. `*` is any server.
    Http,
    /// Container of Docker or podman, by name.
    Container,
    /// Image of a container, without its tag and digest.
    Image,
    /// Address and port of the node on which a container is published, such as `127.0.0.1:8080`.
    Port,
    /// Volume or path of the node that a container mounts. A read-only one ends in `:ro`.
    Volume,
    /// Network of containers.
    Network,
    /// Registry of images, by its host name.
    Registry,
    /// Unit of a user's own systemd, as `USER/UNIT`.
    UserUnit,
    /// Block device, by its path below `/dev`.
    Device,
}

impl Domain {
    /// All domains.
    pub const ALL: [Domain; 16] = [
        Domain::Package,
        Domain::Unit,
        Domain::User,
        Domain::Group,
        Domain::Process,
        Domain::Parameter,
        Domain::Firewall,
        Domain::Http,
        Domain::Container,
        Domain::Image,
        Domain::Port,
        Domain::Volume,
        Domain::Network,
        Domain::Registry,
        Domain::UserUnit,
        Domain::Device,
    ];

    /// Returns the name used in effects and claims.
    pub const fn as_str(self) -> &'static str {
        match self {
            Domain::Package => "package",
            Domain::Unit => "unit",
            Domain::User => "user",
            Domain::Group => "group",
            Domain::Process => "process",
            Domain::Parameter => "parameter",
            Domain::Firewall => "firewall",
            Domain::Http => "http",
            Domain::Container => "container-name",
            Domain::Image => "container-image",
            Domain::Port => "container-port",
            Domain::Volume => "container-volume",
            Domain::Network => "container-network",
            Domain::Registry => "container-registry",
            Domain::UserUnit => "user-unit",
            Domain::Device => "device",
        }
    }

    /// Returns the domain with this name.
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|domain| domain.as_str() == word)
    }

    /// Returns the attribute that lists such objects, in the policy's block for their interface.
    pub const fn policy_list(self) -> &'static str {
        match self {
            Domain::Package
            | Domain::Container
            | Domain::UserUnit
            | Domain::Process
            | Domain::Http => "names",
            Domain::Unit => "units",
            Domain::User => "users",
            Domain::Group => "groups",
            Domain::Parameter => "parameters",
            Domain::Firewall => "tables",
            Domain::Image => "images",
            Domain::Port => "ports",
            Domain::Volume => "volumes",
            Domain::Network => "networks",
            Domain::Registry => "registries",
            Domain::Device => "devices",
        }
    }

    /// Returns the interface that acts on objects of this domain.
    pub const fn interface(self) -> HostInterface {
        match self {
            Domain::Package => HostInterface::Packages,
            Domain::Unit => HostInterface::Systemd,
            Domain::User | Domain::Group => HostInterface::Accounts,
            Domain::Process => HostInterface::Processes,
            Domain::Parameter | Domain::Firewall => HostInterface::Kernel,
            Domain::Http => HostInterface::Http,
            Domain::Container
            | Domain::Image
            | Domain::Port
            | Domain::Volume
            | Domain::Network
            | Domain::Registry => HostInterface::Containers,
            Domain::UserUnit => HostInterface::UserUnits,
            Domain::Device => HostInterface::Disks,
        }
    }

    /// Returns the verbs that apply to objects of this domain.
    pub const fn verbs(self) -> &'static [&'static str] {
        self.interface().verbs()
    }

    /// Returns true if changing an object of this domain creates a claim. Programs and servers have
    /// no claim, because several resources may use the same one. The types for containers and for units of users
    /// have claims of their own.
    pub const fn is_claimed(self) -> bool {
        matches!(
            self.interface(),
            HostInterface::Packages
                | HostInterface::Systemd
                | HostInterface::Accounts
                | HostInterface::Kernel
                | HostInterface::Disks
        )
    }

    /// Returns true if `key` can name such an object in an effect.
    ///
    /// A name is at most [`MAX_NAME`] bytes of text without control characters or whitespace. A
    /// program is an absolute path, which may have spaces, or `*`. Each interface checks its real
    /// names itself.
    pub fn is_name(self, key: &[u8]) -> bool {
        let Ok(text) = std::str::from_utf8(key) else { return false };

        let sound = |c: char| {
            !c.is_control()
                && (!c.is_whitespace() || matches!(self, Domain::Process | Domain::Volume))
        };
        let shaped = match self {
            Domain::Process => text == ANY || text.starts_with('/') || text.starts_with(TCP),
            Domain::Http => {
                let is_origin = http::parse_origin(text).is_some_and(|origin| origin == text);
                text == ANY || (is_origin && !text.contains('*'))
            }
            Domain::Parameter
            | Domain::Image
            | Domain::Port
            | Domain::Volume
            | Domain::UserUnit => !text.contains('*'),
            Domain::Device => text.strip_prefix("/dev/").is_some_and(|rest| {
                rest.split('/').all(|name| !matches!(name, "" | "." | "..") && !name.contains('*'))
            }),
            _ => !text.starts_with('-') && !text.contains(['/', '*']),
        };

        !text.is_empty() && text.len() <= MAX_NAME && text.chars().all(sound) && shaped
    }
}

/// Kernel parameters whose value is a program that the kernel runs as root.
const PROGRAM_PARAMETERS: [&str; 4] =
    ["kernel.core_pattern", "kernel.modprobe", "kernel.hotplug", "kernel.poweroff_cmd"];

/// Returns true if a pattern with `*` must not match the object, because changing it lets others
/// run programs as root.
pub(crate) fn needs_exact_pattern(domain: Domain, name: &str) -> bool {
    domain == Domain::Parameter
        && (PROGRAM_PARAMETERS.contains(&name) || name.starts_with("fs.binfmt_misc."))
}

/// Key of an effect on any program.
pub const ANY: &str = "*";

/// Verb that adds a user to a group or sets its primary group. It is a right on the group,
/// although the user changes.
pub const JOIN: &str = "join";

/// Verb that lets queries and confined programs connect to a server. The path of its socket, or
/// `tcp:HOST:PORT`, replaces that of a program.
pub const CONNECT: &str = "connect";

/// Verb that lets an apply run a query on the node itself, outside the sandbox.
pub const CHECK: &str = "check";

/// Verb that ends the processes of a user.
pub const KILL: &str = "kill";

/// Verb that creates a file system on a blank device.
pub const FORMAT: &str = "format";

/// Verb for a container, and for all that it refers to.
pub const USE: &str = "use";

/// Verb that lets a container have settings which may give it the whole node.
pub const PRIVILEGED: &str = "privileged";

/// Start of the name of a TCP server.
pub const TCP: &str = "tcp:";

/// Returns true if a verb leaves the object unchanged.
pub fn is_read_only(verb: &str) -> bool {
    matches!(verb, "read" | "query")
}

/// Returns true if this verb claims the object for one resource. Joining a group, making a parent
/// directory and refreshing a service do not, because several resources may do each.
pub fn is_exclusive(verb: &str) -> bool {
    !is_read_only(verb) && ![JOIN, MAKE_DIRECTORY, "restart", "reload"].contains(&verb)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_through_parse() {
        for domain in Domain::ALL {
            assert_eq!(Domain::parse(domain.as_str()), Some(domain));
        }
        for interface in HostInterface::ALL {
            assert_eq!(HostInterface::parse(interface.as_str()), Some(interface));
            for verb in interface.verbs().iter().chain(interface.maintenance()) {
                assert_eq!(interface.verb(verb), Some(*verb));
            }
        }
        assert_eq!(
            (Domain::parse("path"), HostInterface::parse("files")),
            (None, None),
            "files have their own"
        );
    }

    #[test]
    fn object_name_rejects_options_and_spaces() {
        for name in ["nginx", "libc6:amd64", "getty@tty1.service", "g++"] {
            assert!(Domain::Package.is_name(name.as_bytes()), "{name}");
        }
        for name in ["", "-y", "a b", "a\n", "../x", "a*"] {
            assert!(!Domain::Package.is_name(name.as_bytes()), "{name:?}");
        }
        assert!(!Domain::User.is_name(b"\xff"));
        assert!(Domain::Process.is_name(b"/opt/a b/run") && Domain::Process.is_name(b"*"));
        assert!(!Domain::Process.is_name(b"run") && !Domain::Process.is_name(b"/a\0"));
    }
}
