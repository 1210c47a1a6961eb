//! Attributes, outputs and capabilities that the module's `describe` returns.

use std::collections::BTreeMap;

use runtime_sdk::path::AbsolutePath;
use runtime_sdk::{Capability, Output, Presence, Principal};

use crate::desired::{ChangedIf, ShowOutput};
use crate::umask::Umask;
use crate::word::Word;

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Program to run, by its absolute path, and its arguments. No shell is involved: `*`, `$` and
    /// `;` are passed literally. Each argument may be sensitive. Cannot be combined with `shell`.
    pub command: Option<Vec<Word>>,
    /// Command line for `/bin/sh -c`, as one string: for pipes, variables and redirections. Cannot
    /// be combined with `command`.
    pub shell: Option<Word>,
    /// Absolute path that the command creates. The command runs only if nothing exists there. If
    /// the path is still missing afterwards, the resource fails. If the command fails or is
    /// interrupted after it has made the path, the resource is unresolved until you remove the
    /// path, or run `runtime recover --accept`.
    #[attribute(identity, exported)]
    pub creates: Option<AbsolutePath>,
    /// Guard: a program and its arguments. The command runs only if this program exits with code 0.
    /// The guard must only read: an apply runs it on the node itself.
    pub only_if: Option<Vec<Word>>,
    /// Guard: a program and its arguments. The command runs only if this program does not exit with
    /// code 0. After the command it must exit with code 0, or the resource fails. The guard must only
    /// read: an apply runs it on the node itself.
    pub unless: Option<Vec<Word>>,
    /// Program and arguments that roll the command back, in the same environment. `runtime undo`
    /// runs it, and so does `removed = "delete"` once the resource is no longer declared. Without
    /// it, the command cannot be undone. The log of the run keeps it with its sensitive values,
    /// like an old content.
    pub undo: Option<Vec<Word>>,
    /// `absent` runs `undo` instead, if `creates` or `unless` finds the effect of the command.
    /// Without these guards, it runs once.
    #[attribute(ensure)]
    pub ensure: Presence,
    /// Absolute paths of local sockets, or of directories with sockets, that `only_if` and `unless`
    /// may connect to in a plan: `["/run/postgresql"]` for `psql`, `["/run/dbus/system_bus_socket"]` for
    /// `systemctl`. A TCP server is written `"tcp:HOST:PORT"`. Guards also run in a plan, so list a socket only for guards that read and
    /// change nothing.
    #[attribute(identity)]
    pub sockets: Option<Vec<runtime_sdk::processes::Server>>,
    /// If true, the command runs only when a resource that this one subscribes to has changed.
    #[attribute(default = false)]
    pub refresh_only: bool,
    /// If true, the command runs in every run. Required for a command without a guard and without
    /// `refresh_only`.
    #[attribute(default = false)]
    pub always: bool,
    /// If true, other commands may run at the same time. Otherwise an apply runs one at a time,
    /// each with its guards.
    #[attribute(identity, default = false)]
    pub parallel: bool,
    /// Exit codes that count as success. Default: `[0]`.
    pub returns: Option<Vec<u8>>,
    /// A command that prints this text fails, even with exit code 0. So does one with more than 64 KiB
    /// in an output. The output must not be sensitive.
    pub failed_if: Option<String>,
    /// The command has changed something only if it prints this text. Otherwise the resource counts
    /// as unchanged, and subscribed resources are not refreshed. `false` is for commands that only
    /// read. An output of more than 64 KiB counts as a change.
    pub changed_if: Option<ChangedIf>,
    /// Environment of the command. Unless you set them, it also has `HOME`, `USER` and `LOGNAME` of its user,
    /// and a `PATH` with the system's own directories. Each value may be sensitive.
    #[attribute(alias = "env")]
    pub environment: Option<BTreeMap<String, Word>>,
    /// Working directory, an absolute path. Default: `/`.
    #[attribute(alias = "cwd")]
    pub directory: Option<AbsolutePath>,
    /// User that runs the command and its guards, with all groups of that user: a name or a numeric
    /// id. Names are looked up on the node.
    #[attribute(role = NeededUser)]
    pub user: Option<Principal>,
    /// Group that replaces the user's primary group: a name or a numeric id.
    #[attribute(role = NeededGroup)]
    pub group: Option<Principal>,
    /// Umask of the command, in octal digits: permission bits that new files do not get. Default:
    /// `0022`.
    pub umask: Option<Umask>,
    /// Text that the command reads from standard input. May be sensitive.
    pub stdin: Option<Word>,
    /// Maximum number of attempts until the command succeeds.
    #[attribute(default = 1)]
    pub tries: u32,
    /// Seconds to wait between two attempts.
    #[attribute(default = 0)]
    pub try_sleep: u32,
    /// Time limit of one attempt, in seconds. After that, the command is killed with all processes
    /// that it started, and is not tried again. A guard has this limit too, but at least 30 seconds.
    #[attribute(default = 300)]
    pub timeout: u32,
    /// If true, the output of the command is sensitive: it is neither shown nor stored in `stdout`
    /// for other resources. Always the case if the command received a sensitive value.
    #[attribute(default = false)]
    pub sensitive: bool,
    /// Condition for showing the output of the command: `on_failure`, `always` (after each
    /// execution) or `never`.
    #[attribute(default = ShowOutput::OnFailure)]
    pub show_output: ShowOutput,
}

pub fn capabilities() -> Vec<Capability> {
    vec![
        Capability::new("processes", "run", "*", "to run the declared command"),
        Capability::new("processes", "query", "*", "to run guards in the sandbox, as a plan does"),
        Capability::new("processes", "check", "*", "to run guards on the node itself, in an apply"),
        Capability::new(
            "processes",
            "connect",
            "*",
            "to let guards connect to the declared `sockets`",
        ),
        Capability::new("files", "read", "/**", "to check if the path in `creates` exists"),
        Capability::new(
            "accounts",
            "read",
            "*",
            "to look up the numeric ids of `user` and `group`",
        ),
    ]
}

pub fn outputs() -> Vec<Output> {
    vec![
        Output::string("stdout")
            .doc("Standard output of the last execution, at most 64 KiB, without trailing newlines. Empty if sensitive."),
        Output::integer("exit_code").doc("Exit code of the last execution."),
    ]
}

#[cfg(test)]
mod tests {
    use crate::Exec;

    #[test]
    fn description_is_valid() {
        runtime_sdk::testing::check_description::<Exec>();
    }
}
