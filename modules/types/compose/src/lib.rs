//! Resource type `compose`: the containers of a project of Docker Compose.

mod inputs;

use std::collections::BTreeSet;
use std::time::Duration;

use container_settings::unsaved;
use firewalls::published::{self, WantedPort};
use runtime_sdk::processes::{Finished, Status, pause};
use runtime_sdk::simple::*;
use runtime_sdk::unstable::tools::{PathUse, declare_path};
use runtime_sdk::{Facilities, log};

const ENVIRONMENT: &[&str] = &["HOME=/root", "PATH=/usr/local/bin:/usr/bin:/bin:/snap/bin"];
const SOCKET: &str = "/run/docker.sock";

const DOCKER: Tool = Tool::new(&["/usr/bin/env", "docker", "**"])
    .environment(ENVIRONMENT)
    .connect(SOCKET)
    .stdin()
    .unconfined();

/// Starts of the errors of `docker compose config` that repeat no value. Other errors can quote a part of a secret.
const ERRORS_WITHOUT_VALUES: [&str; 5] =
    ["env file ", "open /", "stat /", "validating /", "yaml: line "];

const EXISTS: Tool = Tool::new(&["/usr/bin/test", "-e", "*"]).only_queries();

/// A label can have any character.
const FORMAT: &str = concat!(
    r#"[{{json (.Label "com.docker.compose.service")}},{{json .Status}},{{json (.Label "com.docker.compose.depends_on")}},"#,
    r#"{{json (.Label "com.docker.compose.project.config_files")}},{{json .Names}}]"#
);

/// Length of the id of an image, as `docker images` prints it.
const SHORT_ID_LENGTH: usize = 12;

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
    /// Absolute paths of further files, which override the first. List `compose.override.yaml` here too.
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

    /// Returns true if an undo may start this container again. The run may already have replaced the files that it came
    /// from, so this asks the engine.
    fn is_safe_to_restore(&self) -> Result<bool> {
        const IMAGE_AND_MOUNTS: &str = r#"{{println .Image}}{{range .Mounts}}{{if eq .Type "bind"}}{{println .Source}}{{end}}{{end}}"#;
        let found = DOCKER
            .with(["container", "inspect", "--format", IMAGE_AND_MOUNTS, &self.name])
            .query()?;
        let (image, mounts) = found.split_once('\n').unwrap_or((&found, ""));

        // A container inherits the labels of its image, whose author could so name the files that the undo starts.
        let labels =
            DOCKER.with(["image", "inspect", "--format={{json .Config}}", image]).query()?;
        let config: Value = serde_json::from_str(&labels).map_err(|_| {
            Error::new(format!(
                "`docker image inspect {image}` prints no JSON; check that command by hand"
            ))
        })?;
        let has_label_of_image =
            !config["Labels"]["com.docker.compose.project.config_files"].is_null();

        Ok(!has_label_of_image && !mounts.lines().any(can_be_redirected))
    }

    /// Returns the first paths with data outside the container's volumes.
    fn unsaved_paths(&self, model: &Model) -> Result<Vec<String>> {
        const MOUNT_POINTS: &str = "{{range .Mounts}}{{println .Destination}}{{end}}{{range $path, $_ := .HostConfig.Tmpfs}}{{println $path}}{{end}}";
        let changes = DOCKER.with(["container", "diff", &self.name]).offline().query()?;
        let changes = changes.lines().filter_map(|line| line.split_once(' '));
        let mounts = DOCKER.with(["container", "inspect", "--format", MOUNT_POINTS, &self.name]);
        let mut provided: Vec<_> = mounts.offline().query()?.lines().map(str::to_owned).collect();
        // Compose copies an inline `config` into each new container.
        for config in model.services[&self.service]["configs"].as_array().into_iter().flatten() {
            let target = config["target"].as_str().or(config["source"].as_str());
            provided.extend(target.map(|path| format!("/{}", path.trim_start_matches('/'))));
        }
        let provided = provided.iter().map(String::as_str).collect();
        Ok(unsaved::paths(changes.map(|(kind, path)| (path, kind == "D")), &provided))
    }
}

/// The project as Compose reads it.
struct Model {
    files: Vec<String>,
    /// The services of the enabled profiles, by name. They may have secrets.
    services: Value,
    /// A path that another user can replace with a link.
    exposed_mount: Option<String>,
}

impl Model {
    /// Fails if the project must not be started. A project that runs can stay, and can be removed.
    fn check_mounts(&self) -> Result<()> {
        self.exposed_mount.as_ref().map_or(Ok(()), |path| {
            Err(Error::new(container_settings::replaceable_mount_error(path)))
        })
    }

    /// Warns of each port that the next start of `project` opens past the firewall.
    fn warn_of_new_ports(&self, project: &str) -> Result<()> {
        let mut ports = Vec::new();
        for (name, service) in self.services.as_object().into_iter().flatten() {
            let container = service["container_name"]
                .as_str()
                .map_or_else(|| format!("{project}-{name}-1"), str::to_owned);
            for port in service["ports"].as_array().into_iter().flatten() {
                let text = |field: &str| match &port[field] {
                    Value::Number(number) => number.to_string(),
                    value => value.as_str().unwrap_or_default().to_owned(),
                };
                ports.push(WantedPort {
                    container: container.clone(),
                    address: text("host_ip"),
                    outer: text("published"),
                    inner: text("target"),
                    protocol: port["protocol"].as_str().unwrap_or("tcp").to_owned(),
                });
            }
        }
        published::warn_of_new_ports(ports)
    }

    /// Returns true for a service that may end.
    fn is_job(&self, member: &Member) -> bool {
        self.services[&member.service]["restart"] == "no"
    }

    fn has(&self, member: &Member) -> bool {
        self.services.get(&member.service).is_some()
    }
}

/// Fails without the values of the project's variables, and without the warnings in which Compose takes the rest of a
/// password after a `$` for the name of a variable.
fn require_success(model: &Model, call: &Call, mut finished: Finished) -> Result<()> {
    if finished.status == Status::Exited(0) {
        return Ok(());
    }
    let output =
        String::from_utf8_lossy(&[std::mem::take(&mut finished.stdout), finished.stderr].concat())
            .into_owned();
    let output: String =
        output.split_inclusive('\n').filter(|line| !line.contains("variable is not set")).collect();
    let variables = inputs::read(&format!("{}/.env", inputs::directory_of(&model.files[0])))?;
    let values = variables
        .lines()
        .filter_map(|line| Some(line.split_once('=')?.1.trim().trim_matches(['"', '\''])));
    finished.stderr = values
        .filter(|value| value.len() >= 5)
        .fold(output, |output, value| output.replace(value, "(a value of .env)"))
        .into();
    call.require_success(finished).map(drop)
}

fn declare(path: &str, usage: &PathUse) -> Result<()> {
    // The kernel goes up from the target of a link, so the path could lead elsewhere than its text says.
    if path.split('/').any(|name| name == "..") {
        return Err(Error::new(format!("the absolute path `{path}` has `..`; write it without")));
    }
    declare_path(&container_settings::syntax::normal_path(path), usage)
        .map_err(|error| Error::of_host("run Compose", &error))
}

/// Returns true if another user could put a link at a path that a container mounts.
fn can_be_redirected(path: &str) -> bool {
    let is_of_others = |path| declare(path, &inputs::trusted()).is_err();
    !container_settings::exposes_node(path)
        && is_of_others(path)
        && is_of_others(inputs::directory_of(path))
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

    /// Any image can have the labels of this project. So a label can name only a declared file, or a file beside the first.
    fn is_own_file(&self, path: &String) -> bool {
        self.declared_files().contains(path)
            || inputs::directory_of(path) == inputs::directory_of(&self.path)
    }

    fn up(&self, model: &Model, options: &[&str]) -> Result<()> {
        let call = self.compose(model, &[&["up", "--detach", "--quiet-pull"], options].concat());
        require_success(model, &call, call.try_run()?)?;
        self.await_health(model)
    }

    /// Returns the declared files. A project that already runs with the usual override keeps that file.
    fn files(&self, members: &[Member]) -> Result<Vec<String>> {
        let mut files = self.declared_files();
        if self.overrides.is_some() {
            return Ok(files);
        }
        let start = self
            .path
            .rsplit_once('.')
            .map(|(start, _)| start)
            .filter(|start| start.ends_with("compose"));
        let usual: BTreeSet<_> = start
            .iter()
            .flat_map(|start| {
                ["yml", "yaml"].map(|extension| format!("{start}.override.{extension}"))
            })
            .collect();
        let in_use =
            members.iter().map(Member::files).filter(|files| files.first() == Some(&self.path));
        let in_use: BTreeSet<_> = in_use.flat_map(|files| files.into_iter().skip(1)).collect();
        for path in usual.union(&in_use) {
            if EXISTS.with([path]).exit_code()? != 0 {
                continue;
            }
            if !(usual.contains(path) && in_use.contains(path)) {
                return Err(Diagnostic::new(format!(
                    "`{path}` belongs to the project, but is not declared"
                ))
                .hint("list that file in `overrides`, or write `overrides = []`")
                .into());
            }
            files.push(path.clone());
        }
        Ok(files)
    }

    fn compose(&self, model: &Model, rest: &[&str]) -> Call {
        DOCKER.with(self.arguments(&model.files, rest))
    }

    /// Returns the containers whose service is not in the files. Those of another profile are not this resource's business.
    fn orphans<'m>(&self, model: &Model, members: &'m [Member]) -> Result<Vec<&'m Member>> {
        let mut others: Vec<_> = members.iter().filter(|member| !model.has(member)).collect();
        if !others.is_empty() {
            let services =
                self.compose(model, &["--profile=*", "config", "--services"]).offline().query()?;
            others.retain(|member| !services.lines().any(|name| name == member.service));
        }
        Ok(others)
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
                "Docker does not answer; check that a role or a resource installs it, and starts its service"
                    .to_owned(),
            ));
        }
        let listed = String::from_utf8_lossy(&call.require_success(finished)?.stdout).into_owned();
        let member = |line: &str| {
            let [service, status, depends_on, files, name]: [String; 5] =
                serde_json::from_str(line).ok()?;
            Some(Member { service, status, depends_on, files, name })
        };
        Ok(listed.lines().filter_map(member).collect())
    }

    /// Reads the project. Fails if one of its files is wrong, or if another user can change one.
    fn model(&self, members: &[Member]) -> Result<Model> {
        let files = self.files(members)?;
        let read_files = inputs::declare_all(&files)?;
        let call = DOCKER.with(self.arguments(&files, &["config", "--format=json"])).offline();
        let finished = match call.try_query() {
            Ok(finished) if finished.status == Status::Exited(0) => finished,
            Err(denied @ Error::Denied(_)) => return Err(denied),
            failed => {
                let error = failed
                    .map(|finished| String::from_utf8_lossy(&finished.stderr).into_owned())
                    .unwrap_or_default();
                if error.contains("unknown flag") || error.contains("not a docker command") {
                    return Err(Error::NotReady(
                        "`docker compose` is not installed yet; check that a role or a resource installs its package"
                            .to_owned(),
                    ));
                }
                let error = match error
                    .lines()
                    .find(|line| ERRORS_WITHOUT_VALUES.iter().any(|start| line.starts_with(start)))
                {
                    Some(line) => line,
                    None => call
                        .withhold()
                        .exit_code()
                        .map(|_| "its message may quote a secret, and `--reveal` shows it")?,
                };
                return Err(Error::NotReady(format!("`docker compose config` fails: {error}")));
            }
        };
        let mut config: Value = serde_json::from_slice(&finished.stdout)
            .map_err(|_| Error::new("`docker compose config` prints no JSON"))?;
        inputs::mounted_paths(&config).try_for_each(|path| declare(path, &PathUse::Data))?;
        inputs::refuse_writable_files(&config, &read_files)?;
        let exposed_mount =
            inputs::mounted_paths(&config).find(|path| can_be_redirected(path)).map(str::to_owned);
        Ok(Model { files, exposed_mount, services: config["services"].take() })
    }

    /// Returns each container that neither runs well nor has done its job, with its status.
    fn troubled(members: &[Member], model: &Model) -> Vec<String> {
        let is_job = |member: &Member| {
            let awaited = format!("{}:service_completed_successfully", member.service);
            let is_awaited = |other: &Member| {
                other.depends_on.split(',').any(|dependency| dependency.starts_with(&awaited))
            };
            model.is_job(member) || members.iter().any(is_awaited)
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
            .filter(|member| model.has(member))
            .filter_map(|member| Some(format!("{} {}", member.name, state(member)?)))
            .collect()
    }

    /// Returns what `up` would do. Compose itself decides which containers are outdated.
    fn pending(&self, members: &[Member]) -> Result<BTreeSet<String>> {
        let model = &self.model(members)?;
        let mut pending: BTreeSet<_> = Self::troubled(members, model).into_iter().collect();
        let call =
            self.compose(model, &["--dry-run", "create", "--no-build", "--pull=never"]).offline();
        let finished = call.try_query()?;
        let output = String::from_utf8_lossy(&[&finished.stdout[..], &finished.stderr].concat())
            .into_owned();
        // A dry run fails when it copies an inline `config` into a container that it has only pretended to create.
        if !output.contains("Could not find the file / in container")
            || !CHANGES.iter().any(|change| output.contains(change))
        {
            require_success(model, &call, finished)?;
        }
        let mut replaced = BTreeSet::new();
        for line in output.lines() {
            if let [.., "Container", name, event] = line.split_whitespace().collect::<Vec<_>>()[..]
                && let Some(index) = CHANGES.iter().position(|change| *change == event)
            {
                pending.insert(format!("{name} {}", ["is missing", "is outdated"][index]));
                replaced.insert(name);
            }
        }
        for orphan in self.orphans(model, members)? {
            pending.insert(format!("{} has no service", orphan.name));
            replaced.insert(&orphan.name);
        }
        // A dry run does not report that it would scale a service down.
        for (name, service) in model.services.as_object().into_iter().flatten() {
            let wanted = service["scale"].as_u64().or(service["deploy"]["replicas"].as_u64());
            let found = members.iter().filter(|member| member.service == *name).count();
            if found as u64 > wanted.unwrap_or(1) {
                pending.insert(format!("{name} has too many containers: {found}"));
            }
        }
        Self::report_unsaved_data(members, model, &replaced);
        if !pending.is_empty() {
            model.warn_of_new_ports(&self.name)?;
            let dropped =
                members.iter().flat_map(Member::files).filter(|path| !model.files.contains(path));
            pending.extend(dropped.map(|path| format!("{path} is no longer used")));
        }
        Ok(pending)
    }

    /// A refresh, or a file that the plan has yet to write, can replace a container that is not in `replaced`. Such a container
    /// gets a plain message, which the report shows only if the project may change.
    fn report_unsaved_data(members: &[Member], model: &Model, replaced: &BTreeSet<&str>) {
        for member in members {
            let is_replaced = replaced.contains(member.name.as_str());
            if (is_replaced || model.has(member))
                && let Some(loss) =
                    unsaved::loss(&member.name, member.unsaved_paths(model).ok().as_deref())
            {
                if is_replaced { log::warning(&loss) } else { log::info(&loss) }
            }
        }
    }

    /// Waits until all containers have been running and healthy for a second.
    fn await_health(&self, model: &Model) -> Result<()> {
        let mut was_well = false;
        for _ in 0..=self.start_timeout.unwrap_or(120) {
            pause(1_000)?;
            let members = self.members()?;
            if let [first, ..] = &Self::troubled(&members, model)[..] {
                let hint = format!(
                    "read its log: `docker logs {}`; a service that is meant to end needs `restart: \"no\"`",
                    first.split(' ').next().unwrap_or_default()
                );
                return Err(Diagnostic::new(format!("the container {first}")).hint(hint).into());
            }
            let is_busy = |member: &Member| {
                member.status.ends_with("(health: starting)")
                    || (member.status.starts_with("Up") && model.is_job(member) && !was_well)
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
    fn restore_on_undo(
        &self,
        members: &[Member],
        removed: &[&Member],
        options: &[&str],
        model: Option<&Model>,
    ) -> Result<()> {
        let Some(member) = members.first() else { return self.down().on_undo() };
        let volumes = Self::volumes_to_reattach(removed)?;
        // A file for Compose cannot give each replica its own volume.
        let has_replicas =
            removed.iter().map(|member| &member.service).collect::<BTreeSet<_>>().len()
                < removed.len();
        let are_files_trusted = !member.files().is_empty()
            && member.files().iter().all(|path| self.is_own_file(path))
            && inputs::declare_all(&member.files()).is_ok();
        let mut are_members_safe = true;
        for member in members {
            are_members_safe &= member.is_safe_to_restore()?;
        }

        // An undo starts the project without a look at its mounts.
        let has_exposed_mount = model.is_some_and(|model| model.exposed_mount.is_some());
        let obstacles = [
            (
                !are_files_trusted,
                "their files are not this project's, or another user can change them",
            ),
            (
                has_exposed_mount || !are_members_safe,
                "another user can redirect a mount, or an image has a label of Compose",
            ),
            (has_replicas && volumes.is_some(), "replicas have anonymous volumes"),
        ];
        if let Some((_, cause)) = obstacles.iter().find(|(applies, _)| *applies) {
            log::warning(&format!(
                "an undo cannot bring the earlier containers back, because {cause}; to go back, apply the earlier manifest"
            ));
            return Ok(());
        }

        let moved_tags = Self::keep_images_for_undo(model, members)?;
        let was_stopped = !members.iter().any(|member| member.status.starts_with("Up"));
        if was_stopped && removed.len() < members.len() {
            DOCKER.with(self.arguments(&[], &["stop"])).on_undo()?;
        }

        // A service of a profile starts only if it is named.
        let services: BTreeSet<_> = members.iter().map(|member| member.service.as_str()).collect();
        let up = |files: &[String], mode: &str, options: &[&str]| {
            let mut words = vec!["up", mode, "--remove-orphans", "--pull=missing"];
            words.extend(options.iter().chain(&["--"]).chain(&services));
            DOCKER.with(self.arguments(files, &words))
        };
        // Compose calls a container with this further file outdated. Its successor inherits the volumes, and is as declared.
        if let Some(volumes) = volumes {
            let files = [member.files(), vec!["-".to_owned()]].concat();
            up(&files, "--no-start", &[]).stdin(volumes).after_undo()?;
        }
        let mode = if was_stopped { "--no-start" } else { "--detach" };
        up(&member.files(), mode, options).after_undo()?;

        // Other projects may use such a tag too, and must not go back with this one.
        moved_tags.iter().try_for_each(Call::after_undo)
    }

    /// A build or a pull moves a tag. An undo gives each tag to the image of its container, before Compose looks at it.
    /// Returns the calls that restore the tags which had moved before this run.
    fn keep_images_for_undo(model: Option<&Model>, members: &[Member]) -> Result<Vec<Call>> {
        const IMAGE: &str = "--format={{.Image}} {{.Config.Image}}";
        let mut moved_tags = Vec::new();

        for member in members {
            let image = DOCKER.with(["container", "inspect", IMAGE, &member.name]).query()?;
            let Some((id, tag)) = image.split_once(' ') else { continue };
            if tag.contains('@') || id.contains(tag) && tag.len() >= SHORT_ID_LENGTH {
                continue;
            }

            let tagged = DOCKER.with(["image", "inspect", "--format={{.Id}}", tag]).try_query()?;
            let tagged = String::from_utf8_lossy(&tagged.stdout).trim().to_owned();
            let has_moved = !tagged.is_empty() && tagged != id;
            if has_moved {
                moved_tags.push(DOCKER.with(["tag", &tagged, tag]));
            }

            // An image that the project no longer names may be pruned before the undo. Compose then pulls it again.
            let is_in_use = model.is_some_and(|model| {
                let service = &model.services[&member.service];
                service.get("build").is_some() || service["image"] == tag
            });
            if has_moved || is_in_use {
                DOCKER.with(["tag", id, tag]).on_undo()?;
            }
        }
        Ok(moved_tags)
    }

    /// Needs no file, and keeps all volumes.
    fn down(&self) -> Call {
        DOCKER.with(self.arguments(&[], &["down", "--remove-orphans"]))
    }
}

impl Simple for Project {
    const NEEDS: &[Need] = &[
        DOCKER.need(),
        EXISTS.need(),
        inputs::PRINT.need(),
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
        let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-".contains(c);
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
        if self.exists()? {
            return Ok(Some(self.clone()));
        }

        let model = self.model(&[])?;
        model.check_mounts()?;
        model.warn_of_new_ports(&self.name)?;
        Ok(None)
    }

    fn problems(&self) -> Result<Vec<String>> {
        self.pending(&self.members()?).map(Vec::from_iter)
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let members = self.members()?;
        let model = &self.model(&members)?;
        model.check_mounts()?;
        self.restore_on_undo(&members, &self.orphans(model, &members)?, &[], Some(model))?;
        for member in members.iter().filter(|member| model.has(member)).filter(|member| {
            member.status.ends_with("(Paused)") || member.status.ends_with("(unhealthy)")
        }) {
            DOCKER
                .with([
                    if member.status.ends_with("(Paused)") { "unpause" } else { "restart" },
                    &member.name,
                ])
                .run()?;
        }
        self.up(model, &["--remove-orphans"])
    }

    fn delete(&self) -> Result<()> {
        let members = self.members()?;
        // The removal needs no file.
        let model = self.model(&members).ok();
        self.restore_on_undo(&members, &members.iter().collect::<Vec<_>>(), &[], model.as_ref())?;
        self.down().run()
    }

    fn refresh(&self) -> Result<()> {
        let members = self.members()?;
        let model = &self.model(&members)?;
        model.check_mounts()?;
        self.restore_on_undo(&members, &[], &["--force-recreate"], Some(model))?;
        self.up(model, &["--build", "--force-recreate"])
    }
}
