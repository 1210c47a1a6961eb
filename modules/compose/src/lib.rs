//! Resource type `compose`: the containers of a project of Docker Compose.

use std::collections::BTreeSet;
use std::time::Duration;

use runtime_sdk::processes::{Status, pause};
use runtime_sdk::simple::*;
use runtime_sdk::{Facilities, log};

const ENVIRONMENT: &[&str] = &["HOME=/root", "PATH=/usr/local/bin:/usr/bin:/bin:/snap/bin"];
const SOCKET: &str = "/run/docker.sock";

const DOCKER: Tool = Tool::new(&["/usr/bin/env", "docker", "**"])
    .environment(ENVIRONMENT)
    .connect(SOCKET)
    .stdin()
    .unconfined();

/// The configuration has secrets. So this prints only the services with `restart: "no"`, and the line of an error.
const JOBS: Tool = Tool::new(&[
    "/bin/sh",
    "-ec",
    r#"config=$(docker "$@" config); printf '%s\n' "$config" | awk '/^  [^ ]/ { name = $1 } /^    restart: "no"$/ { print name }'"#,
    "sh",
    "**",
])
.environment(ENVIRONMENT)
.only_queries();

const EXISTS: Tool = Tool::new(&["/usr/bin/test", "-e", "*"]).only_queries();

const FORMAT: &str = concat!(
    "{{.Label \"com.docker.compose.service\"}}\t{{.Status}}\t{{.Label \"com.docker.compose.depends_on\"}}\t",
    "{{.Label \"com.docker.compose.project.config_files\"}}\t{{.Names}}"
);

/// Events of `--dry-run` that mean a change.
const CHANGES: [&str; 2] = ["Creating", "Recreate"];

/// The containers of a project of Docker Compose, up to date and running.
#[derive(Resource, Clone)]
#[resource(name = "compose")]
struct Project {
    /// Name of the project, as `docker compose ls` shows it.
    #[attribute(identity, exported)]
    name: String,
    /// Absolute path of the project's file on the node.
    #[attribute(identity, role = NeededPath)]
    path: String,
    /// Absolute paths of further files, which override the first. Default: `compose.override.yaml` for `compose.yaml`, if it exists.
    overrides: Option<Vec<String>>,
    /// Profiles to enable.
    profiles: Option<BTreeSet<String>>,
    /// Seconds in which started containers must become healthy. Default: 120.
    start_timeout: Option<u16>,
}

/// A container of the project.
struct Member {
    service: String,
    /// As in `docker ps`, such as `Up 2 seconds (healthy)`.
    status: String,
    depends_on: String,
    files: String,
    name: String,
}

impl Member {
    /// Leaves out what an undo has passed on standard input.
    fn files(&self) -> Vec<String> {
        self.files.split(',').filter(|path| !path.ends_with('-')).map(str::to_owned).collect()
    }
}

impl Project {
    fn arguments(&self, files: &[String], rest: &[&str]) -> Vec<String> {
        let start = ["compose", "--ansi", "never", "--project-name", &self.name];
        let files = files.iter().flat_map(|path| ["--file", path.as_str()]);
        let profiles = self.profiles.iter().flatten().flat_map(|name| ["--profile", name]);
        start
            .into_iter()
            .chain(files)
            .chain(profiles)
            .chain(rest.iter().copied())
            .map(str::to_owned)
            .collect()
    }

    fn declared_files(&self) -> Vec<String> {
        [&self.path].into_iter().chain(self.overrides.iter().flatten()).cloned().collect()
    }

    /// Adds the file that `docker compose up` would read by itself.
    fn files(&self) -> Result<Vec<String>> {
        let mut files = self.declared_files();
        let start = self.path.rsplit_once('.').map(|(start, _)| start);
        if let Some(start) =
            start.filter(|start| start.ends_with("compose") && self.overrides.is_none())
        {
            for path in ["yml", "yaml"].map(|extension| format!("{start}.override.{extension}")) {
                if files.len() == 1 && EXISTS.with([&path]).exit_code()? == 0 {
                    files.push(path);
                }
            }
        }
        Ok(files)
    }

    fn compose(&self, rest: &[&str]) -> Result<Call> {
        Ok(DOCKER.with(self.arguments(&self.files()?, rest)))
    }

    /// Returns the containers whose service is not in the files, or in no enabled profile.
    fn orphans<'m>(&self, members: &'m [Member]) -> Result<Vec<&'m Member>> {
        let services = self.compose(&["config", "--services"])?.offline().query()?;
        Ok(members
            .iter()
            .filter(|member| !services.lines().any(|name| name == member.service))
            .collect())
    }

    fn members(&self) -> Result<Vec<Member>> {
        let project = format!("--filter=label=com.docker.compose.project={}", self.name);
        let call = DOCKER
            .with([
                "ps",
                "--all",
                &project,
                "--filter=label=com.docker.compose.oneoff=False",
                "--format",
                FORMAT,
            ])
            .offline();
        let finished = call.try_query()?;
        if finished.status == Status::Exited(127)
            || String::from_utf8_lossy(&finished.stderr).contains("annot connect")
        {
            return Err(Error::NotReady(
                "Docker does not answer; declare its packages, and its service as running"
                    .to_owned(),
            ));
        }
        let listed = String::from_utf8_lossy(&call.require_success(finished)?.stdout).into_owned();
        let member = |line: &str| {
            let [service, status, depends_on, files, name] =
                Vec::from_iter(line.split('\t').map(str::to_owned)).try_into().ok()?;
            Some(Member { service, status, depends_on, files, name })
        };
        Ok(listed.lines().filter_map(member).collect())
    }

    /// Returns the services that may end: those with `restart: "no"`. Fails if a file of the project is wrong.
    fn jobs(&self) -> Result<Vec<String>> {
        let finished = JOBS.with(self.arguments(&self.files()?, &[])).offline().try_query()?;
        let error = finished.last_words(600).unwrap_or_default();
        if finished.status == Status::Exited(0) {
            return Ok(String::from_utf8_lossy(&finished.stdout)
                .lines()
                .map(|line| line.trim_matches([':', '"']).to_owned())
                .collect());
        }
        Err(Error::NotReady(
            match error.contains("unknown flag") || error.contains("not a docker command") {
                true => "`docker compose` is not installed yet; the manifest needs its package"
                    .to_owned(),
                false => format!("`docker compose config` fails: {error}"),
            },
        ))
    }

    /// Returns each container that neither runs well nor has done its job, with its status.
    fn troubled(members: &[Member], jobs: &[String]) -> Vec<String> {
        let is_job = |member: &Member| {
            let awaited = format!("{}:service_completed_successfully", member.service);
            let is_awaited =
                |other: &Member| other.depends_on.split(',').any(|it| it.starts_with(&awaited));
            jobs.contains(&member.service) || members.iter().any(is_awaited)
        };
        let state =
            |member: &Member| match member.status.split_once(' ').unwrap_or((&member.status, "")) {
                ("Exited", code) if code.starts_with("(0)") && is_job(member) => None,
                ("Up", rest) if rest.ends_with("(unhealthy)") => Some("is unhealthy"),
                ("Up", rest) if rest.ends_with("(Paused)") => Some("is paused"),
                ("Up", _) => None,
                ("Restarting", _) => Some("restarts again and again"),
                _ => Some("does not run"),
            };
        members
            .iter()
            .filter_map(|member| Some(format!("{} {}", member.name, state(member)?)))
            .collect()
    }

    /// Returns what `up` would do. Compose itself decides which containers are outdated.
    fn pending(&self, members: &[Member]) -> Result<BTreeSet<String>> {
        let mut pending = BTreeSet::from_iter(Self::troubled(members, &self.jobs()?));
        let call = self.compose(&["--dry-run", "create", "--no-build", "--pull=never"])?.offline();
        let finished = call.try_query()?;
        let output = String::from_utf8_lossy(&[&finished.stdout[..], &finished.stderr].concat())
            .into_owned();
        // A dry run fails when it copies an inline `config` into a container that it has only pretended to create.
        if !output.contains("Could not find the file / in container")
            || !CHANGES.iter().any(|it| output.contains(it))
        {
            call.require_success(finished)?;
        }
        for line in output.lines() {
            if let [.., "Container", name, event] = line.split_whitespace().collect::<Vec<_>>()[..]
                && let Some(index) = CHANGES.iter().position(|change| *change == event)
            {
                pending.insert(format!("{name} {}", ["is missing", "is outdated"][index]));
            }
        }
        pending.extend(
            self.orphans(members)?.iter().map(|member| format!("{} has no service", member.name)),
        );
        let files = self.files()?;
        if !pending.is_empty() {
            let dropped =
                members.iter().flat_map(Member::files).filter(|path| !files.contains(path));
            pending.extend(dropped.map(|path| format!("{path} is no longer used")));
        }
        Ok(pending)
    }

    /// Waits until all containers have been running and healthy for a second.
    fn await_health(&self) -> Result<()> {
        let (jobs, mut was_well) = (self.jobs()?, false);
        for _ in 0..=self.start_timeout.unwrap_or(120) {
            pause(1_000)?;
            let members = self.members()?;
            if let [first, ..] = &Self::troubled(&members, &jobs)[..] {
                let hint = format!(
                    "read its log: `docker logs {}`; a service that is meant to end needs `restart: \"no\"`",
                    first.split(' ').next().unwrap_or_default()
                );
                return Err(Diagnostic::new(format!("the container {first}")).hint(hint).into());
            }
            let is_busy = |member: &Member| {
                member.status.ends_with("(health: starting)")
                    || (member.status.starts_with("Up")
                        && jobs.contains(&member.service)
                        && !was_well)
            };
            if was_well && !members.iter().any(is_busy) {
                return Ok(());
            }
            was_well = true;
        }
        Err(Diagnostic::new("the containers are not healthy in time")
            .hint("raise `start_timeout`, or shorten the interval of their health checks")
            .into())
    }

    /// Returns a file for Compose that gives new containers the anonymous volumes of the `removed` ones.
    fn volumes_to_reattach(removed: &[&Member]) -> Result<Option<String>> {
        const MOUNTS: &str = "{{range .Mounts}}{{if eq (len .Name) 64}}{{.Name}}:{{println .Destination}}{{end}}{{end}}";
        let mut file = serde_json::json!({});
        for member in removed {
            let mounts =
                DOCKER.with(["container", "inspect", "--format", MOUNTS, &member.name]).query()?;
            for (volume, target) in mounts.lines().filter_map(|line| line.split_once(':')) {
                log::info(&format!(
                    "the data of `{target}` in {} is kept in the volume {volume}",
                    member.name
                ));
                file["services"][&member.service]["volumes"] = mounts.trim().lines().collect();
                file["volumes"][volume]["external"] = true.into();
            }
        }
        Ok(file.get("volumes").is_some().then(|| file.to_string()))
    }

    /// An undo restores the files first, and Compose then brings the containers in line with them.
    fn restore_on_undo(&self, members: &[Member], removed: &[&Member]) -> Result<()> {
        let Some(member) = members.first() else { return self.down().on_undo() };
        let volumes = Self::volumes_to_reattach(removed)?;
        let files =
            [member.files(), Vec::from_iter(volumes.iter().map(|_| "-".to_owned()))].concat();
        let was_stopped = !members.iter().any(|member| member.status.starts_with("Up"));
        if was_stopped && removed.len() < members.len() {
            DOCKER.with(self.arguments(&[], &["stop"])).on_undo()?;
        }
        let up = ["up", if was_stopped { "--no-start" } else { "--detach" }, "--remove-orphans"];
        // A service of a profile starts only if it is named.
        let services = BTreeSet::from_iter(members.iter().map(|member| member.service.as_str()));
        let call =
            DOCKER.with(self.arguments(&files, &Vec::from_iter(up.into_iter().chain(services))));
        call.stdin(volumes.unwrap_or_default()).after_undo()
    }

    /// Needs no file, and keeps all volumes.
    fn down(&self) -> Call {
        DOCKER.with(self.arguments(&[], &["down", "--remove-orphans"]))
    }
}

impl Simple for Project {
    const NEEDS: &[Need] = &[
        DOCKER.need(),
        JOBS.need(),
        EXISTS.need(),
        Need::UNDO,
        Need::input("path"),
        Need::secret_files("/**"),
    ];
    const TIMEOUT: Duration = Duration::from_secs(30 * 60);
    const ACCEPTS_REFRESH: bool = true;
    const UNNAMING: &[&str] = &["path"];

    fn facilities(&self) -> Facilities {
        Facilities::KERNEL | Facilities::NETWORK
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_name =
            |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "_-".contains(it);
        require(
            self.name.chars().all(is_name) && self.name.starts_with(char::is_alphanumeric),
            "name",
            "must have only lower-case letters, digits, `_` and `-`",
        )?;
        self.overrides.iter().flatten().try_for_each(|path| {
            runtime_sdk::path::check(path).map_err(|error| error.at("overrides"))
        })
    }

    fn orders(&self) -> Vec<Order> {
        let directories = self
            .declared_files()
            .into_iter()
            .filter_map(|path| Some(Order::after_entries(path.rsplit_once('/')?.0)));
        directories
            .chain([
                Order::after("service", &["docker.service".into()]),
                Order::after_all("registry_login"),
            ])
            .collect()
    }

    fn exists(&self) -> Result<bool> {
        Ok(!self.members()?.is_empty())
    }

    fn get(&self) -> Result<Option<Self>> {
        let members = self.members()?;
        if members.is_empty() {
            return self.jobs().map(|_| None);
        }
        let pending = Vec::from_iter(self.pending(&members)?);
        let path = if pending.is_empty() {
            self.path.clone()
        } else {
            format!("({})", pending.join(", "))
        };
        Ok(Some(Self { path, ..self.clone() }))
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let members = self.members()?;
        let orphans = self.orphans(&members)?;
        self.restore_on_undo(&members, &orphans)?;
        for member in members
            .iter()
            .filter(|it| it.status.ends_with("(Paused)") || it.status.ends_with("(unhealthy)"))
        {
            DOCKER
                .with([
                    if member.status.ends_with("(Paused)") { "unpause" } else { "restart" },
                    &member.name,
                ])
                .run()?;
        }
        for member in orphans {
            DOCKER.with(["stop", &member.name]).run()?;
            DOCKER.with(["rm", &member.name]).run()?;
        }
        self.compose(&["up", "--detach", "--quiet-pull"])?.run()?;
        self.await_health()
    }

    fn delete(&self) -> Result<()> {
        let members = self.members()?;
        self.restore_on_undo(&members, &Vec::from_iter(&members))?;
        self.down().run()
    }

    fn refresh(&self) -> Result<()> {
        self.compose(&["up", "--detach", "--quiet-pull", "--build", "--force-recreate"])?.run()?;
        self.await_health()
    }
}
