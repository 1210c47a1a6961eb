//! A test node with account tools, and functions that read its account files.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use testkit::{InProcessNode, account_tools};

/// Hash of the password `hunter2`, and a different hash.
pub const HASH: &str = "$6$saltsalt$IFnjQHjNWjYTGLbkEPW0nyR9IGUKJqkn/wKzXYl1HNCkdkkh7WqJCuTVQ2P1gUPjn9Oe3ufSqSaNnKdvU.rGV.";
pub const OTHER_HASH: &str = "$6$saltsalt$abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzabcdefgh";

/// Returns a node with account tools, the user `bob`, and the groups `adm` and `ssl`.
pub fn node() -> InProcessNode {
    let node = InProcessNode::new();
    node.write(
        "root/etc/passwd",
        "root:x:0:0:root:/root:/bin/sh\nbob:x:1500:1500:Bob:/home/bob:/bin/sh\n",
    );
    node.write("root/etc/group", "root:x:0:\nadm:x:4:\nssl:x:110:bob\nbob:x:1500:\n");
    account_tools::install(&node.path("root"));
    node
}

/// Returns the line for `name` in an account file.
pub fn line(node: &InProcessNode, file: &str, name: &str) -> Option<String> {
    let content = node.read(&format!("/etc/{file}"));
    content.lines().find(|line| line.split(':').next() == Some(name)).map(str::to_owned)
}

/// Returns the fields of a user in `/etc/passwd`, starting with the user ID.
#[track_caller]
pub fn passwd(node: &InProcessNode, name: &str) -> Vec<String> {
    let line = line(node, "passwd", name).unwrap_or_else(|| panic!("no user `{name}`"));
    line.split(':').skip(2).map(str::to_owned).collect()
}

/// Returns the password field of a user in `/etc/shadow`.
#[track_caller]
pub fn hash(node: &InProcessNode, name: &str) -> String {
    let line = line(node, "shadow", name).unwrap_or_else(|| panic!("no user `{name}`"));
    line.split(':').nth(1).unwrap_or_default().to_owned()
}

#[track_caller]
pub fn members(node: &InProcessNode, name: &str) -> Vec<String> {
    let line = line(node, "group", name).unwrap_or_else(|| panic!("no group `{name}`"));
    let members = line.split(':').nth(3).unwrap_or_default();
    members.split(',').filter(|member| !member.is_empty()).map(str::to_owned).collect()
}

/// Runs a tool chrooted into the node's root, as an administrator would by hand.
#[track_caller]
pub fn by_hand(node: &InProcessNode, tool: &str, arguments: &[&str]) {
    let root = node.path("root");
    let mut command = Command::new(tool);
    command.args(arguments).env_clear();
    let enter = move || {
        rustix::process::chroot(&root)?;
        Ok(rustix::process::chdir("/")?)
    };
    // SAFETY: the closure only makes two system calls, with a path allocated before the fork.
    #[allow(unsafe_code, reason = "only a function that runs in the child can change its root")]
    let output = unsafe { command.pre_exec(enter) }.output().expect("the tool can be started");
    assert!(
        output.status.success(),
        "{tool} {arguments:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Returns the contents of the account files, without the backups that the tools keep.
pub fn account_files(node: &InProcessNode) -> Vec<String> {
    ["passwd", "group", "shadow", "gshadow"]
        .iter()
        .map(|file| node.read(&format!("/etc/{file}")))
        .collect()
}

/// Like `account_files`, with the lines of each file sorted. Independent resources are created in
/// any order.
pub fn sorted_account_files(node: &InProcessNode) -> Vec<Vec<String>> {
    let sorted = |file: &String| {
        let mut lines: Vec<String> = file.lines().map(str::to_owned).collect();
        lines.sort_unstable();
        lines
    };
    account_files(node).iter().map(sorted).collect()
}
