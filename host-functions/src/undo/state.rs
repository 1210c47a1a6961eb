//! Objects of a node, and their states.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use host_access::text::escape_bytes;
use host_access::{Domain, PATH};
use host_base::tree::secret_files::SecretFile;
use host_drivers::packages::{PackageManager, PackageName};
use serde::{Deserialize, Serialize};

/// Bytes that are stored as a text if they are one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "StoredBytes", into = "StoredBytes")]
pub(crate) struct TextOrBytes(pub(crate) Vec<u8>);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum StoredBytes {
    Text(String),
    Other(Vec<u8>),
}

impl From<TextOrBytes> for StoredBytes {
    fn from(TextOrBytes(bytes): TextOrBytes) -> Self {
        String::from_utf8(bytes).map_or_else(|error| Self::Other(error.into_bytes()), Self::Text)
    }
}

impl From<StoredBytes> for TextOrBytes {
    fn from(stored: StoredBytes) -> Self {
        match stored {
            StoredBytes::Text(text) => Self(text.into_bytes()),
            StoredBytes::Other(bytes) => Self(bytes),
        }
    }
}

/// Object that a host function can change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ObjectName {
    /// Path without symbolic links above its last name.
    Path(TextOrBytes),
    Unit(String),
    OpenrcService(String),
    /// `USER/UNIT`.
    UserUnit(String),
    /// The systemd of this user, as far as it runs without a login.
    Lingering(String),
    Container(container_settings::Engine, String),
    User(String),
    /// A group without its members.
    Group(String),
    /// The groups that list this user.
    Memberships(String),
    Parameter(String),
    Firewall(String),
    Mount(String),
    Package(PackageManager, PackageName),
    Hold(PackageManager, PackageName),
}

impl ObjectName {
    /// Returns the domain and the key under which a manifest claims the object.
    pub(super) fn claim(&self) -> Option<(&'static str, String)> {
        match self {
            Self::Path(TextOrBytes(path)) => Some((PATH, escape_bytes(path))),
            Self::Unit(name) => Some((Domain::Unit.as_str(), name.clone())),
            Self::User(name) => Some((Domain::User.as_str(), name.clone())),
            Self::Group(name) => Some((Domain::Group.as_str(), name.clone())),
            Self::Parameter(name) => Some((Domain::Parameter.as_str(), name.clone())),
            Self::Firewall(name) => Some((Domain::Firewall.as_str(), name.clone())),
            Self::Package(_, subject) | Self::Hold(_, subject) => {
                Some((Domain::Package.as_str(), subject.name.clone()))
            }
            Self::OpenrcService(_)
            | Self::Memberships(_)
            | Self::Mount(_)
            | Self::UserUnit(_)
            | Self::Lingering(_)
            | Self::Container(..) => None,
        }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = match self {
            Self::Path(TextOrBytes(path)) => return f.write_str(&escape_bytes(path)),
            Self::Unit(name) | Self::OpenrcService(name) | Self::UserUnit(name) => {
                ("service", name)
            }
            Self::Lingering(name) => ("lingering of", name),
            Self::Container(_, name) => ("container", name),
            Self::User(name) => ("user", name),
            Self::Group(name) => ("group", name),
            Self::Memberships(name) => ("groups of", name),
            Self::Parameter(name) => ("parameter", name),
            Self::Firewall(name) => ("table", name),
            Self::Mount(path) => ("mount", path),
            Self::Package(_, subject) => ("package", &subject.name),
            Self::Hold(_, subject) => ("hold of", &subject.name),
        };
        write!(f, "{kind} {}", escape_bytes(name.as_bytes()))
    }
}

/// Part of a file that a change can affect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Extent {
    /// Owner, group and mode.
    Attributes,
    /// Those, and who can change the content. The record has a digest of the content, but no copy.
    Digest,
    Whole,
}

/// State of an object at one time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ObjectState {
    Absent,
    Path(Box<PathState>),
    Service(ServiceState),
    Container(Box<host_drivers::engines::ContainerState>),
    /// Lines of an account, by the path of their file.
    Account(BTreeMap<String, Vec<TextOrBytes>>),
    Groups(BTreeSet<String>),
    /// Value of a parameter, rules of a table, version of a package, or nothing for a hold.
    Value(String),
    Mount {
        source: String,
        kind: String,
        options: Vec<String>,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        subtree: String,
    },
}

/// State of a file, directory or link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PathState {
    pub(crate) kind: PathKind,
    pub(crate) owner: u32,
    pub(crate) group: u32,
    pub(crate) mode: u32,
    /// Device and inode. They say nothing about a change, since a restored file has new ones.
    pub(crate) identity: (u64, u64),
    /// Time of creation. It tells apart two objects with the same inode number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) born: Option<(i64, u32)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) extended: Vec<(TextOrBytes, TextOrBytes)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret: Option<SecretFile>,
    /// Widest mode of a secret that was written under another path. The file returns as such a moved secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) moved_secret_mode: Option<u32>,
    /// The directories above an object that can be created again, nearest first. They may be all that protects it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) parents: Vec<ParentState>,
}

/// State of a directory above an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ParentState {
    /// Inode and time of creation.
    pub(crate) identity: (u64, Option<(i64, u32)>),
    /// Owner, group, mode and access list.
    pub(crate) access: (u32, u32, u32, Option<Vec<u8>>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PathKind {
    /// With the keyed digest of its content, unless the extent is [`Extent::Attributes`].
    File(Option<String>),
    Directory,
    Symlink(TextOrBytes),
    /// A device, pipe or socket.
    Special,
}

/// State of a service of systemd or OpenRC.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServiceState {
    pub(crate) is_active: bool,
    /// `enabled` or `masked` with systemd, and the runlevels with OpenRC.
    pub(crate) boot: BTreeSet<String>,
}

impl PathState {
    /// Returns the extended attributes without the SELinux label. A boot may label the whole disk anew, and that is no edit.
    fn compared_attributes(&self) -> impl Iterator<Item = &(TextOrBytes, TextOrBytes)> {
        self.extended.iter().filter(|(name, _)| name.0 != host_base::files::selinux::ATTRIBUTE)
    }

    /// Returns the extent with which to read a state that is compared with this one.
    pub(crate) fn extent(&self) -> Extent {
        if self.kind == PathKind::File(None) { Extent::Attributes } else { Extent::Whole }
    }
}

impl ObjectState {
    /// See [`PathState::extent`].
    pub(super) fn extent(&self) -> Extent {
        if let Self::Path(path) = self { path.extent() } else { Extent::Whole }
    }

    /// Returns true if both are equal in all that both describe.
    pub(super) fn matches(&self, other: &Self) -> bool {
        if let (Self::Container(own), Self::Container(other)) = (self, other) {
            return own.matches(other);
        }
        let (Self::Path(own), Self::Path(other)) = (self, other) else { return self == other };
        let is_same_kind = match (&own.kind, &other.kind) {
            (PathKind::File(None), PathKind::File(_))
            | (PathKind::File(_), PathKind::File(None)) => true,
            (own, other) => own == other,
        };
        is_same_kind
            && (own.owner, own.group, own.mode) == (other.owner, other.group, other.mode)
            && own.compared_attributes().eq(other.compared_attributes())
    }

    pub(crate) fn path_kind(&self) -> Option<&PathKind> {
        if let Self::Path(path) = self { Some(&path.kind) } else { None }
    }

    /// Returns a few words for a plan, or `None` for an absent object. They have no content and no
    /// hash.
    pub(super) fn summary(&self) -> Option<String> {
        let listed = |words: &BTreeSet<String>| {
            words.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
        };
        Some(match self {
            Self::Absent => return None,
            Self::Path(path) => match &path.kind {
                PathKind::Symlink(TextOrBytes(target)) => {
                    format!("link to {}", escape_bytes(target))
                }
                PathKind::Directory => {
                    format!("directory {:04o} {}:{}", path.mode, path.owner, path.group)
                }
                PathKind::File(_) | PathKind::Special => {
                    format!("file {:04o} {}:{}", path.mode, path.owner, path.group)
                }
            },
            Self::Service(ServiceState { is_active, boot }) => {
                let boot = if boot.is_empty() { "disabled".to_owned() } else { listed(boot) };
                format!("{}, {boot}", if *is_active { "running" } else { "stopped" })
            }
            Self::Account(lines) => {
                let public = ["/etc/passwd", "/etc/group"]
                    .iter()
                    .find_map(|path| lines.get(*path)?.first())?;
                // An old system has the hash in the second field.
                escape_bytes(public.0.splitn(3, |byte| *byte == b':').nth(2)?)
            }
            Self::Container(container) => container.summary(),
            Self::Groups(groups) => listed(groups),
            Self::Value(value) if value.trim().contains('\n') => {
                format!("{} lines", value.lines().count())
            }
            Self::Value(value) => value.trim().to_owned(),
            Self::Mount { source, kind, options, .. } => {
                format!("{source} {kind} {}", options.join(","))
            }
        })
    }
}

/// Selects whether reading the state of a file also copies its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ContentCopy {
    Nothing,
    Content,
}
