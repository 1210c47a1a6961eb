//! Looks up accounts of the running system: first in its files, then in its directory services,
//! such as LDAP.
//!
//! The node's own `getent` and `id` ask the directory services, because a static program cannot
//! load their libraries. They run only if `/etc/nsswitch.conf` names such a service.

use std::time::{Duration, Instant};

use host_base::error::HostCallError;
use host_base::tree::root::Root;

use super::entry::{Group, User};
use super::{AccountKind, files, tools};

/// Maximum duration of one look-up.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum size of `/etc/nsswitch.conf`, in bytes.
const MAX_NSSWITCH_BYTES: u64 = 64 * 1024;

/// Returns the ID of the account called `name`.
pub fn find(root: &Root, kind: AccountKind, name: &str) -> Result<Option<u32>, HostCallError> {
    match files::find(root, kind, name)? {
        Some(id) => Ok(Some(id)),
        None => Ok(entry_by_name(root, kind, name)?.and_then(|fields| numeric_field(&fields, 2))),
    }
}

/// Returns the user called `name`.
pub fn user(root: &Root, name: &str) -> Result<Option<User>, HostCallError> {
    let local = files::user(root, name)?;
    let found = match local {
        Some(user) => Some(user),
        None => {
            entry_by_name(root, AccountKind::User, name)?.and_then(|fields| directory_user(&fields))
        }
    };
    let Some(mut user) = found else { return Ok(None) };
    if user.group_name.is_none() {
        user.group_name = group_with_id(root, user.group)?;
    }
    for id in groups(root, name, user.local)?
        .unwrap_or_default()
        .into_iter()
        .filter(|id| *id != user.group)
    {
        user.directory_groups
            .extend(group_with_id(root, id)?.filter(|name| !user.groups.contains(name)));
    }
    user.directory_groups.sort_unstable();
    user.directory_groups.dedup();
    Ok(Some(user))
}

/// Returns the group called `name`.
pub fn group(root: &Root, name: &str) -> Result<Option<Group>, HostCallError> {
    if let Some(group) = files::group(root, name)? {
        return Ok(Some(group));
    }
    Ok(entry_by_name(root, AccountKind::Group, name)?.and_then(|fields| {
        let mut members: Vec<String> =
            fields.get(3)?.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect();
        members.sort_unstable();
        members.dedup();
        Some(Group {
            id: numeric_field(&fields, 2)?,
            members,
            hidden_members: Vec::new(),
            local: false,
        })
    }))
}

/// Returns the name of the user with this ID.
pub(super) fn user_with_id(root: &Root, id: u32) -> Result<Option<String>, HostCallError> {
    match files::user_with_id(root, id)? {
        Some(name) => Ok(Some(name)),
        None => Ok(entry(root, AccountKind::User, &id.to_string())?
            .and_then(|fields| fields.into_iter().next())),
    }
}

/// Returns the name of the group with this ID.
pub(super) fn group_with_id(root: &Root, id: u32) -> Result<Option<String>, HostCallError> {
    match files::group_with_id(root, id)? {
        Some(name) => Ok(Some(name)),
        None => Ok(entry(root, AccountKind::Group, &id.to_string())?
            .and_then(|fields| fields.into_iter().next())),
    }
}

/// Returns the IDs of all groups of a user, the primary one first. Returns `None` if no directory
/// service can add groups to those in the files.
pub fn groups(root: &Root, name: &str, local: bool) -> Result<Option<Vec<u32>>, HostCallError> {
    // systemd adds no groups to a user of `/etc/passwd`.
    if local
        && !directory_services(root, AccountKind::Group)?.iter().any(|source| source != "systemd")
    {
        return Ok(None);
    }
    let Some(finished) = tools::query(root, "id", &["-G", name], Instant::now() + LOOKUP_TIMEOUT)?
    else {
        return Ok(None);
    };
    let ids = finished.split_whitespace().filter_map(|id| id.parse().ok()).collect::<Vec<u32>>();
    Ok(Some(ids).filter(|ids| !ids.is_empty()))
}

fn directory_user(fields: &[String]) -> Option<User> {
    let field = |index: usize| fields.get(index).cloned().unwrap_or_default();
    Some(User {
        id: numeric_field(fields, 2)?,
        group: numeric_field(fields, 3)?,
        group_name: None,
        groups: Vec::new(),
        directory_groups: Vec::new(),
        comment: field(4),
        home: field(5),
        shell: field(6),
        local: false,
    })
}

/// Returns the fields of the account called `name` from a directory service.
fn entry_by_name(
    root: &Root,
    kind: AccountKind,
    name: &str,
) -> Result<Option<Vec<String>>, HostCallError> {
    // `getent` takes a number for an ID, and a `-` for an option.
    if name.starts_with('-') || name.bytes().all(|byte| byte.is_ascii_digit()) {
        return Ok(None);
    }
    entry(root, kind, name)
}

/// Returns the fields of the account with this name or ID from a directory service.
fn entry(root: &Root, kind: AccountKind, key: &str) -> Result<Option<Vec<String>>, HostCallError> {
    if directory_services(root, kind)?.is_empty() {
        return Ok(None);
    }
    let line =
        tools::query(root, "getent", &[database(kind), key], Instant::now() + LOOKUP_TIMEOUT)?;
    Ok(line.and_then(|text| Some(text.lines().next()?.split(':').map(str::to_owned).collect())))
}

fn database(kind: AccountKind) -> &'static str {
    match kind {
        AccountKind::User => "passwd",
        AccountKind::Group => "group",
    }
}

/// Returns the directory services that `/etc/nsswitch.conf` names for users or groups.
fn directory_services(root: &Root, kind: AccountKind) -> Result<Vec<String>, HostCallError> {
    let configuration =
        root.read_file(b"/etc/nsswitch.conf", MAX_NSSWITCH_BYTES)?.unwrap_or_default();
    Ok(sources(&String::from_utf8_lossy(&configuration), database(kind)))
}

fn sources(configuration: &str, database: &str) -> Vec<String> {
    let lines = configuration.lines().map(|line| line.split('#').next().unwrap_or_default());
    let sources =
        lines.filter_map(|line| line.split_once(':')).filter(|(name, _)| name.trim() == database);
    let words = sources.flat_map(|(_, sources)| sources.split_whitespace());
    // Words in brackets say what happens after a source, such as `[NOTFOUND=return]`.
    let others = words.filter(|word| !word.starts_with(['[', '!']) && !word.contains(['=', ']']));
    others.filter(|word| !matches!(*word, "files" | "compat")).map(str::to_owned).collect()
}

fn numeric_field(fields: &[String], index: usize) -> Option<u32> {
    fields.get(index)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_lookup_finds_root() {
        let root = Root::open(std::path::Path::new("/")).unwrap();
        assert_eq!(find(&root, AccountKind::User, "root").unwrap(), Some(0));
        assert_eq!(find(&root, AccountKind::Group, "root").unwrap(), Some(0));
        assert_eq!(find(&root, AccountKind::User, "no-such-user-here").unwrap(), None);
        assert_eq!(find(&root, AccountKind::User, "0").unwrap(), None, "a number is a name here");
        let user = user(&root, "root").unwrap().unwrap();
        assert_eq!(
            (user.id, user.group, user.group_name.as_deref(), user.local),
            (0, 0, Some("root"), true)
        );
        assert_eq!(super::user(&root, "no-such-user-here").unwrap(), None);
        let group = group(&root, "root").unwrap().unwrap();
        assert_eq!((group.id, group.local), (0, true));
    }

    #[test]
    fn sources_lists_directory_services() {
        let configuration = "# passwd: ldap\npasswd: files systemd [NOTFOUND = return] sss # ldap\ngroup:compat\nshadow: files\n";
        assert_eq!(sources(configuration, "passwd"), ["systemd", "sss"]);
        assert_eq!(sources(configuration, "group"), [""; 0]);
        assert_eq!(sources("", "passwd"), [""; 0]);
    }
}
