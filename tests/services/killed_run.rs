//! Runs that are killed at a chosen journal entry. This test executable performs the run inside
//! the machine.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use runtime_model::report::RunMode;
use runtime_node::NodeRequest;
use runtime_state::journal::{CommitPhase, JournalEntry, JournalObserver};
use testkit::cases;
use testkit::in_process_node::Recorder;
use testkit::machine::Machine;

use crate::services::fixture::{ServiceTestMachine, resource};

const MOMENT: &str = "RUNTIME_TEST_LOST_MOMENT";

/// Name of the test below, which performs the run if the variable above is set.
const CHILD: &str = "services::killed_run::child_run";

/// Prefix of the output line for each journal moment.
const MOMENT_PREFIX: &str = "moment: ";

/// Path of the bundle in the machine.
pub const BUNDLE: &str = "/root/site/site.wasm.tar";

fn request() -> NodeRequest {
    NodeRequest {
        builtins: runtime::builtins::ALL,
        engine: Default::default(),
        manifest: None,
        revealed: None,
        bundle: Some(PathBuf::from(BUNDLE).into()),
        root: "/".into(),
        state_dir: "/var/lib/runtime".into(),
        policy: None,
        secrets_dir: "/etc/runtime/secrets".into(),
        cache: Some("/var/cache/runtime".into()),
        scratch: "/tmp".into(),
        program: None,
        mode: RunMode::Apply,
        save_plan: None,
        approved: None,
        passes_stdout: false,
        builds_image: false,
        run_id: None,
        // A test removes a key, and gives it back in the run that it kills next.
        waivers: runtime_node::Waivers { allow_older: true, ..Default::default() },
        provenance: Default::default(),
        admission: Default::default(),
        // One resource at a time, which makes the order of the moments deterministic.
        walk: runtime_node::WalkRequest { parallelism: 1, ..Default::default() },
        rollback: Default::default(),
        interrupt: Arc::default(),
    }
}

#[test]
#[ignore = "the entry point of a child process"]
fn child_run() {
    let Ok(moment) = std::env::var(MOMENT) else { return };
    let end_at: usize = moment.parse().unwrap();
    let count = AtomicUsize::new(0);
    let watch: JournalObserver = Arc::new(move |moment: CommitPhase, entry: &JournalEntry| {
        let when = if moment == CommitPhase::BeforeDurable { "before" } else { "after" };
        let resource = entry.resource.as_ref().map_or(String::new(), |id| format!(" {id}"));
        println!("{MOMENT_PREFIX}{when} {}{resource}", entry.event.as_str());
        if count.fetch_add(1, Ordering::SeqCst) + 1 == end_at {
            rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL)
                .unwrap();
        }
    });
    let _ = runtime_node::apply(&request(), &Recorder::default(), Some(watch)).unwrap();
}

/// Returns the path of this test executable, which must be copied into the machine.
pub fn program() -> PathBuf {
    std::env::current_exe().expect("this program has a file")
}

/// Applies the bundle in a machine that contains [`program`], and returns the journal moments
/// reached. The run kills itself at `moment`, counted from 1. With 0 it runs to its end.
///
/// # Panics
/// If the run ends in another way.
#[track_caller]
pub fn apply_until(machine: &Machine, moment: usize) -> Vec<String> {
    let program = program();
    let name = program.file_name().expect("it has a name").to_str().expect("cargo names it");
    let variable = format!("{MOMENT}={moment}");
    let ended =
        machine.run(&["env", &variable, name, "--exact", CHILD, "--ignored", "--nocapture"]);
    let expected = if moment == 0 { Some(0) } else { None };
    assert_eq!(ended.code, expected, "wrong exit of the run killed at moment {moment}: {ended}");
    ended
        .stdout
        .lines()
        .filter_map(|line| line.strip_prefix(MOMENT_PREFIX))
        .map(str::to_owned)
        .collect()
}

/// Returns the moments at which a test kills the run, each with its number for [`apply_until`]. It
/// [selects](cases::select) those from the record of an intent to that of its result.
pub fn select(moments: &[String]) -> impl Iterator<Item = (usize, &String)> {
    cases::select((1..).zip(moments), |(_, moment)| is_during_change(moment))
}

fn is_during_change(moment: &str) -> bool {
    let events_of_run = ["run_began", "admitted", "reported", "run_ended"];
    !moment.starts_with("before intended")
        && !events_of_run.iter().any(|event| moment.split(' ').nth(1) == Some(event))
}

#[test]
fn selected_moments_kill_run_around_its_change() {
    let node = ServiceTestMachine::with_program(program());
    node.compile(&resource("file", "a", r#"path = "/srv/a"; content = "a""#));
    let moments = apply_until(&node.machine, 0);
    let mut kills = Vec::new();
    for (number, moment) in select(&moments).filter(|(_, moment)| is_during_change(moment)) {
        node.machine.shell("rm -rf /srv/a /var/lib/runtime");
        let _ = apply_until(&node.machine, number);
        kills.push((moment.as_str(), node.machine.has("/srv/a")));
    }
    let expected = [
        ("after intended file.a", false),
        ("before done file.a", true),
        ("after done file.a", true),
    ];
    assert_eq!(kills, expected, "{moments:#?}");
}
