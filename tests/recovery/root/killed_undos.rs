//! Undos killed at each system call that changes a file, on the node or in the state.

use std::os::unix::process::ExitStatusExt as _;
use std::process::Command;

use testkit::cases;
use testkit::steps::{SyscallStep, Verdict, watch};

use crate::recovery::every_act::RecoveryFixture;

fn command(site: &RecoveryFixture, arguments: &[&str]) -> Command {
    let mut command = Command::new(site.apply().get_program());
    command.envs(site.apply().get_envs().filter_map(|(name, value)| Some((name, value?))));
    command
        .args(arguments)
        .arg("--root")
        .arg(site.node.path("root"))
        .arg("--state-dir")
        .arg(site.node.path("state"));
    command
}

#[test]
#[ignore = "needs root"]
fn killed_undo_ends_with_old_or_new_state() {
    let site = RecoveryFixture::of_every_act();
    let old = site.node.state();
    for last in cases::select(1.., |step| step % 11 == 0) {
        site.again();
        assert_eq!(site.apply().output().unwrap().status.code(), Some(2));
        let verdict =
            |step: &SyscallStep| if step.number == last { Verdict::Kill } else { Verdict::Go };
        let watched = watch(&mut command(&site, &["undo"]), &site.directories(), verdict);
        if watched.output.status.signal() != Some(9) {
            assert!(
                watched.output.status.success() && site.node.state().differences(&old).is_empty(),
                "{watched:?}"
            );
            return;
        }
        // The apply completes an undo that has begun, and is then held back.
        let next = site.apply().output().unwrap();
        match next.status.code() {
            Some(0) => site.assert_converged(&format!("killed before step {last}")),
            Some(3) => assert_eq!(
                site.node.state().differences(&old),
                [] as [&std::path::Path; 0],
                "killed before step {last}"
            ),
            _ => panic!("killed before step {last}: {next:?}"),
        }
    }
}
