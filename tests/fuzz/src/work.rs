//! The fuzzing loop, which passes one input after another to a target.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::coverage::{self, Coverage};
use crate::mutate::Mutator;
use crate::random::Random;
use crate::targets::Target;
use crate::{FuzzTask, memory, seeds};

/// Maximum time of an input that others are derived from. Slower ones would take up most of the
/// run.
const SLOW: Duration = Duration::from_millis(100);

/// Start of the current input, in milliseconds since the start of the process. 0 between inputs.
static BEGAN: AtomicU64 = AtomicU64::new(0);

/// Returns the path of the file that contains the current input.
pub(crate) fn note_in(directory: &Path, target: &Target) -> PathBuf {
    directory.join(format!("{}.current", target.name))
}

/// Runs the target until the time is up. Every failure of the target ends the process.
pub(crate) fn run(task: &FuzzTask) -> Result<(), String> {
    let path = note_in(&task.directory, &task.target);
    let note = File::create(&path)
        .map_err(|error| format!("`{}` cannot be made: {error}", path.display()))?;
    let mut work = FuzzLoop {
        target: &task.target,
        note,
        coverage: Coverage::new(),
        corpus: Vec::new(),
        tried: 0,
    };
    begin(&task.target);
    for seed in (task.target.seeds)().into_iter().chain(seeds::saved_cases(task.target.name)) {
        work.attempt(&seed, true)?;
    }
    if work.corpus.is_empty() {
        return Err(format!("`{}` has nothing to start from", task.target.name));
    }
    let (seed_count, reached) = (work.corpus.len(), work.coverage.reached);
    let (mut random, until) = (Random::new(task.seed), Instant::now() + task.time);
    while Instant::now() < until {
        let input = work.next(&mut random);
        work.attempt(&input, false)?;
    }
    let added = work.corpus.len() - seed_count;
    let (more, tried, edges) = (work.coverage.reached - reached, work.tried, coverage::edges());
    println!(
        "{}: {tried} inputs, no finding; {seed_count} to start from reached {reached} of {edges} edges, {added} found on the way {more} more",
        task.target.name
    );
    Ok(())
}

/// Runs the target with the contents of these files.
pub(crate) fn replay(target: &Target, files: &[&str]) -> Result<(), String> {
    begin(target);
    for file in files {
        let input =
            std::fs::read(file).map_err(|error| format!("`{file}` cannot be read: {error}"))?;
        attempt(target, &input);
        println!("{}: `{file}` is nothing to it", target.name);
    }
    Ok(())
}

struct FuzzLoop<'t> {
    target: &'t Target,
    note: File,
    coverage: Coverage,
    /// Initial inputs, and inputs that reached new code.
    corpus: Vec<Vec<u8>>,
    tried: u64,
}

impl FuzzLoop<'_> {
    fn attempt(&mut self, input: &[u8], is_seed: bool) -> Result<(), String> {
        let noted =
            self.note.write_all_at(input, 0).and_then(|()| self.note.set_len(input.len() as u64));
        noted.map_err(|error| format!("an input cannot be noted: {error}"))?;
        let began = Instant::now();
        Coverage::begin();
        attempt(self.target, input);
        self.tried += 1;
        let is_new = self.coverage.take();
        if is_seed || (is_new && began.elapsed() < SLOW) {
            self.corpus.push(input.to_vec());
        }
        Ok(())
    }

    /// Returns a changed input of the corpus, half of the time one of the latest.
    fn next(&self, random: &mut Random) -> Vec<u8> {
        let latest = &self.corpus[self.corpus.len().saturating_sub(32)..];
        let from = if random.once_in(2) { latest } else { self.corpus.as_slice() };
        let mut input = random.pick(from).cloned().unwrap_or_default();
        let other = random.pick(&self.corpus).cloned().unwrap_or_default();
        let mut mutator = Mutator { random, words: self.target.words, other: &other };
        (self.target.change)(&mut mutator, &mut input);
        input
    }
}

/// Makes panics and exceeded time limits abort the process from now on.
fn begin(target: &Target) {
    let show = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        show(panic);
        std::process::abort();
    }));
    now();
    let limit = target.time;
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(Duration::from_millis(50));
            let began = BEGAN.load(Ordering::Relaxed);
            if began != 0 && now().saturating_sub(began) > limit.as_millis() as u64 {
                eprintln!("\nan input takes longer than {limit:?}");
                std::process::abort();
            }
        }
    });
}

fn attempt(target: &Target, input: &[u8]) {
    BEGAN.store(now(), Ordering::Relaxed);
    memory::allow(target.memory);
    (target.run)(input);
    memory::allow(usize::MAX);
    BEGAN.store(0, Ordering::Relaxed);
}

/// Returns the milliseconds since the first call, plus 1.
fn now() -> u64 {
    static START: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
    START.get_or_init(Instant::now).elapsed().as_millis() as u64 + 1
}
