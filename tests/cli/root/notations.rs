//! A notation that we borrow means what it means in `chmod` and in Ansible.
#![allow(clippy::disallowed_methods, reason = "tests run programs")]

#[test]
#[ignore = "needs root"]
fn generated_inputs_agree_with_their_origin() {
    let directory = tempfile::tempdir().unwrap();
    let output = std::process::Command::new("/usr/bin/python3")
        .args([
            "-c",
            include_str!("notations.py"),
            env!("CARGO_BIN_EXE_runtime"),
            include_str!("../../../docs/reference/ansible.md"),
        ])
        .env("RUNTIME_CACHE_DIR", testkit::code_cache::directory())
        .current_dir(directory.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
