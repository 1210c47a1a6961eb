//! Names of services and runlevels.

use std::fmt;

/// Maximum length of a file name, in bytes.
const MAX_NAME_BYTES: usize = 255;

/// Name of a script in `/etc/init.d`, or of a runlevel. It cannot be an option or a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceName(String);

/// Error for an invalid name of a service or runlevel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected 1 to {MAX_NAME_BYTES} letters, digits and `_.+@-`, starting with a letter, a digit or `_`"
)]
pub struct ServiceNameError;

impl ServiceName {
    /// Parses a name.
    ///
    /// # Errors
    /// Fails if the name has other characters, is too long, or starts like an option or hidden
    /// file.
    pub fn parse(name: &str) -> Result<Self, ServiceNameError> {
        let first =
            name.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let sound =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.+@-".contains(&byte));
        if first && sound && name.len() <= MAX_NAME_BYTES {
            Ok(Self(name.to_owned()))
        } else {
            Err(ServiceNameError)
        }
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the systemd unit name that permissions for this service use.
    pub fn unit(&self) -> String {
        format!("{}.service", self.0)
    }
}

impl fmt::Display for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_rejects_options_and_paths() {
        for name in ["nginx", "net.eth0", "php-fpm82", "agetty.tty1", "g++", "a@b"] {
            assert_eq!(ServiceName::parse(name).unwrap().as_str(), name);
        }
        for name in ["", "-S", "..", ".hidden", "a/b", "a b", "a\n", "*", &"x".repeat(256)] {
            assert_eq!(ServiceName::parse(name), Err(ServiceNameError), "{name:?}");
        }
        assert_eq!(ServiceName::parse("nginx").unwrap().unit(), "nginx.service");
    }
}
