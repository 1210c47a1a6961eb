//! Benches of many small files or one large file: compile, plan and apply in a scratch root on the
//! local disk.

use std::path::{Path, PathBuf};

use super::Bench;
use super::declare::{manifest, resource, text};
use crate::Failure;
use crate::figure::Figure;
use crate::measure::{Job, Timed};
use crate::output::Found;
use crate::setting::Setting;
use crate::task::Task;

const OS_RELEASE: &str = "ID=debian\nVERSION_ID=\"12\"\nPRETTY_NAME=\"A scratch root\"\n";

/// Files to declare.
#[derive(Debug, Clone, Copy)]
pub(super) enum Declared {
    /// This many small files.
    Small(usize),
    /// One file of this many bytes.
    Large(u64),
}

/// Paths of one bench.
struct Place {
    declared: Declared,
    runtime: String,
    site: PathBuf,
    root: PathBuf,
    state: PathBuf,
    /// Directory in which the native tasks write.
    native: PathBuf,
    /// Parent of all other paths.
    directory: PathBuf,
}

pub(super) fn run(bench: Bench, declared: Declared, setting: &Setting) -> Result<Found, Failure> {
    let place = Place::new(bench, declared, setting);
    place.make()?;
    let mut found = Found::default();
    let one_change = (bench == Bench::Files).then(|| (place.one_change(), 1));
    for (timed, runs) in [(place.compile(), 1), (place.apply_anew(), 1), (place.converged(), 3)].into_iter().chain(one_change) {
        let job = Job { rounds: declared.rounds(setting.rounds), timed };
        found.figures.extend(Figure::all(bench.name(), &job.timed, runs, &job.measure_in_new_process()?));
    }
    // Frees the space, because the larger benches fill a disk.
    Task::Empty { directory: place.directory }.perform()?;
    Ok(found)
}

impl Declared {
    /// Returns the number of rounds, reduced for benches that take minutes.
    fn rounds(self, asked: usize) -> usize {
        match self {
            Declared::Small(0..=10_000) => asked,
            Declared::Large(_) => asked.min(3),
            Declared::Small(_) => 1,
        }
    }

    fn names(self) -> Vec<String> {
        match self {
            Declared::Small(count) => (0..count).map(|number| format!("file-{number:06}")).collect(),
            Declared::Large(_) => vec!["large".to_owned()],
        }
    }

    /// Returns a task that writes the files into `directory`. Small files have about two hundred
    /// bytes and different contents.
    fn written(self, directory: &Path) -> Task {
        match self {
            Declared::Small(_) => {
                let content =
                    |(number, name): (usize, String)| (directory.join(name), format!("setting_{number} = {number}\n").repeat(10));
                Task::Write { files: self.names().into_iter().enumerate().map(content).collect() }
            }
            Declared::Large(bytes) => Task::Zeros { path: directory.join("large"), bytes },
        }
    }
}

impl Place {
    fn new(bench: Bench, declared: Declared, setting: &Setting) -> Self {
        let directory = setting.scratch.join(bench.name());
        Self {
            declared,
            runtime: setting.runtime.display().to_string(),
            site: directory.join("site"),
            root: directory.join("root"),
            state: directory.join("state"),
            native: directory.join("native"),
            directory,
        }
    }

    fn make(&self) -> Result<(), Failure> {
        let sources = self.site.join("files");
        let directories = [&sources, &self.root.join("etc"), &self.target(), &self.state, &self.native];
        directories.into_iter().try_for_each(|directory| Task::Empty { directory: directory.clone() }.perform().map(drop))?;
        let mut site = manifest("files");
        for (number, name) in self.declared.names().iter().enumerate() {
            let (path, source) = (text(format_args!("/srv/{name}")), text(format_args!("files/{name}")));
            resource(&mut site, "file", number, &[("path", &path), ("source", &source), ("mode", &text("0644"))]);
        }
        let release = (self.root.join("etc/os-release"), OS_RELEASE.to_owned());
        Task::Write { files: vec![(self.site.join("site.hcl"), site), release] }.perform()?;
        self.declared.written(&sources).perform().map(drop)
    }

    fn paths(&self, directory: &Path) -> Vec<PathBuf> {
        self.declared.names().iter().map(|name| directory.join(name)).collect()
    }

    /// Returns the directory of the declared files.
    fn target(&self) -> PathBuf {
        self.root.join("srv")
    }

    fn bundle(&self) -> PathBuf {
        self.site.join("site.wasm.tar")
    }

    fn compile(&self) -> Vec<Timed> {
        let bundle = self.bundle();
        let command = [&self.runtime, "compile", &shown(&self.site.join("site.hcl")), "-o", &shown(&bundle)].map(str::to_owned);
        let native = Task::Pack { paths: self.paths(&self.site.join("files")), into: self.native.join("packed") };
        vec![Timed::new("compile", Task::run(command)), Timed::new("read, hash, write one file", native)]
    }

    /// Measures an apply without existing files and state.
    fn apply_anew(&self) -> Vec<Timed> {
        let empty = |directory: &Path| Task::Empty { directory: directory.to_owned() };
        let native = self.native.join("files");
        let apply = Timed::new("apply, all new", self.on_node("apply", 2)).after(empty(&self.target())).after(empty(&self.state));
        vec![apply, Timed::new("write, fsync, rename each", self.declared.written(&native)).after(empty(&native))]
    }

    /// Measures a plan and an apply on the converged node.
    fn converged(&self) -> Vec<Timed> {
        let native = Task::Read { paths: self.paths(&self.target()) };
        vec![
            Timed::new("plan", self.on_node("plan", 0)),
            Timed::new("plan --full", self.on_node("plan --full", 0)),
            Timed::new("apply", self.on_node("apply", 0)),
            Timed::new("stat, read, hash each", native),
        ]
    }

    /// Measures an apply after somebody has changed one file.
    fn one_change(&self) -> Vec<Timed> {
        let paths = self.paths(&self.target());
        let change = Task::Write { files: vec![(paths[paths.len() / 2].clone(), "changed".to_owned())] };
        let apply = Timed::new("apply, one changed", self.on_node("apply", 2)).after(change.clone());
        vec![apply, Timed::new("stat, read, hash each; write one", Task::All(vec![Task::Read { paths }, change]))]
    }

    fn on_node(&self, command: &str, exits: i32) -> Task {
        let [bundle, root, state] = [&self.bundle(), &self.root, &self.state].map(|path| shown(path));
        let options = [&bundle, "--root", &root, "--state-dir", &state, "--detailed-exitcode"];
        let words = [self.runtime.as_str()].into_iter().chain(command.split(' ')).chain(options);
        Task::Run { command: words.map(str::to_owned).collect(), exits }
    }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
