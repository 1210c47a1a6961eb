//! Bench of many hosts with nothing to do, over `ssh`. All hosts share the processors of this
//! computer.

use std::process::Command;

use test_machine::{Setup, ssh};

use super::Bench;
use super::declare::{manifest, quoted, resource};
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

const HOSTS: usize = 40;

const FILES: usize = 80;

/// Hashes the files on all hosts at once. `$0` is the configuration of `ssh`, and the arguments are
/// the hosts.
const NATIVE: &str =
    r#"printf '%s\n' "$@" | xargs -P 0 -I HOST ssh -F "$0" HOST 'sudo sha256sum /srv/file-*'"#;

/// Appends all that `ssh` gets for its host to a file beside this script.
const COUNTING_SSH: &str = r#"echo "${@: -1}" >> "$0.sent"; exec ssh "$@" < <(tee -a "$0.sent")"#;

/// Runs a command, and returns its wall, user and system time. `ssh` does not wait for the `sshd` that it
/// starts, so the time of the hosts does not count.
fn seconds(command: &[String]) -> Result<[f64; 3], Failure> {
    let script = r#"TIMEFORMAT='%R %U %S'; time "$@" > /dev/null 2>&1"#;
    let output = Command::new("bash").args(["-c", script, "bash"]).args(command).output();
    let output = output.map_err(|error| error.to_string())?;
    let times = String::from_utf8_lossy(&output.stderr).into_owned();
    let times = Vec::from_iter(times.split_whitespace().filter_map(|time| time.parse().ok()));
    let times = if output.status.success() { times.try_into().ok() } else { None };
    times.ok_or(format!("{command:?} has failed"))
}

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
    let apply =
        [&["env", &variable, &runtime, "apply", &site].map(str::to_owned)[..], &host_options]
            .concat();
    let [_, user, system] = seconds(&apply)?;
    let counting = directory.join("counting-ssh").display().to_string();
    Task::Write { files: vec![(counting.clone().into(), COUNTING_SSH.to_owned())] }.perform()?;
    seconds(
        &[&["env".to_owned(), format!("RUNTIME_SSH=bash {counting} -F {config}")], &apply[2..]]
            .concat(),
    )?;
    let sent =
        std::fs::metadata(format!("{counting}.sent")).map_err(|error| error.to_string())?.len();
    let notes = vec![format!(
        "`hosts`: the first contact takes {:.2} s of the controller's processor for each host; with nothing to do, each gets {} bytes",
        (user + system) / HOSTS as f64,
        sent / HOSTS as u64
    )];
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
        notes,
    })
}
