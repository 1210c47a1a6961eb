//! Helpers that create specs for programs and find leftover processes.

use std::time::{Duration, Instant};

use host_base::native::{
    Leftovers, PrivateCopy, ProcessIsolation, ProcessReport, ProcessSpec, ProcessStatus, Runner,
    SensitiveBytes,
};
use rustix::thread::{
    CapabilitySet, CapabilitySets, remove_capability_from_bounding_set, set_capabilities,
};

pub(crate) const HELPER: &str = env!("CARGO_BIN_EXE_process-helper");

/// Returns a spec for `program`, with a time limit of half a minute.
pub(crate) fn spec(program: &str, arguments: &[&str]) -> ProcessSpec {
    assert!(
        rustix::process::geteuid().is_root(),
        "these tests become other users and make namespaces: run them as root"
    );
    ProcessSpec {
        program: program.to_owned(),
        arguments: arguments.iter().map(|argument| bytes(argument)).collect(),
        environment: vec![("PATH".to_owned(), bytes("/usr/sbin:/usr/bin:/sbin:/bin"))],
        directory: "/".to_owned(),
        root: None,
        identity: None,
        umask: 0o022,
        stdin: SensitiveBytes::default(),
        output_limit: 64 * 1024,
        timeout: Duration::from_secs(30),
        isolation: ProcessIsolation::Free,
        leftovers: Leftovers::End,
        control_group: None,
    }
}

/// Returns a spec for a shell script.
pub(crate) fn shell(script: &str) -> ProcessSpec {
    spec("/bin/sh", &["-c", script])
}

/// Returns a spec for a shell script on a private copy of the node.
pub(crate) fn confined(script: &str) -> ProcessSpec {
    seeing(PrivateCopy::default(), script)
}

/// Returns a spec for a shell script with this view of the node.
pub(crate) fn seeing(view: PrivateCopy, script: &str) -> ProcessSpec {
    ProcessSpec { isolation: ProcessIsolation::Confined(view), ..shell(script) }
}

pub(crate) fn bytes(text: &str) -> SensitiveBytes {
    text.into()
}

pub(crate) fn runner() -> Runner {
    Runner::with_helper(HELPER.into())
}

pub(crate) fn run(spec: &ProcessSpec) -> ProcessReport {
    runner().run(spec).unwrap_or_else(|error| panic!("{error:?}"))
}

/// Returns the output of a program, which must succeed.
pub(crate) fn output(spec: &ProcessSpec) -> String {
    let report = run(spec);
    assert_eq!(
        report.ended,
        ProcessStatus::Exited(0),
        "{}",
        String::from_utf8_lossy(&report.stderr)
    );
    String::from_utf8_lossy(&report.stdout).into_owned()
}

/// Returns true if a process with the argument `mark` is alive.
pub(crate) fn lives(mark: &str) -> bool {
    let processes = std::fs::read_dir("/proc").unwrap().filter_map(Result::ok);
    processes.into_iter().any(|entry| {
        let lines = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        lines.split(|byte| *byte == 0).any(|argument| argument == mark.as_bytes())
    })
}

/// Waits until a process with the argument `mark` is alive, or until none is.
pub(crate) fn wait_until(mark: &str, living: bool) {
    let until = Instant::now() + Duration::from_secs(10);
    while lives(mark) != living {
        assert!(
            Instant::now() < until,
            "a process with the argument `{mark}` {}",
            if living { "never began" } else { "still lives" }
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns a duration for `sleep` that no other process uses, in seconds. It identifies the
/// processes of a test.
pub(crate) fn mark(test: u32) -> String {
    format!("6{test:02}{}", std::process::id())
}

/// Prevents this thread and everything that it starts from creating namespaces.
pub(crate) fn give_up_namespaces() {
    remove_capability_from_bounding_set(CapabilitySet::SYS_ADMIN).unwrap();
    let most = CapabilitySet::all() & !CapabilitySet::SYS_ADMIN;
    let now = rustix::thread::capabilities(None).unwrap();
    let (effective, permitted) = (now.effective & most, now.permitted & most);
    set_capabilities(
        None,
        CapabilitySets { effective, permitted, inheritable: CapabilitySet::empty() },
    )
    .unwrap();
}

/// Copies a shell with the usual small programs into a root.
pub(crate) fn put_busybox(root: &std::path::Path) {
    std::fs::copy("/bin/busybox", root.join("bin/busybox")).expect(
        "this test needs a static busybox at /bin/busybox: Debian's package `busybox-static`",
    );
}
