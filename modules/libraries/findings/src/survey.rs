//! The argument and the answers of the host function `survey.read`.

use serde::{Deserialize, Serialize};

/// With a name, a query is about that object. Each variant names the items of its answer.
#[derive(Debug, Serialize, Deserialize)]
pub enum Query {
    /// [`User`].
    Users(Option<String>),
    /// [`Group`]. Without a name, those that neither a package nor a user has brought.
    Groups(Option<String>),
    /// [`KeyFile`], by the name of a user.
    KeyFiles(Option<String>),
    /// [`Package`]. Without a name, those that somebody has chosen or holds.
    Packages(Option<String>),
    /// The engine, the name and the `Inspection` of the crate `container_settings`.
    Containers(Option<String>),
    /// [`Listener`].
    Listeners,
    /// [`Unit`].
    Unit(String),
    /// [`File`].
    File(String),
    /// [`File`] for each difference from the packages beneath these directories. `~` stands for each home.
    /// `DIRECTORY/*` asks only for the entries of a directory.
    ChangedFiles(Vec<String>),
}

/// The ids that `useradd` and `groupadd` give to people.
pub const PERSONAL_IDS: std::ops::RangeInclusive<u32> = 1000..=60_000;

#[derive(Debug, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    pub id: u32,
    /// Name or id of the primary group.
    pub group: serde_json::Value,
    /// The supplementary groups to which no package has added the user.
    pub groups: Vec<String>,
    pub comment: String,
    pub home: String,
    pub has_home: bool,
    pub shell: String,
    /// Days since 1970.
    pub expires: Option<u32>,
    pub has_password: bool,
    pub needs_no_password: bool,
    pub is_packaged: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Group {
    pub name: String,
    pub id: u32,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct KeyFile {
    pub user: String,
    pub user_id: u32,
    pub home: String,
    pub file: RegularFile,
    /// The lines that may have a public key.
    pub lines: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Package {
    pub name: String,
    pub is_held: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Listener {
    pub protocol: String,
    pub address: std::net::SocketAddr,
    /// Name of the process. `None` for the kernel, and without root.
    pub program: Option<String>,
    pub unit: Option<String>,
    pub is_packaged_unit: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Unit {
    /// The real name, if the query has an alias.
    pub name: String,
    pub is_active: bool,
    /// As `systemctl is-enabled` prints it.
    pub file_state: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct File {
    pub path: String,
    pub kind: FileKind,
    /// True if a package has brought this path.
    pub is_packaged: bool,
    pub has_packaged_parent: bool,
    /// The directories above it that are closed to others, or belong to another user than root.
    pub special_parents: Vec<String>,
    /// Names or ids.
    pub owner: serde_json::Value,
    pub group: serde_json::Value,
    pub mode: u32,
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum FileKind {
    #[default]
    Deleted,
    Regular(RegularFile),
    Link(String),
    Directory,
    /// A directory that stands for its many files. `changed` is the newest time of change, in seconds since 1970.
    Tree {
        files: usize,
        changed: i64,
    },
    Special,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RegularFile {
    pub path: String,
    /// True if everybody can reach and read the file.
    pub is_public: bool,
    /// Time of the last change, in seconds and nanoseconds since 1970.
    pub changed: (i64, u64),
}

impl File {
    /// Returns the unit that this link enables, masks or gives another name, or did until it was deleted.
    pub fn linked_unit(&self) -> Option<&str> {
        let rest = self.path.strip_prefix("/etc/systemd/system/")?;
        match (rest.split_once(".wants/").or(rest.split_once(".requires/")), &self.kind) {
            (Some((_, unit)), FileKind::Link(_) | FileKind::Deleted) => Some(unit),
            _ if rest.contains('/') || rest == "default.target" => None,
            (_, FileKind::Link(target)) if target == "/dev/null" => Some(rest),
            (_, FileKind::Link(target)) => Some(target.split_once("/systemd/system/")?.1),
            _ => None,
        }
    }
}
