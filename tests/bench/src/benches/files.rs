//! Benches of many small files: compile, plan and apply in a scratch root on the local disk.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use super::Bench;
use super::declare::{manifest, quoted, resource};
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

/// Source files of the manifests. This path and the following are relative to the bench's
/// directory.
const SOURCES: &str = "site/files";
const MANAGED_FILES: &str = "root/srv";
const NATIVE_FILES: &str = "native/files";
const POLICY: &str = "policy.hcl";

const POLICY_WITHOUT_UNDO: &str = "builtins {\n  allow = [\"*\"]\n}\nundo {\n  runs = 0\n}\n";

const SYSTEM_FILES: [(&str, &str); 3] = [
    ("root/etc/os-release", "ID=debian\nVERSION_ID=\"12\"\nPRETTY_NAME=\"A scratch root\"\n"),
    ("root/etc/passwd", "root:x:0:0:root:/root:/bin/sh\n"),
    ("root/etc/group", "root:x:0:\n"),
];

const SECRET_AND_CRON_JOB: &str = r#"
variable "password" {
  type      = string
  sensitive = true
}

resource "file" "password" {
  path    = "/etc/password.conf"
  content = var.password
  mode    = "0600"
}

resource "cron" "backup" {
  name     = "backup"
  schedule = "30 2 * * *"
  command  = "/usr/local/bin/backup"
}
"#;

/// Inputs of a run. Each variant has its own state directory, so that runs of different variants do
/// not disturb each other.
#[derive(Debug, Clone, Copy)]
enum RunVariant {
    Bundle,
    BundleWithoutUndo,
    Manifest,
    ManifestWithSecret,
}

impl RunVariant {
    fn input_file(self) -> &'static str {
        match self {
            Self::Bundle | Self::BundleWithoutUndo => "site/site.wasm.tar",
            Self::Manifest => "site/site.hcl",
            Self::ManifestWithSecret => "site/secret.hcl",
        }
    }

    fn state_directory(self) -> &'static str {
        match self {
            Self::Bundle => "state",
            Self::BundleWithoutUndo => "state-without-undo",
            Self::Manifest => "state-manifest",
            Self::ManifestWithSecret => "state-secret",
        }
    }
}

struct FilesBench {
    runtime: String,
    directory: PathBuf,
    file_names: Vec<String>,
}

pub(super) fn run(
    bench: Bench,
    file_count: usize,
    context: &BenchContext,
) -> Result<BenchResults, Failure> {
    let files = FilesBench {
        runtime: context.runtime.display().to_string(),
        directory: context.scratch.join(bench.name()),
        file_names: (0..file_count).map(|number| format!("file-{number:06}")).collect(),
    };
    let mut results = BenchResults::default();
    // The last task is the native one.
    let mut measure = |tasks: Vec<TimedTask>| -> Result<(), Failure> {
        let job = Job { rounds: context.rounds, tasks };
        results.figures.extend(Figure::all(
            bench.name(),
            &job.tasks,
            job.tasks.len() - 1,
            &job.measure_in_new_process()?,
        ));
        Ok(())
    };
    // Each step needs what the one before it leaves: the bundle, then the files, then the states.
    files.create_inputs()?;
    measure(files.compile())?;
    measure(files.first_apply())?;
    files.warm_states()?;
    measure(files.converged())?;
    if bench == Bench::Files {
        measure(files.one_change())?;
    }
    Task::Empty { directory: files.directory }.perform()?;
    Ok(results)
}

impl FilesBench {
    fn create_inputs(&self) -> Result<(), Failure> {
        Task::Empty { directory: self.directory.clone() }.perform()?;
        for directory in [SOURCES, MANAGED_FILES, NATIVE_FILES, "root/etc/cron.d"] {
            self.empty(directory).perform()?;
        }
        let mut site = manifest("files");
        for (number, name) in self.file_names.iter().enumerate() {
            let (path, source) =
                (quoted(format_args!("/srv/{name}")), quoted(format_args!("files/{name}")));
            resource(
                &mut site,
                "file",
                number,
                &[("path", &path), ("source", &source), ("mode", &quoted("0644"))],
            );
        }
        let with_secret = site.clone() + SECRET_AND_CRON_JOB;
        let inputs = [
            (RunVariant::Manifest.input_file(), site.as_str()),
            (RunVariant::ManifestWithSecret.input_file(), with_secret.as_str()),
            (POLICY, POLICY_WITHOUT_UNDO),
        ];
        let files = inputs
            .into_iter()
            .chain(SYSTEM_FILES)
            .map(|(name, text)| (self.directory.join(name), text.to_owned()));
        Task::Write { files: files.collect() }.perform()?;
        fs::set_permissions(self.directory.join(POLICY), Permissions::from_mode(0o600))
            .map_err(|error| format!("{POLICY}: {error}"))?;
        self.write_files(SOURCES).perform().map(drop)
    }

    fn compile(&self) -> Vec<TimedTask> {
        let [site, bundle] = [RunVariant::Manifest, RunVariant::Bundle]
            .map(|variant| self.argument(variant.input_file()));
        let native = Task::Pack {
            paths: self.file_paths(SOURCES),
            into: self.directory.join("native/packed"),
        };
        vec![
            TimedTask::new(
                "compile",
                Task::run([self.runtime.as_str(), "compile", &site, "-o", &bundle]),
            ),
            TimedTask::new("read, hash, write one file", native),
        ]
    }

    /// Measures an apply without existing files and state.
    fn first_apply(&self) -> Vec<TimedTask> {
        let apply = |name: &str, variant: RunVariant| {
            TimedTask::new(name, self.run_task("apply", variant, 2))
                .with_setup(self.empty(MANAGED_FILES))
                .with_setup(self.empty(variant.state_directory()))
        };
        vec![
            apply("apply, all new", RunVariant::Bundle),
            apply("apply, all new, without undo", RunVariant::BundleWithoutUndo),
            TimedTask::new("write, fsync, rename each", self.write_files(NATIVE_FILES))
                .with_setup(self.empty(NATIVE_FILES)),
        ]
    }

    /// Applies each variant of [`Self::converged`] once.
    fn warm_states(&self) -> Result<(), Failure> {
        // The only variant that changes the root comes first, so that the others record its final
        // state.
        for (variant, exit_code) in [
            (RunVariant::ManifestWithSecret, 2),
            (RunVariant::Manifest, 0),
            (RunVariant::Bundle, 0),
        ] {
            self.run_task("apply", variant, exit_code).perform()?;
        }
        Ok(())
    }

    /// Measures plans and applies on the converged node.
    fn converged(&self) -> Vec<TimedTask> {
        let timed = |name: &str, subcommand: &str, variant| {
            TimedTask::new(name, self.run_task(subcommand, variant, 0))
        };
        vec![
            timed("plan", "plan", RunVariant::Bundle),
            timed("plan --full", "plan --full", RunVariant::Bundle),
            timed("apply", "apply", RunVariant::Bundle),
            timed("apply site.hcl", "apply", RunVariant::Manifest),
            timed(
                "apply site.hcl, with a secret and a cron job",
                "apply",
                RunVariant::ManifestWithSecret,
            ),
            TimedTask::new(
                "stat, read, hash each",
                Task::Read { paths: self.file_paths(MANAGED_FILES) },
            ),
        ]
    }

    /// Measures an apply after somebody has changed one file.
    fn one_change(&self) -> Vec<TimedTask> {
        let paths = self.file_paths(MANAGED_FILES);
        let change =
            Task::Write { files: vec![(paths[paths.len() / 2].clone(), "changed".to_owned())] };
        vec![
            TimedTask::new("apply, one changed", self.run_task("apply", RunVariant::Bundle, 2))
                .with_setup(change.clone()),
            TimedTask::new(
                "stat, read, hash each; write one",
                Task::All(vec![Task::Read { paths }, change]),
            ),
        ]
    }

    fn run_task(&self, subcommand: &str, variant: RunVariant, exit_code: i32) -> Task {
        let [input, root, state, policy] =
            [variant.input_file(), "root", variant.state_directory(), POLICY]
                .map(|name| self.argument(name));
        let mut command = vec![self.runtime.as_str()];
        command.extend(subcommand.split(' '));
        command.extend([
            input.as_str(),
            "--root",
            &root,
            "--state-dir",
            &state,
            "--detailed-exitcode",
        ]);
        match variant {
            RunVariant::BundleWithoutUndo => command.extend(["--policy", &policy]),
            RunVariant::ManifestWithSecret => {
                command.extend(["--var", "password=correct-horse-battery"])
            }
            RunVariant::Bundle | RunVariant::Manifest => {}
        }
        Task::Run { command: command.into_iter().map(str::to_owned).collect(), exit_code }
    }

    /// Returns a task that writes the files into `directory`, each with about 200 bytes of its own.
    fn write_files(&self, directory: &str) -> Task {
        let contents =
            (0_usize..).map(|number| format!("setting_{number} = {number}\n").repeat(10));
        Task::Write { files: self.file_paths(directory).into_iter().zip(contents).collect() }
    }

    fn empty(&self, directory: &str) -> Task {
        Task::Empty { directory: self.directory.join(directory) }
    }

    fn file_paths(&self, directory: &str) -> Vec<PathBuf> {
        self.file_names.iter().map(|name| self.directory.join(directory).join(name)).collect()
    }

    /// Returns an absolute path, as a command-line argument.
    fn argument(&self, relative_path: &str) -> String {
        self.directory.join(relative_path).display().to_string()
    }
}
