//! Bench of a usual server, which pays more for its ten types than for its 100 resources.

use super::Bench;
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::machine::BenchMachine;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

/// Asks the same questions as a run.
const NATIVE: &str = "dpkg-query -W 'bench-00?'; systemctl show -p ActiveState 'bench-00?.service'
getent passwd; getent group; cat /srv/bench-* /etc/cron.d/bench-*";

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let machine = BenchMachine::create(&context.runtime)?;
    let of_bundle = machine.converge("types", include_str!("types.hcl")).apply;
    let of_manifest = of_bundle.iter().map(|word| word.replace(".wasm.tar", ".hcl")).collect();
    let task = |name, command| TimedTask::new(name, Task::Run { command, exit_code: 0 });
    let tasks = vec![
        task("nothing to do", of_manifest),
        task("the same, from a bundle", of_bundle),
        task("the same questions, in a shell", ["sh", "-ec", NATIVE].map(str::to_owned).into()),
    ];
    let job = Job { rounds: context.rounds, tasks };
    let figures = Figure::all(Bench::Types.name(), &job.tasks, 2, &machine.measure(&job)?);
    Ok(BenchResults { figures, notes: Vec::new() })
}
