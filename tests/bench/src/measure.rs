//! Measures tasks in rounds. Each round runs every task once, so a disturbance affects all tasks
//! alike.
//!
//! A copy of this program measures a job where its tasks run: on this computer, or inside a
//! machine. The time to enter the machine is not included.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use serde::{Deserialize, Serialize};

use crate::Failure;
use crate::task::Task;

/// A task to measure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TimedTask {
    /// Name in the output.
    pub(crate) name: String,
    /// Untimed tasks that run before each measurement.
    pub(crate) setup: Vec<Task>,
    pub(crate) task: Task,
}

impl TimedTask {
    pub(crate) fn new(name: impl Into<String>, task: Task) -> Self {
        Self { name: name.into(), setup: Vec::new(), task }
    }

    /// Adds an untimed task that runs before each measurement.
    pub(crate) fn with_setup(mut self, setup: Task) -> Self {
        self.setup.push(setup);
        self
    }

    /// Performs the task once.
    pub(crate) fn cost(&self) -> Result<Cost, Failure> {
        self.setup.iter().try_for_each(|task| task.perform().map(drop))?;
        let start = (Instant::now(), ProcessTime::now());
        let usage = self.task.perform()?;
        let nanoseconds =
            |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let (wall, own) = (start.0.elapsed(), start.1.elapsed());
        Ok(Cost {
            wall_ns: nanoseconds(wall),
            cpu_ns: nanoseconds(own + usage.cpu),
            peak_kib: usage.peak_kib,
        })
    }
}

/// Cost of one measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Cost {
    pub(crate) wall_ns: u64,
    /// Time of all processors, in the programs and in this process.
    pub(crate) cpu_ns: u64,
    /// Peak memory of the largest program, or 0 if the task ran none.
    pub(crate) peak_kib: u64,
}

/// Tasks that are measured together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) rounds: usize,
    pub(crate) tasks: Vec<TimedTask>,
}

/// Costs in each round, in the order of the tasks.
pub(crate) type Rounds = Vec<Vec<Cost>>;

impl Job {
    /// Runs all rounds. An additional first round fills the caches and is discarded. Each round
    /// starts with a different task, so no task always runs first.
    fn measure(&self) -> Result<Rounds, Failure> {
        self.round(0)?;
        (0..self.rounds).map(|round| self.round(round)).collect()
    }

    /// Runs all rounds in a new process. Linux reports at least the peak memory of a parent as that
    /// of its child, and earlier benches have raised the peak of this process.
    pub(crate) fn measure_in_new_process(&self) -> Result<Rounds, Failure> {
        let measure = || -> std::io::Result<Rounds> {
            let mut command = Command::new(std::env::current_exe()?);
            let mut child =
                command.arg("measure").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
            child.stdin.take().expect("it is piped").write_all(&serde_json::to_vec(self)?)?;
            let output = child.wait_with_output()?;
            if !output.status.success() {
                return Err(std::io::Error::other(output.status.to_string()));
            }
            Ok(serde_json::from_slice(&output.stdout)?)
        };
        measure().map_err(|error| format!("the measuring process failed: {error}"))
    }

    fn round(&self, number: usize) -> Result<Vec<Cost>, Failure> {
        let count = self.tasks.len();
        let mut costs = vec![Cost::default(); count];
        for turn in 0..count {
            let index = (turn + number) % count;
            costs[index] = self.tasks[index]
                .cost()
                .map_err(|failure| format!("{}: {failure}", self.tasks[index].name))?;
        }
        Ok(costs)
    }
}

/// Reads a job from standard input, and writes the measured costs to standard output. Both are
/// JSON.
pub(crate) fn from_standard_input() -> Result<(), Failure> {
    let job: Job = serde_json::from_reader(std::io::stdin().lock())
        .map_err(|error| format!("no job: {error}"))?;
    let rounds = serde_json::to_vec(&job.measure()?).map_err(|error| error.to_string())?;
    std::io::stdout().lock().write_all(&rounds).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_round_measures_every_task() {
        let job = Job {
            rounds: 3,
            tasks: vec![
                TimedTask::new("fast", Task::run(["true"])),
                TimedTask::new("slow", Task::run(["sleep", "0.05"])),
            ],
        };
        let rounds = job.measure().unwrap();
        assert_eq!(rounds.len(), 3);
        assert!(
            rounds.iter().flatten().all(|cost| cost.cpu_ns > 0 && cost.peak_kib > 100),
            "{rounds:?}"
        );
        assert!(
            rounds.iter().all(|round| round.len() == 2 && round[1].wall_ns >= 50_000_000),
            "{rounds:?}"
        );
    }

    #[test]
    fn setup_tasks_are_untimed() {
        let slow =
            TimedTask::new("one", Task::All(Vec::new())).with_setup(Task::run(["sleep", "0.05"]));
        assert!(Job { rounds: 1, tasks: vec![slow] }.measure().unwrap()[0][0].wall_ns < 50_000_000);
        let broken = Job { rounds: 1, tasks: vec![TimedTask::new("two", Task::run(["false"]))] };
        assert!(broken.measure().unwrap_err().starts_with("two: `false` ended"));
    }
}
