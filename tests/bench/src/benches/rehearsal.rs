//! Bench of a rehearsal with nothing to do: the example of a web server, on a node that has it.

use test_machine::{Setup, System, repositories};

use super::Bench;
use super::server::task_in_machine;
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let machine =
        Setup::new(System::Debian).with_program(&context.runtime).without_overlay().boot();
    machine.mount_controllers();
    repositories::offer_servers(&machine);
    machine.write("/root/site.hcl", include_str!("../../../../docs/examples/web/site.hcl"));
    machine.shell("install /run/machine/bin/runtime* /usr/local/bin/runtime; /usr/local/bin/runtime apply /root/site.hcl");
    let task =
        |name, script| TimedTask::new(name, task_in_machine(&machine, &["sh", "-ec", script]));
    let tasks = vec![
        task("rehearse", "/usr/local/bin/runtime rehearse /root/site.hcl"),
        task(
            "two applies",
            "for i in 1 2; do /usr/local/bin/runtime apply /root/site.hcl --full; done",
        ),
    ];
    let job = Job { rounds: context.rounds, tasks };
    let figures =
        Figure::all(Bench::Rehearsal.name(), &job.tasks, 1, &job.measure_in_new_process()?);
    Ok(BenchResults { figures, notes: Vec::new() })
}
