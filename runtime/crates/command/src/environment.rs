//! The environment variables, the home directory and the terminal of this process.
//!
//! [`Environment`] is read once. Everything else depends only on it and on the arguments, so tests
//! of the defaults do not touch the process.
#![allow(
    clippy::disallowed_methods,
    reason = "the environment is read here, so that nothing else reads it"
)]

use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal as _};
use std::path::{Path, PathBuf};

use anstream::{AutoStream, ColorChoice};
use runtime_controller::sources;
use terminal_size::terminal_size_of;

/// Path of this machine's policy.
pub const POLICY_PATH: &str = "/etc/runtime/policy.hcl";

/// Environment in which the process was started.
#[derive(Debug, Clone, Default)]
pub struct Environment {
    /// True if the effective user is root.
    pub is_root: bool,
    /// `$HOME`, or `%USERPROFILE%` on Windows.
    pub home: Option<PathBuf>,
    /// `$XDG_STATE_HOME`.
    pub state_home: Option<PathBuf>,
    /// `$XDG_CACHE_HOME`, or `%LOCALAPPDATA%` on Windows.
    pub cache_home: Option<PathBuf>,
    /// `$RUNTIME_CACHE_DIR`, which takes precedence over the other directories for compiled code.
    pub cache_dir: Option<PathBuf>,
    /// The policy at [`POLICY_PATH`]. `None` if nothing exists there.
    pub policy: Option<PathBuf>,
    /// True if stderr is a terminal.
    pub stderr_is_terminal: bool,
    /// Width of the terminal in columns, if stdout is one.
    pub stdout_width: Option<usize>,
    /// Width of the terminal in columns, if stderr is one.
    pub stderr_width: Option<usize>,
    /// True if `auto` enables colour on stdout.
    pub stdout_colour: bool,
    /// True if `auto` enables colour on stderr.
    pub stderr_colour: bool,
    /// Directory for temporary files.
    pub scratch: PathBuf,
    /// Path of this program's executable.
    pub program: Option<PathBuf>,
    /// All environment variables, for tools that are started.
    pub variables: Vec<(OsString, OsString)>,
    /// The settings of the project. [`Self::read`] gives the defaults.
    pub settings: crate::settings::Settings,
}

impl Environment {
    /// Reads the environment of this process.
    pub fn read() -> Self {
        // The XDG specification requires that relative paths in these variables are ignored.
        let directory = |name: &str| {
            std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute())
        };
        Self {
            is_root: is_root(),
            home: directory(if cfg!(windows) { "USERPROFILE" } else { "HOME" }),
            state_home: directory("XDG_STATE_HOME"),
            cache_home: directory(if cfg!(windows) { "LOCALAPPDATA" } else { "XDG_CACHE_HOME" }),
            cache_dir: directory("RUNTIME_CACHE_DIR"),
            policy: unless_missing(Path::new(POLICY_PATH)),
            stderr_is_terminal: std::io::stderr().is_terminal(),
            stdout_colour: AutoStream::choice(&std::io::stdout()) != ColorChoice::Never,
            stderr_colour: AutoStream::choice(&std::io::stderr()) != ColorChoice::Never,
            scratch: std::env::temp_dir(),
            program: std::env::current_exe().ok(),
            variables: std::env::vars_os().collect(),
            stdout_width: terminal_size_of(std::io::stdout()).map(|(width, _)| width.0.into()),
            stderr_width: terminal_size_of(std::io::stderr()).map(|(width, _)| width.0.into()),
            settings: Default::default(),
        }
    }

    /// Returns the directory for compiled code and images.
    pub fn cache(&self) -> Option<PathBuf> {
        if self.cache_dir.is_some() {
            return self.cache_dir.clone();
        }
        if self.is_root {
            return Some(PathBuf::from("/var/cache/runtime"));
        }
        let base = self.cache_home.clone().or_else(|| Some(self.home.as_ref()?.join(".cache")));
        base.map(|base| base.join("runtime"))
    }

    /// Returns the default directory of the state.
    pub fn state_dir(&self) -> Option<PathBuf> {
        if self.is_root {
            return Some(PathBuf::from("/var/lib/runtime"));
        }
        let base =
            self.state_home.clone().or_else(|| Some(self.home.as_ref()?.join(".local/state")));
        base.map(|base| base.join("runtime"))
    }

    /// Returns the first of these variables that is set to valid text. As in other tools, the
    /// lower-case name takes precedence.
    pub fn variable(&self, names: &[&str]) -> Option<String> {
        let find = |name: &str| {
            self.variables.iter().find(|(found, _)| found == name)?.1.to_str().map(str::to_owned)
        };
        names.iter().find_map(|name| find(name).or_else(|| find(&name.to_ascii_uppercase())))
    }

    /// Returns the `ssh` program with its options, separated by spaces in `$RUNTIME_SSH`.
    pub fn ssh(&self) -> Vec<String> {
        let command = self.variable(&["runtime_ssh"]).unwrap_or_else(|| "ssh".to_owned());
        command.split_whitespace().map(str::to_owned).collect()
    }

    /// Returns the files with the keys for `age`, which is that of `sops`, and for Ansible's vault.
    pub fn decryption_keys(&self) -> runtime_controller::DecryptionKeys {
        let configuration = || {
            Some(self.home.as_ref()?.join(".config/sops/age/keys.txt")).filter(|path| path.exists())
        };
        runtime_controller::DecryptionKeys {
            age: self.variable(&["sops_age_key_file"]).map(PathBuf::from).or_else(configuration),
            vault: self.variable(&["ansible_vault_password_file"]).map(PathBuf::from),
            decryption: if self.settings.is_untrusted {
                runtime_controller::Decryption::Never
            } else {
                runtime_controller::Decryption::Required
            },
        }
    }

    /// Returns the settings for registries and web servers.
    pub fn client(&self, ca_file: Option<&Path>) -> runtime_distribution::ClientSettings {
        let docker = self.variable(&["docker_config"]).map(PathBuf::from);
        let docker = docker.or_else(|| Some(self.home.as_ref()?.join(".docker")));
        runtime_distribution::ClientSettings {
            ca_file: ca_file.map(Path::to_owned),
            proxy: self.proxy(),
            docker_config: docker.map(|directory| directory.join("config.json")),
            scratch: self.scratch.clone(),
        }
    }

    pub fn proxy(&self) -> sources::ProxySettings {
        sources::ProxySettings {
            https: self.variable(&["https_proxy", "all_proxy"]),
            none: self.variable(&["no_proxy"]).unwrap_or_default(),
        }
    }
}

#[cfg(unix)]
fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[cfg(not(unix))]
fn is_root() -> bool {
    false
}

/// Returns `path`, unless it certainly does not exist. A policy that cannot be read must not count
/// as missing.
fn unless_missing(path: &Path) -> Option<PathBuf> {
    match std::fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        _ => Some(path.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowercase_proxy_variables_take_precedence() {
        let environment = |variables: &[(&str, &str)]| Environment {
            variables: variables
                .iter()
                .map(|(name, value)| (OsString::from(name), OsString::from(value)))
                .collect(),
            ..Environment::default()
        };
        let proxy = |variables: &[(&str, &str)]| environment(variables).proxy();
        assert_eq!(proxy(&[]), sources::ProxySettings::default());
        assert_eq!(
            proxy(&[("HTTPS_PROXY", "b"), ("https_proxy", "a"), ("NO_PROXY", "x")])
                .https
                .as_deref(),
            Some("a")
        );
        assert_eq!(
            proxy(&[("ALL_PROXY", "c"), ("HTTPS_PROXY", "b"), ("NO_PROXY", "x")]).https.as_deref(),
            Some("b")
        );
        assert_eq!(proxy(&[("ALL_PROXY", "c"), ("no_proxy", "x")]).none, "x");
        assert_eq!(proxy(&[("http_proxy", "d")]).https, None);
    }

    #[test]
    fn dangling_policy_link_counts_as_present() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("policy.hcl");
        assert_eq!(unless_missing(&path), None);
        std::os::unix::fs::symlink("nowhere", &path).unwrap();
        assert_eq!(unless_missing(&path), Some(path));
    }
}
