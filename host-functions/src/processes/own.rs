//! Programs that the host runs for itself, with the rights of the run: tools of the node, and the
//! programs of custom facts.

use std::time::Duration;

use super::command::{DEFAULT_UMASK, MAX_OUTPUT_BYTES};
use super::native::{
    Leftovers, PrivateCopy, ProcessIsolation, ProcessReport, ProcessSpec, RunError, Runner,
};
use crate::context::HostContext;
use crate::error::HostCallError;
use crate::tree::root::Root;

/// `PATH` of programs that the host runs for itself.
const TOOL_SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Default directories of secrets and state. Facts are public, so their programs see neither.
const PRIVATE_DIRECTORIES: [&str; 2] = ["/etc/runtime/secrets", "/var/lib/runtime"];

impl HostContext {
    /// Runs a system tool that a host function needs, with the rights of the run.
    pub(crate) fn run_tool(&self, command: &[&str]) -> Result<ProcessReport, RunError> {
        let command: Vec<String> = command.iter().map(|word| (*word).to_owned()).collect();
        let node = self.node();
        node.runner().run(&own_spec(
            node.root(),
            &command,
            self.remaining(),
            ProcessIsolation::Free,
        )?)
    }
}

/// Runs a program of the node's owner, which cannot change anything. No module is involved.
pub(crate) fn run_query(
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
pub(crate) fn own_spec(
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
