//! Reads `/etc/passwd`, `/etc/group` and `/etc/shadow` beneath a root. Only the node's own account
//! tools write them.
//!
//! Each call reads the files again, because the run changes them. Malformed lines are ignored, as
//! by the system's own look-up.

use host_access::{NodePath, is_beneath};
use host_base::error::HostCallError;
use host_base::tree::root::Root;
use zeroize::Zeroizing;

use super::AccountKind;
use super::entry::{Group, Login, User};

/// Maximum size of an account file, in bytes.
const MAX_FILE_BYTES: u64 = 16 * 1024 * 1024;

const PASSWD: &[u8] = b"/etc/passwd";
const GROUP: &[u8] = b"/etc/group";
const GROUP_SHADOW: &[u8] = b"/etc/gshadow";
const SHADOW: &[u8] = b"/etc/shadow";

/// Returns the ID of the first account called `name`, or `None` if the account or the file does
/// not exist.
pub fn find(root: &Root, kind: AccountKind, name: &str) -> Result<Option<u32>, HostCallError> {
    let content = read(root, if kind == AccountKind::User { PASSWD } else { GROUP })?;
    Ok(fields_of_account(&content, name).and_then(|fields| parse_id(fields.get(2)?)))
}

/// Returns the user called `name`.
pub fn user(root: &Root, name: &str) -> Result<Option<User>, HostCallError> {
    let passwd = read(root, PASSWD)?;
    let Some((id, group, fields)) = fields_of_account(&passwd, name).and_then(user_fields) else {
        return Ok(None);
    };
    let content = read(root, GROUP)?;
    let lines = || groups(&content);
    let group_name = lines().find(|(_, id, _)| *id == group).map(|(name, ..)| text(name));
    let lists = |members: &[u8]| {
        members.split(|byte| *byte == b',').any(|member| member == name.as_bytes())
    };
    let mut groups: Vec<String> =
        lines().filter(|(.., members)| lists(members)).map(|(name, ..)| text(name)).collect();
    groups.sort_unstable();
    groups.dedup();
    let field = |index: usize| fields.get(index).map(|bytes| text(bytes)).unwrap_or_default();
    Ok(Some(User {
        id,
        group,
        group_name,
        groups,
        directory_groups: Vec::new(),
        comment: field(4),
        home: field(5),
        shell: field(6),
        local: true,
    }))
}

/// Returns the names of users who have the ID `owner`, or whose home is at `path` or beneath it.
pub fn users_of_directory(
    root: &Root,
    path: &NodePath,
    owner: u32,
) -> Result<Vec<String>, HostCallError> {
    let passwd = read(root, PASSWD)?;
    let is_there = |home: &[u8]| home == path.as_bytes() || is_beneath(home, path.as_bytes());
    let concerned = users(&passwd)
        .filter(|(id, _, fields)| *id == owner || fields.get(5).is_some_and(|home| is_there(home)));
    Ok(concerned.map(|(.., fields)| text(fields[0])).collect())
}

/// Returns the name, the ID and the home of each user.
pub fn all_users(root: &Root) -> Result<Vec<(String, u32, String)>, HostCallError> {
    let passwd = read(root, PASSWD)?;
    Ok(users(&passwd)
        .filter_map(|(id, _, fields)| Some((text(fields[0]), id, text(fields.get(5)?))))
        .collect())
}

/// Returns the group called `name`.
pub fn group(root: &Root, name: &str) -> Result<Option<Group>, HostCallError> {
    let content = read(root, GROUP)?;
    let mut lines = groups(&content).filter(|(found, ..)| *found == name.as_bytes());
    let Some((_, id, members)) = lines.next() else { return Ok(None) };
    // Only root can read this file.
    let shadow = Zeroizing::new(read(root, GROUP_SHADOW).unwrap_or_default());
    let lists: Vec<&[u8]> = lines
        .map(|(.., members)| members)
        .chain(fields_of_account(&shadow, name).and_then(|fields| fields.get(3).copied()))
        .collect();
    let members = parse_names(members);
    let mut hidden_members = parse_names(&lists.join(&b','));
    hidden_members.retain(|name| members.binary_search(name).is_err());
    Ok(Some(Group { id, members, hidden_members, local: true }))
}

/// Returns the name of the first user with this ID.
pub(super) fn user_with_id(root: &Root, id: u32) -> Result<Option<String>, HostCallError> {
    let passwd = read(root, PASSWD)?;
    Ok(users(&passwd).find(|(found, ..)| *found == id).map(|(.., fields)| text(fields[0])))
}

/// Returns the name of the group with this ID.
pub(super) fn group_with_id(root: &Root, id: u32) -> Result<Option<String>, HostCallError> {
    let content = read(root, GROUP)?;
    let found = groups(&content).find(|(_, found, _)| *found == id);
    Ok(found.map(|(name, ..)| text(name)))
}

/// Returns the login settings of the user called `name`. Without an entry in `/etc/shadow`, uses
/// the password field of `/etc/passwd`.
pub fn login(root: &Root, name: &str) -> Result<Option<Login>, HostCallError> {
    with_shadow_fields(root, name, Login::of_fields)
}

/// Calls `inspect` with the fields of `/etc/shadow` for the user called `name`. Returns `None` if
/// the user does not exist. Wipes the fields from memory afterwards.
pub(super) fn with_shadow_fields<T>(
    root: &Root,
    name: &str,
    inspect: impl FnOnce(&[&str]) -> T,
) -> Result<Option<T>, HostCallError> {
    let passwd = Zeroizing::new(read(root, PASSWD)?);
    let Some(fields) = fields_of_account(&passwd, name).filter(|fields| fields.len() >= 7) else {
        return Ok(None);
    };
    let shadow = Zeroizing::new(read(root, SHADOW)?);
    let fields = fields_of_account(&shadow, name).unwrap_or_else(|| fields[..2].to_vec());
    // A value that is not UTF-8 is neither a hash nor a number.
    let fields: Vec<&str> =
        fields.into_iter().map(|field| std::str::from_utf8(field).unwrap_or("*")).collect();
    Ok(Some(inspect(&fields)))
}

pub fn read(root: &Root, path: &[u8]) -> Result<Vec<u8>, HostCallError> {
    Ok(root.read_file(path, MAX_FILE_BYTES)?.unwrap_or_default())
}

/// Returns the fields of the first line for `name`.
fn fields_of_account<'c>(content: &'c [u8], name: &str) -> Option<Vec<&'c [u8]>> {
    let mut lines = content.split(|byte| *byte == b'\n');
    let is_about = |line: &&[u8]| {
        line.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.first() == Some(&b':'))
    };
    lines.find(is_about).map(|line| line.split(|byte| *byte == b':').collect())
}

/// Returns the [`user_fields`] of each line.
fn users(passwd: &[u8]) -> impl Iterator<Item = (u32, u32, Vec<&[u8]>)> {
    let lines = passwd.split(|byte| *byte == b'\n');
    lines.filter_map(|line| user_fields(line.split(|byte| *byte == b':').collect()))
}

/// Returns the [`group_fields`] of each line.
fn groups(content: &[u8]) -> impl Iterator<Item = (&[u8], u32, &[u8])> {
    content.split(|byte| *byte == b'\n').filter_map(group_fields)
}

/// Parses user ID and primary group ID from the fields of a user's line. Returns the fields too.
fn user_fields(fields: Vec<&[u8]>) -> Option<(u32, u32, Vec<&[u8]>)> {
    let id = parse_id(fields.get(2)?)?;
    let group = parse_id(fields.get(3)?)?;
    Some((id, group, fields))
}

/// Parses name, ID and members from a line of the group file.
fn group_fields(line: &[u8]) -> Option<(&[u8], u32, &[u8])> {
    let mut fields = line.split(|byte| *byte == b':');
    let name = fields.next()?;
    let _password = fields.next()?;
    let id = parse_id(fields.next()?)?;
    Some((name, id, fields.next().unwrap_or_default()))
}

fn parse_names(list: &[u8]) -> Vec<String> {
    let mut names: Vec<String> =
        list.split(|byte| *byte == b',').filter(|name| !name.is_empty()).map(text).collect();
    names.sort_unstable();
    names.dedup();
    names
}

pub(super) fn parse_id(bytes: &[u8]) -> Option<u32> {
    std::str::from_utf8(bytes).ok()?.parse().ok()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accounts::entry::{Password, PasswordAges};

    fn root() -> (tempfile::TempDir, Root) {
        let directory = tempfile::tempdir().unwrap();
        let root = Root::open(directory.path()).unwrap();
        (directory, root)
    }

    fn with_files() -> (tempfile::TempDir, Root) {
        let (directory, root) = root();
        std::fs::create_dir(directory.path().join("etc")).unwrap();
        let passwd = "root:x:0:0::/root:/bin/sh\n#alice:x:1:1::/:\nalice:x:1000:1000:Alice, 1st:/home/alice:/bin/sh\n\
                      broken:x\nodd:x:-1:0::/:\nold:ab01FAX.bQRSU:7:7::/:/bin/false\n";
        std::fs::write(directory.path().join("etc/passwd"), passwd).unwrap();
        let group =
            "wheel:x:10:alice,root\n1000:x:7:\nalice:x:1000:\nadm:x:4:alice\nodd:x:x:alice\n";
        std::fs::write(directory.path().join("etc/group"), group).unwrap();
        std::fs::write(
            directory.path().join("etc/shadow"),
            "alice:!$6$abc$0123456789:19000:0:99999:7::20000:\n",
        )
        .unwrap();
        (directory, root)
    }

    #[test]
    fn find_reads_files_of_root() {
        let (_directory, empty) = root();
        assert_eq!(find(&empty, AccountKind::User, "alice").unwrap(), None, "no file, no accounts");
        assert_eq!((user(&empty, "alice").unwrap(), group(&empty, "alice").unwrap()), (None, None));
        let (_directory, root) = with_files();
        assert_eq!(find(&root, AccountKind::User, "alice").unwrap(), Some(1000));
        assert_eq!(find(&root, AccountKind::User, "broken").unwrap(), None);
        assert_eq!(find(&root, AccountKind::User, "odd").unwrap(), None);
        assert_eq!(find(&root, AccountKind::Group, "wheel").unwrap(), Some(10));
        assert_eq!(
            find(&root, AccountKind::Group, "1000").unwrap(),
            Some(7),
            "all digits is looked up as a name"
        );
    }

    #[test]
    fn user_includes_supplementary_groups() {
        let (_directory, root) = with_files();
        let expected = User {
            id: 1000,
            group: 1000,
            group_name: Some("alice".into()),
            groups: vec!["adm".into(), "wheel".into()],
            directory_groups: Vec::new(),
            comment: "Alice, 1st".into(),
            home: "/home/alice".into(),
            shell: "/bin/sh".into(),
            local: true,
        };
        assert_eq!(user(&root, "alice").unwrap(), Some(expected));
        assert_eq!(user(&root, "odd").unwrap(), None);
        assert_eq!(user(&root, "old").unwrap().unwrap().group_name.as_deref(), Some("1000"));
    }

    #[test]
    fn users_of_directory_include_nested_homes() {
        let (directory, root) = with_files();
        let passwd = "first:x:1:1::/srv/app:/\nthird:x:3:3::/srv/app/third/:/\nnext:x:4:4::/srv/application:/\n";
        std::fs::write(directory.path().join("etc/passwd"), passwd).unwrap();
        let users = |path: &str, owner| {
            users_of_directory(&root, &NodePath::parse(path.into()).unwrap(), owner).unwrap()
        };
        assert_eq!(users("/srv/app", 1), ["first", "third"]);
        assert_eq!(users("/srv/app/third", 4), ["third", "next"]);
        assert_eq!(users("/srv/app/third/data", 9), [""; 0]);
    }

    #[test]
    fn group_includes_members() {
        let (_directory, root) = with_files();
        let expected = Group {
            id: 10,
            members: vec!["alice".into(), "root".into()],
            hidden_members: Vec::new(),
            local: true,
        };
        assert_eq!(group(&root, "wheel").unwrap(), Some(expected));
        assert_eq!(group(&root, "odd").unwrap(), None);
        assert_eq!(group_with_id(&root, 4).unwrap().as_deref(), Some("adm"));
    }

    #[test]
    fn login_prefers_shadow_over_passwd() {
        let (_directory, root) = with_files();
        let ages = PasswordAges {
            minimum: Some(0),
            maximum: Some(99_999),
            warning: Some(7),
            inactive: None,
        };
        let expected = Login {
            password: Password::Hash,
            locked: true,
            has_lock_mark: true,
            expires: Some(20_000),
            ages,
        };
        assert_eq!(login(&root, "alice").unwrap(), Some(expected));
        let old = Login {
            password: Password::Hash,
            locked: false,
            has_lock_mark: false,
            expires: None,
            ages: PasswordAges::EMPTY,
        };
        assert_eq!(login(&root, "old").unwrap(), Some(old), "in the first file");
        assert_eq!(login(&root, "root").unwrap().unwrap().password, Password::Unusable);
        assert_eq!(login(&root, "nobody").unwrap(), None);
    }
}
