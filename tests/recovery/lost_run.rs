//! Runs in a separate process that die or pause at a chosen journal entry.

use std::io::{Read as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use runtime_model::report::RunMode;
use runtime_state::journal;
use runtime_state::journal::{CommitPhase, JournalEntry};
use testkit::InProcessNode;
use testkit::in_process_node::Recorder;

const DIRECTORY: &str = "RUNTIME_TEST_LOST_DIRECTORY";
const BUNDLE: &str = "RUNTIME_TEST_LOST_BUNDLE";
const MOMENT: &str = "RUNTIME_TEST_LOST_MOMENT";
const HOLD: &str = "RUNTIME_TEST_LOST_HOLD";
const POLICY: &str = "RUNTIME_TEST_LOST_POLICY";

/// Returns the name of the test below, which differs between the two test programs. It performs the
/// run if the variables above are set.
fn child_test() -> String {
    let (_program, module) = module_path!().split_once("::").unwrap();
    format!("{module}::child_run")
}

/// Returns an observer that calls `act` with each journal moment, numbered from 1.
pub fn at_each_moment(
    act: impl Fn(usize, CommitPhase, &JournalEntry) + Send + Sync + 'static,
) -> journal::JournalObserver {
    let count = AtomicUsize::new(0);
    Arc::new(move |moment, entry| act(count.fetch_add(1, Ordering::SeqCst) + 1, moment, entry))
}

#[test]
#[ignore = "the entry point of a child process"]
fn child_run() {
    let Some(directory) = std::env::var_os(DIRECTORY) else { return };
    let text = |name: &str| std::env::var(name).expect("the directory comes with the rest");
    let (bundle, end_at, hold) =
        (text(BUNDLE), text(MOMENT).parse::<usize>().unwrap(), text(HOLD) == "yes");
    let mut node = InProcessNode::shared(Path::new(&directory));
    if let Ok(policy) = std::env::var(POLICY) {
        node.set_policy(&policy);
    }
    let watch = at_each_moment(move |count, _, _| {
        if count != end_at {
            return;
        }
        if hold {
            std::io::stdout().write_all(b"\nholding\n").unwrap();
            std::io::stdout().flush().unwrap();
            let _ = std::io::stdin().read(&mut [0]).unwrap();
        } else {
            rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL)
                .unwrap();
        }
    });
    let mut request = node.request(&bundle, RunMode::Apply);
    request.walk.parallelism = 1;
    let _ = runtime_node::apply(&request, &Recorder::default(), Some(watch)).unwrap();
}

fn command(node: &InProcessNode, bundle: &str, moment: usize, hold: bool) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args(["--exact", &child_test(), "--ignored", "--nocapture"])
        .env(DIRECTORY, node.directory())
        .env(BUNDLE, bundle);
    command.env(MOMENT, moment.to_string()).env(HOLD, if hold { "yes" } else { "no" });
    if let Some(policy) = node.policy() {
        command.env(POLICY, policy);
    }
    command
}

/// Applies a bundle in a separate process, which kills itself at this journal moment.
///
/// # Panics
/// If the run ends in another way.
#[track_caller]
pub fn killed_at(node: &InProcessNode, bundle: &str, moment: usize) {
    let output = command(node, bundle, moment, false).output().unwrap();
    assert_eq!(
        output.status.signal(),
        Some(9),
        "the run must be killed at moment {moment}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Applies a bundle in a separate process, which pauses at this journal moment. It holds the lock
/// of the state, and continues when its standard input is closed.
pub fn held_at(node: &InProcessNode, bundle: &str, moment: usize) -> Child {
    let mut child = command(node, bundle, moment, true)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("a test can be started");
    let (mut output_text, mut byte) = (Vec::new(), [0]);
    let output = child.stdout.as_mut().expect("it is a pipe");
    while !output_text.ends_with(b"\nholding\n") {
        assert_eq!(
            output.read(&mut byte).unwrap(),
            1,
            "the run ended too early: {}",
            String::from_utf8_lossy(&output_text)
        );
        output_text.push(byte[0]);
    }
    child
}
