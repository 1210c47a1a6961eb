//! Programs that the host runs for itself, with the rights of the run: tools of the node, and the
//! programs of custom facts.

use std::time::Duration;

use super::{
    Leftovers, PrivateCopy, ProcessIsolation, ProcessReport, ProcessSpec, RunError, Runner,
};
use crate::error::HostCallError;
use crate::tree::root::Root;

/// Umask of a program if its command sets none.
pub const DEFAULT_UMASK: u32 = 0o022;

/// Maximum number of bytes kept of each output stream.
pub const MAX_OUTPUT_BYTES: u32 = 1024 * 1024;

/// `PATH` of programs that the host runs for itself.
const TOOL_SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Default directories of secrets and state. Facts are public, so their programs see neither.
const PRIVATE_DIRECTORIES: [&str; 2] = ["/etc/runtime/secrets", "/var/lib/runtime"];

/// Runs a program of the node's owner, which cannot change anything. No module is involved.
pub fn run_query(
    root: &Root,
    runner: &Runner,
    program: String,
    timeout: Duration,
) -> Result<ProcessReport, RunError> {
    let view = PrivateCopy {
        hidden: PRIVATE_DIRECTORIES.map(Into::into).into(),
        ..PrivateCopy::default()
    };
    runner.run(&own_spec(root, &[program], timeout, ProcessIsolation::Confined(view))?)
}

/// Returns the spec for such a program. Its environment contains only `PATH`.
pub fn own_spec(
    root: &Root,
    command: &[String],
    timeout: Duration,
    isolation: ProcessIsolation,
) -> Result<ProcessSpec, RunError> {
    let root_error = |error: HostCallError| RunError::Helper {
        doing: "finding the root of the node".to_owned(),
        why: error.to_string(),
    };
    Ok(ProcessSpec {
        program: command.first().cloned().unwrap_or_default(),
        arguments: command.iter().skip(1).map(|word| word.as_str().into()).collect(),
        environment: vec![("PATH".to_owned(), TOOL_SEARCH_PATH.into())],
        directory: "/".to_owned(),
        root: if root.is_system() { None } else { Some(root.real_path().map_err(root_error)?) },
        identity: None,
        umask: DEFAULT_UMASK,
        stdin: Default::default(),
        output_limit: MAX_OUTPUT_BYTES,
        timeout,
        isolation,
        leftovers: Leftovers::End,
        control_group: None,
    })
}
