//! Users and groups as read from the node.

use serde::Serialize;

/// Public data of a user, which every process on the node can read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct User {
    /// User ID.
    pub id: u32,
    /// Group ID of the primary group.
    pub group: u32,
    /// Name of the primary group, or `None` if no group has this ID.
    pub group_name: Option<String>,
    /// Sorted names of the groups that list the user in `/etc/group`.
    pub groups: Vec<String>,
    /// Sorted names of further groups, which come from a directory service such as LDAP.
    pub directory_groups: Vec<String>,
    /// Comment field.
    pub comment: String,
    /// Home directory.
    pub home: String,
    /// Login shell.
    pub shell: String,
    /// True if the user is in `/etc/passwd`.
    pub local: bool,
}

/// Public data of a group, which every process on the node can read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Group {
    /// Group ID.
    pub id: u32,
    /// Sorted names of the members.
    pub members: Vec<String>,
    /// Sorted names of further users who can act as the group, through `/etc/gshadow` or a second
    /// line for it.
    pub hidden_members: Vec<String>,
    /// True if the group is in `/etc/group`.
    pub local: bool,
}

/// Kind of value in a user's password field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Password {
    /// No password is set.
    Empty,
    /// The value matches no password.
    Unusable,
    /// The value is a password hash.
    Hash,
}

/// Ages of a password in days, like `password-ages` in the WIT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[allow(missing_docs, reason = "each field is documented in the WIT")]
pub struct PasswordAges {
    pub minimum: Option<u32>,
    pub maximum: Option<u32>,
    pub warning: Option<u32>,
    pub inactive: Option<u32>,
}

impl PasswordAges {
    /// No age is set.
    pub const EMPTY: Self = Self { minimum: None, maximum: None, warning: None, inactive: None };

    /// Returns true if no age is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::EMPTY
    }
}

/// Login settings of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Login {
    /// Kind of value in the password field.
    pub password: Password,
    /// True if no password is accepted.
    pub locked: bool,
    /// True if the password field starts with `!`.
    pub has_lock_mark: bool,
    /// First day on which the account has expired, in days since 1970-01-01. `None` means never.
    pub expires: Option<u32>,
    /// Ages of the password.
    pub ages: PasswordAges,
}

impl Login {
    /// Parses the fields of a line of `/etc/shadow`. Missing fields count as empty.
    pub(super) fn of_fields(fields: &[&str]) -> Self {
        // The tools write an empty field or -1 for a day or an age that is not set.
        let number = |index: usize| fields.get(index).and_then(|field| field.parse().ok());
        let password = fields.get(1).copied().unwrap_or_default();
        let hash = strip_lock_marks(password);
        let kind = match hash {
            "" if password.is_empty() => Password::Empty,
            hash if is_hash(hash) => Password::Hash,
            _ => Password::Unusable,
        };
        let has_lock_mark = password.starts_with('!');
        let locked = kind == Password::Unusable || has_lock_mark;
        let ages = PasswordAges {
            minimum: number(3),
            maximum: number(4),
            warning: number(5),
            inactive: number(6),
        };
        Self { password: kind, locked, has_lock_mark, expires: number(7), ages }
    }
}

/// Removes the lock marks (`!`) from a password field.
pub(super) fn strip_lock_marks(password: &str) -> &str {
    password.trim_start_matches('!')
}

/// Returns true if a password can match the text. Accepts the hashes of crypt(5), including the
/// oldest kinds without `$`.
pub(super) fn is_hash(text: &str) -> bool {
    let salt = |byte: u8| byte.is_ascii_alphanumeric() || b"./".contains(&byte);
    let oldest = (text.len() == 13 || text.starts_with('_') && text.len() == 20)
        && text.trim_start_matches('_').bytes().all(salt);
    oldest || is_modern_hash(text)
}

/// Returns true for a hash that starts with `$ID$`. Only such hashes are written to the node.
pub(super) fn is_modern_hash(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_graphic() && !matches!(byte, b':' | b'!' | b'*');
    let parts: Vec<&str> = text.split('$').collect();
    let known = parts.len() >= 4
        && parts[0].is_empty()
        && !parts[1].is_empty()
        && parts.last().is_some_and(|hash| hash.len() >= 8);
    known && text.len() <= 512 && text.bytes().all(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA512: &str = "$6$saltsalt$IFnjQHjNWjYTGLbkEPW0nyR9IGUKJqkn/wKzXYl1HNCkdkkh7WqJCuTVQ2P1gUPjn9Oe3ufSqSaNnKdvU.rGV.";

    #[test]
    fn password_field_is_classified() {
        let of = |field: &str| {
            let login = Login::of_fields(&["web", field]);
            (login.password, login.locked)
        };
        assert_eq!(of(""), (Password::Empty, false));
        for unusable in ["!", "!!", "*", "!*", "x", "*LK*"] {
            assert_eq!(of(unusable), (Password::Unusable, true), "{unusable}");
        }
        assert_eq!(of(SHA512), (Password::Hash, false));
        assert_eq!(of(&format!("!{SHA512}")), (Password::Hash, true));
        assert_eq!(of("ab01FAX.bQRSU"), (Password::Hash, false), "the oldest kind");
    }

    #[test]
    fn expiry_is_day_or_never() {
        let of = |line: &str| Login::of_fields(&line.split(':').collect::<Vec<_>>());
        assert_eq!(of("web:!:19500:0:90:7:30:19000:").expires, Some(19_000));
        assert_eq!(of("web:!:19500::::::").expires, None);
        assert_eq!(of("web:!:19500:-1:-1:-1:-1:-1:"), of("web:!:19500::::::"));
        let ages = PasswordAges {
            minimum: Some(0),
            maximum: Some(90),
            warning: Some(7),
            inactive: Some(30),
        };
        assert_eq!(of("web:!:19500:0:90:7:30:19000:").ages, ages);
    }

    #[test]
    fn modern_hash_needs_crypt_format() {
        for good in [
            SHA512,
            "$y$j9T$F5Jx5fExrKuPp53xLKQ..1$X3DX6M94c7o.9agCG9G317fhZg9SqC.5i5rd.RhAtQ7",
            "$2b$12$abcdefghijklmnopqrstuv",
        ] {
            assert!(is_modern_hash(good), "{good}");
        }
        for bad in [
            "hunter2",
            "",
            "$",
            "$6$",
            "$6$salt$",
            "$6$saltsalt$",
            "$6$salt$a:b45678901",
            "$6$salt$abcdefgh\nroot:x",
            "!$6$salt$abcdefghij",
        ] {
            assert!(!is_modern_hash(bad), "{bad}");
        }
    }
}
