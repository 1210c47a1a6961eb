//! Tests that a program ends with everything that it started.

use std::process::Command;
use std::time::Duration;

use host_base::native::{ControlGroup, Leftovers, ProcessSpec, ProcessStatus};

use crate::support::{HELPER, lives, mark, run, shell, wait_until};

const SHORT: Duration = Duration::from_millis(700);

/// Returns a script that starts a daemon: a process that has left its group and session, and whose
/// parent has ended.
fn daemon(mark: &str) -> String {
    format!("setsid sh -c 'setsid sleep {mark} </dev/null >/dev/null 2>&1 &'")
}

#[test]
fn daemon_is_killed_at_deadline() {
    let mark = mark(1);
    let report =
        run(&ProcessSpec { timeout: SHORT, ..shell(&format!("{}; sleep 600", daemon(&mark))) });
    assert_eq!(report.ended, ProcessStatus::TimedOut);
    assert!(!lives(&mark), "when the call is over, nothing lives");
}

#[test]
fn leftover_processes_are_killed() {
    let mark = mark(2);
    let report = run(&shell(&daemon(&mark)));
    assert_eq!((report.ended, report.left_processes), (ProcessStatus::Exited(0), true));
    assert!(!lives(&mark));
}

#[test]
fn short_lived_leftovers_are_awaited() {
    let report = run(&shell("(sleep 0.1; echo late) & echo early"));
    assert_eq!((&*report.stdout, report.left_processes), (&b"early\nlate\n"[..], false));
}

#[test]
fn daemon_can_be_kept() {
    let mark = mark(3);
    let report = run(&ProcessSpec { leftovers: Leftovers::Keep, ..shell(&daemon(&mark)) });
    assert_eq!((report.ended, report.left_processes), (ProcessStatus::Exited(0), false));
    wait_until(&mark, true);
    assert!(
        Command::new("pkill")
            .args(["-KILL", "-f", &format!("^sleep {mark}$")])
            .status()
            .unwrap()
            .success()
    );
    wait_until(&mark, false);
}

#[test]
fn forking_program_is_killed() {
    let mark = mark(4);
    let script = format!(
        "trap '' TERM INT HUP; while :; do (trap '' TERM; sleep {mark}) & sleep 0.02; done"
    );
    let report = run(&ProcessSpec { timeout: SHORT, ..shell(&script) });
    assert_eq!(report.ended, ProcessStatus::TimedOut);
    assert!(!lives(&mark));
}

#[test]
fn stopped_program_is_killed() {
    let mark = mark(5);
    let report = run(&ProcessSpec {
        timeout: SHORT,
        ..shell(&format!("sleep {mark} & kill -STOP $!; kill -STOP $$"))
    });
    assert_eq!(report.ended, ProcessStatus::TimedOut);
    assert!(!lives(&mark));
}

#[test]
fn program_ends_with_host() {
    let mark = mark(6);
    let script = format!("{}; sleep {mark}", daemon(&mark));
    let mut host =
        Command::new(HELPER).args(["host", "600000", "/bin/sh", "-c", &script]).spawn().unwrap();
    wait_until(&mark, true);
    host.kill().unwrap();
    host.wait().unwrap();
    wait_until(&mark, false);
}

#[test]
fn control_group_ends_leftover_processes() {
    let mark = mark(7);
    let group =
        ControlGroup::below_current(&mark).expect("this test needs control groups of version 2");
    group.make().unwrap();
    let report = run(&ProcessSpec {
        control_group: Some(group.directory()),
        ..shell("grep '^0::' /proc/self/cgroup")
    });
    assert_eq!(String::from_utf8_lossy(&report.stdout), format!("0::{}\n", group.path()));
    // This daemon simulates one whose helper was killed with its host.
    run(&ProcessSpec {
        control_group: Some(group.directory()),
        leftovers: Leftovers::Keep,
        ..shell(&daemon(&mark))
    });
    wait_until(&mark, true);
    ControlGroup::named(group.path()).unwrap().unwrap().end().unwrap();
    assert!(!group.directory().exists());
    wait_until(&mark, false);
}
