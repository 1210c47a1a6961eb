//! Bench of many hosts with nothing to do, over `ssh`. All hosts share the processors of this
//! computer.

use test_machine::{Setup, ssh};

use super::Bench;
use super::declare::{manifest, quoted, resource};
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

const HOSTS: usize = 20;

const FILES: usize = 80;

/// Hashes the files on all hosts at once. `$0` is the configuration of `ssh`, and the arguments are
/// the hosts.
const NATIVE: &str =
    r#"printf '%s\n' "$@" | xargs -P 0 -I HOST ssh -F "$0" HOST 'sudo sha256sum /srv/file-*'"#;

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let directory = context.scratch.join(Bench::Hosts.name());
    Task::Empty { directory: directory.clone() }.perform()?;
    let names: Vec<String> = (0..HOSTS).map(|number| format!("host{number}")).collect();
    let _machines =
        ssh::hosts(&directory, &names.iter().map(String::as_str).collect::<Vec<_>>(), Setup::enter);
    let mut manifest_text = manifest("hosts");
    for number in 0..FILES {
        resource(
            &mut manifest_text,
            "file",
            number,
            &[("path", &quoted(format_args!("/srv/file-{number}"))), ("content", &quoted(number))],
        );
    }
    let [site, config] =
        ["site.hcl", "config"].map(|name| directory.join(name).display().to_string());
    Task::Write { files: vec![(site.clone().into(), manifest_text)] }.perform()?;
    let (variable, runtime) =
        (format!("RUNTIME_SSH=ssh -F {config}"), context.runtime.display().to_string());
    let host_options: Vec<String> = names.iter().map(|name| format!("--on={name}")).collect();
    Task::run_once(&["env", &variable, &runtime, "apply", &site], &host_options).perform()?;
    let tasks = vec![
        TimedTask::new(
            "apply --on",
            Task::run_once(
                &["env", &variable, &runtime, "apply", &site, "--detailed-exitcode"],
                &host_options,
            ),
        ),
        TimedTask::new(
            "`ssh HOST sudo sha256sum`, all at once",
            Task::run_once(&["sh", "-c", NATIVE, &config], &names),
        ),
    ];
    let job = Job { rounds: context.rounds, tasks };
    Ok(BenchResults {
        figures: Figure::all(Bench::Hosts.name(), &job.tasks, 1, &job.measure_in_new_process()?),
        notes: Vec::new(),
    })
}
