//! Tasks to measure, or to prepare a measurement: programs, and loops that do the least native
//! work for the same result as a run.

use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, Read as _, Write};
use std::iter::Sum;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use wait4::{ResUse, Wait4 as _};

use crate::Failure;

/// A task. It is passed into machines as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Task {
    /// Runs a program, which must exit with the code `exit_code`.
    Run { command: Vec<String>, exit_code: i32 },
    /// Runs a program once for each name, with the name as its last argument.
    RunEach { command: Vec<String>, names: Vec<String> },
    /// Reads the metadata of each path. Files are also read.
    Read { paths: Vec<PathBuf> },
    /// Reads and hashes all files, and writes them into one synced file.
    Pack { paths: Vec<PathBuf>, into: PathBuf },
    /// Writes each file under a temporary name, syncs it and renames it.
    Write { files: Vec<(PathBuf, String)> },
    /// Creates the directory, or empties it.
    Empty { directory: PathBuf },
    /// Performs these tasks in order.
    All(Vec<Task>),
}

impl Task {
    /// Returns a task that runs a program, which must succeed.
    pub(crate) fn run<S: Into<String>>(command: impl IntoIterator<Item = S>) -> Self {
        Self::Run { command: command.into_iter().map(Into::into).collect(), exit_code: 0 }
    }

    /// Returns a task that runs a program once with all names.
    pub(crate) fn run_once(command: &[&str], names: &[String]) -> Self {
        Self::run(command.iter().copied().map(str::to_owned).chain(names.iter().cloned()))
    }

    /// Returns a task that runs a program once for each name.
    pub(crate) fn run_each(command: &[&str], names: &[String]) -> Self {
        Self::RunEach {
            command: command.iter().copied().map(str::to_owned).collect(),
            names: names.to_vec(),
        }
    }

    /// Performs the task. Returns the resource usage of its programs.
    pub(crate) fn perform(&self) -> Result<ResourceUsage, Failure> {
        let done = |done: Result<(), Failure>| done.map(|()| ResourceUsage::default());
        match self {
            Task::Run { command, exit_code } => run(command, None, *exit_code),
            Task::RunEach { command, names } => {
                names.iter().map(|name| run(command, Some(name), 0)).sum()
            }
            Task::Read { paths } => {
                let mut buffer = vec![0; 64 << 10];
                done(
                    paths
                        .iter()
                        .try_for_each(|path| read(path, &mut buffer).map_err(error_at(path))),
                )
            }
            Task::Pack { paths, into } => done(pack(paths, into).map_err(error_at(into))),
            Task::Write { files } => done(
                files
                    .iter()
                    .try_for_each(|(path, content)| write(path, content).map_err(error_at(path))),
            ),
            Task::Empty { directory } => done(empty(directory).map_err(error_at(directory))),
            Task::All(tasks) => tasks.iter().map(Task::perform).sum(),
        }
    }
}

/// Resource usage of finished programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ResourceUsage {
    /// Total time of all processors.
    pub(crate) cpu: Duration,
    /// Peak memory of the largest program.
    pub(crate) peak_kib: u64,
}

impl Sum for ResourceUsage {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self {
            cpu: sum.cpu + one.cpu,
            peak_kib: sum.peak_kib.max(one.peak_kib),
        })
    }
}

fn error_at(path: &Path) -> impl FnOnce(std::io::Error) -> Failure {
    move |error| format!("{}: {error}", path.display())
}

fn run(
    command: &[String],
    last_argument: Option<&String>,
    exit_code: i32,
) -> Result<ResourceUsage, Failure> {
    let (program, arguments) = command.split_first().ok_or("a command without a program")?;
    let (output, exit) = run_to_end(Command::new(program).args(arguments).args(last_argument))
        .map_err(|error| format!("`{program}` cannot be run: {error}"))?;
    if exit.status.code() == Some(exit_code) {
        let usage = exit.rusage;
        return Ok(ResourceUsage { cpu: usage.utime + usage.stime, peak_kib: usage.maxrss / 1024 });
    }
    let last_lines: Vec<&str> = output.lines().rev().take(40).collect();
    let output = last_lines.into_iter().rev().collect::<Vec<_>>().join("\n");
    let first_words: Vec<&str> = command.iter().take(6).map(String::as_str).collect();
    Err(format!(
        "`{}` ended with {}, not {exit_code}:\n{}",
        first_words.join(" "),
        exit.status,
        output.trim()
    ))
}

/// Runs a program. Returns its output and its resource usage.
fn run_to_end(command: &mut Command) -> std::io::Result<(String, ResUse)> {
    let (mut reader, writer) = std::io::pipe()?;
    let program =
        command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // Closes the write ends in `command`, which would keep the pipe open.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut output = Vec::new();
    reader.read_to_end(&mut output)?;
    Ok((String::from_utf8_lossy(&output).into_owned(), program.wait4()?))
}

/// Reads the metadata of a path. A file is also read.
fn read(path: &Path, buffer: &mut [u8]) -> std::io::Result<()> {
    if fs::symlink_metadata(path)?.is_file() {
        let mut file = File::open(path)?;
        while file.read(buffer)? > 0 {}
    }
    Ok(())
}

/// Returns the SHA-256 digest of a file, and copies its content to `into`.
fn hash(path: &Path, into: &mut impl Write) -> std::io::Result<[u8; 32]> {
    let mut file = File::open(path)?;
    let (mut digest, mut piece) = (Sha256::new(), [0; 64 << 10]);
    loop {
        let count = file.read(&mut piece)?;
        if count == 0 {
            return Ok(digest.finalize().into());
        }
        digest.update(&piece[..count]);
        into.write_all(&piece[..count])?;
    }
}

fn pack(paths: &[PathBuf], into: &Path) -> std::io::Result<()> {
    write_atomically(into, |packed| {
        for path in paths {
            let digest = hash(path, packed)?;
            packed.write_all(&digest)?;
        }
        Ok(())
    })
}

fn write(path: &Path, content: &str) -> std::io::Result<()> {
    write_atomically(path, |file| file.write_all(content.as_bytes()))
}

/// Writes a file under a temporary name, syncs it and renames it.
fn write_atomically(
    path: &Path,
    content: impl FnOnce(&mut BufWriter<File>) -> std::io::Result<()>,
) -> std::io::Result<()> {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    let mut file = BufWriter::with_capacity(64 << 10, File::create(&name)?);
    content(&mut file)?;
    file.into_inner()?.sync_all()?;
    fs::rename(&name, path)
}

fn empty(directory: &Path) -> std::io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::create_dir_all(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_write_read_and_pack_files() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path().join("files");
        Task::Empty { directory: directory.clone() }.perform().unwrap();
        let files =
            vec![(directory.join("a"), "one".to_owned()), (directory.join("b"), "two".to_owned())];
        let paths: Vec<PathBuf> = files.iter().map(|(path, _)| path.clone()).collect();
        let into = directory.join("packed");
        let all = Task::All(vec![
            Task::Write { files },
            Task::Read { paths: [paths.clone(), vec![directory.clone()]].concat() },
            Task::Pack { paths, into: into.clone() },
        ]);
        let all: Task = serde_json::from_str(&serde_json::to_string(&all).unwrap()).unwrap();
        all.perform().unwrap();
        assert_eq!(fs::read_to_string(directory.join("b")).unwrap(), "two");
        assert_eq!(fs::metadata(&into).unwrap().len(), 2 * (32 + 3));
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 3, "no temporary file may remain");
        let missing = Task::Read { paths: vec![directory.join("c")] }.perform().unwrap_err();
        assert!(missing.contains("/c: "), "{missing}");
        Task::Empty { directory: directory.clone() }.perform().unwrap();
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
    }

    #[test]
    fn run_checks_exit_code() {
        let code = |exit_code| Task::Run {
            command: ["sh", "-c", "echo text; exit 2"].map(str::to_owned).to_vec(),
            exit_code,
        };
        assert!(
            code(2).perform().is_ok_and(|usage| usage.peak_kib > 100),
            "peak memory must be reported"
        );
        assert!(code(0).perform().unwrap_err().ends_with("not 0:\ntext"));
        let each = |names: &[&str]| {
            Task::run_each(
                &["test", "-n"],
                &names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>(),
            )
            .perform()
        };
        assert!(each(&["a", "b"]).is_ok());
        assert!(each(&["a", ""]).is_err());
        assert!(Task::run(["no-such-program"]).perform().unwrap_err().contains("cannot be run"));
    }
}
