//! Benches of many small files: compile, plan and apply in a scratch root on the local disk.

use std::path::PathBuf;

use super::Bench;
use super::declare::{manifest, quoted, resource};
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

/// This path and the following are relative to the bench's directory.
const MANAGED_FILES: &str = "root/srv/files";
const NATIVE_FILES: &str = "native";

const PLAIN: &str = "site.hcl";
const BUNDLE: &str = "site.wasm.tar";
const WITH_EXTRAS: &str = "extras.hcl";
const DELETING: &str = "deleting.hcl";

const SYSTEM_FILES: [(&str, &str); 4] = [
    ("root/etc/os-release", "ID=debian\nVERSION_ID=\"12\"\nPRETTY_NAME=\"A scratch root\"\n"),
    ("root/etc/passwd", "root:x:0:0:root:/root:/bin/sh\n"),
    ("root/etc/group", "root:x:0:\n"),
    ("pages/index.html", "Hello\n"),
];

const DIRECTORY: &str = r#"
resource "file" "directory" {
  path   = "/srv/files"
  ensure = "directory"
}
"#;

/// A tree, a health check and a query, as real manifests have them.
const EXTRAS: &str = r#"
resource "tree" "pages" {
  path   = "/srv/pages"
  source = "pages"
  meta {
    health { command = ["/check", "--version"] }
  }
}

query "root" { account = "root" }

resource "file" "home" {
  path    = "/srv/home"
  content = query.root.home
}
"#;

/// Adds or removes a space in the first file that a manifest declares.
const EDIT: &str = "s/setting_0 = /setting_0 =/;t;s/setting_0 =/setting_0 = /";

struct FilesBench {
    runtime: String,
    directory: PathBuf,
    file_count: usize,
}

pub(super) fn run(
    bench: Bench,
    file_count: usize,
    context: &BenchContext,
) -> Result<BenchResults, Failure> {
    let files = FilesBench::create(bench, file_count, context)?;
    let mut results = BenchResults::default();
    // Each step needs what the one before it leaves: the bundle, then the files, then the states.
    results.figures.extend(measure(bench, context.rounds, files.compile())?);
    results.figures.extend(measure(bench, context.rounds, files.first_apply())?);
    for (input, exit_code) in [(WITH_EXTRAS, 2), (PLAIN, 0), (DELETING, 0)] {
        files.run_task("apply", input, exit_code).perform()?;
    }
    results.figures.extend(measure(bench, context.rounds, files.converged())?);
    results.figures.extend(measure(bench, context.rounds, files.one_change())?);
    Task::Empty { directory: files.directory }.perform()?;
    Ok(results)
}

/// Compares each task with the last one.
fn measure(bench: Bench, rounds: usize, tasks: Vec<TimedTask>) -> Result<Vec<Figure>, Failure> {
    let job = Job { rounds, tasks };
    Ok(Figure::all(bench.name(), &job.tasks, job.tasks.len() - 1, &job.measure_in_new_process()?))
}

/// Each input has its own state directory, so that runs of different inputs do not disturb each
/// other.
fn state_of(input: &str) -> String {
    format!("state-{input}")
}

impl FilesBench {
    fn create(bench: Bench, file_count: usize, context: &BenchContext) -> Result<Self, Failure> {
        let (runtime, directory) = (context.runtime.display(), context.scratch.join(bench.name()));
        let files = Self { runtime: runtime.to_string(), directory, file_count };
        for directory in ["", MANAGED_FILES, NATIVE_FILES, "root/etc", "pages"] {
            files.empty(directory).perform()?;
        }
        let mut site = manifest("files") + DIRECTORY;
        for (number, (path, content)) in files.files_in(MANAGED_FILES).into_iter().enumerate() {
            let name = path.file_name().unwrap_or_default().display();
            let attributes = [
                ("path", &*quoted(format_args!("/srv/files/{name}"))),
                ("content", &format!("{content:?}")),
                ("mode", &quoted("0644")),
                ("meta { require", "[file.directory] }"),
            ];
            resource(&mut site, "file", number, &attributes);
        }
        let deleting = site.replacen("{\n", "{\n  removed = \"delete\"\n", 1);
        let inputs =
            [(PLAIN, &*site), (WITH_EXTRAS, &(site.clone() + EXTRAS)), (DELETING, &deleting)];
        let inputs = inputs.into_iter().chain(SYSTEM_FILES);
        let inputs = inputs.map(|(name, text)| (files.directory.join(name), text.to_owned()));
        Task::Write { files: inputs.collect() }.perform()?;
        // The root has no libraries, so the health check needs a static program.
        Task::run(["cp", &files.runtime, &files.argument("root/check")]).perform()?;
        Ok(files)
    }

    fn compile(&self) -> Vec<TimedTask> {
        let [site, bundle] = [PLAIN, BUNDLE].map(|input| self.argument(input));
        let native =
            Task::Pack { paths: vec![site.clone().into()], into: self.directory.join("packed") };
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
        let native = Task::Write { files: self.files_in(NATIVE_FILES) };
        vec![
            TimedTask::new("all new", self.run_task("apply", BUNDLE, 2))
                .with_setup(self.empty(MANAGED_FILES))
                .with_setup(self.empty(&state_of(BUNDLE))),
            TimedTask::new("write, fsync, rename each", native)
                .with_setup(self.empty(NATIVE_FILES)),
        ]
    }

    fn converged(&self) -> Vec<TimedTask> {
        let timed = |name: &str, subcommand, input| {
            TimedTask::new(name, self.run_task(subcommand, input, 0))
        };
        vec![
            timed("nothing to do", "apply", PLAIN),
            timed("the same, beside a `tree`, a health check and a query", "apply", WITH_EXTRAS),
            timed("the same, with `removed = \"delete\"`", "apply", DELETING),
            timed("the same, from a bundle", "apply", BUNDLE),
            timed("the same, as a plan", "plan", PLAIN),
            self.native_read(),
        ]
    }

    fn one_change(&self) -> Vec<TimedTask> {
        let apply = self.run_task("apply", WITH_EXTRAS, 2);
        vec![
            TimedTask::new("after one edit", apply.clone()).with_setup(self.edit(WITH_EXTRAS)),
            TimedTask::new("after one drift", apply).with_setup(self.drift(MANAGED_FILES)),
            self.native_read(),
        ]
    }

    fn native_read(&self) -> TimedTask {
        let paths = self.files_in(MANAGED_FILES).into_iter().map(|(path, _)| path);
        TimedTask::new("stat and read each", Task::Read { paths: paths.collect() })
    }

    fn edit(&self, input: &str) -> Task {
        Task::run(["sed", "--in-place", EDIT, &self.argument(input)])
    }

    fn drift(&self, directory: &str) -> Task {
        let (path, _) = self.files_in(directory).swap_remove(self.file_count / 2);
        Task::Write { files: vec![(path, "changed".to_owned())] }
    }

    fn run_task(&self, subcommand: &str, input: &str, exit_code: i32) -> Task {
        let [state, input, root] =
            [&state_of(input), input, "root"].map(|name| self.argument(name));
        let options = ["--root", &root, "--state-dir", &state, "--detailed-exitcode"];
        let command = [&[&self.runtime, subcommand, &input][..], &options].concat();
        Task::Run { command: command.into_iter().map(str::to_owned).collect(), exit_code }
    }

    /// Returns the path in `directory` and the two lines of each file.
    fn files_in(&self, directory: &str) -> Vec<(PathBuf, String)> {
        let file = |number| {
            let path = self.directory.join(directory).join(format!("file-{number:06}"));
            (path, format!("setting_{number} = {number}\nenabled = yes\n"))
        };
        (0..self.file_count).map(file).collect()
    }

    fn empty(&self, directory: &str) -> Task {
        Task::Empty { directory: self.directory.join(directory) }
    }

    /// Returns an absolute path, as a command-line argument.
    fn argument(&self, relative_path: &str) -> String {
        self.directory.join(relative_path).display().to_string()
    }
}
