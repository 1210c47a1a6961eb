//! Bench of a new server: packages, files and services, against a shell script that does the same.
//! Each measurement has a machine of its own.

use test_machine::repositories::{self, USUAL as PACKAGES};
use test_machine::{Machine, Setup, System};

use super::Bench;
use super::declare::manifest;
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Cost, Rounds, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

const SERVICES: [&str; 10] = [
    "atd",
    "cron",
    "haproxy",
    "memcached",
    "nginx",
    "postfix",
    "postgresql",
    "prometheus-node-exporter",
    "redis-server",
    "rsyslog",
];

const FILES: usize = 80;

/// Maximum number of rounds, since each takes minutes.
const ROUNDS: usize = 3;

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let program = context
        .runtime
        .file_name()
        .map(|name| name.to_string_lossy().into_owned())
        .ok_or("the program has no name")?;
    let sides = [
        ("apply, new server", vec![program.as_str(), "apply", "/root/server.hcl"]),
        (
            "one `apt-get install`, files, one `systemctl enable`",
            vec!["sh", "-e", "/root/server.sh"],
        ),
    ];
    let mut rounds = Rounds::new();
    for round in 0..context.rounds.min(ROUNDS) {
        let mut costs = [Cost::default(); 2];
        for turn in 0..2 {
            let index = (round + turn) % 2;
            let machine = machine(context);
            costs[index] =
                TimedTask::new(sides[index].0, task_in_machine(&machine, &sides[index].1))
                    .cost()?;
            check(&machine);
        }
        rounds.push(costs.to_vec());
    }
    let tasks = sides.map(|(name, _)| TimedTask::new(name, Task::All(Vec::new())));
    Ok(BenchResults {
        figures: Figure::all(Bench::Server.name(), &tasks, 1, &rounds),
        notes: Vec::new(),
    })
}

fn machine(context: &BenchContext) -> Machine {
    let machine = Setup::new(System::Debian).with_program(&context.runtime).boot();
    repositories::offer_servers(&machine);
    machine.write("/root/server.hcl", server_manifest());
    machine.write("/root/server.sh", script());
    machine
}

/// Checks the result of either side.
fn check(machine: &Machine) {
    machine.shell(&format!("dpkg-query -W {} > /dev/null", PACKAGES.join(" ")));
    machine.shell(&format!("systemctl is-active --quiet {}", SERVICES.join(" ")));
    assert_eq!(machine.shell("cat /etc/server/*.conf | wc -l").trim(), FILES.to_string());
}

/// Returns a task that runs a command in the machine.
pub(super) fn task_in_machine(machine: &Machine, words: &[&str]) -> Task {
    let command = machine.command(words);
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    Task::run(words.map(|word| word.to_string_lossy().into_owned()))
}

fn server_manifest() -> String {
    format!(
        r#"{}
resource "package" "all" {{
  for_each = {PACKAGES:?}
  name     = each.key
}}

resource "file" "directory" {{
  path   = "/etc/server"
  ensure = "directory"
}}

resource "file" "all" {{
  for_each = [for number in range({FILES}) : tostring(number)]
  path     = "${{file.directory.path}}/${{each.key}}.conf"
  content  = "setting ${{each.key}}\n"
  mode     = "0640"
}}

resource "service" "all" {{
  for_each = {SERVICES:?}
  name     = each.key
  ensure   = "running"
  enabled  = true
  meta {{
    require = [package.all]
  }}
}}
"#,
        manifest("server")
    )
}

fn script() -> String {
    format!(
        "apt-get install --quiet --yes {}\nmkdir /etc/server\nnumber=0\nwhile [ $number -lt {FILES} ]; do\n\
         echo \"setting $number\" > /etc/server/$number.conf\nchmod 640 /etc/server/$number.conf\nnumber=$((number + 1))\ndone\n\
         systemctl enable --now {}\n",
        PACKAGES.join(" "),
        SERVICES.join(" ")
    )
}
