//! The fuzzer finds, reports and reduces inputs that end a target. It reports nothing for a sound
//! target.
#![allow(
    clippy::disallowed_methods,
    reason = "runs the program and looks at the files that it makes"
)]

use std::path::Path;
use std::process::Command;

/// Runs a target. Returns true if it succeeded, and its output.
fn run(target: &str, seconds: &str, directory: &Path) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_fuzz"));
    command
        .args(["run", target, "--seconds", seconds, "--seed", "1", "--directory"])
        .arg(directory);
    let output = command.output().unwrap();
    (
        output.status.success(),
        String::from_utf8_lossy(&output.stdout).into_owned()
            + &String::from_utf8_lossy(&output.stderr),
    )
}

/// Runs a faulty target. Returns the input that it kept, and its output.
fn finding(target: &str) -> (Vec<u8>, String) {
    let directory = tempfile::tempdir().unwrap();
    let (succeeded, stderr) = run(target, "10", directory.path());
    assert!(!succeeded, "{stderr}");
    let findings: Vec<_> =
        std::fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert!(
        stderr.contains(&format!("`{target}` was ended by the input in {}", findings[0].display())),
        "{stderr}"
    );
    assert!(stderr.contains(&format!("tests/fuzz/cases/{target}/")), "{stderr}");
    (std::fs::read(&findings[0]).unwrap(), stderr)
}

#[test]
fn panic_is_found_and_reduced() {
    let (input, stderr) = finding("faulty-panic");
    assert_eq!(input, b"!");
    assert!(stderr.contains("an exclamation mark"), "{stderr}");
}

#[test]
fn excessive_memory_is_found() {
    let (input, stderr) = finding("faulty-memory");
    assert!((64..=66).contains(&input.len()), "{} bytes", input.len());
    assert!(stderr.contains("memory allocation of"), "{stderr}");
}

#[test]
fn timeout_is_found() {
    let (input, stderr) = finding("faulty-time");
    assert!(input.len() > 40);
    assert!(stderr.contains("an input takes longer than 1s"), "{stderr}");
}

#[test]
fn stack_overflow_is_found() {
    let (_, stderr) = finding("faulty-stack");
    assert!(stderr.contains("overflowed its stack"), "{stderr}");
}

#[test]
fn sound_target_has_no_finding() {
    let directory = tempfile::tempdir().unwrap();
    let (succeeded, stderr) = run("names", "1", directory.path());
    assert!(succeeded, "{stderr}");
    assert!(stderr.contains("no finding"), "{stderr}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
}
