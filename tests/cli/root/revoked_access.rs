//! An old checkout on the node itself gives no revoked key back.

use super::fetch::git;
use crate::cli::node;

#[test]
#[ignore = "needs root"]
fn only_checkout_with_revoking_commit_gives_key_back() {
    let node = node();
    let declare = |name: &str| {
        let file = format!("path = \"/etc/authorized_keys\"\ncontent = \"ssh-ed25519 AAAA{name}\"");
        node.write("repository/site.hcl", format!("resource \"file\" \"keys\" {{\n{file}\n}}\n"));
    };
    let run = |command: &str| node.run(&[command, "repository/site.hcl"]);
    declare("zoe");
    git(&node, &["init", "--initial-branch", "main"]);
    for name in ["zoe", "ann"] {
        declare(name);
        git(&node, &["add", "site.hcl"]);
        git(&node, &["commit", "--message", name]);
        let _ = run("apply").success();
    }
    let _ = node.run(&["undo", "--forget"]).success();

    git(&node, &["checkout", "HEAD~"]);
    assert!(run("plan").stdout.contains("an apply is refused"));
    let _ = run("apply").exits_with(4);
    assert_eq!(node.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAann");

    git(&node, &["checkout", "main"]);
    declare("zoe");
    assert!(!run("plan").stdout.contains("refused"));
    let _ = run("apply").success();
    assert_eq!(node.read("root/etc/authorized_keys"), "ssh-ed25519 AAAAzoe");
}
