//! Bench of a converged node with resources of every type.

use std::path::PathBuf;

use super::Bench;
use super::declare::{manifest, quoted, resource};
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::machine::{self, BenchMachine};
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

/// Directory of the managed files.
const DIRECTORY: &str = "/srv/bench";

/// Native query of systemd units, with all properties that make up the state of a service.
const UNIT_QUERY: &[&str] = &[
    "systemctl",
    "show",
    "--property",
    "Id,LoadState,ActiveState,SubState,Result,UnitFileState,NeedDaemonReload",
    "--",
];

/// Native query of installed packages.
const PACKAGE_QUERY: &[&str] =
    &["dpkg-query", "-W", "-f=${Package}\\t${Version}\\t${db:Status-Status}\\n"];

const TOTAL_RESOURCES: usize = 1_000;
const DIRECTORIES: usize = 50;
const LINKS: usize = 50;
const GROUPS: usize = 100;
const USERS: usize = 100;
const PACKAGES: usize = 150;
const SERVICES: usize = 100;
/// Number of commands guarded by a path, and also of those guarded by a program.
const COMMANDS: usize = 50;

/// A manifest, and native queries for the same objects.
#[derive(Default)]
struct MixedWorkload {
    manifest: String,
    /// Number of resources of each type, as text.
    counts: Vec<String>,
    total: usize,
    paths: Vec<PathBuf>,
    /// Native queries that read all objects of a type at once.
    batch_queries: Vec<Task>,
    /// Native queries that read each object separately.
    single_queries: Vec<Task>,
}

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let machine = BenchMachine::create(&context.runtime)?;
    let mut mixed = MixedWorkload { manifest: manifest("mixed"), ..MixedWorkload::default() };
    mixed.accounts();
    mixed.packages();
    mixed.services();
    mixed.commands();
    mixed.files();
    machine.shell(&format!("mkdir -p {DIRECTORY}"));
    measure(context, &machine, mixed)
}

fn measure(
    context: &BenchContext,
    machine: &BenchMachine,
    mut mixed: MixedWorkload,
) -> Result<BenchResults, Failure> {
    let converged = machine.converge("mixed", &mixed.manifest);
    let programs = machine.count_package_programs(&converged.plan);
    let read = Task::Read { paths: mixed.paths };
    mixed.batch_queries.push(read.clone());
    mixed.single_queries.push(read);
    let tasks = vec![
        TimedTask::new("plan", Task::run(converged.plan)),
        TimedTask::new("apply", Task::run(converged.apply)),
        TimedTask::new("native queries, once for each type", Task::All(mixed.batch_queries)),
        TimedTask::new("native queries, once for each resource", Task::All(mixed.single_queries)),
    ];
    let job = Job { rounds: context.rounds, tasks };
    let figures = Figure::all(Bench::Mixed.name(), &job.tasks, 2, &machine.measure(&job)?);
    let notes = vec![
        format!("mixed: {} resources: {}", mixed.total, mixed.counts.join(", ")),
        format!("mixed: package managers' programs that a plan ran: {programs}"),
    ];
    Ok(BenchResults { figures, notes })
}

impl MixedWorkload {
    fn resource(&mut self, type_name: &str, attributes: &[(&str, &str)]) {
        resource(&mut self.manifest, type_name, self.total, attributes);
        self.total += 1;
    }

    fn add_count(&mut self, count: usize, what: &str) {
        self.counts.push(format!("{count} {what}"));
    }

    fn add_queries(&mut self, command: &[&str], names: &[String]) {
        self.batch_queries.push(Task::run_once(command, names));
        self.single_queries.push(Task::run_each(command, names));
    }

    fn accounts(&mut self) {
        let named = |kind: &str, count: usize| {
            (0..count).map(|number| format!("bench-{kind}{number:03}")).collect::<Vec<_>>()
        };
        let (groups, users) = (named("g", GROUPS), named("u", USERS));
        groups.iter().for_each(|name| self.resource("group", &[("name", &quoted(name))]));
        users.iter().for_each(|name| {
            self.resource(
                "user",
                &[("name", &quoted(name)), ("shell", &quoted("/usr/sbin/nologin"))],
            )
        });
        self.add_count(GROUPS, "groups");
        self.add_count(USERS, "users");
        self.add_queries(&["getent", "group"], &groups);
        self.add_queries(&["getent", "passwd"], &users);
    }

    fn packages(&mut self) {
        let names = machine::packages(PACKAGES);
        names.iter().for_each(|name| self.resource("package", &[("name", &quoted(name))]));
        self.add_count(PACKAGES, "packages");
        self.add_queries(PACKAGE_QUERY, &names);
    }

    fn services(&mut self) {
        let units = machine::services(SERVICES);
        for unit in &units {
            let name = quoted(unit.trim_end_matches(".service"));
            self.resource(
                "service",
                &[("name", &name), ("ensure", &quoted("running")), ("enabled", "true")],
            );
        }
        self.add_count(SERVICES, "services");
        self.add_queries(UNIT_QUERY, &units);
    }

    fn commands(&mut self) {
        let paths = |kind: &str| {
            (0..COMMANDS)
                .map(|number| format!("{DIRECTORY}/{kind}-{number:03}"))
                .collect::<Vec<_>>()
        };
        let (created, tested) = (paths("created"), paths("tested"));
        let touch = |path: &str| format!("[\"/usr/bin/touch\", \"{path}\"]");
        for path in &created {
            self.resource("exec", &[("command", &touch(path)), ("creates", &quoted(path))]);
        }
        for path in &tested {
            let unless = format!("[\"/usr/bin/test\", \"-e\", \"{path}\"]");
            self.resource("exec", &[("command", &touch(path)), ("unless", &unless)]);
        }
        self.add_count(2 * COMMANDS, "commands, half of them with a program as guard");
        self.paths.extend(created.iter().map(PathBuf::from));
        // `test` checks one path at a time, so both lists contain the same tasks.
        let guards = Task::run_each(&["/usr/bin/test", "-e"], &tested);
        self.batch_queries.push(guards.clone());
        self.single_queries.push(guards);
    }

    /// Declares directories and links, and fills up with files to the total number of resources.
    fn files(&mut self) {
        let path = |kind: &str, number: usize| format!("{DIRECTORY}/{kind}-{number:03}");
        for number in 0..DIRECTORIES {
            self.file(
                &path("directory", number),
                &[("ensure", &quoted("directory")), ("mode", &quoted("0750"))],
            );
        }
        for number in 0..LINKS {
            let target = quoted(path("directory", number));
            self.file(
                &path("link", number),
                &[("ensure", &quoted("symlink")), ("target", &target)],
            );
        }
        let files = TOTAL_RESOURCES - self.total;
        for number in 0..files {
            let content = quoted(format_args!("setting {number}\\n"));
            self.file(&path("file", number), &[("content", &content), ("mode", &quoted("0640"))]);
        }
        self.add_count(DIRECTORIES, "directories");
        self.add_count(LINKS, "links");
        self.add_count(files, "files");
    }

    fn file(&mut self, path: &str, attributes: &[(&str, &str)]) {
        let path_text = quoted(path);
        self.resource("file", &[&[("path", path_text.as_str())], attributes].concat());
        self.paths.push(path.into());
    }
}
