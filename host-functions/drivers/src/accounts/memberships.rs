//! Finds the groups that a user has after login. Programs that run as this user get the same
//! groups.

use host_base::error::HostCallError;
use host_base::tree::root::Root;

use super::files::{parse_id, read};
use super::{AccountSource, Accounts, system};

/// Group IDs of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Memberships {
    /// Primary group.
    pub group: u32,
    /// All groups, including the primary one.
    pub groups: Vec<u32>,
}

impl Accounts {
    /// Returns the groups of the user with this ID, or `None` if the ID has no account.
    pub fn memberships(
        &self,
        root: &Root,
        user: u32,
    ) -> Result<Option<Memberships>, HostCallError> {
        let passwd = read(root, b"/etc/passwd")?;
        let group = read(root, b"/etc/group")?;
        let local = parse_memberships(&passwd, &group, user);
        let AccountSource::System = self.source else { return Ok(local) };
        let Some(name) = system::user_with_id(root, user)? else { return Ok(None) };
        // `id` prints the primary group first.
        let groups = system::groups(root, &name, local.is_some())?;
        Ok(groups.map(|groups| Memberships { group: groups[0], groups }).or(local))
    }
}

/// Finds the groups in the content of `/etc/passwd` and `/etc/group`. Ignores malformed lines.
fn parse_memberships(passwd: &[u8], group: &[u8], user: u32) -> Option<Memberships> {
    let lines = |content: &'_ [u8]| -> Vec<Vec<Vec<u8>>> {
        let fields = |line: &[u8]| line.split(|byte| *byte == b':').map(<[u8]>::to_vec).collect();
        content.split(|byte| *byte == b'\n').map(fields).collect()
    };
    let account = lines(passwd)
        .into_iter()
        .find(|fields| fields.get(2).and_then(|id| parse_id(id)) == Some(user))?;
    let name = account.first()?;
    let primary = parse_id(account.get(3)?)?;
    let lists_user = |members: &[u8]| {
        members.split(|byte| *byte == b',').any(|member| member == name.as_slice())
    };
    let further = lines(group)
        .into_iter()
        .filter(|fields| fields.get(3).is_some_and(|members| lists_user(members)))
        .filter_map(|fields| parse_id(fields.get(2)?))
        .filter(|id| *id != primary);
    Some(Memberships { group: primary, groups: std::iter::once(primary).chain(further).collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_give_primary_and_supplementary_groups() {
        let passwd = b"root:x:0:0::/root:/bin/sh\nbroken:x\nweb:x:33:33::/:\n";
        let group = b"root:x:0:\nadm:x:4:bob,web\nwww:x:33:web\nwebmasters:x:9:webmaster\n";
        let of =
            |user| parse_memberships(passwd, group, user).map(|found| (found.group, found.groups));
        assert_eq!(of(33), Some((33, vec![33, 4])));
        assert_eq!(of(0), Some((0, vec![0])));
        assert_eq!(of(7), None);
    }

    #[test]
    fn system_returns_groups_of_root() {
        let root = Root::open(std::path::Path::new("/")).unwrap();
        let of = |user| Accounts::of(&root).memberships(&root, user).unwrap();
        assert!(of(0).is_some_and(|found| found.group == 0 && found.groups.contains(&0)));
        assert_eq!(of(4_000_000_000), None);
    }
}
