//! Bench of many hosts with nothing to do, over `ssh`. All hosts share the processors of this computer.

use test_machine::{Setup, ssh};

use super::Bench;
use super::declare::{manifest, resource, text};
use crate::Failure;
use crate::figure::Figure;
use crate::measure::{Job, Timed};
use crate::output::Found;
use crate::setting::Setting;
use crate::task::Task;

const HOSTS: usize = 20;

const FILES: usize = 80;

/// Hashes the files on all hosts at once. `$0` is the configuration of `ssh`, and the arguments are the hosts.
const NATIVE: &str = r#"printf '%s\n' "$@" | xargs -P 0 -I HOST ssh -F "$0" HOST 'sudo sha256sum /srv/file-*'"#;

pub(super) fn run(setting: &Setting) -> Result<Found, Failure> {
    let directory = setting.scratch.join(Bench::Hosts.name());
    Task::Empty { directory: directory.clone() }.perform()?;
    let names: Vec<String> = (0..HOSTS).map(|number| format!("host{number}")).collect();
    let _machines = ssh::hosts(&directory, &names.iter().map(String::as_str).collect::<Vec<_>>(), Setup::enter);
    let mut declared = manifest("hosts");
    for number in 0..FILES {
        resource(
            &mut declared,
            "file",
            number,
            &[("path", &text(format_args!("/srv/file-{number}"))), ("content", &text(number))],
        );
    }
    let [site, config] = ["site.hcl", "config"].map(|name| directory.join(name).display().to_string());
    Task::Write { files: vec![(site.clone().into(), declared)] }.perform()?;
    let (variable, runtime) = (format!("RUNTIME_SSH=ssh -F {config}"), setting.runtime.display().to_string());
    let on: Vec<String> = names.iter().map(|name| format!("--on={name}")).collect();
    Task::run_once(&["env", &variable, &runtime, "apply", &site], &on).perform()?;
    let timed = vec![
        Timed::new("apply --on", Task::run_once(&["env", &variable, &runtime, "apply", &site, "--detailed-exitcode"], &on)),
        Timed::new("`ssh HOST sudo sha256sum`, all at once", Task::run_once(&["sh", "-c", NATIVE, &config], &names)),
    ];
    let job = Job { rounds: setting.rounds, timed };
    Ok(Found { figures: Figure::all(Bench::Hosts.name(), &job.timed, 1, &job.measure_in_new_process()?), notes: Vec::new() })
}
