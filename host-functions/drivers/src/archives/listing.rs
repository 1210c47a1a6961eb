//! Checks the members of an archive, and gives them their names in the directory.
//!
//! The names and links of a hostile archive lead elsewhere. All of them are checked here, before
//! anything is written.

use std::collections::BTreeMap;

use host_access::text::escape_bytes;
use host_base::error::HostCallError;
use host_base::tree::staging::STAGING_PREFIX;

use super::DIRECTORY_MODE;
use super::entry::EntryKind;

/// Maximum number of members.
pub const MAX_MEMBERS: usize = 100_000;

/// Maximum size of all names, in bytes. The node records them after each run.
pub const MAX_TOTAL_NAME_BYTES: usize = 3 << 20;

/// Maximum length of one name, in bytes. It leaves room for the path of the directory.
const MAX_NAME_BYTES: usize = 3_000;

/// Maximum length of a part of a name, in bytes.
const MAX_NAME_PART_BYTES: usize = 255;

/// Permissions that members can have: write access only for the owner, and no set-id bits.
const ALLOWED_MODE_BITS: u32 = 0o755;

/// Name of the directory itself, in lists of members.
pub const TOP_DIRECTORY_NAME: &str = "./";

/// Returns the error for an archive with too many members or too long names.
pub fn too_many_members() -> HostCallError {
    let names = MAX_TOTAL_NAME_BYTES >> 20;
    HostCallError::TooLarge(format!(
        "the archive has more than {MAX_MEMBERS} members, or names of more than {names} MiB"
    ))
}

/// Member to unpack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListedMember {
    File {
        mode: u32,
    },
    Directory {
        mode: u32,
    },
    Symlink {
        target: String,
    },
    /// Another name of this file of the archive.
    HardLink {
        file: String,
    },
}

impl ListedMember {
    pub fn is_directory(&self) -> bool {
        matches!(self, Self::Directory { .. })
    }
}

/// Members of an archive by name. A name has no `/` at the end, and the directory itself is empty.
#[derive(Debug)]
pub struct Listing {
    strip: usize,
    include: Vec<String>,
    members: BTreeMap<String, ListedMember>,
    names: usize,
    /// Subdirectories by the name of a link to them.
    links: BTreeMap<String, String>,
}

impl Listing {
    /// Starts a list without members. `strip` and `include` are those of the WIT.
    pub fn new(strip: u32, include: &[String]) -> Self {
        let include = include.iter().map(|name| name.trim_end_matches('/').to_owned()).collect();
        Self {
            strip: strip as usize,
            include,
            members: BTreeMap::new(),
            names: 0,
            links: BTreeMap::new(),
        }
    }

    /// Puts the members of a directory with the name of one of these links into its target.
    pub fn follow(&mut self, links: BTreeMap<String, String>) {
        self.links = links;
    }

    /// Returns the name of a member behind the link that it starts with, or else `name`.
    fn resolve_leading_link(&self, name: String, is_directory: bool) -> String {
        let (first, rest) = name.split_at(name.find('/').unwrap_or(name.len()));
        let link = if is_directory || !rest.is_empty() { self.links.get(first) } else { None };
        link.map(|target| format!("{target}{rest}")).unwrap_or(name)
    }

    /// Adds a member. Returns its name and type, or `None` if it is not to be unpacked.
    pub fn add(
        &mut self,
        name: &[u8],
        kind: &EntryKind,
        mode: u32,
    ) -> Result<Option<(String, ListedMember)>, HostCallError> {
        // A file whose whole name is stripped has no place in the directory.
        let Some(own) =
            self.name(name)?.filter(|own| !own.is_empty() || *kind == EntryKind::Directory)
        else {
            return Ok(None);
        };
        let own = self.resolve_leading_link(own, *kind == EntryKind::Directory);
        let member = match kind {
            EntryKind::File => ListedMember::File { mode: mode & ALLOWED_MODE_BITS },
            // The owner must always be able to enter it.
            EntryKind::Directory => {
                ListedMember::Directory { mode: mode & ALLOWED_MODE_BITS | 0o700 }
            }
            EntryKind::Symlink(target) => {
                ListedMember::Symlink { target: link_target(&own, name, target)? }
            }
            EntryKind::HardLink(target) => match self.name(target)? {
                Some(file) => {
                    ListedMember::HardLink { file: self.resolve_leading_link(file, false) }
                }
                None => {
                    return Err(HostCallError::invalid(format!(
                        "`{}` is a hard link to a member that `include` or `strip` leaves out",
                        escape_bytes(own.as_bytes())
                    )));
                }
            },
            EntryKind::Special => {
                return Err(path_escape_error(name, "is a device, pipe or socket"));
            }
        };
        // tar stores a file that it was given twice as a hard link to itself.
        if matches!(&member, ListedMember::HardLink { file } if *file == own)
            && self.members.contains_key(&own)
        {
            return Ok(None);
        }
        self.insert(own.clone(), member.clone())?;
        Ok(Some((own, member)))
    }

    /// Returns all members with their parent directories, after the last one was added.
    pub fn finish(mut self) -> Result<BTreeMap<String, ListedMember>, HostCallError> {
        let is_missing = |name: &&String| {
            let places = [(*name).clone(), self.resolve_leading_link((*name).clone(), true)];
            !self.members.keys().any(|member| places.iter().any(|place| is_within(member, place)))
        };
        if let Some(name) = self.include.iter().find(is_missing) {
            return Err(HostCallError::invalid(format!(
                "the archive has no `{}`",
                escape_bytes(name.as_bytes())
            )));
        }
        if self.members.is_empty() {
            let cause = if self.strip > 0 { "; check `strip`" } else { "" };
            return Err(HostCallError::invalid(format!(
                "the archive has no members to unpack{cause}"
            )));
        }
        let parents = |name: &String| {
            name.match_indices('/').map(|(end, _)| name[..end].to_owned()).collect::<Vec<_>>()
        };
        let parents: Vec<String> =
            self.members.keys().flat_map(parents).chain([String::new()]).collect();
        for parent in parents {
            match self.members.get(&parent) {
                None => self.insert(parent, ListedMember::Directory { mode: DIRECTORY_MODE })?,
                Some(ListedMember::Directory { .. }) => {}
                Some(_) => {
                    return Err(path_escape_error(
                        parent.as_bytes(),
                        "is a directory and something else in the archive",
                    ));
                }
            }
        }
        for (name, member) in &self.members {
            if let ListedMember::HardLink { file } = member
                && !matches!(self.members.get(file), Some(ListedMember::File { .. }))
            {
                return Err(path_escape_error(
                    name.as_bytes(),
                    "is a link to something that is no file of the archive",
                ));
            }
        }
        Ok(self.members)
    }

    fn insert(&mut self, name: String, member: ListedMember) -> Result<(), HostCallError> {
        self.names += name.len() + 1;
        if self.members.len() >= MAX_MEMBERS || self.names > MAX_TOTAL_NAME_BYTES {
            return Err(too_many_members());
        }
        // Only a directory may be listed again, with another mode.
        let is_directory = member.is_directory();
        match self.members.get(&name) {
            Some(earlier) if !(is_directory && earlier.is_directory()) => {
                Err(HostCallError::invalid(format!(
                    "the archive has `{}` twice",
                    escape_bytes(name.as_bytes())
                )))
            }
            _ => {
                self.members.insert(name, member);
                Ok(())
            }
        }
    }

    /// Returns the name in the directory, or `None` if the member is left out.
    fn name(&self, name: &[u8]) -> Result<Option<String>, HostCallError> {
        let parts = split_member_name(name)?;
        let Some(parts) = parts.get(self.strip..) else { return Ok(None) };
        let name = parts.join("/");
        let is_included = self.include.is_empty()
            || self.include.iter().any(|included| is_within(&name, included));
        Ok(is_included.then_some(name))
    }
}

/// Returns true if `name` is `directory` or lies in it.
fn is_within(name: &str, directory: &str) -> bool {
    name.strip_prefix(directory).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Splits a name into its parts. Fails if they are not all names of files in the directory.
fn split_member_name(name: &[u8]) -> Result<Vec<&str>, HostCallError> {
    let text = std::str::from_utf8(name);
    let text = text.map_err(|_| {
        HostCallError::invalid(format!("the name `{}` is not UTF-8 text", escape_bytes(name)))
    })?;
    if text.starts_with('/') {
        return Err(path_escape_error(name, "is an absolute path"));
    }
    let parts: Vec<&str> = text.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    if parts.contains(&"..") {
        return Err(path_escape_error(name, "leads out of the directory"));
    }
    if text.chars().any(char::is_control)
        || parts.iter().any(|part| part.len() > MAX_NAME_PART_BYTES)
        || text.len() > MAX_NAME_BYTES
    {
        return Err(path_escape_error(name, "is too long, or contains a control character"));
    }
    if parts.iter().any(|part| part.starts_with(STAGING_PREFIX)) {
        return Err(path_escape_error(name, "is a name for staged files"));
    }
    Ok(parts)
}

/// Checks the target of the symbolic link `own`, which must stay in the directory.
///
/// `..` is allowed only at the start, where it leads up from a real directory. After a name, it
/// could lead up from wherever another link points.
fn link_target(own: &str, name: &[u8], target: &[u8]) -> Result<String, HostCallError> {
    let escapes = || path_escape_error(name, "is a link out of the directory");
    let text = std::str::from_utf8(target).map_err(|_| escapes())?;
    let parts: Vec<&str> = text.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let up = parts.iter().take_while(|part| **part == "..").count();
    let is_inside = up <= own.matches('/').count() && !parts[up..].contains(&"..");
    if text.is_empty()
        || text.len() > MAX_NAME_BYTES
        || text.starts_with('/')
        || text.contains('\0')
        || !is_inside
    {
        return Err(escapes());
    }
    Ok(text.to_owned())
}

fn path_escape_error(name: &[u8], why: &str) -> HostCallError {
    let name = host_access::text::truncate(escape_bytes(name), 200);
    HostCallError::UnsafePath(format!("the archive is unsafe: `{name}` {why}"))
}

/// Returns a name as the WIT shows it.
pub fn wit_name(name: &str, is_directory: bool) -> String {
    match (name, is_directory) {
        ("", _) => TOP_DIRECTORY_NAME.to_owned(),
        (name, true) => format!("{name}/"),
        (name, false) => name.to_owned(),
    }
}

/// Checks the name of a member that the guest passes. Returns it without the final `/`, and true
/// for a directory.
pub fn parse(name: &str) -> Result<(&str, bool), HostCallError> {
    if name == TOP_DIRECTORY_NAME {
        return Ok(("", true));
    }
    let (plain, is_directory) = name.strip_suffix('/').map_or((name, false), |plain| (plain, true));
    let is_normal = split_member_name(plain.as_bytes())
        .is_ok_and(|parts| !parts.is_empty() && parts.join("/") == plain);
    if is_normal {
        Ok((plain, is_directory))
    } else {
        Err(HostCallError::invalid("a name of a member is not a relative path"))
    }
}
