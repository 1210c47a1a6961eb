//! Runs the node's own account tools.
//!
//! One function for each family of tools turns a change into a list of `ToolCommand`s, and
//! `run` runs them. Text from a guest cannot become an option. Names are checked earlier, and
//! every other text follows the option that takes it.

mod busybox;
mod run;
mod shadow;

use std::time::Instant;

pub(super) use run::query;
use zeroize::Zeroizing;

use super::change::{GroupChange, NewGroup, NewUser, UserChange};
use super::entry::{Group, Login, User};
use host_base::error::HostCallError;
use host_base::tree::root::Root;

/// Directories beneath the root that may contain the tools.
const TOOL_DIRECTORIES: [&str; 4] = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"];

/// Family of account tools.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ToolFamily {
    /// Shadow suite, with `useradd` and similar tools.
    Shadow,
    /// Applets of busybox.
    Busybox,
}

/// One program to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ToolCommand {
    /// Name of the tool.
    tool: &'static str,
    arguments: Vec<String>,
    /// Line for standard input, for a tool that sets a password.
    password: Option<PasswordLine>,
}

/// Password field that no password matches. With the `!` of the tools, an sshd without PAM would
/// refuse keys too.
const NO_PASSWORD: &str = "*";

/// Line that sets the password hash of a user. A locked one gets a `!` before the hash.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PasswordLine {
    name: String,
    locked: bool,
}

impl ToolCommand {
    fn new(tool: &'static str, arguments: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { tool, arguments: arguments.into_iter().map(Into::into).collect(), password: None }
    }

    /// Creates a step that sets the password of `name`. The runner adds the hash, or
    /// [`NO_PASSWORD`].
    fn password(name: &str, locked: bool) -> Self {
        let line = PasswordLine { name: name.to_owned(), locked };
        Self { tool: "chpasswd", arguments: vec!["-e".to_owned()], password: Some(line) }
    }
}

/// Change to make, with the state that was read just before.
#[derive(Debug)]
pub(super) enum AccountChange<'j> {
    CreateUser { name: &'j str, user: &'j NewUser },
    ChangeUser { name: &'j str, change: &'j UserChange, now: &'j User, login: Login },
    DeleteUser { name: &'j str },
    CreateGroup { name: &'j str, group: &'j NewGroup },
    ChangeGroup { name: &'j str, change: &'j GroupChange, now: &'j Group },
    DeleteGroup { name: &'j str },
}

/// Runs the tools beneath `root` that make the change, before `deadline`. `hash` is the new
/// password hash, if the change sets one.
pub(super) fn perform(
    root: &Root,
    account_change: &AccountChange<'_>,
    hash: Option<&Zeroizing<Vec<u8>>>,
    deadline: Instant,
) -> Result<(), HostCallError> {
    let family = family(root)?;
    let steps = match family {
        ToolFamily::Shadow => shadow::steps(account_change),
        ToolFamily::Busybox => busybox::steps(account_change)?,
    };
    let mut changed = false;
    for step in &steps {
        match run::step(root, family, step, hash, deadline) {
            Ok(()) => changed = true,
            // An earlier step has changed the node, so this error must not look like a refusal.
            Err(error) if changed && is_refusal(&error) => {
                return Err(HostCallError::Other(format!("the change is incomplete: {error}")));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns true if a call that fails with this error has changed nothing.
pub fn is_refusal(error: &HostCallError) -> bool {
    !matches!(error, HostCallError::Deadline | HostCallError::Other(_) | HostCallError::Trap(_))
}

/// Returns the family of the tools beneath `root`.
fn family(root: &Root) -> Result<ToolFamily, HostCallError> {
    if run::find(root, "useradd")?.is_some() {
        return Ok(ToolFamily::Shadow);
    }
    if run::find(root, "busybox")?.is_some() && run::find(root, "adduser")?.is_some() {
        return Ok(ToolFamily::Busybox);
    }
    Err(HostCallError::Unsupported(
        "changing accounts requires `useradd` or busybox's `adduser`, and this node has neither"
            .to_owned(),
    ))
}
