//! SSH keys that leave a list are deleted if a run has added them.

use testkit::InProcessNode;

/// Returns the key that a letter names. The upper-case letter is the same key with an option.
fn key(name: char) -> String {
    let option = if name.is_ascii_uppercase() { "no-pty " } else { "" };
    let name = name.to_ascii_lowercase();
    format!("{option}ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG9uZS1vbmUtb25lLW9uZS1vbmUtb25lLW9uZS1vbmU{name} {name}")
}

/// Returns the names of the keys after these steps. `k=ab j=c` applies two resources, and `!ab` writes the
/// file by hand.
fn keys_after(steps: &[&str]) -> String {
    let node = InProcessNode::new();
    for step in steps {
        if let Some(names) = step.strip_prefix('!') {
            node.write("root/srv/keys", names.chars().map(|name| key(name) + "\n").collect::<String>());
            continue;
        }
        let mut manifest = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n".to_owned();
        for (name, keys) in step.split(' ').filter_map(|list| list.split_once('=')) {
            let keys: Vec<String> = keys.chars().map(key).collect();
            manifest += &format!(
                "resource \"ssh_key\" \"{name}\" {{\n  user = \"root\"\n  path = \"/srv/keys\"\n  keys = {keys:?}\n}}\n"
            );
        }
        node.compile("site", &manifest);
        assert_eq!(node.noop("site").summary().would_change, node.apply("site").summary().changed, "{steps:?}");
        assert_eq!(node.noop("site").summary().would_change, 0, "{steps:?}");
    }
    let mut names: Vec<char> = node.read("/srv/keys").lines().filter_map(|line| line.chars().last()).collect();
    names.sort_unstable();
    names.into_iter().collect()
}

#[test]
fn added_keys_are_deleted() {
    assert_eq!(keys_after(&["k=a", "k=abc", "k=bc", "k=c"]), "c");
    assert_eq!(keys_after(&["k=ab", "!b", "k=c"]), "c");
    assert_eq!(keys_after(&["k=a", "k=A", "k=c"]), "c");
    assert_eq!(keys_after(&["k=ab", "j=a"]), "a");
}

#[test]
fn other_keys_stay() {
    assert_eq!(keys_after(&["k=ab j=c", "k=q j=ca"]), "acq");
    assert_eq!(keys_after(&["k=a", "!ab", "k=abc", "k=a"]), "ab");
    assert_eq!(keys_after(&["!a", "k=ab", ""]), "a");
}
