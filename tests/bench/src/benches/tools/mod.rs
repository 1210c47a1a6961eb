//! The same two jobs with Ansible, pyinfra and Puppet. Each tool has a Debian 13 of its own, and manages that machine.

use std::path::Path;

use test_machine::{Machine, Setup, System, repositories};

use super::server::task_in_machine;
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Spread;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

const TOOLS: [&str; 4] = ["runtime", "Ansible", "pyinfra", "Puppet"];
const PYTHON_PACKAGES: [&str; 2] = ["ansible-core==2.22.1", "pyinfra==3.10.0"];

/// Each title, with its word in `steps.sh`.
const JOBS: [(&str, &str); 2] = [("20 files", "files"), ("A web server", "web")];
const CASES: [(&str, &str); 3] =
    [("first run", "reset"), ("nothing to do", "true"), ("one edit", "edit")];

const MAX_ROUNDS: usize = 3;
const BARS_PER_SECOND: f64 = 4.0;

fn step(machine: &Machine, call: &str) -> Task {
    task_in_machine(machine, &["sh", "-ec", &format!(". /root/tools/steps.sh; {call}")])
}

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let python = context.scratch.join("python");
    let install = "python3 -m pip install --upgrade --no-compile --python-version=3.13 --ignore-requires-python --only-binary=:all: --target";
    Task::run(install.split(' ').chain([&*python.to_string_lossy()]).chain(PYTHON_PACKAGES))
        .perform()?;
    let machines = TOOLS.map(|_| {
        let setup = Setup::new(System::Debian13).with_packages("puppet-agent python3-apt");
        let machine = setup.with_program(&context.runtime).boot();
        repositories::offer_servers(&machine);
        machine.copy_in(&python, "/root");
        machine.copy_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/benches/tools"), "/root");
        machine
    });
    let on_all = |call: &str| {
        machines.iter().try_for_each(|machine| step(machine, call).perform().map(drop))
    };
    on_all("prepare")?;
    let puppet = machines[0].shell("puppet --version");
    let mut chart =
        format!("{}, Puppet {puppet}\n```text", PYTHON_PACKAGES.join(", ").replace("==", " "));
    for (title, job) in JOBS {
        for (case, setup) in CASES {
            let tasks = TOOLS.iter().zip(&machines).map(|(tool, machine)| {
                TimedTask::new(*tool, step(machine, &format!("run_{tool} {job}")))
                    .with_setup(step(machine, setup))
            });
            let rounds = Job { rounds: context.rounds.min(MAX_ROUNDS), tasks: tasks.collect() }
                .measure_in_new_process()?;
            on_all(&format!("check_{job}"))?;
            chart += &format!("\n{title}, {case}\n");
            for (index, tool) in TOOLS.iter().enumerate() {
                let seconds =
                    Spread::of(rounds.iter().map(|costs| costs[index].wall_ns as f64 / 1e9)).median;
                chart += &format!(
                    "  {tool:7} {seconds:5.1} s  {}\n",
                    "█".repeat((seconds * BARS_PER_SECOND).ceil() as usize)
                );
            }
        }
    }
    Ok(BenchResults { figures: Vec::new(), notes: vec![chart + "```"] })
}
