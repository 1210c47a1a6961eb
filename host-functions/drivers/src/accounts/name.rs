//! Checks names and texts before account tools get them. A valid name cannot be mistaken for an
//! option, and a valid text fits into one field of an account file.

use host_access::text::{escape, truncate};
use host_base::error::HostCallError;

/// Maximum length of the name of an account to create or change, in bytes.
pub const MAX_NAME_BYTES: usize = 32;

/// Maximum length of a comment, home directory or shell, in bytes.
pub const MAX_FIELD_BYTES: usize = 255;

/// Largest user or group ID. In system calls, the next number means "do not change".
pub const MAX_ID: u32 = u32::MAX - 1;

/// Text field of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserField {
    /// Comment.
    Comment,
    /// Home directory.
    Home,
    /// Login shell.
    Shell,
}

/// Checks the name of an account to create or change.
pub fn check_name(name: &str) -> Result<(), HostCallError> {
    let stem = name.strip_suffix('$').unwrap_or(name);
    let begins = stem.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    let rest = stem.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte));
    if begins && rest && name.len() <= MAX_NAME_BYTES {
        return Ok(());
    }
    let display_name: String = truncate(name, 80);
    Err(HostCallError::invalid(format!(
        "invalid user or group name `{}`: expected a letter or `_`, then letters, digits, `_`, `.` or `-`, optionally `$` at the end, \
         and at most {MAX_NAME_BYTES} bytes",
        escape(&display_name)
    )))
}

/// Checks a group, which is either a name that [`check_name`] accepts or an ID in digits.
pub(crate) fn check_group(group: &str) -> Result<(), HostCallError> {
    if is_digits(group) {
        if group.parse().is_ok_and(|id: u32| id <= MAX_ID && id.to_string() == group) {
            Ok(())
        } else {
            Err(HostCallError::invalid(format!("invalid group id `{}`", truncate(group, 20))))
        }
    } else {
        check_name(group)
    }
}

/// Returns true if the text is an ID, not a name.
pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Checks that an ID is valid.
pub(crate) fn check_id(id: u32) -> Result<(), HostCallError> {
    if id <= MAX_ID {
        Ok(())
    } else {
        Err(HostCallError::invalid(format!("invalid user or group id {id}")))
    }
}

/// Checks that a text fits into one field of an account file. A home directory or shell must be an
/// absolute path.
pub(crate) fn check_field(field: UserField, text: &str) -> Result<(), HostCallError> {
    let refuse = |what: &str| {
        Err(HostCallError::invalid(format!("the {} of a user {what}", field.as_str())))
    };
    if text.len() > MAX_FIELD_BYTES {
        return refuse(&format!("must not exceed {MAX_FIELD_BYTES} bytes"));
    }
    if text.contains(|c: char| c == ':' || c.is_control()) {
        return refuse("must not contain `:` or control characters");
    }
    let is_path =
        || text.starts_with('/') && text.split('/').all(|part| !matches!(part, "." | ".."));
    if field != UserField::Comment && !is_path() {
        return refuse("must be an absolute path without `.` and `..`");
    }
    Ok(())
}

impl UserField {
    fn as_str(self) -> &'static str {
        match self {
            UserField::Comment => "comment",
            UserField::Home => "home",
            UserField::Shell => "shell",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_name_rejects_options_and_separators() {
        for good in ["root", "_apt", "systemd-network", "web.2", "HOST$", "a"] {
            check_name(good).unwrap();
        }
        let long = "a".repeat(MAX_NAME_BYTES + 1);
        for bad in [
            "", "-r", "--help", "a:b", "a\nb", "a b", "0", "1a", "a,b", "a$b", "$", ".", ".a", "ä",
            "a/b", "a\0", &long,
        ] {
            assert!(matches!(check_name(bad), Err(HostCallError::InvalidArgument(_))), "{bad:?}");
        }
    }

    #[test]
    fn check_group_accepts_names_and_ids() {
        for good in ["0", "1000", "4294967294", "wheel"] {
            check_group(good).unwrap();
        }
        for bad in ["4294967295", "01", "99999999999", "-1", "1a", ""] {
            assert!(check_group(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn check_field_rejects_separators() {
        check_field(UserField::Comment, "Web server, main").unwrap();
        check_field(UserField::Comment, "").unwrap();
        check_field(UserField::Home, "/var/www").unwrap();
        for (field, bad) in [
            (UserField::Comment, "a:b"),
            (UserField::Comment, "a\nroot::0:0::/:/bin/sh"),
            (UserField::Home, "var"),
            (UserField::Home, ""),
            (UserField::Home, "/var/../etc"),
            (UserField::Shell, "/bin/sh:x"),
            (UserField::Shell, &format!("/{}", "a".repeat(MAX_FIELD_BYTES))),
        ] {
            assert!(check_field(field, bad).is_err(), "{bad:?}");
        }
    }
}
