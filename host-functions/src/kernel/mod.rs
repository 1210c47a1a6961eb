//! The running kernel: parameters, read and written in `/proc/sys`, mounted file systems,
//! the firewall, and the clock.

mod firewall;
mod host;
mod listeners;
mod mounts;
pub(crate) mod requests;
pub(crate) mod undo;

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::path::PathBuf;

use host_base::error::HostCallError;

pub(crate) const MOUNT: &str = "/usr/bin/mount";
pub(crate) const UNMOUNT: &str = "/usr/bin/umount";

/// Directory of all parameters.
const SYSCTL_DIRECTORY: &str = "/proc/sys";

/// Maximum size of a value, in bytes.
const MAX_VALUE_BYTES: usize = 64 << 10;

/// Name of a parameter, as `sysctl` prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParameterName(String);

impl ParameterName {
    /// Checks a name. Its parts are separated by dots, and a `/` in a part stands for a dot.
    pub fn parse(name: &str) -> Result<Self, HostCallError> {
        let is_part = |part: &str| !part.is_empty() && !matches!(part, "/" | "//");
        let is_known = |c: char| c.is_ascii_alphanumeric() || "_-./:@".contains(c);
        if name.len() <= 255 && name.chars().all(is_known) && name.split('.').all(is_part) {
            return Ok(Self(name.to_owned()));
        }
        Err(HostCallError::invalid(
            "invalid name of a kernel parameter, expected one such as `net.ipv4.ip_forward`",
        ))
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if this process may set the parameter.
    #[expect(clippy::disallowed_methods, reason = "a parameter is a file of the kernel")]
    pub fn is_writable(&self) -> bool {
        OpenOptions::new().write(true).open(self.path()).is_ok()
    }

    /// Returns its file beneath `/proc/sys`.
    pub fn path(&self) -> PathBuf {
        let parts = self.0.split('.').map(|part| part.replace('/', "."));
        [SYSCTL_DIRECTORY.to_owned()].into_iter().chain(parts).collect()
    }
}

impl fmt::Display for ParameterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the value, or `None` if the kernel does not have the parameter.
#[expect(clippy::disallowed_methods, reason = "a parameter is a file of the kernel")]
fn read(name: &ParameterName) -> Result<Option<String>, HostCallError> {
    let mut bytes = Vec::new();
    let read = File::open(name.path())
        .and_then(|file| file.take(MAX_VALUE_BYTES as u64).read_to_end(&mut bytes));
    match read {
        Ok(_) => Ok(Some(String::from_utf8_lossy(&bytes).trim_end_matches('\n').to_owned())),
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::IsADirectory) =>
        {
            Ok(None)
        }
        Err(error) => Err(parameter_error(&error, name)),
    }
}

#[expect(clippy::disallowed_methods, reason = "a parameter is a file of the kernel")]
fn set(name: &ParameterName, value: &str) -> Result<(), HostCallError> {
    if value.len() > MAX_VALUE_BYTES || value.contains(['\n', '\0']) {
        return Err(HostCallError::invalid("a value has one line of at most 64 KiB"));
    }
    // This also works in a container, where `/proc/sys` is read-only.
    if name.as_str() == "kernel.hostname" {
        return rustix::system::sethostname(value.as_bytes())
            .map_err(|errno| parameter_error(&errno.into(), name));
    }
    // The kernel takes a value as a whole.
    let line = format!("{value}\n");
    let written = OpenOptions::new()
        .write(true)
        .open(name.path())
        .and_then(|mut file| file.write_all(line.as_bytes()));
    written.map_err(|error| parameter_error(&error, name))
}

fn parameter_error(error: &io::Error, name: &ParameterName) -> HostCallError {
    match error.kind() {
        io::ErrorKind::InvalidInput => {
            HostCallError::invalid(format!("the kernel rejects the value of `{name}`"))
        }
        _ => match error.raw_os_error() {
            Some(code) => HostCallError::system(
                rustix::io::Errno::from_raw_os_error(code),
                &format!("the parameter `{name}`"),
            ),
            None => HostCallError::Other(format!("the parameter `{name}`: {error}")),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_becomes_path_within_directory() {
        let path = |name: &str| {
            ParameterName::parse(name).map(|name| name.path().display().to_string()).ok()
        };
        assert_eq!(path("net.ipv4.ip_forward").as_deref(), Some("/proc/sys/net/ipv4/ip_forward"));
        assert_eq!(
            path("net.ipv4.conf.eth0/100.rp_filter").as_deref(),
            Some("/proc/sys/net/ipv4/conf/eth0.100/rp_filter")
        );
        for name in ["", "net..x", ".net", "a./.b", "a.//.b", "a b", "a\n"] {
            assert_eq!(path(name), None, "{name:?}");
        }
    }

    #[test]
    fn missing_parameter_has_no_value() {
        let read = |name: &str| read(&ParameterName::parse(name).unwrap()).unwrap();
        assert_eq!(
            (read("kernel.ostype").as_deref(), read("kernel.none"), read("kernel")),
            (Some("Linux"), None, None)
        );
    }
}
