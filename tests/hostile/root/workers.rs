//! Looks at the workers of a real run from outside, as the kernel shows them to root.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use testkit::InProcessNode;

use crate::hostile::stage;
use crate::recovery::support;
use crate::secrets::needles::Needles;

const SECRET: &str = "Hx5|of-the-node-6";

const SECRET_FILE: &str = r#"
resource "file" "token" {
  path    = "/srv/token"
  content = secret("token")
  meta { before = [hostile.it] }
}
"#;

fn wait_for<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let found = (0..3000).find_map(|_| {
        std::thread::sleep(Duration::from_millis(20));
        find()
    });
    found.unwrap_or_else(|| panic!("gave up waiting for {what}"))
}

fn status_of(process: Pid) -> String {
    fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default()
}

/// An apply whose hostile resource has made its change, and now spins in its worker.
struct SpinningRun {
    node: InProcessNode,
    run: Child,
    worker: Pid,
}

impl SpinningRun {
    fn start() -> Self {
        let mut node = stage::node();
        let rule = "secret \"token\" {\n  owners  = [\"site\"]\n  modules = [\"file\"]\n}\n";
        node.set_policy(&(stage::policy() + rule));
        crate::secrets::refusals::put_secret(&node, "token", SECRET);
        node.compile("site", &(stage::manifest("spin@verify") + SECRET_FILE));

        let mut apply = support::apply(&node, "site");
        apply.arg("--policy").arg(node.path("policy.hcl")).env("CALLERS_TOKEN", SECRET);
        apply.arg("--secrets-dir").arg(node.path("secrets"));
        let run = apply.stdout(Stdio::piped()).spawn().unwrap();
        wait_for("the change", || node.rooted("/srv/scratch/it").exists().then_some(()));

        let parent = format!("\nPPid:\t{}\n", run.id());
        let is_spinning = |process: &Pid| {
            let status = status_of(*process);
            status.contains(&parent) && status.contains("Seccomp:\t2")
        };
        let worker = wait_for("the worker", || {
            let names = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.file_name());
            names.filter_map(|name| Pid::from_raw(name.to_str()?.parse().ok()?)).find(is_spinning)
        });
        Self { node, run, worker }
    }

    /// Returns all of the worker's memory that it can write.
    fn worker_memory(&self) -> Vec<u8> {
        let memory = File::open(format!("/proc/{}/mem", self.worker)).unwrap();
        let maps = fs::read_to_string(format!("/proc/{}/maps", self.worker)).unwrap();

        let mut content = Vec::new();
        for (range, _) in maps.lines().filter_map(|line| line.split_once(" rw")) {
            let (start, end) = range.split_once('-').unwrap();
            let [start, end] = [start, end].map(|text| u64::from_str_radix(text, 16).unwrap());
            let mut region = vec![0; (end - start) as usize];
            memory.read_exact_at(&mut region, start).unwrap();
            content.extend(region.chunks(4096).filter(|page| **page != [0; 4096]).flatten());
        }
        content
    }
}

#[test]
#[ignore = "needs root"]
fn worker_has_no_privilege_and_no_secret() {
    let mut spinning = SpinningRun::start();
    let status = status_of(spinning.worker);
    let memory = spinning.worker_memory();
    spinning.run.kill().unwrap();
    spinning.run.wait().unwrap();

    for line in ["Uid:\t65534\t65534\t65534\t65534", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1"]
    {
        assert!(status.contains(line), "{line}: {status}");
    }
    assert_eq!(spinning.node.read("/srv/token"), SECRET, "the run has used the secret");
    assert!(String::from_utf8_lossy(&memory).contains("/srv/scratch/it"), "the search must work");
    Needles::of(&[SECRET]).assert_none_in("the worker", &memory);

    // The run got `kill -9`.
    wait_for("the end of the worker", || {
        let status = status_of(spinning.worker);
        (status.is_empty() || status.contains("zombie")).then_some(())
    });
}

#[test]
#[ignore = "needs root"]
fn killed_worker_fails_one_resource() {
    let SpinningRun { node, run, worker } = SpinningRun::start();
    kill_process(worker, Signal::KILL).unwrap();

    let output = run.wait_with_output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{report}");
    assert!(report.contains("its worker process crashed (signal: 9"), "{report}");
    assert_eq!(node.read("/srv/apart"), "apart\n");
    assert_eq!(node.ledger().open().len(), 1, "the journal knows of the change");
}

#[test]
#[ignore = "needs root"]
fn node_without_seccomp_refuses_foreign_module_and_still_undoes() {
    let node = stage::node();
    let before = node.state();
    node.compile("site", &stage::manifest("spin@refresh"));
    let run_without_seccomp = |mut command: std::process::Command| {
        command.arg("--policy").arg(node.path("policy.hcl"));
        // A filter belongs to the thread, and to the programs that it starts.
        let run = || {
            let denied = [(libc::SYS_seccomp, Vec::new())].into();
            runtime_machine::system_calls::install(denied, libc::ENOSYS).unwrap();
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).output().unwrap()
        };
        std::thread::scope(|scope| scope.spawn(run).join().unwrap())
    };

    let refused = run_without_seccomp(support::apply(&node, "site"));
    assert_eq!(refused.status.code(), Some(4), "{refused:?}");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("seccomp"), "{refused:?}");
    assert_eq!(node.state(), before);

    let mut apply = support::apply(&node, "site");
    assert!(apply.arg("--policy").arg(node.path("policy.hcl")).status().unwrap().success());
    assert_ne!(node.state(), before);
    let mut undo = support::program(&node, &["undo", "--yes", "--owner", "site"]);
    undo.arg("--root").arg(node.path("root")).arg("--state-dir").arg(node.path("state"));
    let undone = run_without_seccomp(undo);
    assert!(undone.status.success(), "{undone:?}");
    assert_eq!(node.state(), before);
}
