//! A node on which one apply makes every kind of file change. It can be reset to its initial
//! state.

use std::fs;
use std::os::unix::fs::{chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use testkit::cases;
use testkit::steps::{Verdict, watch};
use testkit::{InProcessNode, Ledger, Tree};

use crate::recovery::support::program;

/// Manifest with every kind of change: new objects, new content, new kinds, changed attributes,
/// removal of a file and of a tree, and a sensitive value.
const EVERY_ACT: &str = r#"
manifest {
  name = "site"
}

resource "file" "made" {
  path    = "/srv/made"
  content = "made\n"
  owner   = 33
  mode    = "0640"
}

resource "file" "changed" {
  path    = "/srv/changed"
  content = "new\n"
}

resource "file" "kept" {
  path    = "/srv/kept"
  content = "new\n"
  backup  = 2
}

resource "file" "in_place" {
  path    = "/srv/in_place"
  content = "new, and longer than it was\n"
  mode    = "0640"
  write   = "in-place"
}

resource "file" "deep" {
  path    = "/srv/new/inner/deep"
  content = "deep\n"
  parents = true
}

resource "file" "secret" {
  path    = "/srv/secret"
  content = sensitive("new secret\n")
}

resource "file" "attributes" {
  path  = "/srv/attributes"
  owner = 33
  mode  = "0600"
}

resource "file" "directory" {
  path   = "/srv/directory"
  ensure = "directory"
  group  = 33
  mode   = "0750"
}

resource "file" "link" {
  path   = "${file.directory.path}/link"
  ensure = "symlink"
  target = "anywhere"
  owner  = 33
}

resource "file" "linked" {
  path   = "/srv/linked"
  ensure = "symlink"
  target = "new"
}

resource "file" "to_link" {
  path   = "/srv/to_link"
  ensure = "symlink"
  target = "changed"
  force  = true
}

resource "file" "to_file" {
  path    = "/srv/to_file"
  content = "no longer a link\n"
  force   = true
}

resource "file" "to_directory" {
  path   = "/srv/to_directory"
  ensure = "directory"
  force  = true
}

resource "file" "gone" {
  path   = "/srv/gone"
  ensure = "absent"
}

resource "file" "tree" {
  path   = "/srv/tree"
  ensure = "absent"
  force  = true
}
"#;

/// Manifest applied before. It creates objects that the other manifest changes.
const BEFORE: &str = r#"
manifest {
  name = "site"
}

resource "file" "changed" {
  path    = "/srv/changed"
  content = "old\n"
}

resource "file" "secret" {
  path    = "/srv/secret"
  content = sensitive("old secret\n")
}

resource "file" "gone" {
  path    = "/srv/gone"
  content = "gone\n"
}
"#;

/// Manifest with one file, for a node without earlier runs.
const ONE_FILE: &str = "manifest {\n  name = \"site\"\n}\nresource \"file\" \"one\" {\n  path = \"/srv/one\"\n  content = \"one\\n\"\n}\n";

/// Extended attribute that must survive the changes.
const KEPT: (&str, &[u8]) = ("user.kept", b"kept");

/// A node with the bundle `site`, and the expected result of applying it.
pub struct RecoveryFixture {
    pub node: InProcessNode,
    pub expected_tree: Tree,
    claims: usize,
}

impl RecoveryFixture {
    /// Creates a node on which one apply makes every kind of change.
    pub fn of_every_act() -> Self {
        let node = InProcessNode::new();
        node.compile("before", BEFORE);
        let _ = node.apply("before");
        let at = |path: &str| node.rooted(&format!("/srv/{path}"));
        rustix::fs::setxattr(at("changed"), KEPT.0, KEPT.1, rustix::fs::XattrFlags::empty())
            .unwrap();
        node.write("root/srv/attributes", "stays\n");
        node.write("root/srv/kept", "old\n");
        node.write("root/srv/in_place", "old\n");
        node.write("root/srv/kept.~1~", "older\n");
        for directory in ["to_link", "tree", "tree/inner"] {
            fs::create_dir(at(directory)).unwrap();
            fs::write(at(directory).join("file"), directory).unwrap();
        }
        chown(at("tree/file"), Some(33), None).unwrap();
        symlink("/etc", at("tree/link")).unwrap();
        symlink("old", at("linked")).unwrap();
        symlink("old", at("to_file")).unwrap();
        node.write("root/srv/to_directory", "a file\n");
        Self::new(node, EVERY_ACT)
    }

    /// Creates a node whose first apply creates the state and one file.
    pub fn of_a_first_run() -> Self {
        Self::new(InProcessNode::new(), ONE_FILE)
    }

    fn new(node: InProcessNode, manifest: &str) -> Self {
        node.compile("site", manifest);
        copy(&node.path("root"), &node.path("root.before"));
        copy(&node.path("state"), &node.path("state.before"));
        let mut site = Self { node, expected_tree: Tree::default(), claims: 0 };
        let output = site.apply().output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        (site.expected_tree, site.claims) = (site.node.state(), site.node.ledger().claims.len());
        site.again();
        site
    }

    /// Restores root and state. The root directory itself stays the same, because the state is
    /// bound to it.
    pub fn again(&self) {
        for (now, before) in [("root", "root.before"), ("state", "state.before")] {
            empty(&self.node.path(now));
            copy(&self.node.path(before), &self.node.path(now));
        }
        // Before the first run there is no state directory.
        let state = self.node.path("state");
        if !self.node.path("state.before").exists() && state.exists() {
            fs::remove_dir(state).unwrap();
        }
    }

    /// Returns the directories that a run changes: root and state.
    pub fn directories(&self) -> Vec<PathBuf> {
        let directory = self.node.directory().canonicalize().unwrap();
        vec![directory.join("root"), directory.join("state")]
    }

    /// Returns the numbers of the steps to try, without end. In a series of writes to one file,
    /// only the first and every fourth count.
    ///
    /// Runs group their writes differently, so the last step is only known once a run ends by
    /// itself.
    pub fn steps(&self) -> impl Iterator<Item = usize> + use<> {
        let steps = watch(&mut self.apply(), &self.directories(), |_| Verdict::Go).steps;
        self.again();
        let is_in_a_row = move |number: usize| match steps.get(number.saturating_sub(2)..number) {
            Some([before, step]) => {
                step.call == "write" && before.call == "write" && step.path == before.path
            }
            _ => false,
        };
        cases::every_nth(5, (1..).filter(move |number| number % 4 == 0 || !is_in_a_row(*number)))
    }

    /// Returns a command that applies the bundle, one resource at a time.
    pub fn apply(&self) -> Command {
        let mut command =
            program(&self.node, &["apply", "--detailed-exitcode", "--set=parallelism=1"]);
        command.arg(self.node.bundle("site")).arg("--root").arg(self.node.path("root"));
        command.arg("--state-dir").arg(self.node.path("state"));
        command
    }

    /// Checks that the next run succeeds with the expected result, and that the one after it finds
    /// nothing to do.
    #[track_caller]
    pub fn converges(&self, moment: &str) {
        let first = self.apply().output().unwrap();
        assert!(matches!(first.status.code(), Some(0 | 2)), "{moment}: {first:?}");
        self.assert_converged(moment);
        let second = self.apply().output().unwrap();
        assert_eq!(second.status.code(), Some(0), "{moment}: {second:?}");
    }

    /// Checks the final state: the expected files, no leftovers, each intent settled once, and the
    /// claims of this version.
    #[track_caller]
    pub fn assert_converged(&self, moment: &str) {
        let state = self.node.state();
        assert!(state.staged().is_empty(), "{moment}: {:?}", state.staged());
        let differences = state.differences(&self.expected_tree);
        assert!(
            differences.is_empty(),
            "{moment}: {differences:?}\nwanted{:?}\nfound{state:?}",
            self.expected_tree
        );
        self.assert_backups(moment);
        let ledger = self.ledger();
        ledger.assert_settled();
        assert_eq!(ledger.claims.len(), self.claims, "{moment}: {:?}", ledger.claims);
        assert_eq!(ledger.endings.last(), Some(&Some("converged".to_owned())), "{moment}");
        let left: Vec<_> = fs::read_dir(self.node.path("state"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert!(
            left.iter().all(|name| KNOWN.iter().any(|known| name == known)),
            "{moment}: {left:?}"
        );
    }

    pub fn ledger(&self) -> Ledger {
        self.node.ledger()
    }

    #[track_caller]
    fn assert_backups(&self, moment: &str) {
        let changed = self.node.rooted("/srv/changed");
        if changed.exists() {
            let mut value = [0; 16];
            let length = rustix::fs::getxattr(&changed, KEPT.0, &mut value[..]);
            assert_eq!(
                length.map(|length| value[..length].to_vec()),
                Ok(KEPT.1.to_vec()),
                "{moment}"
            );
        }
    }
}

/// Files in a state directory while no run is active.
const KNOWN: [&str; 12] = [
    "undo",
    "lock",
    "secret-files",
    "secret-files.new",
    "secret-places",
    "secret-places.new",
    "sensitive-values",
    "sensitive-values.new",
    "state.db",
    "fingerprint-key",
    "traces-site",
    "compiled-site",
];

fn empty(directory: &Path) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    for entry in entries {
        let path = entry.unwrap().path();
        let removed = if path.is_dir() && !path.is_symlink() {
            fs::remove_dir_all(path)
        } else {
            fs::remove_file(path)
        };
        removed.unwrap();
    }
}

/// Copies a directory with all file attributes, and creates `to` if it is missing.
fn copy(from: &Path, to: &Path) {
    if from.exists() {
        let status = Command::new("cp").arg("-aT").args([from, to]).status().unwrap();
        assert!(status.success(), "{status}");
    }
}
