//! Tests custom facts that programs print. The programs run as queries in the root of the node,
//! and faulty ones are rejected.

use std::error::Error as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use host_functions::Node;
use serde_json::{Value as Json, json};

use crate::support::{give_up_namespaces, put_busybox, runner};

const DIRECTORY: &str = "etc/runtime/facts.d";

fn set_mode(path: &Path, mode: u32) {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

/// Returns a root with a shell, and with these scripts as custom facts.
fn root(scripts: &[(&str, &str)]) -> tempfile::TempDir {
    let root = tempfile::tempdir_in("/var/lib").unwrap();
    for name in ["bin", "proc", "dev", "tmp", DIRECTORY] {
        std::fs::create_dir_all(root.path().join(name)).unwrap();
    }
    put_busybox(root.path());
    for (name, script) in scripts {
        let path = root.path().join(DIRECTORY).join(name);
        std::fs::write(&path, format!("#!/bin/busybox sh\n{script}\n")).unwrap();
        set_mode(&path, 0o755);
    }
    root
}

fn custom(root: &Path) -> Result<Json, String> {
    let opened = Node::open_with(root, &[], runner());
    let node = opened.map_err(|error| {
        let mut text = String::new();
        let mut cause = error.source();
        while let Some(error) = cause {
            text += &format!("{error}; ");
            cause = error.source();
        }
        text
    })?;
    Ok(node.facts().get(["custom"]).unwrap_or_default())
}

/// Returns the error for a fact that this script should print.
fn script_error(script: &str) -> String {
    custom(root(&[("a", script)]).path()).expect_err(script)
}

#[test]
fn program_output_becomes_fact() {
    let root = root(&[
        ("rack", r#"echo '{"row": 4}'"#),
        ("site.sh", "busybox=/bin/busybox; $busybox cat /etc/site"),
    ]);
    std::fs::write(root.path().join("etc/site"), "\"north\"\n").unwrap();
    let data = root.path().join(DIRECTORY).join("zone.json");
    std::fs::write(&data, "[1]").unwrap();
    set_mode(&data, 0o755);
    assert_eq!(
        custom(root.path()),
        Ok(json!({"rack": {"row": 4}, "site": "north", "zone": [1]})),
        "data is never run"
    );
}

#[test]
fn fact_program_changes_nothing() {
    let script =
        "for file in /etc/x /x /etc/runtime/facts.d/x /tmp/x; do echo x > $file; done; echo true";
    let root = root(&[("a", script)]);
    assert_eq!(custom(root.path()), Ok(json!({"a": true})));
    for path in ["etc/x", "x", "tmp/x", "etc/runtime/facts.d/x"] {
        assert!(!root.path().join(path).exists(), "{path}");
    }
}

#[test]
fn invalid_fact_output_is_not_quoted() {
    let path = "custom fact `/etc/runtime/facts.d/a`:";
    assert_eq!(script_error("exit 3"), format!("{path} the program exited with code 3; "));
    assert_eq!(
        script_error("kill -TERM $$"),
        format!("{path} the program was killed by signal 15; ")
    );
    assert_eq!(
        script_error("echo hunter2"),
        format!("{path} the program printed invalid JSON at line 1, column 1; ")
    );
    let long_output = "i=0; while [ $i -lt 66 ]; do printf '%01024d' 1; i=$((i+1)); done";
    assert_eq!(
        script_error(long_output),
        format!("{path} the output exceeds the limit of 65536 bytes; ")
    );
    assert!(script_error(r#"echo '"\u001b[0m"'"#).contains("control characters"));
    assert!(script_error("echo 1; echo 2").contains("invalid JSON at line 2"));
}

#[test]
fn endless_fact_program_is_killed() {
    assert!(
        script_error("while true; do :; done").contains("the program timed out: the limit is 5 s")
    );
}

#[test]
fn fact_program_writable_by_others_fails() {
    let error_with_mode = |path: &str, mode: u32| {
        let root = root(&[("a", "echo 1")]);
        set_mode(&root.path().join(path), mode);
        custom(root.path()).expect_err(path)
    };
    assert!(
        error_with_mode("etc/runtime/facts.d/a", 0o775)
            .contains("other users can write to the file")
    );
    for directory in [DIRECTORY, "etc/runtime", "etc", ""] {
        assert!(
            error_with_mode(directory, 0o777).contains(
                "other users can write to a directory in its path: check that nobody has"
            ),
            "{directory}"
        );
    }
    assert!(
        error_with_mode("etc/runtime/facts.d/a", 0o644).contains("expected an executable file")
    );
}

#[test]
fn unconfined_fact_program_is_rejected() {
    let root = root(&[("a", "echo 1 > /ran; echo 1")]);
    give_up_namespaces();
    let error = custom(root.path()).expect_err("it cannot be confined");
    assert!(error.contains("this node cannot confine the program"), "{error}");
    assert!(error.contains("creating a process namespace"), "{error}");
    assert!(!root.path().join("ran").exists());
}
