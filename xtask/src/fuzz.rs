//! Fuzzes the code that reads untrusted text or bytes.
//!
//! `tests/fuzz` contains the fuzzing loop and its targets. This module compiles them with coverage
//! counters, which show the loop the code that an input reaches. Stable rustc can add counters to
//! selected crates. For crates of the workspace, cargo starts xtask in place of rustc
//! ([`stand_in`]), so that other dependencies need not be built again.
//! docs/design/tests.md explains the reasons.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::command::{self, built_directory, output, run_with};
use crate::{Failure, setup};

/// Environment variable that is set when cargo starts xtask in place of rustc.
const STANDS_IN: &str = "XTASK_STANDS_IN_FOR_RUSTC";

/// Crates that are compiled with counters: the fuzzed code and the loop.
const COUNTED: [&str; 3] = ["runtime", "host_", "fuzz"];

/// Flags with which rustc adds counters.
const FLAGS: [&str; 5] = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=3",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    // Faster to compile. Stack traces still have line numbers.
    "-Clto=off",
    "-Cdebuginfo=line-tables-only",
];

/// Crates that are compiled with optimisation, because they would otherwise process too few
/// inputs. Overflow checks stay enabled.
const OPTIMISED: [&str; 3] = ["runtime", "host-functions", "fuzz"];

/// Default duration for one target, in seconds.
const SECONDS: &str = "60";

/// Fuzzes the targets that `arguments` select.
pub(crate) fn run(arguments: &[&str]) -> Result<(), Failure> {
    let wanted = Wanted::of(arguments)?;
    setup::wasm()?;
    let program = build()?;
    if let Some(file) = wanted.replay {
        let target = wanted.target.ok_or_else(|| "`--replay FILE` needs a target".to_owned())?;
        return command::run(&[program.as_str(), "replay", target, file]);
    }
    let listed = output(&[&program, "list"]).ok_or_else(|| format!("`{program} list` failed"))?;
    let targets: Vec<&str> = match wanted.target {
        Some(target) => vec![target],
        None => listed.lines().collect(),
    };
    let directory = directory()?;
    check_guided(&program, &directory)?;
    feed_all(&targets, |target| feed(&program, target, &wanted, &directory))
}

/// Arguments of the command line.
struct Wanted<'a> {
    target: Option<&'a str>,
    seconds: &'a str,
    seed: String,
    replay: Option<&'a str>,
}

impl<'a> Wanted<'a> {
    fn of(arguments: &[&'a str]) -> Result<Self, Failure> {
        let (target, mut rest) = match arguments {
            [target, rest @ ..] if !target.starts_with('-') => (Some(*target), rest),
            rest => (None, rest),
        };
        // A new seed each time. The input of a finding is stored, so it can be repeated without
        // the seed.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs());
        let mut wanted = Self { target, seconds: SECONDS, seed: now.to_string(), replay: None };
        while let [option, value, more @ ..] = rest {
            let is_number = value.parse::<u64>().is_ok();
            match *option {
                "--seconds" if is_number => wanted.seconds = value,
                "--seed" if is_number => wanted.seed = (*value).to_owned(),
                "--replay" => wanted.replay = Some(value),
                _ => return Err(format!("`fuzz` does not accept `{option} {value}`")),
            }
            rest = more;
        }
        if rest.is_empty() { Ok(wanted) } else { Err(format!("`fuzz` does not accept `{}`", rest.join(" "))) }
    }
}

/// Builds the fuzzing program with counters, and returns its path.
fn build() -> Result<String, Failure> {
    let ourselves = std::env::current_exe().map_err(|error| format!("cannot find the path of xtask: {error}"))?;
    let ourselves = ourselves.display().to_string();
    let optimised: Vec<String> = OPTIMISED.iter().map(|name| format!("profile.dev.package.{name}.opt-level=1")).collect();
    let mut command = vec!["cargo", "build", "--locked", "--package", "fuzz"];
    command.extend(optimised.iter().flat_map(|setting| ["--config", setting]));
    run_with(&command, &[("RUSTC_WORKSPACE_WRAPPER", &ourselves), (STANDS_IN, "1")])?;
    Ok(built_directory()?.join("fuzz").display().to_string())
}

/// Returns the directory for inputs and findings.
fn directory() -> Result<PathBuf, Failure> {
    Ok(built_directory()?.join("fuzz-findings"))
}

/// Checks that the counters work, with a target whose bug cannot be found without them. A compiler
/// could omit them unnoticed.
fn check_guided(program: &str, directory: &Path) -> Result<(), Failure> {
    let directory = directory.display().to_string();
    let maze = [program, "run", "faulty-maze", "--seconds", "60", "--seed", "1", "--directory", &directory];
    let found = Command::new(program).args(&maze[1..]).output().map_err(|error| format!("cannot run `{program}`: {error}"))?;
    let said = String::from_utf8_lossy(&found.stderr);
    if said.contains("the way out") {
        return Ok(());
    }
    Err(format!("the coverage counters do not work: `{}` found nothing\n{said}", maze.join(" ")))
}

fn feed(program: &str, target: &str, wanted: &Wanted<'_>, directory: &Path) -> Result<(), Failure> {
    let directory = directory.display().to_string();
    command::run(&[program, "run", target, "--seconds", wanted.seconds, "--seed", &wanted.seed, "--directory", &directory])
}

/// Fuzzes as many targets in parallel as there are processors. A finding in one does not stop the
/// others.
fn feed_all(targets: &[&str], feed: impl Fn(&str) -> Result<(), Failure> + Sync) -> Result<(), Failure> {
    let (waiting, failed) = (Mutex::new(targets.iter()), Mutex::new(Vec::new()));
    let next = || waiting.lock().ok().and_then(|mut waiting| waiting.next().copied());
    let work = || {
        while let Some(target) = next() {
            if let (Err(_), Ok(mut failed)) = (feed(target), failed.lock()) {
                failed.push(target);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, Into::into) {
            scope.spawn(work);
        }
    });
    let failed = failed.into_inner().map_err(|_| "a fuzzing thread panicked".to_owned())?;
    if failed.is_empty() { Ok(()) } else { Err(format!("found errors in {}: see above", failed.join(", "))) }
}

/// Runs rustc, if cargo started this process in its place. Adds the flags for counters to the
/// fuzzed crates.
pub(crate) fn stand_in(arguments: &[&str]) -> Option<Result<(), Failure>> {
    std::env::var_os(STANDS_IN)?;
    let [rustc, arguments @ ..] = arguments else { return None };
    let mut command = Command::new(rustc);
    command.args(arguments);
    if is_counted(arguments) {
        command.args(FLAGS);
    }
    let status = command.status().map_err(|error| format!("cannot run `{rustc}`: {error}"));
    Some(status.and_then(|status| if status.success() { Ok(()) } else { Err(format!("`{rustc}` failed")) }))
}

fn is_counted(arguments: &[&str]) -> bool {
    arguments.windows(2).any(|pair| pair[0] == "--crate-name" && COUNTED.contains(&pair[1]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_arguments_are_refused() {
        let wanted = Wanted::of(&["policy", "--seconds", "5", "--seed", "9"]).unwrap();
        assert_eq!((wanted.target, wanted.seconds, wanted.seed.as_str()), (Some("policy"), "5", "9"));
        assert_eq!(Wanted::of(&[]).unwrap().seconds, SECONDS);
        for wrong in [&["--seconds"][..], &["--seconds", "x"], &["a", "b"], &["--minutes", "1"]] {
            assert!(Wanted::of(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn only_fuzzed_crates_have_counters() {
        assert!(is_counted(&["--crate-name", "runtime", "--edition=2024"]));
        assert!(!is_counted(&["--crate-name", "build_script_build"]));
        assert!(!is_counted(&["-", "--crate-name", "___", "--print=file-names"]));
    }

    #[test]
    fn all_failing_targets_are_named() {
        let fed = Mutex::new(Vec::new());
        let result = feed_all(&["a", "b", "c", "d"], |target| {
            fed.lock().unwrap().push(target.to_owned());
            if target == "b" { Err("found".to_owned()) } else { Ok(()) }
        });
        assert_eq!(result, Err("found errors in b: see above".to_owned()));
        let mut fed = fed.into_inner().unwrap();
        fed.sort();
        assert_eq!(fed, ["a", "b", "c", "d"]);
    }
}
