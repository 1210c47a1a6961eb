//! Runs commands, and prints each before it runs.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::Failure;

pub(crate) fn workspace() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().unwrap_or(package)
}

/// Returns the output directory of cargo, for the profile in which xtask was built.
pub(crate) fn built_directory() -> Result<PathBuf, Failure> {
    let program = std::env::current_exe()
        .map_err(|error| format!("cannot find the path of xtask: {error}"))?;
    program
        .parent()
        .map(Path::to_owned)
        .ok_or_else(|| "the path of xtask has no parent directory".to_owned())
}

/// Prints a command and runs it in the workspace directory. Fails unless it succeeds.
pub(crate) fn run<S: AsRef<str>>(command: &[S]) -> Result<(), Failure> {
    run_with(command, &[])
}

/// Like `run`, with additional environment variables.
pub(crate) fn run_with<S: AsRef<str>>(
    command: &[S],
    variables: &[(&str, &str)],
) -> Result<(), Failure> {
    let set: String = variables.iter().map(|(name, value)| format!("{name}={value} ")).collect();
    let line = format!("{set}{}", display_command(command));
    eprintln!("\n$ {line}");
    let status = prepared(command)
        .envs(variables.iter().copied())
        .status()
        .map_err(|error| format!("cannot run `{line}`: {error}"))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(format!("`{line}` exited with code {code}")),
        None => Err(format!("`{line}` was killed ({status})")),
    }
}

/// Like `run`, with the standard input of this process.
pub(crate) fn run_interactive(command: &[String]) -> Result<(), Failure> {
    match prepared(command).stdin(Stdio::inherit()).status() {
        Ok(status) if status.success() => Ok(()),
        end => Err(format!("`{}` has failed: {end:?}", display_command(command))),
    }
}

/// Returns the output of a command without printing it, or `None` if the command fails.
pub(crate) fn output<S: AsRef<str>>(command: &[S]) -> Option<String> {
    let output = prepared(command).stderr(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

pub(crate) fn is_root() -> bool {
    output(&["id", "-u"]).as_deref().map(str::trim) == Some("0")
}

/// Fails unless the current user is root. The message contains `what` as the reason, and the
/// `command` to repeat.
pub(crate) fn require_root(what: &str, command: &str) -> Result<(), Failure> {
    if is_root() {
        Ok(())
    } else {
        Err(format!(
            "{what}: run them as root (`sudo -E env PATH=\"$PATH\" cargo xtask {command}`)"
        ))
    }
}

/// Returns the directory for programs from conda-forge. Its `bin` is on the `PATH` of all commands.
pub(crate) fn tools_directory() -> Result<PathBuf, Failure> {
    Ok(built_directory()?.with_file_name("tools"))
}

fn prepared<S: AsRef<str>>(command: &[S]) -> Command {
    let mut words = command.iter().map(AsRef::as_ref);
    let mut prepared = Command::new(words.next().unwrap_or_default());
    prepared.args(words).current_dir(workspace()).stdin(Stdio::null());
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories =
        std::env::split_paths(&path).chain(tools_directory().map(|tools| tools.join("bin")));
    prepared.env("PATH", std::env::join_paths(directories).unwrap_or(path.clone()));
    // Large pages for the allocator of rustc, which then needs about a tenth less time.
    prepared.env("MALLOC_CONF", "thp:always,metadata_thp:always");
    // Cargo sets these variables for xtask. A nested cargo must not use them.
    for (name, _) in std::env::vars_os() {
        let of_package = name.to_str().is_some_and(|name| {
            name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")
        });
        if of_package {
            prepared.env_remove(name);
        }
    }
    prepared
}

/// Formats a command as a user would type it: words with spaces in quotes, and paths relative to
/// the workspace.
fn display_command<S: AsRef<str>>(command: &[S]) -> String {
    let directory = format!("{}/", workspace().display());
    let quoted = |word: &str| {
        let word = word.replace(&directory, "");
        if word.contains([' ', '*', '(']) { format!("'{word}'") } else { word }
    };
    command.iter().map(|word| quoted(word.as_ref())).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unexpected_exit_code_is_failure() {
        assert_eq!(run(&["sh", "-c", "exit 0"]), Ok(()));
        assert_eq!(
            run(&["sh", "-c", "exit 2"]),
            Err("`sh -c 'exit 2'` exited with code 2".to_owned())
        );
        assert!(
            run(&["sh", "-c", "kill -9 $$"]).is_err_and(|failure| failure.contains("was killed"))
        );
        assert!(run(&["no-such-program"]).is_err_and(|failure| failure.contains("cannot run")));
    }

    #[test]
    fn failed_command_has_no_output() {
        assert_eq!(output(&["sh", "-c", "echo yes"]).as_deref(), Some("yes\n"));
        assert_eq!(output(&["sh", "-c", "echo yes; exit 1"]), None);
    }
}
