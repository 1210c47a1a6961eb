//! Environment variables of the nested compiler.
//!
//! A build script inherits dozens of variables that cargo sets for its own build: flags, profiles,
//! wrappers, the target directory. They would change the bytes of a component, or make the inner
//! cargo wait for the outer one.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::Command;

/// Prefixes of cargo's variables that configure paths and network access, but not compilation.
const INHERITED_CARGO_PREFIXES: &[&str] = &[
    "CARGO_HOME",
    "CARGO_HTTP_",
    "CARGO_NET_",
    "CARGO_REGISTRIES_",
    "CARGO_REGISTRY_",
    "CARGO_SOURCE_",
];

/// Other variables that influence a compiler, or that cargo sets for build scripts.
const CLEARED_VARIABLES: &[&str] = &[
    "DEBUG",
    "HOST",
    "MAKEFLAGS",
    "MFLAGS",
    "NUM_JOBS",
    "OPT_LEVEL",
    "OUT_DIR",
    "PROFILE",
    "RUSTC",
    "RUSTC_BOOTSTRAP",
    "RUSTC_LINKER",
    "RUSTC_WORKSPACE_WRAPPER",
    "RUSTC_WRAPPER",
    "RUSTDOC",
    "RUSTDOCFLAGS",
    "RUSTFLAGS",
    "SOURCE_DATE_EPOCH",
    "TARGET",
    "__CARGO_DEFAULT_LIB_METADATA",
];

/// The environment variables of the caller.
#[derive(Debug, Clone, Default)]
pub struct Environment {
    variables: BTreeMap<OsString, OsString>,
}

impl Environment {
    /// Wraps the caller's variables. A caller that may read them passes `std::env::vars_os()`.
    pub fn new(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Self {
        Self { variables: variables.into_iter().collect() }
    }

    /// Returns the environment with one variable set.
    #[must_use = "`with` returns the changed environment"]
    pub fn with(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.variables.insert(name.into(), value.into());
        self
    }

    /// Returns the value of a variable, if it is set and not empty.
    pub fn get(&self, name: &str) -> Option<&OsStr> {
        self.variables
            .get(OsStr::new(name))
            .map(OsString::as_os_str)
            .filter(|value| !value.is_empty())
    }

    /// Returns the value of a variable as a path, if it is set and not empty.
    pub fn path(&self, name: &str) -> Option<PathBuf> {
        self.get(name).map(PathBuf::from)
    }

    /// Returns cargo's home directory, which contains its registry.
    pub(crate) fn cargo_home(&self) -> Option<PathBuf> {
        let home = || {
            self.path("HOME").or_else(|| self.path("USERPROFILE")).map(|home| home.join(".cargo"))
        };
        self.path("CARGO_HOME").or_else(home)
    }

    /// Returns the first file with this name in the directories of `PATH`.
    pub(crate) fn find_program(&self, name: &str) -> Option<PathBuf> {
        let path = self.get("PATH")?;
        std::env::split_paths(path)
            .map(|directory| directory.join(name))
            .find(|candidate| candidate.is_file())
    }

    /// Returns a command that inherits only the variables that do not affect compilation.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env_clear();
        command.envs(self.variables.iter().filter(|(name, _)| !is_cleared(name)));
        command
    }
}

fn is_cleared(name: &OsStr) -> bool {
    let Some(name) = name.to_str() else {
        return false;
    };
    let is_inherited = INHERITED_CARGO_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    let of_cargo = name == "CARGO" || name.starts_with("CARGO_") || name.starts_with("DEP_");
    CLEARED_VARIABLES.contains(&name) || (of_cargo && !is_inherited)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compiler_variables_are_cleared() {
        let names = [
            "CARGO",
            "CARGO_BUILD_RUSTFLAGS",
            "CARGO_ENCODED_RUSTFLAGS",
            "CARGO_HOME",
            "CARGO_MAKEFLAGS",
            "CARGO_NET_OFFLINE",
            "CARGO_PROFILE_COMPONENT_OPT_LEVEL",
            "CARGO_TARGET_DIR",
            "DEP_Z_ROOT",
            "HOME",
            "PATH",
            "RUSTC_WRAPPER",
            "RUSTFLAGS",
            "RUSTUP_TOOLCHAIN",
            "TARGET",
        ];
        let inherited: Vec<&str> =
            names.into_iter().filter(|name| !is_cleared(OsStr::new(name))).collect();
        assert_eq!(
            inherited,
            ["CARGO_HOME", "CARGO_NET_OFFLINE", "HOME", "PATH", "RUSTUP_TOOLCHAIN"]
        );
    }

    #[test]
    fn empty_variable_counts_as_unset() {
        let environment = Environment::default().with("CARGO_HOME", "").with("HOME", "/home/ann");
        assert_eq!(environment.get("CARGO_HOME"), None);
        assert_eq!(environment.cargo_home(), Some(PathBuf::from("/home/ann/.cargo")));
    }
}
