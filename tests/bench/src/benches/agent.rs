//! Bench of a pass of the agent with nothing new: the hardening example, from a registry.

use test_machine::{Setup, System, repositories};

use super::Bench;
use super::server::task_in_machine;
use crate::Failure;
use crate::context::BenchContext;
use crate::figure::Figure;
use crate::measure::{Job, TimedTask};
use crate::output::BenchResults;

const HARDENING: &str = include_str!("../../../../docs/examples/hardening/site.hcl");

const SETUP: &str = r#"cd /root; install /run/machine/bin/runtime* /usr/local/bin/runtime
apt-get install -qq -y docker-registry > /dev/null
echo '{ version: 0.1, storage: { inmemory: {} }, http: { addr: "127.0.0.1:5000" } }' > /etc/docker/registry/config.yml
systemctl restart docker-registry; runtime compile site.hcl -o site.tar; key=$(runtime key new ops)
runtime bundle push site.tar oci://127.0.0.1:5000/site:stable --key ops.key
runtime agent enable --from oci://127.0.0.1:5000/site:stable --signer $key --metrics /srv/runtime.prom
runtime agent disable; runtime agent run; sleep 3; runtime agent run"#;

pub(super) fn run(context: &BenchContext) -> Result<BenchResults, Failure> {
    let machine = Setup::new(System::Debian).with_program(&context.runtime).boot();
    repositories::offer_servers(&machine);
    // A container can only read these parameters.
    let name = "\"99-zz-hardening-kernel\"";
    machine.write("/root/site.hcl", HARDENING.replace(name, &format!("{name}\n  live = false")));
    machine.shell(&format!("PATH=/usr/local/bin:$PATH; {SETUP}"));
    let task = |name, words: &[&str]| {
        TimedTask::new(
            name,
            task_in_machine(&machine, &[&["/usr/local/bin/runtime"], words].concat()),
        )
    };
    let tasks = vec![
        task("agent run", &["agent", "run"]),
        task("`apply` of the bundle", &["apply", "/root/site.tar"]),
    ];
    let job = Job { rounds: context.rounds, tasks };
    let figures = Figure::all(Bench::Agent.name(), &job.tasks, 1, &job.measure_in_new_process()?);
    Ok(BenchResults { figures, notes: Vec::new() })
}
