//! Installs a toolchain for WebAssembly. No other module of this crate installs software.

use std::io;
use std::path::Path;
use std::process::ExitStatus;

use crate::Environment;
use crate::toolchain::{Target, Toolchain, ToolchainError, ToolchainOrigin};

/// Debian packages of the toolchain for `ToolchainOrigin::Debian`.
const DEBIAN_PACKAGES: &[&str] = &["rustc-web", "rust-web-src", "cargo-web"];

/// Debian package of a linker, for machines where no installed toolchain includes one.
const DEBIAN_LINKER_PACKAGE: &str = "lld-19";

/// Error of preparing the machine.
#[derive(Debug, thiserror::Error)]
pub enum PrepareError {
    /// No toolchain is available, even after the attempted installations.
    #[error("cannot install the WebAssembly target{}", format_attempts(attempts))]
    NotReady {
        /// The commands and how each of them ended.
        attempts: Vec<String>,
        #[source]
        source: ToolchainError,
    },
}

fn format_attempts(attempts: &[String]) -> String {
    if attempts.is_empty() { String::new() } else { format!(" (tried {})", attempts.join(", ")) }
}

impl PrepareError {
    /// Returns a suggestion for fixing the error, if there is one.
    pub fn hint(&self) -> Option<String> {
        let Self::NotReady { source, .. } = self;
        source.hint()
    }
}

/// Finds a toolchain for `target`. If there is none, adds the target with rustup, or else installs
/// Debian's packages. Passes each command to `report` before running it.
pub fn prepare(
    environment: &Environment,
    target: Target,
    report: &mut dyn FnMut(&str),
) -> Result<Toolchain, PrepareError> {
    let mut attempts = Vec::new();
    let mut found = Toolchain::find(environment, target);
    for step in [
        InstallStep::Rustup,
        InstallStep::Debian,
        InstallStep::DebianAfterUpdate,
        InstallStep::DebianLinker,
    ] {
        if found.is_ok() || !step.applies(environment, target) {
            continue;
        }
        for command in step.commands(target) {
            report(&command.join(" "));
            attempts.push(format!(
                "`{}`: {}",
                command.join(" "),
                describe_exit(&run(environment, &command))
            ));
        }
        found = Toolchain::find(environment, target);
    }
    found.map_err(|source| PrepareError::NotReady { attempts, source })
}

/// Installation steps, in the order in which they are tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InstallStep {
    Rustup,
    Debian,
    /// For a new machine, whose package lists are missing or outdated.
    DebianAfterUpdate,
    DebianLinker,
}

impl InstallStep {
    fn applies(self, environment: &Environment, target: Target) -> bool {
        let forced = ToolchainOrigin::forced_by_environment(environment).ok().flatten();
        match self {
            Self::Rustup => {
                forced != Some(ToolchainOrigin::Debian)
                    && environment.find_program("rustup").is_some()
            }
            Self::Debian | Self::DebianAfterUpdate | Self::DebianLinker => {
                forced != Some(ToolchainOrigin::Rustup)
                    && target == Target::Bare
                    && Path::new("/usr/bin/apt-get").is_file()
            }
        }
    }

    fn commands(self, target: Target) -> Vec<Vec<&'static str>> {
        let install = |packages: &[&'static str]| {
            let mut command =
                vec!["apt-get", "install", "-y", "--no-install-recommends", "--no-remove"];
            command.extend(packages);
            command
        };
        match self {
            Self::Rustup => vec![vec!["rustup", "target", "add", target.triple()]],
            Self::Debian => vec![install(DEBIAN_PACKAGES)],
            Self::DebianAfterUpdate => vec![vec!["apt-get", "update"], install(DEBIAN_PACKAGES)],
            Self::DebianLinker => vec![install(&[DEBIAN_LINKER_PACKAGE])],
        }
    }
}

fn run(environment: &Environment, command: &[&str]) -> io::Result<ExitStatus> {
    environment
        .command(command[0])
        .args(&command[1..])
        .env("DEBIAN_FRONTEND", "noninteractive")
        .status()
}

fn describe_exit(result: &io::Result<ExitStatus>) -> String {
    match result {
        Ok(status) if status.success() => "done".to_owned(),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FORCE_VARIABLE;

    fn environment(forced: &str) -> Environment {
        Environment::new(std::env::vars_os()).with(FORCE_VARIABLE, forced)
    }

    #[test]
    fn forced_way_limits_steps() {
        assert!(!InstallStep::Rustup.applies(&environment("debian"), Target::Bare));
        assert!(!InstallStep::Debian.applies(&environment("rustup"), Target::Bare));
        assert!(!InstallStep::Debian.applies(&environment(""), Target::Wasip2));
    }

    #[test]
    fn failure_lists_attempted_commands() {
        // A `rustup` that fails, as it does behind a proxy, and a compiler without the target.
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        for (name, script) in
            [("rustup", "#!/bin/sh\nexit 7\n"), ("rustc", "#!/bin/sh\necho /nowhere\n")]
        {
            std::fs::write(path.join(name), script).unwrap();
            std::process::Command::new("chmod").arg("+x").arg(path.join(name)).status().unwrap();
        }
        let search = format!("{}:/usr/bin:/bin", path.display());
        let environment =
            environment("rustup").with("PATH", search).with("RUSTC", path.join("rustc"));
        let mut lines = Vec::new();
        let error = prepare(&environment, Target::Bare, &mut |line| lines.push(line.to_owned()))
            .unwrap_err();
        assert_eq!(lines, ["rustup target add wasm32-unknown-unknown"]);
        assert_eq!(
            error.to_string(),
            "cannot install the WebAssembly target \
             (tried `rustup target add wasm32-unknown-unknown`: exit status: 7)"
        );
        assert!(error.hint().is_some_and(|hint| hint.contains("rustc-web")));
    }
}
