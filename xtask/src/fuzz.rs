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
use crate::files::text;
use crate::{Failure, setup};

/// Environment variable that is set when cargo starts xtask in place of rustc.
const STANDS_IN: &str = "XTASK_STANDS_IN_FOR_RUSTC";

/// Prefixes of the crates that are compiled with counters: the fuzzed code and the loop.
const COUNTED_PREFIXES: [&str; 3] = ["runtime", "host_", "fuzz"];

/// Flags with which rustc adds counters.
const FLAGS: [&str; 5] = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=3",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    // Faster to compile. Stack traces still have line numbers.
    "-Clto=off",
    "-Cdebuginfo=line-tables-only",
];

/// Packages that are compiled with optimisation, because they would otherwise process too few
/// inputs. Overflow checks stay enabled.
const OPTIMISED: [&str; 16] = [
    "fuzz",
    "host-access",
    "host-base",
    "host-drivers",
    "host-functions",
    "runtime",
    "runtime-bundle",
    "runtime-controller",
    "runtime-engine",
    "runtime-language",
    "runtime-model",
    "runtime-module-check",
    "runtime-node",
    "runtime-policy",
    "runtime-report",
    "runtime-state",
];

/// Default duration for one target, in seconds.
const SECONDS: &str = "60";

/// Fuzzes the targets that `arguments` select.
pub(crate) fn run(arguments: &[&str]) -> Result<(), Failure> {
    let options = FuzzOptions::parse(arguments)?;
    setup::wasm()?;
    let program = build()?;
    if let Some(file) = options.replay {
        let target = options.target.ok_or_else(|| "`--replay FILE` needs a target".to_owned())?;
        return command::run(&[program.as_str(), "replay", target, file]);
    }
    let listed = output(&[&program, "list"]).ok_or_else(|| format!("`{program} list` failed"))?;
    let targets: Vec<&str> = match options.target {
        Some(target) => vec![target],
        None => listed.lines().collect(),
    };
    let directory = directory()?;
    check_counters(&program, &directory)?;
    fuzz_all(&targets, |target| fuzz_target(&program, target, &options, &directory))
}

/// Arguments of the command line.
struct FuzzOptions<'a> {
    target: Option<&'a str>,
    seconds: &'a str,
    seed: String,
    replay: Option<&'a str>,
}

impl<'a> FuzzOptions<'a> {
    fn parse(arguments: &[&'a str]) -> Result<Self, Failure> {
        let (target, mut rest) = match arguments {
            [target, rest @ ..] if !target.starts_with('-') => (Some(*target), rest),
            rest => (None, rest),
        };
        // A new seed each time. The input of a finding is stored, so it can be repeated without
        // the seed.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs());
        let mut options = Self { target, seconds: SECONDS, seed: now.to_string(), replay: None };
        while let [option, value, more @ ..] = rest {
            let is_number = value.parse::<u64>().is_ok();
            match *option {
                "--seconds" if is_number => options.seconds = value,
                "--seed" if is_number => options.seed = (*value).to_owned(),
                "--replay" => options.replay = Some(value),
                _ => return Err(format!("`fuzz` does not accept `{option} {value}`")),
            }
            rest = more;
        }
        if rest.is_empty() {
            Ok(options)
        } else {
            Err(format!("`fuzz` does not accept `{}`", rest.join(" ")))
        }
    }
}

/// Builds the fuzzing program with counters, and returns its path.
fn build() -> Result<String, Failure> {
    let xtask_path = std::env::current_exe()
        .map_err(|error| format!("cannot find the path of xtask: {error}"))?;
    let xtask_path = text(&xtask_path);
    let optimised: Vec<String> =
        OPTIMISED.iter().map(|name| format!("profile.dev.package.{name}.opt-level=1")).collect();
    let mut command = vec!["cargo", "build", "--locked", "--package", "fuzz"];
    command.extend(optimised.iter().flat_map(|setting| ["--config", setting]));
    run_with(&command, &[("RUSTC_WORKSPACE_WRAPPER", &xtask_path), (STANDS_IN, "1")])?;
    Ok(text(&built_directory()?.join("fuzz")))
}

/// Returns the directory for inputs and findings.
fn directory() -> Result<PathBuf, Failure> {
    Ok(built_directory()?.join("fuzz-findings"))
}

/// Checks that the counters work, with a target whose bug cannot be found without them. A compiler
/// could omit them unnoticed.
fn check_counters(program: &str, directory: &Path) -> Result<(), Failure> {
    let directory = text(directory);
    // The run ends at its finding, after 45 seconds of a slow processor. The limit leaves room for a busy one.
    let maze = [
        program,
        "run",
        "faulty-maze",
        "--seconds",
        "600",
        "--seed",
        "1",
        "--directory",
        &directory,
    ];
    let found = Command::new(program)
        .args(&maze[1..])
        .output()
        .map_err(|error| format!("cannot run `{program}`: {error}"))?;
    let stderr = String::from_utf8_lossy(&found.stderr);
    if stderr.contains("the way out") {
        return Ok(());
    }
    Err(format!("the coverage counters do not work: `{}` found nothing\n{stderr}", maze.join(" ")))
}

fn fuzz_target(
    program: &str,
    target: &str,
    options: &FuzzOptions<'_>,
    directory: &Path,
) -> Result<(), Failure> {
    let directory = text(directory);
    command::run(&[
        program,
        "run",
        target,
        "--seconds",
        options.seconds,
        "--seed",
        &options.seed,
        "--directory",
        &directory,
    ])
}

/// Fuzzes as many targets in parallel as there are processors. A finding in one does not stop the
/// others.
fn fuzz_all(
    targets: &[&str],
    fuzz_target: impl Fn(&str) -> Result<(), Failure> + Sync,
) -> Result<(), Failure> {
    let waiting = Mutex::new(targets.iter());
    let failed = Mutex::new(Vec::new());
    let next = || waiting.lock().ok().and_then(|mut waiting| waiting.next().copied());
    let work = || {
        while let Some(target) = next() {
            if let (Err(_), Ok(mut failed)) = (fuzz_target(target), failed.lock()) {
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
    if failed.is_empty() {
        Ok(())
    } else {
        Err(format!("found errors in {}: see above", failed.join(", ")))
    }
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
    Some(status.and_then(
        |status| if status.success() { Ok(()) } else { Err(format!("`{rustc}` failed")) },
    ))
}

fn is_counted(arguments: &[&str]) -> bool {
    let matches = |name: &str| COUNTED_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    arguments.windows(2).any(|pair| pair[0] == "--crate-name" && matches(pair[1]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_arguments_are_refused() {
        let options = FuzzOptions::parse(&["policy", "--seconds", "5", "--seed", "9"]).unwrap();
        assert_eq!(
            (options.target, options.seconds, options.seed.as_str()),
            (Some("policy"), "5", "9")
        );
        assert_eq!(FuzzOptions::parse(&[]).unwrap().seconds, SECONDS);
        for wrong in [&["--seconds"][..], &["--seconds", "x"], &["a", "b"], &["--minutes", "1"]] {
            assert!(FuzzOptions::parse(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn only_fuzzed_crates_have_counters() {
        for package in OPTIMISED {
            assert!(
                is_counted(&["--crate-name", &package.replace('-', "_"), "--edition=2024"]),
                "{package}"
            );
        }
        assert!(!is_counted(&["--crate-name", "build_script_build"]));
        assert!(!is_counted(&["-", "--crate-name", "___", "--print=file-names"]));
    }

    #[test]
    fn all_failing_targets_are_named() {
        let fuzzed = Mutex::new(Vec::new());
        let result = fuzz_all(&["a", "b", "c", "d"], |target| {
            fuzzed.lock().unwrap().push(target.to_owned());
            if target == "b" { Err("found".to_owned()) } else { Ok(()) }
        });
        assert_eq!(result, Err("found errors in b: see above".to_owned()));
        let mut fuzzed = fuzzed.into_inner().unwrap();
        fuzzed.sort();
        assert_eq!(fuzzed, ["a", "b", "c", "d"]);
    }
}
