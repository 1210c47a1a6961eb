//! Copies the git repositories of roles to the manifest's directory, and pins its downloads.
#![expect(clippy::disallowed_methods, reason = "runs `git`, and writes beside the manifest")]

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Component, Path};
use std::process::{Command, Stdio};
use std::sync::Arc;

use host_base::subprocess::OwnedChild;
use private_directory::Durability;
use runtime_engine::on_large_stack;
use runtime_language::diagnostic::Diagnostics;
use runtime_model::digest::AssetDigest;

use crate::encrypted::spawn_error_message;
use crate::error::ControllerError;
use crate::error::fetch_error;
use crate::git::is_commit_id;
use crate::manifest::{
    COPIES_DIRECTORY, LOCK_FILE, Lock, Locked, ManifestDirectory, Repository, digest, repositories,
};
use crate::preparation::{ParsedManifest, Preparation};
use crate::request::CompileRequest;
use crate::sources::{AcquireError, DownloadProgress};

/// Maximum size of the files in a repository, in bytes.
const MAX_REPOSITORY_BYTES: u64 = 1 << 30;

const MAX_REPOSITORIES: usize = 200;

/// Maximum size of the list of files in a repository, in bytes.
const MAX_LISTING_BYTES: u64 = 4 << 20;

/// A repository with its current commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedRepository {
    /// Source without the directory of a role.
    pub source: String,
    pub commit: String,
    /// True if the copy is new.
    pub is_new: bool,
    /// Links and submodules, which the copy does not have.
    pub left_out: Vec<String>,
}

/// Selects how a fetch changes `runtime.lock`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pins {
    /// It fails for an unpinned source, so a manifest cannot read a private repository through it.
    Keep,
    /// It pins new sources.
    Add,
    /// It takes the newest content of each source.
    Update,
}

impl Pins {
    /// Returns the pin that the fetch must follow, or `None` if it takes what the source has now.
    pub(crate) fn choose<Pin>(self, known: Option<Pin>) -> Result<Option<Pin>, String> {
        match (self, known) {
            (Self::Keep, None) => Err(format!(
                "`{LOCK_FILE}` does not pin it; run `runtime fetch`, and commit that file"
            )),
            (Self::Update, _) => Ok(None),
            (_, known) => Ok(known),
        }
    }
}

/// Copies the repositories of all roles that a manifest uses, and writes `runtime.lock`.
///
/// # Errors
/// If `git` fails, or a commit has other content than before. Complete copies stay.
pub fn fetch(
    request: &CompileRequest,
    pins: Pins,
) -> Result<Vec<FetchedRepository>, ControllerError> {
    let mut done = BTreeSet::new();
    let mut fetched = Vec::new();
    loop {
        // Each new role can use others.
        let ParsedManifest { manifest, directory, .. } = ParsedManifest::new(request)?;
        let all = repositories(&manifest);
        let Some(repository) = all.iter().find(|repository| !done.contains(*repository)) else {
            let errors = manifest.errors;
            return if errors.is_empty() {
                Ok(fetched)
            } else {
                Err(ControllerError::Manifest(Diagnostics {
                    list: errors,
                    sources: manifest.sources,
                }))
            };
        };
        let failed = |reason: String| fetch_error(&repository.source(), &reason);
        if done.len() >= MAX_REPOSITORIES {
            return Err(failed(format!("the roles use more than {MAX_REPOSITORIES} repositories")));
        }
        let files = open_directory(&directory)?;
        let mut lock = Lock::read(&files).map_err(failed)?;
        let known = pins.choose(lock.roles.get(&repository.source()).cloned()).map_err(failed)?;

        let is_new = known.is_none() || lock.check(repository, &files).is_err();
        // An earlier commit may have written that repository, and git would read its links and settings as root.
        if is_new && pins == Pins::Keep && repository.is_local() {
            let reason = "the agent copies no role from a path of the node; use `https` or `ssh`";
            return Err(failed(reason.to_owned()));
        }

        let (locked, left_out) = match known {
            Some(locked) if !is_new => (locked, Vec::new()),
            known => {
                copy_repository(repository, known.as_ref(), pins, &directory).map_err(failed)?
            }
        };
        fetched.push(FetchedRepository {
            source: repository.source(),
            commit: locked.commit.clone(),
            is_new,
            left_out,
        });
        lock.roles.insert(repository.source(), locked);
        done.insert(repository.clone());
        write_lock(&directory, &lock).map_err(failed)?;
    }
}

/// A download with the checksum that the lock file has for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PinnedDownload {
    pub address: String,
    pub checksum: AssetDigest,
    /// True if the lock file had no checksum, or another one.
    pub is_new: bool,
}

/// Downloads each address for which neither the manifest nor `runtime.lock` has a checksum, and
/// writes its checksum there. With [`Pins::Update`], also downloads those of the lock file. Pins of other
/// inputs stay.
///
/// # Errors
/// If an address is not allowed, or cannot be fetched. Earlier pins stay.
pub fn pin(
    request: &CompileRequest,
    pins: Pins,
    progress: Arc<dyn DownloadProgress>,
) -> Result<Vec<PinnedDownload>, ControllerError> {
    let directory = ParsedManifest::new(request)?.directory;
    let acquirer = on_large_stack(|| Preparation::new(request)?.find_downloads(progress))?;
    let files = open_directory(&directory)?;
    let pin = |address: String| {
        let failed = |reason: String| {
            fetch_error(address.split(['?', '#']).next().unwrap_or_default(), &reason)
        };
        let mut lock = Lock::read(&files).map_err(failed)?;
        let known = lock.downloads.get(&address).copied();
        let explained = |error: AcquireError| {
            failed(
                error.hint().iter().fold(error.to_string(), |text, hint| format!("{text}; {hint}")),
            )
        };
        let pinned = pins.choose(known).map_err(failed)?;
        let checksum =
            pinned.map_or_else(|| acquirer.checksum_of(&address).map_err(explained), Ok)?;
        lock.downloads.insert(address.clone(), checksum);
        write_lock(&directory, &lock).map_err(failed)?;
        Ok(PinnedDownload { address, checksum, is_new: known != Some(checksum) })
    };
    acquirer.unchecked().into_iter().map(pin).collect()
}

pub(crate) fn open_directory(path: &Path) -> Result<ManifestDirectory, ControllerError> {
    ManifestDirectory::open(path)
        .map_err(|source| ControllerError::Input { path: path.to_owned(), source })
}

/// Copies a repository at its locked commit, or else at the newest one. Also returns what the copy
/// leaves out.
fn copy_repository(
    repository: &Repository,
    locked: Option<&Locked>,
    pins: Pins,
    directory: &Path,
) -> Result<(Locked, Vec<String>), String> {
    let copies = directory.join(COPIES_DIRECTORY);
    let io = |error: io::Error| format!("cannot write to `{}`: {error}", copies.display());
    create_copies_directory(directory, COPIES_DIRECTORY).map_err(io)?;
    let staging = tempfile::Builder::new().prefix(".new-").tempdir_in(&copies).map_err(io)?;
    let clone = staging.path().join("git");
    let new = staging.path().join("files");
    if repository.is_local() {
        git(&["clone", "--quiet", "--bare", "--", &repository.url, &clone.to_string_lossy()])?;
    } else {
        // git would take `host:path` for a directory, if its working directory had one of that name.
        let empty = staging.path().to_string_lossy();
        git(&["-C", &empty, "clone", "--quiet", "--bare", "--", &repository.url, "git"])?;
    }
    let name = match (locked, &repository.reference) {
        (Some(locked), _) => &locked.commit,
        (None, Some(name)) => name,
        (None, None) => "HEAD",
    };
    // An expression such as `HEAD^{/text}` would let a manifest search a repository that its author cannot read.
    if locked.is_some() && !is_commit_id(name) {
        return Err(format!("`{LOCK_FILE}` has no whole id of a commit for it; restore that file"));
    }

    let git_dir = format!("--git-dir={}", clone.display());
    let commit = || {
        git(&[
            &git_dir,
            "rev-parse",
            "--verify",
            "--quiet",
            "--end-of-options",
            &format!("{name}^{{commit}}"),
        ])
    };
    // A commit may no longer belong to a branch.
    let fetch = || git(&[&git_dir, "fetch", "--quiet", "--", &repository.url, name]);
    let commit = commit().or_else(|_| fetch().and_then(|_| commit()));
    let commit =
        commit.map_err(|_| format!("the repository has no branch, tag or commit `{name}`"))?;
    let commit = String::from_utf8_lossy(&commit).trim().to_owned();
    // In a repository with another hash function, an id is only the name of a branch.
    if is_commit_id(name) && !commit.eq_ignore_ascii_case(name) {
        return Err(format!("the repository has no commit `{name}`"));
    }

    let left_out = export_commit(&clone, &commit, &new)?;
    let files = ManifestDirectory::open(staging.path()).map_err(io)?;
    let digest = digest("files", &files).map_err(|error| error.describe())?;
    if let Some(locked) = locked.filter(|locked| locked.digest != digest) {
        // With the true digest, the next commit could pin a repository that only root may read.
        if pins == Pins::Keep {
            return Err(format!(
                "it has other files than `{LOCK_FILE}` pins; run `runtime fetch`, and commit that file"
            ));
        }
        let reason = format!(
            "commit {commit} has the digest {digest}, but `{LOCK_FILE}` has {}",
            locked.digest
        );
        return Err(format!("{reason}. To accept it, add `--update`"));
    }
    // The old copy is replaced only now, so that a failed download or digest check leaves it
    // intact.
    let destination = directory.join(repository.copy_directory());
    if destination.exists() {
        fs::rename(&destination, staging.path().join("old")).map_err(io)?;
    }
    fs::rename(&new, &destination).map_err(io)?;
    Ok((Locked { commit, digest }, left_out))
}

/// Writes the files of a commit in a bare repository to a new directory. Returns the links and
/// submodules, which it leaves out.
///
/// # Errors
/// If `git` fails, or the commit exceeds a limit.
pub fn export_commit(
    repository: &Path,
    commit: &str,
    directory: &Path,
) -> Result<Vec<String>, String> {
    let git_dir = format!("--git-dir={}", repository.display());
    let list = list_tree(&git_dir, commit)?;
    let entries = tree_entries(&list)?;

    write_entries(&git_dir, &entries, directory)
        .map_err(|error| format!("cannot copy the repository: {error}"))?;

    let left_out = entries.iter().filter(|entry| [LINK_MODE, SUBMODULE_MODE].contains(&entry.mode));
    Ok(left_out.map(|entry| entry.path.to_string_lossy().into_owned()).collect())
}

/// Creates the directory of the copies. A checkout of the manifest can bring links, so none is
/// followed.
pub(crate) fn create_copies_directory(directory: &Path, copies: &str) -> io::Result<()> {
    let mut path = directory.to_owned();
    for name in copies.split('/') {
        path.push(name);
        if path.is_symlink() {
            return Err(io::Error::other(format!("`{}` is a symbolic link", path.display())));
        }
        fs::create_dir_all(&path)?;
    }
    // Git ignores the directory without an entry in the user's own `.gitignore`.
    match fs::File::create_new(path.with_file_name(".gitignore")) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        file => file?.write_all(b"*\n"),
    }
}

/// Returns the entries of a commit. A few trees that contain each other have billions.
fn list_tree(git_dir: &str, commit: &str) -> Result<Vec<u8>, String> {
    let child = git_command()
        .args([git_dir, "ls-tree", "-r", "-t", "-z", commit])
        .stdout(Stdio::piped())
        .spawn();
    let mut child = OwnedChild(child.map_err(|error| spawn_error_message(&error))?);
    let mut list = Vec::new();
    let output = child.0.stdout.take().ok_or("it has no output")?;
    output.take(MAX_LISTING_BYTES + 1).read_to_end(&mut list).map_err(|error| error.to_string())?;
    if list.len() as u64 > MAX_LISTING_BYTES {
        return Err("the repository has too many files".to_owned());
    }
    if child.0.wait().is_ok_and(|status| status.success()) {
        Ok(list)
    } else {
        Err("`git ls-tree` failed".to_owned())
    }
}

const MAX_MESSAGE_BYTES: u64 = 64 << 10;

const TREE_MODE: &str = "040000";
const EXECUTABLE_MODE: &str = "100755";
const LINK_MODE: &str = "120000";
const SUBMODULE_MODE: &str = "160000";

/// An entry in the output of `git ls-tree -z`.
struct TreeEntry<'l> {
    mode: &'l str,
    id: &'l str,
    path: &'l Path,
}

/// Returns the entries that are no directories. Fails for a path that git would not check out either.
fn tree_entries(list: &[u8]) -> Result<Vec<TreeEntry<'_>>, String> {
    let mut entries = Vec::new();
    for line in list.split(|byte| *byte == 0).filter(|line| !line.is_empty()) {
        let entry = parse_entry(line).filter(|entry| entry.path.components().all(is_plain_name));
        let Some(entry) = entry else {
            let path = line.splitn(2, |byte| *byte == b'\t').last().unwrap_or_default();
            return Err(format!("the commit has the invalid path `{}`", path.escape_ascii()));
        };
        if entry.mode != TREE_MODE {
            entries.push(entry);
        }
    }
    Ok(entries)
}

fn parse_entry(line: &[u8]) -> Option<TreeEntry<'_>> {
    let mut parts = line.splitn(2, |byte| *byte == b'\t');
    let (mode, kind_and_id) = str::from_utf8(parts.next()?).ok()?.split_once(' ')?;
    let (_, id) = kind_and_id.split_once(' ')?;

    #[cfg(unix)]
    let path: &std::ffi::OsStr = std::os::unix::ffi::OsStrExt::from_bytes(parts.next()?);
    #[cfg(not(unix))]
    let path = str::from_utf8(parts.next()?).ok()?;
    Some(TreeEntry { mode, id, path: Path::new(path) })
}

/// With `.git`, a commit would bring settings of git, which can run commands. Windows has further spellings of that name.
fn is_plain_name(part: Component<'_>) -> bool {
    let Component::Normal(name) = part else { return false };
    let name = name.to_string_lossy().to_ascii_lowercase();
    ![".git", "git~1"].contains(&name.trim_end_matches([' ', '.']))
}

/// Writes the files as they were committed, without links. No archive lies in between, whose reader could see other names.
fn write_entries(git_dir: &str, entries: &[TreeEntry<'_>], directory: &Path) -> io::Result<()> {
    let mut command = git_command();
    command.args([git_dir, "cat-file", "--batch"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = OwnedChild(command.spawn()?);
    let mut requests = child.0.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let mut answers = BufReader::new(child.0.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);

    create_directories(directory)?;
    let mut room = MAX_REPOSITORY_BYTES;
    for entry in entries {
        let path = directory.join(entry.path);
        create_directories(path.parent().unwrap_or(directory))?;
        match entry.mode {
            LINK_MODE => continue,
            SUBMODULE_MODE => {
                create_directories(&path)?;
                continue;
            }
            _ => writeln!(requests, "{}", entry.id)?,
        }

        // The answer is `ID blob SIZE`, the content, and a newline.
        let mut header = String::new();
        answers.read_line(&mut header)?;
        let size = header.trim_end().split_once(" blob ").and_then(|(_, size)| size.parse().ok());
        let size: u64 = size.ok_or_else(|| io::Error::other("it lacks the content of a file"))?;
        room = room.checked_sub(size).ok_or_else(|| {
            io::Error::other(format!("it is larger than {} MiB", MAX_REPOSITORY_BYTES >> 20))
        })?;

        io::copy(&mut answers.by_ref().take(size), &mut fs::File::create_new(&path)?)?;
        answers.read_exact(&mut [0])?;
        set_mode(&path, if entry.mode == EXECUTABLE_MODE { 0o755 } else { 0o644 })?;
    }
    Ok(())
}

fn create_directories(path: &Path) -> io::Result<()> {
    let missing: Vec<_> = path.ancestors().take_while(|path| !path.is_dir()).collect();
    for path in missing.into_iter().rev().filter(|path| !path.as_os_str().is_empty()) {
        fs::create_dir(path)?;
        set_mode(path, 0o755)?;
    }
    Ok(())
}

/// A copy must not depend on the umask.
#[cfg(unix)]
fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode))
}

#[cfg(not(unix))]
#[expect(clippy::unnecessary_wraps, reason = "it can fail on Unix")]
fn set_mode(_path: &Path, _mode: u32) -> io::Result<()> {
    Ok(())
}

/// Returns `git` without transports that run other programs, and without questions for passwords.
pub fn git_command() -> Command {
    let mut command = Command::new("git");
    command
        .env("GIT_ALLOW_PROTOCOL", "https:ssh:file")
        .env("GIT_TERMINAL_PROMPT", "0")
        .stdin(Stdio::null());
    command
}

fn git(arguments: &[&str]) -> Result<Vec<u8>, String> {
    let failed = |error: io::Error| format!("`git`: {}", spawn_error_message(&error));
    let mut command = git_command();
    command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(failed)?;

    // The server chooses how much git prints here. The output of these commands is at most one line.
    let mut messages = Vec::new();
    if let Some(mut stderr) = child.stderr.take() {
        let _ = stderr.by_ref().take(MAX_MESSAGE_BYTES).read_to_end(&mut messages);
        let _ = io::copy(&mut stderr, &mut io::sink());
    }
    let output = child.wait_with_output().map_err(failed)?;

    let stderr = String::from_utf8_lossy(&messages).trim().to_owned();
    if output.status.success() {
        Ok(output.stdout)
    } else if stderr.is_empty() {
        Err(format!("`git` failed ({})", output.status))
    } else {
        Err(stderr)
    }
}

pub(crate) fn write_lock(directory: &Path, lock: &Lock) -> Result<(), String> {
    let path = directory.join(LOCK_FILE);
    let text = serde_json::to_string_pretty(lock).map_err(|error| error.to_string())? + "\n";
    if fs::read_to_string(&path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    private_directory::replace(&path, text.as_bytes(), 0o644, Durability::Cached)
        .map_err(|error| format!("cannot write `{}`: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(unix)]
    fn name_of_a_file_replaces_no_other_file() {
        // In a tar archive, this name looks like a second record with another path.
        let name = format!("{}\n17 path=main.hcl\nx", "x".repeat(110));
        let temporary = tempfile::tempdir().unwrap();
        let top = temporary.path();
        fs::write(top.join("main.hcl"), "reviewed").unwrap();
        fs::write(top.join(&name), "hidden").unwrap();
        for arguments in ["init", "add .", "-c user.name=a -c user.email=a@b commit -m a"] {
            let mut git = git_command();
            git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(top).args(arguments.split(' '));
            assert!(git.output().unwrap().status.success(), "{arguments}");
        }

        let copy = top.join("copy");
        export_commit(&top.join(".git"), "HEAD", &copy).unwrap();

        assert_eq!(fs::read_to_string(copy.join("main.hcl")).unwrap(), "reviewed");
        assert_eq!(fs::read_to_string(copy.join(name)).unwrap(), "hidden");
    }

    #[test]
    fn commit_brings_no_path_that_git_would_refuse() {
        for (path, is_valid) in [
            ("a/b", true),
            (".gitignore", true),
            ("a\n13 path=.git\nb", true),
            (".git", false),
            ("a/.GIT/config", false),
            (".git. ", false),
            ("a/../b", false),
            ("/a", false),
        ] {
            let list = format!("100644 blob 0a\t{path}\0");
            let found = tree_entries(list.as_bytes()).ok().map(|entries| entries[0].path);
            assert_eq!(found, is_valid.then_some(Path::new(path)), "{path:?}");
        }
    }
}
