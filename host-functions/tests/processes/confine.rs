//! Tests that a confined program sees the node, or its planned state, and changes nothing.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use host_base::native::{
    PlannedContent, PlannedKind, PlannedObject, PrivateCopy, ProcessCredentials, ProcessIsolation,
    ProcessSpec, ProcessStatus,
};

use crate::support::{
    HELPER, bytes, confined, lives, mark, output, put_busybox, run, seeing, spec,
};

/// Returns everything beneath a directory, with its metadata and the length of its content.
fn everything(directory: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let mut directories = vec![directory.to_owned()];
    while let Some(directory) = directories.pop() {
        let stat = std::fs::symlink_metadata(&directory).unwrap();
        if stat.is_dir() {
            directories
                .extend(std::fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path()));
        }
        let content = if stat.is_file() { std::fs::read(&directory).unwrap() } else { Vec::new() };
        let state = (
            stat.mode(),
            stat.uid(),
            stat.gid(),
            stat.size(),
            stat.nlink(),
            stat.mtime_nsec(),
            stat.ctime_nsec(),
            content.len(),
        );
        found.insert(directory, format!("{state:?}"));
    }
    found
}

#[test]
fn confined_program_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let attack = directory.path().join("attack");
    std::fs::copy(HELPER, &attack).unwrap();
    let prey = directory.path().join("prey");
    std::fs::create_dir(&prey).unwrap();
    std::fs::write(prey.join("file"), "as it was").unwrap();
    std::fs::create_dir(prey.join("empty")).unwrap();
    let fifo = prey.join("fifo");
    assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let _reader = std::fs::OpenOptions::new().read(true).write(true).open(&fifo).unwrap();
    let _listener = UnixListener::bind(prey.join("socket")).unwrap();
    let device = directory.path().join("device");
    assert!(Command::new("mknod").arg(&device).args(["c", "1", "3"]).status().unwrap().success());
    let before = everything(directory.path());
    let (prey_text, device_text) = (prey.to_str().unwrap(), device.to_str().unwrap());
    let attack = spec(attack.to_str().unwrap(), &["attack", prey_text, device_text]);
    let stdout = output(&ProcessSpec {
        isolation: ProcessIsolation::Confined(PrivateCopy::default()),
        ..attack
    });
    let done: Vec<&str> = stdout.lines().filter_map(|line| line.strip_suffix(" done")).collect();
    let in_the_copy = "write append truncate create make-directory hard-link symbolic-link mode mode-of-opened owner-of-opened \
                       attribute times owner rename remove remove-directory internet-socket own-files null-device change-root";
    assert_eq!(done.join(" "), in_the_copy, "{stdout}");
    assert_eq!(stdout.lines().count(), 35, "each attack must print one line:\n{stdout}");
    assert_eq!(everything(directory.path()), before);
    let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    assert_ne!(hostname.trim(), "changed");
}

#[test]
fn confined_program_sees_the_node() {
    let directory = tempfile::tempdir_in("/run").unwrap();
    std::fs::write(directory.path().join("pid"), "1\n").unwrap();
    let script = format!(
        "head -1 /etc/passwd; cat {}/pid; ls /dev; ls -d /proc/[0-9]* | wc -l",
        directory.path().display()
    );
    let stdout = output(&confined(&script));
    let first = std::fs::read_to_string("/etc/passwd").unwrap().lines().next().unwrap().to_owned();
    let devices = "fd\nfull\nnull\nrandom\nshm\nstderr\nstdin\nstdout\nurandom\nzero\n";
    let rest = stdout
        .strip_prefix(&format!("{first}\n1\n{devices}"))
        .unwrap_or_else(|| panic!("{stdout}"));
    assert!(
        rest.trim().parse::<u32>().unwrap() <= 6,
        "the first process, the shell and its own: {stdout}"
    );
}

#[test]
fn confined_program_sees_node_network() {
    let forwards = std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward").unwrap();
    assert_eq!(output(&confined("cat /proc/sys/net/ipv4/ip_forward")), forwards);
    let interfaces = |text: &str| {
        text.lines()
            .skip(2)
            .map(|line| line.split(':').next().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    let devices = output(&confined("cat /proc/net/dev"));
    assert_eq!(
        interfaces(&devices),
        interfaces(&std::fs::read_to_string("/proc/net/dev").unwrap())
    );
}

#[test]
fn writes_stay_in_the_copy() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("file");
    std::fs::write(&file, "before").unwrap();
    let script = format!(
        "cd {}; echo after > file; chown 7 file; cat file; stat -c %u file; rm file; ls",
        directory.path().display()
    );
    assert_eq!(output(&confined(&script)), "after\n7\n");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "before");
}

#[test]
fn only_named_sockets_are_reachable() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("server");
    let listener = UnixListener::bind(&socket).unwrap();
    std::thread::spawn(move || {
        listener.incoming().for_each(|peer| peer.unwrap().write_all(b"hello").unwrap())
    });
    let ask = format!(
        "import socket; s = socket.socket(socket.AF_UNIX); s.connect('{}'); print(s.recv(9).decode())",
        socket.display()
    );
    let ask = |view| {
        run(&ProcessSpec {
            isolation: ProcessIsolation::Confined(view),
            ..spec("/usr/bin/python3", &["-c", &ask])
        })
    };
    let blocked = ask(PrivateCopy::default());
    assert_eq!(
        (blocked.ended, blocked.blocked),
        (ProcessStatus::Exited(1), vec![socket.display().to_string()])
    );
    for named in [&socket, directory.path()] {
        let report =
            ask(PrivateCopy { sockets: vec![named.to_path_buf()], ..PrivateCopy::default() });
        assert_eq!(
            String::from_utf8_lossy(&report.stdout),
            "hello\n",
            "{}",
            String::from_utf8_lossy(&report.stderr)
        );
        assert_eq!(report.blocked, [""; 0]);
    }
}

#[test]
fn planned_objects_exist_in_copy() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    std::fs::write(at("gone"), "x").unwrap();
    std::fs::write(at("kept"), "x").unwrap();
    let content = |text: &str| Some(PlannedContent { bytes: bytes(text), is_secret: false });
    let object = |name: &str, kind| PlannedObject {
        path: at(name),
        kind,
        owner: None,
        group: None,
        mode: Some(0o640),
    };
    let objects = vec![
        object("gone", PlannedKind::Absent),
        object("kept", PlannedKind::File(None)),
        object("sub/new", PlannedKind::File(content("new"))),
        object("link", PlannedKind::Symlink("sub/new".into())),
        // No planned object is made through a link.
        object("sub/bin", PlannedKind::Symlink("/usr/bin".into())),
        object("sub/bin/cat", PlannedKind::File(content("#!/bin/false"))),
    ];
    let view = PrivateCopy { objects, ..PrivateCopy::default() };
    let script =
        format!("cd {}; ls; cat link kept; stat -c %a sub/new", directory.path().display());
    assert_eq!(output(&seeing(view, &script)), "kept\nlink\nsub\nnewx640\n");
    assert!(at("gone").exists() && !at("sub").exists());
}

#[test]
fn confined_program_listens_on_any_port() {
    let bind = "import socket; s = socket.socket(); s.bind(('127.0.0.1', 80)); s.listen(); print('listens')";
    let view = PrivateCopy::default();
    let spec = spec("/usr/bin/python3", &["-c", bind]);
    let spec = ProcessSpec { isolation: ProcessIsolation::Confined(view), ..spec };
    assert_eq!(output(&spec), "listens\n");

    // Containers have a read-only `/proc/sys`.
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS).unwrap();
    for arguments in
        ["--make-rprivate /", "--bind /proc/sys /proc/sys", "-o remount,bind,ro /proc/sys"]
    {
        assert!(
            Command::new("mount").args(arguments.split(' ')).status().unwrap().success(),
            "{arguments}"
        );
    }
    assert_eq!(output(&spec), "listens\n");
}

#[test]
fn confined_root_has_capabilities_in_its_own_namespace() {
    let permissions = "grep -E '^(Cap|NoNewPrivs|Seccomp:)' /proc/self/status | cut -f2";
    // All but `SYS_ADMIN` and `SETFCAP`.
    let (none, files) = ("0000000000000000\n", "000001ff7fdfffff\n");
    assert_ne!(
        output(&confined("readlink /proc/self/ns/user")),
        output(&crate::support::shell("readlink /proc/self/ns/user"))
    );
    assert_eq!(output(&confined(permissions)), format!("{none}{files}{files}{files}{none}1\n2\n"));
    let identity = Some(ProcessCredentials { user: 65_534, group: 65_534, groups: vec![65_534] });
    let expected = format!("65534\n{none}{none}{none}{files}{none}1\n2\n");
    assert_eq!(
        output(&ProcessSpec { identity, ..confined(&format!("id -u; {permissions}")) }),
        expected
    );
}

#[test]
fn setuid_program_gains_no_rights() {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("id");
    std::fs::copy("/usr/bin/id", &program).unwrap();
    assert!(Command::new("chmod").arg("4755").arg(&program).status().unwrap().success());
    assert!(Command::new("chmod").arg("755").arg(directory.path()).status().unwrap().success());
    let identity = Some(ProcessCredentials { user: 65_534, group: 65_534, groups: vec![65_534] });
    let stdout = output(&ProcessSpec {
        isolation: ProcessIsolation::Confined(PrivateCopy::default()),
        identity,
        ..spec(program.to_str().unwrap(), &["-u"])
    });
    assert_eq!(stdout, "65534\n");
}

#[test]
fn confined_program_reports_exit_status() {
    assert_eq!(output(&ProcessSpec { stdin: bytes("in"), ..confined("cat") }), "in");
    assert_eq!(run(&confined("exit 9")).ended, ProcessStatus::Exited(9));
    assert_eq!(run(&confined("kill -TERM $$")).ended, ProcessStatus::Killed(15));
    let mark = mark(20);
    let late = confined(&format!("setsid sh -c 'setsid sleep {mark} &'; sleep 600"));
    assert_eq!(
        run(&ProcessSpec { timeout: Duration::from_millis(700), ..late }).ended,
        ProcessStatus::TimedOut
    );
    assert!(!lives(&mark));
    let report = run(&confined(&format!("setsid sh -c 'setsid sleep {mark} &'")));
    assert_eq!(report.ended, ProcessStatus::Exited(0));
    assert!(!lives(&mark), "its namespace ends with it");
}

#[test]
fn confined_program_sees_other_root() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().canonicalize().unwrap();
    for name in ["bin", "proc", "dev", "tmp", "etc"] {
        std::fs::create_dir(root.join(name)).unwrap();
    }
    put_busybox(&root);
    let script =
        "busybox=/bin/busybox; $busybox ls /; $busybox touch /etc/x /tmp/x && $busybox ls /etc";
    let spec = spec("/bin/busybox", &["sh", "-c", script]);
    let report = run(&ProcessSpec {
        isolation: ProcessIsolation::Confined(PrivateCopy::default()),
        root: Some(root.clone()),
        ..spec
    });
    assert_eq!(String::from_utf8_lossy(&report.stdout), "bin\ndev\netc\nproc\ntmp\nx\n");
    assert!(!root.join("etc/x").exists() && !root.join("tmp/x").exists());
}
