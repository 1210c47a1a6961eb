//! Runs killed at each system call that changes a file, on the node or in the state. The calls are
//! counted from outside. Each run is killed later than the last, until a run ends by itself.

use std::os::unix::process::ExitStatusExt as _;

use testkit::steps::{SyscallStep, Verdict, WatchedRun, watch};

use crate::recovery::every_act::RecoveryFixture;
use crate::recovery::soak::kills;
use crate::recovery::support::Random;

/// Runs an apply and kills it before step `last`, unless it ends earlier.
fn killed_at(site: &RecoveryFixture, last: usize) -> WatchedRun {
    let verdict =
        |step: &SyscallStep| if step.number == last { Verdict::Kill } else { Verdict::Go };
    watch(&mut site.apply(), &site.directories(), verdict)
}

/// Kills a run at each of its steps in turn. Returns the number of steps.
fn killed_at_each_step(site: &RecoveryFixture) -> usize {
    for last in site.steps() {
        let watched = killed_at(site, last);
        let Some(step) = watched.steps.get(last - 1) else {
            assert_eq!(watched.output.status.code(), Some(2), "{watched:?}");
            site.assert_converged("the run that was not killed");
            return watched.steps.len();
        };
        let moment = format!("killed before step {last}, {}", step.describe(site.node.directory()));
        assert_eq!(watched.output.status.signal(), Some(9), "{moment}: {:?}", watched.output);
        site.converges(&moment);
        site.again();
    }
    unreachable!("there are fewer steps than numbers")
}

#[test]
#[ignore = "needs root"]
fn kill_at_any_step_is_recovered() {
    let site = RecoveryFixture::of_every_act();
    let steps = killed_at_each_step(&site);
    println!("{steps} steps");
    assert!(steps > 150, "too few steps were observed: {steps}");
}

#[test]
#[ignore = "needs root"]
fn kill_during_first_run_is_recovered() {
    let site = RecoveryFixture::of_a_first_run();
    let steps = killed_at_each_step(&site);
    println!("{steps} steps");
    assert!(steps > 20, "too few steps were observed: {steps}");
}

/// `cargo xtask prerelease stress` runs this test with thousands of kills.
#[test]
#[ignore = "needs root"]
fn killed_recoveries_end_converged() {
    let (site, mut random, mut killed) = (RecoveryFixture::of_every_act(), Random::new(), 0);
    let whole = killed_at(&site, usize::MAX).steps.len();
    site.again();
    while killed < kills() {
        let mut chain = Vec::new();
        loop {
            let last = 1 + random.below(whole as u64) as usize;
            let watched = killed_at(&site, last);
            if watched.output.status.signal() != Some(9) {
                assert!(
                    matches!(watched.output.status.code(), Some(0 | 2)),
                    "{chain:?}: {watched:?}"
                );
                break;
            }
            chain.push(last);
        }
        killed += chain.len();
        site.converges(&format!("killed in turn before steps {chain:?}"));
        site.again();
    }
}
