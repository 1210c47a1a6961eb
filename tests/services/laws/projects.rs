//! Laws for whole projects: the examples of the types and of the docs, and the built-in roles.
//!
//! The sample of a type has one resource. Here resources depend on each other, and a second project shares the server.

use std::collections::BTreeSet;
use std::path::Path;

use regex::Regex;
use runtime_model::ids::RunId;
use runtime_model::report::{NoteKind, Outcome, Report, ResourceReport};
use runtime_rehearsal::CommandEnd;
use runtime_rehearsal::laws::{describe, run_result};
use testkit::cases;
use testkit::machine::{Machine, System};

use super::completeness::{WITH_TRAIL, omissions};
use super::excuses::{EXCUSES, PROJECTS};
use super::read_file;
use crate::services::acme::PEBBLE;
use crate::services::containers::{DOCKER, IMAGE};
use crate::services::examples::DOCKER_REPOSITORY;
use crate::services::fixture::{APPLICATION_PACKAGES, ServiceTestMachine};

/// A second project, which no run of the first may disturb.
const NEIGHBOUR: &str = r#"
manifest { name = "neighbour" }

resource "package" "bash" { name = "bash" }

resource "file" "neighbour" {
  path    = "/srv/neighbour"
  content = "mine"
}
"#;

/// Values for the variables of all projects.
const VARIABLES: [(&str, &str); 4] = [
    ("alert_url", "\"http://127.0.0.1:1\""),
    ("backup_key", "file(\"/var/vault/client\")"),
    ("backup_password", "\"correct-horse\""),
    ("shop_password", "\"correct-horse\""),
];

struct Project {
    name: String,
    manifest: String,
    /// Commands that give the server what the project expects.
    prepare: String,
}

impl Project {
    fn new(name: &str, manifest: &str) -> Self {
        let settings = Regex::new(r"(?ms)^manifest \{$.*?^\}$").unwrap();
        let manifest = settings.replace(manifest, "").into_owned();
        Self { name: name.to_owned(), manifest, prepare: String::new() }
    }

    /// Returns the example with this index on the page of a type.
    fn of_type(name: &str, index: usize) -> Self {
        let page = read_file(&format!("modules/types/{name}/README.md"));
        Self::new(name, page.split("```hcl\n").nth(index + 1).unwrap().split("```").next().unwrap())
    }

    fn of_role(name: &str) -> Self {
        let source = read_file(&format!("runtime/roles/{name}/main.hcl"));
        let example = source.split("# ```").nth(1).unwrap().lines().skip(1);
        Self::new(name, &example.map(|line| format!("{}\n", &line[1..])).collect::<String>())
    }

    fn of_docs(name: &str) -> Self {
        Self::new(name, &read_file(&format!("docs/examples/{name}/site.hcl")))
    }

    /// Gives the project another file of its example in the docs.
    fn with_file(self, path: &str) -> Self {
        let text = read_file(&format!("docs/examples/{}/{path}", self.name));
        self.after(&format!("install -Dm 644 /dev/stdin {path} << 'END'\n{text}END"))
    }

    /// Drops the lines that set these attributes.
    fn without(mut self, attributes: &str) -> Self {
        let lines = Regex::new(&format!(r"(?m)^  ({attributes}) +=.*\n")).unwrap();
        self.manifest = lines.replace_all(&self.manifest, "").into_owned();
        self
    }

    /// Replaces something that only the internet has.
    #[track_caller]
    fn with(mut self, text: &str, replacement: &str) -> Self {
        assert!(self.manifest.contains(text), "`{}` has no `{text}`", self.name);
        self.manifest = self.manifest.replace(text, replacement);
        self
    }

    fn after(mut self, script: &str) -> Self {
        self.prepare += &format!("cd /root/site\n{script}\n");
        self
    }

    /// Gives the server the project's users before the first run, so that no run has created them.
    fn with_existing_users(self) -> Self {
        let user = Regex::new(r#"resource "user" "\w+" \{\s+name\s+= "(\w+)""#).unwrap();
        let names: Vec<&str> =
            user.captures_iter(&self.manifest).map(|found| found.extract::<1>().1[0]).collect();
        let script = format!(
            "for name in {}; do useradd --system --no-user-group $name; done",
            names.join(" ")
        );

        let primary_group = Regex::new(r"(?m)^  group +=.*\n(  (groups|home|system) )").unwrap();
        let manifest = primary_group.replace_all(&self.manifest, "$1").into_owned();
        Self { manifest, name: format!("{} with existing users", self.name), ..self }.after(&script)
    }
}

/// One project on its server. Each method fails with the broken law.
struct Life<'p> {
    machine: Machine,
    project: &'p Project,
    /// The runs that have changed something and are not undone, the newest last.
    changing_runs: Vec<RunId>,
}

fn forbid(law: &str, findings: impl IntoIterator<Item = String>) -> Result<(), String> {
    let list: String = findings.into_iter().map(|finding| format!("\n  {finding}")).collect();
    if list.is_empty() { Ok(()) } else { Err(format!("{law}:{list}")) }
}

fn stuck(report: &Report) -> BTreeSet<String> {
    report
        .resources
        .iter()
        .filter(|resource| resource.outcome == Outcome::Stuck)
        .map(describe)
        .collect()
}

impl Life<'_> {
    fn start(&self, variable: &str, arguments: &str) -> CommandEnd {
        let script = format!("cd /root/site; exec env {variable} runtime --json {arguments}");
        let output = self.machine.command(&["sh", "-c", &script]).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr]
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        CommandEnd { status: output.status, stdout, stderr }
    }

    fn run(&self, step: &str, arguments: &str) -> Result<Report, String> {
        Self::judge(step, &self.start("", arguments))
    }

    /// No resource may fail, and only a documented case may be stuck.
    fn judge(step: &str, end: &CommandEnd) -> Result<Report, String> {
        let report = run_result(end).map_err(|error| format!("{step}: {error}"))?;

        let is_fault = |resource: &&ResourceReport| match resource.outcome {
            Outcome::Stuck => !EXCUSES.iter().any(|excuse| {
                excuse.sample == PROJECTS && describe(resource).contains(excuse.message)
            }),
            outcome => !outcome.meets_requirement(),
        };
        forbid(step, report.resources.iter().filter(is_fault).map(describe))?;
        Ok(report)
    }

    fn write(&self, declarations: &str, removed: &str) {
        let mut text = format!(
            "manifest {{\n  name = \"site\"\n  removed = \"{removed}\"\n}}\n{declarations}"
        );
        for (name, value) in VARIABLES {
            text = text.replace(&format!("var.{name}"), &format!("sensitive({value})"));
            text = text.replace(&format!("variable \"{name}\" {{ sensitive = true }}"), "");
        }
        self.machine.write("/root/site/site.hcl", text.replace("/var/vault/client", "client"));
    }

    fn apply(&mut self, step: &str, declarations: &str, removed: &str) -> Result<Report, String> {
        self.write(declarations, removed);
        let options = "--again --allow-older --allow-removals";
        let plan = run_result(&self.start("", &format!("plan {options}")))
            .map_err(|error| format!("the plan of {step}: {error}"))?;

        let end = self.start(WITH_TRAIL, &format!("apply {options}"));
        let report = Self::judge(step, &end)?;
        forbid(&format!("the plan of {step} was not complete"), omissions(&plan, &end.stderr))?;
        if report.summary().changed > 0 {
            self.changing_runs.extend(report.run.clone());
        }
        Ok(report)
    }

    fn require_empty_plan(&self, law: &str, manifest: &str) -> Result<(), String> {
        let plan = self.run(law, &format!("plan {manifest}"))?;
        forbid(law, plan.resources.iter().filter(|resource| resource.is_planned()).map(describe))
    }

    /// Returns the service of each active timer.
    fn jobs(&self) -> BTreeSet<String> {
        let script = "systemctl list-timers --no-legend 2> /dev/null | grep -o '[^ ]*\\.service$'";
        self.machine.run(&["sh", "-c", script]).stdout.lines().map(str::to_owned).collect()
    }

    fn works(&self, job: &str) -> bool {
        self.machine.run(&["systemctl", "start", job]).code == Some(0)
    }

    /// Takes the project out of its manifest, and back with an undo.
    fn remove_and_undo(
        &mut self,
        removed: &str,
        working_jobs: &BTreeSet<String>,
    ) -> Result<(), String> {
        let removal = self.apply(&format!("the removal with `{removed}`"), "", removed)?;
        let next = self.run("the plan after the removal", "plan")?;
        forbid("a verdict is not true after its run", &stuck(&removal) - &stuck(&next))?;
        let broken = (working_jobs & &self.jobs()).into_iter().filter(|job| !self.works(job));
        forbid("the removal has left a job that fails", broken)?;
        self.require_empty_plan("the removal has hit another project", "/root/neighbour.hcl")?;
        if removal.summary().changed == 0 {
            return Ok(());
        }

        self.write(&self.project.manifest, removed);
        let undo = self
            .run(&format!("the undo of the removal with `{removed}`"), "undo --yes --packages")?;
        let undone = undo.notes.iter().find_map(|note| match &note.kind {
            Some(NoteKind::Undoes { run, .. }) => Some(run.clone()),
            _ => None,
        });
        let is_newest = undone == self.changing_runs.pop();
        forbid(
            "the undo has not taken the newest change",
            (!is_newest).then(|| format!("{undone:?}")),
        )?;
        if stuck(&undo).is_empty() {
            self.require_empty_plan("the undo has not brought the project back", "")?;
        }
        Ok(())
    }

    fn check(&mut self) -> Result<(), String> {
        self.machine.write("/root/neighbour.hcl", NEIGHBOUR);
        self.machine.shell(&format!(
            "mkdir -p /root/site; cd /root/site; runtime apply /root/neighbour.hcl\n{}",
            self.project.prepare
        ));
        let jobs_of_system = self.jobs();

        // After `keep`, no run has created the objects any more.
        for removed in ["delete", "keep"] {
            let _ = self.apply("the apply", &self.project.manifest, removed)?;
            self.require_empty_plan("the next plan is not empty", "")?;
            let working_jobs = (&self.jobs() - &jobs_of_system)
                .into_iter()
                .filter(|job| self.works(job))
                .collect();
            self.remove_and_undo(removed, &working_jobs)?;
        }
        self.apply("the last apply", &self.project.manifest, "keep").map(drop)
    }
}

/// Takes each project through its life, on a new machine.
fn check(projects: impl IntoIterator<Item = Project>, boot: impl Fn() -> Machine) {
    let faults: Vec<String> = projects
        .into_iter()
        .filter_map(|project| {
            let mut life = Life { machine: boot(), project: &project, changing_runs: Vec::new() };
            Some(format!("`{}`: {}", project.name, life.check().err()?))
        })
        .collect();
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

/// Selects the projects with these names, those in `RUNTIME_TEST_PROJECTS`, or with `RUNTIME_TEST_ALL_CASES` all.
fn sample<const N: usize>(projects: [Project; N], names: &[&str]) -> impl Iterator<Item = Project> {
    let chosen = std::env::var("RUNTIME_TEST_PROJECTS").unwrap_or_else(|_| names.join(","));
    cases::select(projects, move |project| chosen.split(',').any(|name| name == project.name))
}

fn server() -> Machine {
    let setup = crate::with_runtime(System::Debian13).with_packages("pebble python3");
    ServiceTestMachine::with_neighbour(setup.boot()).machine
}

/// Returns the names of the directories in this directory of the repository that contain `file`.
fn directories_with(parent: &str, file: &str) -> BTreeSet<String> {
    let parent = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(parent);
    std::fs::read_dir(parent)
        .unwrap()
        .map(|entry| entry.unwrap())
        .filter(|entry| entry.path().join(file).exists())
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect()
}

#[test]
fn each_example_and_each_role_is_a_project() {
    let source = include_str!("projects.rs");
    let is_listed =
        |function: &str, name: &str| source.contains(&format!("{function}(\"{name}\")"));

    for name in directories_with("docs/examples", "site.hcl") {
        assert!(is_listed("of_docs", &name), "no test tries the laws on the example `{name}`");
    }
    for name in directories_with("runtime/roles", "main.hcl") {
        let is_tried = is_listed("of_role", &name) || is_listed("web_role", &name);
        assert!(is_tried, "no test tries the laws on the role `{name}`");
    }
}

#[test]
fn examples_of_system_types_keep_the_laws() {
    let example = |name| Project::of_type(name, 0);
    let user_unit = Project::of_type("user_service", 1)
        .with("\"podman\", \"uidmap\", \"passt\", ", "")
        .with("containers/systemd/web.container", "systemd/user/web.service")
        .with("[Container]", "[X-Container]")
        .with("ExecStartPre=podman unshare true", "ExecStart=sleep infinity");
    let projects = [
        user_unit,
        example("alternative"),
        example("archive")
            .after("mkdir app-1.2; echo > app-1.2/app; tar -czf app-1.2.tar.gz app-1.2"),
        example("block"),
        example("certificate"),
        Project::of_type("certificate", 1).after("apt-get install -qq nginx"),
        example("cron").after("apt-get install -qq cron"),
        example("debconf"),
        example("exec")
            .with("/usr/bin/updatedb\"", "/usr/bin/touch\", \"/srv/index\"")
            .with("/var/lib/plocate/plocate.db", "/srv/index"),
        example("file"),
        example("firewall").after("apt-get install -qq ufw"),
        Project::of_type("firewall", 1).after("apt-get install -qq nftables"),
        Project::of_type("firewall_rule", 1),
        example("group"),
        Project::of_type("group", 1).after("useradd alice; useradd bob"),
        example("host"),
        example("key_pair"),
        example("line"),
        example("mount"),
        example("package"),
        example("permissions")
            .with("/root/site", "/srv/site")
            .after("mkdir /srv/site; touch /srv/site/a"),
        example("query"),
        example("service"),
        example("setting"),
        example("ssh_key"),
        example("sysctl"),
        example("timer").with("/usr/local/bin/backup", "/usr/bin/true"),
        example("tree"),
        example("user"),
    ];
    check(sample(projects, &["user_service", "group", "timer"]), server);
}

#[test]
fn examples_of_applications_keep_the_laws() {
    let example = |name| Project::of_type(name, 0);
    let postgres = "pg_ctlcluster 15 main start || true; until pg_isready -q; do sleep 0.1; done";
    let projects = [
        example("git").with("https://git.example.org/app.git", "/opt/app").after("git init -qb main /opt/app; git -C /opt/app -c user.name=a -c user.email=a@b commit -q --allow-empty -m a"),
        example("kernel_module"),
        example("mysql_database").after("systemctl start mariadb"),
        example("mysql_user").after("systemctl start mariadb"),
        example("postgres_database").after(postgres),
        example("postgres_grant").after(postgres).after("su postgres -c 'createdb app; createuser reader'"),
        example("postgres_role").after(postgres),
    ];
    check(sample(projects, &["postgres_role"]), || {
        ServiceTestMachine::systemd_with(APPLICATION_PACKAGES).machine
    });
}

#[test]
fn examples_of_containers_keep_the_laws() {
    let image = format!("{IMAGE}; import docker docker.io/library/nginx:1.27");
    let projects = [
        Project::of_type("compose", 0).after(&image),
        Project::of_type("container", 0).with("curl -sf localhost", "true").after(&image),
        Project::of_role("docker").after(&image),
    ];
    check(sample(projects, &["container"]), || ServiceTestMachine::debian_13(DOCKER).machine);
}

#[test]
fn examples_of_docs_keep_the_laws() {
    let projects = [
        Project::of_docs("shop").with_existing_users(),
        Project::of_docs("shop"),
        Project::of_docs("hardening")
            .with("\"99-zz-hardening-kernel\"", "\"99-zz-hardening-kernel\"\n  live = false"),
        Project::of_docs("django")
            .with("https://git.example.org/notes.git", "/opt/notes")
            .with("https://pypi.org/simple", "/srv/servers/wheels")
            .with("sensitive = true", "sensitive = true\n  default = \"correct-horse\"")
            .after("apt-get install -qq git")
            .after(include_str!("../django_project.sh")),
        Project::of_docs("docker")
            .without("suites|components|checksum")
            .with("https://download.docker.com/linux/debian/gpg", "docker.asc")
            .with("https://download.docker.com/linux/debian", "file:/srv/docker")
            .after(DOCKER_REPOSITORY)
            .after("mv /root/docker.asc ."),
        Project::of_docs("exporter")
            .without("checksum")
            .with("source   = \"", "source = \"exporter.tar.gz\" # \"")
            .after("mkdir x; printf '#!/bin/sh\\nexec sleep infinity\\n' > x/node_exporter")
            .after("chmod +x x/node_exporter; tar -czf exporter.tar.gz x"),
        Project::of_docs("mail")
            .with("sensitive = true", "sensitive = true\n  default = \"correct-horse\""),
        Project::of_docs("motd").with_file("files/banner.txt"),
        Project::of_docs("roles")
            .with_file("roles/site/main.hcl")
            .with_file("roles/site/vhost.tmpl"),
        Project::of_docs("sites"),
        Project::of_docs("web"),
    ];
    check(sample(projects, &["shop with existing users"]), || {
        let machine = ServiceTestMachine::systemd_with("postgresql").machine;
        testkit::machine::repositories::offer_servers(&machine);
        // Debian refuses to remove sudo while root has no password.
        machine.shell("apt-get install -qq sudo");
        machine
    });
}

#[test]
#[ignore = "installs six roles: `cargo xtask prerelease slow`"]
fn server_of_the_readme_keeps_the_laws() {
    let project = Project::of_docs("server")
        .with("registry.example.org", "localhost:5000")
        .with("shop.example.org", "shop.test")
        .with("email = \"ada@example.org\"", "acme_server = \"https://acme.test:14000/dir\"")
        .with_file("ada.pub")
        .after(PEBBLE)
        .after(include_str!("../roles/registry.sh"))
        .after(include_str!("../roles/vault.sh"))
        .after("cp /var/vault/client .; cp /var/vault/host.pub vault.pub")
        .after("mkdir /srv/shop; echo welcome > /srv/shop/index.html");
    check([project], || ServiceTestMachine::debian_13("pebble docker-registry").machine);
}

#[test]
fn roles_keep_the_laws() {
    let backup = Project::of_role("backup")
        .with("host_key   = \"", "host_key = file(\"host.pub\") # \"")
        .with("runuser -u postgres -- pg_dumpall", "echo")
        .after(include_str!("../roles/vault.sh"))
        .after("cp /var/vault/client /var/vault/host.pub .");
    let web_role = |name| {
        Project::of_role(name)
            .with("email = \"admin@example.org\"", "acme_server = \"https://acme.test:14000/dir\"")
            .with(", aliases = [\"www.example.org\"]", "")
            .with("\"example.org\"", "\"www.test\"")
            .with("shop.example.org", "shop.test")
            .after(PEBBLE)
            .after("mkdir -p /srv/www; echo hello > /srv/www/index.html; busybox httpd -h /srv/www -p 8080")
    };
    let projects = [
        backup,
        Project::of_role("alerts"),
        Project::of_role("baseline").with("timezone  = \"Europe/Berlin\"", "").with("htop", "at"),
        web_role("caddy"),
        Project::of_role("fail2ban"),
        Project::of_role("firewall"),
        web_role("nginx"),
        Project::of_role("node_exporter"),
        Project::of_role("postgresql"),
        Project::of_role("ssh"),
        Project::of_role("users"),
        Project::of_role("wireguard").after(
            "apt-get install -qq wireguard-go; mkdir -p /dev/net; mknod /dev/net/tun c 10 200",
        ),
    ];
    check(sample(projects, &["backup", "users"]), server);
}
