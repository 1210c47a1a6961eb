//! Tests against systemd on a machine that is booted for each test.

use std::time::{Duration, Instant};

use test_machine::{Machine, System};

use super::{FileChange, Systemd, SystemdError, SystemdJob, Unit, UnitName, Wait};

/// A time to wait that exceeds the deadline of the call, so that a call fails if it waits that
/// long.
const FOREVER_MS: u64 = 3_600_000;

struct Node {
    machine: Machine,
    systemd: Systemd,
}

/// Returns a service file with these lines in `[Service]`. The service can be enabled.
fn service(lines: &str) -> String {
    format!("[Service]\n{lines}\n[Install]\nWantedBy=multi-user.target\n")
}

impl Node {
    fn with(units: &[(&str, &str)]) -> Self {
        let machine = Machine::boot();
        for (name, content) in units {
            machine.write(&format!("/usr/lib/systemd/system/{name}"), content);
        }
        machine.shell("systemctl daemon-reload");
        let systemd = Systemd::new(Some(&machine.root()));
        Self { machine, systemd }
    }

    #[track_caller]
    fn unit(&self, name: &str) -> Unit {
        self.systemd.unit(&named(name), soon()).unwrap()
    }

    /// Returns the load, active, sub and file state of a unit.
    #[track_caller]
    fn states(&self, name: &str) -> String {
        let unit = self.unit(name);
        let file = unit.file_state.as_deref().unwrap_or("none");
        format!("{} {} {} {file}", unit.load_state, unit.active_state, unit.sub_state)
    }

    #[track_caller]
    fn run(&self, job: SystemdJob, name: &str) -> String {
        self.systemd.run_job(job, &named(name), soon()).unwrap()
    }

    #[track_caller]
    fn settled(&self, name: &str, patience_ms: u64, steady_ms: u64) -> Unit {
        let wait = Wait {
            timeout: Duration::from_millis(patience_ms),
            steady: Duration::from_millis(steady_ms),
        };
        self.systemd.settled(&named(name), wait, soon()).unwrap()
    }

    fn change(&self, change: FileChange, name: &str) -> Result<bool, SystemdError> {
        self.systemd.change_file(change, &named(name), soon())
    }
}

fn named(name: &str) -> UnitName {
    UnitName::parse(name).unwrap()
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

#[test]
#[ignore = "needs root"]
fn run_job_returns_result() {
    let slow = service(
        "Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sleep 0.3\nExecReload=/bin/touch /run/reloaded",
    );
    let node = Node::with(&[
        ("demo.service", &service("ExecStart=/bin/sleep infinity")),
        ("slow.service", &slow),
        ("broken.service", &service("Type=oneshot\nExecStart=/bin/false")),
        (
            "needs.service",
            "[Unit]\nRequires=broken.service\nAfter=broken.service\n[Service]\nExecStart=/bin/sleep infinity\n",
        ),
    ]);
    assert_eq!(node.states("demo.service"), "loaded inactive dead disabled");
    assert_eq!(node.run(SystemdJob::Start, "demo.service"), "done");
    let running = node.unit("demo.service");
    assert_eq!((running.active_state.as_str(), running.sub_state.as_str()), ("active", "running"));
    let pid = running.main_pid.expect("it has a main process");
    assert_eq!(node.run(SystemdJob::Start, "demo.service"), "done", "what runs is started already");
    assert_eq!(node.unit("demo.service").main_pid, Some(pid));
    assert_eq!(node.run(SystemdJob::Restart, "demo.service"), "done");
    assert_ne!(node.unit("demo.service").main_pid, Some(pid));
    assert_eq!(node.run(SystemdJob::Stop, "demo.service"), "done");
    assert_eq!(node.unit("demo.service").main_pid, None);

    let before = Instant::now();
    assert_eq!(node.run(SystemdJob::Start, "slow.service"), "done");
    assert!(before.elapsed() >= Duration::from_millis(300), "the job ends when the service is up");
    assert_eq!(node.states("slow.service"), "loaded active exited disabled");
    assert_eq!(node.run(SystemdJob::Reload, "slow.service"), "done");
    assert!(node.machine.has("/run/reloaded") && node.unit("slow.service").can_reload);
    assert_eq!(
        node.run(SystemdJob::ReloadOrRestart, "demo.service"),
        "done",
        "it has no reload, and is started"
    );

    assert_eq!(node.run(SystemdJob::Start, "broken.service"), "failed");
    let broken = node.unit("broken.service");
    assert_eq!(
        (broken.active_state.as_str(), broken.result.as_deref()),
        ("failed", Some("exit-code"))
    );
    assert_eq!(node.run(SystemdJob::Start, "needs.service"), "dependency");
    node.systemd.reset_failed(&named("broken.service"), soon()).unwrap();
    assert_eq!(node.states("broken.service"), "loaded inactive dead disabled");
}

#[test]
#[ignore = "needs root"]
fn settled_waits_for_transitions_not_restarts() {
    let wait = |name: &str| format!("/bin/sh -c 'until test -e /run/{name}; do sleep 0.1; done'");
    let node = Node::with(&[
        (
            "starting.service",
            &service(&format!("Type=oneshot\nRemainAfterExit=yes\nExecStart={}", wait("starting"))),
        ),
        (
            "stopping.service",
            &service(&format!("ExecStart=/bin/sleep infinity\nExecStop={}", wait("stopping"))),
        ),
        (
            "reloading.service",
            &service(&format!("ExecStart=/bin/sleep infinity\nExecReload={}", wait("reloading"))),
        ),
        ("restarting.service", &service("ExecStart=/bin/false\nRestart=always\nRestartSec=1h")),
    ]);
    node.machine.shell("systemctl start --no-block starting; systemctl start stopping reloading restarting; systemctl stop --no-block stopping; systemctl reload --no-block reloading");
    let moving = |name: &str| node.unit(name).active_state;
    let settled = |name: &str, patience: u64| node.settled(name, patience, 0);
    assert_eq!(moving("starting.service"), "activating");
    assert_eq!(settled("starting.service", 10).active_state, "activating", "patience ends first");
    assert_eq!(moving("stopping.service"), "deactivating");
    assert_eq!(moving("reloading.service"), "reloading");
    for (name, state) in [("starting", "active"), ("stopping", "inactive"), ("reloading", "active")]
    {
        node.machine.write(&format!("/run/{name}"), "");
        assert_eq!(settled(&format!("{name}.service"), FOREVER_MS).active_state, state);
    }
    let restarting = settled("restarting.service", FOREVER_MS);
    assert_eq!(
        (restarting.active_state.as_str(), restarting.sub_state.as_str()),
        ("activating", "auto-restart")
    );
}

#[test]
#[ignore = "needs root"]
fn settled_detects_early_exit() {
    let node = Node::with(&[
        ("short.service", &service("ExecStart=/bin/sh -c 'read go < /run/go; exit 3'")),
        ("long.service", &service("ExecStart=/bin/sleep infinity")),
    ]);
    node.machine.shell("mkfifo /run/go");
    assert_eq!(node.run(SystemdJob::Start, "short.service"), "done");
    assert_eq!(node.unit("short.service").active_state, "active", "for now");
    // The thread ends the service while `settled` watches it.
    let state = std::thread::scope(|scope| {
        scope.spawn(|| node.machine.shell("echo > /run/go"));
        node.settled("short.service", FOREVER_MS, 3_000).active_state
    });
    assert_eq!(state, "failed");
    assert_eq!(node.run(SystemdJob::Start, "long.service"), "done");
    let before = Instant::now();
    assert_eq!(node.settled("long.service", FOREVER_MS, 300).active_state, "active");
    assert!(before.elapsed() >= Duration::from_millis(300));
}

#[test]
#[ignore = "needs root"]
fn unit_reports_file_states() {
    let node = Node::with(&[
        ("plain.service", &service("ExecStart=/bin/true")),
        ("static.service", "[Service]\nExecStart=/bin/true\n"),
        (
            "aliased.service",
            "[Service]\nExecStart=/bin/true\n[Install]\nAlias=other.service\nWantedBy=multi-user.target\n",
        ),
        ("indirect.service", "[Service]\nExecStart=/bin/true\n[Install]\nAlso=plain.service\n"),
    ]);
    assert_eq!(node.states("static.service"), "loaded inactive dead static");
    assert_eq!(node.states("nothing.service"), "not-found inactive dead none");
    assert_eq!(node.change(FileChange::Enable, "plain.service"), Ok(true));
    assert_eq!(
        node.change(FileChange::Enable, "plain.service"),
        Ok(false),
        "it is enabled already"
    );
    assert_eq!(node.states("plain.service"), "loaded inactive dead enabled");
    assert!(node.machine.has("/etc/systemd/system/multi-user.target.wants/plain.service"));
    assert_eq!(node.change(FileChange::Disable, "plain.service"), Ok(true));
    assert_eq!(node.states("plain.service"), "loaded inactive dead disabled");
    assert_eq!(node.states("indirect.service"), "loaded inactive dead indirect");

    assert_eq!(node.change(FileChange::Mask, "plain.service"), Ok(true));
    assert_eq!(node.states("plain.service"), "masked inactive dead masked");
    assert_eq!(
        node.systemd.run_job(SystemdJob::Start, &named("plain.service"), soon()),
        Err(SystemdError::Masked)
    );
    assert_eq!(node.change(FileChange::Unmask, "plain.service"), Ok(true));
    assert_eq!(node.states("plain.service"), "loaded inactive dead disabled");

    assert_eq!(node.change(FileChange::Enable, "aliased.service"), Ok(true));
    let names = vec!["aliased.service".to_owned(), "other.service".to_owned()];
    let identity = |name: &str| node.systemd.identity(&named(name), soon()).unwrap();
    assert_eq!(identity("other.service"), Some(("aliased.service".to_owned(), names.clone())));
    assert_eq!(identity("aliased.service"), Some(("aliased.service".to_owned(), names)));
    assert_eq!(identity("nothing.service"), None);
    assert_eq!(
        node.states("other.service"),
        "loaded inactive dead enabled",
        "an alias is the unit that it names"
    );

    node.machine.shell("systemd-run --unit made --remain-after-exit /bin/true");
    assert_eq!(node.unit("made.service").file_state.as_deref(), Some("transient"));
    node.machine.write("/etc/systemd/system/local.service", "[Service]\nExecStart=/bin/true\n");
    assert!(matches!(
        node.change(FileChange::Mask, "local.service"),
        Err(SystemdError::LinkExists(_))
    ));
    assert_eq!(node.change(FileChange::Enable, "nothing.service"), Err(SystemdError::NoSuchUnit));
}

#[test]
#[ignore = "needs root"]
fn changed_unit_file_needs_daemon_reload() {
    let node = Node::with(&[("demo.service", &service("ExecStart=/bin/sleep infinity"))]);
    assert!(!node.unit("demo.service").need_daemon_reload);
    assert_eq!(node.run(SystemdJob::Start, "demo.service"), "done");
    // systemd does not notice the first file in a new drop-in directory.
    let drop_in = "/etc/systemd/system/demo.service.d/more.conf";
    node.machine.write(drop_in, "[Unit]\nDescription=first\n");
    let stdout = node.machine.shell("systemctl show -P NeedDaemonReload demo.service");
    assert_eq!((stdout.as_str(), node.unit("demo.service").need_daemon_reload), ("no\n", true));
    node.machine.shell(
        "ln -s /dev/null /etc/systemd/system/demo.service.d/none.conf; systemctl daemon-reload",
    );
    assert!(!node.unit("demo.service").need_daemon_reload);
    node.machine.write(drop_in, "[Unit]\nDescription=changed\n");
    assert!(node.unit("demo.service").need_daemon_reload);
    assert_eq!(node.unit("demo.service").description, "first");
    node.systemd.daemon_reload(soon()).unwrap();
    let unit = node.unit("demo.service");
    assert!(!unit.need_daemon_reload);
    assert_eq!(unit.description, "changed");
    assert!(unit.drop_ins.contains(&drop_in.to_owned()));
    assert_eq!(unit.fragment_path.as_deref(), Some("/lib/systemd/system/demo.service"));
}

#[test]
#[ignore = "needs root"]
fn late_job_is_cancelled() {
    let node = Node::with(&[("slow.service", &service("Type=oneshot\nExecStart=/bin/sleep 600"))]);
    let late = node.systemd.run_job(
        SystemdJob::Start,
        &named("slow.service"),
        Instant::now() + Duration::from_millis(300),
    );
    assert_eq!(late, Err(SystemdError::Deadline));
    assert_eq!(node.machine.shell("systemctl list-jobs --no-legend | wc -l"), "0\n");
    let over = Instant::now() - Duration::from_millis(1);
    assert_eq!(node.systemd.unit(&named("slow.service"), over), Err(SystemdError::Deadline));
}

#[test]
#[ignore = "needs root"]
fn client_reconnects_after_bus_restart() {
    let node = Node::with(&[("demo.service", &service("ExecStart=/bin/sleep infinity"))]);
    assert_eq!(node.run(SystemdJob::Start, "demo.service"), "done");
    node.machine.shell(
        "systemctl restart dbus.service dbus.socket; systemctl is-active --wait dbus.service",
    );
    let end = soon();
    while node.systemd.unit(&named("demo.service"), soon()).is_err() {
        assert!(Instant::now() < end, "it answers again");
    }
    assert_eq!(node.run(SystemdJob::Stop, "demo.service"), "done");
}

#[test]
#[ignore = "needs root"]
fn unit_fails_without_systemd() {
    let machine = Machine::enter(System::Debian);
    let systemd = Systemd::new(Some(&machine.root()));
    assert!(!systemd.is_init());
    let error = systemd.unit(&named("dbus.service"), soon()).unwrap_err();
    assert_eq!(error.to_string(), "systemd is not the init system of this node");
    let error = Systemd::new(None).unit(&named("dbus.service"), soon()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "units are supported only on the running system, not with `--root`"
    );
}
