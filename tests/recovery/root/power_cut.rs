//! A power cut: ext4 stops in the middle of an apply, and loses all that was not synced.

use std::process::Command;

#[test]
#[ignore = "needs root"]
fn power_cut_tears_no_file_and_can_be_undone() {
    let (cuts, resources_of_each_kind) = if std::env::var_os("RUNTIME_TEST_ALL_CASES").is_some() {
        ("200", "150")
    } else {
        ("5", "15")
    };
    let directory = tempfile::tempdir().unwrap();
    let output = Command::new("unshare")
        .args([
            "--mount",
            "python3",
            "-c",
            include_str!("power_cut.py"),
            env!("CARGO_BIN_EXE_runtime"),
            cuts,
            resources_of_each_kind,
        ])
        .env("RUNTIME_CACHE_DIR", testkit::code_cache::directory())
        .current_dir(directory.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
