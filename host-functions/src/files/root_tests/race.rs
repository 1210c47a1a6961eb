//! Tests a race with another process that keeps swapping files and directories.

use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use host_base::error::HostCallError;
use rustix::fs::{CWD, RenameFlags};

use crate::shared::testing::{TestAttempt, TestMount};

const ROUNDS: u32 = 4_000;

/// Time limit for the rounds. A busy machine does fewer of them.
const PATIENCE: Duration = Duration::from_secs(20);

/// Returns an attempt with an in-memory file system at `/m`. Syncing takes no time there, which
/// allows many rounds.
fn in_memory() -> (TestAttempt, TestMount) {
    let attempt = TestAttempt::new();
    std::fs::create_dir(attempt.host("/m")).unwrap();
    let mount =
        TestMount::new(&["-t", "tmpfs", "-o", "size=16m,mode=755", "tmpfs"], &attempt.host("/m"));
    (attempt, mount)
}

#[test]
#[ignore = "needs root"]
fn swapped_directory_never_leads_outside() {
    let (mut attempt, _mount) = in_memory();
    attempt.write("/m/home/dir/inside", b"inside");
    let outside = tempfile::tempdir().unwrap();
    std::fs::write(outside.path().join("inside"), b"outside").unwrap();
    attempt.write("/m/forbidden/inside", b"forbidden");
    // The link leads to a directory that the path does not name. It lies in a directory that the
    // swapping process could write to.
    symlink("/m/forbidden", attempt.host("/m/home/swap")).unwrap();
    std::fs::set_permissions(attempt.host("/m/home"), std::fs::Permissions::from_mode(0o777))
        .unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let swaps = Arc::new(AtomicU64::new(0));
    let swapper = {
        let (dir, swap) = (attempt.host("/m/home/dir"), attempt.host("/m/home/swap"));
        let (stop, swaps) = (stop.clone(), swaps.clone());
        std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                rustix::fs::renameat_with(CWD, &dir, CWD, &swap, RenameFlags::EXCHANGE).unwrap();
                swaps.fetch_add(1, Ordering::Relaxed);
            }
        })
    };
    let (mut done, mut errors) = (0, 0);
    let start = Instant::now();
    for round in (0..ROUNDS).take_while(|_| start.elapsed() < PATIENCE) {
        match attempt.put("/m/home/dir/inside", format!("round {round}").as_bytes()) {
            Ok(()) => done += 1,
            Err(
                HostCallError::UnsafePath(_) | HostCallError::Changed(_) | HostCallError::Busy(_),
            ) => errors += 1,
            Err(other) => panic!("{other:?}"),
        }
    }
    stop.store(true, Ordering::Relaxed);
    swapper.join().unwrap();
    assert_eq!(std::fs::read(attempt.host("/m/forbidden/inside")).unwrap(), b"forbidden");
    assert_eq!(std::fs::read(outside.path().join("inside")).unwrap(), b"outside");
    assert_eq!(attempt.names("/m/forbidden"), ["inside"]);
    assert!(
        done > 0 && errors > 0,
        "the race did not happen: {done} done, {errors} refused, {swaps:?} swaps"
    );
    let real =
        if attempt.host("/m/home/dir").is_symlink() { "/m/home/swap" } else { "/m/home/dir" };
    assert_eq!(attempt.names(real), ["inside"], "nothing staged is left");
}

#[test]
#[ignore = "needs root"]
fn swapped_file_is_never_lost() {
    let (mut attempt, _mount) = in_memory();
    attempt.write("/m/f", b"theirs 0");
    let stop = Arc::new(AtomicBool::new(false));
    let writer = {
        let (directory, stop) = (attempt.host("/m"), stop.clone());
        std::thread::spawn(move || {
            let mut last = 0_u64;
            while !stop.load(Ordering::Relaxed) {
                last += 1;
                std::fs::write(directory.join("their-new"), format!("theirs {last}")).unwrap();
                std::fs::rename(directory.join("their-new"), directory.join("f")).unwrap();
            }
            last
        })
    };
    let (mut done, mut errors) = (0, 0);
    let start = Instant::now();
    for round in (0..ROUNDS).take_while(|_| start.elapsed() < PATIENCE) {
        let ours = format!("ours {round}");
        match attempt.put("/m/f", ours.as_bytes()) {
            Ok(()) => done += 1,
            Err(HostCallError::Changed(_) | HostCallError::Busy(_)) => {
                errors += 1;
                let now = std::fs::read_to_string(attempt.host("/m/f")).unwrap();
                assert_ne!(now, ours, "it is in place, and said to be refused");
            }
            Err(other) => panic!("{other:?}"),
        }
    }
    stop.store(true, Ordering::Relaxed);
    writer.join().unwrap();
    assert!(done > 0 && errors > 0, "the race did not happen: {done} done, {errors} refused");
    assert_eq!(attempt.names("/m"), ["f"], "nothing staged is left");
    let content = String::from_utf8(std::fs::read(attempt.host("/m/f")).unwrap()).unwrap();
    assert!(content.starts_with("ours ") || content.starts_with("theirs "), "{content}");
}
