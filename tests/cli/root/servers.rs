//! Types for APIs against a real Gitea, and downloads from a real S3 server. Each script has its own
//! network and processes.

use std::path::Path;
use std::process::Command;

use crate::cli::node;

fn run_script(script: &str) {
    let node = node();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let program = Path::new(env!("CARGO_BIN_EXE_runtime"));
    let path =
        format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());

    let output = Command::new("bash")
        .args(["-euxc", &[include_str!("servers/functions.sh"), script].concat()])
        .current_dir(node.path(""))
        .env("PATH", path)
        .env("EXAMPLES", repository.join("docs/examples/modules"))
        .env("BUILDS", Path::new(env!("CARGO_TARGET_TMPDIR")).join("strangers"))
        .env("RUNTIME_CACHE_DIR", testkit::code_cache::directory())
        .env_remove("RUSTC_WORKSPACE_WRAPPER")
        .output()
        .unwrap();

    let [stdout, stderr] = [output.stdout, output.stderr].map(String::from_utf8_lossy_owned);
    assert!(output.status.success(), "{stdout}{stderr}");
}

#[test]
#[ignore = "needs root"]
fn rust_type_manages_hook_from_release_to_undo() {
    run_script(include_str!("servers/hook.sh"));
}

#[test]
#[ignore = "needs root"]
fn python_type_manages_label() {
    run_script(include_str!("servers/label.sh"));
}

#[test]
#[ignore = "needs root"]
fn declared_type_takes_server_from_manifest() {
    run_script(include_str!("servers/topic.sh"));
}

#[test]
#[ignore = "needs root"]
fn undo_keeps_edited_api_objects() {
    run_script(include_str!("servers/objects.sh"));
}

#[test]
#[ignore = "needs root"]
fn token_and_password_keep_their_own_forms() {
    run_script(include_str!("servers/secrets.sh"));
}

#[test]
#[ignore = "needs root"]
fn file_comes_from_s3() {
    run_script(include_str!("servers/s3.sh"));
}
