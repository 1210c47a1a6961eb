//! Decides whether the mode of a file lets another user write to it.
//!
//! Debian 13 and Ubuntu give each user a private group, and let that group write to each new file.

use std::path::Path;

use rustix::io::Errno;

/// Returns true if the object at `path`, with this `mode` and `group`, may have a writer besides its owner and the
/// current user. For root, each group counts as other users.
#[expect(clippy::disallowed_methods, reason = "reads the accounts of this computer")]
pub fn others_can_write(path: &Path, mode: u32, group: u32) -> bool {
    let user = rustix::process::geteuid();
    if mode & 0o022 != 0o020 {
        return mode & 0o002 != 0;
    }
    // With an access control list, the bits of the group also stand for each user in the list.
    let access_list = rustix::fs::getxattr(path, "system.posix_acl_access", &mut [0_u8; 0][..]);
    if user.is_root() || !matches!(access_list, Err(Errno::NODATA | Errno::OPNOTSUPP)) {
        return true;
    }
    let [Ok(users), Ok(groups)] = ["/etc/passwd", "/etc/group"].map(std::fs::read_to_string) else {
        return true;
    };
    !is_private_group(group, user.as_raw(), &users, &groups)
}

/// Returns true if `group` is the primary group of `user`, has the user's name, and has no other member.
fn is_private_group(group: u32, user: u32, users: &str, groups: &str) -> bool {
    let users = entries_with(users, 3, group);
    let groups = entries_with(groups, 2, group);
    let ([account], [group]) = (&users[..], &groups[..]) else { return false };
    account[2].parse() == Ok(user)
        && account[0] == group[0]
        && (group[3..] == [""] || group[3..] == [account[0]])
}

/// Returns the fields of each line that has `id` in this column.
fn entries_with(text: &str, column: usize, id: u32) -> Vec<Vec<&str>> {
    let entries = text.lines().map(|line| line.split(':').collect::<Vec<_>>());
    entries
        .filter(|fields| fields.get(column).is_some_and(|field| field.parse() == Ok(id)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_is_private_only_without_other_members() {
        for (users, groups, expected) in [
            ("ann:x:7:8\neve:x:8:9", "ann:x:8:", true),
            ("ann:x:7:8", "ann:x:8:ann", true),
            ("ann:x:7:8", "ann:x:8:ann,eve", false),
            ("ann:x:7:8", "ann:x:8:\nalias:x:8:eve", false),
            ("ann:x:7:8\neve:x:9:8", "ann:x:8:", false),
            ("ann:x:7:8", "users:x:8:", false),
            ("eve:x:9:8", "eve:x:8:", false),
            ("ann:x:7:8", "ann:x:8", false),
            ("", "", false),
        ] {
            assert_eq!(is_private_group(8, 7, users, groups), expected, "{users} and {groups}");
        }
    }
}
