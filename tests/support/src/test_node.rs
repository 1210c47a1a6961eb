//! An isolated node for one test: scratch root, state directory and empty environment.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::CommandOutput;

/// Commands that accept `--root` and `--state-dir`.
const NODE_COMMANDS: &[&str] =
    &["plan", "apply", "recover", "history", "show", "why", "disown", "undo"];

/// A working directory for commands, with a scratch root (`root`), a state directory (`state`) and
/// a home directory (`home`).
///
/// Commands do not depend on this computer: they run with an empty environment, and with root and
/// state as arguments.
#[derive(Debug)]
pub struct TestNode {
    program: PathBuf,
    directory: tempfile::TempDir,
}

impl TestNode {
    /// Creates a node for the executable `program`:
    /// `TestNode::new(env!("CARGO_BIN_EXE_runtime"))`.
    ///
    /// # Panics
    /// If its directories cannot be created.
    pub fn new(program: impl Into<PathBuf>) -> Self {
        let directory = tempfile::Builder::new()
            .prefix("runtime-test-")
            .tempdir()
            .expect("a temporary directory can be made");
        let node = Self { program: program.into(), directory };
        for name in ["root/etc", "home"] {
            fs::create_dir_all(node.path(name)).expect("a directory can be made");
        }
        let release = "ID=testos\nID_LIKE=debian\nVERSION_ID=\"12\"\nPRETTY_NAME=\"Test OS 12\"\n";
        node.write("root/etc/os-release", release);
        node.write("root/etc/hostname", "db1\n");
        node.write("root/etc/passwd", "root:x:0:0::/root:/bin/sh\nweb:x:33:33::/srv:/bin/false\n");
        node.write("root/etc/group", "root:x:0:\nweb:x:33:\n");
        node
    }

    /// Returns a path in the working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the root directory of the node.
    pub fn root(&self) -> PathBuf {
        self.path("root")
    }

    /// Returns the state directory, which the first run creates.
    pub fn state_dir(&self) -> PathBuf {
        self.path("state")
    }

    /// Writes a file in the working directory, and creates its parent directories.
    ///
    /// # Panics
    /// If the file cannot be written.
    #[track_caller]
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap_or(Path::new("/")))
            .expect("a directory can be made");
        fs::write(path, content).expect("a file can be written");
    }

    /// Returns the text of a file in the working directory.
    ///
    /// # Panics
    /// If the file cannot be read.
    #[track_caller]
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name))
            .unwrap_or_else(|error| panic!("cannot read `{name}`: {error}"))
    }

    /// Runs the program in the working directory. Adds `--root` and `--state-dir` to commands that
    /// accept them, unless the arguments contain them.
    ///
    /// # Panics
    /// If the program cannot be started.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> CommandOutput {
        let output = self.command(arguments).output().expect("the program can be started");
        CommandOutput::new(&output, &self.directory.path().display().to_string())
    }

    /// Returns the command that [`run`](Self::run) would run.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(arguments).current_dir(self.directory.path()).env_clear();
        command.env("HOME", self.path("home")).env("TMPDIR", self.path("home"));
        command.env("RUNTIME_CACHE_DIR", crate::code_cache::directory());
        let is_node_command = arguments.first().is_some_and(|name| NODE_COMMANDS.contains(name));
        if is_node_command && !arguments.contains(&"--root") {
            command.arg("--root").arg(self.root());
        }
        if is_node_command && !arguments.contains(&"--state-dir") {
            command.arg("--state-dir").arg(self.state_dir());
        }
        if arguments.first() == Some(&"facts") && !arguments.contains(&"--root") {
            command.arg("--root").arg(self.root());
        }
        command
    }
}
