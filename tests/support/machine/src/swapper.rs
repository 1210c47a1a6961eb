//! A process that keeps swapping directories with symbolic links, while a test works on the files
//! in them.
//!
//! It runs the executable of the test again, for a single test that only calls
//! [`swap_if_requested`]. It dies with its parent process.

use std::env;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::fs::{CWD, Mode, OFlags, RenameFlags};

/// Environment variable with the directory in which the swapping process works.
const DIRECTORY: &str = "RUNTIME_TEST_SWAPPED_DIRECTORY";

/// With a processor of its own and no pause, the swapper lets no change succeed. A test then cannot show that
/// its calls work at all. The number of rounds is even, so the directories are in their places.
const PAUSE: Duration = Duration::from_millis(25);
const ROUNDS_BETWEEN_PAUSES: u64 = 10_000;

/// The swapping process, killed on drop.
#[derive(Debug)]
pub struct Swapper(Child);

impl Swapper {
    /// Starts to swap in `directory`: `a` with the link `swap`, and `a/deep` with the link
    /// `a/out`. `test` is the path of the test that calls [`swap_if_requested`].
    ///
    /// # Panics
    /// If the process cannot be started.
    pub fn start(directory: &Path, test: &str) -> Self {
        let mut command = Command::new(env::current_exe().expect("a test has an executable"));
        command
            .args(["--exact", test, "--ignored", "--nocapture"])
            .env(DIRECTORY, directory)
            .stdout(Stdio::null());
        Self(command.spawn().expect("the test can be started again"))
    }
}

impl Drop for Swapper {
    fn drop(&mut self) {
        let ended = self.0.try_wait().expect("the process is a child of this one");
        self.0.kill().expect("the process can be ended");
        self.0.wait().expect("the process is a child of this one");
        assert_eq!(ended, None, "the swapper must still be running");
    }
}

/// Swaps until it is killed, if this is the swapping process. Otherwise returns at once, so that
/// the test passes.
///
/// # Panics
/// If an object to swap is missing.
pub fn swap_if_requested() {
    let Some(directory) = env::var_os(DIRECTORY) else { return };
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .expect("the parent-death signal can be set");
    let at = |name: &str| Path::new(&directory).join(name);
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW;
    let real = rustix::fs::open(at("a"), flags, Mode::empty()).expect("`a` is a directory");
    for round in 0..=u64::MAX {
        if round % ROUNDS_BETWEEN_PAUSES == 0 {
            std::thread::sleep(PAUSE);
        }
        rustix::fs::renameat_with(CWD, at("a"), CWD, at("swap"), RenameFlags::EXCHANGE)
            .expect("`a` and `swap` are there");
        // `deep` or `out` may be missing for a moment, because the code under test may remove it.
        let _ = rustix::fs::renameat_with(&real, "deep", &real, "out", RenameFlags::EXCHANGE);
    }
}
