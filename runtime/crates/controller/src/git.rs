//! Asks the user's `git` about the repository that contains a manifest.
#![allow(clippy::disallowed_methods, reason = "runs `git`, and looks for its repository")]

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use runtime_model::author::{Commit, RunAuthor};

use crate::encrypted::spawn_error_message;

/// A directory in a git repository.
#[derive(Debug)]
pub struct Checkout {
    directory: PathBuf,
    /// Top of the working tree.
    root: PathBuf,
    /// Ids of `HEAD` and its ancestors.
    history: OnceLock<BTreeSet<String>>,
}

impl Checkout {
    /// Returns `None` outside a repository.
    pub fn around(directory: &Path) -> Option<Self> {
        let directory = directory.canonicalize().ok()?;
        let root =
            directory.ancestors().find(|ancestor| ancestor.join(".git").exists())?.to_owned();
        Some(Self { directory, root, history: OnceLock::new() })
    }

    fn git(&self) -> Command {
        let mut git = Command::new("git");
        // A commit can make any other directory look like a repository, with a `config` that runs commands.
        git.args([
            "--no-optional-locks",
            "--literal-pathspecs",
            "-c",
            "core.fsmonitor=false",
            "-c",
            "safe.bareRepository=explicit",
        ])
        .current_dir(&self.root);
        git
    }

    /// Returns the commit that is checked out. `None` if `git` cannot tell.
    pub fn head(&self) -> Option<Commit> {
        let arguments = ["status", "--porcelain=v2", "--branch", "--untracked-files=no", "--"];
        let status = output(
            self.git()
                .args(arguments)
                .arg(Path::new(".").join(self.directory.strip_prefix(&self.root).ok()?)),
        )
        .ok()?;
        let id = status.lines().find_map(|line| line.strip_prefix("# branch.oid "))?;
        let is_modified = status.lines().any(|line| !line.starts_with('#'));
        is_commit_id(id).then(|| Commit { id: id.to_owned(), is_modified })
    }

    /// Returns the path of the directory in the repository.
    pub(crate) fn path(&self) -> &Path {
        self.directory.strip_prefix(&self.root).unwrap_or(&self.directory)
    }

    /// Returns the URL of the remote `origin`, or else of the first remote. It may contain a password.
    pub(crate) fn remote(&self) -> Option<String> {
        let url = |name: &str| output(self.git().args(["remote", "get-url", "--", name])).ok();
        url("origin").or_else(|| url(output(self.git().arg("remote")).ok()?.lines().next()?))
    }

    /// Returns the author and the subject of `HEAD`: `Ann: Add a job`.
    pub fn head_summary(&self) -> Option<String> {
        output(self.git().args(["log", "-1", "--no-show-signature", "--format=%an: %s"])).ok()
    }

    /// Returns true if the history of `HEAD` lacks the commit. That proves nothing in a shallow clone.
    pub fn lacks(&self, id: &str) -> bool {
        is_commit_id(id)
            && output(self.git().args(["merge-base", "--is-ancestor", id, "HEAD"])).is_err()
    }

    /// Returns those of the `commits` that are certainly in the history of `HEAD`.
    pub fn contained(&self, mut commits: BTreeSet<String>) -> BTreeSet<String> {
        let read_history = || {
            let ids = output(self.git().args(["rev-list", "HEAD", "--"])).unwrap_or_default();
            ids.lines().map(str::to_owned).collect()
        };
        commits.retain(|id| self.history.get_or_init(read_history).contains(id));
        commits
    }

    /// Returns true if the commit has once been checked out here, as before a rebase.
    pub fn has_been_at(&self, id: &str) -> bool {
        output(self.git().args(["rev-list", "--walk-reflogs", "HEAD", "--"]))
            .is_ok_and(|ids| ids.lines().any(|earlier| earlier == id))
    }

    /// Returns false only if git has the whole history.
    pub fn may_be_shallow(&self) -> bool {
        !output(self.git().args(["rev-parse", "--is-shallow-repository"]))
            .is_ok_and(|answer| answer.trim() == "false")
    }

    /// Returns true if git has committed this file of the directory as it is, or if `git add` would take it.
    pub(crate) fn may_commit_plain(&self, name: &OsStr) -> Result<bool, String> {
        let ask =
            |words: &[&str]| output(self.git().args(words).arg("--").arg(self.path().join(name)));
        Ok(!ask(&["ls-files", "--cached", "--others", "--exclude-standard"])?.is_empty()
            // Tools such as git-crypt encrypt with a filter.
            && ask(&["check-attr", "filter"])?.ends_with(": unspecified"))
    }

    /// Writes the files of a revision to a temporary directory in `scratch`.
    pub fn export(&self, revision: &str, scratch: &Path) -> Result<ExportedTree, String> {
        let builder = &mut tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let directory = builder.tempdir_in(scratch).map_err(|error| error.to_string())?;
        let tree = ExportedTree { original: self.root.clone(), directory };
        let with_index = || {
            let mut git = self.git();
            git.env("GIT_INDEX_FILE", tree.directory.path().join("index"));
            git
        };
        output(with_index().args(["read-tree", "--end-of-options", revision]))?;
        let prefix = format!("--prefix={}/", tree.root().display());
        output(with_index().args(["checkout-index", "--all", &prefix]))?;
        // This marks the top of the project, as in the working tree.
        std::fs::create_dir_all(tree.root().join(".git")).map_err(|error| error.to_string())?;
        Ok(tree)
    }
}

/// What an earlier apply has brought to a node, and the present run may lack.
pub struct MissingWork {
    /// Says who has applied which commit.
    pub message: String,
    /// False if the run may have that work in another form, as after a rebase.
    pub is_certain: bool,
}

/// Returns what the run of `author` from `checkout` may lack of the apply of `earlier`.
pub fn missing_work(
    checkout: Option<&Checkout>,
    author: &RunAuthor,
    earlier: &RunAuthor,
) -> Option<MissingWork> {
    let commit = earlier.commit.as_ref()?;
    let is_same_user = earlier.user == author.user;

    let (gap, is_certain) = match checkout {
        None => ("and this run is not from a checkout", true),
        Some(checkout) if checkout.lacks(&commit.id) => {
            if checkout.may_be_shallow() {
                let gap = "which may be newer than this shallow clone; `git fetch --unshallow` lets the run check that";
                (gap, false)
            } else {
                // People rebase and amend their commits. A second clone under the same login has not had them.
                let is_rewritten = is_same_user && checkout.has_been_at(&commit.id);
                ("which this checkout lacks", !is_rewritten)
            }
        }
        Some(_) if commit.is_modified && !is_same_user => (
            "with uncommitted changes that this checkout may lack",
            author.commit.as_ref().is_some_and(|own| own.id == commit.id),
        ),
        Some(_) => return None,
    };

    let message = format!("{} has applied the commit {commit}, {gap}", earlier.user);
    Some(MissingWork { message, is_certain })
}

/// The files of an earlier revision.
pub struct ExportedTree {
    original: PathBuf,
    directory: tempfile::TempDir,
}

impl ExportedTree {
    fn root(&self) -> PathBuf {
        self.directory.path().join("tree")
    }

    /// Returns the place that a path of the working tree has in the revision. Any other path stays.
    pub fn counterpart(&self, path: &Path) -> PathBuf {
        let real = path.canonicalize().or_else(|_| std::path::absolute(path)).unwrap_or_default();
        real.strip_prefix(&self.original).map_or(real.clone(), |inner| self.root().join(inner))
    }

    /// Copies a file or directory that git ignores, such as the copies of roles, into the revision.
    pub fn add_untracked(&self, path: &Path) -> std::io::Result<()> {
        let target = self.counterpart(path);
        // Both trees can have links to anywhere.
        let has_link =
            target.ancestors().take_while(|part| *part != self.root()).any(Path::is_symlink);
        if !target.starts_with(self.root()) || has_link || (path.is_symlink() && path.is_dir()) {
            Ok(())
        } else if path.is_dir() {
            std::fs::create_dir_all(&target)?;
            path.read_dir()?.try_for_each(|entry| self.add_untracked(&entry?.path()))
        } else if path.exists() && !target.exists() {
            std::fs::create_dir_all(target.parent().unwrap_or(&target))?;
            std::fs::copy(path, target).map(drop)
        } else {
            Ok(())
        }
    }
}

/// Returns true for the whole id of a commit, with SHA-1 or SHA-256.
pub fn is_commit_id(text: &str) -> bool {
    [40, 64].contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn output(git: &mut Command) -> Result<String, String> {
    let output = git.output().map_err(|error| format!("`git`: {}", spawn_error_message(&error)))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}
