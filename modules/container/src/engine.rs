//! Runs scripts with the functions of `functions.sh` against Docker or podman.

use runtime_sdk::processes::Status;
use runtime_sdk::simple::*;

pub const SHELL: Tool = Tool::new(&["/bin/sh", "-es", "**"])
    .environment(&["HOME=/root", "PATH=/usr/local/bin:/usr/bin:/bin:/snap/bin"])
    .connect("/run/**")
    .stdin()
    .unconfined();

/// Exit code of a shell that does not find a program.
const NOT_FOUND: u8 = 127;

#[derive(AttributeType, Clone, Copy, PartialEq, Eq, Debug)]
pub enum Engine {
    Docker,
    Podman,
}

impl Engine {
    pub fn name(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Podman => "podman",
        }
    }

    /// podman cannot run in the sandbox, and the host would end the containers that it starts. So it is asked
    /// through its socket too.
    fn socket(self) -> &'static str {
        match self {
            Self::Docker => "/run/docker.sock",
            Self::Podman => "/run/podman/podman.sock",
        }
    }

    pub fn unit(self) -> &'static str {
        match self {
            Self::Docker => "docker.service",
            Self::Podman => "podman.socket",
        }
    }

    /// Returns the call of a script for the container `name`. `purpose` is what an undo shows of it.
    pub fn script(self, name: &str, purpose: &str, body: impl Into<Text>) -> Call {
        let functions = include_str!("functions.sh");
        // The braces make the shell read the whole script before a program can take its input.
        let mut text = Text::from(format!(
            "engine={} name={}\n{functions}\n{{\n",
            self.name(),
            shell_quoted(name)
        ));
        text.parts.extend(body.into().parts);
        SHELL
            .with([purpose, "container", name])
            .stdin(text.plain("\n} < /dev/null\n"))
            .connect(self.socket())
    }

    /// Returns the output of a script that only reads.
    pub fn query(self, name: &str, body: impl Into<Text>) -> Result<String> {
        let call = self.script(name, "read", body).offline();
        let finished = call.try_query()?;
        let (engine, unit) = (self.name(), self.unit());
        match finished.status {
            Status::Exited(NOT_FOUND) => Err(Error::NotReady(format!(
                "`{engine}` is not installed yet; the manifest needs its package"
            ))),
            Status::Exited(1..)
                if String::from_utf8_lossy(&finished.stderr).contains("annot connect") =>
            {
                Err(Error::NotReady(format!(
                    "{engine} does not answer; declare the service `{unit}` as running"
                )))
            }
            _ => Ok(String::from_utf8_lossy(&call.require_success(finished)?.stdout).into_owned()),
        }
    }
}

/// Returns a line of a script that calls `function` with these words.
pub fn line(function: &str, words: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    words
        .into_iter()
        .fold(function.to_owned(), |line, word| line + " " + &shell_quoted(word.as_ref()))
        + "\n"
}
