//! Tests the inputs and results of a program.

use std::time::Duration;

use host_base::native::{ProcessCredentials, ProcessSpec, ProcessStatus, RunError, SensitiveBytes};

use crate::support::{bytes, output, run, runner, shell, spec};

#[test]
fn exit_status_is_reported() {
    assert_eq!(run(&shell("exit 0")).ended, ProcessStatus::Exited(0));
    assert_eq!(run(&shell("exit 200")).ended, ProcessStatus::Exited(200));
    assert_eq!(run(&shell("kill -TERM $$")).ended, ProcessStatus::Killed(15));
}

#[test]
fn start_error_names_failed_step() {
    let error = |program: &str| match runner().run(&spec(program, &[])) {
        Err(RunError::Start { doing, source }) => (doing, source.kind()),
        Err(other) => panic!("{other:?}"),
        Ok(_) => panic!("it started"),
    };
    assert_eq!(
        error("/no/such/program"),
        ("starting `/no/such/program`".into(), std::io::ErrorKind::NotFound)
    );
    assert_eq!(error("/etc/passwd").1, std::io::ErrorKind::PermissionDenied);
    let elsewhere = ProcessSpec { directory: "/no/such".into(), ..shell("true") };
    assert!(
        matches!(runner().run(&elsewhere), Err(RunError::Start { doing, .. }) if doing == "entering the directory `/no/such`")
    );
}

#[test]
fn program_gets_only_ordered_inputs() {
    let environment = vec![
        ("B".to_owned(), bytes("2 x")),
        ("A".to_owned(), SensitiveBytes::new(b"\xff".to_vec())),
    ];
    let report = run(&ProcessSpec { environment, ..spec("/usr/bin/env", &["-0"]) });
    let mut variables: Vec<&[u8]> =
        report.stdout.split(|byte| *byte == 0).filter(|part| !part.is_empty()).collect();
    variables.sort_unstable();
    assert_eq!(variables, [&b"A=\xff"[..], b"B=2 x"]);
    assert_eq!(
        output(&ProcessSpec { stdin: bytes("in\0put"), ..spec("/bin/cat", &[]) }),
        "in\0put"
    );
    assert_eq!(
        output(&ProcessSpec { directory: "/usr".into(), ..shell("pwd; umask") }),
        "/usr\n0022\n"
    );
    assert_eq!(output(&ProcessSpec { umask: 0o077, ..shell("umask") }), "0077\n");
    // `ls` opens one descriptor in addition to the standard three.
    assert_eq!(output(&shell("ls /proc/self/fd | wc -l")).trim(), "4");
    assert_eq!(
        output(&shell("ps -o tty= -p $$; trap")).trim(),
        "?",
        "no terminal, and no signal is ignored"
    );
    assert_eq!(
        output(&spec("/usr/bin/printf", &["%s|", "a b", "$HOME", "", "*"])),
        "a b|$HOME||*|"
    );
}

#[test]
fn program_cannot_switch_user_back() {
    let identity =
        Some(ProcessCredentials { user: 65_534, group: 65_533, groups: vec![65_533, 7] });
    let stdout = output(&ProcessSpec {
        identity,
        ..shell("id -u; id -g; id -G; grep -E '^(Uid|Gid|CapEff)' /proc/self/status")
    });
    assert_eq!(
        stdout,
        "65534\n65533\n65533 7\nUid:\t65534\t65534\t65534\t65534\nGid:\t65533\t65533\t65533\t65533\nCapEff:\t0000000000000000\n"
    );
}

#[test]
fn program_runs_in_node_root() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().canonicalize().unwrap();
    std::fs::create_dir(root.join("bin")).unwrap();
    std::fs::copy("/bin/busybox", root.join("bin/busybox")).expect(
        "this test needs a static busybox at /bin/busybox: Debian's package `busybox-static`",
    );
    let listed = output(&ProcessSpec { root: Some(root), ..spec("/bin/busybox", &["ls", "/"]) });
    assert_eq!(listed, "bin\n");
}

#[test]
fn excess_output_is_dropped() {
    let report =
        run(&ProcessSpec { output_limit: 10, ..shell("seq 1 200000; echo error >&2; exit 3") });
    assert_eq!(
        (report.ended, &*report.stdout, &*report.stderr, report.cut),
        (ProcessStatus::Exited(3), &b"1\n2\n3\n4\n5\n"[..], &b"error\n"[..], true)
    );
    let report = run(&ProcessSpec { output_limit: 6, ..shell("echo error >&2") });
    assert!(!report.cut && &*report.stderr == b"error\n");
    let report =
        run(&ProcessSpec { timeout: Duration::from_millis(500), ..spec("/usr/bin/yes", &[]) });
    assert_eq!(
        (report.ended, report.cut, report.stdout.len()),
        (ProcessStatus::TimedOut, true, 64 * 1024)
    );
}

#[test]
fn helper_arguments_contain_no_secrets() {
    let report = run(&ProcessSpec {
        environment: vec![("S".into(), bytes("hunter2"))],
        ..shell("tr '\\0' ' ' < /proc/$PPID/cmdline; tr '\\0' ' ' < /proc/$PPID/environ")
    });
    assert!(!String::from_utf8_lossy(&report.stdout).contains("hunter2"));
}
