//! Files that another user of the controller has put into the directory of a command.

use crate::cli::node;

#[test]
#[ignore = "needs root"]
fn found_file_of_another_user_is_refused() {
    let node = node();
    let _ = node.run(&["init"]).success();
    node.write("group_vars/all.yaml", "a: 1");
    for (name, line) in [
        ("site.hcl", "validate"),
        ("runtime.hcl", "validate"),
        ("hosts.hcl", "hosts"),
        ("group_vars", "hosts"),
        ("group_vars/all.yaml", "validate --on all"),
        ("roles/motd/main.hcl", "validate"),
        ("roles/motd/main.test.hcl", "test"),
        ("", "test"),
    ] {
        let arguments = Vec::from_iter(line.split(' '));
        std::os::unix::fs::chown(node.path(name), Some(4321), None).unwrap();
        let errors = node.run(&arguments).exits_with(65).stderr;
        assert!(errors.contains("belongs to another user"), "{name}: {errors}");
        assert!(
            node.command(&arguments).env("SUDO_UID", "4321").output().unwrap().status.success(),
            "{name}"
        );
        std::os::unix::fs::chown(node.path(name), Some(0), None).unwrap();
    }
    for name in ["site.hcl", "hosts.hcl"] {
        std::os::unix::fs::chown(node.path(name), Some(4321), None).unwrap();
    }
    let _ = node.run(&["validate", "site.hcl", "--hosts", "hosts.hcl"]).success();
}
