//! Supported package managers, and the syntax of their package names, versions and architectures.
//!
//! The rules are stricter than those of the managers' command lines. A valid text cannot be an
//! option, a path, a pattern, a group or a second package for any of their programs. This module
//! starts no programs.

use std::cmp::Ordering;

use host_access::text::{escape, truncate};
use host_base::error::HostCallError;
use serde::{Deserialize, Serialize};

use super::versions;

/// Maximum length of a package name, in bytes.
pub const MAX_NAME_BYTES: usize = 128;

/// Maximum length of a version, in bytes.
pub const MAX_VERSION_BYTES: usize = 128;

/// Maximum length of an architecture name, in bytes.
pub const MAX_ARCHITECTURE_BYTES: usize = 32;

/// Package manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PackageManager {
    /// dpkg with apt-get.
    Apt,
    /// rpm with dnf.
    Dnf,
    /// rpm with zypper.
    Zypper,
    /// pacman.
    Pacman,
    /// apk-tools.
    Apk,
}

impl PackageManager {
    /// All managers.
    pub const ALL: [PackageManager; 5] = [
        PackageManager::Apt,
        PackageManager::Dnf,
        PackageManager::Zypper,
        PackageManager::Pacman,
        PackageManager::Apk,
    ];

    /// Returns the common name of the manager, such as `apt`.
    pub fn name(self) -> &'static str {
        match self {
            PackageManager::Apt => "apt",
            PackageManager::Dnf => "dnf",
            PackageManager::Zypper => "zypper",
            PackageManager::Pacman => "pacman",
            PackageManager::Apk => "apk",
        }
    }

    /// Compares two versions in the manager's own order.
    pub fn compare(self, left: &str, right: &str) -> Ordering {
        match self {
            PackageManager::Apt => versions::dpkg::compare(left, right),
            PackageManager::Dnf | PackageManager::Zypper => versions::rpm::compare(left, right),
            PackageManager::Pacman => versions::pacman::compare(left, right),
            PackageManager::Apk => versions::apk::compare(left, right),
        }
    }

    /// Checks the syntax of a package name.
    ///
    /// # Errors
    /// Fails with `invalid-argument` and lists the allowed characters.
    pub fn check_name(self, name: &str) -> Result<(), HostCallError> {
        let (first, rest, what): (fn(u8) -> bool, &[u8], _) = match self {
            PackageManager::Apt => (
                lower_or_digit,
                b"+-.",
                "lower-case letters, digits, `+`, `-` and `.`, starting with a letter or digit",
            ),
            PackageManager::Dnf | PackageManager::Zypper | PackageManager::Apk => (
                letter_or_digit,
                b"+-._",
                "letters, digits, `+`, `-`, `.` and `_`, starting with a letter or digit",
            ),
            PackageManager::Pacman => (
                lower_or_digit,
                b"@._+-",
                "lower-case letters, digits, `@`, `.`, `_`, `+` and `-`, starting with a letter or digit",
            ),
        };
        let allowed = |byte: u8| first(byte) || rest.contains(&byte);
        self.check("package name", name, MAX_NAME_BYTES, first, allowed, what)
    }

    /// Checks the syntax of a version.
    ///
    /// # Errors
    /// Fails with `invalid-argument` and lists the allowed characters.
    pub fn check_version(self, version: &str) -> Result<(), HostCallError> {
        let (rest, what): (&[u8], _) = match self {
            PackageManager::Apt => (
                b".+-~:",
                "letters, digits, `.`, `+`, `-`, `~` and `:`, starting with a letter or digit",
            ),
            PackageManager::Dnf | PackageManager::Zypper => (
                b".+-~:^_",
                "letters, digits, `.`, `+`, `-`, `~`, `^`, `_` and `:`, starting with a letter or digit",
            ),
            PackageManager::Pacman => (
                b".+-~:_",
                "letters, digits, `.`, `+`, `-`, `~`, `_` and `:`, starting with a letter or digit",
            ),
            PackageManager::Apk => {
                (b".-_~", "letters, digits, `.`, `-`, `_` and `~`, starting with a letter or digit")
            }
        };
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || rest.contains(&byte);
        self.check("version", version, MAX_VERSION_BYTES, letter_or_digit, allowed, what)
    }

    /// Checks the syntax of an architecture name.
    ///
    /// # Errors
    /// Fails with `invalid-argument` and lists the allowed characters.
    pub fn check_architecture(self, architecture: &str) -> Result<(), HostCallError> {
        let allowed = |byte: u8| lower_or_digit(byte) || matches!(byte, b'_' | b'-');
        let what = "lower-case letters, digits, `-` and `_`, starting with a letter";
        self.check(
            "architecture",
            architecture,
            MAX_ARCHITECTURE_BYTES,
            |byte| byte.is_ascii_lowercase(),
            allowed,
            what,
        )
    }

    fn check(
        self,
        kind: &str,
        text: &str,
        longest: usize,
        first: impl Fn(u8) -> bool,
        allowed: impl Fn(u8) -> bool,
        what: &str,
    ) -> Result<(), HostCallError> {
        let starts = text.bytes().next().is_some_and(first);
        if starts && text.len() <= longest && text.bytes().all(allowed) {
            return Ok(());
        }
        let display_text = escape(&truncate(text, 80));
        Err(HostCallError::invalid(format!(
            "invalid {kind} `{display_text}` for {}: expected 1 to {longest} {what}",
            self.name()
        )))
    }
}

fn lower_or_digit(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

fn letter_or_digit(byte: u8) -> bool {
    byte.is_ascii_alphanumeric()
}

impl TryFrom<String> for PackageManager {
    type Error = HostCallError;

    fn try_from(name: String) -> Result<Self, HostCallError> {
        let known = Self::ALL.into_iter().find(|manager| manager.name() == name);
        known.ok_or_else(|| {
            HostCallError::Unsupported("this program does not know the package manager".to_owned())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_reject_options_paths_and_patterns() {
        let bad = [
            "",
            "-y",
            "--root=/",
            "-",
            "a b",
            "a/b",
            "/etc/x.deb",
            "a=1",
            "a*",
            "a?",
            "a[b]",
            "^a",
            "a$",
            "a,b",
            "a;b",
            "@core",
            "a\n",
            "a\0",
            "a\u{202e}",
            "a:amd64",
            "a>1",
            "a<1",
            "!a",
            "(a)",
            "+a",
            ".a",
            "é",
        ];
        for manager in PackageManager::ALL {
            for name in bad {
                assert!(
                    matches!(manager.check_name(name), Err(HostCallError::InvalidArgument(_))),
                    "{manager:?} {name:?}"
                );
            }
            assert!(manager.check_name(&"a".repeat(MAX_NAME_BYTES)).is_ok());
            assert!(manager.check_name(&"a".repeat(MAX_NAME_BYTES + 1)).is_err());
            for version in
                ["", "-t", "1 2", "1/2", "1=2", "1*", "~1", ":1", "1,2", "1\n", "(none)", "/x"]
            {
                assert!(manager.check_version(version).is_err(), "{manager:?} {version:?}");
            }
            for architecture in ["", "-a", "amd64 x", "a/b", "all,x", "X86"] {
                assert!(
                    manager.check_architecture(architecture).is_err(),
                    "{manager:?} {architecture:?}"
                );
            }
        }
    }

    #[test]
    fn real_names_and_versions_pass() {
        for name in ["nginx", "g++", "libstdc++6", "0ad", "libc6.1-dev", "python3.11"] {
            PackageManager::Apt.check_name(name).unwrap();
        }
        for name in ["NetworkManager", "java-1.8.0-openjdk", "perl-Text_CSV", "ImageMagick-c++"] {
            PackageManager::Dnf.check_name(name).unwrap();
            PackageManager::Zypper.check_name(name).unwrap();
        }
        assert!(
            PackageManager::Apt.check_name("NetworkManager").is_err(),
            "dpkg has no upper case"
        );
        for name in ["gtk3", "lib32-glibc", "ca-certificates-utils"] {
            PackageManager::Pacman.check_name(name).unwrap();
        }
        for (manager, version) in [
            (PackageManager::Apt, "1:2.3.4~rc1+dfsg-5+deb12u1"),
            (PackageManager::Dnf, "1:2.3.4^git20240101-1.fc42"),
            (PackageManager::Zypper, "20240101-1.1"),
            (PackageManager::Pacman, "1:2.3.r45.gabcdef-1"),
            (PackageManager::Apk, "1.2.3_rc1-r0"),
        ] {
            manager.check_version(version).unwrap();
        }
        for architecture in ["amd64", "x86_64", "noarch", "all", "any", "i686", "kfreebsd-amd64"] {
            PackageManager::Apt.check_architecture(architecture).unwrap();
        }
    }
}
