//! A git repository as the source of a node. Nothing in it is signed: the node trusts it, and compiles.

use std::fs;
use std::path::{Component, Path};
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use runtime_command::error::CommandError;
use runtime_command::interrupts::Interrupts;
use runtime_command::program;
use runtime_controller::git::is_commit_id;
use runtime_controller::manifest::LOCK_FILE;
use runtime_controller::{export_commit, git_command, manifest_directory};
use runtime_distribution::{DistributionError, unix_time};
use runtime_model::project::OriginDigest;

use crate::run::AgentRun;
use crate::state::Revision;

const LISTING_TIMEOUT: Duration = Duration::from_secs(60);
const FETCH_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// `git+URL#REFERENCE:MANIFEST`.
pub struct GitSource {
    url: String,
    /// Full name of a branch or tag, or a commit. For a short name, git would prefer a tag.
    reference: String,
    /// Path in the repository.
    pub(crate) manifest: String,
}

impl FromStr for GitSource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (url, rest) = text.strip_prefix("git+")?.split_once('#')?;
            let (reference, manifest) = rest.split_once(':')?;
            let (scheme, rest) = url.split_once("://")?;
            let login = rest.split('/').next()?.rsplit_once('@').map(|(login, _)| login);
            let is_valid = ["ssh", "https", "file"].contains(&scheme)
                && login.is_none_or(|login| scheme == "ssh" && !login.contains(':'))
                && reference.starts_with(char::is_alphanumeric)
                && !reference.contains(['*', '?', '[', '^', '~', ' '])
                && !manifest.is_empty()
                && Path::new(manifest)
                    .components()
                    .all(|component| matches!(component, Component::Normal(_) | Component::CurDir));
            let is_full = reference.starts_with("refs/") || is_commit_id(reference);
            let reference =
                if is_full { reference.to_owned() } else { format!("refs/heads/{reference}") };
            let [url, manifest] = [url, manifest].map(str::to_owned);
            is_valid.then_some(Self { url, reference, manifest })
        };
        parse().ok_or_else(|| "write `git+ssh://HOST/REPOSITORY#BRANCH:site.hcl`, or `git+https://` without a login".to_owned())
    }
}

/// Returns a file below `root/directory` whose content lies in Git LFS.
fn lfs_pointer(root: &Path, directory: &Path) -> Option<String> {
    const MAX_POINTER_BYTES: u64 = 1024;
    fs::read_dir(root.join(directory)).ok()?.flatten().find_map(|entry| {
        let path = directory.join(entry.file_name());
        let metadata = entry.metadata().ok()?;
        if metadata.is_dir() {
            return lfs_pointer(root, &path);
        }
        let content =
            (metadata.len() <= MAX_POINTER_BYTES).then(|| fs::read(entry.path()).ok())??;
        content
            .starts_with(b"version https://git-lfs.github.com/spec/")
            .then(|| path.display().to_string())
    })
}

impl GitSource {
    /// Returns the origin that the manifest also has in a person's clone. `tree` has the files of a commit.
    pub(crate) fn origin(&self, tree: &Path) -> OriginDigest {
        let directory = manifest_directory(&tree.join(&self.manifest));
        let inner = directory.strip_prefix(tree).unwrap_or(Path::new(""));
        runtime_controller::origin_in_repository(&self.url, inner)
    }

    fn failed(&self, reason: &str) -> CommandError {
        DistributionError::Transfer {
            message: format!("cannot fetch `{}`: {}", self.url, reason.trim()),
            hint: None,
        }
        .into()
    }

    fn output(&self, command: Command, timeout: Duration) -> Result<String, CommandError> {
        let end = program::run(command, None, timeout, &Interrupts::default());
        match end.failure {
            Some(reason) => Err(self.failed(&format!("{reason}\n{}", end.output))),
            None => Ok(end.output),
        }
    }

    fn git(
        &self,
        agent: &AgentRun<'_>,
        arguments: &[&str],
        timeout: Duration,
    ) -> Result<String, CommandError> {
        let mut command = git_command();
        // A question of `ssh` would stop the run.
        command.env("SSH_ASKPASS_REQUIRE", "force").env("SSH_ASKPASS", "/bin/false");
        command
            .envs(agent.settings.ca_file.iter().map(|path| ("GIT_SSL_CAINFO", path)))
            .args(arguments);
        self.output(command, timeout)
    }

    /// Returns the id of the object that the reference names on the server. Fails if the server does not answer.
    pub(crate) fn resolve(&self, agent: &AgentRun<'_>) -> Result<String, CommandError> {
        let output =
            self.git(agent, &["ls-remote", "--", &self.url, &self.reference], LISTING_TIMEOUT)?;
        // The server has no say in what a commit id means.
        if is_commit_id(&self.reference) {
            return Ok(self.reference.clone());
        }

        let found = output
            .lines()
            .filter_map(|line| line.split_once('\t'))
            .find(|(_, name)| *name == self.reference);
        let id = found.map(|(id, _)| id).filter(|id| is_commit_id(id));
        id.map(str::to_owned).ok_or_else(|| {
            self.failed(&format!(
                "it has no `{}`; for a tag, write `#refs/tags/NAME:`",
                self.reference
            ))
        })
    }

    /// Returns the newest commit. Its files are on the node, with the roles and modules of its lock file.
    pub(crate) fn fetch(&self, agent: &AgentRun<'_>) -> Result<Revision, CommandError> {
        let target = self.resolve(agent)?;
        let source = agent.settings.from.clone();
        let is_known = |revision: &&Revision| {
            matches!(revision, Revision::Commit { target: known, source: same, .. } if *known == target && *same == source)
                && agent.directory.path_of(revision).exists()
        };
        if let Some(known) = agent.state.revisions().find(is_known) {
            return Ok(known.clone());
        }
        let write_failed =
            |source| CommandError::Write { path: agent.directory.revisions(), source };
        // A new repository each time has no stale lock, and never grows.
        let staging = tempfile::tempdir_in(agent.directory.revisions()).map_err(write_failed)?;
        let repository = staging.path().join("git");
        let tree = staging.path().join("tree");
        let git_dir = format!("--git-dir={}", repository.display());
        let format = if target.len() == 64 { "--object-format=sha256" } else { "--quiet" };
        self.git(agent, &[&git_dir, "init", "--quiet", "--bare", format], LISTING_TIMEOUT)?;
        self.git(
            agent,
            &[
                &git_dir,
                "fetch",
                "--quiet",
                "--depth=1",
                "--no-tags",
                "--",
                &self.url,
                &self.reference,
            ],
            FETCH_TIMEOUT,
        )?;
        let id = self.git(
            agent,
            &[&git_dir, "rev-parse", &format!("{target}^{{commit}}")],
            LISTING_TIMEOUT,
        )?;
        let id = id.lines().last().filter(|line| is_commit_id(line));
        let id = id.ok_or_else(|| self.failed("it names no commit"))?.to_owned();
        let log = [git_dir.as_str(), "log", "-1", "--no-show-signature", "--format=%ct", &id];
        let time = self.git(agent, &log, LISTING_TIMEOUT)?;
        let seconds: Option<i64> = time.lines().last().and_then(|line| line.parse().ok());
        // git counts whole seconds, and a revocation in the same second may have come first.
        // A date in the future would overrule each later revocation.
        let committed_at = seconds.unwrap_or_default().clamp(0, unix_time()) * 1_000 + 999;

        // A manifest in the top directory has the name of that directory, as in a clone.
        let name = self
            .url
            .trim_end_matches('/')
            .trim_end_matches("/.git")
            .rsplit('/')
            .next()
            .unwrap_or_default();
        let name = Path::new(name.trim_end_matches(".git").trim_start_matches('.'));
        fs::create_dir(&tree).map_err(write_failed)?;
        let left_out = export_commit(&repository, &id, &tree.join(name))
            .map_err(|error| self.failed(&error))?;
        // A `tree` or a pattern would silently lack it.
        if let Some(path) =
            left_out.into_iter().next().or_else(|| lfs_pointer(&tree.join(name), Path::new("")))
        {
            let error = DistributionError::refused(format!(
                "`{path}` in `{}` is a link, a submodule or a pointer of Git LFS",
                self.url
            ));
            return Err(error
                .with_hint("commit the files themselves, or publish releases instead")
                .into());
        }
        let manifest = name.join(&self.manifest);
        self.fetch_locked(agent, &tree.join(&manifest))?;
        let revision = Revision::Commit { id, source, target, manifest, committed_at };
        let path = agent.directory.path_of(&revision);
        let synced = fs::File::open(&tree).and_then(|directory| Ok(rustix::fs::syncfs(directory)?));
        let _ = fs::rename(&path, staging.path().join("old"));
        synced.and_then(|()| fs::rename(&tree, &path)).map_err(write_failed)?;
        Ok(revision)
    }

    /// Runs `runtime fetch` in a process of its own, so that it has a time limit.
    fn fetch_locked(&self, agent: &AgentRun<'_>, manifest: &Path) -> Result<(), CommandError> {
        let path = manifest_directory(manifest).join(LOCK_FILE);
        if !path.exists() {
            return Ok(());
        }

        // Only the node decides what it downloads, so `fetch` must not find the settings of the repository.
        let settings = path.with_file_name("runtime.hcl");
        if settings.exists() {
            fs::remove_file(&settings)
                .map_err(|source| CommandError::Write { path: settings, source })?;
        }
        let mut command =
            Command::new(agent.environment.program.as_deref().unwrap_or("runtime".as_ref()));
        command
            .args(["fetch", "--locked"])
            .arg(manifest)
            .args(agent.settings.allow_urls.iter().map(|url| format!("--set=allow_urls={url}")));
        command.args(
            agent.settings.ca_file.iter().map(|path| format!("--set=ca_file={}", path.display())),
        );
        self.output(command, FETCH_TIMEOUT)?;
        Ok(())
    }
}
