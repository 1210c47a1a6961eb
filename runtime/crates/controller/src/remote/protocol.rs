//! Messages between a controller and `runtime serve`: one JSON document on each line.
//!
//! The controller sends a [`Request`], and waits for its [`Reply`]. Only [`Request::Interrupt`] may
//! come meanwhile. Both sides are the same version of the program.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use runtime_bundle::PartDigest;
use runtime_model::ids::OwnerName;
use serde::{Deserialize, Serialize};

/// Start of a line that holds a line of a command's standard output.
pub const STDOUT_PREFIX: u8 = b'>';

/// Starts of the lines that hold a piece of standard output and of standard error, in Base64.
pub const STREAM_PREFIXES: [u8; 2] = *b"12";

/// Start of a line that holds a line of a saved plan.
pub const PLAN_PREFIX: u8 = b'+';

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Status,
    /// Keeps other rollouts from this host until the session ends. `holder` describes the run, which may
    /// ask again over a new connection.
    Lock {
        holder: String,
    },
    /// Assembles the bundle whose OCI manifest has this digest and size. Each [`Reply::Need`] gets
    /// the parts as one gzip stream.
    Bundle {
        owner: OwnerName,
        digest: PartDigest,
        size: u64,
    },
    /// Keeps the parts of the bundle for later sessions. The secrets layer is never kept. Also records the
    /// safeguards of its manifest.
    Keep {
        except: BTreeSet<PartDigest>,
        owner: OwnerName,
        safeguards: Safeguards,
    },
    Run(Invocation),
    /// Sends SIGINT to the command that runs. It has no reply.
    Interrupt,
    /// Records whether `before` steps have begun whose `after` steps have not succeeded.
    MarkSteps {
        owner: OwnerName,
        are_open: bool,
    },
}

/// One command of the program.
#[derive(Default, Serialize, Deserialize)]
pub struct Invocation {
    pub arguments: Vec<String>,
    pub stdin: CommandInput,
    /// Text of the file for `--plan`.
    pub approved_plan: Option<String>,
    /// True to add `--out`, and to return that file.
    pub saves_plan: bool,
    /// True to send both outputs as they come, and as they are: see [`STREAM_PREFIXES`].
    pub streams: bool,
}

#[derive(Default, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandInput {
    #[default]
    Empty,
    Bundle,
    Text(String),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Done,
    Status(HostStatus),
    Need(Vec<PartDigest>),
    /// `code` is `None` after a signal.
    Exit {
        code: Option<i32>,
        stderr: String,
    },
    /// Another run, which the text describes, has the lock.
    Locked(String),
    Failed(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostStatus {
    /// Text that differs after each boot.
    pub boot_id: String,
    /// Manifests whose steps are open. See [`Request::MarkSteps`].
    pub open_steps: BTreeSet<OwnerName>,
    /// Safeguards of each manifest, as of its last apply.
    pub safeguards: BTreeMap<OwnerName, Safeguards>,
    pub phase: BootPhase,
    pub has_systemd: bool,
    /// Ports in the configuration of its `sshd`.
    pub ssh_ports: BTreeSet<u16>,
    /// Ids of the commits from which runs have revoked access.
    #[serde(default)]
    pub revoking_commits: BTreeSet<String>,
}

/// The parts of a manifest that keep a reboot from causing an outage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Safeguards {
    pub has_steps: bool,
    pub has_health_checks: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BootPhase {
    Starting,
    Running,
    /// It shuts down, or has scheduled that.
    Stopping,
}

/// Returns the line for a piece of a stream.
pub fn stream_line(prefix: u8, piece: &[u8]) -> Vec<u8> {
    [&[prefix], BASE64_STANDARD.encode(piece).as_bytes(), b"\n"].concat()
}
