//! Specification of a program for the helper, and its report, as data and as bytes.
//!
//! The bytes are a length, and that many bytes in the format of `postcard`. They never leave this machine or this
//! version of the program.

use std::io::{self, Read, Write};
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

use super::view::PrivateCopy;

/// Name in the record for the interfaces, the firewall and the raw packets of the node.
pub const BLOCKED_NETWORK: &str = "the network";

/// Name in the record for new namespaces and mounts.
pub const BLOCKED_NAMESPACES: &str = "namespaces";

/// Name in the record for the list of processes.
pub const BLOCKED_PROCESSES: &str = "/proc";

/// Maximum size of a spec or report, in bytes.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// Bytes that may be sensitive. Clones share them, and the last one wipes their memory.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SensitiveBytes(Arc<Zeroizing<Vec<u8>>>);

impl SensitiveBytes {
    /// Takes the bytes over.
    pub fn new(bytes: impl Into<Zeroizing<Vec<u8>>>) -> Self {
        Self(Arc::new(bytes.into()))
    }
}

impl From<&str> for SensitiveBytes {
    fn from(text: &str) -> Self {
        Self::new(Vec::from(text))
    }
}

impl Deref for SensitiveBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl std::fmt::Debug for SensitiveBytes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(sensitive)")
    }
}

impl Serialize for SensitiveBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self)
    }
}

impl<'de> Deserialize<'de> for SensitiveBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // JSON has a list of numbers, from which no bytes can be borrowed.
        if deserializer.is_human_readable() {
            Vec::deserialize(deserializer)
        } else {
            <&[u8]>::deserialize(deserializer).map(Vec::from)
        }
        .map(Self::new)
    }
}

/// Program to run, with all its inputs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
#[expect(clippy::large_enum_variant, reason = "there is one for each program")]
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
#[derive(Serialize, Deserialize)]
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
    /// What a confined program could not reach, as in `finished.blocked` of the WIT.
    pub blocked: Vec<String>,
    /// What a confined program has looked for in vain, with [`PrivateCopy::named_paths`].
    pub blind_spot: Option<BlindSpot>,
    /// Feature of the kernel without which the sandbox has been made. A correct program may fail there.
    pub sandbox_lacks: Option<String>,
    /// True if a confined program may have read a file of [`PrivateCopy::watched`].
    pub touched_watched: bool,
    /// True if a confined program has opened a secret that is not in
    /// [`PrivateCopy::known_secret_files`]. `None` if the kernel does not say, as in a container
    /// with its own users.
    pub opened_moved_secret: Option<bool>,
}

/// Something that the node has, and that its copy does not show.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlindSpot {
    /// Completes the sentence "the sandbox cannot show …". Escaped.
    pub what: String,
    /// The same without any name that the program has chosen, such as "a device".
    pub kind: String,
    /// False if it may be an optional file, which the program has tried by itself.
    pub is_decisive: bool,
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
pub fn starting(program: &str) -> String {
    format!("starting `{program}`")
}

impl HelperError {
    /// Creates the error for a program that did not start.
    pub fn start(doing: impl Into<String>, errno: impl Into<io::Error>) -> Self {
        HelperError::Start { doing: doing.into(), errno: errno.into().raw_os_error().unwrap_or(0) }
    }

    /// Creates the error for a program that cannot be confined.
    pub fn confine(doing: impl Into<String>, why: impl ToString) -> Self {
        HelperError::Confine { doing: doing.into(), why: why.to_string() }
    }

    /// Creates any other error.
    pub fn other(doing: impl Into<String>, why: impl ToString) -> Self {
        HelperError::Other { doing: doing.into(), why: why.to_string() }
    }
}

/// Result of a program in its own namespaces, which their first process reports to the helper.
#[derive(Serialize, Deserialize)]
pub(super) struct ConfinedStatus {
    pub ended: ProcessStatus,
    /// See [`ProcessReport::blocked`].
    pub blocked: Vec<String>,
    pub blind_spot: Option<BlindSpot>,
    pub sandbox_lacks: Option<String>,
    /// See [`ProcessReport::opened_moved_secret`].
    pub opened_moved_secret: Option<bool>,
}

impl ConfinedStatus {
    /// Returns the status of a program of which only the end is known.
    pub fn of(ended: ProcessStatus) -> Self {
        Self {
            ended,
            blocked: Vec::new(),
            blind_spot: None,
            sandbox_lacks: None,
            opened_moved_secret: None,
        }
    }
}

/// Writes a spec or a report.
pub fn send(to: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    // A buffer that grows would leave copies of sensitive values behind.
    let size = postcard::serialized_size(message);
    let mut bytes = Zeroizing::new(vec![0; size.map_err(io::Error::other)?]);
    postcard::to_slice(message, &mut bytes).map_err(io::Error::other)?;
    to.write_all(&bytes.len().to_ne_bytes())?;
    to.write_all(&bytes)?;
    to.flush()
}

/// Reads what [`send`] has written, and no further byte.
pub(super) fn receive<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    let mut length = [0; size_of::<usize>()];
    from.read_exact(&mut length)?;
    let length = usize::from_ne_bytes(length);
    if length > MAX_MESSAGE_BYTES {
        return Err(io::Error::other("the message exceeds the size limit"));
    }
    let mut bytes = Zeroizing::new(vec![0; length]);
    from.read_exact(&mut bytes)?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_survives_round_trip() {
        let message = vec![SensitiveBytes::new(b"a\xff".to_vec()), SensitiveBytes::default()];
        let mut bytes = Vec::new();
        send(&mut bytes, &message).unwrap();
        assert_eq!(receive::<Vec<SensitiveBytes>>(&mut &bytes[..]).unwrap(), message);
        assert!(receive::<Vec<SensitiveBytes>>(&mut &bytes[..bytes.len() - 1]).is_err());
        let json = serde_json::to_string(&message).unwrap();
        assert_eq!(serde_json::from_str::<Vec<SensitiveBytes>>(&json).unwrap(), message);
    }

    #[test]
    fn too_long_message_is_rejected() {
        let error = receive::<()>(&mut &[0xff; 24][..]).unwrap_err();
        assert_eq!(error.to_string(), "the message exceeds the size limit");
    }
}
