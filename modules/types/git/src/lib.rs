//! Resource type `git`: a checkout of a git repository.

use std::time::Duration;

use runtime_sdk::processes::{Server, Status, server_of_url};
use runtime_sdk::simple::*;
use runtime_sdk::unstable::tools::{PathUse, declare_path};
use runtime_sdk::{Facilities, Output};

/// No hook runs, nothing asks, and nothing goes on in the background.
const GIT: Tool = Tool::new(&[
    "/usr/bin/git",
    "-c",
    "core.hooksPath=/dev/null",
    "-c",
    "core.fsmonitor=false",
    "-c",
    "gc.autoDetach=false",
    "**",
])
.environment(&[
    "GIT_SSH_COMMAND=ssh -oBatchMode=yes*",
    "GIT_TERMINAL_PROMPT=0",
    "PATH=/usr/bin:/bin",
])
.user("*")
.connect("tcp:*")
.writes("/**");

/// Also lists the files with `assume-unchanged` or `skip-worktree`.
const CHANGED_FILES: &str = "git diff --name-only --ignore-submodules=all HEAD -- && git ls-files -v | sed -n 's/^[^H] //p'";

/// Lists all that the repository lacks, also in submodules and other working trees. What a query
/// fetches is discarded.
const LOCAL_WORK: &str = r#"export own='git status -s -unormal --ignored && git ls-files -v | sed /^H/d &&
    git fetch -q --prune --no-tags --no-auto-gc --no-recurse-submodules --refmap= $0 \
      "+refs/heads/*:refs/fetched/heads/*" "+refs/tags/*:refs/fetched/tags/*" &&
    git rev-list -1 --exclude="refs/deployed/*" --all --not --glob=refs/fetched && git worktree list | sed 1d';
    sh -c "$own" declared && git submodule -q foreach --recursive 'sh -c "$own" origin'"#;

/// A checkout of a git repository, at a branch, tag or commit.
#[derive(Resource, Clone)]
#[resource(name = "git", holds_data)]
struct Checkout {
    /// Absolute path of the directory. Its parent must exist.
    #[attribute(identity)]
    path: String,
    /// Address of the repository: `https://…`, `ssh://…`, `git@HOST:PATH`, `git://…` or an absolute path.
    url: String,
    /// Branch, tag, or the whole id of a commit. `HEAD` is the default branch.
    #[attribute(default = "HEAD")]
    revision: String,
    /// User that runs git and owns the files.
    #[attribute(default = "root", role = NeededUser)]
    user: String,
    /// Absolute path of the private key for ssh.
    key: Option<String>,
    /// Servers of submodules and redirects, besides that of `url`, as `tcp:HOST:PORT`.
    #[attribute(default = Vec::<String>::new())]
    servers: Vec<String>,
    /// If false, the repository is cloned once, and an existing checkout stays as it is.
    #[attribute(default = true)]
    update: bool,
    /// If false, submodules are not checked out.
    #[attribute(default = true)]
    submodules: bool,
    /// Discards changed files and local commits, and overwrites files that are in the way.
    #[attribute(default = false, destructive)]
    force: bool,
}

fn is_commit_id(text: &str) -> bool {
    matches!(text.len(), 40 | 64)
        && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn refusal(reason: &str) -> Error {
    Diagnostic::new(reason).hint("save that work, or discard it with `force = true`").into()
}

impl Checkout {
    fn git(&self, arguments: &[&str]) -> Call {
        let key = self.key.iter().map(|key| format!(" -oIdentitiesOnly=yes -i '{key}'"));
        let ssh = "ssh -oBatchMode=yes".to_owned() + &key.collect::<String>();
        GIT.with(arguments).user(&self.user).variable("GIT_SSH_COMMAND", ssh)
    }

    /// Returns a call in the checkout. Git must not take a repository above it instead.
    fn inside(&self, arguments: &[&str]) -> Call {
        let place = ["-C", &self.path, "--git-dir=.git", "--work-tree=."];
        self.git(&[&place, arguments].concat()).writes(&self.path)
    }

    fn online(&self, call: Call) -> Call {
        self.servers().into_iter().fold(call, |call, server| call.connect(&server))
    }

    /// Returns the output of a query, or `None` if it exits with 1.
    fn optional(&self, arguments: &[&str]) -> Result<Option<String>> {
        // The host refuses a repository of another user, whose settings can run programs.
        let call = self.inside(arguments).writes(&format!("{}/.git", self.path));
        match call.try_query()? {
            finished if finished.status == Status::Exited(1) => Ok(None),
            finished => Ok(Some(
                String::from_utf8_lossy(&call.require_success(finished)?.stdout).trim().to_owned(),
            )),
        }
    }

    fn head(&self) -> Result<Option<String>> {
        self.optional(&["rev-parse", "--verify", "--quiet", "HEAD"])
    }

    /// Fails if the link of another user could make root check out a private repository of the node.
    fn refuse_link_of_other_user(&self) -> Result<()> {
        let path = self.url.strip_prefix("file://").unwrap_or(&self.url);
        if self.user != "root" || !path.starts_with('/') {
            return Ok(());
        }
        let names = path.split('/').filter(|name| !matches!(*name, "" | "."));
        let directory: String = names.chain([".git"]).flat_map(|name| ["/", name]).collect();
        declare_path(&directory, &PathUse::Data)
            .map_err(|error| Error::of_host("use the repository", &error))
    }

    /// Asks the repository for the revision. Returns the name to fetch, and the id of its commit.
    fn resolve(&self) -> Result<(String, String)> {
        self.refuse_link_of_other_user()?;
        let revision = &self.revision;
        if is_commit_id(revision) {
            return Ok((revision.clone(), revision.clone()));
        }
        let peeled = format!("{revision}^{{}}");
        let listed =
            self.online(self.git(&["ls-remote", "--", &self.url, revision, &peeled])).query()?;
        let commit = |name: &str| {
            let id = |name: &str| {
                listed.lines().find_map(|line| line.strip_suffix(name)?.strip_suffix('\t'))
            };
            id(&format!("{name}^{{}}"))
                .or(id(name))
                .filter(|id| is_commit_id(id))
                .map(|id| (name.to_owned(), id.to_owned()))
        };
        let names = ["", "refs/heads/", "refs/tags/"].map(|prefix| format!("{prefix}{revision}"));
        let (message, hint) =
            match &names.iter().filter_map(|name| commit(name)).collect::<Vec<_>>()[..] {
                [found] => return Ok(found.clone()),
                [] => ("has no such branch or tag", "write the id of a commit in full"),
                _ => {
                    ("has a branch and a tag of this name", "write `refs/heads/…` or `refs/tags/…`")
                }
            };
        Err(Diagnostic::at("revision", format!("the repository {message}: `{revision}`"))
            .hint(hint)
            .into())
    }

    fn has_other_submodules(&self) -> Result<bool> {
        let status = self.inside(&["submodule", "status", "--recursive"]);
        Ok(self.submodules && status.query()?.lines().any(|line| !line.starts_with(' ')))
    }

    /// Returns true if `name` is a tag that the checkout lacks, or has at an earlier deployed commit. Builds take their
    /// version from `git describe`.
    fn lacks_tag(&self, name: &str, commit: &str) -> Result<bool> {
        if !name.starts_with("refs/tags/") {
            return Ok(false);
        }
        let find = |name: &str| self.optional(&["rev-parse", "--verify", "--quiet", name]);
        let Some(tagged) = find(&format!("{name}^{{}}"))? else { return Ok(true) };
        Ok(tagged != commit && (self.force || find(&format!("refs/deployed/{tagged}"))?.is_some()))
    }

    /// Runs a script in the checkout, and returns its first lines.
    fn first_lines(&self, script: &str) -> Result<Option<String>> {
        let alias = format!("alias.list=!lines=$({script}) && printf %s \"$lines\" | head -n5");
        let remote = format!("remote.declared.url={}", self.url);
        let lines = self.online(self.inside(&["-c", &alias, "-c", &remote, "list"])).query()?;
        Ok((!lines.is_empty()).then(|| format!("`{}`", lines.replace('\n', "`, `"))))
    }
}

impl Simple for Checkout {
    const NEEDS: &[Need] = &[
        GIT.need(),
        Need::directory("/**", "path"),
        Need::OWNERS,
        Need::secret_files("/home/*/.ssh/*"),
    ];
    const TIMEOUT: Duration = Duration::from_secs(30 * 60);

    fn facilities(&self) -> Facilities {
        if server_of_url(&self.url).is_some() { Facilities::NETWORK } else { Facilities::empty() }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let is_local = self.url.starts_with('/') || self.url.starts_with("file:///");
        let is_plain = |text: &str| !text.starts_with('-') && !text.contains(char::is_control);
        let has_server = server_of_url(&self.url).is_some() && !self.url.contains("::");
        require(
            is_plain(&self.url) && (is_local || has_server),
            "url",
            "must be the address of a repository, without a password",
        )?;
        let is_name = |c: char| c.is_alphanumeric() || "-_./+@".contains(c);
        let is_revision = !self.revision.is_empty()
            && is_plain(&self.revision)
            && self.revision.chars().all(is_name);
        require(is_revision, "revision", "must be a branch, a tag or the id of a commit")?;
        let is_key =
            |key: &String| key.starts_with('/') && is_plain(key) && !key.contains(['\'', '%']);
        require(
            self.key.iter().all(is_key),
            "key",
            "must be an absolute path, without `'` and `%`",
        )?;
        self.servers.iter().try_for_each(|server| Server::check_tcp("servers", server))
    }

    fn servers(&self) -> Vec<String> {
        server_of_url(&self.url).into_iter().chain(self.servers.iter().cloned()).collect()
    }

    fn orders(&self) -> Vec<Order> {
        let key = self.key.iter().map(|key| Order::after("key_pair", &[key.as_str().into()]));
        key.chain([Order::after("user", &[self.user.as_str().into()])]).collect()
    }

    fn exists(&self) -> Result<bool> {
        Ok(list_directory(&self.path)?.is_some_and(|names| names.iter().any(|name| name == ".git")))
    }

    fn get(&self) -> Result<Option<Self>> {
        if list_directory(&self.path)?.is_some() && !is_owned_by(&self.path, &self.user)? {
            return Err(Error::NotReady(format!(
                "`{}` belongs to another user than `{}`",
                self.path, self.user
            )));
        }
        let Some(head) = self.exists()?.then(|| self.head()).transpose()?.flatten() else {
            return Ok(None);
        };
        if !self.update {
            return Ok(Some(self.clone()));
        }
        let changed = self.first_lines(CHANGED_FILES)?;
        let (name, commit) = self.resolve()?;
        let is_current = commit == head;
        if let Some(files) = changed.as_ref()
            && !self.force
        {
            return Err(refusal(&format!("somebody has changed {files}")));
        }
        if !is_current
            && !self.force
            && self.inside(&["for-each-ref", "--count=1", "--contains=HEAD"]).query()?.is_empty()
        {
            return Err(refusal("the checkout has commits that are on no branch"));
        }
        let revision = match (is_current, changed) {
            (false, _) => head,
            (true, Some(files)) => format!("{head}, with changes of {files}"),
            (true, None) if self.has_other_submodules()? => {
                format!("{head}, with other submodules")
            }
            (true, None) if self.lacks_tag(&name, &commit)? => format!("{head}, without its tag"),
            (true, None) => self.revision.clone(),
        };
        let url = self
            .optional(&["config", "--local", "--get", "remote.origin.url"])?
            .unwrap_or_default();
        Ok(Some(Self { url: without_password(&url), revision, ..self.clone() }))
    }

    fn is_outdated(&self, found: &Self) -> Result<bool> {
        // With local changes, `found.revision` is more than a commit.
        if found.url != self.url || found.revision.contains(',') {
            return Ok(false);
        }
        let reference = format!("refs/deployed/{}", found.revision);
        Ok(!self.inside(&["for-each-ref", "--count=1", &reference]).query()?.is_empty())
    }

    /// Unlike `git clone`, each step can be repeated, and works in a directory that has files.
    fn set(&self, _found: Option<&Self>) -> Result<()> {
        let run = |arguments: &[&str]| self.online(self.inside(arguments)).run();
        let (name, commit) = self.resolve()?;
        make_directory(&self.path, &self.user)?;
        self.git(&["init", "--quiet", "--", &self.path]).writes(&self.path).run()?;
        run(&["config", "--local", "remote.origin.url", &self.url])?;
        // The reference tells this commit from those that somebody makes here.
        run(&[
            "fetch",
            "--quiet",
            "--no-recurse-submodules",
            "origin",
            &format!("+{name}:refs/deployed/{commit}"),
        ])?;
        if self.lacks_tag(&name, &commit)? {
            run(&[
                "fetch",
                "--quiet",
                "--no-recurse-submodules",
                "origin",
                &format!("+{name}:{name}"),
            ])?;
        }

        let overwrite = if self.force { "--force" } else { "--no-overwrite-ignore" };
        run(&["checkout", "--quiet", "--detach", overwrite, &commit])?;
        if !self.submodules {
            return Ok(());
        }
        run(&["submodule", "--quiet", "sync", "--recursive"])?;
        run(&[
            "submodule",
            "--quiet",
            "update",
            "--init",
            "--recursive",
            if self.force { "--force" } else { "--checkout" },
        ])
    }

    fn delete(&self) -> Result<()> {
        (!self.force).then(|| self.head()).transpose()?;
        match (!self.force).then(|| self.first_lines(LOCAL_WORK)).transpose()?.flatten() {
            Some(work) => {
                Err(refusal(&format!("the checkout has work that the repository lacks: {work}")))
            }
            None => remove_directory(&self.path),
        }
    }

    fn describe_outputs() -> Vec<Output> {
        vec![Output::string("commit").doc("Id of the commit that is checked out.")]
    }

    fn outputs(&self) -> Result<Value> {
        Ok(Value::from_iter([("commit", self.head()?.unwrap_or_default())]))
    }
}

/// Hides the login that somebody has put into an address.
fn without_password(url: &str) -> String {
    let login = if server_of_url(url).is_none() && url.starts_with("http") {
        url.rsplit_once('@')
    } else {
        None
    };
    match login {
        Some((_, rest)) => format!("(login)@{rest}"),
        None => url.to_owned(),
    }
}
