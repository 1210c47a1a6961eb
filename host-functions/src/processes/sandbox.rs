//! Decides what a guard, validator, query or confined program sees of the node, and what it can reach.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use host_access::{
    CONNECT, DenialRule, NodePath, PathPattern, ProgramInputs, STAGING_PREFIX, is_beneath, join,
    split,
};
use host_base::error::HostCallError;
use host_base::native::{PrivateCopy, RelayedServer};
use host_base::tree::protected::is_on_kernel_file_system;
use host_base::tree::resolve::{self, PathTarget, entries, open_directory};
use host_base::tree::root::Root;
use rustix::fs::OFlags;

use super::{Command, requests};
use crate::containers::Redirection;
use crate::shared::context::HostContext;
use crate::shared::node::Node;

/// Programs and libraries of the system, and the public files without which they do not work. The programs of every
/// module see what every user may read of these.
const SYSTEM_PATHS: [&str; 33] = [
    "/bin/**",
    "/sbin/**",
    "/lib/**",
    "/lib32/**",
    "/lib64/**",
    "/usr/bin/**",
    "/usr/sbin/**",
    "/usr/lib*/**",
    "/usr/share/**",
    "/usr/local/bin/**",
    "/usr/local/sbin/**",
    "/usr/local/lib*/**",
    "/usr/local/share/**",
    "/etc/alternatives/**",
    "/etc/ca-certificates/extracted/**",
    "/etc/crypto-policies/**",
    "/etc/group",
    "/etc/hosts",
    "/etc/ld-musl-*",
    "/etc/ld.so.cache",
    "/etc/localtime",
    "/etc/nsswitch.conf",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/pki/ca-trust/extracted/**",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/protocols",
    "/etc/services",
    "/etc/ssl/cert.pem",
    "/etc/ssl/certs/**",
    "/etc/ssl/openssl.cnf",
    "/var/lock",
    "/var/run",
];

/// Limit for a program of a module that is not built in, unless the policy sets one, in bytes.
const FOREIGN_MEMORY_BYTES: u64 = 512 << 20;

impl HostContext {
    /// Returns the sandbox for an authorized command. Its program cannot pass a secret file to the guest.
    pub(crate) fn private_copy(&mut self, command: &Command) -> Result<PrivateCopy, HostCallError> {
        let grant = Arc::clone(&self.permissions().grant);
        let mut secret_files = self.node().secret_files().existing(self.node().root());
        // Such a type is root anyway. Its tool may need the secret of another manifest, such as the login to a registry.
        let runs_programs = grant.builtin
            && self.permissions().reads_secret_files
            && grant.objects.commands.get("run").is_some_and(|lines| !lines.is_empty());
        secret_files
            .retain(|path| !runs_programs && !self.may_read_secret(path.as_os_str().as_bytes()));
        let mut view = PrivateCopy {
            writable: command
                .writes
                .as_ref()
                .map(|paths| self.writable(command, paths))
                .transpose()?,
            sockets: self.resolved_sockets(command)?,
            servers: self.resolved_servers(command)?,
            hidden: self.hidden_paths()?,
            known_secret_files: if self.permissions().reads_secret_files {
                None
            } else {
                self.known_secret_files()
            },
            memory_bytes: grant.limits.memory,
            needs_listener: !command.servers.is_empty(),
            ..PrivateCopy::default()
        };

        // Exit codes can reveal a secret, so other manifests and foreign modules must not see its file.
        if grant.builtin {
            let (of_others, watched): (Vec<_>, _) = secret_files
                .into_iter()
                .partition(|path| self.is_secret_of_other(path.as_os_str().as_bytes()));
            view.hidden.extend(of_others.into_iter().map(PathBuf::into_os_string));
            return Ok(PrivateCopy { watched, ..view });
        }
        view.hidden.extend(secret_files.into_iter().map(PathBuf::into_os_string));
        let secret_directories = self.readable_secret_directories();
        view.hidden
            .extend(secret_directories.iter().flat_map(|directory| self.staged_in(directory)));
        view.hidden.extend(self.private_system_paths(command, &view));
        view.hidden.extend(self.secret_engine_directories().into_iter().map(OsString::from_vec));
        view.denied = self.denied_patterns().map(PathPattern::to_string).collect();
        view.requires_open_watch = self.may_see_denied_file(&grant.files.read)
            || self.must_hide_new_private_files()
            || (view.known_secret_files.is_some()
                && (!secret_directories.is_empty() || self.has_movable_secret()));
        view.memory_bytes.get_or_insert(FOREIGN_MEMORY_BYTES);

        view.public = SYSTEM_PATHS.map(str::to_owned).into();
        let visible = self.visible_patterns(command, &view);
        let patterns: Vec<PathPattern> =
            view.public.iter().chain(&visible).flat_map(|text| text.parse()).collect();
        view.is_read_only = self.may_see_denied_file(&patterns);
        view.visible = Some(visible);
        Ok(view)
    }

    /// Returns true if the program must not open a private file that appears while it runs. A module with `code` is
    /// root anyway. A rehearsal has only a copy of the node, to which no other program writes.
    fn must_hide_new_private_files(&self) -> bool {
        self.node().run_as().0 == 0
            && host_base::rehearsal::settings().is_none()
            && !self.permissions().grant.files.code
    }

    /// Returns the directories in which a wildcard of `read` may match a renamed or staged secret.
    fn readable_secret_directories(&self) -> BTreeSet<Vec<u8>> {
        let patterns = &self.permissions().grant.files.read;
        let has_wildcard_above = |path: &[u8]| {
            patterns
                .iter()
                .any(|read| !read.is_exact() && is_beneath(path, &read.literal_directory()))
        };

        let paths = self.node().secret_files().paths();
        paths
            .iter()
            .filter(|path| has_wildcard_above(path) && !self.may_read_secret(path))
            .filter_map(|path| Some(split(path)?.0.to_vec()))
            .collect()
    }

    /// Returns the staged objects that a killed run has left in `directory`.
    fn staged_in(&self, directory: &[u8]) -> Vec<OsString> {
        let Ok(PathTarget::Opened { fd, path }) = open_directory(self.node().root(), directory)
        else {
            return Vec::new();
        };
        let names = entries(fd, &format!("{STAGING_PREFIX}*"));
        names.iter().map(|name| OsString::from_vec(join(&path, name))).collect()
    }

    /// Returns true if a denied file can appear in a directory of the `visible` patterns.
    fn may_see_denied_file(&self, visible: &[PathPattern]) -> bool {
        visible.iter().filter(|read| !read.is_exact()).any(|read| {
            self.denied_patterns().any(|denied| {
                denied.touches_beneath(&read.literal_directory())
                    && !denied.covers_beneath(&read.literal_directory())
            })
        })
    }

    /// Returns the objects in [`SYSTEM_PATHS`] that not every user may read, unless the command is granted them.
    fn private_system_paths(&self, command: &Command, view: &PrivateCopy) -> Vec<OsString> {
        let mut known =
            self.node().private_system_paths().lock().unwrap_or_else(PoisonError::into_inner);
        let private = known.get_or_insert_with(|| find_private_system_paths(self.node().root()));
        let program = self
            .node()
            .real_directory(command.program.as_bytes())
            .map(|path| PathBuf::from(OsString::from_vec(path)));
        let named: Vec<_> =
            view.sockets.iter().chain(view.writable.iter().flatten()).chain(&program).collect();
        let patterns = &self.permissions().grant.files.read;

        let mut unchecked = private.clone();
        let mut hidden = Vec::new();
        while let Some(path) = unchecked.pop() {
            let own = Path::new(OsStr::from_bytes(&path));
            if patterns.iter().any(|pattern| pattern.covers_beneath(&path))
                || named.iter().any(|named| own.starts_with(named))
            {
                continue;
            }

            let is_granted = patterns.iter().any(|pattern| pattern.matches(&path));
            let leads_to_grant = patterns.iter().any(|pattern| pattern.touches_beneath(&path))
                || named.iter().any(|named| named.starts_with(own));
            match open_directory(self.node().root(), &path) {
                // The other entries of a private directory are private too, whatever their modes are.
                Ok(PathTarget::Opened { fd, path: real })
                    if real == path && (is_granted || leads_to_grant) =>
                {
                    unchecked.extend(
                        entries(&fd, "*")
                            .iter()
                            .filter(|name| !is_link(&fd, name))
                            .map(|name| join(&path, name)),
                    );
                }
                _ if is_granted => {}
                _ => hidden.push(OsString::from_vec(path)),
            }
        }
        hidden
    }

    /// Returns the paths that the program of a module that is not built in sees besides those of the system: those that the
    /// module may read, and what the command is granted.
    fn visible_patterns(&self, command: &Command, view: &PrivateCopy) -> Vec<String> {
        let literal = |path: &[u8]| String::from_utf8_lossy(path).replace('*', "[*]");
        let mut patterns: Vec<_> =
            self.permissions().grant.files.read.iter().map(PathPattern::to_string).collect();
        let named =
            command.sockets.iter().chain(command.writes.iter().flatten()).chain([&command.program]);
        patterns.extend(named.map(|path| literal(path.as_bytes())));
        patterns.extend(
            self.node().real_directory(command.program.as_bytes()).map(|path| literal(&path)),
        );
        for path in view.sockets.iter().chain(view.writable.iter().flatten()) {
            let path = literal(path.as_os_str().as_bytes());
            patterns.extend([format!("{path}/**"), path]);
        }
        patterns
    }

    /// Returns the files of `runtime` and of its commands that the programs of this module cannot see.
    pub(super) fn hidden_own_files(&self) -> impl Iterator<Item = &PathBuf> {
        let is_foreign = !self.permissions().grant.builtin;
        self.node().sandboxes().hidden.get().into_iter().flat_map(move |hidden| {
            let from_foreign = if is_foreign { hidden.from_foreign.as_slice() } else { &[] };
            hidden.from_all.iter().chain(from_foreign)
        })
    }

    /// Returns the paths that no program in a sandbox can read: the program's own files, and everything that policy
    /// denies.
    ///
    /// # Errors
    /// If policy denies files in any directory. They cannot be hidden without hiding the program.
    fn hidden_paths(&self) -> Result<Vec<OsString>, HostCallError> {
        let mut hidden: Vec<_> = self.hidden_own_files().map(OsString::from).collect();
        for pattern in &self.permissions().grant.files.deny {
            let found = expand_pattern(self.node().root(), pattern);
            if found.iter().any(|path| path == b"/") {
                return Err(HostCallError::Unsupported(format!(
                    "no query can run, because the policy denies `{pattern}`, which may be in any directory"
                )));
            }
            hidden.extend(found.into_iter().map(OsString::from_vec));
        }
        Ok(hidden)
    }

    /// Returns the value for [`PrivateCopy::known_secret_files`]: `None` if no run has ever written a secret. The program
    /// of a foreign module is watched even then, since it could wait for the first one.
    pub(super) fn known_secret_files(&self) -> Option<Vec<PathBuf>> {
        let files = self.node().secret_files();
        let needs_watch = files.has_ever_marked() || !self.permissions().grant.builtin;
        needs_watch.then(|| files.existing(self.node().root()))
    }

    /// Resolves the paths of the sockets that `command` names, and checks them against policy
    /// again. Missing sockets are left out.
    fn resolved_sockets(&mut self, command: &Command) -> Result<Vec<PathBuf>, HostCallError> {
        let mut sockets = Vec::new();
        for declared in &command.sockets {
            let PathTarget::Opened { path, fd } =
                resolve::open(self.node().root(), declared.as_bytes(), OFlags::PATH)?
            else {
                continue;
            };
            let path = String::from_utf8(path)
                .map_err(|_| HostCallError::invalid("the path of a socket is not UTF-8"))?;
            if is_on_kernel_file_system(fd.as_fd()) != Ok(false) {
                return Err(HostCallError::invalid("a file system of the kernel has no sockets"));
            }
            if !self.permissions().grant.objects.grants_command(CONNECT, &[Some(&path)]) {
                let arguments = vec![Some(path)];
                let inputs = ProgramInputs::default();
                let rule = DenialRule::CommandNotGranted {
                    verb: CONNECT,
                    arguments,
                    inputs,
                    missing: None,
                };
                let request = self.request_of(command)?;
                return Err(self.deny(&request, rule));
            }
            sockets.push(path.into());
        }
        Ok(sockets)
    }

    fn request_of(&self, command: &Command) -> Result<host_access::AccessRequest, HostCallError> {
        let request = if command.writes.is_some() { requests::run } else { requests::query };
        Ok(request(command, self.inputs(command)?))
    }

    /// Finds the addresses of the TCP servers that `command` names.
    fn resolved_servers(&mut self, command: &Command) -> Result<Vec<RelayedServer>, HostCallError> {
        let mut servers = Vec::new();
        for server in &command.servers {
            let request = self.request_of(command)?;
            let may_be_local =
                self.permissions().grant.objects.grants_local_server(&server.to_string());
            let addresses = self.resolve_server(&request, server, may_be_local)?;
            servers.push(RelayedServer { server: server.clone(), addresses });
        }
        Ok(servers)
    }

    /// Finds a directory that a confined program may write. Fails if the resource may not write the place to which the path leads.
    pub(super) fn locate_writable(
        &mut self,
        directory: &NodePath,
    ) -> Result<PathTarget, HostCallError> {
        let request = requests::write_directory(directory);
        self.authorize(&request)?;
        let is_directory = self.open_archive_directory(&request, directory)?.1.is_some();

        let found = open_directory(self.node().root(), directory.as_bytes())?;
        self.authorize_resolved(&request, found.path())?;
        Ok(if is_directory { found } else { PathTarget::Missing { path: found.path().to_vec() } })
    }

    /// Checks the directories that a confined program may write, and returns their paths without links.
    fn writable(
        &mut self,
        command: &Command,
        writes: &[NodePath],
    ) -> Result<Vec<PathBuf>, HostCallError> {
        let mut writable = Vec::new();
        for directory in writes {
            let request = requests::write_directory(directory);
            let PathTarget::Opened { path, fd } = self.locate_writable(directory)? else {
                return Err(HostCallError::WrongKind(format!(
                    "`{directory}` is not a directory; create it with a `file` resource"
                )));
            };
            self.require_control(command, directory)?;
            self.refuse_redirection(&request, &path, Redirection::Entries)?;
            if !self.permissions().grant.builtin {
                self.check_writable_tree(&request, command, fd, &path)?;
                self.distrust_links(directory, &path, true)?;
            }
            writable.push(OsString::from_vec(path).into());
        }
        Ok(writable)
    }
}

fn is_link(directory: impl rustix::fd::AsFd, name: &[u8]) -> bool {
    rustix::fs::readlinkat(directory, name, Vec::new()).is_ok()
}

/// Returns true if other users may neither read this file, nor enter this directory.
fn is_private(stat: &rustix::fs::Stat) -> bool {
    let is_directory = rustix::fs::FileType::from_raw_mode(stat.st_mode).is_dir();
    stat.st_mode & (if is_directory { 0o001 } else { 0o004 }) == 0
}

/// Returns true if `path` exists, and it or a directory above it is private.
fn is_in_private_place(root: &Root, path: &[u8]) -> bool {
    let stat_of = |path: &Path| {
        let PathTarget::Opened { fd, .. } =
            open_directory(root, path.parent()?.as_os_str().as_bytes()).ok()?
        else {
            return None;
        };
        rustix::fs::statat(&fd, path.file_name()?, rustix::fs::AtFlags::SYMLINK_NOFOLLOW).ok()
    };
    Path::new(OsStr::from_bytes(path)).ancestors().map_while(stat_of).any(|stat| is_private(&stat))
}

fn find_private_system_paths(root: &Root) -> Vec<Vec<u8>> {
    let mut private = Vec::new();
    let mut directories = Vec::new();
    for pattern in SYSTEM_PATHS.iter().flat_map(|pattern| pattern.parse::<PathPattern>()) {
        for path in expand_pattern(root, &pattern) {
            if is_in_private_place(root, &path) {
                private.push(path);
            } else if pattern.as_str().ends_with("/**") {
                directories.push(path);
            }
        }
    }

    while let Some(directory) = directories.pop() {
        let fd = match open_directory(root, &directory) {
            Ok(PathTarget::Opened { fd, path }) if path == directory => fd,
            // The sandbox shows a link such as `/bin` as a link.
            Ok(_) => continue,
            Err(_) => {
                private.push(directory);
                continue;
            }
        };
        for name in entries(&fd, "*") {
            let Ok(stat) = rustix::fs::statat(&fd, &name, rustix::fs::AtFlags::SYMLINK_NOFOLLOW)
            else {
                continue;
            };
            let path = join(&directory, &name);
            let is_directory = rustix::fs::FileType::from_raw_mode(stat.st_mode).is_dir();
            // The names in a directory that nobody can list may protect its files.
            if is_private(&stat) || stat.st_mode & 0o004 == 0 {
                private.push(path);
            } else if is_directory {
                directories.push(path);
            }
        }
    }
    private
}

/// Returns the paths that `pattern` may cover. A `**` covers the whole directory before it.
fn expand_pattern(root: &Root, pattern: &PathPattern) -> Vec<Vec<u8>> {
    let parts = pattern.as_str().split('/').filter(|part| !part.is_empty());
    parts.take_while(|part| *part != "**").fold(vec![b"/".to_vec()], |directories, part| {
        let matches = |directory: &Vec<u8>| match open_directory(root, directory) {
            Ok(PathTarget::Opened { fd, path }) => {
                entries(fd, part).iter().map(|name| join(&path, name)).collect()
            }
            _ => Vec::new(),
        };
        directories.iter().flat_map(matches).collect()
    })
}

struct HiddenPaths {
    from_all: Vec<PathBuf>,
    from_foreign: Vec<PathBuf>,
}

/// State that all sandboxes of a run share.
#[derive(Default)]
struct Sandboxes {
    hidden: OnceLock<HiddenPaths>,
    missing_feature: OnceLock<String>,
    /// Result of the last search for private files among the programs of the system.
    private_system_paths: Mutex<Option<Vec<Vec<u8>>>>,
}

impl Node {
    fn sandboxes(&self) -> &Sandboxes {
        self.state(Sandboxes::default)
    }

    pub(crate) fn private_system_paths(&self) -> &Mutex<Option<Vec<Vec<u8>>>> {
        &self.sandboxes().private_system_paths
    }

    /// Hides paths of the node from all programs in a sandbox, and more paths from those of modules that are not built in.
    /// Only the first call has an effect.
    pub fn hide(&self, from_all: Vec<PathBuf>, from_foreign: Vec<PathBuf>) {
        let _ = self.sandboxes().hidden.set(HiddenPaths { from_all, from_foreign });
    }

    pub(crate) fn note_weak_sandbox(&self, missing_feature: &str) {
        self.sandboxes().missing_feature.get_or_init(|| missing_feature.to_owned());
    }

    /// Returns the feature of the kernel without which a sandbox of this run has been made.
    pub fn sandbox_lacks(&self) -> Option<&str> {
        self.sandboxes().missing_feature.get().map(String::as_str)
    }
}

#[cfg(test)]
mod root_tests {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn search_finds_private_starting_points() {
        use std::os::unix::fs::PermissionsExt as _;

        let directory = tempfile::tempdir().unwrap();
        for path in ["usr/local/sbin", "usr/bin", "etc/ssl"] {
            std::fs::create_dir_all(directory.path().join(path)).unwrap();
        }
        std::fs::write(directory.path().join("etc/ssl/cert.pem"), "").unwrap();
        for path in ["usr/local", "etc/ssl/cert.pem"] {
            let private = std::fs::Permissions::from_mode(0o700);
            std::fs::set_permissions(directory.path().join(path), private).unwrap();
        }

        let found = find_private_system_paths(&Root::open(directory.path()).unwrap());

        assert_eq!(found, [&b"/usr/local/sbin"[..], b"/etc/ssl/cert.pem"]);
    }

    #[test]
    #[ignore = "needs root"]
    fn patterns_cover_existing_directories() {
        let directory = tempfile::tempdir().unwrap();
        for path in ["home/a/.ssh", "home/b/.ssh", "home/c"] {
            std::fs::create_dir_all(directory.path().join(path)).unwrap();
        }
        std::os::unix::fs::symlink("/home", directory.path().join("home/c/.ssh")).unwrap();
        std::os::unix::fs::lchown(directory.path().join("home/c/.ssh"), Some(1500), None).unwrap();
        let root = Root::open(directory.path()).unwrap();
        let hidden = |text: &str| {
            let mut found = expand_pattern(&root, &PathPattern::parse(text).unwrap());
            found.sort();
            found.into_iter().map(|path| String::from_utf8(path).unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(hidden("/home/*/.ssh/**"), ["/home/a/.ssh", "/home/b/.ssh", "/home/c/.ssh"]);
        assert_eq!(hidden("/home/*/.ssh/*"), [""; 0], "the link of a user is not followed");
        assert_eq!(hidden("/home/b*"), ["/home/b"]);
        assert_eq!(hidden("/srv/**/key"), ["/srv"], "everything that may match");
        assert_eq!(hidden("/**/.env"), ["/"]);
    }
}
