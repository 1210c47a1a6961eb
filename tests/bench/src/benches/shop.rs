//! Bench of the shop example, with its guards, validators and health checks, on its own server.

use test_machine::{Setup, System, repositories};

use super::Bench;
use super::server::task_in_machine;
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;
use crate::task::Task;

const SHOP: &str = include_str!("../../../../docs/examples/shop/site.hcl");

/// Asks the same questions as a run, with one call of each tool where that is possible.
const NATIVE: &str = r#"cd /
dpkg-query -W nginx postgresql redis-server logrotate cron curl sudo
getent passwd shop deploy; getent group shop deploy
systemctl show -p ActiveState,UnitFileState shop nginx postgresql redis-server cron
cat /etc/sudoers.d/deploy /srv/shop/current/bin/shop /srv/shop/pages/robots.txt /etc/nginx/conf.d/* /etc/motd
runuser -u postgres -- psql --command "select 1 / count(*) from pg_roles where rolname = 'shop'"
runuser -u postgres -- psql --dbname shop --command "select 1"
runuser -u shop -- psql --command "select from product"
pg_isready; redis-cli ping"#;

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let machine = Setup::new(System::Debian).with_program(&context.runtime).boot();
    repositories::offer_servers(&machine);
    machine.write("/root/site.hcl", SHOP);
    machine.shell(
        "install /run/machine/bin/runtime* /root/runtime; /root/runtime apply /root/site.hcl",
    );
    let shell = |script: &str| task_in_machine(&machine, &["sh", "-ec", script]);
    let apply = |name, exit_code| {
        let words = ["/root/runtime", "apply", "/root/site.hcl", "--detailed-exitcode"];
        let Task::Run { command, .. } = task_in_machine(&machine, &words) else { unreachable!() };
        TimedTask::new(name, Task::Run { command, exit_code })
    };
    let tasks = vec![
        apply("nothing to do", 0),
        // systemd refuses more than five starts in ten seconds.
        apply("after one edit, which refreshes nginx", 2).with_setup(shell(
            "sed -i 's/expires /expires  /' /root/site.hcl; systemctl reset-failed nginx",
        )),
        apply("after one drift", 2).with_setup(shell("echo changed > /etc/motd")),
        TimedTask::new("the same questions and health checks, in a shell", shell(NATIVE)),
    ];
    let job = Job { rounds: context.rounds, tasks };
    let figures = Figure::all(Bench::Shop.name(), &job.tasks, 3, &job.measure_in_new_process()?);
    Ok(BenchResults { figures, notes: Vec::new() })
}
