//! Errors of the operating system: each step fails in turn, or the disk of the state is full. A
//! run either reports the error or succeeds despite it. The next run always converges.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::{Duration, Instant};

use testkit::cases;
use testkit::steps::{Change, Disk, Errno, SyscallStep, Verdict, watch};
use testkit::{InProcessNode, Ledger};

use crate::recovery::every_act::RecoveryFixture;

/// Delay added to each sync of the journal.
const HELD: Duration = Duration::from_millis(30);

/// Returns the error with which a step fails.
fn error_of(step: &SyscallStep) -> Errno {
    match step.call {
        "open" | "write" | "truncate" | "fallocate" | "mkdir" | "symlink" | "link" | "setxattr" => {
            Errno::NOSPC
        }
        _ => Errno::IO,
    }
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Checks that a run reports its failed step: the error, and the file (in the state) or the
/// resource (on the node).
#[track_caller]
fn assert_failure_reported(
    site: &RecoveryFixture,
    step: &SyscallStep,
    output: &Output,
    moment: &str,
) {
    let output_text = text(output);
    let in_state = step.is_in(&site.directories()[1]);
    // A change that cannot be recorded for an undo is not made, and its resource fails.
    let is_for_undo = ["state/undo", "state/fingerprint-key"]
        .iter()
        .any(|name| step.path.to_string_lossy().contains(name))
        || (in_state && output_text.contains("recording the present state"));
    match output.status.code() {
        Some(74) if in_state => {
            assert!(
                output_text.contains(&site.node.path("state").display().to_string()),
                "{moment}: {output_text}"
            )
        }
        Some(1) if !in_state || is_for_undo => {
            assert!(
                output_text.contains("failed") && output_text.contains("file."),
                "{moment}: {output_text}"
            )
        }
        code => panic!("{moment}: it ended with {code:?}: {output_text}"),
    }
    let reasons = [
        "Input/output error",
        "No space left on device",
        "no space",
        "quota is full",
        "disk I/O error",
        "unable to open database file",
    ];
    let reasons = reasons.map(str::to_lowercase);
    assert!(
        reasons.iter().any(|reason| output_text.to_lowercase().contains(reason)),
        "{moment}: {output_text}"
    );
}

/// Makes each step of a run fail in turn. Returns the steps that the run did not need.
fn each_step_fails(site: &RecoveryFixture) -> Vec<String> {
    let mut harmless = Vec::new();
    for failing in site.steps() {
        let verdict = |step: &SyscallStep| {
            if step.number == failing { Verdict::Fail(error_of(step)) } else { Verdict::Go }
        };
        let watched = watch(&mut site.apply(), &site.directories(), verdict);
        let Some(step) = watched.steps.get(failing - 1) else { return harmless };
        let description = step.describe(&site.node.directory().canonicalize().unwrap());
        let moment = format!("step {failing}, {description}, failed");
        if watched.output.status.code() == Some(2) {
            let left_open = site.node.path("state/state.db-wal");
            if left_open.exists() {
                site.converges(&moment);
            }
            site.assert_converged(&moment);
            harmless.push(description);
        } else {
            assert_failure_reported(site, step, &watched.output, &moment);
            let next = site.apply().output().unwrap();
            assert!(
                matches!(next.status.code(), Some(0 | 2)),
                "{moment}: {next:?}\nbefore: {}",
                text(&watched.output)
            );
            site.assert_converged(&moment);
        }
        site.again();
    }
    unreachable!("there are fewer steps than numbers")
}

#[test]
#[ignore = "needs root"]
fn failed_step_is_reported_and_recovered() {
    let site = RecoveryFixture::of_every_act();
    let harmless = each_step_fails(&site);
    println!("{harmless:#?}");
}

#[test]
#[ignore = "needs root"]
fn failed_first_run_step_is_recovered() {
    let site = RecoveryFixture::of_a_first_run();
    let harmless = each_step_fails(&site);
    println!("{harmless:#?}");
}

/// Follows runs on one node, and tracks which part of the state has reached the disk.
struct DurabilityTracker<'s> {
    site: &'s RecoveryFixture,
    state: PathBuf,
    root: PathBuf,
    disk: Disk,
    /// Paths covered by the open intents on disk, as last read.
    intended: Option<Vec<PathBuf>>,
}

impl<'s> DurabilityTracker<'s> {
    fn new(site: &'s RecoveryFixture) -> Self {
        let [root, state]: [PathBuf; 2] = site.directories().try_into().unwrap();
        Self { site, disk: Disk::new(&state), state, root, intended: None }
    }

    /// Applies the bundle, and fails one sync of the state, counted from 1. Returns the output and
    /// the number of syncs. With `is_killed`, the run is killed at its next step, before it can
    /// react.
    fn run(&mut self, fails: Option<usize>, is_killed: bool, moment: &str) -> (Output, usize) {
        let (mut command, directories) = (self.site.apply(), self.site.directories());
        let mut waits = 0;
        let mut has_failed = false;
        let watched = watch(&mut command, &directories, |step| {
            if has_failed && is_killed {
                return Verdict::Kill;
            }
            if !step.is_in(&self.state) {
                self.has_an_intent_of(step, moment);
                return Verdict::Go;
            }
            self.intended = None;
            waits += usize::from(step.change == Change::Sync);
            if step.change == Change::Sync && fails == Some(waits) {
                self.disk.failed(step);
                has_failed = true;
                return Verdict::Fail(Errno::IO);
            }
            self.disk.done(step);
            Verdict::Go
        });
        (watched.output, waits)
    }

    /// Checks that the power could fail just before this step: an open intent on disk covers it.
    #[track_caller]
    fn has_an_intent_of(&mut self, step: &SyscallStep, moment: &str) {
        let (disk, root) = (&self.disk, &self.root);
        let intended = self.intended.get_or_insert_with(|| {
            intended(&Ledger::read(disk.after_a_power_failure().path()), root)
        });
        // Staged files are next to the path, or next to a parent directory that the run creates.
        let covers = |path: &PathBuf| {
            step.path.starts_with(path)
                || step.path.parent().is_some_and(|directory| {
                    directory.starts_with(root) && path.starts_with(directory)
                })
                || path.starts_with(&step.path)
        };
        assert!(
            intended.iter().any(covers),
            "{moment}: {} without an intent on disk: {intended:?}",
            step.describe(root)
        );
    }

    /// Checks that a power failure now would lose no journal entry.
    #[track_caller]
    fn has_all_on_disk(&self, moment: &str) {
        let on_disk = Ledger::read(self.disk.after_a_power_failure().path());
        assert_eq!(on_disk, Ledger::read(&self.state), "{moment}");
    }
}

/// Returns the claimed paths of the resources with open intents.
fn intended(ledger: &Ledger, root: &Path) -> Vec<PathBuf> {
    let open: Vec<&str> = ledger.open().iter().map(|intent| intent.resource.as_str()).collect();
    let held = ledger.claims.iter().filter(|held| open.contains(&held.resource.as_str()));
    held.map(|held| root.join(held.key.trim_start_matches('/'))).collect()
}

/// Makes each sync of the state fail in turn, followed by another run. Returns the number of
/// syncs.
fn each_wait_fails(site: &RecoveryFixture, is_killed: bool) -> usize {
    for failing in cases::every_nth(3, 1..) {
        let moment = format!("wait {failing} failed");
        let mut follower = DurabilityTracker::new(site);
        let (first, waits) = follower.run(Some(failing), is_killed, &moment);
        if waits < failing {
            assert_eq!(first.status.code(), Some(2), "{first:?}");
            follower.has_all_on_disk("nothing failed");
            return waits;
        }
        let (next, _) = follower.run(None, false, &format!("{moment}, and the next run"));
        assert!(
            matches!(next.status.code(), Some(0 | 2)),
            "{moment}: {}\nthen {}",
            text(&first),
            text(&next)
        );
        follower.has_all_on_disk(&moment);
        site.assert_converged(&moment);
        site.again();
    }
    unreachable!("there are fewer waits than numbers")
}

#[test]
#[ignore = "needs root"]
fn failed_sync_leaves_durable_intents() {
    let waits = each_wait_fails(&RecoveryFixture::of_every_act(), false);
    assert!(waits > 10, "each change has an intent of its own: {waits}");
    let waits = each_wait_fails(&RecoveryFixture::of_a_first_run(), false);
    assert!(waits > 5, "a new state directory must be synced: {waits}");
}

/// After a failed sync, the written data can be read but is not on disk.
#[test]
#[ignore = "needs root"]
fn killed_run_after_failed_sync_recovers() {
    assert!(each_wait_fails(&RecoveryFixture::of_every_act(), true) > 10);
    assert!(each_wait_fails(&RecoveryFixture::of_a_first_run(), true) > 5);
}

#[test]
#[ignore = "needs root"]
fn node_is_unchanged_during_journal_sync() {
    let site = RecoveryFixture::of_every_act();
    let state = site.directories().remove(1);
    let (until, waits) = (Cell::new(Instant::now()), Cell::new(0));
    let watched = watch(&mut site.apply(), &site.directories(), |step| {
        if step.is_in(&state) && step.change == Change::Sync {
            until.set(Instant::now() + HELD);
            waits.set(waits.get() + 1);
            return Verdict::Hold(HELD);
        }
        assert!(
            step.is_in(&state) || Instant::now() >= until.get(),
            "{} while the journal waits",
            step.describe(site.node.directory())
        );
        Verdict::Go
    });
    assert_eq!(watched.output.status.code(), Some(2), "{watched:?}");
    assert!(waits.get() > 10, "each change has an intent of its own: {}", waits.get());
}

/// A small tmpfs, unmounted on drop.
struct SmallTmpfs(PathBuf);

impl SmallTmpfs {
    fn at(directory: &Path, size: &str) -> Self {
        fs::create_dir_all(directory).unwrap();
        let options = format!("size={size},mode=0700");
        let status = std::process::Command::new("mount")
            .args(["-t", "tmpfs", "-o", &options, "tmpfs"])
            .arg(directory)
            .status();
        assert!(status.unwrap().success(), "this test needs root and the right to mount");
        Self(directory.to_owned())
    }

    /// Fills the file system. Removing the returned file frees the space again.
    fn fill(&self) -> PathBuf {
        let path = self.0.join("ballast");
        let mut file = fs::File::create(&path).unwrap();
        while std::io::Write::write_all(&mut file, &[7; 4096]).is_ok() {}
        path
    }
}

impl Drop for SmallTmpfs {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

const TWO_FILES: &str = r#"
resource "file" "first" {
  path    = "/srv/first"
  content = "first\n"
}

resource "file" "second" {
  path    = "/srv/second"
  content = "second\n"
  meta { require = [file.first] }
}
"#;

fn apply_two_files(node: &InProcessNode) -> std::process::Command {
    let mut command = crate::recovery::support::apply(node, "site");
    command.args(["--set=parallelism=1"]);
    command
}

#[test]
#[ignore = "needs root"]
fn full_state_disk_prevents_changes() {
    let node = InProcessNode::new();
    node.compile("site", TWO_FILES);
    let small = SmallTmpfs::at(&node.path("state"), "1m");
    let ballast = small.fill();
    let before = node.exact();
    let watched = watch(&mut apply_two_files(&node), &[], |_| Verdict::Go);
    assert_eq!(watched.output.status.code(), Some(74), "{}", text(&watched.output));
    assert!(text(&watched.output).contains("no space left"), "{}", text(&watched.output));
    assert_eq!(node.exact(), before);
    fs::remove_file(ballast).unwrap();
    assert!(apply_two_files(&node).status().unwrap().success());
    assert_eq!(
        (node.read("/srv/first").as_str(), node.read("/srv/second").as_str()),
        ("first\n", "second\n")
    );
    node.ledger().assert_settled();
}

#[test]
#[ignore = "needs root"]
fn disk_filling_up_stops_run() {
    let node = InProcessNode::new();
    node.compile("site", TWO_FILES);
    let small = SmallTmpfs::at(&node.path("state"), "1m");
    let root = node.path("root").canonicalize().unwrap();
    let ballast = Cell::new(None);
    let watched = watch(&mut apply_two_files(&node), &[root], |_| {
        // The first change already has its intent. No later intent fits on the disk.
        ballast.set(ballast.take().or_else(|| Some(small.fill())));
        Verdict::Go
    });
    let output = text(&watched.output);
    assert_eq!(watched.output.status.code(), Some(74), "{output}");
    assert!(output.contains("no space left") && output.contains("free some space"), "{output}");
    assert_eq!(node.read("/srv/first"), "first\n");
    assert!(!node.rooted("/srv/second").exists());
    let open: Vec<String> =
        node.ledger().open().iter().map(|intent| intent.resource.clone()).collect();
    assert_eq!(open, ["file.first"], "the intent must stay open for the next run");
    fs::remove_file(ballast.take().unwrap()).unwrap();
    assert!(apply_two_files(&node).status().unwrap().success());
    assert_eq!(node.read("/srv/second"), "second\n");
    node.ledger().assert_settled();
    assert_eq!(node.ledger().claims.len(), 2);
}
