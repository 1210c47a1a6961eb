//! What only the client of an engine can do: ask credential helpers for a pull, and read options that have no translation.

use container_settings::{CreateRequest, Engine};
use host_base::error::HostCallError;
use host_base::native::own::own_spec;
use host_base::native::{ProcessIsolation, ProcessStatus};
use serde_json::json;

use super::api::{EngineApi, items, text};

const SEARCH_PATH: &str = "/usr/local/bin:/usr/bin:/bin:/snap/bin";

/// Exit code of `env` if it does not find a program.
const NOT_FOUND: u8 = 127;

impl EngineApi<'_> {
    fn run_client(
        &self,
        arguments: &[String],
        stdin: &str,
        variables: &[(&str, &str)],
    ) -> Result<(), HostCallError> {
        let name = self.engine.name();
        let line = [&["/usr/bin/env".to_owned(), name.to_owned()], arguments].concat();
        let report = own_spec(self.root, &line, self.remaining(), ProcessIsolation::Free).and_then(
            |mut spec| {
                let environment =
                    [("HOME", "/root"), ("PATH", SEARCH_PATH)].iter().chain(variables);
                spec.environment = environment
                    .map(|(name, value)| ((*name).to_owned(), (*value).into()))
                    .collect();
                spec.stdin = stdin.into();
                self.runner.run(&spec)
            },
        );
        let report =
            report.map_err(|error| self.failure(&format!("cannot run `{name}`: {error}")))?;
        match report.ended {
            ProcessStatus::Exited(0) => Ok(()),
            ProcessStatus::Exited(NOT_FOUND) => Err(HostCallError::WrongKind(format!(
                "`{name}` is not installed yet; check that a role or a resource installs its package"
            ))),
            ProcessStatus::TimedOut => Err(HostCallError::Deadline),
            _ => Err(self.failure(&format!(
                "`{name}` has failed: {}",
                String::from_utf8_lossy(&report.stderr)
            ))),
        }
    }

    /// Root may have selected another engine for the client, so each call names the socket.
    fn on_socket(&self, arguments: &[&str]) -> Vec<String> {
        let option = if self.engine == Engine::Docker { "--host" } else { "--url" };
        let socket = format!("{option}=unix://{}", self.engine.socket());
        [socket].into_iter().chain(arguments.iter().map(|word| (*word).to_owned())).collect()
    }

    pub fn pull(&self, image: &str) -> Result<(), HostCallError> {
        self.run_client(&self.on_socket(&["pull", "--quiet", "--", image]), "", &[])
    }

    /// Keeps the values of variables out of the arguments, which each user can read.
    pub(super) fn create_with_client(
        &self,
        name: &str,
        request: &CreateRequest,
    ) -> Result<(), HostCallError> {
        let body = &request.body;
        let mut file = String::new();
        let mut exported = Vec::new();
        for variable in items(&body["Env"]).map(text) {
            // A file of variables cannot hold a line break. The client looks up a name without a value in its own environment.
            let multiline =
                variable.split_once('=').filter(|(_, value)| value.contains(['\n', '\r']));
            file.extend([multiline.map_or(variable, |(name, _)| name), "\n"]);
            exported.extend(multiline);
        }
        let mut arguments = self.on_socket(&["create", "--name", name, "--env-file=/dev/stdin"]);
        arguments.extend(
            body["Labels"]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, value)| format!("--label={name}={}", text(value))),
        );
        arguments.extend(request.client_options.iter().flatten().cloned());
        arguments.extend(
            ["--", text(&body["Image"])]
                .into_iter()
                .chain(items(&body["Cmd"]).map(text))
                .map(str::to_owned),
        );
        self.run_client(&arguments, &file, &exported)
    }

    pub fn check_login(
        &self,
        registry: &str,
        username: &str,
        password: &str,
    ) -> Result<(), HostCallError> {
        if self.engine == Engine::Docker {
            let server =
                if registry == "docker.io" { "https://index.docker.io/v1/" } else { registry };
            return self
                .send(
                    "POST",
                    "/auth",
                    &json!({ "serveraddress": server, "username": username, "password": password }),
                )
                .map(drop);
        }
        // Quadlets need a login, but no socket. The client insists on storing the login, with the mode 0600.
        let file = format!("/run/runtime-login-{registry}");
        let arguments = [
            "login",
            "--authfile",
            &file,
            "--username",
            username,
            "--password-stdin",
            "--",
            registry,
        ];
        let result = self.run_client(&arguments.map(str::to_owned), password, &[]);
        let _ = rustix::fs::unlink(file.as_str());
        result
    }
}
