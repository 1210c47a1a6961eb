//! Desired state and footprint of a file.

use runtime_sdk::files::Obstacles;
use runtime_sdk::{Asset, Effect, Footprint, Mode, Principal, ValidationProgram};
use serde::{Deserialize, Serialize};
use text_files::readers;
use text_files::readers::Reader;

use crate::links::Links;
use crate::state::Object;
use crate::write::Write;

/// Type of object that must exist at the path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk::Ensure)]
#[ensure(default = File, nullable)]
pub enum Ensure {
    /// A regular file. If none exists and neither `content` nor `source` is given, an empty one is
    /// created.
    #[ensure(alias = "present")]
    File,
    /// A directory. Its contents are not managed.
    Directory,
    /// A symbolic link to `target`.
    Symlink,
    /// No object. A directory that is not empty is removed only with `force`.
    Absent,
}

/// Attributes that determine claims and effects.
#[derive(Debug, Clone, Copy)]
pub struct Identity<'a> {
    pub path: &'a str,
    pub ensure: Ensure,
    /// True if an object of another type may be replaced.
    pub force: bool,
    /// Allowed destinations of a link at the path.
    pub leads_to: &'a [String],
    /// True if missing parent directories are created.
    pub parents: bool,
    /// Number of replaced versions to keep.
    pub backup: u32,
    /// Program that must accept the change.
    pub validate: Option<&'a str>,
    /// File on the node that is copied.
    pub node_source: Option<&'a str>,
}

/// Returns the parent directories of `path`, nearest first, without the root.
pub fn directories_above(path: &str) -> impl Iterator<Item = &str> {
    path.rmatch_indices('/').map(|(end, _)| &path[..end]).filter(|directory| !directory.is_empty())
}

/// Returns the effect that claims the name of a replaced version. The number is 0 until the
/// version gets its final one.
fn backup_effect(path: &str, number: u32) -> Effect {
    Effect { actions: vec!["write".into()], ..Effect::write_path(format!("{path}.~{number}~")) }
}

impl Identity<'_> {
    /// Returns the paths that the resource may change: the path itself and the destinations of a
    /// link.
    ///
    /// `backup` adds the names of replaced versions. `force` adds everything beneath each path,
    /// since a directory may have to be removed. It adds nothing for `ensure = "directory"`: that
    /// replaces only objects that contain nothing. `parents` adds the creation of each parent
    /// directory, without a claim on it.
    pub fn footprint(&self) -> Footprint {
        let places = std::iter::once(self.path).chain(self.leads_to.iter().map(String::as_str));
        let mut own =
            places.fold(Footprint::empty(), |own, place| self.add_path_effects(own, place));
        if self.parents {
            own = directories_above(self.path)
                .map(Effect::make_directory)
                .fold(own, Footprint::effect);
        }

        let has_defaults =
            Reader::of(self.path).is_some_and(|reader| reader.has_defaults_in(self.path));
        let of_reader = (self.ensure == Ensure::File && !has_defaults)
            .then(|| readers::effects(self.path, self.validate.is_some()));
        let replacement = if self.ensure == Ensure::File {
            readers::replacement(self.path).map(Effect::read_path)
        } else {
            None
        };
        let own = of_reader
            .into_iter()
            .flatten()
            .chain(replacement)
            .chain(self.node_source.map(Effect::read_path))
            .fold(own, Footprint::effect);
        match self.validate {
            Some(program) => own.effect(Effect::program(program, &["query"])),
            None => own,
        }
    }

    /// Adds the effects on one path.
    fn add_path_effects(&self, own: Footprint, place: &str) -> Footprint {
        let own = own.effect(Effect::write_path(place)).affects(place);
        let versions = if self.backup > 0 { 0..self.backup + 1 } else { 0..0 };
        let own = versions.fold(own, |own, number| own.effect(backup_effect(place, number)));
        if self.force && self.ensure != Ensure::Directory {
            own.effect(Effect::write_path(format!("{place}/**")))
        } else {
            own
        }
    }
}

/// Desired state of a file. `None` keeps the value on the node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub path: String,
    pub ensure: Ensure,
    /// True if an object of another type may be replaced, and a directory removed with all its
    /// contents.
    pub force: bool,
    /// Handling of a link at the path.
    #[serde(default, skip_serializing_if = "Links::is_default")]
    pub links: Links,
    /// Allowed destinations of that link, if it is followed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leads_to: Vec<String>,
    /// True if missing parent directories are created.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub parents: bool,
    /// True if a missing object needs no change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub if_exists: bool,
    /// Content of a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<Asset>,
    /// Content for a missing file. The host takes such a file for one without declared content, which no removal deletes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial_content: Option<Asset>,
    /// File on the node that is copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_source: Option<String>,
    /// The same for a missing file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial_node_source: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
    /// Permissions of a file or directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    /// Change of the permissions, in place of `mode`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode_change: Option<runtime_sdk::ModeChange>,
    /// Method of replacing the content of an existing file.
    #[serde(default, skip_serializing_if = "Write::is_default")]
    pub write: Write,
    /// Number of replaced versions to keep, for a file.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub backup: u32,
    /// Program that must accept the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate: Option<ValidationProgram>,
    /// Destination of a symbolic link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

impl Desired {
    /// Returns the attributes that determine claims and effects.
    pub fn identity(&self) -> Identity<'_> {
        let validate = self.validate.as_ref().map(ValidationProgram::program);
        let Self { path, ensure, force, leads_to, parents, backup, .. } = self;
        Identity {
            path,
            ensure: *ensure,
            force: *force,
            leads_to,
            parents: *parents,
            backup: *backup,
            validate,
            node_source: self.copied_path(),
        }
    }

    pub fn copied_path(&self) -> Option<&str> {
        self.node_source.as_deref().or(self.initial_node_source.as_deref())
    }

    /// Returns the content that the bundle has, also if it is only for a missing file.
    pub fn bundled_content(&self) -> Option<&Asset> {
        self.content.as_ref().or(self.initial_content.as_ref())
    }

    /// Returns true if the content is a sensitive value. The host keeps no old versions of it.
    pub fn is_sensitive(&self) -> bool {
        self.content_name().is_some_and(|name| name.starts_with("secret:"))
    }

    /// Returns the path and the allowed destinations of a link there.
    pub fn managed_paths(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.path.as_str()).chain(self.leads_to.iter().map(String::as_str))
    }

    /// Returns true if an object of another type may be replaced. `is_link` is true for a symbolic
    /// link.
    pub fn may_replace(&self, is_link: bool) -> bool {
        self.force || (is_link && self.links == Links::Replace)
    }

    /// Returns true if new content overwrites the existing file.
    pub fn writes_in_place(&self, object: &Object) -> bool {
        self.write == Write::InPlace || object.obstacles.contains(Obstacles::MOUNTED)
    }

    /// Returns the name of the content, if it is managed and known: a digest, or the slot of a
    /// sensitive value.
    pub fn content_name(&self) -> Option<&str> {
        self.content.as_ref().and_then(Asset::name)
    }
}
