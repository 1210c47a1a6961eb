//! SSH keys that leave a list are deleted, whoever has added them.

use testkit::InProcessNode;
use testkit::in_process_node::{error_code, error_message};

/// Returns the key that a letter names. The upper-case letter is the same key with an option.
fn key(name: char) -> String {
    let option = if name.is_ascii_uppercase() { "no-pty " } else { "" };
    let name = name.to_ascii_lowercase();
    format!(
        "{option}ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG9uZS1vbmUtb25lLW9uZS1vbmUtb25lLW9uZS1vbmU{name} {name}"
    )
}

/// Returns a manifest. `k=ab j=c` declares two lists of keys, `k@link=ab` one in the directory
/// `/link`, and `x` the file `/srv/x`.
fn manifest(name: &str, resources: &str) -> String {
    let resource = |word: &str| {
        let Some((name, keys)) = word.split_once('=') else {
            return format!(
                "resource \"file\" \"{word}\" {{\n  path = \"/srv/{word}\"\n  content = \"{name}\"\n}}\n"
            );
        };
        let (name, directory) = name.split_once('@').unwrap_or((name, "srv"));
        let keys: Vec<String> = keys.chars().map(key).collect();
        format!(
            "resource \"ssh_key\" \"{name}\" {{\n  user = \"root\"\n  path = \"/{directory}/keys\"\n  keys = {keys:?}\n}}\n"
        )
    };
    let resources: String = resources.split_whitespace().map(resource).collect();
    format!("manifest {{\n  name = \"{name}\"\n  removed = \"delete\"\n}}\n{resources}")
}

/// Returns the names of the keys after these steps. Each applies a [`manifest`], but `!ab` writes
/// the file by hand.
fn keys_after(steps: &[&str]) -> String {
    let node = InProcessNode::new();
    std::os::unix::fs::symlink("srv", node.rooted("/link")).unwrap();
    for step in steps {
        if let Some(names) = step.strip_prefix('!') {
            node.write(
                "root/srv/keys",
                names.chars().map(|name| key(name) + "\n").collect::<String>(),
            );
            continue;
        }
        node.compile("site", &manifest("site", step));
        let (plan, run) = (node.noop("site"), node.apply("site"));
        assert_eq!(plan.summary().would_change, run.summary().changed, "{steps:?}");
        assert_eq!((run.summary().failed, run.summary().stuck), (0, 0), "{steps:?}");
        assert!(run.notes.iter().all(|note| !note.message.contains("(`key ")), "{steps:?}");
        assert_eq!(node.noop("site").summary().would_change, 0, "{steps:?}");
    }
    let mut names: Vec<char> =
        node.read("/srv/keys").lines().filter_map(|line| line.chars().last()).collect();
    names.sort_unstable();
    names.into_iter().collect()
}

#[test]
#[ignore = "needs root"]
fn added_keys_are_deleted() {
    assert_eq!(keys_after(&["k=a", "k=abc", "k=bc", "k=c"]), "c");
    assert_eq!(keys_after(&["k=ab", "!b", "k=c"]), "c");
    assert_eq!(keys_after(&["k=a", "k=A", "k=c"]), "c");
    assert_eq!(keys_after(&["k=ab", "j=a"]), "a");
    assert_eq!(keys_after(&["k@link=ab", "k@link=a"]), "a");
}

#[test]
#[ignore = "needs root"]
fn keys_below_link_are_deleted() {
    assert_eq!(keys_after(&["k@link=a", "k@link=b"]), "b");
    assert_eq!(keys_after(&["!c", "k@link=a x y", "x y"]), "c");
    assert_eq!(keys_after(&["k@link=a j@link=b x", "j@link=b x"]), "b");
    assert_eq!(keys_after(&["k=ab", "k@link=a"]), "a");
    assert_eq!(keys_after(&["k@link=a", "k=b"]), "b");
    assert_eq!(keys_after(&["k=a", "k@link=b"]), "b");
    assert_eq!(keys_after(&["!ab", "k=ab", "k@link=ab", "k@link=a"]), "a");
}

#[test]
#[ignore = "needs root"]
fn other_keys_stay() {
    assert_eq!(keys_after(&["k=ab j=c", "k=q j=ca"]), "acq");
    assert_eq!(keys_after(&["k=a", "!ab", "k=ac", "k=a"]), "ab");
    assert_eq!(keys_after(&["!a", "k=b x", "x"]), "a");
}

#[test]
#[ignore = "needs root"]
fn declared_key_is_deleted_whoever_added_it() {
    assert_eq!(keys_after(&["k=a", "!ab", "k=abc", "k=a"]), "a");
    assert_eq!(keys_after(&["!ac", "k=ab x", "x"]), "c");
}

#[test]
#[ignore = "needs root"]
fn key_from_other_resource_is_deleted() {
    assert_eq!(keys_after(&["k=ab j=c", "k=a j=cb", "k=a j=c"]), "ac");
    assert_eq!(keys_after(&["k=ab", "j=bc", "j=c"]), "c");
}

#[test]
#[ignore = "needs root"]
fn other_path_to_same_file_keeps_keys() {
    assert_eq!(keys_after(&["k=ab", "k@link=ab"]), "ab");
    assert_eq!(keys_after(&["k@link=ab", "k=ab"]), "ab");
    assert_eq!(keys_after(&["k=a", "k@link=a"]), "a");
}

#[test]
#[ignore = "needs root"]
fn refused_apply_keeps_claims() {
    let node = InProcessNode::new();
    for (name, resources) in [("other", "x"), ("site", "k=ab j=c")] {
        node.compile(name, &manifest(name, resources));
        let _ = node.apply(name);
    }
    let before = node.ledger().claims;
    node.compile("site", &manifest("site", "k=a j=q x"));
    assert_eq!(error_code(&node.try_apply("site").unwrap_err()), 4);
    assert_eq!(node.ledger().claims, before);
}

#[test]
#[ignore = "needs root"]
fn dropped_keys_do_not_raise_removal_limit() {
    let node = InProcessNode::new();
    node.compile("site", &manifest("site", "k=abc x y z"));
    let _ = node.apply("site");
    node.compile("site", &manifest("site", "k=a"));
    let error = error_message(&node.try_apply("site").unwrap_err());
    assert!(error.contains("3 of the 4 objects"), "{error}");
    node.compile("site", &manifest("site", "x"));
    let error = error_message(&node.try_apply("site").unwrap_err());
    assert!(error.contains("3 of the 4 objects"), "{error}");
}

#[test]
#[ignore = "needs root"]
fn keys_are_deleted_where_moved_link_leads() {
    for before in ["k@link=ab", "k@link=b"] {
        let node = InProcessNode::new();
        node.write("root/srv/keys", format!("{}\n{}\n", key('b'), key('c')));
        for (target, resources) in [("etc", before), ("srv", "k@link=a")] {
            std::os::unix::fs::symlink(target, node.rooted("/link")).unwrap();
            node.compile("site", &manifest("site", resources));
            let _ = node.apply("site");
            std::fs::remove_file(node.rooted("/link")).unwrap();
        }
        assert_eq!(node.read("/srv/keys"), format!("{}\n{}\n", key('c'), key('a')), "{before}");
    }
}

#[test]
#[ignore = "needs root"]
fn file_of_keys_below_link_is_deleted() {
    let node = InProcessNode::new();
    std::fs::create_dir_all(node.rooted("/srv/ada/.ssh")).unwrap();
    std::os::unix::fs::symlink("srv", node.rooted("/link")).unwrap();
    let (others, path) = (manifest("site", "x y"), "/link/ada/.ssh/authorized_keys");
    let keys = format!(
        "resource \"file\" \"keys\" {{\n  path = {path:?}\n  content = {:?}\n}}\n",
        key('a')
    );
    for (text, exists) in [(others.clone() + &keys, true), (others, false)] {
        node.compile("site", &text);
        let _ = node.apply("site");
        assert_eq!(node.rooted("/srv/ada/.ssh/authorized_keys").exists(), exists);
    }
}
