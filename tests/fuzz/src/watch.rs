//! Runs the fuzzing loop in a separate process, and keeps the input that ended it.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};

use crate::FuzzTask;
use crate::work::note_in;

/// Maximum time for reducing a finding.
const SMALLER: Duration = Duration::from_secs(20);

/// Runs the loop until the time is up or an input ends it.
pub(crate) fn run(task: &FuzzTask) -> Result<(), String> {
    let seconds = task.time.as_secs().to_string();
    let (seed, directory) = (task.seed.to_string(), task.directory.display().to_string());
    std::fs::create_dir_all(&task.directory)
        .map_err(|error| format!("`{directory}` cannot be made: {error}"))?;
    let note = note_in(&task.directory, &task.target);
    let status = ourselves(
        &[
            "work",
            task.target.name,
            "--seconds",
            &seconds,
            "--seed",
            &seed,
            "--directory",
            &directory,
        ],
        false,
    )?;
    let input = std::fs::read(&note).unwrap_or_default();
    let _ = std::fs::remove_file(&note);
    if status.success() {
        return Ok(());
    }
    if status.code().is_some() {
        return Err(format!("`{}` could not go on: see above", task.target.name));
    }
    let finding_path = keep(task, &input)?;
    let minimized = Minimizer { task, scratch: note }.of(input);
    std::fs::write(&finding_path, minimized)
        .map_err(|error| format!("`{}` cannot be written: {error}", finding_path.display()))?;
    Err(found(task, &finding_path))
}

/// Returns instructions to reproduce a finding and to keep it as a test.
fn found(task: &FuzzTask, file: &Path) -> String {
    let (name, file) = (task.target.name, file.display());
    format!(
        "`{name}` was ended by the input in {file} (seed {})\n  to see it again: cargo xtask fuzz {name} --replay {file}\n  to keep it as a test: \
         mkdir -p tests/fuzz/cases/{name} && cp {file} tests/fuzz/cases/{name}/WHAT_IT_IS",
        task.seed
    )
}

fn keep(task: &FuzzTask, input: &[u8]) -> Result<PathBuf, String> {
    let digest = hex::encode(&Sha256::digest(input)[..6]);
    let path = task.directory.join(format!("{}-{digest}", task.target.name));
    std::fs::write(&path, input)
        .map_err(|error| format!("`{}` cannot be written: {error}", path.display()))?;
    Ok(path)
}

/// Reduces a finding by removing parts, as long as the rest still ends the process.
struct Minimizer<'t> {
    task: &'t FuzzTask,
    scratch: PathBuf,
}

impl Minimizer<'_> {
    fn of(&self, mut input: Vec<u8>) -> Vec<u8> {
        let (mut part, until) =
            (input.len().div_ceil(2), Instant::now() + SMALLER.min(self.task.time));
        while part > 0 {
            let mut at = 0;
            while at < input.len() && Instant::now() < until {
                let end = (at + part).min(input.len());
                let without = [&input[..at], &input[end..]].concat();
                if self.ends_it(&without) {
                    input = without;
                } else {
                    at = end;
                }
            }
            part /= 2;
        }
        let _ = std::fs::remove_file(&self.scratch);
        input
    }

    fn ends_it(&self, input: &[u8]) -> bool {
        let scratch = self.scratch.display().to_string();
        let written = std::fs::write(&self.scratch, input);
        written.is_ok()
            && ourselves(&["replay", self.task.target.name, &scratch], true)
                .is_ok_and(|status| status.code().is_none())
    }
}

/// Runs this program with other arguments, and returns its exit status. `quiet` discards its
/// output.
fn ourselves(arguments: &[&str], quiet: bool) -> Result<ExitStatus, String> {
    let program = std::env::current_exe()
        .map_err(|error| format!("our own program cannot be found: {error}"))?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null());
    if quiet {
        command.stdout(Stdio::null()).stderr(Stdio::null());
    }
    command.status().map_err(|error| format!("our own program cannot be run: {error}"))
}
