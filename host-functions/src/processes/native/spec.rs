//! Specification of a program for the helper, and its report, as data and as bytes.
//!
//! Both consist of a length, that many bytes of JSON, and raw bytes whose lengths are in the JSON.
//! Text that may be sensitive is only in the raw part, and its memory is wiped after use. The
//! format never leaves this machine or this version of the program.

use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::view::PrivateCopy;

/// Maximum size of each of the two parts of a spec or report, in bytes.
const MAX_PART_BYTES: u64 = 32 * 1024 * 1024;

/// Bytes that may be sensitive. Their memory is wiped on drop.
pub type SensitiveBytes = Zeroizing<Vec<u8>>;

/// Program to run, with all its inputs.
pub struct ProcessSpec {
    /// Absolute path of the program, in `root`.
    pub program: String,
    /// Arguments, without the program itself.
    pub arguments: Vec<SensitiveBytes>,
    /// Complete environment.
    pub environment: Vec<(String, SensitiveBytes)>,
    /// Absolute path of the working directory, in `root`.
    pub directory: String,
    /// Root directory of the program. `None` is the root of this process.
    pub root: Option<PathBuf>,
    /// User and groups of the program. `None` keeps those of this process.
    pub identity: Option<ProcessCredentials>,
    /// Umask of the program.
    pub umask: u32,
    /// Standard input.
    pub stdin: SensitiveBytes,
    /// Number of bytes kept of each output stream.
    pub output_limit: u32,
    /// Maximum duration.
    pub timeout: Duration,
    /// Confinement of the program.
    pub isolation: ProcessIsolation,
    /// Treatment of leftover processes.
    pub leftovers: Leftovers,
    /// Directory of a control group for this program alone.
    pub control_group: Option<PathBuf>,
}

/// Numeric ids of a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessCredentials {
    /// User id.
    pub user: u32,
    /// Group id.
    pub group: u32,
    /// Ids of all supplementary groups.
    pub groups: Vec<u32>,
}

/// Confinement of a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessIsolation {
    /// The program may change the node.
    Free,
    /// The program works on a private copy of the node, see `confine`.
    Confined(PrivateCopy),
    /// Like `Free`, but the program cannot gain rights by executing another one.
    NoNewRights,
}

/// Treatment of processes that outlive the program that started them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Leftovers {
    /// They are killed soon after the program ends.
    End,
    /// They keep running, which daemons of packages and init scripts need. If the program itself
    /// exceeds its time, they are killed with it.
    Keep,
}

/// Exit status of a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessStatus {
    /// The program exited with this code.
    Exited(u8),
    /// This signal killed the program.
    Killed(u32),
    /// The program exceeded its time, and was killed with everything that it had started.
    TimedOut,
}

/// Result of a program.
pub struct ProcessReport {
    /// Exit status.
    pub ended: ProcessStatus,
    /// Standard output, up to the limit.
    pub stdout: SensitiveBytes,
    /// Standard error, up to the limit.
    pub stderr: SensitiveBytes,
    /// True if the program wrote more than was kept.
    pub cut: bool,
    /// True if the program left processes behind, which were killed.
    pub left_processes: bool,
    /// Sockets that a confined program could not reach: paths, or addresses with a port.
    pub blocked: Vec<String>,
    /// True if a confined program may have read a file of [`PrivateCopy::watched`].
    pub touched_watched: bool,
    /// True if a confined program has opened a secret that is not in
    /// [`PrivateCopy::known_secret_files`]. `None` if the kernel does not say, as in a container
    /// with its own users.
    pub opened_moved_secret: Option<bool>,
}

/// Error of the helper.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum HelperError {
    /// The program did not start.
    Start { doing: String, errno: i32 },
    /// The node cannot confine the program.
    Confine { doing: String, why: String },
    /// Processes of the program survived SIGKILL.
    Living { processes: usize },
    /// Any other error.
    Other { doing: String, why: String },
}

/// Returns the name of the step that starts the program, as used in errors.
pub(crate) fn starting(program: &str) -> String {
    format!("starting `{program}`")
}

impl HelperError {
    /// Creates the error for a program that did not start.
    pub(super) fn start(doing: impl Into<String>, errno: impl Into<io::Error>) -> Self {
        HelperError::Start { doing: doing.into(), errno: errno.into().raw_os_error().unwrap_or(0) }
    }

    /// Creates the error for a program that cannot be confined.
    pub(super) fn confine(doing: impl Into<String>, why: impl ToString) -> Self {
        HelperError::Confine { doing: doing.into(), why: why.to_string() }
    }

    /// Creates any other error.
    pub(super) fn other(doing: impl Into<String>, why: impl ToString) -> Self {
        HelperError::Other { doing: doing.into(), why: why.to_string() }
    }
}

#[derive(Serialize, Deserialize)]
struct SpecHead {
    program: String,
    arguments: Vec<usize>,
    environment: Vec<(String, usize)>,
    directory: String,
    root: Option<PathBuf>,
    identity: Option<ProcessCredentials>,
    umask: u32,
    stdin: usize,
    output_limit: u32,
    timeout: Duration,
    manner: ProcessIsolation,
    leftovers: Leftovers,
    control_group: Option<PathBuf>,
    contents: Vec<usize>,
}

#[derive(Serialize, Deserialize)]
struct ReportHead {
    ended: ProcessStatus,
    stdout: usize,
    stderr: usize,
    cut: bool,
    left_processes: bool,
    blocked: Vec<String>,
    touched_watched: bool,
    opened_moved_secret: Option<bool>,
}

impl ProcessIsolation {
    fn contents(&self) -> impl Iterator<Item = &SensitiveBytes> {
        let view = if let ProcessIsolation::Confined(view) = self { Some(view) } else { None };
        view.into_iter().flat_map(PrivateCopy::contents)
    }
}

impl ProcessSpec {
    pub(super) fn write(&self, to: &mut impl Write) -> io::Result<()> {
        let head = SpecHead {
            program: self.program.clone(),
            arguments: self.arguments.iter().map(|argument| argument.len()).collect(),
            environment: self
                .environment
                .iter()
                .map(|(name, value)| (name.clone(), value.len()))
                .collect(),
            directory: self.directory.clone(),
            root: self.root.clone(),
            identity: self.identity.clone(),
            umask: self.umask,
            stdin: self.stdin.len(),
            output_limit: self.output_limit,
            timeout: self.timeout,
            manner: self.isolation.clone(),
            leftovers: self.leftovers,
            control_group: self.control_group.clone(),
            contents: self.isolation.contents().map(|content| content.len()).collect(),
        };
        write_head(to, &head)?;
        let values = self.environment.iter().map(|(_, value)| value);
        let texts = self.arguments.iter().chain(values).chain([&self.stdin]);
        texts.chain(self.isolation.contents()).try_for_each(|bytes| to.write_all(bytes))?;
        to.flush()
    }

    pub(super) fn read(from: &mut impl Read) -> io::Result<Self> {
        let head: SpecHead = read_head(from)?;
        let mut left = MAX_PART_BYTES;
        let arguments = head
            .arguments
            .iter()
            .map(|length| read_bytes(from, *length, &mut left))
            .collect::<io::Result<_>>()?;
        let pair =
            |(name, length): (String, usize)| Ok((name, read_bytes(from, length, &mut left)?));
        let environment = head.environment.into_iter().map(pair).collect::<io::Result<_>>()?;
        let stdin = read_bytes(from, head.stdin, &mut left)?;
        let mut isolation = head.manner;
        if let ProcessIsolation::Confined(view) = &mut isolation {
            let contents = head.contents.iter().map(|length| read_bytes(from, *length, &mut left));
            view.set_contents(contents.collect::<io::Result<_>>()?);
        }
        Ok(Self {
            program: head.program,
            arguments,
            environment,
            directory: head.directory,
            root: head.root,
            identity: head.identity,
            umask: head.umask,
            stdin,
            output_limit: head.output_limit,
            timeout: head.timeout,
            isolation,
            leftovers: head.leftovers,
            control_group: head.control_group,
        })
    }
}

/// Writes the report of the helper.
pub(super) fn write_report(
    to: &mut impl Write,
    report: &Result<ProcessReport, HelperError>,
) -> io::Result<()> {
    let head = report.as_ref().map(|report| ReportHead {
        ended: report.ended,
        stdout: report.stdout.len(),
        stderr: report.stderr.len(),
        cut: report.cut,
        left_processes: report.left_processes,
        blocked: report.blocked.clone(),
        touched_watched: report.touched_watched,
        opened_moved_secret: report.opened_moved_secret,
    });
    write_head(to, &head)?;
    if let Ok(report) = report {
        to.write_all(&report.stdout)?;
        to.write_all(&report.stderr)?;
    }
    to.flush()
}

/// Reads the report of the helper.
pub(super) fn read_report(from: &mut impl Read) -> io::Result<Result<ProcessReport, HelperError>> {
    let head: Result<ReportHead, HelperError> = read_head(from)?;
    let head = match head {
        Ok(head) => head,
        Err(failure) => return Ok(Err(failure)),
    };
    let mut left = MAX_PART_BYTES;
    let stdout = read_bytes(from, head.stdout, &mut left)?;
    let stderr = read_bytes(from, head.stderr, &mut left)?;
    let ReportHead {
        ended,
        cut,
        left_processes,
        blocked,
        touched_watched,
        opened_moved_secret,
        ..
    } = head;
    Ok(Ok(ProcessReport {
        ended,
        stdout,
        stderr,
        cut,
        left_processes,
        blocked,
        touched_watched,
        opened_moved_secret,
    }))
}

fn write_head(to: &mut impl Write, head: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_vec(head)?;
    to.write_all(&(text.len() as u64).to_le_bytes())?;
    to.write_all(&text)
}

fn read_head<T: for<'a> Deserialize<'a>>(from: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 8];
    from.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    let text =
        read_bytes(from, usize::try_from(length).unwrap_or(usize::MAX), &mut { MAX_PART_BYTES })?;
    Ok(serde_json::from_slice(&text)?)
}

/// Reads `length` bytes, and subtracts them from the number of bytes `left` to read.
fn read_bytes(from: &mut impl Read, length: usize, left: &mut u64) -> io::Result<SensitiveBytes> {
    *left = left
        .checked_sub(length as u64)
        .ok_or_else(|| io::Error::other("a part exceeds the size limit"))?;
    let mut bytes = Zeroizing::new(vec![0; length]);
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::processes::native::{PlannedContent, PlannedKind, PlannedObject};

    fn planned(path: &str, content: &str) -> PlannedObject {
        let content =
            PlannedContent { bytes: Arc::new(Zeroizing::new(content.into())), is_secret: true };
        PlannedObject {
            path: path.into(),
            kind: PlannedKind::File(Some(content)),
            owner: None,
            group: None,
            mode: None,
        }
    }

    fn spec() -> ProcessSpec {
        ProcessSpec {
            program: "/bin/x".into(),
            arguments: vec![Zeroizing::new(b"a\xff".to_vec()), SensitiveBytes::default()],
            environment: vec![("K".into(), Zeroizing::new(b"v".to_vec()))],
            directory: "/".into(),
            root: None,
            identity: Some(ProcessCredentials { user: 1, group: 2, groups: vec![3] }),
            umask: 0o22,
            stdin: Zeroizing::new(b"in".to_vec()),
            output_limit: 9,
            timeout: Duration::from_millis(7),
            isolation: ProcessIsolation::Confined(PrivateCopy {
                objects: vec![planned("/a", "one"), planned("/b", "")],
                ..PrivateCopy::default()
            }),
            leftovers: Leftovers::End,
            control_group: None,
        }
    }

    #[test]
    fn spec_survives_round_trip() {
        let mut bytes = Vec::new();
        spec().write(&mut bytes).unwrap();
        let read = ProcessSpec::read(&mut bytes.as_slice()).unwrap();
        assert_eq!(read.isolation, spec().isolation);
        assert_eq!((read.arguments, read.environment), (spec().arguments, spec().environment));
        assert_eq!(
            (read.stdin.as_slice(), read.identity, read.timeout),
            (&b"in"[..], spec().identity, spec().timeout)
        );
        bytes.pop();
        assert!(ProcessSpec::read(&mut bytes.as_slice()).is_err(), "one byte is missing");
    }

    #[test]
    fn too_long_part_is_rejected() {
        let mut bytes = u64::MAX.to_le_bytes().to_vec();
        bytes.extend([0; 16]);
        assert_eq!(
            ProcessSpec::read(&mut bytes.as_slice()).err().unwrap().to_string(),
            "a part exceeds the size limit"
        );
    }

    #[test]
    fn failure_survives_round_trip() {
        let failure = HelperError::start("starting `/x`", rustix::io::Errno::NOENT);
        let mut bytes = Vec::new();
        write_report(&mut bytes, &Err(failure.clone())).unwrap();
        assert_eq!(read_report(&mut bytes.as_slice()).unwrap().err(), Some(failure));
    }
}
